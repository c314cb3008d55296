//! When a read may run: how a leader's heartbeats confirm it ([`replication::Reads`]).
//!
//! A round is confirmed by as many voters as can choose a value. Every quorum of promises has one of
//! them, so no other leader can have chosen anything before the round began.

use super::Leader;
use crate::core::Core;
use crate::engine::{Paxos, Role};
use crate::message::Message;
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

impl Paxos {
    /// Answers when a read may run, now or later; a follower asks its leader.
    pub(crate) fn read(
        &mut self,
        asker: Asker,
        level: ReadLevel,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Role::Leading(leader) = &mut self.role else {
            return match asker {
                Asker::Here(context) => self.ask_leader(context, level, out),
                Asker::There(link, number) => answer(&mut self.core, link, number, None, out),
            };
        };
        match level {
            ReadLevel::Proposed => {
                // Items that wait follow a no-op.
                let waiting = leader.waiting.len() as u64;
                let slot = leader.proposed + waiting + u64::from(waiting > 0 && !leader.is_open);
                leader.reads.ask_behind(asker, slot.max(leader.first).max(1));
            }
            ReadLevel::Linearizable => {
                let (standing, mut ready) = (leader.standing(&self.core), Vec::new());
                leader.reads.ask(asker, &standing, now, &mut ready);
                answer_all(&mut self.core, ready, out);
            }
        }
    }
}

impl Leader {
    fn standing(&self, core: &Core) -> Standing {
        let first = if self.first == 0 { u64::MAX } else { self.first };
        let (committed, at) = (core.log.chosen(), core.log.place().at);
        Standing { committed, at, first, lease: self.lease(core) }
    }

    /// How long the voters let nobody else lead after a round that they have answered.
    fn lease(&self, core: &Core) -> Option<Duration> {
        let may_hold = self.hand_over.is_none() && !self.has_let_go;
        let lease = core.config.lease.filter(|_| may_hold)?;
        // The voters' clocks may run faster, and their timeout be over so much earlier.
        Some(core.config.limits.election_timeout * 100 / (100 + lease.drift_percent))
    }

    /// Answers the reads that may run by now, and begins a round if others wait for one.
    pub(super) fn settle_reads(&mut self, core: &mut Core, now: Time, out: &mut Vec<Output>) {
        if self.reads.is_empty() {
            return;
        }
        let (standing, mut ready) = (self.standing(core), Vec::new());
        self.reads.settle(&standing, now, &mut ready);
        self.answer_rounds(core, &mut ready);
        if self.reads.wants_round() {
            self.begin_round(core, false, now, out);
            self.answer_rounds(core, &mut ready);
        }
        answer_all(core, ready, out);
    }

    fn answer_rounds(&mut self, core: &Core, ready: &mut Vec<(Asker, Zxid)>) {
        if self.reads.is_idle() {
            return; // nobody asked
        }
        let answered = self.reached(core, self.reads.round(), |progress| progress.round);
        self.reads.answered(answered, ready);
    }
}

fn answer_all(core: &mut Core, ready: Vec<(Asker, Zxid)>, out: &mut Vec<Output>) {
    for (asker, at) in ready {
        match asker {
            Asker::Here(context) => out.push(Output::ReadReady { context, at_least: at }),
            Asker::There(link, number) => answer(core, link, number, Some(at), out),
        }
    }
}

fn answer(core: &mut Core, link: LinkId, number: u64, at: Option<Zxid>, out: &mut Vec<Output>) {
    core.links.send(link, &Message::ReadAnswer { number, at }, Lsn::ZERO, out);
}
