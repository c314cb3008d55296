//! Which delivered entries a log keeps in memory for members that are behind.
//!
//! A member that takes a state needs all entries that are written meanwhile. A busy ensemble writes more
//! than the usual number in that time: if they were dropped, the member would take state after state and
//! never serve.

/// The limits of [`Limits`](crate::Limits) for delivered entries, and who needs more.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Retention {
    /// How many entries stay.
    pub entries: usize,
    /// How many bytes they may take.
    pub bytes: usize,
    /// A member that catches up needs the entries behind this one. They stay, however many they are, up
    /// to four times `bytes`. The log resets this with each delivery, so no role leaves it set.
    pub needed_behind: Option<u64>,
}

impl Retention {
    /// Keeps no more than these limits.
    #[must_use]
    pub const fn new(entries: usize, bytes: usize) -> Retention {
        Retention { entries, bytes, needed_behind: None }
    }

    /// Whether the entries up to `last` may go. `rest` delivered ones follow them, and all delivered ones
    /// have so many `bytes`.
    #[must_use]
    #[inline]
    pub fn lets_go(&self, last: u64, rest: u64, bytes: usize) -> bool {
        if self.needed_behind.is_some_and(|behind| last > behind) {
            return bytes / CATCHING_UP_TIMES > self.bytes;
        }
        rest >= self.entries as u64 || (rest > 0 && bytes > self.bytes)
    }
}

/// With the default limit this is 256 MiB, or more than a million small writes.
const CATCHING_UP_TIMES: usize = 4;

#[cfg(test)]
mod tests {
    use super::Retention;

    #[test]
    fn needed_entries_stay_beyond_the_limits_and_not_without_bound() {
        let retention = Retention { needed_behind: Some(7), ..Retention::new(2, 100) };
        assert!(retention.lets_go(7, 2, 10) && retention.lets_go(7, 1, 101));
        assert!(!retention.lets_go(7, 1, 100) && !retention.lets_go(7, 0, 101));
        assert!(!retention.lets_go(8, 1000, 400) && retention.lets_go(8, 1000, 404));
    }
}
