//! A member's timers.
//!
//! This works like `base::Timers`, but keeps the timers sorted instead of scanning them all for the
//! next one. Scanning would be slow here, because a member that suspects half of its cluster has
//! hundreds of timers.

use base::Time;
use std::collections::{BTreeMap, BTreeSet};

/// Named timers; each name is set at most once at a time.
#[derive(Clone, Debug)]
pub(crate) struct Timers<Name> {
    at: BTreeMap<Name, Time>,
    due: BTreeSet<(Time, Name)>,
}

impl<Name> Default for Timers<Name> {
    fn default() -> Self {
        Timers { at: BTreeMap::new(), due: BTreeSet::new() }
    }
}

impl<Name: Ord + Copy> Timers<Name> {
    /// Sets `name` to expire at `at`, replacing its previous time.
    pub(crate) fn set(&mut self, name: Name, at: Time) {
        self.clear(name);
        self.at.insert(name, at);
        self.due.insert((at, name));
    }

    /// Sets `name`, unless it is already set to expire earlier.
    pub(crate) fn set_no_later_than(&mut self, name: Name, at: Time) {
        if self.at.get(&name).is_none_or(|set| *set > at) {
            self.set(name, at);
        }
    }

    pub(crate) fn clear(&mut self, name: Name) {
        if let Some(at) = self.at.remove(&name) {
            self.due.remove(&(at, name));
        }
    }

    /// When the earliest timer expires.
    pub(crate) fn deadline(&self) -> Option<Time> {
        self.due.first().map(|(at, _)| *at)
    }

    /// Removes and returns the earliest timer that is due at `now`. Ties are broken by name.
    pub(crate) fn pop_expired(&mut self, now: Time) -> Option<Name> {
        let (at, name) = *self.due.first()?;
        (at <= now).then(|| {
            self.clear(name);
            name
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Timers;
    use base::Time;

    #[test]
    fn the_earliest_expires_first_and_once() {
        let mut timers = Timers::default();
        timers.set('b', Time(9));
        timers.set('b', Time(5));
        timers.set('a', Time(7));
        timers.set_no_later_than('a', Time(8));
        timers.set_no_later_than('c', Time(20));
        timers.clear('c');
        assert_eq!(timers.deadline(), Some(Time(5)));
        assert_eq!(timers.pop_expired(Time(4)), None);
        assert_eq!(timers.pop_expired(Time(9)), Some('b'));
        assert_eq!(timers.pop_expired(Time(9)), Some('a'));
        assert_eq!((timers.pop_expired(Time(99)), timers.deadline()), (None, None));
    }
}
