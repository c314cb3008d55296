//! How far a follower's service must have applied the log before it may serve.
//!
//! Snapshots are fuzzy: they are written while further entries are applied, and may contain only
//! some of those entries. The service's state is consistent only once the service has applied all
//! of those entries.

use base::Zxid;

/// The position that the service must catch up to. After a snapshot, this value passes through
/// `SnapshotInstalled`, `Requested` and `UptoZxid`. From `Refused`, the next heartbeat restarts it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) enum CatchUpTarget {
    /// The service's state did not come from a peer's snapshot, and the leader has not sent a
    /// commit index yet. The first commit index will be a sufficient target, because the state
    /// contains only committed entries.
    #[default]
    Unknown,
    /// The service must apply the log up to this index.
    UptoIndex(u64),
    /// A peer's snapshot is installed. The follower must request the current commit position,
    /// because positions that it received earlier may precede the end of the snapshot.
    SnapshotInstalled,
    /// The request with this number is in flight.
    Requested(u64),
    /// The leader refused the request. It is retried after the next heartbeat.
    Refused,
    /// The service must apply the log up to this zxid.
    UptoZxid(Zxid),
}

impl CatchUpTarget {
    /// Records a commit index from the leader.
    #[inline]
    pub(crate) fn record_commit(&mut self, commit: u64) {
        if *self == CatchUpTarget::Unknown {
            *self = CatchUpTarget::UptoIndex(commit);
        }
    }

    /// Records a heartbeat, after which a refused request is retried.
    pub(crate) fn record_heartbeat(&mut self) {
        if *self == CatchUpTarget::Refused {
            *self = CatchUpTarget::SnapshotInstalled;
        }
    }

    /// Records the leader's response if it matches the pending request. Returns whether it did.
    pub(crate) fn record_response(&mut self, number: u64, at: Option<Zxid>) -> bool {
        let is_it = *self == CatchUpTarget::Requested(number);
        if is_it {
            *self = at.map_or(CatchUpTarget::Refused, CatchUpTarget::UptoZxid);
        }
        is_it
    }

    /// Whether a member may serve once it has delivered everything up to this index and zxid.
    pub(crate) fn is_reached(&self, committed: u64, committed_at: Zxid) -> bool {
        match self {
            CatchUpTarget::UptoIndex(from) => *from <= committed,
            CatchUpTarget::UptoZxid(place) => *place <= committed_at,
            CatchUpTarget::Unknown
            | CatchUpTarget::SnapshotInstalled
            | CatchUpTarget::Requested(_)
            | CatchUpTarget::Refused => false,
        }
    }
}
