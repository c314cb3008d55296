//! Shows the messages and the processes of a transaction in its trace.

use crate::commit::role::{CommitRole, SimulatedProtocol};
use crate::commit::world::{COORDINATOR, CommitSimEvent, CommitSimulation, outcome_name};
use atomic_commit::{DurableRecord, Message, Outcome, ParticipantStage};
use base::NodeId;
use sim_kit::view::{EntryProgress, LogEntryView, MemberView};
use trace::view::{MessageDescription, RoleCategory, RoleDescription, comma_separated};

/// The balance of each account before the transaction, and the amount of each transfer.
const BALANCE: i64 = 100;
const TRANSFER: i64 = 20;

/// A database's vote, for the observer of the trace.
#[derive(Clone, Copy, Debug)]
pub(super) struct TracedVote {
    name: &'static str,
    /// Whether it has reached the coordinator.
    has_arrived: bool,
}

impl CommitSimulation {
    /// Shows all processes to the observer of the trace.
    pub fn trace_member_states(&mut self) {
        if self.trace.is_observed() {
            for (member, id) in self.process_ids().into_iter().enumerate() {
                let mut view = self.member_view(id);
                view.role = view.role.filter(|_| !self.down.contains(&id));
                (view.timer, view.is_paused) = (self.wakes_at(id), self.paused.contains_key(&id));
                self.trace.record_state(self.now, member, view);
            }
        }
    }

    fn member_view(&self, id: NodeId) -> MemberView {
        if let Some(keeper) = self.outcome_replicas.get(&id) {
            let role = match keeper.chosen_outcome() {
                Some(_) => {
                    RoleDescription::new(RoleCategory::Done, "decided", "It knows the outcome.")
                }
                None => RoleDescription::new(
                    RoleCategory::Normal,
                    "acceptor",
                    "It votes on the outcome.",
                ),
            };
            let role = role
                .with(&[("chosen", &comma_separated(keeper.chosen_outcome().map(outcome_name)))]);
            let is_chosen = keeper.chosen_outcome() == keeper.voted_outcome();
            let progress =
                if is_chosen { EntryProgress::Committed } else { EntryProgress::Durable };
            let log = keeper
                .voted_outcome()
                .map(|vote| log_entry_view(outcome_name(vote), progress))
                .into_iter()
                .collect();
            let name = format!("E{}", id.0 % 100);
            return MemberView { log, ..MemberView::new("ensemble member", name, Some(role)) };
        }
        let process = &self.processes[&id];
        let role = process.role.as_ref().map(|role| self.describe_role(id, role));
        let durable = process
            .disk
            .record
            .map(|it| log_entry_view(log_record_name(it), EntryProgress::Durable));
        let pending = process.disk.writes.pending().iter().filter_map(|(_, it)| *it);
        let log = durable
            .into_iter()
            .chain(pending.map(|it| log_entry_view(log_record_name(it), EntryProgress::Logged)));
        let view = match id.0 {
            0 => MemberView::new("coordinator", "C", role),
            number => MemberView::new("database", number, role),
        };
        MemberView { log: log.collect(), ..view }
    }

    fn describe_role(&self, id: NodeId, role: &CommitRole) -> RoleDescription {
        match role {
            CommitRole::Participant(machine) => self.database_role(id, machine.stage()),
            CommitRole::TextbookParticipant(machine) => self.database_role(id, machine.stage()),
            CommitRole::Coordinator(machine) => self.describe_coordinator(machine.outcome()),
            CommitRole::TextbookCoordinator(machine) => {
                self.describe_coordinator(machine.outcome())
            }
        }
    }

    fn describe_coordinator(&self, outcome: Option<Outcome>) -> RoleDescription {
        let received = self.traced_votes.iter().filter(|(_, vote)| vote.has_arrived);
        let votes = received.map(|(from, vote)| format!("{} from {}", vote.name, from.0));
        // A commit is decided only once its record is on the disk.
        let pending = self.processes[&COORDINATOR].disk.writes.pending();
        let is_syncing =
            pending.iter().any(|(_, record)| *record == Some(DurableRecord::Committed));
        let durable_outcome = if is_syncing { None } else { outcome };
        let is_waiting = is_syncing || self.wakes_at(COORDINATOR).is_some();
        coordinator_role(durable_outcome, is_waiting)
            .with(&[("votes received", &comma_separated(votes))])
    }

    /// The protocol has no data. As an illustration, each database has one account, and the
    /// transaction transfers money from the first account to each of the others.
    fn database_role(&self, id: NodeId, stage: ParticipantStage) -> RoleDescription {
        let payees = self.participants().len() as i64 - 1;
        let change = if id.0 == 1 { -TRANSFER * payees } else { TRANSFER };
        let is_textbook = self.protocol == SimulatedProtocol::Textbook;
        let (balance, pending, row) = match stage {
            ParticipantStage::Working | ParticipantStage::Prepared if is_textbook => {
                (BALANCE, None, "free")
            }
            ParticipantStage::Finished(Outcome::Commit) => (BALANCE + change, None, "free"),
            ParticipantStage::Finished(Outcome::Abort) => (BALANCE, None, "free"),
            ParticipantStage::Working
            | ParticipantStage::Prepared
            | ParticipantStage::PreCommitted => (BALANCE, Some(format!("{change:+}")), "locked"),
        };
        let role = if is_textbook { textbook_role(stage) } else { participant_role(stage) };
        role.with(&[
            ("balance", &balance),
            ("uncommitted", &comma_separated(pending)),
            ("row", &row),
            ("vote", &comma_separated(self.traced_votes.get(&id).map(|vote| vote.name))),
        ])
    }

    /// Whether every database's vote has reached the coordinator. Only a traced run records that.
    pub(super) fn have_all_votes_arrived(&self) -> bool {
        let has_arrived = |id| self.traced_votes.get(id).is_some_and(|vote| vote.has_arrived);
        self.participants().iter().all(has_arrived)
    }

    /// Remembers the vote, if the event is the arrival of one.
    fn remember_vote(&mut self, event: &CommitSimEvent, has_arrived: bool) {
        if let CommitSimEvent::Arrives { from, message: Message::Vote(is_yes), .. } = event {
            let vote = TracedVote { name: if *is_yes { "yes" } else { "no" }, has_arrived };
            self.traced_votes.entry(*from).or_insert(vote).has_arrived |= has_arrived;
        }
    }

    /// Records a message that is about to be added to the queue, or that the network drops.
    pub(super) fn trace_send(&mut self, event: &CommitSimEvent, is_carried: bool) {
        let Some((from, to)) = event.sender_and_receiver().filter(|_| self.trace.is_on()) else {
            return;
        };
        let (from, to, id) =
            (self.process_index(from), self.process_index(to), self.events.added_count() + 1);
        let content = event.arriving_message_view(self.protocol).into_iter().collect();
        self.remember_vote(event, false);
        self.trace.record(self.now, || match is_carried {
            true => sim_kit::Event::Sent { id, from, to, content },
            false => sim_kit::Event::Dropped { from, to, content },
        });
    }

    /// Records the arrival of a message or the end of a sync.
    pub(super) fn trace_arrival(&mut self, id: u64, event: &CommitSimEvent) {
        let Some(target) = event.target_process().filter(|_| self.trace.is_on()) else { return };
        let shown = match event.sender_and_receiver() {
            Some((from, to)) if self.can_reach(from, to) => sim_kit::Event::Delivered { id },
            Some(_) => sim_kit::Event::Lost { id },
            None if self.down.contains(&target) => return,
            None => sim_kit::Event::Synced { member: self.process_index(target) },
        };
        self.remember_vote(event, matches!(shown, sim_kit::Event::Delivered { .. }));
        self.trace.record(self.now, || shown);
    }
}

fn log_entry_view(text: &str, progress: EntryProgress) -> LogEntryView {
    LogEntryView::new("", text, progress)
}

fn log_record_name(record: DurableRecord) -> &'static str {
    match record {
        DurableRecord::Participant(ParticipantStage::Prepared) => "prepared",
        DurableRecord::Participant(stage) => participant_role(stage).name,
        DurableRecord::Committed => "commit",
        DurableRecord::Ended => "end",
    }
}

fn participant_role(stage: ParticipantStage) -> RoleDescription {
    let (class, name, about) = match stage {
        ParticipantStage::Working => {
            (RoleCategory::Normal, "working", "It has not voted, and may still abort alone.")
        }
        ParticipantStage::Prepared => (
            RoleCategory::Unsettled,
            "in doubt",
            "It has voted yes, and must wait for the outcome.",
        ),
        ParticipantStage::PreCommitted => (
            RoleCategory::Unsettled,
            "pre-committed",
            "It knows that all databases have voted yes.",
        ),
        ParticipantStage::Finished(Outcome::Commit) => {
            (RoleCategory::Done, "committed", "Its changes are final.")
        }
        ParticipantStage::Finished(Outcome::Abort) => {
            (RoleCategory::Failed, "aborted", "Its changes are undone.")
        }
    };
    RoleDescription::new(class, name, about)
}

fn textbook_role(stage: ParticipantStage) -> RoleDescription {
    let (class, name, about) = match stage {
        ParticipantStage::Working => {
            (RoleCategory::Normal, "idle", "It has not voted, and has locked nothing.")
        }
        ParticipantStage::Prepared => (
            RoleCategory::Normal,
            "ready",
            "It has voted yes, and has locked nothing. At its timeout, it aborts.",
        ),
        ParticipantStage::PreCommitted => (
            RoleCategory::Unsettled,
            "pre-committed",
            "It has locked its row, and synced its change. At its timeout, it commits.",
        ),
        ParticipantStage::Finished(_) => return participant_role(stage),
    };
    RoleDescription::new(class, name, about)
}

fn coordinator_role(outcome: Option<Outcome>, is_waiting: bool) -> RoleDescription {
    let (class, name, about) = match outcome {
        Some(Outcome::Commit) => (RoleCategory::Done, "committed", "The outcome is commit."),
        Some(Outcome::Abort) => (RoleCategory::Failed, "aborted", "The outcome is abort."),
        None if is_waiting => {
            (RoleCategory::Leading, "deciding", "It waits for votes or the outcome.")
        }
        None => (RoleCategory::Normal, "idle", "It knows of no request to commit."),
    };
    RoleDescription::new(class, name, about)
}

impl CommitSimEvent {
    /// The message, if this is the arrival of one.
    pub(super) fn arriving_message_view(
        &self,
        protocol: SimulatedProtocol,
    ) -> Option<MessageDescription> {
        let new = MessageDescription::new;
        Some(match self {
            CommitSimEvent::Arrives { message, .. } => match protocol {
                SimulatedProtocol::Library(_) => message_view(*message),
                SimulatedProtocol::Textbook => textbook_message_view(*message),
            },
            CommitSimEvent::Proposed { outcome, .. } => {
                new("Propose", "Asks the ensemble to choose an outcome, unless it has chosen one.")
                    .with(&[("outcome", &outcome_name(*outcome))])
            }
            CommitSimEvent::OutcomeReported { outcome, .. } => {
                new("Outcome", "Reports what the ensemble has chosen.")
                    .with(&[("outcome", &outcome_name(*outcome))])
            }
            CommitSimEvent::Synod { message, .. } => message.view(),
            CommitSimEvent::Command(_)
            | CommitSimEvent::Resumes(_)
            | CommitSimEvent::Synced { .. }
            | CommitSimEvent::SynodSynced { .. } => return None,
        })
    }
}

fn message_view(message: Message) -> MessageDescription {
    let (name, about) = match message {
        Message::Prepare => {
            ("PREPARE", "Asks a database to make its changes durable, and to vote.")
        }
        Message::Vote(true) => ("YES", "Promises that the database can commit, whatever happens."),
        Message::Vote(false) => ("NO", "Says that the database has aborted."),
        Message::PreCommit => ("PRE-COMMIT", "Tells a database that all have voted yes."),
        Message::PreCommitted => ("ACK", "Confirms the pre-commit."),
        Message::Decision(Outcome::Commit) => ("COMMIT", "Tells a database to commit."),
        Message::Decision(Outcome::Abort) => ("ABORT", "Tells a database to roll back."),
        Message::Done => ("DONE", "Confirms the outcome, so the coordinator may forget it."),
        Message::Inquiry => ("INQUIRY", "Asks another process what it knows about the outcome."),
        Message::Tells(stage) => {
            let view =
                MessageDescription::new("STATE", "Answers an inquiry with the sender's own state.");
            return view.with(&[("state", &participant_role(stage).name)]);
        }
    };
    MessageDescription::new(name, about)
}

fn textbook_message_view(message: Message) -> MessageDescription {
    let (name, about) = match message {
        Message::Prepare => ("CanCommit", "Asks a database whether it expects to succeed."),
        Message::Vote(true) => {
            ("YES", "Says that the database expects to succeed. It is no promise.")
        }
        Message::PreCommit => {
            ("PreCommit", "Tells a database to lock its row, and to do the work.")
        }
        Message::Decision(Outcome::Commit) => ("DoCommit", "Tells a database to commit."),
        Message::Vote(false)
        | Message::PreCommitted
        | Message::Decision(Outcome::Abort)
        | Message::Done
        | Message::Inquiry
        | Message::Tells(_) => return message_view(message),
    };
    MessageDescription::new(name, about)
}

/// A message in the text form of a trace.
pub(super) fn describe_message(protocol: SimulatedProtocol, message: Message) -> &'static str {
    let is_textbook = protocol == SimulatedProtocol::Textbook;
    match message {
        Message::Prepare if is_textbook => "can-commit",
        Message::Decision(Outcome::Commit) if is_textbook => "do-commit",
        Message::Prepare => "prepare",
        Message::Vote(true) => "yes",
        Message::Vote(false) => "no",
        Message::PreCommit => "pre-commit",
        Message::PreCommitted => "noted",
        Message::Decision(outcome) => outcome_name(outcome),
        Message::Done => "done",
        Message::Inquiry => "outcome inquiry",
        Message::Tells(ParticipantStage::Working) => "state: not voted",
        Message::Tells(ParticipantStage::Prepared) => "state: in doubt",
        Message::Tells(ParticipantStage::PreCommitted) => "state: pre-committed",
        Message::Tells(ParticipantStage::Finished(Outcome::Commit)) => "state: committed",
        Message::Tells(ParticipantStage::Finished(Outcome::Abort)) => "state: aborted",
    }
}
