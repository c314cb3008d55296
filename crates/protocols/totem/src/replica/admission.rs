//! Tracks this member's admission ([`replication::AdmissionState`]) and the members listed in the
//! configuration files.
//!
//! A *lost* member (one that may have forgotten its acknowledgements) votes again as soon as it
//! takes part in an epoch. That is safe because an epoch begins only under two conditions: all of
//! its members have the whole history on disk, and those that are not lost form a quorum. As an
//! exception, an ensemble of exactly two voters may begin an epoch while one of them is lost,
//! because the other has every committed entry.

use super::epochs::EpochPhase;
use super::message::OrderedMessage;
use super::{Replica, emit_event};
use base::{NodeId, Rng, Time};
use broadcast::Output;
use replication::{ConfigFileSummary, Configuration, LeaderSearchTimer, MeshEngine, PeerLinks};
use std::sync::Arc;
use trace::EnsembleEvent;

impl Replica {
    /// Whether `node` takes part in this member's epoch, and therefore has the whole log and may
    /// vote.
    #[must_use]
    pub fn is_synced(&self, node: NodeId) -> bool {
        self.serving_epoch().is_some_and(|epoch| epoch.members.contains(&node))
    }

    /// Handles a change in the admission of this member or of a connected member.
    pub(super) fn handle_admission_change(&mut self, now: Time, out: &mut Vec<Output>) {
        self.links.advance_admission(self.log.configuration().1, now, &mut self.journal, out);
        if let Some(origin) = self.links.admission.take_origin()
            && self.log.set_initial_configuration(&origin, &mut self.journal, out)
            && self.members.0 == 0
        {
            self.members.1 = Arc::clone(self.log.configuration().1);
        }
        let is_lost = !self.links.admission.may_vote();
        // A voter that founds an ensemble alone stays in the same ring.
        let is_alone = self.log.configuration().1.voters().eq([self.config.me]);
        if is_lost != self.is_lost && (is_lost || is_alone) && self.ring.is_operational() {
            self.submit_to_ring(now, &OrderedMessage::ReportAgain); // its last report is outdated
        }
        self.is_lost = is_lost;
        self.update_allowed_nodes(now, out);
    }

    /// Restores this member's vote at the start of an epoch. By then the member has recovered
    /// everything that it may have lost.
    pub(super) fn restore_own_vote(&mut self, out: &mut Vec<Output>) {
        self.links.readmit(&mut self.journal, out);
        self.is_lost = !self.links.admission.may_vote();
    }

    /// On the first voter: starts a reconfiguration toward the member list in the configuration
    /// files, if one is due.
    pub(super) fn reconfigure_from_files(&mut self, now: Time, out: &mut Vec<Output>) {
        let EpochPhase::Primary(epoch) = &self.phase else { return };
        let (index, members) = self.log.configuration();
        let is_settled = index <= self.log.committed() && !members.is_joint();
        let is_mine = epoch.timed_request_proposer == Some(self.config.me);
        if !is_mine || !is_settled || self.has_proposed_members == Some(index) {
            return;
        }
        let is_synced = |node| epoch.members.contains(&node);
        if let Some(target) = self.links.next_members(members, is_synced, out) {
            let message = OrderedMessage::Members {
                epoch: epoch.number,
                configuration: members.enter_joint(&target),
            };
            self.has_proposed_members = Some(index);
            self.submit_to_ring(now, &message);
        }
    }

    /// Periodically reports that this member has no quorum, and which voters are missing.
    pub(super) fn report_missing_quorum(&mut self, now: Time, out: &mut Vec<Output>) {
        // The advice for a lost quorum would be wrong on a member that stays out of the ring.
        if self.serving_epoch().is_some() || self.stays_out_of_ring() {
            self.leader_search = None;
            return;
        }
        let quiet = self.config.limits.election_timeout * QUIET_TIMEOUTS;
        let Some(lasts) = self
            .leader_search
            .get_or_insert(LeaderSearchTimer::new(now, quiet))
            .take_due_report(now)
        else {
            return;
        };
        let counts = |node: &_| {
            self.links.is_able_to_vote(*node) || *node == self.config.me && !self.is_lost
        };
        let voters = self.log.configuration().1.voters();
        let (voted, missing) =
            voters.partition(|node| self.ring.members().contains(node) && counts(node));
        let since_ms = u64::try_from(lasts.as_millis()).unwrap_or(u64::MAX);
        let round = self.ring.id().seq.cast_signed();
        emit_event(EnsembleEvent::ElectionStalled { round, since_ms, voted, missing }, out);
    }
}

impl MeshEngine for Replica {
    fn links(&self) -> &PeerLinks {
        &self.links
    }

    fn links_mut(&mut self) -> &mut PeerLinks {
        &mut self.links
    }

    /// The last configuration known to be committed.
    fn members_in_force(&self) -> &Configuration {
        &self.members.1
    }

    fn set_config_summary(&mut self, summary: ConfigFileSummary, out: &mut Vec<Output>) {
        self.links.set_config_summary(summary, self.log.configuration().1, out);
    }
}

/// Skips a random count of ring numbers at a restart. Members compare their logs by epoch, so a
/// disk and a restored copy of it must not both go on to write entries in the same epoch.
pub(super) fn skip_ring_numbers(reserved: u64, mut rng: Rng) -> u64 {
    if reserved == 0 { 0 } else { reserved + rng.below(SKIPPED_RINGS_MAX) }
}

/// Large enough for collisions to be rare, and small enough for millions of restarts.
const SKIPPED_RINGS_MAX: u64 = 1 << 18;
/// The number of election timeouts without an epoch that is considered normal and not reported.
const QUIET_TIMEOUTS: u32 = 4;
