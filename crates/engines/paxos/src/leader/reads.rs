//! Confirms reads by heartbeat rounds ([`replication::Reads`]).
//!
//! A round is confirmed when an accept quorum has responded to it. Every accept quorum intersects
//! every promise quorum, so no other leader can have chosen a value before the round began.

use super::Leader;
use crate::core::Core;
use crate::engine::{Paxos, Role};
use crate::message::Message;
use base::Time;
use broadcast::{Output, ReadLevel};
use replication::{Reader, Standing};

impl Paxos {
    /// Handles a read: a leader confirms it, and a follower forwards it to its leader.
    pub(crate) fn read(
        &mut self,
        reader: Reader,
        level: ReadLevel,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let core = &mut self.core;
        let Role::Leading(leader) = &mut self.role else {
            let read = (reader, level);
            return core.service.forward_read::<Message>(read, &mut core.links, core.hard, out);
        };
        match level {
            ReadLevel::Proposed => {
                // Count the slots of the waiting items, plus one if a no-op must be proposed before
                // them.
                let waiting = leader.waiting.len() as u64;
                let slot = leader.proposed + waiting + u64::from(waiting > 0 && !leader.is_open);
                leader.reads.ask_behind(reader, slot.max(leader.first).max(1));
            }
            ReadLevel::Linearizable => {
                leader.reads.ask(reader, &leader.standing(core), now);
                leader.reads.respond::<Message>(&mut core.links, out);
            }
        }
    }
}

impl Leader {
    fn standing(&self, core: &Core) -> Standing {
        let first = if self.first == 0 { u64::MAX } else { self.first };
        let (committed, at) = (core.log.chosen(), core.log.place().at);
        let lease = self.transfer.lease(core.config.lease, core.config.limits.election_timeout);
        Standing { committed, at, first, lease }
    }

    /// Responds to confirmed reads, and starts a heartbeat round if other reads are waiting for
    /// one.
    pub(super) fn settle_reads(&mut self, core: &mut Core, now: Time, out: &mut Vec<Output>) {
        if self.reads.is_empty() {
            return;
        }
        self.reads.settle(&self.standing(core), now);
        self.answer_rounds(core);
        if self.reads.wants_round() {
            self.begin_round(core, false, now, out);
            self.answer_rounds(core);
        }
        self.reads.respond::<Message>(&mut core.links, out);
    }

    fn answer_rounds(&mut self, core: &Core) {
        if self.reads.is_idle() {
            return; // no round is outstanding
        }
        let answered = self.reached(core, self.reads.round(), |progress| progress.round);
        self.reads.answered(answered);
    }
}
