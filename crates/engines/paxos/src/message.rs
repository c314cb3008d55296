//! The messages between members: who sends each of them, when, and what the receiver does with it.
//!
//! Every member dials every other one, so a pair has two connections. A member asks on the
//! connection that it has dialled itself, and the other side answers on the same one:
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
use crate::election::Reach;
use crate::log::Mark;
use crate::members::Members;
use crate::run::Run;
use base::NodeId;
use bytes::Bytes;
use replication::{Greeting, ReadIndex};

/// One message of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// The first message on a connection: `Hello` from the dialler, which names the member that it
    /// expects, then `Welcome` from that member. After that both sides may send other messages.
    Greeting(Greeting, Option<NodeId>),
    /// From each voter to each other one, once in [`replication::Limits::heartbeat`], and at once when it
    /// finds a leader or loses one: whom it hears, and whether it would follow a new leader.
    ///
    /// From these a voter knows whether it can reach a quorum in both directions. Only then it
    /// begins a ballot, so that members which reach few others disturb nobody.
    Reach(Reach),
    /// The answer of a member that does not know itself as a voter. It may be one: the change that
    /// made it one is perhaps known to the sender alone.
    ReachBack(Reach),
    /// From a proposer to every voter: it begins this ballot.
    ///
    /// With `founds` the proposer has an empty log: who does not know it as a voter ignores it, or
    /// it could found an ensemble of its own. With `wanted` the leader has asked for this, and
    /// voters take part although they hear that leader.
    Prepare { ballot: Ballot, founds: bool, wanted: bool },
    /// From an acceptor that promises, before `Promise`: its open votes, as many messages as there
    /// are ballots among them, or as their size needs.
    Report { ballot: Ballot, run: Run },
    /// The acceptor will not vote in a lower ballot, and has reported all votes behind `chosen`. It
    /// leaves when the promise is durable.
    Promise { ballot: Ballot, chosen: u64 },
    /// The acceptor does not take part in `ballot`: it has promised a higher one, or hears a leader.
    Nack { ballot: Ballot, promised: Ballot },
    /// From a proposer with a quorum of promises to an acceptor that knows more slots to be chosen:
    /// asks for those behind `chosen`.
    Learn { ballot: Ballot, chosen: u64 },
    /// The answer: chosen values, as votes in the proposer's ballot. It asks again until it has all.
    Learned { run: Run },
    /// The answer if these are compacted away. Behind this message the connection carries the state
    /// itself, in the host's format, and then messages again.
    LearnedState(Box<Begin>),
    /// From the leader to all members: with `beat` once in [`replication::Limits::heartbeat`], without it
    /// when a linearizable read has to know that nobody else leads.
    Lead { ballot: Ballot, chosen: u64, round: u64, beat: bool },
    /// The member's answer, which repeats `round`. A quorum of answers confirms reads, and renews
    /// the lease if there is one.
    Led { ballot: Ballot, round: u64 },
    /// From a member that begins to follow the leader on this connection: it has all up to `upto`,
    /// as the leader has it, on its disk. A member that has lost its disk does not vote.
    Follow { ballot: Ballot, upto: u64, votes: bool },
    /// From the leader: the values of slots in its ballot, and how far all is chosen.
    Accept { chosen: u64, run: Run },
    /// The member has voted for all up to this slot, and its votes are durable.
    Accepted { ballot: Ballot, upto: u64 },
    /// From the leader, if no `Accept` is due that says so: everything up to there is chosen.
    Chosen { ballot: Ballot, chosen: u64 },
    /// From the leader to a member whose next slot is compacted away. The state itself follows.
    State { ballot: Ballot, begin: Box<Begin> },
    /// From the leader to the voter that is to lead next: it begins a ballot at once.
    HandOver { ballot: Ballot },
    /// A follower asks its leader when a read may run, or the leader responds.
    Read(ReadIndex),
    /// From a replica's service to the primary's.
    Forward { ballot: Ballot, letter: Bytes },
    /// From the primary's service to a replica's, to be read when everything up to `behind` is
    /// delivered there.
    Answer { ballot: Ballot, behind: u64, letter: Bytes },
    /// From a replica's service to the primary's, in answer to a `Lead` with `beat`.
    Touch { ballot: Ballot, letter: Bytes },
}

/// Where a log begins that goes on behind a state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Begin {
    /// The history of the sender's log, as greetings name it.
    pub(crate) history: u64,
    pub(crate) mark: Mark,
    pub(crate) members: Members,
}

impl Message {
    /// The ballot of the leader that sends it, if it speaks for one.
    pub(crate) fn leads(&self) -> Option<Ballot> {
        match self {
            Message::Lead { ballot, .. }
            | Message::Chosen { ballot, .. }
            | Message::State { ballot, .. }
            | Message::HandOver { ballot }
            | Message::Answer { ballot, .. } => Some(*ballot),
            Message::Accept { run, .. } => Some(run.ballot),
            Message::Greeting(..)
            | Message::Reach(_)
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

    /// The ballot in which a member answers, if it answers a leader.
    pub(crate) fn follows(&self) -> Option<Ballot> {
        match self {
            Message::Led { ballot, .. }
            | Message::Follow { ballot, .. }
            | Message::Accepted { ballot, .. }
            | Message::Forward { ballot, .. }
            | Message::Touch { ballot, .. } => Some(*ballot),
            Message::Greeting(..)
            | Message::Reach(_)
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

impl From<ReadIndex> for Message {
    fn from(read: ReadIndex) -> Message {
        Message::Read(read)
    }
}
