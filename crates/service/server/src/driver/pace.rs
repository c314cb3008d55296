//! Whether the driving thread waits for the disk, and what it does meanwhile.

use super::Driver;
use crate::inbox::Inbox;
use crate::ledger::Waits;
use base::Lsn;
use node::{Input, Order};
use std::time::Duration;

/// Whether the driving thread waits for the disk in each round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Pace {
    /// The thread waits until everything that the round prepared is durable, applied and answered.
    Whole,
    /// Another thread fsyncs one batch while the member prepares the next. Small batches are
    /// handled as with `Whole`, because handing the fsync to another thread would cost more time
    /// than it saves.
    Overlapped,
}

impl Driver {
    /// Makes everything durable, and has the member apply it and reply. Any records that the member
    /// appends in the process are committed too.
    pub(super) fn commit_all(&mut self) {
        self.peers.flush();
        self.apply_deferred();
        if let Some(upto) = self.end_commit(Waits::Yes) {
            self.durable(upto);
        }
        while let Some(upto) = self.commit() {
            self.durable(upto);
        }
    }

    /// Overlaps the disk's work with the member's: while one batch is being fsynced, the member
    /// prepares the next. When the first batch is durable, this method starts the fsync of the next
    /// batch. Only then does the member apply and answer the first batch.
    pub(super) fn overlap(&mut self, inbox: &Inbox) {
        self.peers.flush();
        if !self.is_syncing() {
            if !self.has_large_batch() {
                return self.commit_all();
            }
            let upto = self.begin_commit();
            return upto.into_iter().for_each(|upto| self.durable(upto));
        }
        let upto = loop {
            if let Some(upto) = self.end_commit(Waits::No) {
                break upto;
            }
            self.apply_deferred();
            // If more work has arrived, prepare it instead of waiting for the disk.
            if inbox.is_pending() || !self.is_syncing() {
                return;
            }
            // A finished fsync or new work unparks this thread. The timeout is needed in case the
            // `log-sync` thread has panicked.
            std::thread::park_timeout(SYNC_POLL_INTERVAL);
        };
        // If the next commit has already finished, report its LSN instead, which covers the current
        // commit too.
        let next = if self.has_large_batch() { self.begin_commit() } else { None };
        self.durable(next.unwrap_or(upto));
    }

    /// Whether the batch is large enough to be synced on another thread while the member continues.
    fn has_large_batch(&self) -> bool {
        self.batch.records
            >= match self.member.order() {
                Order::Transactions => OVERLAPPED_MIN,
                Order::Requests => OVERLAPPED_MIN_WITH_TOKEN,
            }
    }

    /// Has the member apply its deferred entries, and sends the resulting messages.
    pub(super) fn apply_deferred(&mut self) {
        if self.member.defers() && !self.is_over {
            self.member.apply_deferred(self.clock.now(), self.clock.wall(), &mut self.outputs);
            self.perform();
            self.peers.flush();
        }
    }

    fn is_syncing(&self) -> bool {
        self.journal.as_ref().is_some_and(|journal| journal.is_syncing())
    }

    fn durable(&mut self, upto: Lsn) {
        self.handle(Input::Durable { upto, wall: self.clock.wall() });
        self.peers.flush();
    }
}

/// The smallest batch that is synced on another thread. Applying fewer records takes less time than
/// the handoff between two threads.
const OVERLAPPED_MIN: u64 = 64;
/// The equivalent of `OVERLAPPED_MIN` for a token ring. The value is lower because, while the token
/// holder waits for its disk, all other members wait for the token.
const OVERLAPPED_MIN_WITH_TOKEN: u64 = 8;
/// How often to check for an fsync that ended without waking this thread.
const SYNC_POLL_INTERVAL: Duration = Duration::from_millis(100);
