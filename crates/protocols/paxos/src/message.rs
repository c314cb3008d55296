//! The messages between members: which member sends each one, when, and with what effect.
//!
//! Every member dials every other one, so a pair has two connections. A member sends requests on
//! the connection that it dialled, and the peer responds on the same one:
//!
//! ```text
//! proposer 3                                    acceptor 1
//!    | -- Prepare 7.3 -----------------------------> |  promises to take part in no lower ballot
//!    | <-- Report: slot 9 of ballot 5.2, "a" ------- |  what it has voted for and may be chosen
//!    | <-- Promise: all up to 8 is chosen ---------- |  once the promise is durable
//!    |    a quorum has promised: 3 leads             |
//!    | -- Lead 7.3 --------------------------------> |
//!    | <-- Follow: from 9 on ----------------------- |
//!    | -- Accept 7.3: slots 9 "a", 10 no-op -------> |  votes for them
//!    | <-- Accepted 7.3: all up to 10 -------------- |  once the votes are durable
//!    |    a quorum has accepted 10: chosen           |
//!    | -- Chosen: 10 ------------------------------> |  delivers "a" to its service
//! ```

use crate::ballot::Ballot;
use crate::election::ConnectivityReport;
use crate::log::SlotPosition;
use crate::members::MembersAndQuorums;
use crate::run::VoteRun;
use bytes::Bytes;
use replication::ReadIndexMessage;

/// One message of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// A voter's connectivity report: the voters from which it receives messages, and whether it
    /// would follow a new leader. The voter sends it to all other voters every
    /// [`replication::ReplicationLimits::heartbeat`], and whenever it finds or loses a leader.
    ///
    /// A voter starts a ballot only if these reports show that it reaches a quorum in both
    /// directions, so poorly connected members cause no disruption.
    Reach(ConnectivityReport),
    /// The response to `Reach` from a member that does not consider itself a voter. The member may
    /// in fact be a voter: a reconfiguration that only the sender of `Reach` knows about may have
    /// promoted it.
    ReachBack(ConnectivityReport),
    /// From a proposer to every voter: phase 1 of this ballot.
    ///
    /// `founds` means that the proposer's log is empty. Such a proposer could bootstrap an ensemble
    /// of its own, so an acceptor ignores the message unless it knows that the proposer is a voter.
    /// `wanted` means that the current leader requested the ballot, so voters take part even though
    /// that leader is alive.
    Prepare { ballot: Ballot, founds: bool, wanted: bool },
    /// The acceptor's open votes, which it sends before its `Promise`. Votes that were cast in the
    /// same ballot share one message, which is split if it is too large.
    Report { ballot: Ballot, run: VoteRun },
    /// The acceptor will not vote in a lower ballot, and has reported all votes after `chosen`. It
    /// is sent once the promise is durable.
    Promise { ballot: Ballot, chosen: u64 },
    /// The acceptor refuses `ballot`: it has promised a higher one, or is in contact with a leader.
    Nack { ballot: Ballot, promised: Ballot },
    /// Requests the chosen values after the slot `chosen`. A proposer that has a quorum of promises
    /// sends it to an acceptor that knows more chosen slots.
    Learn { ballot: Ballot, chosen: u64 },
    /// The response to `Learn`: chosen values, as votes in the proposer's ballot. The proposer
    /// repeats the request until it has all of them.
    Learned { run: VoteRun },
    /// The response to `Learn` if the values are compacted away. After this message the connection
    /// carries a snapshot in the host's format, and then messages again.
    LearnedState(Box<SnapshotBase>),
    /// The leader's heartbeat to all members. `beat` is true for the periodic heartbeat, sent every
    /// [`replication::ReplicationLimits::heartbeat`]. It is false for an extra heartbeat that
    /// confirms the leadership for a linearizable read.
    Lead { ballot: Ballot, chosen: u64, round: u64, beat: bool },
    /// The response to `Lead`, which echoes `round`. A quorum of responses confirms reads, and
    /// renews the lease if there is one.
    Led { ballot: Ballot, round: u64 },
    /// From a member that starts to follow on this connection: its log matches the leader's and is
    /// durable up to `upto`. `votes` is false if it has lost its disk, which tells a checker that
    /// the message claims nothing. The leader learns of the loss from the member's introduction.
    Follow { ballot: Ballot, upto: u64, votes: bool },
    /// From the leader: phase 2 for a run of slots, and the last chosen slot.
    Accept { chosen: u64, run: VoteRun },
    /// The member has durably voted for all slots up to `upto`.
    Accepted { ballot: Ballot, upto: u64 },
    /// From the leader: the last chosen slot, if no `Accept` is due to carry it.
    Chosen { ballot: Ballot, chosen: u64 },
    /// From the leader to a member whose next slot is compacted away. The snapshot follows.
    State { ballot: Ballot, begin: Box<SnapshotBase> },
    /// From the leader to its successor, which starts a ballot immediately.
    HandOver { ballot: Ballot },
    /// A follower asks its leader when a read may run, or the leader responds.
    Read(ReadIndexMessage),
    /// From a replica's service to the primary's.
    Forward { ballot: Ballot, message: Bytes },
    /// From the primary's service to a replica's service. The replica passes the message to its
    /// service only after delivering the slot given in the field `after`.
    Answer { ballot: Ballot, after: u64, message: Bytes },
    /// The reply to a `Lead` message that has `beat` set. It carries a heartbeat from the
    /// follower's service to the leader's service.
    Touch { ballot: Ballot, message: Bytes },
}

/// The base of the log that continues after a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SnapshotBase {
    /// The history of the sender's log, as announced in greetings.
    pub(crate) history: u64,
    pub(crate) mark: SlotPosition,
    pub(crate) members: MembersAndQuorums,
}

impl Message {
    /// The sender's ballot, if the message is from a leader.
    pub(crate) fn leader_ballot(&self) -> Option<Ballot> {
        match self {
            Message::Lead { ballot, .. }
            | Message::Chosen { ballot, .. }
            | Message::State { ballot, .. }
            | Message::HandOver { ballot }
            | Message::Answer { ballot, .. } => Some(*ballot),
            Message::Accept { run, .. } => Some(run.ballot),
            Message::Reach(_)
            | Message::ReachBack(_)
            | Message::Prepare { .. }
            | Message::Report { .. }
            | Message::Promise { .. }
            | Message::Nack { .. }
            | Message::Learn { .. }
            | Message::Learned { .. }
            | Message::LearnedState(_)
            | Message::Led { .. }
            | Message::Follow { .. }
            | Message::Accepted { .. }
            | Message::Read(_)
            | Message::Forward { .. }
            | Message::Touch { .. } => None,
        }
    }

    /// The leader's ballot, if the message is from a follower to its leader.
    pub(crate) fn followed_ballot(&self) -> Option<Ballot> {
        match self {
            Message::Led { ballot, .. }
            | Message::Follow { ballot, .. }
            | Message::Accepted { ballot, .. }
            | Message::Forward { ballot, .. }
            | Message::Touch { ballot, .. } => Some(*ballot),
            Message::Reach(_)
            | Message::ReachBack(_)
            | Message::Prepare { .. }
            | Message::Report { .. }
            | Message::Promise { .. }
            | Message::Nack { .. }
            | Message::Learn { .. }
            | Message::Learned { .. }
            | Message::LearnedState(_)
            | Message::Lead { .. }
            | Message::Accept { .. }
            | Message::Chosen { .. }
            | Message::State { .. }
            | Message::HandOver { .. }
            | Message::Read(_)
            | Message::Answer { .. } => None,
        }
    }
}

impl From<ReadIndexMessage> for Message {
    fn from(read: ReadIndexMessage) -> Message {
        Message::Read(read)
    }
}
