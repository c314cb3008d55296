//! Estimates the memory that the tree uses, so that a server can limit it, and compacts it.
//!
//! Each estimate takes constant time. A znode counts with its whole path although the tree stores
//! only its name, because snapshots, transactions and replies contain the whole path.

use crate::tree::Tree;
use base::SessionId;

/// The number and size of ephemeral znodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EphemeralUsage {
    /// The number of znodes.
    pub count: usize,
    /// The total length of their paths, in bytes.
    pub bytes: usize,
}

impl Tree {
    /// The estimated memory of all znodes, ACLs and sessions, in bytes.
    #[must_use]
    pub fn memory(&self) -> usize {
        usize::try_from(self.size).unwrap_or(usize::MAX)
            + self.nodes.len() * NODE_MEMORY
            + self.sessions.len() * SESSION_MEMORY
            + self.acls.memory()
    }

    /// The memory that a compaction would free, in bytes. [`Tree::memory`] does not include it.
    #[must_use]
    pub fn reclaimable_bytes(&self) -> usize {
        self.nodes.reclaimable_bytes()
    }

    /// Continues or begins a compaction, which moves the data of small znodes together. Returns
    /// whether it has more steps. The tree may change between steps, and all handles stay valid.
    pub fn compact_next_nodes(&mut self) -> bool {
        self.nodes.compact_next(NODES_PER_COMPACTION_STEP)
    }

    /// Whether the name and data of any znode take more than 4 KiB.
    #[must_use]
    pub fn has_large_nodes(&self) -> bool {
        self.nodes.has_large_blobs()
    }

    /// The number of container znodes.
    #[must_use]
    pub fn container_count(&self) -> usize {
        self.owned.containers().len()
    }

    /// The ephemeral znodes of one session.
    #[must_use]
    pub fn ephemeral_usage(&self, session: SessionId) -> EphemeralUsage {
        self.owned.usage_of(session)
    }

    /// The ephemeral znodes of all sessions, and the number of sessions that have any.
    #[must_use]
    pub fn total_ephemeral_usage(&self) -> (EphemeralUsage, usize) {
        self.owned.total_usage()
    }
}

/// The memory of an ACL with this many entries and this encoded size. The tree keeps each distinct
/// ACL once in encoded form and once decoded.
#[must_use]
pub const fn acl_memory(entries: usize, encoded_size: usize) -> usize {
    128 + 96 * entries + 2 * encoded_size
}

/// The memory of a znode apart from its path and data: its record, digest and index entries.
pub const NODE_MEMORY: usize = 128;
/// The memory of a session in the tree, in the member's table of deadlines, and in the index of
/// ephemeral znodes.
pub const SESSION_MEMORY: usize = 320;
/// A step copies at most 1 MiB.
const NODES_PER_COMPACTION_STEP: u32 = 256;
