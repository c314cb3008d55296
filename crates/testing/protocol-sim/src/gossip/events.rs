//! The queue of events: what happens next is what is earliest, and then what was planned first.

use base::Time;
use std::cmp::Ordering;
use std::collections::BinaryHeap;

#[derive(Debug)]
struct Planned<E> {
    at: Time,
    number: u64,
    event: E,
}

impl<E> PartialEq for Planned<E> {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.number) == (other.at, other.number)
    }
}

impl<E> Eq for Planned<E> {}

impl<E> PartialOrd for Planned<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> Ord for Planned<E> {
    /// The earliest is the greatest, for that is what the heap gives first.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.number).cmp(&(self.at, self.number))
    }
}

/// Events in the order of their time.
#[derive(Debug)]
pub(crate) struct Events<E> {
    heap: BinaryHeap<Planned<E>>,
    count: u64,
}

impl<E> Default for Events<E> {
    fn default() -> Self {
        Events { heap: BinaryHeap::new(), count: 0 }
    }
}

impl<E> Events<E> {
    pub(crate) fn plan(&mut self, at: Time, event: E) {
        self.count += 1;
        self.heap.push(Planned { at, number: self.count, event });
    }

    /// The next event, if it is not later than `until`.
    pub(crate) fn next(&mut self, until: Time) -> Option<(Time, E)> {
        if self.heap.peek()?.at > until {
            return None;
        }
        self.heap.pop().map(|planned| (planned.at, planned.event))
    }

    /// How many were planned so far.
    pub(crate) fn count(&self) -> u64 {
        self.count
    }
}
