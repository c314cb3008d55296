//! The last log entries, kept in memory. If a member has missed only a few entries, the leader
//! sends it these entries instead of a snapshot.

use base::Zxid;
use broadcast::ItemBytes;
use std::collections::VecDeque;

/// How many of the last entries stay in memory. Higher limits let a member that was down for longer
/// catch up without a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecentEntryLimits {
    /// The maximum number of entries (`zookeeper.commitLogCount`).
    pub entries: usize,
    /// The maximum total size of the entries, in bytes.
    pub bytes: usize,
}

impl RecentEntryLimits {
    /// No entries: a standalone server has no other member to send them to.
    pub const NONE: RecentEntryLimits = RecentEntryLimits { entries: 0, bytes: 0 };
}

/// The last entries. Invariant: their zxids increase, and there are no gaps.
#[derive(Debug)]
pub(crate) struct RecentEntries {
    limits: RecentEntryLimits,
    entries: VecDeque<(Zxid, ItemBytes)>,
    bytes: usize,
}

impl RecentEntries {
    pub(crate) fn new(limits: RecentEntryLimits) -> RecentEntries {
        RecentEntries { limits, entries: VecDeque::new(), bytes: 0 }
    }

    pub(crate) fn clear(&mut self) {
        self.entries.clear();
        self.bytes = 0;
    }

    /// Adds the next entry. The caller has already rejected gaps. An entry that was logged twice is
    /// kept once.
    pub(crate) fn push(&mut self, at: Zxid, payload: &[u8]) {
        let is_old = self.entries.back().is_some_and(|(last, _)| at <= *last);
        if self.limits.entries == 0 || is_old {
            return;
        }
        self.entries.push_back((at, ItemBytes::copy_from_slice(payload)));
        self.bytes += payload.len();
        while self.entries.len() > self.limits.entries || self.bytes > self.limits.bytes {
            let Some((_, item)) = self.entries.pop_front() else { break };
            self.bytes -= item.len();
        }
    }

    pub(crate) fn into_entries(self) -> Vec<(Zxid, ItemBytes)> {
        self.entries.into()
    }
}

#[cfg(test)]
mod tests {
    use super::{RecentEntries, RecentEntryLimits};
    use base::Zxid;

    fn kept(limits: RecentEntryLimits, entries: &[(i64, usize)]) -> Vec<i64> {
        let mut recent = RecentEntries::new(limits);
        entries.iter().for_each(|(at, size)| recent.push(Zxid(*at), &vec![0; *size]));
        recent.into_entries().into_iter().map(|(at, _)| at.0).collect()
    }

    #[test]
    fn the_last_entries_are_kept_by_number_and_by_size() {
        let entries = [(1, 10), (2, 10), (2, 10), (3, 10), (1, 10), (4, 10)];
        assert_eq!(kept(RecentEntryLimits { entries: 3, bytes: 100 }, &entries), [2, 3, 4]);
        assert_eq!(kept(RecentEntryLimits { entries: 9, bytes: 25 }, &entries), [3, 4]);
        assert_eq!(kept(RecentEntryLimits { entries: 9, bytes: 9 }, &entries), [0; 0]);
        assert_eq!(kept(RecentEntryLimits::NONE, &entries), [0; 0]);
    }
}
