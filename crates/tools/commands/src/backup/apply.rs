//! Carries out a plan: many changes in one request, several requests on their way at a time.
//!
//! A request is done as a whole or not at all. Everything names the version that was compared, so a
//! node that somebody else changes meanwhile is never overwritten unseen. When something is in the
//! way, or a connection is lost, the subtrees are compared again, as they are after an
//! interruption.

use crate::backup::progress::Progress;
use crate::connect::about;
use anyhow::Result;
use quorate_client::{Call, Client, Error, Mode, OpResult, Stat, Transaction};
use std::collections::VecDeque;
use std::time::Duration;
use tree::reconcile::{Step, batch_len};
use wire::OwnerKind;

/// How many changes one request has at most, and how many bytes: servers accept 1 MiB by default.
const BATCH_STEPS_MAX: usize = 1000;
const BATCH_SIZE_MAX: usize = 512 << 10;
/// How many requests are on their way at a time.
const WINDOW: usize = 8;

/// How a plan ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// Everything was done.
    Done,
    /// Something has changed meanwhile, or the outcome of a request is unknown: compare again.
    Again,
}

enum Sent<'a> {
    Batch(&'a [Step], Call<Vec<OpResult>>),
    List(&'a Step, Call<Stat>),
}

/// Does all steps, in their order.
///
/// # Errors
/// What the servers refuse, with the node.
pub(crate) async fn apply(client: &Client, steps: &[Step], progress: &Progress) -> Result<Outcome> {
    let (mut sent, mut rest) = (VecDeque::new(), steps);
    loop {
        while sent.len() < WINDOW && !rest.is_empty() {
            let (batch, later) = rest.split_at(batch_len(rest, BATCH_STEPS_MAX, BATCH_SIZE_MAX));
            sent.push_back(send(client, batch));
            rest = later;
        }
        let (count, outcome) = match sent.pop_front() {
            None => return Ok(Outcome::Done),
            Some(Sent::Batch(batch, call)) => {
                (batch.len(), call.await.map(drop).map_err(|error| blame(error, batch)))
            }
            Some(Sent::List(step, call)) => {
                (1, call.await.map(drop).map_err(|error| (error, step)))
            }
        };
        match outcome {
            Ok(()) => progress.add(count as u64),
            Err((error, _)) if is_passing(&error) => return Ok(Outcome::Again),
            Err((error, step)) => return Err(about(error, step.path())),
        }
    }
}

/// The kind of node, as the client names it.
fn mode(kind: OwnerKind) -> Mode {
    match kind {
        OwnerKind::Container => Mode::Container,
        OwnerKind::Ttl(ms) => {
            Mode::PersistentWithTtl(Duration::from_millis(u64::try_from(ms).unwrap_or(1).max(1)))
        }
        OwnerKind::Persistent | OwnerKind::Ephemeral(_) => Mode::Persistent,
    }
}

fn send<'a>(client: &Client, batch: &'a [Step]) -> Sent<'a> {
    if let [step @ Step::SetAcl { path, acl, version }] = batch {
        return Sent::List(step, client.set_acl(path, acl.clone(), Some(*version)));
    }
    let mut transaction = Transaction::new();
    for step in batch {
        transaction = match step {
            Step::Create { path, data, acl, kind } => {
                let bytes = data.clone().unwrap_or_default();
                let with = transaction.create_with_acl(path, bytes, mode(*kind), acl.clone());
                if data.is_none() { with.null_data() } else { with }
            }
            Step::Set { path, data, version } => {
                let with = transaction.set(path, data.clone().unwrap_or_default(), Some(*version));
                if data.is_none() { with.null_data() } else { with }
            }
            Step::Delete { path, version } => transaction.delete(path, Some(*version)),
            Step::SetAcl { .. } => unreachable!("a batch has none"),
        };
    }
    Sent::Batch(batch, client.multi(transaction))
}

/// The step of a batch that an error is about, and what is wrong with it.
fn blame(error: Error, batch: &[Step]) -> (Error, &Step) {
    let Error::Transaction { index, error } = error else { return (error, &batch[0]) };
    (*error, batch.get(index).unwrap_or(&batch[0]))
}

/// Whether the next comparison may find that all is well.
fn is_passing(error: &Error) -> bool {
    let has_changed =
        matches!(error, Error::NodeExists | Error::NoNode | Error::BadVersion | Error::NotEmpty);
    has_changed || error.outcome_unknown() || error.is_retryable()
}
