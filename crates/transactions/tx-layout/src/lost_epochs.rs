//! The list of the epochs for which a missing commit record proves no abort.

use std::fmt;
use std::ops::Range;

/// The epochs that may have recorded commits which the ensemble lacks. They are stored as ranges
/// without their end, such as `7..8 12..1000012`. No new lease has one of them.
///
/// After a loss, every epoch with a directory in [`LOG`](crate::LOG) belongs here: a sweep deletes
/// that directory only after it has seen the end of the epoch's session.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LostEpochs(Vec<Range<u64>>);

impl LostEpochs {
    /// What a recovery adds: the epochs in `log`, and those that lost writes may have assigned.
    pub fn of_recovery(log: impl IntoIterator<Item = u64>, next_epoch: u64) -> LostEpochs {
        let mut lost = LostEpochs::default();
        for epoch in log {
            lost.insert(epoch);
        }
        lost.0.push(next_epoch..first_epoch_after_recovery(next_epoch));
        lost
    }

    /// Parses the output of [`fmt::Display`], or several of them in a row.
    #[must_use]
    pub fn parse(data: &[u8]) -> Option<LostEpochs> {
        let mut ranges = Vec::new();
        for word in std::str::from_utf8(data).ok()?.split_whitespace() {
            let (start, end) = word.split_once("..")?;
            ranges.push(start.parse().ok()?..end.parse().ok()?);
        }
        Some(LostEpochs(ranges))
    }

    /// Whether the epoch is listed.
    #[must_use]
    pub fn contains(&self, epoch: u64) -> bool {
        self.0.iter().any(|range| range.contains(&epoch))
    }

    /// Lists the epoch, unless it is listed already.
    pub fn insert(&mut self, epoch: u64) {
        if !self.contains(epoch) {
            self.0.push(epoch..epoch.saturating_add(1));
        }
    }
}

impl fmt::Display for LostEpochs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|range| write!(f, " {}..{}", range.start, range.end))
    }
}

/// The epoch with which a recovered root continues. It fits the counter of a sequential znode.
#[must_use]
pub fn first_epoch_after_recovery(next_epoch: u64) -> u64 {
    next_epoch.saturating_add(EPOCHS_SKIPPED).min(i32::MAX as u64)
}

/// More coordinators than can have registered in the lost writes. No new one gets their epochs.
const EPOCHS_SKIPPED: u64 = 1_000_000;

#[cfg(test)]
mod tests {
    use super::LostEpochs;

    #[test]
    fn a_recovery_appends_to_the_stored_list() {
        let text = format!("3..4{}", LostEpochs::of_recovery([7, 9], 12));
        assert_eq!(text, "3..4 7..8 9..10 12..1000012");
        let lost = LostEpochs::parse(text.as_bytes()).expect("they are ranges");
        assert_eq!(
            [3, 8, 1_000_011, 1_000_012].map(|it| lost.contains(it)),
            [true, false, true, false]
        );
        assert_eq!(LostEpochs::parse(lost.to_string().as_bytes()), Some(lost));
        assert_eq!(LostEpochs::parse(b"3"), None);
    }
}
