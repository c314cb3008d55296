//! State transfer: how a member that is far behind installs another member's snapshot.
//!
//! 1. The member writes a journal record with the position at which its new log will begin. That
//!    record takes effect only once the snapshot is durable, so a crash leaves either the old log
//!    or the whole new state.
//! 2. The host receives the snapshot on the connection, installs it, and reports when it is
//!    durable.
//! 3. The member receives the entries that were committed in the meantime; see [`super::feed`].

use super::epochs::EpochPhase;
use super::message::{LinkMessage, OrderedMessage, SnapshotBase};
use super::{Replica, TimerKind};
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use replication::Configuration;
use replication::log::Log;
use std::sync::Arc;

/// A snapshot that is being received, and the point at which the log will continue after it.
#[derive(Clone, Debug)]
pub(super) struct IncomingSnapshot {
    link: LinkId,
    mark: (u64, u64, base::Zxid),
    configuration: Arc<Configuration>,
    /// When snapshot data last arrived.
    progressed_at: Time,
    /// Whether the whole snapshot has arrived and is being written to disk.
    is_complete: bool,
}

impl Replica {
    /// Starts to catch up, because the epoch begins without this member.
    pub(super) fn begin_catch_up(&mut self, now: Time, owner: NodeId, out: &mut Vec<Output>) {
        self.phase = EpochPhase::Behind(owner);
        self.stop_serving(out);
        self.handle_fetch_timer(now, out);
    }

    /// Requests the missing data if this member is behind and no snapshot transfer is in progress.
    /// Aborts a transfer that has stalled.
    pub(super) fn handle_fetch_timer(&mut self, now: Time, out: &mut Vec<Output>) {
        let limits = self.config.limits;
        if let Some(IncomingSnapshot { link, progressed_at, is_complete, .. }) =
            self.incoming_snapshot
        {
            if !is_complete && now.since(progressed_at) >= limits.snapshot_timeout {
                return self.close_with_reason(
                    link,
                    "the state transfer has stalled".to_owned(),
                    now,
                    out,
                );
            }
        } else if let EpochPhase::Behind(owner) = self.phase {
            if let Some(link) = self.links.any_link_to(owner) {
                return self.subscribe(link, now, out);
            }
        } else if self.feeds.subscription.is_none() {
            return;
        }
        self.timers.set(TimerKind::Fetch, now + limits.heartbeat * 5);
        self.probe_backlog(now, out);
    }

    /// Sends this member's snapshot to another member. A snapshot includes only committed entries,
    /// so this member need not be in an epoch. Waiting for an epoch could deadlock, because the
    /// next epoch may be unable to begin until the other member has the snapshot. Returns the index
    /// after which the other member's log continues.
    pub(super) fn send_snapshot(&mut self, link: LinkId, out: &mut Vec<Output>) -> Option<u64> {
        if self.log.committed() == 0 {
            return None; // the requester will retry
        }
        let (index, epoch, at, configuration) = self.log.snapshot_base(&self.journal);
        let (history, configuration) =
            (self.greeting_history_id(), Configuration::clone(&configuration));
        let base = SnapshotBase { history, index, epoch, at, configuration };
        self.send_on_link(link, LinkMessage::State(base), out);
        self.links.flush(link, out);
        out.push(Output::SendSnapshot { link });
        Some(index)
    }

    /// Starts to receive a snapshot.
    ///
    /// # Errors
    /// If this member does not need the snapshot. The connection must then be closed, because only
    /// the host could consume the snapshot's bytes.
    pub(super) fn fetch_snapshot(
        &mut self,
        link: LinkId,
        base: SnapshotBase,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let SnapshotBase { history, index, epoch, at, configuration } = base;
        if self.incoming_snapshot.is_some() {
            return Err("another state transfer is in progress".to_owned());
        }
        if index <= self.log.committed() || !self.is_catching_up() {
            if matches!(self.phase, EpochPhase::Behind(_)) {
                // A snapshot was in flight when the members reported, and has since arrived or been
                // lost. Request new reports, because the other members' logs may now hold all
                // entries that this member lacks.
                self.submit_to_ring(now, &OrderedMessage::ReportAgain);
            }
            return Err(format!("the state at {index} is not needed"));
        }
        self.history.adopt(history, &mut self.journal, out);
        let mark = (index, epoch, at);
        Log::record_incoming_base(mark, &configuration, &mut self.journal, out);
        let configuration = Arc::new(configuration);
        let (progressed_at, is_complete) = (now, false);
        self.incoming_snapshot =
            Some(IncomingSnapshot { link, mark, configuration, progressed_at, is_complete });
        self.links.flush(link, out);
        let rest = self.links.take_rest(link);
        out.push(Output::FetchSnapshot { link, at, rest });
        Ok(())
    }

    /// Records that bytes have arrived on a connection, which may be carrying the snapshot.
    pub(super) fn snapshot_progressed(&mut self, link: LinkId, now: Time) {
        if let Some(snapshot) = self.incoming_snapshot.as_mut().filter(|f| f.link == link) {
            snapshot.progressed_at = now;
        }
        self.subscription_progressed(link, now);
    }

    /// Records that the host has received the whole snapshot.
    pub(super) fn snapshot_received(&mut self, link: LinkId) {
        if let Some(snapshot) = self.incoming_snapshot.as_mut().filter(|f| f.link == link) {
            snapshot.is_complete = true;
        }
    }

    /// Restarts the log after the snapshot, which is now installed and durable.
    pub(super) fn snapshot_installed(
        &mut self,
        link: LinkId,
        rest: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Some(snapshot) = self.incoming_snapshot.take_if(|f| f.link == link) else { return };
        let IncomingSnapshot { mark, configuration, .. } = snapshot;
        self.log.reset_to_snapshot(mark, configuration, &mut self.journal, out);
        self.subscription_advanced(now);
        self.update_allowed_nodes(now, out);
        self.handle_fetch_timer(now, out);
        self.handle_bytes(link, rest, now, out);
    }

    /// Handles a rejected snapshot. If the host could not use the data, this member's state is
    /// unchanged. If the snapshot has already replaced the state but could not be stored, the
    /// member cannot continue.
    pub(super) fn snapshot_refused(
        &mut self,
        link: LinkId,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Some(snapshot) = self.incoming_snapshot.as_ref().filter(|f| f.link == link) else {
            return;
        };
        if snapshot.is_complete {
            let reason = format!(
                "the received state could not be stored: {reason}. Fix the disk and restart"
            );
            return out.push(Output::Fatal { reason });
        }
        self.close_with_reason(link, reason, now, out);
    }

    /// Handles a lost connection, which aborts any incomplete snapshot transfer on it.
    pub(super) fn abort_snapshot_fetch(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        self.feeds.outgoing.remove(&link);
        self.end_subscription(link, now, out);
        if self.incoming_snapshot.take_if(|f| f.link == link && !f.is_complete).is_some() {
            self.handle_fetch_timer(now, out);
        }
    }

    /// The history id that this member sends in greetings and with snapshots.
    pub(super) fn greeting_history_id(&self) -> u64 {
        self.history.announced(self.log.last_index())
    }
}
