//! The state that a host can query in addition to a member's status ([`wire::quorum::PeerStatus`]).

use base::{NodeId, Zxid};
use wire::quorum::Membership;

/// A member's persistent epochs and last zxid, and its election round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochStatus {
    /// The largest epoch that the member has promised to take part in.
    pub accepted_epoch: i64,
    /// The last epoch whose initial history the member has adopted.
    pub current_epoch: i64,
    /// The last zxid in the log.
    pub last: Zxid,
    /// The number of election rounds that the process has seen. Votes count only within one round.
    pub round: i64,
}

/// The state that the leader's service uses to accept or reject a reconfiguration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReconfigState {
    /// The version of the committed configuration.
    pub committed: i64,
    /// The last configuration in the log. If it is later than the committed one, a reconfiguration
    /// is in progress, and the next one must wait.
    pub last_seen: Membership,
    /// The voters that have the leader's history, including the leader. They must be a quorum of
    /// the new configuration, or nothing could be committed under that configuration.
    pub synced: Vec<NodeId>,
}
