//! Makes the changes of a restore: the keys, the external records, and last the ACLs, which may
//! revoke the caller's token.
//!
//! Each attempt writes what differs from the snapshot, so another attempt finishes an interrupted
//! one. A client's write to a key stays if the restore has already passed that key.

use super::saved_state::{Differences, SavedState};
use super::{SnapshotError, SnapshotTask, external};
use crate::store::ensemble::{EnsembleError, RestoreSession};
use consul::kv::{RestoreProgress, RestoreStep, SnapshotOrigin};
use std::io;
use std::sync::Arc;
use web::run_blocking;

struct Restore<'a> {
    task: &'a SnapshotTask,
    saved: Arc<SavedState>,
    session: RestoreSession,
    has_changed: bool,
}

pub(super) async fn run(task: &SnapshotTask, saved: Arc<SavedState>) -> Result<(), SnapshotError> {
    let (ensemble, index) = (task.member.ensemble(), saved.head.index);
    let session = ensemble.begin_restore().await?;
    tracing::warn!(index, "an operator is restoring a snapshot");
    let mut restore = Restore { task, saved, session, has_changed: false };
    let result = restore.attempt_until_done().await;
    restore.session.close().await;
    let Err(error) = result else {
        tracing::warn!(index, "the snapshot is restored");
        return Ok(());
    };
    let cause = String::from_utf8_lossy(&error.to_response(ensemble).body).into_owned();
    let text = if restore.has_changed {
        format!("the restore is incomplete, so run it again: {cause}")
    } else {
        format!("nothing was restored: {cause}")
    };
    tracing::error!(index, "{text}");
    Err(SnapshotError::Failed(text))
}

impl Restore<'_> {
    /// Rides out a change of the leader.
    async fn attempt_until_done(&mut self) -> Result<(), SnapshotError> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            self.session.catch_up().await?;
            match self.attempt().await {
                Err(SnapshotError::Ensemble(EnsembleError::Client(error)))
                    if attempts < ATTEMPTS_MAX
                        && (error.is_retryable() || error.outcome_unknown()) =>
                {
                    tracing::info!(%error, "the restore compares the state with the snapshot again");
                }
                done => return done,
            }
        }
    }

    async fn attempt(&mut self) -> Result<(), SnapshotError> {
        let Differences { current, keys, .. } = self.compare().await?;
        self.has_changed = true;
        self.session.create_marker().await?;
        let is_same = current.store_id == self.saved.store_id;
        let origin = if is_same { SnapshotOrigin::SameStore } else { SnapshotOrigin::OtherStore };
        let offset = current.index_offset.for_restore(current.zxid, self.saved.head.index, origin);
        if offset != current.index_offset {
            self.session.raise_index_offset(offset).await?;
        }
        let keys: Vec<(String, usize)> = keys.into_iter().collect();
        self.write_keys(&keys, &current.progress.unwrap_or_default()).await?;
        external::restore(self.task.host(), &self.saved.head.external).await?;
        self.write_acls().await?;
        Ok(self.session.delete_marker().await?)
    }

    async fn compare(&self) -> Result<Differences, SnapshotError> {
        let (saved, files) = (Arc::clone(&self.saved), self.task.files.clone());
        run_blocking(move || {
            let differences = saved.compare(&files)?;
            if !files.backups.has_room(differences.added_znodes, differences.added_bytes) {
                let why = "the snapshot's keys do not fit: raise the memory limit of the servers";
                return Err(SnapshotError::Failed(why.to_owned()));
            }
            Ok(differences)
        })
        .await
    }

    /// `found` is the progress that an interrupted restore has left.
    async fn write_keys(
        &self,
        mut keys: &[(String, usize)],
        found: &RestoreProgress,
    ) -> Result<(), SnapshotError> {
        let mut count_max = STEP_KEYS_MAX;
        while !keys.is_empty() {
            let (now, later) = keys.split_at(step_length(keys, count_max));
            let next = later.first().map(|(key, _)| key.as_str());
            let progress = found.between(&now[now.len() - 1].0, next);
            match self.session.write_keys(self.read_step(now, progress).await?).await {
                Ok(()) => {
                    keys = later;
                    count_max = STEP_KEYS_MAX.min(2 * count_max);
                }
                // A smaller step conflicts with fewer clients, who may also have enlarged its keys.
                Err(
                    EnsembleError::Busy
                    | EnsembleError::TooLarge(_)
                    | EnsembleError::TooMuch(_)
                    | EnsembleError::NoMemory,
                ) if now.len() > 1 => count_max = now.len() / 2,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn read_step(
        &self,
        keys: &[(String, usize)],
        progress: RestoreProgress,
    ) -> io::Result<RestoreStep> {
        let (saved, names) = (Arc::clone(&self.saved), keys.to_vec());
        run_blocking(move || {
            let mut keys = Vec::new();
            for (key, _) in names {
                let data = saved.read_key(&key)?;
                keys.push((key, data));
            }
            Ok(RestoreStep { keys, progress })
        })
        .await
    }

    async fn write_acls(&self) -> Result<(), SnapshotError> {
        self.session.write_acls(&self.saved.acls, self.task.caller).await?;
        self.task.host().save_acl_copy().await;
        Ok(())
    }
}

/// How many of these keys the next step writes: at least one.
fn step_length(keys: &[(String, usize)], count_max: usize) -> usize {
    let mut bytes = 0;
    for (count, (_, size)) in keys.iter().enumerate() {
        bytes += size;
        if count == count_max || (count > 0 && bytes > STEP_MAX_BYTES) {
            return count;
        }
    }
    keys.len()
}

/// How often the connection may be lost during one restore.
const ATTEMPTS_MAX: usize = 5;
/// Other clients wait while the servers apply a step.
const STEP_KEYS_MAX: usize = 256;
/// Half of what one write to the ensemble may have.
const STEP_MAX_BYTES: usize = 500_000;

#[cfg(test)]
mod tests {
    use super::{STEP_MAX_BYTES, step_length};

    #[test]
    fn a_step_has_at_least_one_key_and_stays_within_both_limits() {
        let length = |sizes: &[usize], count_max| {
            let keys: Vec<_> = sizes.iter().map(|size| (String::new(), *size)).collect();
            step_length(&keys, count_max)
        };
        assert_eq!(length(&[1, 1, 1], 9), 3);
        assert_eq!(length(&[1, 1, 1], 2), 2);
        assert_eq!(length(&[1, STEP_MAX_BYTES - 1, 1], 9), 2);
        assert_eq!(length(&[STEP_MAX_BYTES + 1, 1], 9), 1);
    }
}
