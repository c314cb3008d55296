//! Publishes the member's state for threads that must not wait for the driver.

use super::MemberDriver;
use crate::peers::ProbeResponse;
use crate::process::sync::lock;
use crate::status::events;
use crate::status::limit_log::LimitReached;
use crate::status::role_status::{MemberDetails, RoleStatus};
use base::{Time, Zxid};
use broadcast::LinkId;
use std::time::Duration;
use trace::{EnsembleEvent as Happening, Event};

impl MemberDriver {
    /// Publishes the status periodically, and after a reconfiguration, which can change the member's
    /// role without an event.
    pub(super) fn publish_if_due(&mut self, now: Time) {
        if now.since(self.published_at) >= PUBLISH_EVERY {
            self.record_ensemble_contact();
            let is_slow = self.member.disk_lag(now) > self.run_ahead.time / 5
                || self.member.is_withdrawn_for_slow_disk();
            // A diskless observer has no disk to blame, and no test sync that would clear the alarm.
            if is_slow && !self.is_diskless {
                self.published.report_slow_disk();
            }
            self.published_at = now;
            self.publish_role_status();
        } else if self.member.configuration_version() != self.published_version {
            self.publish_role_status();
        }
    }

    /// Publishes the member's role and progress.
    pub(crate) fn publish_role_status(&mut self) {
        let Some(status) = self.member.status() else { return };
        self.published_version = self.member.configuration_version();
        self.serving_role = status.serving.then_some(status.role);
        self.has_uncopied_history |= status.serving;
        if self.serving_role.is_none() {
            self.latencies.discard_pending();
            self.samples.discard_pending();
        }
        self.peers.probe_response = ProbeResponse {
            id: self.ensemble.as_ref().map_or(0, |ensemble| ensemble.me.0.cast_signed()),
            serves: status.serving,
            has_data: status.committed > Zxid::ZERO,
        };
        let relations = self.member.membership_status();
        let log_end = self.member.log_view(1, |_| String::new()).unwrap_or_default();
        let details = MemberDetails {
            last_heartbeat: self.member.last_heartbeat(),
            last_logged: log_end.last().map_or(Zxid::ZERO, |entry| entry.at),
            server_lines: self.ensemble.as_ref().map(|it| it.committed.clone()),
            has_data: self.has_uncopied_history || status.committed > Zxid::ZERO,
            broken_udp_paths: self.member.broken_udp_paths(),
        };
        self.published.set_role_status(RoleStatus {
            relations,
            details,
            ..self.role_tracker.role_status(status)
        });
    }

    /// Counts, publishes and logs an event of the member.
    pub(super) fn record_member_event(&mut self, event: &Event) {
        if let Some(reached) = LimitReached::from_event(event) {
            return self.published.limit_log.log(reached);
        }
        if matches!(event, Event::SessionExpired { .. }) {
            self.update_counters(|counters| counters.stale_sessions_expired += 1);
        }
        if matches!(event, Event::SessionAsked { .. }) {
            self.update_counters(|counters| counters.revalidate_count += 1);
        }
        if let Event::Ensemble(moved) = event
            && let Some(status) = self.member.status()
        {
            self.count_decided();
            self.publish_ring_metrics();
            let now = self.clock.now();
            let wall = self.clock.wall();
            lock(&self.published.elections).record_event(moved, status.leader, wall);
            let journey = &mut self.role_tracker;
            self.published.counters(|counters| {
                journey.record_event(moved, &status, now, counters);
            });
        }
        if matches!(event, Event::ReadOnlyBegan | Event::ReadOnlyEnded) {
            let reads_only = self.member.keeper().is_read_only();
            self.role_tracker.set_read_only(reads_only.then(|| self.clock.now()));
        }
        if matches!(event, Event::Ensemble(Happening::ElectionStalled { .. }))
            && self.member.keeper().config().read_only_after.is_some()
            && let Some(reason) = self.member.read_only_refusal()
        {
            tracing::warn!(reason, "this member does not enter read-only mode");
        }
        let moves = matches!(
            event,
            Event::Ensemble(_)
                | Event::DiskFailed { .. }
                | Event::ReadOnlyBegan
                | Event::ReadOnlyEnded
        );
        if moves {
            self.publish_role_status();
        }
        if let Event::Ensemble(Happening::LinkRefused { link, .. }) = event {
            let remote = self.peers.remote_address(LinkId(*link));
            return self.rejection_log.log(event, remote);
        }
        events::log_event(event);
    }

    /// Records the last sign that the ensemble works: a heartbeat, a commit, or a rotation of the
    /// token. An outage is counted from then.
    fn record_ensemble_contact(&self) {
        let Some(committed) = self.member.committed() else { return };
        if self.member.is_ring_broken() {
            return; // the token also circulates while a new ring forms
        }
        let progress = (committed, self.member.ring_metrics().map_or(0, |ring| ring.rotations));
        let mut elections = lock(&self.published.elections);
        elections.record_contact(self.clock.wall_at(self.member.last_heartbeat()));
        elections.record_progress(progress, self.clock.wall_at(self.published_at));
    }
}

/// The minimum interval for publishing the member's status, unless an event triggers it.
const PUBLISH_EVERY: Duration = Duration::from_millis(50);
