//! How a member that lacks too much takes another one's state.
//!
//! 1. The member writes to its journal where the log will begin; that counts only once the state is
//!    durable, so a crash leaves either the old log or the whole new state.
//! 2. The host receives the state on the connection, installs it, and says when it is durable.
//! 3. The member fetches the entries that were decided meanwhile, piece by piece. The others keep them in
//!    memory, and go on writing.
//! 4. The member has all members of the ring report again. Now it lacks little, and takes part.

use super::epochs::Phase;
use super::message::{Letter, Said, State};
use super::{Replica, Timer};
use base::{NodeId, Time};
use broadcast::{LinkId, Output, View};
use bytes::Bytes;
use replication::Configuration;
use replication::log::{Entry, Log};
use std::sync::Arc;

/// A state that is being received, and where the log will go on behind it.
#[derive(Clone, Debug)]
pub(super) struct Fetching {
    link: LinkId,
    mark: (u64, u64, base::Zxid),
    configuration: Arc<Configuration>,
    /// The last time at which bytes of it came.
    heard: Time,
    /// Whether all of it has come, and is being written to the disk.
    is_complete: bool,
}

impl Replica {
    /// The epoch begins without this member.
    pub(super) fn fall_behind(&mut self, now: Time, owner: NodeId, out: &mut Vec<Output>) {
        self.phase = Phase::Behind(owner);
        self.reads.forget();
        self.say(View::WithoutQuorum, out);
        self.fetch_due(now, out);
    }

    /// Asks for what this member lacks, if it is behind and no state is coming.
    pub(super) fn fetch_due(&mut self, now: Time, out: &mut Vec<Output>) {
        let limits = self.config.limits;
        if let Some(Fetching { link, heard, is_complete, .. }) = self.fetching {
            if !is_complete && now.since(heard) >= limits.snapshot_patience {
                return self.refuse(link, "the state transfer has stalled".to_owned(), now, out);
            }
        } else if let Phase::Behind(owner) = self.phase {
            if let Some(link) = self.link_to_ask(owner) {
                let last = self.log.last_index();
                let behind = (last == self.log.committed()).then(|| (last, self.log.last_term()));
                self.send_letter(link, Letter::Fetch { behind }, out);
            }
        } else {
            return;
        }
        self.timers.set(Timer::Fetch, now + limits.heartbeat * 5);
    }

    /// Answers [`Letter::Fetch`].
    pub(super) fn send_missing(
        &mut self,
        link: LinkId,
        behind: Option<(u64, u64)>,
        out: &mut Vec<Output>,
    ) {
        let Some((last, _)) = behind.filter(|(last, epoch)| self.log.term(*last) == Some(*epoch))
        else {
            return self.send_state(link, out);
        };
        let (first, decided) = (last + 1, self.log.committed());
        let entries = self.piece(first, decided);
        let is_all = last + entries.len() as u64 >= decided;
        self.send_letter(link, Letter::Entries { first, entries, is_all }, out);
    }

    /// Takes [`Letter::Entries`], unless they answer an earlier question. Once this member has reported
    /// its log, that must stay as it is.
    pub(super) fn catch_up(
        &mut self,
        (first, entries, is_all): (u64, Vec<Entry>, bool),
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let last = self.log.last_index();
        let fits = first == last + 1 && last == self.log.committed();
        if !fits || self.fetching.is_some() || !matches!(self.phase, Phase::Behind(_)) {
            return;
        }
        entries.into_iter().for_each(|entry| self.log.append(entry, &mut self.journal, out));
        self.decide(now, self.log.last_index(), out);
        if is_all { self.tell_all(now, &Said::Again) } else { self.fetch_due(now, out) }
    }

    /// Another member needs this one's state. It holds only what is decided, so this member need not take
    /// part in an epoch: perhaps none can begin before the other has it.
    fn send_state(&mut self, link: LinkId, out: &mut Vec<Output>) {
        if self.log.committed() == 0 {
            return; // it asks again
        }
        let (index, epoch, at, configuration) = self.log.sendable(&self.journal);
        let (history, configuration) =
            (self.greeted_history(), Configuration::clone(&configuration));
        let state = State { history, index, epoch, at, configuration };
        self.send_letter(link, Letter::State(state), out);
        self.links.flush(link, out);
        out.push(Output::SendSnapshot { link });
    }

    /// Begins to receive a state.
    ///
    /// # Errors
    /// If this member does not need it. The connection must then be closed, since only the host could
    /// read the state off it.
    pub(super) fn fetch_state(
        &mut self,
        link: LinkId,
        state: State,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let State { history, index, epoch, at, configuration } = state;
        if self.fetching.is_some() {
            return Err("another state transfer is in progress".to_owned());
        }
        let is_behind = matches!(self.phase, Phase::Behind(_));
        if index <= self.log.committed() || !is_behind {
            if is_behind {
                // A state that was on its way when all reported has come since, or is lost: the others' logs
                // may have all that is missing.
                self.tell_all(now, &Said::Again);
            }
            return Err(format!("the state at {index} is not needed"));
        }
        self.join_history(history, out);
        let mark = (index, epoch, at);
        Log::announce(mark, &configuration, &mut self.journal, out);
        let configuration = Arc::new(configuration);
        let (heard, is_complete) = (now, false);
        self.fetching = Some(Fetching { link, mark, configuration, heard, is_complete });
        self.links.flush(link, out);
        let rest = self.links.take_rest(link);
        out.push(Output::FetchSnapshot { link, at, rest });
        Ok(())
    }

    /// Bytes came on a connection, perhaps of the state.
    pub(super) fn state_goes_on(&mut self, link: LinkId, now: Time) {
        if let Some(fetching) = self.fetching.as_mut().filter(|f| f.link == link) {
            fetching.heard = now;
        }
    }

    /// The host has received the whole state.
    pub(super) fn state_received(&mut self, link: LinkId) {
        if let Some(fetching) = self.fetching.as_mut().filter(|f| f.link == link) {
            fetching.is_complete = true;
        }
    }

    /// The state is installed and durable: the log begins behind it.
    pub(super) fn state_installed(
        &mut self,
        link: LinkId,
        rest: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Some(fetching) = self.fetching.take_if(|f| f.link == link) else { return };
        let Fetching { mark, configuration, .. } = fetching;
        self.log.restart(mark, configuration, &mut self.journal, out);
        self.allow(now, out);
        self.fetch_due(now, out);
        self.received(link, rest, now, out);
    }

    /// The host could not use what came, and this member's own state is what it was; or the new state is
    /// in place of the old one and could not be stored, and then the member cannot go on.
    pub(super) fn state_refused(
        &mut self,
        link: LinkId,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Some(fetching) = self.fetching.as_ref().filter(|f| f.link == link) else { return };
        if fetching.is_complete {
            let reason = format!(
                "the received state could not be stored: {reason}. Fix the disk and restart"
            );
            return out.push(Output::Fatal { reason });
        }
        self.refuse(link, reason, now, out);
    }

    /// A connection is gone, and with it the rest of a state that was coming on it.
    pub(super) fn state_lost(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        if self.fetching.take_if(|f| f.link == link && !f.is_complete).is_some() {
            self.fetch_due(now, out);
        }
    }
}
