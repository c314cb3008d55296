//! Messages and roles as data, for traces and the laboratory.

use crate::engine::{Raft, Role as Activity};
use crate::frames::Message;
use crate::progress::Progress;
use crate::status::Role;
use bytes::Bytes;
use replication::log::{Entry, EntryPayload};
use replication::view;
use trace::view::{
    LogEntryDescription, MessageDescription, RoleCategory, RoleDescription, SummarizeItem,
    comma_separated, format_messages,
};

/// Decodes the messages in these frames.
#[must_use]
pub fn decode(bytes: &Bytes) -> Vec<MessageDescription> {
    view::decode(bytes, |it| Some(message_view(it)))
}

/// A human-readable description of the messages in these frames.
#[must_use]
pub fn show(bytes: &Bytes) -> String {
    format_messages(&decode(bytes))
}

fn message_view(message: &Message) -> MessageDescription {
    let new = MessageDescription::new;
    match message {
        Message::Vote { term, last_index, last_term, pre, .. } => if *pre {
            new("PreVote", "Asks whether a vote would be granted, without changing any term.")
        } else {
            new("RequestVote", "Asks for a vote, which only a log that is up to date gets.")
        }
        .with(&[("term", term), ("last index", last_index), ("last term", last_term)]),
        Message::VoteResponse { term, pre, granted } => if *pre {
            new("PreVote reply", "Says whether the sender would vote for the candidate.")
        } else {
            new("RequestVote reply", "Grants or refuses the sender's one vote in this term.")
        }
        .with(&[("granted", granted), ("term", term)]),
        Message::Append { term, prev_index, prev_term, commit, entries } => {
            new("AppendEntries", "Replicates entries, which must follow the entry that it names.")
                .with(&[
                    ("entries", &view::describe_entries(entries)),
                    ("term", term),
                    ("previous index", prev_index),
                    ("previous term", prev_term),
                    ("commit index", commit),
                ])
        }
        Message::AppendResponse { term, index, hint } => new(
            "AppendEntries reply",
            "Confirms that the entries are on disk, or reports a mismatch.",
        )
        .with(&[("accepted", &hint.is_none()), ("index", index), ("term", term)]),
        Message::Heartbeat { term, commit, beat, .. } => if *beat {
            new("Heartbeat", "Keeps the follower from starting an election.").routine()
        } else {
            new("Confirm", "A heartbeat by which the leader checks that it still leads.")
        }
        .with(&[("term", term), ("commit index", commit)]),
        Message::HeartbeatResponse { term, .. } => {
            new("Heartbeat reply", "Tells the leader the follower's term, and that it is alive.")
                .routine()
                .with(&[("term", term)])
        }
        Message::Commit { term, commit } => {
            new("Commit", "Says that a majority has the entries, so the follower may apply them.")
                .with(&[("commit index", commit), ("term", term)])
        }
        Message::Snapshot { term, index, .. } => {
            MessageDescription { name: "InstallSnapshot", ..view::snapshot_view() }
                .with(&[("index", index), ("term", term)])
        }
        Message::TimeoutNow { term } => {
            new("TimeoutNow", "Transfers leadership: the receiver starts an election at once.")
                .with(&[("term", term)])
        }
        Message::Read(read) => view::read_index_view(read),
        Message::Forward { .. } => view::forward_view(),
        Message::Answer { .. } => view::answer_view(),
        Message::Touch { .. } => view::touch_view(),
    }
}

impl Raft {
    /// This member's role, term and progress.
    #[must_use]
    pub fn view(&self) -> RoleDescription {
        let (status, new) = (self.status(), RoleDescription::new);
        let role = match status.role {
            Role::Follower => {
                new(RoleCategory::Normal, "follower", "It stores the leader's entries, and votes.")
            }
            Role::PreCandidate => new(
                RoleCategory::Unsettled,
                "pre-candidate",
                "It has lost its leader, and checks whether it could win an election.",
            ),
            Role::Candidate => new(
                RoleCategory::Unsettled,
                "candidate",
                "It has started a new term, and needs the votes of a majority.",
            ),
            Role::Leader => {
                new(RoleCategory::Leading, "leader", "It won this term, and orders all writes.")
            }
            Role::Silent => RoleDescription::silent(),
        }
        .with(&[
            ("term", &status.term),
            ("voted for", &comma_separated(status.vote.map(|node| node.0))),
            ("leader", &comma_separated(status.leader.map(|node| node.0))),
            ("last index", &status.last_index),
            ("last term", &self.core.log.last_term()),
            ("commit index", &status.committed),
        ]);
        match &self.role {
            Activity::Candidate(_) => {
                role.with(&[("votes from", &view::describe_nodes(&self.supporters()))])
            }
            Activity::Leader(leader) => {
                let by_follower = |index: fn(&Progress) -> u64| {
                    let peers = leader.peers.iter();
                    comma_separated(peers.map(|(node, it)| format!("S{}: {}", node.0, index(it))))
                };
                role.with(&[
                    ("next index", &by_follower(|it| it.next)),
                    ("match index", &by_follower(|it| it.matched)),
                ])
            }
            Activity::Follower(_) | Activity::Halted => role,
        }
    }

    /// The last entries that this member has in memory: at most `count`, oldest first.
    #[must_use]
    pub fn log_view(&self, count: u64, summarize: SummarizeItem) -> Vec<LogEntryDescription> {
        let log = &self.core.log;
        let first = log.last_index().saturating_sub(count).max(log.base().0) + 1;
        let durable = log.durable_index(&self.core.journal);
        let describe = |(index, entry): (u64, &Entry)| LogEntryDescription {
            index,
            term: entry.term,
            term_label: format!("term {}", entry.term),
            text: match &entry.payload {
                EntryPayload::NoOp => view::NO_OP.to_owned(),
                EntryPayload::Configuration(_) => view::CONFIGURATION.to_owned(),
                EntryPayload::Item(item) => summarize(item),
                EntryPayload::Items(items) => {
                    comma_separated(items.iter_ending_at(entry.at).map(|(_, item)| summarize(item)))
                }
            },
            at: entry.at,
            is_durable: index <= durable,
            is_committed: index <= log.committed(),
        };
        (first..).zip(log.entries_from(first)).map(describe).collect()
    }
}
