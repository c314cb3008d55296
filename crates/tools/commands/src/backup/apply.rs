//! Executes a restore plan, with many changes per request and several requests in flight.
//!
//! Each request is atomic. Every change is conditional on the version that the node had when the
//! plan was made. So if another client modifies a node concurrently, its change is never silently
//! overwritten. After a conflict or a connection loss, the ensemble's subtree is compared with the
//! backup again, just as after an interrupted restore.

use crate::connect::error_with_path;
use anyhow::Result;
use indicatif::ProgressBar;
use quorate_client::{
    Bytes, Client, CreatedZnode, Error, OpResult, ResponseFuture, Stat, Transaction, ZnodeMode,
};
use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;
use tree::reconcile::{ReconcileOp, batch_len, request_size};
use wire::{ErrorCode, ZnodeLifetime};

/// The maximum number of changes and of bytes in one request. Servers accept 1 MiB by default.
const BATCH_STEPS_MAX: usize = 1000;
const BATCH_SIZE_MAX: usize = 512 << 10;
/// The default of `jute.maxbuffer`.
const FRAME_SIZE_MAX: usize = 0xf_ffff;
/// The maximum number of requests in flight.
const IN_FLIGHT_MAX: usize = 8;

/// The result of executing a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RestoreAttemptOutcome {
    /// All steps were applied.
    Done,
    /// The tree changed concurrently, or the outcome of a request is unknown: the caller must
    /// compare again.
    CompareAgain,
}

/// The servers have refused a step because the tree, or a quota, is full.
#[derive(Debug)]
pub(crate) struct NoRoom;

impl fmt::Display for NoRoom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the ensemble has no room")
    }
}

enum InFlightWrite<'a> {
    Batch(&'a [ReconcileOp], ResponseFuture<Vec<OpResult>>),
    Single(&'a ReconcileOp, ResponseFuture<Stat>),
    /// A create without data, and the write of that data.
    Split(&'a ReconcileOp, ResponseFuture<CreatedZnode>, ResponseFuture<Stat>),
}

/// Applies all steps in order.
///
/// # Errors
/// If the servers reject a step. The error names the node.
pub(crate) async fn apply_plan(
    client: &Client,
    ops: &[ReconcileOp],
    progress: &ProgressBar,
) -> Result<RestoreAttemptOutcome> {
    let (mut write, mut rest) = (VecDeque::new(), ops);
    loop {
        while write.len() < IN_FLIGHT_MAX && !rest.is_empty() {
            let (batch, later) = rest.split_at(batch_len(rest, BATCH_STEPS_MAX, BATCH_SIZE_MAX));
            write.push_back(send_batch(client, batch));
            rest = later;
        }
        let (count, outcome) = match write.pop_front() {
            None => return Ok(RestoreAttemptOutcome::Done),
            Some(InFlightWrite::Batch(batch, future)) => (
                batch.len(),
                future.await.map(drop).map_err(|error| find_failed_step(error, batch)),
            ),
            Some(InFlightWrite::Split(op, create, set)) => {
                let created = create.await.map(drop);
                (1, created.and(set.await.map(drop)).map_err(|error| (error, op)))
            }
            Some(InFlightWrite::Single(op, future)) => {
                (1, future.await.map(drop).map_err(|error| (error, op)))
            }
        };
        match outcome {
            Ok(()) => progress.inc(count as u64),
            Err((error, _)) if is_transient(&error) => {
                return Ok(RestoreAttemptOutcome::CompareAgain);
            }
            Err((error @ Error::Refused(ErrorCode::QuotaExceeded), op)) => {
                return Err(error_with_path(error, op.path()).context(NoRoom));
            }
            Err((error, op)) => return Err(error_with_path(error, op.path())),
        }
    }
}

/// Converts a node type to the client's create mode.
fn create_mode(kind: ZnodeLifetime) -> ZnodeMode {
    match kind {
        ZnodeLifetime::Container => ZnodeMode::Container,
        ZnodeLifetime::Ttl(ms) => ZnodeMode::PersistentWithTtl(Duration::from_millis(
            u64::try_from(ms).unwrap_or(1).max(1),
        )),
        ZnodeLifetime::Persistent | ZnodeLifetime::Ephemeral(_) => ZnodeMode::Persistent,
    }
}

fn send_batch<'a>(client: &Client, batch: &'a [ReconcileOp]) -> InFlightWrite<'a> {
    if let [op @ ReconcileOp::SetAcl { path, acl, version }] = batch {
        return InFlightWrite::Single(op, client.set_acl(path, acl.clone(), Some(*version)));
    }
    // The largest data that a server accepts fits only a plain setData, without an ACL or a multi.
    if let [op] = batch
        && request_size(op) > FRAME_SIZE_MAX
    {
        if let ReconcileOp::Set { path, data: Some(data), version } = op {
            return InFlightWrite::Single(op, client.set(path, data.clone(), Some(*version)));
        }
        if let ReconcileOp::Create { path, data: Some(data), acl, kind } = op
            && data.len() < FRAME_SIZE_MAX
        {
            let create =
                client.create(path, Bytes::new()).mode(create_mode(*kind)).acl(acl.clone());
            return InFlightWrite::Split(
                op,
                create.send(),
                client.set(path, data.clone(), Some(0)),
            );
        }
    }
    let mut transaction = Transaction::new();
    for op in batch {
        transaction = match op {
            ReconcileOp::Create { path, data, acl, kind } => {
                let bytes = data.clone().unwrap_or_default();
                let with =
                    transaction.create_with_acl(path, bytes, create_mode(*kind), acl.clone());
                if data.is_none() { with.null_data() } else { with }
            }
            ReconcileOp::Set { path, data, version } => {
                let with = transaction.set(path, data.clone().unwrap_or_default(), Some(*version));
                if data.is_none() { with.null_data() } else { with }
            }
            ReconcileOp::Delete { path, version } => transaction.delete(path, Some(*version)),
            ReconcileOp::SetAcl { .. } => unreachable!("a batch has none"),
        };
    }
    InFlightWrite::Batch(batch, client.multi(transaction))
}

/// Finds the step of a batch that caused an error, and the underlying error.
fn find_failed_step(error: Error, batch: &[ReconcileOp]) -> (Error, &ReconcileOp) {
    let Error::Transaction { index, error } = error else { return (error, &batch[0]) };
    (*error, batch.get(index).unwrap_or(&batch[0]))
}

/// Whether the error is transient, so that comparing again may resolve it.
fn is_transient(error: &Error) -> bool {
    let has_changed =
        matches!(error, Error::NodeExists | Error::NoNode | Error::BadVersion | Error::NotEmpty);
    has_changed || error.outcome_unknown() || error.is_retryable()
}
