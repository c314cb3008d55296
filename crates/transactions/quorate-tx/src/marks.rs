//! The format in which outcomes are retained after their records are deleted: each outcome is a
//! four-bit mark.
//!
//! `ROOT/outcomes/EPOCH` holds a [`RetentionHeader`]. Its child `N` holds one block of
//! [`RetainedOutcome`]s, for the transactions numbered from `N * BLOCK` on. The mark of a commit is
//! written in the same request as its record, so a transaction without that mark has not committed
//! through the ensemble.

use atomic_commit::Outcome;
use std::fmt;
use std::time::Duration;

/// How long and how completely a process retains its outcomes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct OutcomeRetention {
    pub(crate) time: Duration,
    /// How many blocks of marks stay after that time.
    pub(crate) old_blocks: u64,
    /// Whether every commit is recorded. If so, then once the process has ended, a transaction
    /// without a mark has aborted.
    pub(crate) is_complete: bool,
}

impl Default for OutcomeRetention {
    fn default() -> OutcomeRetention {
        OutcomeRetention { time: Duration::from_hours(1), old_blocks: 2_048, is_complete: false }
    }
}

impl OutcomeRetention {
    pub(crate) fn is_enabled(self) -> bool {
        !self.time.is_zero()
    }
}

/// A retained outcome. There are three kinds of commit. The kind determines how to interpret a
/// branch that is still prepared after the commit has finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetainedOutcome {
    Aborted = 1,
    /// Committed. If a prepared branch is found later, the database has lost that branch's commit.
    Committed = 2,
    /// Committed, with a branch that a client ran on its own connection. If a prepared branch is
    /// found later, either the database has lost that branch's commit, or a client has run the
    /// branch's statements twice.
    CommittedLent = 3,
    /// Committed, and the statements of a branch were handed out twice. If a prepared branch is
    /// found later, it is therefore a duplicate.
    CommittedShared = 4,
}

impl RetainedOutcome {
    /// The mark of transaction `number` in its block.
    pub(crate) fn read_from_block(block: &[u8], number: u64) -> Option<RetainedOutcome> {
        let (at, shift) = position_in_block(number);
        let bits = block.get(at)? >> shift & 0xf;
        let all = [
            RetainedOutcome::Aborted,
            RetainedOutcome::Committed,
            RetainedOutcome::CommittedLent,
            RetainedOutcome::CommittedShared,
        ];
        all.into_iter().find(|outcome| *outcome as u8 == bits)
    }

    pub(crate) fn outcome(self) -> Outcome {
        if self == RetainedOutcome::Aborted { Outcome::Abort } else { Outcome::Commit }
    }

    /// Sets the mark, unless the transaction already has one.
    pub(crate) fn write_to_block(self, block: &mut Vec<u8>, number: u64) {
        let (at, shift) = position_in_block(number);
        block.resize(block.len().max(at + 1), 0);
        if block[at] >> shift & 0xf == 0 {
            block[at] |= (self as u8) << shift;
        }
    }
}

fn position_in_block(number: u64) -> (usize, u8) {
    ((number % MARKS_PER_BLOCK / 2) as usize, if number.is_multiple_of(2) { 0 } else { 4 })
}

/// The retention metadata of one epoch, stored as words `NAME=NUMBER`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RetentionHeader {
    /// The marks of transactions with a lower number than this have expired.
    pub(crate) low: u64,
    pub(crate) keep_ms: u64,
    pub(crate) is_complete: bool,
    /// When a sweep detected that the process had ended, by the ensemble's clock; 0 before that.
    pub(crate) ended_ms: u64,
}

impl RetentionHeader {
    pub(crate) fn new(first: u64, retention: OutcomeRetention) -> RetentionHeader {
        let keep_ms = u64::try_from(retention.time.as_millis()).unwrap_or(u64::MAX);
        RetentionHeader { low: first, keep_ms, is_complete: retention.is_complete, ended_ms: 0 }
    }

    /// Parses the output of [`fmt::Display`], and skips words that later releases add.
    pub(crate) fn parse(data: &[u8]) -> Option<RetentionHeader> {
        let text = std::str::from_utf8(data).ok()?;
        let field = |name: &str| {
            text.split(' ').find_map(|word| word.strip_prefix(name)?.parse::<u64>().ok())
        };
        Some(RetentionHeader {
            low: field("low=")?,
            keep_ms: field("keep_ms=")?,
            is_complete: field("complete=")? == 1,
            ended_ms: field("ended_ms=")?,
        })
    }

    /// Whether its process has ended, and the promised time has passed since.
    pub(crate) fn is_due(&self, now_ms: u64) -> bool {
        self.ended_ms != 0 && self.ended_ms.saturating_add(self.keep_ms) <= now_ms
    }

    /// Whether this transaction number is in the range that the process can have used. `blocks`
    /// says how many blocks of marks the process has. A number outside the range has expired, or
    /// belongs to another process that had the same epoch before a reset of the ensemble.
    pub(crate) fn covers(&self, number: u64, blocks: i32) -> bool {
        let written = u64::try_from(blocks).unwrap_or(0) * MARKS_PER_BLOCK;
        number.checked_sub(self.low).is_some_and(|offset| offset < written + UNMARKED_MAX)
    }
}

impl fmt::Display for RetentionHeader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let RetentionHeader { low, keep_ms, is_complete, ended_ms } = *self;
        let complete = u8::from(is_complete);
        write!(f, "low={low} keep_ms={keep_ms} complete={complete} ended_ms={ended_ms}")
    }
}

/// The number of transactions in one 2 KiB block. Each batch of commits rewrites its block.
pub(crate) const MARKS_PER_BLOCK: u64 = 4_096;
/// An upper bound on the number of transactions that a process can begin after it has written its
/// last mark and before its session ends.
const UNMARKED_MAX: u64 = 10_000_000;

#[cfg(test)]
mod tests {
    use super::{MARKS_PER_BLOCK, RetainedOutcome, RetentionHeader};
    use base::Rng;
    use std::collections::BTreeMap;

    #[test]
    fn a_block_keeps_the_first_mark_of_each_transaction() {
        let (mut rng, mut block, mut model) = (Rng::new(1), Vec::new(), BTreeMap::new());
        let all = [
            RetainedOutcome::Aborted,
            RetainedOutcome::Committed,
            RetainedOutcome::CommittedLent,
            RetainedOutcome::CommittedShared,
        ];
        for _ in 0..3_000 {
            let (number, outcome) =
                (7 * MARKS_PER_BLOCK + rng.below(MARKS_PER_BLOCK), all[rng.below(4) as usize]);
            outcome.write_to_block(&mut block, number);
            model.entry(number).or_insert(outcome);
        }
        for number in 7 * MARKS_PER_BLOCK..8 * MARKS_PER_BLOCK {
            assert_eq!(
                RetainedOutcome::read_from_block(&block, number),
                model.get(&number).copied()
            );
        }
        assert!(block.len() <= 2_048);
    }

    #[test]
    fn a_header_is_read_as_it_was_written() {
        let mut rng = Rng::new(2);
        for _ in 0..1_000 {
            let [low, keep_ms, ended_ms] = [(); 3].map(|()| rng.next_u64() >> rng.below(64));
            let header = RetentionHeader { low, keep_ms, is_complete: rng.one_in(2), ended_ms };
            assert_eq!(
                RetentionHeader::parse(format!("{header} later=1").as_bytes()),
                Some(header)
            );
        }
        assert_eq!(RetentionHeader::parse(b"low=1"), None);
    }
}
