//! When a read may run: how a leader's heartbeats confirm it ([`replication::Reads`]).

use super::Leader;
use crate::core::Core;
use crate::engine::{Raft, Role};
use crate::frames::Message;
use base::Time;
use broadcast::{Output, ReadLevel};
use replication::{Reader, Standing};

impl Raft {
    /// Answers when a read may run, now or later; a follower asks its leader.
    pub(crate) fn read(
        &mut self,
        asker: Reader,
        level: ReadLevel,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let core = &mut self.core;
        let Role::Leader(leader) = &mut self.role else {
            let read = (asker, level);
            return core.service.forward_read::<Message>(read, &mut core.links, core.hard, out);
        };
        match level {
            ReadLevel::Proposed => {
                let index = core.log.last_index();
                leader.reads.ask_behind(asker, index.max(leader.first));
            }
            ReadLevel::Linearizable => {
                leader.reads.ask(asker, &leader.standing(core), now);
                leader.reads.respond::<Message>(&mut core.links, out);
            }
        }
    }
}

impl Leader {
    fn standing(&self, core: &Core) -> Standing {
        let (committed, at) = (core.log.committed(), core.log.committed_at());
        let lease = self.transfer.lease(core.config.lease, core.config.limits.election_timeout);
        Standing { committed, at, first: self.first, lease }
    }

    /// Answers the reads that may run by now, and begins a round if others wait for one.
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
            return; // nobody asked
        }
        let answered = self.reached(core, self.reads.round(), |progress| progress.round);
        self.reads.answered(answered);
    }
}
