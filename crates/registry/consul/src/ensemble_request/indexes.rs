//! Translates between the indexes that clients see and the zxids that tasks use.

use super::{EnsembleAction, EnsembleRequest};
use crate::kv::{IndexOffset, Operation, TxnOutcome};

impl EnsembleRequest {
    /// The parsed request for a store with this offset. Its task has zxids in place of indexes, and
    /// its responses turn zxids into indexes.
    #[must_use]
    pub fn with_index_offset(&self, offset: IndexOffset) -> EnsembleRequest {
        let mut request = EnsembleRequest { index_offset: offset, ..self.clone() };
        if let Some(wait) = &mut request.wait {
            wait.index = offset.zxid(wait.index).unwrap_or(0);
        }
        if let EnsembleAction::Operations(operations) = &mut request.task {
            for index in operations.iter_mut().filter_map(required_index) {
                *index = offset.zxid(*index).unwrap_or(NO_ZXID);
            }
        }
        request
    }

    /// Whether the request waits for a change and writes nothing, so that the host may start it
    /// anew.
    #[must_use]
    pub fn is_blocking_read(&self) -> bool {
        let is_read = match &self.task {
            EnsembleAction::Operations(operations) => !operations.iter().any(Operation::is_write),
            EnsembleAction::Sessions(_) => true,
            EnsembleAction::CreateSession(_)
            | EnsembleAction::EndSession(_)
            | EnsembleAction::RenewSession(_) => false,
        };
        is_read && self.wait.is_some()
    }

    pub(super) fn add_index_offset(&self, outcome: &mut TxnOutcome) {
        outcome.index = self.index_offset.index(outcome.index);
        for entry in &mut outcome.entries {
            entry.created = self.index_offset.index(entry.created);
            entry.modified = self.index_offset.index(entry.modified);
        }
    }
}

/// The modify index that an operation compares with its key's.
fn required_index(operation: &mut Operation) -> Option<&mut u64> {
    if let Operation::Set { index, .. } | Operation::Delete { index, .. } = operation {
        return index.as_mut();
    }
    if let Operation::CheckIndex(_, index) = operation { Some(index) } else { None }
}

/// Zxids are signed, so no key has this one.
const NO_ZXID: u64 = 1 << 63;
