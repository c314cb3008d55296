//! When a read may run: how a leader's heartbeats confirm it ([`replication::Reads`]).

use super::Leader;
use crate::core::Core;
use crate::engine::{Raft, Role};
use crate::frames::Message;
use base::{Lsn, Time, Zxid};
use broadcast::{Context, LinkId, Output, ReadLevel};
use replication::Standing;
use std::time::Duration;

/// Who asked when a read may run, and gets the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Asker {
    /// This member's service, with its mark.
    Here(Context),
    /// A follower on this connection, with the number of its question.
    There(LinkId, u64),
}

impl Raft {
    /// Answers when a read may run, now or later; a follower asks its leader.
    pub(crate) fn read(
        &mut self,
        asker: Asker,
        level: ReadLevel,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Role::Leader(leader) = &mut self.role else {
            return match asker {
                Asker::Here(context) => self.ask_leader(context, level, out),
                Asker::There(link, number) => refuse(&mut self.core, link, number, out),
            };
        };
        match level {
            ReadLevel::Proposed => {
                let index = self.core.log.last_index();
                leader.reads.ask_behind(asker, index.max(leader.first));
            }
            ReadLevel::Linearizable => {
                let (standing, mut ready) = (leader.standing(&self.core), Vec::new());
                leader.reads.ask(asker, &standing, now, &mut ready);
                answer(&mut self.core, ready, out);
            }
        }
    }
}

impl Leader {
    fn standing(&self, core: &Core) -> Standing {
        let (committed, at) = (core.log.committed(), core.log.committed_at());
        Standing { committed, at, first: self.first, lease: self.lease(core) }
    }

    /// How long the voters elect nobody else after a round that they have answered.
    fn lease(&self, core: &Core) -> Option<Duration> {
        let may_hold = self.transfer.is_none() && !self.has_let_go;
        let lease = core.config.lease.filter(|_| may_hold)?;
        // The voters' clocks may run faster, and their timeout be over so much earlier.
        Some(core.config.limits.election_timeout * 100 / (100 + lease.drift_percent))
    }

    /// Answers the reads that may run by now, and begins a round if others wait for one.
    pub(super) fn settle_reads(&mut self, core: &mut Core, now: Time, out: &mut Vec<Output>) {
        let (standing, mut ready) = (self.standing(core), Vec::new());
        self.reads.settle(&standing, now, &mut ready);
        self.answer_rounds(core, &mut ready);
        if self.reads.wants_round() {
            self.begin_round(core, false, now, out);
            self.answer_rounds(core, &mut ready);
        }
        answer(core, ready, out);
    }

    fn answer_rounds(&mut self, core: &Core, ready: &mut Vec<(Asker, Zxid)>) {
        if self.reads.is_idle() {
            return; // nobody asked
        }
        let answered = self.reached(core, self.reads.round(), |progress| progress.round);
        self.reads.answered(answered, ready);
    }
}

fn answer(core: &mut Core, ready: Vec<(Asker, Zxid)>, out: &mut Vec<Output>) {
    for (asker, at) in ready {
        match asker {
            Asker::Here(context) => out.push(Output::ReadReady { context, at_least: at }),
            Asker::There(link, number) => {
                let message = Message::ReadResponse { number, at: Some(at) };
                core.links.send(link, &message, Lsn::ZERO, out);
            }
        }
    }
}

fn refuse(core: &mut Core, link: LinkId, number: u64, out: &mut Vec<Output>) {
    let message = Message::ReadResponse { number, at: None };
    core.links.send(link, &message, Lsn::ZERO, out);
}
