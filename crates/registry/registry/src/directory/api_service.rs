//! The service `consul`, under which clients find an HTTP API.
//!
//! Consul lists its servers there. Here any agent can serve any request, so the directory picks a
//! few from what the hosts' records announce. Agents with the same records and membership pick the
//! same ones, so the instances need not be replicated.

use super::ServiceDirectory;
use super::claims::KeyClaim;
use super::host::IndexedHost;
use crate::local_registrations::encode_bytes;
use crate::model::{API_OWNER, API_SERVICE, RecordKey, RecordValue, ServiceInstance};
use base::Time;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The hosts that announce an API.
#[derive(Clone, Debug, Default)]
pub(super) struct ApiCandidates {
    by_name: BTreeMap<Arc<str>, (Rank, u16)>,
    by_rank: BTreeSet<(Rank, Arc<str>)>,
    /// The hosts that have an instance now, with its port.
    listed: BTreeMap<Arc<str>, u16>,
}

/// What speaks against listing a host, with the weightiest reason first. Only hosts of the lowest
/// rank are listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_unreachable: bool,
    is_critical: bool,
    /// A site that comes from Consul has set up its servers for this name, with certificates and
    /// firewall rules.
    is_client: bool,
}

impl ServiceDirectory {
    /// Adds and removes instances after the hosts in the dirty set have changed.
    pub(super) fn update_api_service(&mut self, now: Time) {
        if self.dirty.hosts.is_empty() {
            return;
        }
        for name in &self.dirty.hosts {
            self.api_candidates.set(name, self.hosts.get(name).and_then(rank_and_port));
        }
        let new = self.api_candidates.select();
        let old = std::mem::replace(&mut self.api_candidates.listed, new.clone());
        let key = |name: &str| RecordKey::Service(name.to_owned(), API_SERVICE.to_owned());
        for (name, port) in new.iter().filter(|(name, port)| old.get(*name) != Some(port)) {
            let service =
                ServiceInstance { name: API_SERVICE.into(), port: *port, ..Default::default() };
            // Version 0 lets an instance that a client has registered with this ID take precedence.
            let value = encode_bytes(&RecordValue::Service(service));
            self.add_claim(now, key(name), KeyClaim { owner: API_OWNER.into(), version: 0, value });
        }
        for name in old.keys().filter(|name| !new.contains_key(*name)) {
            self.drop_claim(now, key(name), API_OWNER, true);
        }
    }
}

impl ApiCandidates {
    fn set(&mut self, name: &Arc<str>, candidate: Option<(Rank, u16)>) {
        if let Some((rank, _)) = self.by_name.remove(name) {
            self.by_rank.remove(&(rank, Arc::clone(name)));
        }
        if let Some((rank, port)) = candidate {
            self.by_name.insert(Arc::clone(name), (rank, port));
            self.by_rank.insert((rank, Arc::clone(name)));
        }
    }

    fn select(&self) -> BTreeMap<Arc<str>, u16> {
        let best = self.by_rank.first().map(|(rank, _)| rank);
        let equals = self.by_rank.iter().take_while(|(rank, _)| Some(rank) == best);
        equals.take(LISTED_MAX).map(|(_, name)| (Arc::clone(name), self.by_name[name].1)).collect()
    }
}

fn rank_and_port(host: &IndexedHost) -> Option<(Rank, u16)> {
    let RecordValue::Node(node) = host.record.as_ref()?.decode()? else { return None };
    let api = node.api?;
    let is_critical = !host.observed_health("").is_good();
    Some((
        Rank { is_unreachable: !api.is_reachable, is_critical, is_client: !api.is_server },
        api.port,
    ))
}

/// The most agents that are listed. Consul recommends three or five servers.
const LISTED_MAX: usize = 5;
