//! Linearizable reads.
//!
//! For each read, the ring confirms two things: all its members are still in the ring, and they
//! have received everything that was sent before the read. This proves that no other ring has
//! committed anything, so the read can be served from the local log.

use super::Replica;
use super::epochs::EpochPhase;
use crate::contract;
use base::{Machine, Time};
use broadcast::{Output, RequestTag};
use std::collections::VecDeque;

/// The pending reads.
#[derive(Clone, Debug, Default)]
pub(super) struct PendingReads {
    /// Each read, with the id of the confirmation request that covers it.
    waiting: VecDeque<(u64, RequestTag)>,
    /// The id of the next confirmation request.
    next: u64,
    /// The confirmation request in flight.
    asked: Option<u64>,
}

impl PendingReads {
    pub(super) fn clear(&mut self) {
        (self.asked, self.waiting) = (None, VecDeque::new());
    }
}

impl Replica {
    pub(super) fn handle_read(&mut self, now: Time, tag: RequestTag) {
        self.reads.waiting.push_back((self.reads.next, tag));
        self.request_confirmation(now);
    }

    /// Repeats the confirmation request in a new epoch, because the previous ring will not respond.
    pub(super) fn repeat_confirmation_request(&mut self, now: Time) {
        let PendingReads { waiting, next, asked } = &mut self.reads;
        waiting.iter_mut().for_each(|(number, _)| *number = *next);
        *asked = None;
        self.request_confirmation(now);
    }

    /// Keeps at most one confirmation request in flight. Reads that arrive in the meantime share
    /// the next one.
    fn request_confirmation(&mut self, now: Time) {
        let PendingReads { waiting, next, asked } = &mut self.reads;
        let is_wanted = waiting.back().is_some_and(|(number, _)| number == next);
        if asked.is_none() && is_wanted && matches!(self.phase, EpochPhase::Primary(_)) {
            let number = *next;
            (*asked, *next) = (Some(number), number + 1);
            self.ring.handle(now, contract::Input::Confirm { number }, &mut self.ring_outputs);
        }
    }

    pub(super) fn release_confirmed_reads(
        &mut self,
        now: Time,
        number: u64,
        out: &mut Vec<Output>,
    ) {
        let PendingReads { waiting, asked, .. } = &mut self.reads;
        // Between two epochs of one ring, this member does not learn of commits, so a confirmation
        // cannot be used. The next epoch repeats the request.
        let is_in_epoch = matches!(self.phase, EpochPhase::Primary(_));
        if !is_in_epoch || asked.take_if(|asked| *asked == number).is_none() {
            return;
        }
        let at_least = self.log.committed_at();
        while let Some((_, tag)) = waiting.pop_front_if(|(covered, _)| *covered <= number) {
            out.push(Output::ReadReady { context: tag, at_least });
        }
        self.request_confirmation(now);
    }
}
