//! Measures the process, and decides whether it is too large to grow.
//!
//! The pool's sizes are estimates that leave out fragmentation. The allocator's own blocks cannot
//! be moved, so nothing may grow while the process is close to the system's limit.
//!
//! The threshold is a share of the room that a cgroup's other charges leave. A share of the whole
//! limit would stop a small server beside a large program, although it has room to grow.

use super::{MemoryPressureMonitor, SHORT_PERCENT};
use crate::process::memory::{ProcessSize, percent_of};
use base::Time;
use std::time::Instant;

/// Decides whether the process is too large to grow.
#[derive(Debug, Default)]
pub(super) struct ShortageDetector {
    /// The resident size at which the shortage began; `None` while there is none.
    began_at: Option<usize>,
    /// `ulimit` also counts free pages, so a process can stay large after a shortage. It is short
    /// again when it grows beyond this size.
    tolerated: usize,
}

impl ShortageDetector {
    pub(super) fn is_short(&self) -> bool {
        self.began_at.is_some()
    }

    /// `max` is the system's limit, and `room` the part of it that is left for the process.
    pub(super) fn update(&mut self, max: usize, room: usize, size: ProcessSize) {
        if size.charged < percent_of(room, SHORT_PERCENT) {
            *self = ShortageDetector::default();
        } else if self.began_at.take_if(|at| size.resident + max / 10 <= *at).is_some() {
            self.tolerated = size.charged + max / 100;
        } else if size.charged >= self.tolerated {
            self.began_at.get_or_insert(size.resident);
        }
    }
}

impl MemoryPressureMonitor {
    /// The size of the process. A large process first returns its free pages to the system.
    pub(super) fn measure_process(&mut self, now: Time) -> ProcessSize {
        let size = self.system.process_size();
        if size.charged < percent_of(self.room, SHORT_PERCENT) || now < self.next_release {
            return size;
        }
        let began = Instant::now();
        allocator::release_free_memory();
        self.next_release = now + began.elapsed() * RELEASE_PAUSE_FACTOR;
        self.system.process_size()
    }
}

/// Returning free pages takes at most this part of the time.
const RELEASE_PAUSE_FACTOR: u32 = 20;

#[cfg(test)]
mod tests {
    use super::{ProcessSize, ShortageDetector};

    /// Whether there is a shortage after each pair of charged and resident size.
    fn shortages<const N: usize>(sizes: [(usize, usize); N]) -> [bool; N] {
        let mut detector = ShortageDetector::default();
        sizes.map(|(charged, resident)| {
            detector.update(1000, 1000, ProcessSize { charged, resident });
            detector.is_short()
        })
    }

    #[test]
    fn nothing_grows_while_the_process_is_close_to_its_limit() {
        let sizes = [879, 880, 900, 885, 870].map(|size| (size, size));
        assert_eq!(shortages(sizes), [false, true, true, true, false]);
    }

    #[test]
    fn other_charges_stop_only_a_process_that_fills_the_room_they_leave() {
        let mut detector = ShortageDetector::default();
        let shortages = [(1000, 600), (600, 600), (1000, 600), (100, 20)].map(|(room, size)| {
            detector.update(1000, room, ProcessSize { charged: size, resident: size });
            detector.is_short()
        });
        assert_eq!(shortages, [false, true, false, false]);
    }

    #[test]
    fn free_pages_that_ulimit_counts_can_be_reused_until_the_process_grows_again() {
        let sizes = [(890, 860), (890, 800), (890, 400), (895, 700), (900, 710)];
        assert_eq!(shortages(sizes), [true, true, false, false, true]);
    }
}
