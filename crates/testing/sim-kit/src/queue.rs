//! The event queue of a simulator.

use base::Time;
use std::collections::BTreeMap;

/// Future events, ordered by time. Events with the same time keep the order in which they were
/// added.
#[derive(Clone, Debug)]
pub struct Queue<E> {
    events: BTreeMap<(Time, u64), E>,
    added: u64,
}

impl<E> Default for Queue<E> {
    fn default() -> Queue<E> {
        Queue { events: BTreeMap::new(), added: 0 }
    }
}

impl<E> Queue<E> {
    /// Adds an event. Returns its number, which is unique in this queue.
    pub fn push(&mut self, at: Time, event: E) -> u64 {
        self.added += 1;
        self.events.insert((at, self.added), event);
        self.added
    }

    /// The time of the next event.
    #[must_use]
    pub fn next_at(&self) -> Option<Time> {
        self.events.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes the next event, unless it is later than `until`.
    pub fn pop(&mut self, until: Time) -> Option<(Time, E)> {
        let first = self.events.first_entry().filter(|first| first.key().0 <= until)?;
        Some((first.key().0, first.remove()))
    }

    /// All events with their times and numbers, earliest first.
    pub fn iter(&self) -> impl Iterator<Item = (Time, u64, &E)> {
        self.events.iter().map(|((at, number), event)| (*at, *number, event))
    }

    /// The number of the next event; 0 if there is none.
    #[must_use]
    pub fn next_number(&self) -> u64 {
        self.events.first_key_value().map_or(0, |((_, number), _)| *number)
    }

    /// Moves the matching events that are due before `until` to that time. They keep their numbers.
    pub fn postpone(&mut self, until: Time, matches: impl Fn(&E) -> bool) {
        let early = self.events.extract_if(..(until, 0), |_, event| matches(event));
        let moved: Vec<_> = early.map(|((_, number), event)| ((until, number), event)).collect();
        self.events.extend(moved);
    }

    /// Removes the matching events, and returns their numbers.
    pub fn remove(&mut self, matches: impl Fn(&E) -> bool) -> Vec<u64> {
        self.events.extract_if(.., |_, event| matches(event)).map(|((_, it), _)| it).collect()
    }

    /// Removes the events for which `keep` returns `false`.
    pub fn retain(&mut self, keep: impl Fn(&E) -> bool) {
        self.events.retain(|_, event| keep(event));
    }

    /// How many events were added so far.
    #[must_use]
    pub fn added(&self) -> u64 {
        self.added
    }
}
