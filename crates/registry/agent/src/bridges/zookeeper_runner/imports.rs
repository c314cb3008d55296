//! Imports the instances of an ensemble into the registry.
//!
//! Imported instances are registered on a host that has no agent and is named after the target.
//! Because that host has no agent, the health of the instances depends only on their checks, not on
//! the agent that registered them. It also lets the next agent that runs the bridge take them over.
//!
//! When a znode disappears, the bridge cannot know whether the program exited or only lost its
//! session. The bridge therefore first marks the instance critical instead of deregistering it.

use crate::bridges::zookeeper::{BridgeSyncPlan, BridgeTarget};
use base::{Time, WallTime};
use registry::model::{Check, Node, RecordKey, RecordValue, ServiceInstance, Status};
use registry::view::InstanceView;
use registry::{Output, Registry};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Registers the planned imports. Returns the rejected ones, each with the reason.
pub(super) fn register_imports(
    registry: &mut Registry,
    now: Time,
    out: &mut Vec<Output>,
    target: &BridgeTarget,
    plan: &BridgeSyncPlan,
    wall: WallTime,
) -> Vec<String> {
    let host = target.to_string();
    let there = imported_instances(registry, target);
    let me = registry.name().to_owned();
    let mut records = Vec::new();
    let mut place = |id: &String, service: &ServiceInstance, said| {
        let old = there.get(id).filter(|old| old.owner == me);
        let check = znode_check(id, there.get(id), said, wall);
        let is_same = |old: &Arc<InstanceView>| {
            old.service == *service && old.checks.first().is_some_and(|view| view.check == check)
        };
        if !old.is_some_and(is_same) {
            records.push((id.clone(), self::instance_records(&host, id, service, check)));
        }
    };
    for discovered_instance in &plan.imports {
        let said = if discovered_instance.is_enabled {
            (Status::Passing, OUTPUT_EXISTS)
        } else {
            (Status::Critical, OUTPUT_DISABLED)
        };
        place(&discovered_instance.id, &discovered_instance.service, said);
    }
    let ids: BTreeSet<&String> =
        plan.imports.iter().map(|discovered_instance| &discovered_instance.id).collect();
    for (id, instance) in there.iter().filter(|(id, _)| !ids.contains(id)) {
        let key = RecordKey::Service(host.clone(), id.clone());
        let is_over = plan.moved.contains(id) || is_long_gone(instance, wall);
        // Keep a record that another agent has also registered (a contested record). Removing it
        // could expose the stale record of a dead agent.
        if is_over && instance.owner == me && !registry.is_contested(&key) {
            // The record exists: it was just read under the same lock.
            let _ = registry.deregister(now, &key, out);
        } else {
            place(id, &instance.service, (Status::Critical, OUTPUT_DELETED));
        }
    }
    let znode =
        Node { meta: [(BRIDGE_META_KEY.to_owned(), host.clone())].into(), ..Node::default() };
    let node =
        registry.register(now, &[(RecordKey::Node(host.clone()), RecordValue::Node(znode))], out);
    let mut refused: Vec<String> = node.err().iter().map(|why| format!("{host}: {why}")).collect();
    for (id, records) in records {
        if let Err(why) = registry.register(now, &records, out) {
            refused.push(format!("{id}: {why}"));
        }
    }
    refused
}

/// Whether the znode of an instance has been missing for at least `GONE_MAX_MS`.
fn is_long_gone(instance: &InstanceView, wall: WallTime) -> bool {
    let check = instance.checks.first().map(|view| &view.check);
    check.is_some_and(|check| {
        let gone_ms = u64::try_from(wall.0).unwrap_or(0).saturating_sub(check.since_ms);
        check.output == OUTPUT_DELETED && gone_ms >= GONE_MAX_MS
    })
}

/// Deregisters the instances that this agent imported and that another agent has since taken over.
pub(super) fn deregister_taken_over(
    registry: &mut Registry,
    now: Time,
    out: &mut Vec<Output>,
    target: &BridgeTarget,
) {
    for (id, instance) in imported_instances(registry, target) {
        let key = RecordKey::Service(target.to_string(), id);
        if instance.owner != registry.name() && registry.own_record(&key).is_some() {
            let _ = registry.deregister(now, &key, out);
        }
    }
}

/// Deregisters the instances imported by bridges that are no longer in this agent's configuration.
pub(super) fn deregister_removed_bridges(
    registry: &mut Registry,
    now: Time,
    out: &mut Vec<Output>,
    targets: &[BridgeTarget],
) {
    let names: BTreeSet<String> = targets.iter().map(BridgeTarget::to_string).collect();
    let is_old = |(key, value): &(RecordKey, RecordValue)| {
        is_target_host(value) && !names.contains(key.node())
    };
    let old: Vec<(RecordKey, RecordValue)> = registry.own_records().filter(is_old).collect();
    for (key, _) in old {
        let _ = registry.deregister(now, &key, out);
    }
}

/// Whether a record is the host that represents a target. Such a host has no address.
pub(crate) fn is_target_host(value: &RecordValue) -> bool {
    matches!(value, RecordValue::Node(znode) if znode.meta.contains_key(BRIDGE_META_KEY) && znode.address.is_empty())
}

/// The instances that any agent has imported from a target, by id.
fn imported_instances(
    registry: &mut Registry,
    target: &BridgeTarget,
) -> BTreeMap<String, Arc<InstanceView>> {
    let (_, host) = registry.node(&target.to_string());
    let instances = host.into_iter().flat_map(|host| host.instances);
    instances.map(|instance| (instance.id.clone(), instance)).collect()
}

fn instance_records(
    host: &str,
    id: &str,
    service: &ServiceInstance,
    check: Check,
) -> [(RecordKey, RecordValue); 2] {
    let key = RecordKey::Check(host.to_owned(), format!("node:{id}"));
    let service = RecordValue::Service(service.clone());
    [
        (RecordKey::Service(host.to_owned(), id.to_owned()), service),
        (key, RecordValue::Check(check)),
    ]
}

/// Builds the check that reflects the state of an instance's znode. The check keeps its old
/// timestamp if its status and output are unchanged.
fn znode_check(
    id: &str,
    old: Option<&Arc<InstanceView>>,
    said: (Status, &str),
    wall: WallTime,
) -> Check {
    let (status, output) = said;
    let old = old.and_then(|old| old.checks.first()).map(|view| &view.check);
    let since_ms = old.filter(|old| (old.status, &*old.output) == said).map(|old| old.since_ms);
    Check {
        name: "Znode in the ensemble".to_owned(),
        service: Some(id.to_owned()),
        status,
        output: output.to_owned(),
        since_ms: since_ms.unwrap_or_else(|| u64::try_from(wall.0).unwrap_or(0)),
        ..Check::default()
    }
}

/// The metadata key that marks a host as representing a target.
const BRIDGE_META_KEY: &str = "bridge";
const OUTPUT_EXISTS: &str = "the znode exists";
const OUTPUT_DISABLED: &str = "the instance is disabled";
const OUTPUT_DELETED: &str = "the znode was deleted";
/// How long an instance whose znode is missing stays registered as critical, in milliseconds.
const GONE_MAX_MS: u64 = 600_000;
