//! The inbox: other threads queue work here for the member, and the member's driver takes that work
//! in each round.
//!
//! Requests and events are queued because the submitting thread must not wait for the driver, which
//! may be waiting for the disk.
//!
//! Guarantee: the requests of each connection stay in order. The events of all links stay in order
//! too.

use super::write_queue::LargeWriteQueue;
use crate::handover::mailbox::Mailbox;
use crate::peers::{LinkEvent, LinkEventSink};
use crate::process::sync::lock;
use keeper::SubmissionQueue;
use std::collections::VecDeque;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// The member's input queue.
#[derive(Debug, Default)]
pub(crate) struct MemberInbox {
    waiting: Mailbox<PendingWork>,
    /// For each large batch of writes in flight, oldest first: the value of `submitted` at its end,
    /// and its size. Locked after `waiting`.
    batches: Mutex<VecDeque<(u64, usize)>>,
    /// The number of writes that were ever submitted. Changes only while `waiting` is locked.
    submitted_writes: AtomicU64,
    /// The total size of `batches`. The writes of a connection count until the member has answered
    /// them, even if the connection has closed.
    in_flight_bytes: AtomicUsize,
    /// See [`node::Member::is_log_full`].
    is_log_full: AtomicBool,
    /// The number of submitted requests that have no reply yet, whether they are still in `waiting`
    /// or the member has taken them.
    outstanding: AtomicUsize,
    /// The large writes that wait until `in_flight_bytes` has fallen.
    pub(crate) large_writes: LargeWriteQueue,
}

/// The work queued since the driver last emptied the inbox.
#[derive(Debug, Default)]
pub(crate) struct PendingWork {
    pub(crate) submissions: SubmissionQueue,
    /// Events of the links to other members, and results of the member's disk reads.
    pub(crate) link_events: Vec<LinkEvent>,
    /// The result of a snapshot.
    pub(crate) snapshot: Option<node::Input>,
    /// Whether the member's timer deadline may have passed.
    pub(crate) timer: bool,
}

impl MemberInbox {
    /// Adds a connection's requests. The caller must hold the connection's lock. Otherwise another
    /// batch of the same session could overtake this one.
    pub(crate) fn submit(&self, submissions: &mut SubmissionQueue) {
        let (writes, bytes) = submissions.write_totals();
        self.waiting.update(|work| {
            let submitted = self.submitted_writes.load(Ordering::Relaxed) + writes as u64;
            self.submitted_writes.store(submitted, Ordering::Relaxed);
            if bytes >= COUNTED_MIN_BYTES {
                lock(&self.batches).push_back((submitted, bytes));
                self.in_flight_bytes.fetch_add(bytes, Ordering::Relaxed);
            }
            self.outstanding.fetch_add(submissions.len(), Ordering::Relaxed);
            work.submissions.append(submissions);
        });
    }

    /// Adds the result of a snapshot.
    pub(crate) fn snapshot_ended(&self, input: node::Input) {
        self.waiting.update(|work| work.snapshot = Some(input));
    }

    /// Records that the member's deadline has passed.
    pub(crate) fn timer_expired(&self) {
        self.waiting.update(|work| work.timer = true);
    }

    /// Records that a commit has ended in the background.
    pub(crate) fn commit_ended(&self) {
        self.waiting.mark_pending();
    }

    /// Whether work is pending for the member.
    pub(crate) fn has_pending_work(&self) -> bool {
        self.waiting.is_pending()
    }

    /// Takes all pending work. The arguments `spare` and `link_events` must be empty. They replace
    /// the inbox's current lists, so that their allocations are reused.
    pub(crate) fn take_pending_work(
        &self,
        spare: SubmissionQueue,
        link_events: Vec<LinkEvent>,
    ) -> PendingWork {
        assert!(spare.is_empty(), "no request is handled twice");
        assert!(link_events.is_empty(), "no event is handled twice");
        self.waiting.take(PendingWork { submissions: spare, link_events, ..PendingWork::default() })
    }

    /// Records, after a round, how many requests the member has in flight.
    pub(crate) fn set_member_in_flight(&self, outstanding: usize) {
        self.waiting.inspect(|work| {
            let outstanding = outstanding + work.submissions.len();
            self.outstanding.store(outstanding, Ordering::Relaxed);
            if self.in_flight_bytes() > 0 {
                // Writes are answered in about the order of their submission.
                let answered = self
                    .submitted_writes
                    .load(Ordering::Relaxed)
                    .saturating_sub(outstanding as u64);
                let mut batches = lock(&self.batches);
                while let Some((_, bytes)) = batches.pop_front_if(|(end, _)| *end <= answered) {
                    let counted = self.in_flight_bytes.fetch_sub(bytes, Ordering::Relaxed);
                    assert!(counted >= bytes, "each batch in flight is counted");
                }
            }
        });
    }

    /// The size of the submitted writes without a reply, apart from small batches.
    pub(crate) fn in_flight_bytes(&self) -> usize {
        self.in_flight_bytes.load(Ordering::Relaxed)
    }

    /// Records, after a round, whether large writes must wait for a snapshot.
    pub(crate) fn set_log_full(&self, is_full: bool) {
        // Readers share this cache line, so it is written only when the value changes.
        if self.is_log_full.load(Ordering::Relaxed) != is_full {
            self.is_log_full.store(is_full, Ordering::Relaxed);
        }
    }

    /// What counts toward the limit on writes in flight. While the log is full, any limit is
    /// reached, so only small writes pass, one at a time on each connection.
    pub(crate) fn write_pressure(&self) -> usize {
        if self.is_log_full.load(Ordering::Relaxed) { usize::MAX } else { self.in_flight_bytes() }
    }

    /// The number of submitted requests without a reply.
    pub(crate) fn outstanding_requests(&self) -> usize {
        self.outstanding.load(Ordering::Relaxed)
    }
}

impl LinkEventSink for MemberInbox {
    fn push_link_event(&self, event: LinkEvent) {
        self.waiting.update(|work| work.link_events.push(event));
    }
}

/// Smaller batches are not counted by size, because `globalOutstandingLimit` bounds their number.
const COUNTED_MIN_BYTES: usize = 1024;
