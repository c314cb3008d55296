//! Positions that can become the log's base on disk once a checkpoint covers them.
//!
//! The positions are recorded separately because, by the time of the checkpoint, their entries are
//! no longer in memory.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

/// Positions in ascending order.
#[derive(Clone, Debug)]
pub struct CompactionPoints<M> {
    marks: VecDeque<M>,
    /// The size of the entries that were passed since the last mark.
    unmarked_bytes: usize,
}

/// The count of bytes is left out, so that the explorer does not tell states apart by it.
impl<M: Hash> Hash for CompactionPoints<M> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.marks.hash(state);
    }
}

impl<M> Default for CompactionPoints<M> {
    fn default() -> Self {
        CompactionPoints { marks: VecDeque::new(), unmarked_bytes: 0 }
    }
}

impl<M> CompactionPoints<M> {
    /// Counts entries of this size that leave memory. Returns whether their size alone calls for a
    /// mark. A member loads the entries after its base at startup, so the base must not lag by many
    /// bytes, however few entries those are.
    #[inline]
    pub fn count_evicted_bytes(&mut self, bytes: usize) -> bool {
        self.unmarked_bytes += bytes;
        self.unmarked_bytes >= UNMARKED_BYTES_MAX
    }

    /// Appends a position. If there are too many positions, every second one is dropped. The only
    /// cost is that slightly more entries than necessary stay on disk.
    pub fn push(&mut self, mark: M) {
        self.unmarked_bytes = 0;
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

/// The size of the entries between two marks, apart from the last entry.
const UNMARKED_BYTES_MAX: usize = 1 << 20;
/// The maximum number of marks.
const MARKS_MAX: usize = 1024;

#[cfg(test)]
mod tests {
    use super::{CompactionPoints, MARKS_MAX};

    #[test]
    fn the_last_mark_that_is_reached_is_taken_however_many_there_were() {
        let mut candidates = CompactionPoints::default();
        (1..=5000_u64).for_each(|mark| candidates.push(mark));
        assert!(candidates.marks.len() <= MARKS_MAX);
        assert_eq!(candidates.last(), Some(&5000));
        let taken = candidates.take_reached(|mark| *mark <= 3000).expect("some are reached");
        assert!((2900..=3000).contains(&taken), "{taken}");
        assert_eq!(candidates.take_reached(|mark| *mark <= 3000), None);
    }
}
