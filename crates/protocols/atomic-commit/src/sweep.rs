//! Recovery of the branches and records that processes have left behind.
//!
//! Any process may sweep, and several may do so concurrently: all reach the same outcome. A sweep
//! must perform these steps in this order:
//! 1. Read the ensemble, into an [`EnsembleSnapshot`] that contains everything recorded before the
//!    sweep began.
//! 2. Then list the prepared branches of each database: [`PreparedByDatabase`].
//! 3. Then check which transactions are still in progress in this process, and make the
//!    [`plan_sweep`].
//!
//! If the steps ran in another order, a branch that was prepared during the sweep could be mistaken
//! for a committed branch. An active transaction of this process could also be mistaken for an
//! abandoned one.

use crate::contract::Outcome;
use crate::manager::BranchIndex;
use std::collections::{BTreeMap, BTreeSet};

/// A transaction id: the process that began the transaction, and its number in that process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GlobalTransactionId {
    /// Identifies a session with the ensemble. A later session has a higher epoch.
    pub epoch: u64,
    /// The sequence number of the transaction within the epoch.
    pub number: u64,
}

/// The state of the ensemble, as a sweep reads it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnsembleSnapshot<D> {
    /// The epochs of live sessions, which may still record a commit.
    pub living: BTreeSet<u64>,
    /// The lowest epoch that has not been assigned yet.
    pub next_epoch: u64,
    /// The recorded outcomes.
    pub records: BTreeMap<GlobalTransactionId, TxOutcomeRecord<D>>,
}

/// The record of one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxOutcomeRecord<D> {
    /// The outcome of the transaction.
    pub outcome: Outcome,
    /// The branches that have written, each with its database.
    pub branches: Vec<(BranchIndex, D)>,
}

/// The prepared branches of each database that has responded.
pub type PreparedByDatabase<D> = BTreeMap<D, BTreeSet<(GlobalTransactionId, BranchIndex)>>;

/// One action of a sweep.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SweepAction<D> {
    /// Commit this branch, or roll it back.
    Finish(D, GlobalTransactionId, BranchIndex, Outcome),
    /// The outcome of this branch is unknown, because the ensemble was wiped or restored to an
    /// older state. If the next sweep finds the branch again, an operator has to decide the
    /// outcome.
    Ask(D, GlobalTransactionId, BranchIndex),
    /// Delete this record: all branches have finished.
    Forget(GlobalTransactionId),
}

/// Computes the actions of a sweep.
///
/// `is_under_way` returns whether this process is still working on a transaction. `mine` holds all
/// epochs of this process, including the current one. Only this process knows whether a transaction
/// of those epochs is abandoned.
pub fn plan_sweep<D: Ord + Clone>(
    snapshot: &EnsembleSnapshot<D>,
    listed: &PreparedByDatabase<D>,
    mine: &BTreeSet<u64>,
    is_under_way: impl Fn(GlobalTransactionId) -> bool,
) -> Vec<SweepAction<D>> {
    // Leave the transactions of other live processes alone: those processes finish them.
    let is_others =
        |id: GlobalTransactionId| snapshot.living.contains(&id.epoch) && !mine.contains(&id.epoch);
    let mut actions = Vec::new();
    for (database, branches) in listed {
        for (id, branch) in branches.iter().copied().filter(|(id, _)| !is_under_way(*id)) {
            let record = snapshot.records.get(&id).map(|record| record.outcome);
            let outcome = match record {
                Some(outcome) => outcome,
                None if is_others(id) => continue,
                None if id.epoch >= snapshot.next_epoch => {
                    actions.push(SweepAction::Ask(database.clone(), id, branch));
                    continue;
                }
                // The process that began the transaction has not recorded a commit, and can no
                // longer record one.
                None => Outcome::Abort,
            };
            actions.push(SweepAction::Finish(database.clone(), id, branch, outcome));
        }
    }
    for (id, record) in &snapshot.records {
        if !is_others(*id) && !is_under_way(*id) && can_delete_record(*id, record, listed) {
            actions.push(SweepAction::Forget(*id));
        }
    }
    actions
}

/// Whether the record may be deleted. An abort record can always be deleted. A commit record can be
/// deleted once all its databases have responded, and none of them still lists a branch of the
/// transaction.
fn can_delete_record<D: Ord>(
    id: GlobalTransactionId,
    record: &TxOutcomeRecord<D>,
    listed: &PreparedByDatabase<D>,
) -> bool {
    record.outcome == Outcome::Abort
        || record.branches.iter().all(|(branch, database)| {
            listed.get(database).is_some_and(|branches| !branches.contains(&(id, *branch)))
        })
}
