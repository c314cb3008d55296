//! The messages between members: which member sends each one, when, and with what effect.
//!
//! Every member dials every other one, so a pair has two connections. A candidate or leader sends
//! on the connection that it dialled, and the peer responds on the same one:
//!
//! ```text
//! leader 3                                      follower 1
//!    | -- Append: entries 8, 9 after 7 ------------> |  writes them to its disk
//!    | <----------- AppendResponse: all up to 9 ---- |  once they are durable
//!    |    9 is durable at a quorum: committed        |
//!    | -- Commit: 9 -------------------------------> |  delivers 8 and 9 to its service
//! ```
//!
//! Most messages carry the sender's term, which is checked first (dissertation, section 3.3). A
//! later term makes the receiver a follower in that term. A message of an earlier term is ignored,
//! but a stale leader is sent the current term so that it steps down. Votes have their own rules,
//! so that a candidate cannot disrupt members that are in contact with their leader.

use crate::log::Entry;
use base::Zxid;
use bytes::Bytes;
use replication::{Configuration, ReadIndexMessage};

/// One message of the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    /// From a candidate to every voter, at the start of a campaign.
    ///
    /// `last_index` and `last_term` describe the end of the candidate's log. A voter refuses a
    /// candidate whose log is less up to date than its own, so a leader has every committed entry.
    ///
    /// If `pre` is set, this is a PreVote: `term` is the term that the candidate *would* start.
    /// Neither side changes its own term, so a partitioned member can ask without disruption. If
    /// `transfer` is set, the leader requested the election, and voters take part even though that
    /// leader is alive. If `transfer` is not set and CheckQuorum is enabled, voters in contact with
    /// a leader refuse a PreVote and ignore a request for a real vote.
    Vote { term: u64, last_index: u64, last_term: u64, pre: bool, transfer: bool },
    /// The voter's response, sent only after its term and vote are durable. A voter that forgot
    /// them in a crash could vote twice in a term and elect two leaders.
    ///
    /// A granted PreVote carries the requested term; any other response carries the voter's own
    /// term. With a quorum of grants, a pre-candidate becomes a candidate, and a candidate becomes
    /// the leader.
    VoteResponse { term: u64, pre: bool, granted: bool },
    /// From the leader to a follower: the entries after `prev_index`, and the commit index. It is
    /// sent as soon as there are entries and the window of [`crate::ReplicationLimits`] has room,
    /// in parallel with the leader's own disk write.
    ///
    /// If the follower has an entry of `prev_term` at `prev_index`, the logs match up to there (log
    /// matching, dissertation, section 3.5). The follower then replaces conflicting later entries,
    /// and responds once all new entries are durable. If the follower has no such entry, it
    /// responds immediately with a hint. A repeated probe has no entries and only tests
    /// `prev_index`.
    Append { term: u64, prev_index: u64, prev_term: u64, commit: u64, entries: Vec<Entry> },
    /// The follower's response to `Append`, also sent after it has installed a snapshot.
    ///
    /// A response without a hint means that the follower's log matches the leader's and is durable
    /// up to `index`. The leader counts that towards the quorum and advances the window. A response
    /// with a hint `(i, t)` rejects the `Append` at `index`. It means that the follower's entry at
    /// index `i`, of term `t`, is the last entry that can be in both logs. The leader continues
    /// from there, and so skips a whole term of conflicting entries in one step:
    ///
    /// ```text
    /// index          1  2  3  4  5  6
    /// leader's terms 1  1  1  4  4  4    Append after 6, which is of term 4
    /// follower's     1  1  2  2  2  2    hint (6, 2): the leader has nothing of term 2 or 3,
    ///                                    so it looks at its last entry of term 1 and sends from 4
    /// ```
    /// The next response is the hint (2, 1), and the third `Append` matches.
    ///
    /// A hint of (0, 0) with a later term makes a stale leader step down.
    AppendResponse { term: u64, index: u64, hint: Option<(u64, u64)> },
    /// From the leader to all members. `beat` is true for the periodic heartbeat, sent every
    /// [`crate::ReplicationLimits::heartbeat`]. It is false for an extra heartbeat that confirms
    /// the leadership for a linearizable read.
    ///
    /// The follower resets its election timer, commits up to `commit` as far as its log is known to
    /// match, and responds. If `beat` is set, the follower also asks its service for a `Touch`.
    Heartbeat { term: u64, commit: u64, round: u64, beat: bool },
    /// The follower's response, which echoes `round`.
    ///
    /// A quorum of responses confirms all reads that arrived before the round began, and renews the
    /// lease if there is one. A leader without responses from a quorum for an election timeout
    /// steps down. A follower that is receiving a snapshot sends this message with round 0 as a
    /// keepalive.
    HeartbeatResponse { term: u64, round: u64 },
    /// From the leader to a follower that holds a newly committed entry, if no `Append` is due to
    /// carry the commit index. The follower delivers everything up to `commit`.
    ///
    /// `Commit` is also the last message to a removed member, and tells that member that its
    /// removal is committed.
    Commit { term: u64, commit: u64 },
    /// From the leader to a follower whose next entry is compacted away. After this message the
    /// connection carries the snapshot in the host's format, and then messages again.
    ///
    /// The snapshot covers the log up to `index`, whose term is `index_term`. `at` is its last
    /// zxid, and `configuration` the members at that entry. The follower records the new log base,
    /// has its host install the snapshot, and responds with `AppendResponse`. If it does not need
    /// the snapshot, it closes the connection.
    Snapshot {
        term: u64,
        history: u64,
        index: u64,
        index_term: u64,
        at: Zxid,
        configuration: Configuration,
    },
    /// From the leader to the voter that should lead next. The leader sends it in two cases: when a
    /// transfer was requested and the voter has the whole log, and when the leader itself has been
    /// removed from the voters.
    ///
    /// The receiver stands for election at once, without PreVote.
    TimeoutNow { term: u64 },
    /// A follower asks its leader when a read may run, or the leader responds.
    Read(ReadIndexMessage),
    /// From a replica's service to the primary's, for example a client's write. `message` is opaque
    /// to the engine. A leader holds the message until its service is primary. During a leadership
    /// transfer the leader drops it, and the sender detects the loss when the term changes or its
    /// connection closes.
    Forward { term: u64, message: Bytes },
    /// From the primary's service to a replica's, usually in response to `Forward`.
    ///
    /// The field `after` is the primary's commit index at the time of sending. The follower passes
    /// `message` to its service only after it has delivered the log up to that index. The service
    /// therefore never sees an answer before the changes that the answer depends on.
    Answer { term: u64, after: u64, message: Bytes },
    /// From a replica's service to the primary's service, in response to a `Heartbeat` that has
    /// `beat` set. It reports recent activity, such as the sessions whose clients are alive.
    Touch { term: u64, message: Bytes },
}

impl Message {
    /// The sender's term; `None` for reads, which are valid on their connection in any term.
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
            Message::Read(_) => None,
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
}

impl From<ReadIndexMessage> for Message {
    fn from(read: ReadIndexMessage) -> Message {
        Message::Read(read)
    }
}
