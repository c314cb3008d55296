//! Translates operations on keys into reads, followed by writes that are applied atomically.

use crate::kv::draft::{PlanBuilder, PlannedChanges, PlanningError, ZnodeVersion};
use crate::kv::layout::ZnodeLayout;
use crate::kv::operation::{KeyValueEntry, Operation, OperationError};
use crate::kv::read_set::{ReadSet, RequiredRead};
use bytes::Bytes;

/// The writes that implement a list of operations, and the outcome of those operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnPlan {
    /// The writes to apply in one transaction, in this order. A rejected write means a conflict:
    /// read everything again and make a new plan.
    pub writes: Vec<PlannedWrite>,
    /// For a plan without writes: the znodes to validate after all reads. Each must still exist,
    /// and its last change must have the given zxid; `None` accepts any zxid. If the validation
    /// fails, a concurrent write has made the result inconsistent.
    pub preconditions: Vec<(String, Option<u64>)>,
    /// The directories that the writes need, each after its parent. If a write fails because a
    /// znode is missing, write [`ZnodeLayout::directory_marker`], create the missing directories,
    /// and read everything again.
    pub directories: Vec<String>,
    outcome: TxnOutcome,
}

/// One write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PlannedWrite {
    /// Creates a znode.
    Create(String, Bytes),
    /// Replaces a znode's data if it has this version. `None` matches any version.
    Set(String, Bytes, Option<i32>),
    /// Deletes a znode if it has this version. `None` matches any version.
    Delete(String, Option<i32>),
    /// Requires that a znode has this version. `None` matches any version.
    Check(String, Option<i32>),
}

/// The result of a list of operations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnOutcome {
    /// The keys that were read or written.
    pub entries: Vec<KeyValueEntry>,
    /// The key names, from operations that return only names.
    pub names: Vec<String>,
    /// The failed operations, each with its position. If there are any, no operation was applied.
    pub failures: Vec<(usize, OperationError)>,
    /// The index of the data read. Any later change has a higher index.
    pub index: u64,
}

impl ZnodeLayout {
    /// Plans operations that are applied atomically.
    ///
    /// # Errors
    /// The reads that must first be added to the view, in this order.
    pub fn plan_operations(
        &self,
        operations: &[Operation],
        read_set: &ReadSet,
    ) -> Result<TxnPlan, Vec<RequiredRead>> {
        let has_writes = operations.iter().any(Operation::is_write);
        let mut draft = PlanBuilder::new(self, read_set, has_writes);
        let mut outcome = TxnOutcome::default();
        for (place, operation) in operations.iter().enumerate() {
            match draft.apply(operation, &mut outcome.names) {
                Ok(entries) => outcome.entries.extend(entries),
                Err(PlanningError::NeedsReads) => {}
                Err(PlanningError::Failed(error)) => outcome.failures.push((place, error)),
            }
        }
        let has_failed = !outcome.failures.is_empty();
        let (changes, index) = draft.finish(has_failed)?;
        outcome.index = index;
        if has_failed {
            outcome.entries.clear();
        }
        let mut plan = TxnPlan {
            writes: Vec::new(),
            preconditions: Vec::new(),
            directories: changes.directories.iter().cloned().collect(),
            outcome,
        };
        // The read of a single key is atomic by itself, so it needs no validation.
        let is_one_read = operations.len() == 1 && !operations[0].reads_many_keys();
        if !changes.writes.is_empty() {
            plan.writes = guarded_writes(changes);
        } else if !is_one_read {
            plan.preconditions = changes.preconditions.into_iter().map(with_last_change).collect();
        }
        Ok(plan)
    }
}

/// The whole transaction for these changes.
fn guarded_writes(changes: PlannedChanges) -> Vec<PlannedWrite> {
    let touched = changes.deletion_markers.into_iter().chain(changes.directories);
    let count = changes.preconditions.len() + changes.writes.len() + touched.size_hint().0;
    let mut writes = Vec::with_capacity(count);
    // Put the checks before the writes. A check that came after a write would see the effect of
    // that write.
    for (path, state) in changes.preconditions {
        writes.push(PlannedWrite::Check(path, state.map(|state| state.version)));
    }
    writes.extend(changes.writes);
    // Their new versions make the plans of other agents fail, if those depend on the changed keys.
    for path in touched {
        writes.push(PlannedWrite::Set(path, Bytes::new(), None));
    }
    writes
}

/// A precondition in the form of [`TxnPlan::preconditions`].
fn with_last_change((path, state): (String, Option<ZnodeVersion>)) -> (String, Option<u64>) {
    (path, state.map(|state| state.modified))
}

impl TxnOutcome {
    /// Whether an operation has failed because of an unfinished restore.
    #[must_use]
    pub fn is_half_restored(&self) -> bool {
        self.failures.iter().any(|(_, error)| *error == OperationError::HalfRestored)
    }
}

impl TxnPlan {
    /// The outcome, given the zxid of the transaction that applied the writes.
    #[must_use]
    pub fn committed_outcome(self, transaction: u64) -> TxnOutcome {
        let mut outcome = self.outcome;
        let indexes = outcome.entries.iter_mut();
        for index in indexes.flat_map(|entry| [&mut entry.created, &mut entry.modified]) {
            if *index == PENDING_INDEX {
                *index = transaction;
            }
        }
        outcome
    }
}

/// A placeholder for the index of the plan's own writes, which is not known until they commit.
pub(crate) const PENDING_INDEX: u64 = u64::MAX;
