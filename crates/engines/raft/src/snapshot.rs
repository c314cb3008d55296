//! How a member that is too far behind takes its leader's state in place of its own log.
//!
//! 1. `Snapshot` comes. The member writes to its journal where the log will begin; that counts only
//!    once the state is durable, so a crash leaves either the old log or the whole new state.
//! 2. The host receives the state on the connection, installs it, and says when it is durable.
//! 3. The log begins anew behind the state, and the member follows as before.
//!
//! Meanwhile the member logs nothing and does not stand for election. At each heartbeat interval it
//! tells its leader that it is alive. Source: dissertation, chapter 5.

use crate::core::Timer;
use crate::engine::{Raft, Role};
use crate::follower::{Bad, diverged};
use crate::frames::Message;
use crate::log::Log;
use base::{Time, Zxid};
use broadcast::{LinkId, Output, View};
use bytes::Bytes;
use replication::Configuration;
use std::sync::Arc;

/// A state that is being received, and where the log will go on behind it.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Fetching {
    link: LinkId,
    index: u64,
    term: u64,
    at: Zxid,
    configuration: Arc<Configuration>,
    /// The last time at which bytes of it came. After [`crate::Limits::snapshot_patience`] without
    /// any, the transfer is given up.
    heard: Time,
    /// Whether all of it has come, and is being written to the disk. From then on it replaces this
    /// member's state even if the connection breaks.
    is_complete: bool,
}

impl Fetching {
    /// The connection on which it comes.
    pub(crate) fn link(&self) -> LinkId {
        self.link
    }
}

/// The fields of `Message::Snapshot`, without the leader's term.
pub(crate) struct Snapshot {
    /// The history of the leader's log, as greetings name it.
    pub(crate) history: u64,
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) at: Zxid,
    pub(crate) configuration: Configuration,
}

impl Raft {
    /// Begins to receive a state from the leader.
    ///
    /// # Errors
    /// If this member has all of that already. The connection must then be closed, since only the
    /// host could read the state off it.
    pub(crate) fn fetch(
        &mut self,
        link: LinkId,
        snapshot: Snapshot,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), Bad> {
        let core = &mut self.core;
        let Snapshot { history, index, term, at, configuration } = snapshot;
        if core.fetching.is_some() {
            return Err("another state is on its way".to_owned());
        }
        if core.log.contradicts(index, term) {
            return Err(diverged(core, index, out));
        }
        let holds = core.log.term(index) == Some(term);
        if index <= core.log.committed() || holds {
            if holds && index > core.log.committed() {
                core.log.commit(index);
                core.log.deliver(&core.journal, out);
            }
            return Err(format!("the state at {index} is not needed"));
        }
        core.join(history, out);
        Log::announce((index, term, at), &configuration, &mut core.journal, out);
        let configuration = Arc::new(configuration);
        let (heard, is_complete) = (now, false);
        let fetching = Fetching { link, index, term, at, configuration, heard, is_complete };
        core.fetching = Some(fetching);
        core.say(View::WithoutQuorum, out);
        if let Role::Follower(follower) = &mut self.role {
            follower.forget_letters();
        }
        let core = &mut self.core;
        core.timers.clear(Timer::Election);
        core.timers.set(Timer::Fetch, now + core.config.limits.heartbeat);
        core.links.flush(link, out);
        let rest = core.links.take_rest(link);
        out.push(Output::FetchSnapshot { link, at, rest });
        Ok(())
    }

    /// Bytes came on a connection, perhaps of the state.
    pub(crate) fn fetch_goes_on(&mut self, link: LinkId, now: Time) {
        if let Some(fetching) = self.core.fetching.as_mut().filter(|f| f.link == link) {
            fetching.heard = now;
        }
    }

    /// Tells the leader that this member is alive; gives up a state of which nothing comes any
    /// more.
    pub(crate) fn fetch_due(&mut self, now: Time, out: &mut Vec<Output>) {
        let core = &mut self.core;
        let Some(fetching) = &core.fetching else { return };
        let (link, limits) = (fetching.link, core.config.limits);
        if !fetching.is_complete && now.since(fetching.heard) >= limits.snapshot_patience {
            return self.refuse(link, "the state on its way stands still".to_owned(), now, out);
        }
        core.timers.set(Timer::Fetch, now + limits.heartbeat);
        let is_leaders = matches!(&self.role,
            Role::Follower(follower) if follower.leader.is_some_and(|(_, on)| on == link));
        if is_leaders {
            let message = Message::HeartbeatResponse { term: core.term, round: 0 };
            core.links.send(link, &message, core.hard, out);
        }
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
        let Fetching { index, term, at, configuration, .. } = fetching;
        core.log.restart((index, term, at), configuration, &mut core.journal, out);
        core.timers.clear(Timer::Fetch);
        core.reset_election(now);
        if let Role::Follower(follower) = &mut self.role
            && follower.installed(link)
        {
            core.matched = index;
        }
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
        self.fetch_ends(now);
        self.refuse(link, reason, now, out);
    }

    /// A connection is gone, and with it the rest of a state that was coming on it.
    pub(crate) fn fetch_lost(&mut self, link: LinkId, now: Time) {
        let fetching = self.core.fetching.as_ref();
        if fetching.is_some_and(|f| f.link == link && !f.is_complete) {
            self.fetch_ends(now);
        }
    }

    fn fetch_ends(&mut self, now: Time) {
        self.core.fetching = None;
        self.core.timers.clear(Timer::Fetch);
        self.core.reset_election(now);
    }
}
