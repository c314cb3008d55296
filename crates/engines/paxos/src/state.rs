//! How a member that lacks slots which are compacted away takes another one's state.
//!
//! 1. The member writes to its journal where the log will begin; that counts only once the state is
//!    durable, so a crash leaves either the old log or the whole new state.
//! 2. The host receives the state on the connection, installs it, and says when it is durable.
//! 3. The log begins behind the state. Open votes for slots behind it stay.
//!
//! Meanwhile the member votes for nothing. It goes on to answer heartbeats, and to promise ballots.

use crate::core::Timer;
use crate::engine::{Bad, Paxos, Role};
use crate::follower::Follower;
use crate::log::Mark;
use crate::members::Members;
use crate::message::Begin;
use base::Time;
use broadcast::{LinkId, Output, View};
use bytes::Bytes;

/// A state that is being received, and where the log will go on behind it.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Fetching {
    pub(crate) link: LinkId,
    mark: Mark,
    members: Members,
    /// The last time at which bytes of it came. After [`replication::Limits::snapshot_patience`] without
    /// any, the transfer is given up.
    heard: Time,
    /// Whether all of it has come, and is being written to the disk. From then on it replaces this
    /// member's state even if the connection breaks.
    is_complete: bool,
}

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
        if core.fetching.is_some() {
            return Err("another state is on its way".to_owned());
        }
        if mark.slot <= core.log.chosen() {
            return Err(format!("the state at {} is not needed", mark.slot));
        }
        core.join(history, out);
        core.log.announce(mark, &members, &mut core.journal, out);
        core.fetching = Some(Fetching { link, mark, members, heard: now, is_complete: false });
        core.say(View::WithoutQuorum, out);
        core.timers.set(Timer::Fetch, now + core.config.limits.heartbeat);
        if matches!(self.role, Role::Following(_)) {
            // Until all of the state is here, nothing else can come from the leader.
            core.timers.clear(Timer::Election);
        }
        self.forget_letters();
        let core = &mut self.core;
        core.links.flush(link, out);
        let rest = core.links.take_rest(link);
        out.push(Output::FetchSnapshot { link, at: mark.place.at, rest });
        Ok(())
    }

    /// Bytes came on a connection, perhaps of the state.
    pub(crate) fn fetch_goes_on(&mut self, link: LinkId, now: Time) {
        if let Some(fetching) = self.core.fetching.as_mut().filter(|f| f.link == link) {
            fetching.heard = now;
        }
    }

    /// Tells the leader that this member is alive; gives up a state of which nothing comes any more.
    pub(crate) fn fetch_due(&mut self, now: Time, out: &mut Vec<Output>) {
        let core = &mut self.core;
        let Some(fetching) = &core.fetching else { return };
        let (link, limits) = (fetching.link, core.config.limits);
        if !fetching.is_complete && now.since(fetching.heard) >= limits.snapshot_patience {
            return self.refuse(link, "the state on its way stands still".to_owned(), now, out);
        }
        core.timers.set(Timer::Fetch, now + limits.heartbeat);
        self.show_life(link, now, out);
    }

    /// The host has received the whole state.
    pub(crate) fn snapshot_received(&mut self, link: LinkId) {
        if let Some(fetching) = self.core.fetching.as_mut().filter(|f| f.link == link) {
            fetching.is_complete = true;
        }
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
        let Some(fetching) = core.fetching.take_if(|f| f.link == link) else { return };
        core.log.restart(fetching.mark, fetching.members);
        core.timers.clear(Timer::Fetch);
        core.matched = core.matched.max(fetching.mark.slot);
        if self.has_fetched(link) {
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
        let Some(fetching) = self.core.fetching.as_ref().filter(|f| f.link == link) else { return };
        if fetching.is_complete {
            let reason = format!(
                "the state that came could not be stored: {reason}. Mend the disk, and start again"
            );
            return out.push(Output::Fatal { reason });
        }
        self.refuse(link, reason, now, out);
    }

    /// A connection is gone, and with it the rest of a state that was coming on it.
    pub(crate) fn fetch_lost(&mut self, link: LinkId, out: &mut Vec<Output>) {
        if self.core.fetching.take_if(|f| f.link == link && !f.is_complete).is_some() {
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
        if let Role::Following(Follower { leader: Some((_, on)), .. }) = &self.role
            && *on != link
        {
            self.tell_progress(*on, out);
        }
    }
}
