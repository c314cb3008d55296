//! Confirms reads by heartbeat rounds ([`replication::Reads`]).

use super::Leader;
use crate::core::Core;
use crate::engine::{Raft, Role};
use crate::frames::Message;
use base::Time;
use broadcast::{Output, ReadLevel};
use replication::{Reader, Standing};

impl Raft {
    /// Handles a read: a leader confirms it, and a follower forwards it to its leader.
    pub(crate) fn read(
        &mut self,
        reader: Reader,
        level: ReadLevel,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let core = &mut self.core;
        let Role::Leader(leader) = &mut self.role else {
            let read = (reader, level);
            return core.service.forward_read::<Message>(read, &mut core.links, core.hard, out);
        };
        match level {
            ReadLevel::Proposed => {
                let index = core.log.last_index();
                leader.reads.ask_behind(reader, index.max(leader.first));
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
        let (committed, at) = (core.log.committed(), core.log.committed_at());
        let lease = self.transfer.lease(core.config.lease, core.config.limits.election_timeout);
        Standing { committed, at, first: self.first, lease }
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
