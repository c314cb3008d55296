//! How a learner gets through a long synchronization: it reports its progress, and logs the entries
//! that the leader has committed since NEWLEADER as they arrive. See [`crate::leader::catch_up`].

use super::{JoinStage, LearnerState};
use crate::core::CommonMemberState;
use base::{Lsn, Time, Zxid};
use broadcast::Output;
use wire::quorum::{PacketKind, is_reconfig, put_packet};

impl LearnerState {
    /// Sends a progress report, if one is due.
    pub(super) fn report_progress(
        &mut self,
        state: &CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if self.report_at.take_if(|at| *at <= now).is_none() || self.lost.is_some() {
            return;
        }
        self.report_at = Some(now + state.limits.tick / 2);
        let stored = match self.stage {
            // The rest of the backlog would pile up in memory, so this member needs UPTODATE now.
            JoinStage::Installed if self.queue.first_committed().is_some() => Zxid(i64::MAX),
            JoinStage::Installed => state.history.durable_zxid(),
            JoinStage::Dialling
            | JoinStage::Pausing(_)
            | JoinStage::Registered
            | JoinStage::Promised
            | JoinStage::Syncing
            | JoinStage::Fetching
            | JoinStage::Storing
            | JoinStage::Resetting
            | JoinStage::Active => Zxid::ZERO,
        };
        let mut frame = Vec::new();
        put_packet(&mut frame, PacketKind::UpToDate, stored.0, None);
        self.send_frame(frame, Lsn::ZERO, out);
    }

    /// Logs and delivers the queued entries that are committed, so that a long backlog takes no
    /// memory. A commit in the leader's own epoch shows that it is established, and so that its
    /// whole history is committed. A reconfiguration may change this member's role, and waits for
    /// UPTODATE.
    pub(super) fn apply_backlog(&mut self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        while let Some((at, item)) = self.queue.first_committed()
            && i64::from(at.epoch()) == self.epoch
            && !is_reconfig(item)
            && !self.has_unsettled_configuration(state)
            && let Some((at, item)) = self.queue.pop_committed()
        {
            state.append_entry(at, item, None, out);
            state.history.commit(at, out);
        }
    }

    /// Whether UPTODATE has to search the uncommitted entries for the configuration, because the
    /// one in NEWLEADER is only proposed.
    fn has_unsettled_configuration(&self, state: &CommonMemberState) -> bool {
        let committed = self.committed_zxid(state).0;
        self.configuration.as_ref().is_some_and(|named| named.version() > committed)
    }
}
