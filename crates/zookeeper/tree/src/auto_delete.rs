//! Indexes of the nodes that are deleted automatically: ephemeral, container and TTL nodes.

use crate::EphemeralUsage;
use base::SessionId;
use std::collections::{BTreeMap, BTreeSet};
use wire::ZnodeLifetime;

/// The rule for deleting containers that never had a child.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ContainerReapRules {
    /// The age in ms at which a container that never had a child is deleted
    /// (`znode.container.maxNeverUsedIntervalMs`); 0 for never.
    pub never_used_ms: i64,
}

/// The number of nodes that one search for due containers and TTL nodes returns at most. Writes
/// wait while their paths are built and sorted.
pub const REAPABLE_MAX: usize = 20_000;

/// The indexes, by node.
#[derive(Default)]
pub(crate) struct AutoDeleteIndexes {
    by_session: BTreeMap<SessionId, SessionEphemerals>,
    total: EphemeralUsage,
    containers: BTreeSet<u32>,
    ttls: BTreeSet<u32>,
}

/// The ephemeral nodes of one session.
#[derive(Default)]
struct SessionEphemerals {
    nodes: BTreeSet<u32>,
    path_bytes: usize,
}

impl AutoDeleteIndexes {
    pub(crate) fn insert(&mut self, kind: ZnodeLifetime, node: u32, path_len: usize) {
        match kind {
            ZnodeLifetime::Persistent => {}
            ZnodeLifetime::Ephemeral(session) => {
                let owned = self.by_session.entry(session).or_default();
                if owned.nodes.insert(node) {
                    owned.path_bytes += path_len;
                    self.total.count += 1;
                    self.total.bytes += path_len;
                }
            }
            ZnodeLifetime::Container => {
                self.containers.insert(node);
            }
            ZnodeLifetime::Ttl(_) => {
                self.ttls.insert(node);
            }
        }
    }

    pub(crate) fn remove(&mut self, kind: ZnodeLifetime, node: u32, path_len: usize) {
        match kind {
            ZnodeLifetime::Persistent => {}
            ZnodeLifetime::Ephemeral(session) => {
                let Some(owned) = self.by_session.get_mut(&session) else { return };
                if owned.nodes.remove(&node) {
                    owned.path_bytes -= path_len;
                    self.total.count -= 1;
                    self.total.bytes -= path_len;
                }
                if owned.nodes.is_empty() {
                    self.by_session.remove(&session);
                }
            }
            ZnodeLifetime::Container => {
                self.containers.remove(&node);
            }
            ZnodeLifetime::Ttl(_) => {
                self.ttls.remove(&node);
            }
        }
    }

    /// The number of ephemeral nodes.
    pub(crate) fn ephemerals_count(&self) -> usize {
        self.total.count
    }

    pub(crate) fn usage_of(&self, session: SessionId) -> EphemeralUsage {
        let usage = |owned: &SessionEphemerals| EphemeralUsage {
            count: owned.nodes.len(),
            bytes: owned.path_bytes,
        };
        self.by_session.get(&session).map_or_default(usage)
    }

    /// The usage of all sessions, and the number of sessions that have ephemeral nodes.
    pub(crate) fn total_usage(&self) -> (EphemeralUsage, usize) {
        (self.total, self.by_session.len())
    }

    pub(crate) fn ephemerals_of(&self, session: SessionId) -> impl Iterator<Item = u32> + use<'_> {
        self.by_session.get(&session).into_iter().flat_map(|owned| &owned.nodes).copied()
    }

    pub(crate) fn sessions(&self) -> impl Iterator<Item = SessionId> + use<'_> {
        self.by_session.keys().copied()
    }

    pub(crate) fn containers(&self) -> impl ExactSizeIterator<Item = u32> + use<'_> {
        self.containers.iter().copied()
    }

    pub(crate) fn ttl_nodes(&self) -> impl Iterator<Item = u32> + use<'_> {
        self.ttls.iter().copied()
    }
}
