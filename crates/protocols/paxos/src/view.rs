//! Messages and roles as data, for traces and the laboratory.

use crate::engine::{Paxos, Role as Activity};
use crate::log::SlotVote;
use crate::message::Message;
use crate::run::VoteRun;
use crate::status::Role;
use crate::synod;
use crate::value::SlotPayload;
use bytes::Bytes;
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

const PREPARE_DESCRIPTION: &str = "Phase 1: asks the acceptors to ignore all lower ballots.";
const NACK_DESCRIPTION: &str = "Refuses a ballot, because the sender has promised a higher one.";

fn message_view(message: &Message) -> MessageDescription {
    let new = MessageDescription::new;
    let slots = |run: &VoteRun| match run.last() {
        last if last == run.first => last.to_string(),
        last => format!("{} to {last}", run.first),
    };
    match message {
        Message::Reach(report) | Message::ReachBack(report) => {
            new("Reach", "Lists whom the sender can reach, so that a well-connected member leads.")
                .routine()
                .with(&[("receives from", &view::describe_nodes(&report.receives_from))])
        }
        Message::Prepare { ballot, .. } => {
            new("Prepare", PREPARE_DESCRIPTION).with(&[("ballot", ballot)])
        }
        Message::Report { ballot, run } => {
            new("Report", "Part of a promise: earlier votes, which the proposer must adopt.")
                .with(&[("slots", &slots(run)), ("voted in", &run.ballot), ("ballot", ballot)])
        }
        Message::Promise { ballot, chosen } => {
            new("Promise", "Promises not to vote in a lower ballot, for all future slots at once.")
                .with(&[("ballot", ballot), ("chosen up to", chosen)])
        }
        Message::Nack { ballot, promised } => {
            new("Nack", NACK_DESCRIPTION).with(&[("promised", promised), ("ballot", ballot)])
        }
        Message::Learn { chosen, .. } => {
            new("Learn", "Asks for chosen values that the sender lacks.")
                .with(&[("chosen up to", chosen)])
        }
        Message::Learned { run } => {
            new("Learned", "Carries chosen values to a proposer.").with(&[("slots", &slots(run))])
        }
        Message::LearnedState(_) | Message::State { .. } => view::snapshot_view(),
        Message::Lead { ballot, chosen, beat, .. } => if *beat {
            new("Lead", "The leader's heartbeat, which keeps others from preparing.").routine()
        } else {
            new("Confirm", "A heartbeat by which the leader checks that it still leads.")
        }
        .with(&[("ballot", ballot), ("chosen up to", chosen)]),
        Message::Led { ballot, .. } => new("Led", "Confirms that the sender follows this ballot.")
            .routine()
            .with(&[("ballot", ballot)]),
        Message::Follow { ballot, upto, .. } => {
            new("Follow", "Tells a new leader where the sender's log needs to continue.")
                .with(&[("up to slot", upto), ("ballot", ballot)])
        }
        Message::Accept { chosen, run } => {
            new("Accept", "Phase 2: asks the acceptors to vote for values in these slots.").with(&[
                ("slots", &slots(run)),
                ("ballot", &run.ballot),
                ("chosen up to", chosen),
            ])
        }
        Message::Accepted { ballot, upto } => {
            new("Accepted", "Confirms that the sender's votes are on its disk.")
                .with(&[("up to slot", upto), ("ballot", ballot)])
        }
        Message::Chosen { ballot, chosen } => {
            new("Chosen", "Says that a quorum has voted, so the values may be applied.")
                .with(&[("up to slot", chosen), ("ballot", ballot)])
        }
        Message::HandOver { ballot } => {
            new("HandOver", "Transfers leadership: the receiver prepares at once.")
                .with(&[("ballot", ballot)])
        }
        Message::Read(read) => view::read_index_view(read),
        Message::Forward { .. } => view::forward_view(),
        Message::Answer { .. } => view::answer_view(),
        Message::Touch { .. } => view::touch_view(),
    }
}

impl Paxos {
    /// This member's role, promise and progress.
    #[must_use]
    pub fn view(&self) -> RoleDescription {
        let (status, new) = (self.status(), RoleDescription::new);
        let role = match status.role {
            Role::Follower => {
                new(RoleCategory::Normal, "follower", "It is an acceptor and a learner.")
            }
            Role::Proposer => new(
                RoleCategory::Unsettled,
                "proposer",
                "It runs phase 1, and needs the promises of a quorum.",
            ),
            Role::Leader => new(
                RoleCategory::Leading,
                "leader",
                "It has finished phase 1 for all slots, so each write needs only phase 2.",
            ),
            Role::Silent => RoleDescription::silent(),
        }
        .with(&[
            ("promised", &status.promised),
            ("leader", &comma_separated(status.leader.map(|node| node.0))),
            ("last slot", &status.last_slot),
            ("chosen up to", &status.chosen),
        ]);
        let Activity::Preparing(proposer) = &self.role else { return role };
        role.with(&[("promises from", &view::describe_nodes(proposer.promises.keys()))])
    }

    /// The last votes that this member has in memory: at most `count`, oldest first.
    #[must_use]
    pub fn log_view(&self, count: u64, summarize: SummarizeItem) -> Vec<LogEntryDescription> {
        let log = &self.core.log;
        let first = log.last_slot().saturating_sub(count).max(log.base_slot()) + 1;
        let describe = |(index, vote): (u64, SlotVote<'_>)| LogEntryDescription {
            index,
            term: vote.ballot.round,
            term_label: format!("ballot {}", vote.ballot),
            text: match vote.value.payload {
                SlotPayload::NoOp => view::NO_OP.to_owned(),
                SlotPayload::Quorum(_) => view::CONFIGURATION.to_owned(),
                SlotPayload::Item(item) => summarize(item),
            },
            at: vote.value.at,
            is_durable: vote.lsn <= self.core.journal.durable,
            is_committed: index <= log.last_chosen_slot(),
        };
        (first..).zip(log.votes_from(first)).map(describe).collect()
    }
}

impl synod::Message {
    /// The message's name and fields. It shows values as text.
    #[must_use]
    pub fn view(&self) -> MessageDescription {
        let (new, text) = (MessageDescription::new, String::from_utf8_lossy);
        match self {
            Self::Prepare { ballot } => {
                new("Prepare", PREPARE_DESCRIPTION).with(&[("ballot", ballot)])
            }
            Self::Promise { ballot, vote } => {
                let vote = vote.iter().map(|it| format!("{} in {}", text(&it.value), it.ballot));
                new("Promise", "Promises not to vote in a lower ballot, and reports the last vote.")
                    .with(&[("ballot", ballot), ("vote", &comma_separated(vote))])
            }
            Self::Accept { ballot, value } => {
                new("Accept", "Phase 2: asks the acceptors to vote for this value.")
                    .with(&[("value", &text(value)), ("ballot", ballot)])
            }
            Self::Accepted(vote) => new(
                "Accepted",
                "Reports a vote. A quorum of votes in one ballot chooses the value.",
            )
            .with(&[("value", &text(&vote.value)), ("ballot", &vote.ballot)]),
            Self::Nack { promised } => {
                new("Nack", NACK_DESCRIPTION).with(&[("promised", promised)])
            }
            Self::Ask => new("Ask", "Asks for the chosen value, without proposing one."),
            Self::Chosen { value } => new("Chosen", "Tells a member the value that was chosen.")
                .with(&[("value", &text(value))]),
        }
    }
}
