//! Turns the events of a trace into a recording.

mod reports;
mod tables;

use crate::limits::{EVENTS_MAX, MESSAGES_MAX};
use crate::recording::{
    ClientOperation, ClientOutcome, NoteKind, ProcessKind, RecordedMemberState, RecordedMessage,
    RecordedProcess, RecordedZnode, Recording, TimelineNote,
};
use base::Time;
use broadcast::EngineKind;
use sim_kit::view::MemberView;
use sim_kit::{Command, Event, Trace};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::rc::Rc;
use tables::InternTables;
use trace::view::MessageDescription;

/// A recorder that a simulator's trace and the laboratory both write to.
pub(crate) type SharedRecorder = Rc<RefCell<Recorder>>;

/// A recording in progress.
#[derive(Debug, Default)]
pub(crate) struct Recorder {
    pub(crate) recording: Recording,
    /// The simulated time at which the run starts.
    pub(crate) origin: Time,
    /// The reads and writes of the register. Each has the index of its operation, whether it is a
    /// write, and the value.
    pub(crate) accesses: Vec<(usize, bool, u64)>,
    /// The place of each written value in the order in which replicas apply writes, where known.
    pub(crate) timestamps: BTreeMap<u64, u64>,
    /// The engine, if an ensemble runs. Its events are reported in its own terms.
    pub(crate) engine: Option<EngineKind>,
    /// For each sequence number of Totem, whether its last packet was routine.
    is_packet_routine: BTreeMap<String, bool>,
    tables: InternTables,
    /// The messages in flight: for each `Sent` event's id, the indexes of its messages in the
    /// recording.
    in_flight: BTreeMap<u64, Range<usize>>,
    /// For each blocked link, the number of blocks that have not been undone yet.
    link_block_counts: BTreeMap<(usize, usize), u32>,
    /// The number of recorded items other than messages.
    item_count: usize,
}

/// A trace that writes to the recorder.
pub(crate) fn recording_trace(recorder: &SharedRecorder) -> Trace {
    let recorder = Rc::clone(recorder);
    Trace::with_observer(move |now, event| recorder.borrow_mut().record_event(now, event))
}

impl Recorder {
    /// Converts a simulated time to a time of the recording, in microseconds. It rounds up, so that
    /// a run until time T includes every event that is recorded with time T.
    pub(crate) fn to_recording_micros(&self, now: Time) -> u64 {
        now.0.saturating_sub(self.origin.0).div_ceil(1_000)
    }

    /// Whether the recording has reached a limit.
    pub(crate) fn is_full(&self) -> bool {
        self.recording.messages.len() >= MESSAGES_MAX || self.item_count >= EVENTS_MAX
    }

    /// A member's latest state.
    pub(crate) fn latest_state(&self, member: usize) -> Option<&RecordedMemberState> {
        let (_, state) = self.recording.members.get(member)?.states.last()?;
        Some(&self.recording.states[*state])
    }

    /// The links that are blocked now.
    pub(crate) fn blocked_links(&self) -> impl Iterator<Item = (usize, usize)> {
        self.link_block_counts.keys().copied()
    }

    pub(crate) fn record_event(&mut self, now: Time, event: Event) {
        let at = self.to_recording_micros(now);
        match event {
            Event::Sent { id, from, to, content } => {
                let messages = self.record_send(at, (from, to), content);
                self.in_flight.insert(id, messages);
            }
            Event::Dropped { from, to, content } => {
                let messages = self.record_send(at, (from, to), content);
                self.record_arrival_or_loss(at, messages, true);
            }
            Event::Delivered { id } | Event::Lost { id } => {
                let messages = self.in_flight.remove(&id).unwrap_or_default();
                self.record_arrival_or_loss(at, messages, matches!(event, Event::Lost { .. }));
            }
            Event::State { member, view } => self.record_member_state(at, member, *view),
            Event::Synced { member } => self.recording.syncs.push((at, member)),
            Event::Protocol { member, event } => {
                let text = self
                    .engine
                    .and_then(|engine| reports::describe(engine, &self.recording, &event));
                let text = text.unwrap_or_else(|| event.to_string());
                self.add_note(now, Some(member), NoteKind::Report, text);
            }
            Event::Fault { fault, member } => {
                self.add_note(now, Some(member), NoteKind::Command, format!("fault: {fault:?}"))
            }
            Event::Command(command) => self.record_link_blocks(at, &command),
            Event::Healed => {
                self.link_block_counts.clear();
                self.recording.blocked.push((at, Vec::new()));
            }
            Event::Started { .. } | Event::Stopped { .. } | Event::Detail(_) => {}
        }
    }

    pub(crate) fn add_note(
        &mut self,
        now: Time,
        member: Option<usize>,
        kind: NoteKind,
        text: String,
    ) {
        self.item_count += 1;
        self.recording.notes.push(TimelineNote {
            at: self.to_recording_micros(now),
            member,
            kind,
            text,
        });
    }

    /// Records a client's request, and returns the index of its operation.
    pub(crate) fn begin_operation(&mut self, now: Time, client: usize, request: String) -> usize {
        let (invoked, outcome, result) =
            (self.to_recording_micros(now), ClientOutcome::Unknown, String::new());
        let operations = &mut self.recording.operations;
        operations.push(ClientOperation {
            client,
            request,
            invoked,
            returned: None,
            outcome,
            result,
        });
        operations.len() - 1
    }

    /// Records a write of the next unused value. Returns the operation and the value.
    pub(crate) fn begin_write(&mut self, now: Time, client: usize, suffix: &str) -> (usize, u64) {
        let value = self.accesses.iter().filter(|(_, is_write, _)| *is_write).count() as u64 + 1;
        let operation = self.begin_operation(now, client, format!("write x={value}{suffix}"));
        self.accesses.push((operation, true, value));
        (operation, value)
    }

    /// Records the result of an operation, unless the operation already has a result.
    pub(crate) fn complete_operation(
        &mut self,
        now: Time,
        operation: usize,
        outcome: ClientOutcome,
        result: &str,
    ) {
        let at = self.to_recording_micros(now);
        let operation = &mut self.recording.operations[operation];
        if operation.returned.is_none() {
            (operation.returned, operation.outcome) = (Some(at), outcome);
            operation.result = result.to_owned();
        }
    }

    /// Records that a read has returned a value, unless the read already has a result.
    pub(crate) fn complete_read(&mut self, now: Time, operation: usize, value: u64) {
        if self.recording.operations[operation].returned.is_none() {
            self.accesses.push((operation, false, value));
            self.complete_operation(
                now,
                operation,
                ClientOutcome::Succeeded,
                &format!("x={value}"),
            );
        }
    }

    /// Records the timestamp of the value that an operation has written or read, if it has one.
    pub(crate) fn record_timestamp(&mut self, operation: usize, timestamp: u64) {
        let access = self.accesses.iter().rfind(|(it, ..)| *it == operation);
        self.timestamps.extend(access.map(|(.., value)| (*value, timestamp)));
    }

    pub(crate) fn record_znodes(&mut self, now: Time, znodes: Vec<RecordedZnode>) {
        let (at, count) = (self.to_recording_micros(now), znodes.len());
        if update_timeline(&mut self.recording.znodes, at, znodes) {
            self.item_count += count;
        }
    }

    fn record_send(
        &mut self,
        sent: u64,
        (from, to): (usize, usize),
        mut content: Vec<MessageDescription>,
    ) -> Range<usize> {
        if content.is_empty() {
            content.push(MessageDescription::new(
                "Data",
                "Bytes that the laboratory does not decode.",
            ));
        }
        self.actor(from.max(to));
        let first = self.recording.messages.len();
        for mut view in content {
            self.classify_confirmation(&mut view);
            let content = self.tables.intern_content(&mut self.recording, view);
            self.recording.messages.push(RecordedMessage {
                from,
                to,
                sent,
                ended: None,
                is_lost: false,
                content,
            });
        }
        first..self.recording.messages.len()
    }

    /// Totem confirms every packet with `Stored` and `Safe`, also the periodic ones that keep
    /// sessions alive. A confirmation is routine only if its packet is.
    fn classify_confirmation(&mut self, message: &mut MessageDescription) {
        let field = |name| message.fields.iter().find(|(it, _)| *it == name).map(|it| &it.1);
        if let Some(seq) = field("up to seq") {
            message.is_routine = self.is_packet_routine.get(seq) == Some(&true);
        } else if let Some(seq) = field("seq").filter(|_| message.name != "Token") {
            self.is_packet_routine.insert(seq.clone(), message.is_routine);
        }
    }

    fn record_arrival_or_loss(&mut self, at: u64, messages: Range<usize>, is_lost: bool) {
        for message in &mut self.recording.messages[messages] {
            (message.ended, message.is_lost) = (Some(at), is_lost);
        }
    }

    /// The member with this index. If the recording does not have it yet, adds it and any missing
    /// members with lower indexes.
    pub(crate) fn actor(&mut self, member: usize) -> &mut RecordedProcess {
        let members = &mut self.recording.members;
        members.extend((members.len() + 1..=member + 1).map(|number| RecordedProcess {
            id: number.to_string(),
            name: format!("member {number}"),
            ..RecordedProcess::default()
        }));
        &mut members[member]
    }

    fn record_member_state(&mut self, at: u64, member: usize, view: MemberView) {
        let MemberView { id, noun, is_client, role, is_paused, log, timer } = view;
        let state = self.tables.intern_state(&mut self.recording, role, is_paused, log);
        let timer = timer.map(|due| self.to_recording_micros(due).max(at));
        let process = self.actor(member);
        if process.states.is_empty() {
            (process.name, process.id) = (format!("{noun} {id}"), id);
            process.kind = if is_client { ProcessKind::Client } else { ProcessKind::Server };
        }
        self.item_count += usize::from(update_timeline(&mut process.states, at, state))
            + usize::from(update_timeline(&mut process.timers, at, timer));
    }

    fn record_link_blocks(&mut self, at: u64, command: &Command) {
        if let Command::Block { links, .. } = command {
            links.iter().for_each(|link| *self.link_block_counts.entry(*link).or_default() += 1);
        } else if let Command::Unblock { links } = command {
            links.iter().for_each(|link| {
                _ = self.link_block_counts.entry(*link).and_modify(|it| *it = it.saturating_sub(1))
            });
            self.link_block_counts.retain(|_, count| *count > 0);
        } else {
            return;
        }
        self.item_count += self.link_block_counts.len();
        update_timeline(
            &mut self.recording.blocked,
            at,
            self.link_block_counts.keys().copied().collect(),
        );
    }
}

/// Sets the value of a track from `at` on. Returns whether that was a change.
fn update_timeline<T: PartialEq>(track: &mut Vec<(u64, T)>, at: u64, value: T) -> bool {
    if track.last().is_some_and(|(_, last)| *last == value) {
        return false;
    }
    track.pop_if(|(since, _)| *since == at);
    if track.last().is_none_or(|(_, last)| *last != value) {
        track.push((at, value));
    }
    true
}
