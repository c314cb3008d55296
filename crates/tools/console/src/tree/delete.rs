//! Deletes a subtree in steps. It never deletes more znodes than the user has confirmed.

use super::listing::{BATCH_SIZE, WHOLE_MAX};
use crate::access::Caller;
use crate::api::access::{Failure, FailureKind};
use crate::api::tree::{DeleteProgress, DeleteSubtree};
use crate::failure::{Result, failure_at_path, invalid_request};
use quorate_client::subtree::{PathError, SubtreeDeleter};
use quorate_client::{Client, Error};
use std::time::{Duration, Instant};

pub(crate) async fn delete_subtree(
    caller: &Caller<'_>,
    DeleteSubtree { path, znodes }: DeleteSubtree,
) -> Result<DeleteProgress> {
    let on_server = caller.servers()?.connect.chroot.add(&path);
    if path == "/" || on_server == "/zookeeper" || on_server.starts_with("/zookeeper/") {
        return Err(invalid_request(format!(
            "{path} belongs to the ensemble, and cannot be deleted"
        )));
    }
    let client = caller.client().await?;
    let count = client.descendant_count(&path).await.map_err(failure_at_path(&path))? + 1;
    if count > znodes {
        let why = format!("{path} now has {count} znodes, not {znodes}; confirm again");
        return Err(FailureKind::Conflict.with_message(why));
    }
    let mut deleted = 0;
    match delete_for_a_step(&client, &path, znodes, &mut deleted).await {
        Ok(is_done) => Ok(DeleteProgress { deleted, is_done }),
        Err(failure) if deleted == 0 => Err(failure),
        Err(failure) => {
            let why = format!("{} ({deleted} znodes were deleted)", failure.message);
            Err(failure.kind.with_message(why))
        }
    }
}

/// Returns whether nothing remains.
async fn delete_for_a_step(
    client: &Client,
    top: &str,
    confirmed: u64,
    deleted: &mut u64,
) -> Result<bool> {
    let began = Instant::now();
    let mut deleter = SubtreeDeleter::new(client, top, Some(WHOLE_MAX)).await.map_err(failure)?;
    loop {
        let batch = deleter.next_batch(BATCH_SIZE).await.map_err(failure)?;
        if batch.is_empty() {
            return Ok(true);
        }
        if *deleted > 0 && began.elapsed() > STEP_TIME {
            return Ok(false);
        }
        if *deleted + batch.len() as u64 > confirmed {
            return Err(FailureKind::Conflict.with_message(GROWING));
        }
        let outcome = deleter.delete(batch).await;
        *deleted += outcome.deleted;
        if let Some(first) = outcome.failures.into_iter().next() {
            return Err(failure(first));
        }
    }
}

fn failure(PathError { path, error }: PathError) -> Failure {
    if matches!(error, Error::NotEmpty) {
        FailureKind::Conflict.with_message(GROWING)
    } else if matches!(error, Error::Unfit { .. }) {
        invalid_request(error.to_string())
    } else {
        failure_at_path(&path)(error)
    }
}

const GROWING: &str = "a client is creating znodes in the subtree";
const STEP_TIME: Duration = Duration::from_secs(2);
