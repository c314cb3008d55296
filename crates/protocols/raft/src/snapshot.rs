//! Receives the leader's snapshot on a member that lags too far.
//!
//! [`replication::SnapshotFetcher`] tracks the transfer. Until it ends, the member appends nothing,
//! does not stand for election, and sends the leader a keepalive every heartbeat interval.
//! Source: dissertation, chapter 5.

use crate::core::TimerKind;
use crate::engine::{Raft, Role};
use crate::follower::{CloseReason, stop_diverged};
use crate::frames::Message;
use crate::log::Log;
use base::{NodeId, Time, Zxid};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use replication::Configuration;
use std::sync::Arc;

/// The last entry in a snapshot, and the configuration at that entry.
#[derive(Clone, Debug, Hash)]
pub(crate) struct SnapshotMetadata {
    pub(crate) index: u64,
    pub(crate) term: u64,
    pub(crate) at: Zxid,
    pub(crate) configuration: Configuration,
}

impl Raft {
    /// Starts to receive the leader's snapshot.
    ///
    /// # Errors
    /// If this member does not need the snapshot. The connection must then be closed, because the
    /// snapshot's bytes follow and only the host can consume them.
    pub(crate) fn fetch_snapshot(
        &mut self,
        link: LinkId,
        (history, snapshot): (u64, SnapshotMetadata),
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let state = &mut self.core;
        let SnapshotMetadata { index, term, at, .. } = snapshot;
        if state.snapshot_fetcher.is_active() {
            return Err("another snapshot transfer is in progress".to_owned());
        }
        if term > state.term {
            return Err(format!("a snapshot of term {term} cannot be sent in term {}", state.term));
        }
        if state.log.contradicts(index, term) {
            return Err(stop_diverged(state, index, out));
        }
        let holds = state.log.term(index) == Some(term);
        if index <= state.log.committed() || holds {
            if holds && index > state.log.committed() {
                state.log.commit(index);
                state.log.deliver(&state.journal, out);
            }
            return Err(format!("the snapshot at {index} is not needed"));
        }
        state.history.adopt(history, &mut state.journal, out);
        Log::record_incoming_base(
            (index, term, at),
            &snapshot.configuration,
            &mut state.journal,
            out,
        );
        state.service.suspend(out);
        state.timers.clear(TimerKind::Election);
        state.timers.set(TimerKind::Fetch, now + state.config.limits.heartbeat);
        state.snapshot_fetcher.begin(link, (at, snapshot), &mut state.links, now, out);
        Ok(())
    }

    /// Sends the leader a keepalive, or aborts a stalled transfer.
    pub(crate) fn handle_fetch_timer(&mut self, now: Time, out: &mut Vec<Output>) {
        let state = &mut self.core;
        let Some(link) = state.snapshot_fetcher.link() else { return };
        let limits = state.config.limits;
        if state.snapshot_fetcher.is_stalled(now, limits.snapshot_timeout) {
            return self.close_with_reason(
                link,
                "the snapshot transfer stalled".to_owned(),
                now,
                out,
            );
        }
        state.timers.set(TimerKind::Fetch, now + limits.heartbeat);
        if state.service.follows(link) {
            self.send_keepalive(link, out);
        }
    }

    fn send_keepalive(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let state = &mut self.core;
        let message = Message::HeartbeatResponse { term: state.term, round: 0 };
        state.links.send(link, &message, state.hard_state_lsn, out);
    }

    /// Counts progress as contact while this member catches up. One message may take longer than an
    /// election timeout on a slow link, and the host may hold messages back for a slow disk.
    pub(crate) fn record_transfer_progress(
        &mut self,
        link: LinkId,
        bytes: &Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.core.snapshot_fetcher.progressed(link, now);
        if self.core.service.catches_up_on(link) && !self.core.snapshot_fetcher.is_active() {
            let longest = self.core.config.limits.follower_timeout();
            self.core.timers.set(TimerKind::Election, now + longest);
            if bytes.is_empty() {
                self.send_keepalive(link, out);
            }
        }
    }

    /// Whether this member leads, and `node` still lags by many of the entries after its snapshot.
    pub(crate) fn has_backlog_for(&self, node: NodeId) -> bool {
        let Role::Leader(leader) = &self.role else { return false };
        let bytes_max = self.core.config.limits.inflight_bytes_max;
        leader.peers.get(&node).is_some_and(|progress| progress.has_backlog(bytes_max))
    }

    /// Restarts the log after the snapshot, which is now durable. `rest` holds the bytes that
    /// arrived after the snapshot.
    pub(crate) fn snapshot_installed(
        &mut self,
        link: LinkId,
        rest: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let state = &mut self.core;
        let Some(snapshot) = state.snapshot_fetcher.finish(link) else { return };
        let SnapshotMetadata { index, term, at, configuration } = snapshot;
        state.log.reset_to_snapshot(
            (index, term, at),
            Arc::new(configuration),
            &mut state.journal,
            out,
        );
        state.matched = state.matched.min(index);
        state.timers.clear(TimerKind::Fetch);
        state.reset_election_timer(now);
        if state.service.snapshot_installed(link)
            && let Role::Follower(follower) = &mut self.role
        {
            follower.snapshot_installed();
            state.matched = index;
        }
        self.handle_bytes(link, rest, now, out);
    }

    /// Handles a snapshot that the host could not use, by closing the connection. The failure is
    /// fatal if the snapshot has already replaced the old state.
    pub(crate) fn snapshot_refused(
        &mut self,
        link: LinkId,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if self.core.snapshot_fetcher.refused(link, &reason, out) {
            self.abort_snapshot_fetch(link, now);
            self.close_with_reason(link, reason, now, out);
        }
    }

    /// Aborts an incomplete transfer whose connection is lost.
    pub(crate) fn abort_snapshot_fetch(&mut self, link: LinkId, now: Time) {
        if self.core.snapshot_fetcher.abort(link) {
            self.core.timers.clear(TimerKind::Fetch);
            self.core.reset_election_timer(now);
        }
    }
}
