//! Which delivered entries a log keeps in memory for lagging members.
//!
//! A Totem member that has caught up enters the ring, and then takes its last missing entries from
//! another member's memory. On a busy ensemble these exceed the normal limit. If they were dropped,
//! the member would receive one snapshot after another and never serve.

/// The [`ReplicationLimits`](crate::ReplicationLimits) for delivered entries, and the exception for
/// a member that is catching up.
#[derive(Clone, Copy, Debug, Hash)]
pub struct RetentionPolicy {
    /// How many entries stay.
    pub entries: usize,
    /// How many bytes they may take.
    pub bytes: usize,
    /// A member that is catching up needs the entries after this index. These entries are exempt
    /// from the `entries` limit, and may take up to four times `bytes`. The log resets this field
    /// on each delivery, so a stale value cannot survive a role change.
    pub needed_after: Option<u64>,
}

impl RetentionPolicy {
    /// Keeps no more than these limits.
    #[must_use]
    pub const fn new(entries: usize, bytes: usize) -> RetentionPolicy {
        RetentionPolicy { entries, bytes, needed_after: None }
    }

    /// How many entries a log drops at most after it has delivered this many. When a member has
    /// caught up, freeing its whole backlog at once would delay the clients.
    #[must_use]
    pub const fn drops_max(delivered: usize) -> usize {
        delivered + EXTRA_DROPS_MAX
    }

    /// Whether the entries up to `last` may be dropped. `rest` is the number of delivered entries
    /// after them, and `bytes` is the total size of all delivered entries.
    #[must_use]
    #[inline]
    pub fn may_drop(&self, last: u64, rest: u64, bytes: usize) -> bool {
        if self.needed_after.is_some_and(|index| last > index) {
            return bytes / CATCHING_UP_TIMES > self.bytes;
        }
        rest >= self.entries as u64 || (rest > 0 && bytes > self.bytes)
    }
}

/// The factor by which the byte limit grows while a member catches up. With the default limit this
/// allows 256 MiB, or more than a million small writes.
const CATCHING_UP_TIMES: usize = 4;
/// Freeing this many entries takes about half a millisecond.
const EXTRA_DROPS_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::RetentionPolicy;

    #[test]
    fn needed_entries_stay_beyond_the_limits_and_not_without_bound() {
        let retention = RetentionPolicy { needed_after: Some(7), ..RetentionPolicy::new(2, 100) };
        assert!(retention.may_drop(7, 2, 10) && retention.may_drop(7, 1, 101));
        assert!(!retention.may_drop(7, 1, 100) && !retention.may_drop(7, 0, 101));
        assert!(!retention.may_drop(8, 1000, 400) && retention.may_drop(8, 1000, 404));
    }
}
