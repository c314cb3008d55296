//! Keeps an ensemble that was started from one survivor apart from the members that it has lost.
//!
//! Those members may hold the only copy of acknowledged writes, which a synchronization would
//! overwrite. The new identity does not protect them if they have no confirmed identity of their
//! own. But a recovery skips many epochs, so the epoch shows on which side of it a history is.

use crate::core::CommonMemberState;
use crate::state::PeerHistoryReport;
use trace::{KEEP_DATA, Refusal, RefusalReason};

impl CommonMemberState {
    /// Checks that no recovery separates this member's history from a peer's.
    ///
    /// # Errors
    /// The reason to log if one does.
    pub(crate) fn check_forced_recovery(&self, peer: &PeerHistoryReport) -> Result<(), Refusal> {
        // A new member stores the identity and the history before the epoch, and may crash between.
        if self.has_identity(peer.identity) {
            return Ok(());
        }
        let precedes = |epoch, recovery| (1..recovery).contains(&epoch);
        let peer_recovery = peer.state.as_ref().map_or(0, |state| state.recovery_epoch);
        let outdated = if peer.has_entries && precedes(peer.epoch, self.founding.recovery_epoch) {
            "the peer"
        } else if self.has_entries() && precedes(self.current_epoch, peer_recovery) {
            "this member"
        } else {
            return Ok(());
        };
        Err(RefusalReason::BeforeRecovery.with_text(format!(
            "{outdated} has data from before the ensemble was recovered or restored, which may be \
             the only copy of some writes. {KEEP_DATA}"
        )))
    }

    /// Whether a leader's epoch suggests a recovery that the leader does not report, as after a
    /// migration or a rollback. Many elections have the same effect, so this is no reason to refuse.
    /// An equal identity proves nothing, because a leader without one adopts that of a learner.
    pub(crate) fn may_have_missed_recovery(&self, epoch: i64) -> bool {
        self.current_epoch > 0 && epoch - self.current_epoch >= EPOCH_GAP_MIN
    }
}

/// The number of epochs that a recovery skips. It exceeds any plausible number of leader changes
/// that happened in the old ensemble while the survivor was absent.
pub const RECOVERY_EPOCHS_SKIPPED: u64 = 1000;
/// Half of the epochs that a recovery skips, because the old ensemble may have used some of them.
const EPOCH_GAP_MIN: i64 = RECOVERY_EPOCHS_SKIPPED.cast_signed() / 2;
