//! The replicated state of the ZooKeeper service: znodes, sessions, ACLs, quotas and the digest.
//!
//! [`Tree::apply`] applies committed transactions one at a time. The same function serves live
//! traffic and the replay of a log onto a fuzzy snapshot. Reads take `&self`, so many readers can
//! share the tree between batches of writes. [`Tree::walk_next`] lists the nodes for a snapshot
//! while writes continue, and [`TreeBuilder`] rebuilds a tree from such a list.
//!
//! A node is stored in three parts: a record that fills one cache line; its name and data, in an
//! arena with size classes; and an eight-byte entry in a hash table. State that only parents or
//! owned nodes need is stored separately.
//!
//! # Invariants
//!
//! - [`Tree::apply`] validates nothing and is idempotent. No well-formed transaction makes it fail.
//! - A walk never lists a child before its parent.
//! - A node stores only its own name, never its whole path.

mod acl_cache;
mod apply;
mod apply_hints;
mod auto_delete;
mod blobs;
mod change;
mod copy_on_write;
mod digest;
mod divergence;
mod growth;
mod index;
mod insert;
mod listings;
mod memory;
mod nodes;
mod partial_backup;
mod quota;
mod quota_usage;
pub mod reconcile;
mod reserve;
mod restore;
mod reverse_crc;
mod settings;
mod slab;
mod tree;
mod unindexed;
mod walk;

#[cfg(test)]
mod tests;

pub use apply::CONFIG_PATH;
pub use apply_hints::{LastParentCache, NodeLookupHint, PreparedNodeHint};
pub use auto_delete::{ContainerReapRules, REAPABLE_MAX};
pub use change::{ApplyOutcome, DigestMismatch, NodeChangeEvent, OpResult, TxnResults};
pub use digest::{PartialNodeDigest, digest_of};
pub use growth::{
    GrowthTally, SUBTREE_DEPTH_MAX, SUBTREE_PATH_MAX, containing_subtrees, parent_path,
};
pub use memory::{EphemeralUsage, NODE_MEMORY, SESSION_MEMORY, acl_memory};
pub use partial_backup::PartialBackupMarker;
pub use quota::{QUOTA_ROOT, Quota, QuotaLimits, QuotaUsage};
pub use reserve::PrefaultedMemory;
pub use restore::{RestoreError, TreeBuilder};
pub use tree::{Config, NodeHandle, Tree, node_size};
pub use walk::SnapshotTraversal;
