//! Keeps a learner whose synchronization takes longer than the timeouts, as long as it progresses.
//!
//! New entries queue up behind the snapshot, so a learner still lags when it acknowledges
//! NEWLEADER. In ZooKeeper's protocol it is silent until then, and serves from then on.
//!
//! Deviation: a leader offers to take progress reports, with [`REPORTS_WELCOME`] in DIFF, TRUNC or
//! SNAP. The learner then sends its last durable zxid twice per tick, in an UPTODATE packet of its
//! own. The reports show that it is alive while it writes the snapshot, and the leader withholds
//! UPTODATE until the learner lags by less than `syncLimit`. Any other learner gets UPTODATE at
//! once, and the leader keeps it while the host reports progress on its connection.

use super::peers::{LearnerConnection, LearnerStage};
use super::{LeaderPhase, LeaderState};
use crate::core::CommonMemberState;
use base::{Time, Zxid};
use broadcast::{LinkId, Output};

/// The data of DIFF, TRUNC or SNAP with which a leader offers to take progress reports.
pub(crate) const REPORTS_WELCOME: &[u8] = b"progress";

/// The progress of a learner that has been synchronized, and has not yet acknowledged a proposal
/// within `syncLimit`.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct CatchUpProgress {
    /// The last zxid that the learner has stored, if it has reported one.
    reported: Option<Zxid>,
    /// Whether the host has reported progress since the last tick.
    has_link_progressed: bool,
    /// What the learner had acknowledged at the last tick.
    acknowledged: Zxid,
    /// The last tick before which the learner had made progress.
    progressed_at: Time,
}

impl LearnerConnection {
    /// Records the host's report that the learner is taking queued output.
    pub(super) fn record_link_progress(&mut self) {
        self.catch_up.iter_mut().for_each(|progress| progress.has_link_progressed = true);
    }

    /// When the learner last made progress, if it is catching up. Call it once per tick.
    pub(super) fn last_catch_up_progress(&mut self, now: Time) -> Option<Time> {
        let progress = self.catch_up.as_mut()?;
        let before = std::mem::replace(&mut progress.acknowledged, self.acknowledged);
        if std::mem::take(&mut progress.has_link_progressed) || before < self.acknowledged {
            progress.progressed_at = now;
        }
        Some(progress.progressed_at)
    }
}

impl LeaderState {
    /// Handles a learner's report that it has stored the history up to `stored`.
    pub(super) fn handle_progress_report(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        stored: Zxid,
        out: &mut Vec<Output>,
    ) {
        let Some(learner) = self.learners.get_mut(&link) else { return };
        learner.catch_up.iter_mut().for_each(|progress| progress.reported = Some(stored));
        if learner.stage == LearnerStage::Installed && self.phase == LeaderPhase::Broadcast {
            self.activate_unless_lagging(state, link, out);
        }
    }

    /// Lets a learner that has acknowledged NEWLEADER serve, unless it reports a long backlog.
    pub(super) fn activate_unless_lagging(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        out: &mut Vec<Output>,
    ) {
        let Some(learner) = self.learners.get_mut(&link) else { return };
        // The start of an epoch is not an entry, so no learner reports it.
        let required = self.recent_commits.front().filter(|at| at.counter() > 0);
        let reported = learner.catch_up.as_ref().and_then(|progress| progress.reported);
        if reported.zip(required).is_none_or(|(has, needs)| has.max(learner.synced_upto) >= *needs)
        {
            learner.send_up_to_date(state, link, out);
        }
    }

    /// Remembers the commit point for `syncLimit`, while a learner is catching up.
    pub(super) fn sample_commit_point(&mut self, state: &CommonMemberState) {
        let is_waiting =
            |it: &LearnerConnection| it.receives_new_entries() && it.stage != LearnerStage::Active;
        if !self.is_established() || !self.learners.values().any(is_waiting) {
            return self.recent_commits.clear();
        }
        self.recent_commits.push_back(state.history.committed_zxid());
        if self.recent_commits.len() > 2 * state.limits.sync as usize {
            self.recent_commits.pop_front();
        }
    }

    /// Extends the synchronization phase after contact with a voter that is receiving the history.
    /// Without this, a quorum that needs a long transfer could never form.
    pub(super) fn extend_synchronization(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        now: Time,
    ) {
        let is_needed = |it: &LearnerConnection| {
            it.stage == LearnerStage::Synced && state.ensemble.is_voter(it.node)
        };
        if self.learners.get(&link).is_some_and(is_needed) {
            self.phase_deadline = self.phase_deadline.max(now + state.limits.init_time());
        }
    }
}
