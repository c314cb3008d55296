//! The messages between members: who sends each of them, when, and what the receiver does with it.
//!
//! Every member dials every other one, so a pair has two connections. A candidate or leader speaks
//! on the connection that it has dialled itself, and the other side answers on the same one:
//!
//! ```text
//! leader 3                                      follower 1
//!    | -- Append: entries 8, 9 behind 7 -----------> |  writes them to its disk
//!    | <----------- AppendResponse: all up to 9 ---- |  once they are durable
//!    |    9 is durable at a quorum: committed        |
//!    | -- Commit: 9 -------------------------------> |  delivers 8 and 9 to its service
//! ```
//!
//! Most messages carry the sender's term, and the rule of terms goes first (dissertation, section
//! 3.3): a later term turns the receiver into a follower in that term; what comes from an earlier
//! term is ignored, but a leader of an earlier term is told the current one, so that it steps down.
//! Votes have rules of their own, so that a candidate cannot disturb members that hear their
//! leader.

use crate::log::Entry;
use base::{NodeId, Zxid};
use bytes::Bytes;
use replication::{Configuration, Greeting, ReadIndex};

/// One message of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// The first message on a connection: `Hello` from the dialler, which names the member that it
    /// expects, then `Welcome` from that member. After that both sides may send other messages.
    Greeting(Greeting, Option<NodeId>),
    /// From a candidate to every voter, when it begins to stand for election.
    ///
    /// `last_index` and `last_term` are the end of its log: a voter refuses a candidate whose log
    /// is older than its own, so a leader has all that was ever committed. With `pre` it is
    /// PreVote: `term` is the one that the candidate *would* begin, and neither side changes its
    /// own; a member that was cut off can so ask without disturbing the others. With `transfer` the
    /// leader itself wants this election, and voters take part although they still hear that
    /// leader. In any other election they then refuse a PreVote and ignore a real vote, if
    /// CheckQuorum is on.
    Vote { term: u64, last_index: u64, last_term: u64, pre: bool, transfer: bool },
    /// The voter's answer, sent only after its term and its vote are durable: a voter that forgot
    /// them in a crash could vote twice in a term, and so elect two leaders.
    ///
    /// A granted PreVote names the term that was asked for, everything else the voter's own. A
    /// quorum of grants makes a pre-candidate a candidate, and a candidate the leader.
    VoteResponse { term: u64, pre: bool, granted: bool },
    /// From the leader to a follower: the entries behind `prev_index`, and how far the leader has
    /// committed. Sent as soon as there are entries and the window of [`crate::Limits`] has room;
    /// the leader's own disk works at the same time.
    ///
    /// If the follower has an entry `prev_index` of the term `prev_term`, both logs are equal up to
    /// there (log matching, dissertation, section 3.5). It then replaces what differs behind that,
    /// and answers when all is durable. If not, it answers at once with a hint. Without entries the
    /// message only asks whether `prev_index` fits: so a probe is repeated.
    Append { term: u64, prev_index: u64, prev_term: u64, commit: u64, entries: Vec<Entry> },
    /// The follower's answer to `Append`, and its report when a state has been installed.
    ///
    /// Without a hint: its log is the leader's up to `index`, and durable. The leader counts it for
    /// the quorum, and its window moves on. With a hint `(i, t)`: it has no entry `index` of the
    /// term that was named, but one at `i` of term `t`, the last one that can be in both logs. The
    /// leader goes on from there, and so skips a whole term of wrong entries in one step:
    ///
    /// ```text
    /// index          1  2  3  4  5  6
    /// leader's terms 1  1  1  4  4  4    Append behind 6, which is of term 4
    /// follower's     1  1  2  2  2  2    hint (6, 2): the leader has nothing of term 2 or 3,
    ///                                    so it looks at its last entry of term 1 and sends from 4
    /// ```
    /// The next answer is the hint (2, 1), and the third `Append` fits.
    ///
    /// A hint of (0, 0) with a later term answers a leader whose term is over: it steps down.
    AppendResponse { term: u64, index: u64, hint: Option<(u64, u64)> },
    /// From the leader to all members: with `beat` once in [`crate::Limits::heartbeat`], without it
    /// when a linearizable read has to know that nobody else leads.
    ///
    /// The follower waits for a leader anew, commits up to `commit` as far as it knows that its log
    /// is the leader's, and answers. On a `beat` it also asks its service for a `Touch`.
    Heartbeat { term: u64, commit: u64, round: u64, beat: bool },
    /// The follower's answer, which repeats `round`.
    ///
    /// A quorum of answers confirms all reads that were asked before the round began, and renews
    /// the lease if there is one. A leader that hears nothing from a quorum for an election timeout
    /// steps down. A follower that is receiving a state sends this message unasked, with round 0,
    /// to say that it is alive.
    HeartbeatResponse { term: u64, round: u64 },
    /// From the leader to a follower that has an entry and was not told that it is committed, if no
    /// `Append` is due that says so. The follower delivers everything up to `commit` to its
    /// service.
    ///
    /// It is also the last message to a member that was removed: it learns that its removal counts.
    Commit { term: u64, commit: u64 },
    /// From the leader to a follower whose next entry is compacted away. Behind this message the
    /// connection carries the state itself, in the host's format, and then messages again.
    ///
    /// The state holds the log up to `index`, which is of the term `index_term`; `at` is the last
    /// zxid in it, and `configuration` the members at that entry. The follower notes in its journal
    /// where its log will begin, has its host install the state, and answers with `AppendResponse`.
    /// It closes the connection if it has all of that already.
    Snapshot {
        term: u64,
        history: u64,
        index: u64,
        index_term: u64,
        at: Zxid,
        configuration: Configuration,
    },
    /// From the leader to the voter that is to lead next: after a transfer was requested and the
    /// voter has the whole log, or when the leader itself was removed from the voters.
    ///
    /// The receiver stands for election at once, without PreVote.
    TimeoutNow { term: u64 },
    /// A follower asks its leader when a read may run, or the leader responds.
    Read(ReadIndex),
    /// From a replica's service to the primary's, through follower and leader: a client's write,
    /// for example. The engine does not look into `letter`. A leader that is not primary yet keeps
    /// it until it is; one that is handing over its leadership drops it, and the sender learns of
    /// that by the new term or a lost connection.
    Forward { term: u64, letter: Bytes },
    /// From the primary's service to a replica's, mostly in answer to `Forward`.
    ///
    /// `behind` is the primary's commit index when it was written. The follower hands `letter` over
    /// only when it has delivered that much, so its service never reads an answer before the
    /// changes that the answer rests on.
    Answer { term: u64, behind: u64, letter: Bytes },
    /// From a replica's service to the primary's, in answer to a `Heartbeat` with `beat`: what it
    /// has heard since, such as the sessions whose clients are alive.
    Touch { term: u64, letter: Bytes },
}

impl Message {
    /// The sender's term, for the rule of terms; `None` for greetings and reads, which hold on
    /// their connection whatever the term.
    pub(crate) fn term(&self) -> Option<u64> {
        match self {
            Message::Vote { term, .. }
            | Message::VoteResponse { term, .. }
            | Message::Append { term, .. }
            | Message::AppendResponse { term, .. }
            | Message::Heartbeat { term, .. }
            | Message::HeartbeatResponse { term, .. }
            | Message::Commit { term, .. }
            | Message::Snapshot { term, .. }
            | Message::Forward { term, .. }
            | Message::Answer { term, .. }
            | Message::Touch { term, .. }
            | Message::TimeoutNow { term } => Some(*term),
            Message::Greeting(..) | Message::Read(_) => None,
        }
    }

    /// Whether the message asserts that its sender leads the term.
    pub(crate) fn is_from_leader(&self) -> bool {
        matches!(
            self,
            Message::Append { .. }
                | Message::Heartbeat { .. }
                | Message::Commit { .. }
                | Message::Snapshot { .. }
                | Message::TimeoutNow { .. }
        )
    }

    /// Whether the member that dialled the connection sends it. From the other side it is a breach
    /// of the protocol, and ends the connection.
    pub(crate) fn comes_from_dialler(&self) -> bool {
        match self {
            Message::Greeting(_, Some(_))
            | Message::Vote { .. }
            | Message::Append { .. }
            | Message::Heartbeat { .. }
            | Message::Commit { .. }
            | Message::Snapshot { .. }
            | Message::TimeoutNow { .. }
            | Message::Read(ReadIndex::Response { .. })
            | Message::Answer { .. } => true,
            Message::Greeting(_, None)
            | Message::VoteResponse { .. }
            | Message::AppendResponse { .. }
            | Message::HeartbeatResponse { .. }
            | Message::Read(ReadIndex::Request { .. })
            | Message::Forward { .. }
            | Message::Touch { .. } => false,
        }
    }
}

impl From<ReadIndex> for Message {
    fn from(read: ReadIndex) -> Message {
        Message::Read(read)
    }
}
