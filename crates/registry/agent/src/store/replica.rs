//! A server's direct view of its own member, which needs no quorum.

use bytes::Bytes;
use member_status::MemberProgress;
use std::fmt::Debug;
use wire::Stat;

/// The znodes and the state of a running member. No method waits for the disk or the network.
pub trait MemberReplica: Debug + Send + Sync {
    /// A znode's data and metadata. `None` if it does not exist.
    ///
    /// # Errors
    /// If the member cannot be read.
    fn read(&self, path: &str) -> Result<Option<(Bytes, Stat)>, ReplicaUnavailable>;

    /// The same without the data.
    ///
    /// # Errors
    /// If the member cannot be read.
    fn stat(&self, path: &str) -> Result<Option<Stat>, ReplicaUnavailable>;

    /// The names of a znode's children. It is empty if the znode does not exist.
    ///
    /// # Errors
    /// If the member cannot be read.
    fn children(&self, path: &str) -> Result<Vec<String>, ReplicaUnavailable>;

    /// How current the znodes are. `None` once the member has stopped.
    fn progress(&self) -> Option<MemberProgress>;

    /// The member's counters and latencies. `None` once it has stopped.
    fn metrics(&self) -> Option<metrics::Metrics>;
}

/// The member has stopped, has not caught up since its start, or is replacing its znodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this server has not caught up with a leader")]
pub struct ReplicaUnavailable;
