//! Advances the counters from which sequential nodes get their names.
//!
//! The counter of a restored parent reflects only the children that the restore has created, so it
//! can be lower than the numbers in their names. New children would then sort before the restored
//! ones. Also, a create would fail with `NodeExists` when the counter reaches the number of a
//! restored child. No request can set a counter, so each increment is made by creating and deleting
//! a child in one transaction.

use crate::backup::apply::{RestoreAttemptOutcome, apply_plan};
use crate::progress::progress_line;
use anyhow::{Context, Result, ensure};
use quorate_client::{Client, Stat};
use tree::reconcile::{ReconcileOp, counter_raise_steps};

/// A counter that lags behind the sequence numbers of its node's children.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LaggingSequenceCounter {
    pub(crate) parent: String,
    pub(crate) from: i32,
    pub(crate) to: i32,
}

/// The sequence number that the next sequential child of a node gets.
pub(crate) fn sequence_counter(stat: &Stat) -> i32 {
    // The cversion that clients see counts each child once when it is created, and again when it is
    // deleted.
    (stat.cversion.wrapping_add(stat.num_children).cast_unsigned() / 2).cast_signed()
}

/// The number at the end of a name, if it could be the suffix of a sequential node.
pub(crate) fn sequence_number(path: &str) -> Option<i32> {
    let digits = path.get(path.len().checked_sub(SEQUENCE_DIGITS)?..)?;
    digits.bytes().all(|digit| digit.is_ascii_digit()).then(|| digits.parse().ok())?
}

/// Advances the counters. Prints a warning for each counter that is too far behind, or that the
/// servers refuse to advance. The nodes under such a parent are still restored.
pub(crate) async fn advance_counters(
    client: &Client,
    counters: &[LaggingSequenceCounter],
) -> RestoreAttemptOutcome {
    for counter in counters {
        match advance_counter(client, counter).await {
            Ok(RestoreAttemptOutcome::Done) => {}
            Ok(RestoreAttemptOutcome::CompareAgain) => return RestoreAttemptOutcome::CompareAgain,
            Err(error) => eprintln!(
                "quorate: {}: warning: new sequential nodes will sort before the restored ones, \
                 and may collide with them: {error:#}",
                counter.parent
            ),
        }
    }
    RestoreAttemptOutcome::Done
}

/// Raises the counter of `parent` to `to`, unless it has reached that.
pub(crate) async fn raise_counter(client: &Client, parent: &str, to: i32) -> Result<()> {
    let stat = client.exists(parent).await?.context("another client has deleted it")?;
    let from = sequence_counter(&stat);
    if from < to {
        let counter = LaggingSequenceCounter { parent: parent.to_owned(), from, to };
        let outcome = advance_counter(client, &counter).await?;
        ensure!(outcome == RestoreAttemptOutcome::Done, "its counter was raised only in part");
    }
    Ok(())
}

async fn advance_counter(
    client: &Client,
    LaggingSequenceCounter { parent, from, to }: &LaggingSequenceCounter,
) -> Result<RestoreAttemptOutcome> {
    let mut left = usize::try_from(to.saturating_sub(*from)).unwrap_or(0);
    ensure!(left <= RAISE_MAX, "its counter is behind by {left}, and the limit is {RAISE_MAX}");
    let progress = progress_line("raising a sequence counter", 2 * left as u64);
    let ops: Vec<ReconcileOp> =
        (0..left.min(RAISES_AT_ONCE)).flat_map(|_| counter_raise_steps(parent)).collect();
    while left > 0 {
        let count = left.min(RAISES_AT_ONCE);
        if apply_plan(client, &ops[..2 * count], &progress).await?
            == RestoreAttemptOutcome::CompareAgain
        {
            return Ok(RestoreAttemptOutcome::CompareAgain);
        }
        left -= count;
    }
    Ok(RestoreAttemptOutcome::Done)
}

const SEQUENCE_DIGITS: usize = 10;
/// The maximum number of increments for one counter. Each increment takes about 150 bytes in the
/// servers' logs.
const RAISE_MAX: usize = 10_000_000;
const RAISES_AT_ONCE: usize = 10_000;
