//! The external records of a snapshot. No agent would register them again.
//!
//! A restore makes them the snapshot's, but leaves alone what an agent or a bridge maintains.

use super::SnapshotError;
use crate::bridges::zookeeper::ORIGIN_META_KEY;
use crate::host::{GossipHost, SaveScope};
use registry::Registry;
use registry::model::{Check, RecordKey, RecordValue};
use std::collections::{BTreeMap, BTreeSet};

pub(super) type ExternalRecords = BTreeMap<RecordKey, RecordValue>;

/// What the catalog has under a key of the snapshot.
#[derive(Clone, Debug)]
enum CurrentRecord {
    Missing,
    External(RecordValue),
    OfAgent,
}

/// The records for a snapshot.
pub(super) fn read(host: &GossipHost) -> ExternalRecords {
    without_bridged(host.with_registry(|registry, _, _| registry.external_records().collect()))
}

pub(super) async fn restore(
    host: &GossipHost,
    saved: &ExternalRecords,
) -> Result<(), SnapshotError> {
    // Removals come first, because that of a node also removes what is on it.
    let added: Vec<RecordKey> =
        read(host).into_keys().filter(|it| !saved.contains_key(it)).collect();
    for keys in added.chunks(RECORDS_AT_ONCE) {
        host.with_registry(|registry, now, out| {
            for key in keys {
                registry.deregister_external(now, key, out);
            }
        });
        tokio::task::yield_now().await;
    }
    let saved: Vec<(&RecordKey, &RecordValue)> = saved.iter().collect();
    for records in saved.chunks(RECORDS_AT_ONCE) {
        host.with_registry(|registry, now, out| {
            registry.register_external(now, &writes(registry, records), out)
        })
        .map_err(|why| SnapshotError::Failed(format!("an external record: {why}")))?;
        tokio::task::yield_now().await;
    }
    host.save_own_state(SaveScope::Records).await;
    Ok(())
}

fn writes(
    registry: &Registry,
    saved: &[(&RecordKey, &RecordValue)],
) -> Vec<(RecordKey, RecordValue)> {
    let mut writes = Vec::new();
    for (key, value) in saved.iter().copied() {
        let is_agents_node = matches!(key, RecordKey::Node(name) if registry.has_agent(name));
        let current = match registry.winning_record(key) {
            _ if is_agents_node => CurrentRecord::OfAgent,
            Some(current) if registry.is_external(key) => CurrentRecord::External(current),
            Some(_) => CurrentRecord::OfAgent,
            None => CurrentRecord::Missing,
        };
        writes.extend(record_to_write(current, value).map(|value| (key.clone(), value)));
    }
    writes
}

/// What a restore writes under one key, if anything.
fn record_to_write(current: CurrentRecord, saved: &RecordValue) -> Option<RecordValue> {
    let current = match current {
        CurrentRecord::Missing => return Some(saved.clone()),
        CurrentRecord::OfAgent => return None,
        CurrentRecord::External(current) => current,
    };
    let mut restored = saved.clone();
    if let (RecordValue::Check(check), RecordValue::Check(current)) = (&mut restored, &current) {
        // An old result would send clients to an instance that has failed since.
        let Check { status, output, since_ms, .. } = current.clone();
        *check = Check { status, output, since_ms, ..check.clone() };
    }
    (restored != current).then_some(restored)
}

/// Leaves out the nodes that a bridge has copied, and all that is on them.
fn without_bridged(mut records: ExternalRecords) -> ExternalRecords {
    let mut bridged = BTreeSet::new();
    for (key, value) in &records {
        if matches!(value, RecordValue::Node(node) if node.meta.contains_key(ORIGIN_META_KEY)) {
            bridged.insert(key.node().to_owned());
        }
    }
    records.retain(|key, _| !bridged.contains(key.node()));
    records
}

/// Gossip and queries wait while the registry is locked.
const RECORDS_AT_ONCE: usize = 256;

#[cfg(test)]
mod tests {
    use super::CurrentRecord::{External, Missing, OfAgent};
    use super::{ExternalRecords, ORIGIN_META_KEY, record_to_write, without_bridged};
    use registry::model::{Check, Node, RecordKey, RecordValue, ServiceInstance, Status};

    #[test]
    fn a_record_comes_back_but_a_check_keeps_its_present_result() {
        let service = |port| RecordValue::Service(ServiceInstance { port, ..Default::default() });
        let check = |name: &str, status| {
            RecordValue::Check(Check { name: name.to_owned(), status, ..Check::default() })
        };
        let saved_check = check("old", Status::Passing);
        for (current, saved, expected) in [
            (Missing, service(1), Some(service(1))),
            (External(service(2)), service(1), Some(service(1))),
            (External(service(1)), service(1), None),
            (OfAgent, service(1), None),
            (Missing, saved_check.clone(), Some(saved_check.clone())),
            (External(check("old", Status::Critical)), saved_check.clone(), None),
            (
                External(check("new", Status::Critical)),
                saved_check,
                Some(check("old", Status::Critical)),
            ),
        ] {
            assert_eq!(record_to_write(current.clone(), &saved), expected, "{current:?}");
        }
    }

    #[test]
    fn the_copies_of_a_bridge_are_left_out() {
        let host = |name: &str, meta: &str| {
            let node = Node { meta: [(meta.to_owned(), String::new())].into(), ..Node::default() };
            let service = RecordValue::Service(ServiceInstance::default());
            [
                (RecordKey::Node(name.into()), RecordValue::Node(node)),
                (RecordKey::Service(name.into(), "db".into()), service),
            ]
        };
        let all = host("copy", ORIGIN_META_KEY).into_iter().chain(host("own", "rack"));
        assert_eq!(without_bridged(all.collect()), ExternalRecords::from(host("own", "rack")));
    }
}
