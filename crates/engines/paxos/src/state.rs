//! How a member that lacks slots which are compacted away takes another one's state.
//!
//! [`replication::Fetching`] tracks the transfer. Open votes for slots after the snapshot are kept.
//! Meanwhile the member votes for nothing. It goes on to answer heartbeats, and to promise ballots.

use crate::core::Timer;
use crate::engine::{Bad, Paxos, Role};
use crate::message::Begin;
use base::Time;
use broadcast::{LinkId, Output};
use bytes::Bytes;

impl Paxos {
    /// Begins to receive a state.
    ///
    /// # Errors
    /// If this member has all of that already. The connection must then be closed, since only the
    /// host could read the state off it.
    pub(crate) fn fetch(
        &mut self,
        link: LinkId,
        begin: Begin,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), Bad> {
        let core = &mut self.core;
        let Begin { history, mark, members } = begin;
        if core.fetching.is_active() {
            return Err("another state is on its way".to_owned());
        }
        if mark.slot <= core.log.chosen() {
            return Err(format!("the state at {} is not needed", mark.slot));
        }
        core.history.adopt(history, &mut core.journal, out);
        core.log.announce(mark, &members, &mut core.journal, out);
        core.service.suspend(out);
        core.timers.set(Timer::Fetch, now + core.config.limits.heartbeat);
        if matches!(self.role, Role::Following) {
            // Until all of the state is here, nothing else can come from the leader.
            core.timers.clear(Timer::Election);
        }
        core.fetching.begin(link, (mark.place.at, (mark, members)), &mut core.links, now, out);
        Ok(())
    }

    /// Tells the leader that this member is alive; gives up a state of which nothing comes any more.
    pub(crate) fn fetch_due(&mut self, now: Time, out: &mut Vec<Output>) {
        let core = &mut self.core;
        let Some(link) = core.fetching.link() else { return };
        let limits = core.config.limits;
        if core.fetching.is_stalled(now, limits.snapshot_patience) {
            return self.refuse(link, "the state on its way stands still".to_owned(), now, out);
        }
        core.timers.set(Timer::Fetch, now + limits.heartbeat);
        self.show_life(link, now, out);
    }

    /// The state is installed and durable: the log begins behind it. `rest` are the bytes that came
    /// after the state.
    pub(crate) fn snapshot_installed(
        &mut self,
        link: LinkId,
        rest: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let core = &mut self.core;
        let Some((mark, members)) = core.fetching.finish(link) else { return };
        core.log.restart(mark, members);
        core.timers.clear(Timer::Fetch);
        core.matched = core.matched.max(mark.slot);
        if core.service.snapshot_installed(link) {
            let patience = self.core.config.limits.election_timeout;
            self.core.timers.set(Timer::Election, now + patience);
            self.tell_progress(link, out);
        }
        self.fetch_ended(link, out);
        self.received(link, rest, now, out);
    }

    /// The host could not use what came, and this member's own state is what it was; or the new
    /// state is in place of the old one and could not be stored, and then the member cannot go on.
    pub(crate) fn snapshot_refused(
        &mut self,
        link: LinkId,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if self.core.fetching.refused(link, &reason, out) {
            self.refuse(link, reason, now, out);
        }
    }

    /// A connection is gone, and with it the rest of a state that was coming on it.
    pub(crate) fn fetch_lost(&mut self, link: LinkId, out: &mut Vec<Output>) {
        if self.core.fetching.abort(link) {
            self.core.timers.clear(Timer::Fetch);
            self.fetch_ended(link, out);
        }
    }

    /// What this member lacked is there, or does not come: a proposer may ask again. A leader that it
    /// began to follow meanwhile does not know yet from where on it must send.
    fn fetch_ended(&mut self, link: LinkId, out: &mut Vec<Output>) {
        if let Some(node) = self.core.links.node(link) {
            self.learns_anew(node);
        }
        if let Some((_, on)) = self.core.service.leader()
            && on != link
        {
            self.tell_progress(on, out);
        }
    }
}
