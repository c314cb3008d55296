//! Positions that can become the log's base on disk once a checkpoint covers them.
//!
//! The positions are recorded separately because, by the time of the checkpoint, their entries are
//! no longer in memory.

use std::collections::VecDeque;

/// Positions in ascending order.
#[derive(Clone, Debug, Hash)]
pub struct Marks<M> {
    marks: VecDeque<M>,
}

impl<M> Default for Marks<M> {
    fn default() -> Self {
        Marks { marks: VecDeque::new() }
    }
}

impl<M> Marks<M> {
    /// Appends a position. If there are too many positions, every second one is dropped. The only
    /// cost is that slightly more entries than necessary stay on disk.
    pub fn push(&mut self, mark: M) {
        self.marks.push_back(mark);
        if self.marks.len() > MARKS_MAX {
            let mut keep = false;
            self.marks.retain(|_| {
                keep = !keep;
                keep
            });
        }
    }

    /// The last position.
    #[must_use]
    pub fn last(&self) -> Option<&M> {
        self.marks.back()
    }

    /// Removes and returns the last position that satisfies `is_reached`, and drops all earlier
    /// ones.
    pub fn take_reached(&mut self, is_reached: impl Fn(&M) -> bool) -> Option<M> {
        let reached = self.marks.partition_point(is_reached);
        self.marks.drain(..reached).next_back()
    }

    /// Removes all marks.
    pub fn clear(&mut self) {
        self.marks.clear();
    }
}

/// The maximum number of marks.
const MARKS_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::{MARKS_MAX, Marks};

    #[test]
    fn the_last_mark_that_is_reached_is_taken_however_many_there_were() {
        let mut marks = Marks::default();
        (1..=5000_u64).for_each(|mark| marks.push(mark));
        assert!(marks.marks.len() <= MARKS_MAX);
        assert_eq!(marks.last(), Some(&5000));
        let taken = marks.take_reached(|mark| *mark <= 3000).expect("some are reached");
        assert!((2900..=3000).contains(&taken), "{taken}");
        assert_eq!(marks.take_reached(|mark| *mark <= 3000), None);
    }
}
