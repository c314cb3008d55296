//! Decides whether the ensemble has everything that a process has written to it.
//!
//! A missing commit record means abort only in an unbroken history. `quorate recover` lists the
//! epochs whose writes it may have lost ([`LostEpochs`]). A copy of an older disk lists nothing, so
//! each branch carries a [`LeaseClaim`] in its name, which only an unbroken history can confirm.
//!
//! Invariant: a claim names only acknowledged writes, so an unbroken history never looks broken.

use atomic_commit::sweep::GlobalTransactionId;
use tx_layout::LostEpochs;

/// What a branch or a process knows that the ensemble has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LeaseClaim {
    /// A transaction of the lease.
    pub(crate) id: GlobalTransactionId,
    /// The version of the lease's [`LeaseTrace`]. `None` if its process leaves no trace.
    pub(crate) heartbeat: Option<u32>,
}

/// What the ensemble stores of a lease, also after its process has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaseTrace {
    pub(crate) first_number: u64,
    pub(crate) heartbeat: u32,
}

/// How the ensemble's history relates to a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Continuity {
    /// Nothing contradicts the claim.
    Unbroken,
    /// Its epoch is among the [`LostEpochs`].
    KnownLoss,
    /// The ensemble has gone back to an earlier state, and has not recorded that yet.
    NewLoss,
}

impl LeaseClaim {
    /// `next_epoch` is the lowest that the ensemble has not assigned, and `trace` is that of the
    /// claim's epoch. Both must have been read after the claim was made.
    pub(crate) fn check(
        self,
        lost: &LostEpochs,
        next_epoch: u64,
        trace: Option<LeaseTrace>,
    ) -> Continuity {
        let epoch = self.id.epoch;
        if lost.contains(epoch) {
            return Continuity::KnownLoss;
        }
        let is_contradicted = match trace {
            Some(trace) => !trace.confirms(self),
            None if epoch >= next_epoch => true,
            // A process that leaves no trace has got this epoch a second time.
            None => self.heartbeat.is_some() && !may_delete_trace(epoch, next_epoch),
        };
        if is_contradicted { Continuity::NewLoss } else { Continuity::Unbroken }
    }
}

impl LeaseTrace {
    fn confirms(self, claim: LeaseClaim) -> bool {
        // First numbers are random, so a distant number belongs to another lease of this epoch.
        let offset = claim.id.number.checked_sub(self.first_number);
        offset.is_some_and(|offset| offset < TRANSACTIONS_PER_LEASE_MAX)
            && claim.heartbeat.is_none_or(|heartbeat| heartbeat <= self.heartbeat)
    }
}

/// Whether an epoch is so old that a missing trace proves nothing.
pub(crate) fn may_delete_trace(epoch: u64, next_epoch: u64) -> bool {
    epoch < next_epoch.saturating_sub(TRACED_EPOCHS_MIN)
}

/// Three years at 10,000 transactions per second, and a thousandth of the range of first numbers.
const TRANSACTIONS_PER_LEASE_MAX: u64 = 1_000_000_000_000;
/// The traces of this many of the newest epochs are never deleted.
const TRACED_EPOCHS_MIN: u64 = 1_000;

#[cfg(test)]
mod tests {
    use super::Continuity::{KnownLoss, NewLoss, Unbroken};
    use super::{LeaseClaim, LeaseTrace, LostEpochs};
    use atomic_commit::sweep::GlobalTransactionId;

    #[test]
    fn a_claim_shows_a_loss_only_if_the_ensemble_never_acknowledged_it() {
        const FIRST: u64 = 5_000_000_000_001;
        let lost = LostEpochs::parse(b"3..4 9000..9500").expect("they are ranges");
        let trace = Some(LeaseTrace { first_number: FIRST, heartbeat: 7 });
        for (case, epoch, number, heartbeat, trace, expected) in [
            ("the last heartbeat", 1_999, FIRST + 9, Some(7), trace, Unbroken),
            ("a later heartbeat", 1_999, FIRST + 9, Some(8), trace, NewLoss),
            ("a lower first number", 1_999, FIRST - 1, Some(0), trace, NewLoss),
            ("a higher first number", 1_999, FIRST * 2, None, trace, NewLoss),
            ("an epoch that was never assigned", 2_000, FIRST, None, None, NewLoss),
            ("an epoch that a command got again", 1_000, FIRST, Some(0), None, NewLoss),
            ("a deleted trace", 999, FIRST, Some(0), None, Unbroken),
            ("a process without a trace", 1_999, FIRST, None, None, Unbroken),
            ("a listed epoch", 3, FIRST, Some(7), trace, KnownLoss),
            ("a listed range", 9_499, FIRST, None, None, KnownLoss),
        ] {
            let claim = LeaseClaim { id: GlobalTransactionId { epoch, number }, heartbeat };
            assert_eq!(claim.check(&lost, 2_000, trace), expected, "{case}");
        }
    }
}
