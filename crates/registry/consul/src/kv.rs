//! Consul's key-value store, sessions and locks, stored in the znodes of an ensemble.
//!
//! [`ZnodeLayout::plan_operations`] translates operations on keys into the znodes that must be
//! read, and then into the writes that apply the operations atomically. The host owns the
//! connection to the ensemble. Nothing in this module blocks.
//!
//! # Invariants
//!
//! - The operations of one plan take effect atomically or not at all. The writes are conditional on
//!   the versions of everything that was read, so a plan never overwrites a concurrent change.
//! - A session acquires a lock only while the session's znode exists, and only if the key has no
//!   holder. A session that has ended never gets a lock.
//! - Each write of a key also updates all directory znodes above the key. A directory's version
//!   therefore shows whether anything below the directory has changed. The zxid of a directory's
//!   last change serves as the Consul index of the keys in that directory.
//!
//! Modules: `layout` defines the paths, `record` the data of a key's znode, and `session` the data
//! of a session's znode. `view` holds the results of reads, and `operation` defines the client
//! operations. `draft` and `apply` execute the operations on a view, and `plan` turns the result
//! into writes. `restore` and `index_offset` have the rules for restoring a snapshot.

mod apply;
mod draft;
mod escape;
mod index_offset;
mod layout;
mod operation;
mod plan;
mod read_set;
mod record;
mod restore;
mod session;

pub use index_offset::{IndexOffset, SnapshotOrigin};
pub use layout::{KEY_MAX_BYTES, SLASHES_MAX, ZnodeLayout};
pub use operation::{KeyValueEntry, Operation, OperationError};
pub use plan::{PlannedWrite, TxnOutcome, TxnPlan};
pub use read_set::{FetchedZnode, ReadSet, RequiredRead};
pub use restore::{EphemeralKeys, RestoreProgress, RestoreStep, restored_znode};
pub use session::SessionRecord;

#[cfg(test)]
mod tests;
