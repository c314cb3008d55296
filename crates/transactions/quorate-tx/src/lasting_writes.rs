//! Work that a rollback does not undo: writes to non-transactional tables, and writes after the
//! program has ended a branch's transaction. Each branch keeps the error that reports such work,
//! until the transaction returns it in place of a plain rollback.

use crate::Error;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The error of one branch. A task that is still rolling the branch back holds the lock.
pub(crate) type SharedLastingWrites = Arc<Mutex<LastingWrites>>;

#[derive(Debug, Default)]
pub(crate) struct LastingWrites(pub(crate) Option<Error>);

impl Drop for LastingWrites {
    /// A program that drops its transaction can be told only through the log.
    fn drop(&mut self) {
        if let Some(error) = &self.0 {
            tracing::error!(%error, "a transaction may have taken effect in part");
        }
    }
}

/// Takes the first error of the branches. The others are logged.
pub(crate) async fn take_error(branches: &[SharedLastingWrites]) -> Option<Error> {
    for branch in branches {
        if let Ok(mut lasting_writes) = tokio::time::timeout(ROLLBACK_WAIT_MAX, branch.lock()).await
            && let Some(error) = lasting_writes.0.take()
        {
            return Some(error);
        }
    }
    None
}

/// A rollback queues behind a cancelled statement, which may run for any time.
const ROLLBACK_WAIT_MAX: Duration = Duration::from_secs(1);
