//! Receives a snapshot on a member whose missing slots are compacted away.
//!
//! [`replication::SnapshotFetcher`] tracks the transfer. Open votes for slots after the snapshot
//! are kept. Until the transfer ends the member casts no votes, but still responds to heartbeats
//! and promises ballots.

use crate::core::TimerKind;
use crate::engine::{CloseReason, Paxos, Role};
use crate::message::SnapshotBase;
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;

impl Paxos {
    /// Starts to receive a snapshot.
    ///
    /// # Errors
    /// If this member does not need the snapshot. The connection must then be closed, because the
    /// snapshot's bytes follow and only the host can consume them.
    pub(crate) fn fetch_snapshot(
        &mut self,
        link: LinkId,
        base: SnapshotBase,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let state = &mut self.core;
        let SnapshotBase { history, mark: position, members } = base;
        if state.snapshot_fetcher.is_active() {
            return Err("another snapshot transfer is in progress".to_owned());
        }
        if position.slot <= state.log.last_chosen_slot() {
            return Err(format!("the snapshot at {} is not needed", position.slot));
        }
        state.history.adopt(history, &mut state.journal, out);
        state.log.record_incoming_base(position, &members, &mut state.journal, out);
        state.service.suspend(out);
        state.timers.set(TimerKind::Fetch, now + state.config.limits.heartbeat);
        if matches!(self.role, Role::Following) {
            // The leader cannot send anything else until the snapshot is complete.
            state.timers.clear(TimerKind::Election);
        }
        state.snapshot_fetcher.begin(
            link,
            (position.delivery.at, (position, members)),
            &mut state.links,
            now,
            out,
        );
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
        self.keep_alive_during_fetch(link, now, out);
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
        let state = &mut self.core;
        state.snapshot_fetcher.progressed(link, now);
        if state.service.catches_up_on(link) && !state.snapshot_fetcher.is_active() {
            state.timers.set(TimerKind::Election, now + state.config.limits.election_timeout);
            if bytes.is_empty() {
                self.keep_alive_during_fetch(link, now, out);
            }
        }
    }

    /// Whether this member leads, and `node` still lags by many of the values after its snapshot.
    pub(crate) fn has_backlog_for(&self, node: NodeId) -> bool {
        let Role::Leading(leader) = &self.role else { return false };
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
        let Some((position, members)) = state.snapshot_fetcher.finish(link) else { return };
        state.log.reset_to_snapshot(position, members);
        state.timers.clear(TimerKind::Fetch);
        state.matched = state.matched.max(position.slot);
        if state.service.snapshot_installed(link) {
            let timeout = self.core.config.limits.election_timeout;
            self.core.timers.set(TimerKind::Election, now + timeout);
            self.send_log_position(link, out);
        }
        self.fetch_ended(link, out);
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
            self.close_with_reason(link, reason, now, out);
        }
    }

    /// Aborts an incomplete transfer whose connection is lost.
    pub(crate) fn abort_snapshot_fetch(&mut self, link: LinkId, out: &mut Vec<Output>) {
        if self.core.snapshot_fetcher.abort(link) {
            self.core.timers.clear(TimerKind::Fetch);
            self.fetch_ended(link, out);
        }
    }

    /// Handles the end of a transfer, successful or not. A proposer may now repeat its `Learn`
    /// request. If this member started to follow a leader during the transfer, it sends that leader
    /// its log position.
    fn fetch_ended(&mut self, link: LinkId, out: &mut Vec<Output>) {
        if let Some(node) = self.core.links.node(link) {
            self.retry_learning(node);
        }
        if let Some((_, on)) = self.core.service.leader()
            && on != link
        {
            self.send_log_position(on, out);
        }
    }
}
