//! What a member of an ensemble tells of itself to those who look: four-letter words, metrics, logs.
//!
//! The terms are ZooKeeper's, which its tools know. Every engine tells the same of its members.

use super::membership::Membership;
use base::{NodeId, Zxid};
use trace::SyncMethod;

/// What a member does, as `zk_peer_state` has it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PeerState {
    /// It looks for a leader.
    Looking,
    /// It follows a leader, or is still joining it: see [`Status::serving`].
    Following,
    /// As `Following`, without a vote.
    Observing,
    /// It was elected, and may still be looking for its quorum: see [`Status::serving`].
    Leading,
    /// Its disk has failed, and it takes part in nothing until it is started again.
    Silent,
}

/// What a member knows at a moment. That may be old: a leader that is cut off takes itself for the
/// leader until its patience with the others is over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// What it does.
    pub role: PeerState,
    /// The leader that it follows; itself if it leads.
    pub leader: Option<NodeId>,
    /// The member from which it gets the entries: its leader, or the follower that serves this
    /// observer; itself if it leads.
    pub master: Option<NodeId>,
    /// Whether it is a follower that serves observers.
    pub serves_observers: bool,
    /// Whether its service may serve clients.
    pub serving: bool,
    /// Whether a quorum has agreed on the leader, and the histories are being made equal.
    pub synchronizing: bool,
    /// Of a learner that has found its leader: how it got that one's history, if the engine tells.
    pub method: Option<SyncMethod>,
    /// The end of what it knows to be decided.
    pub committed: Zxid,
    /// Only of a leader: the followers that serve clients.
    pub followers: Vec<NodeId>,
    /// Of a leader, and of a follower that serves observers: the observers that serve clients.
    pub observers: Vec<NodeId>,
    /// Only of a leader: how many learners are connected and have said who they are.
    pub learners: usize,
    /// Only of a leader: how many `sync` requests wait until what was proposed before them is
    /// decided.
    pub pending_syncs: usize,
    /// The committed configuration.
    pub configuration: Membership,
}
