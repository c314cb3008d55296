//! A teaching model of a storage service outside the ensemble. It knows nothing of sessions and
//! locks, and can only compare fencing tokens.

use crate::recorder::SharedRecorder;
use crate::recording::{ClientOutcome, ProcessKind};
use base::Time;
use sim::sandbox::LATENCY;
use sim_kit::view::{EntryProgress, LOG_ENTRIES_MAX, LogEntryView, MemberView};
use sim_kit::{Event, TimedEventQueue};
use trace::view::{
    MessageDescription, RoleCategory, RoleDescription, comma_separated, format_zxid,
};

#[derive(Debug)]
pub(super) struct ExternalStorageModel {
    member: usize,
    recorder: SharedRecorder,
    writes: TimedEventQueue<PendingStorageWrite>,
    highest_token: Option<i64>,
    /// The client of each accepted write.
    accepted: Vec<usize>,
}

#[derive(Clone, Copy, Debug)]
struct PendingStorageWrite {
    client: usize,
    token: Option<i64>,
    operation: usize,
    next: WriteStage,
}

#[derive(Clone, Copy, Debug)]
enum WriteStage {
    Leaves,
    Arrives,
    Returns { is_accepted: bool },
}

impl ExternalStorageModel {
    pub(super) fn new(now: Time, member: usize, recorder: &SharedRecorder) -> ExternalStorageModel {
        let (recorder, writes) = (recorder.clone(), TimedEventQueue::default());
        let storage = ExternalStorageModel {
            member,
            recorder,
            writes,
            highest_token: None,
            accepted: Vec::new(),
        };
        storage.trace_state(now);
        storage.recorder.borrow_mut().actor(member).kind = ProcessKind::External;
        storage
    }

    /// Records a write that a client requests now. The client sends the write later, at the time
    /// given by `leaves`.
    pub(super) fn begin_write(
        &mut self,
        now: Time,
        leaves: Time,
        client: usize,
        token: Option<i64>,
    ) {
        let request = token.map_or("store without token".to_owned(), |token| {
            format!("store with token {}", format_zxid(token))
        });
        let operation = self.recorder.borrow_mut().begin_operation(now, client, request);
        self.writes.push(
            leaves,
            PendingStorageWrite { client, token, operation, next: WriteStage::Leaves },
        );
    }

    pub(super) fn next_deadline(&self) -> Option<Time> {
        self.writes.next_at()
    }

    pub(super) fn step(&mut self, now: Time) {
        let Some((_, write)) = self.writes.pop(now) else { return };
        // The simulator numbers its messages upwards from 1, so count down from the maximum to
        // avoid its ids.
        let (id, client) = (u64::MAX - write.operation as u64, write.client);
        self.recorder.borrow_mut().record_event(now, Event::Delivered { id });
        let (from, to, view, next) = match write.next {
            WriteStage::Leaves => {
                let about = "A write to a service that knows nothing of locks.";
                let token = comma_separated(write.token.map(format_zxid));
                let view = MessageDescription::new("store", about).with(&[("token", &token)]);
                (client, self.member, view, WriteStage::Arrives)
            }
            WriteStage::Arrives => {
                let is_accepted = write.token.is_none() || write.token >= self.highest_token;
                self.highest_token = self.highest_token.max(write.token);
                self.accepted.extend(is_accepted.then_some(client));
                self.trace_state(now);
                let about = "Accepts a write, or rejects an old token.";
                let view =
                    MessageDescription::new("reply", about).with(&[("accepted", &is_accepted)]);
                (self.member, client, view, WriteStage::Returns { is_accepted })
            }
            WriteStage::Returns { is_accepted } => {
                let (outcome, text) = if is_accepted {
                    (ClientOutcome::Succeeded, "ok")
                } else {
                    (ClientOutcome::Failed, "old token")
                };
                return self.recorder.borrow_mut().complete_operation(
                    now,
                    write.operation,
                    outcome,
                    text,
                );
            }
        };
        self.recorder
            .borrow_mut()
            .record_event(now, Event::Sent { id, from, to, content: vec![view] });
        self.writes.push(now + LATENCY, PendingStorageWrite { next, ..write });
    }

    fn trace_state(&self, now: Time) {
        let mut recorder = self.recorder.borrow_mut();
        let about = "A teaching model: it rejects a write whose token is below the highest seen.";
        let role = RoleDescription::new(RoleCategory::Normal, "storage", about).with(&[
            ("highest token", &comma_separated(self.highest_token.map(format_zxid))),
            ("writes", &self.accepted.len()),
        ]);
        let entry = |(at, client): (usize, &usize)| {
            let text = format!("by {}", recorder.recording.members[*client].id);
            LogEntryView::new(at + 1, text, EntryProgress::Applied)
        };
        let hidden = self.accepted.len().saturating_sub(LOG_ENTRIES_MAX);
        let log = self.accepted.iter().enumerate().skip(hidden).map(entry).collect();
        let view = Box::new(MemberView { log, ..MemberView::new("storage", "S", Some(role)) });
        recorder.record_event(now, Event::State { member: self.member, view });
    }
}
