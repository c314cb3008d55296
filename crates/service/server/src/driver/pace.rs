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
    /// The thread waits until all that the round has prepared is durable, applied and answered.
    Whole,
    /// The disk syncs one batch while the member prepares the next. Small batches are driven as
    /// with `Whole`, because to wake another thread for the sync would take longer.
    Overlapped,
}

impl Driver {
    /// Makes everything durable, and has it applied and answered. What that appends is committed as
    /// well.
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

    /// Keeps disk and member busy at the same time. While the disk syncs one batch, the member
    /// prepares the next. Once the first is durable, the next goes to the disk, and only then is
    /// the first applied and answered.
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
            // If more has arrived, preparing it is better than waiting for the disk.
            if inbox.is_pending() || !self.is_syncing() {
                return;
            }
            // The end of the sync ends this, and so does new work. A thread that has panicked would not.
            std::thread::park_timeout(SYNC_LOOK);
        };
        // If the next commit has ended already, it covers this one, too.
        let next = if self.has_large_batch() { self.begin_commit() } else { None };
        self.durable(next.unwrap_or(upto));
    }

    /// Whether the member had better go on while another thread syncs what it has appended.
    fn has_large_batch(&self) -> bool {
        self.batch.records
            >= match self.member.order() {
                Order::Transactions => OVERLAPPED_MIN,
                Order::Requests => OVERLAPPED_MIN_WITH_TOKEN,
            }
    }

    /// Has the member apply what it has deferred, and sends what follows from that.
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

/// The smallest batch for which another thread does the sync. To apply fewer records takes less
/// time than two threads need to wake each other.
const OVERLAPPED_MIN: u64 = 64;
/// The same where members pass a token: while one waits for its disk, all others wait for the token.
const OVERLAPPED_MIN_WITH_TOKEN: u64 = 8;
/// How often to look whether a sync has ended without a word.
const SYNC_LOOK: Duration = Duration::from_millis(100);
