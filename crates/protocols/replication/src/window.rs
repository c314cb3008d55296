//! Flow control: the frames that a leader has in flight to one follower.
//!
//! The window does not hold back the entries that follow a snapshot. The leader keeps few entries
//! in memory, so it hands each one to the connection at once, and the host queues them behind the
//! snapshot. The window then only measures that backlog.

use std::collections::VecDeque;

/// Unacknowledged frames, oldest first, each with its last index and its size in bytes.
#[derive(Clone, Debug, Default, Hash)]
pub struct InflightWindow {
    frames: VecDeque<(u64, usize)>,
    bytes: usize,
}

impl InflightWindow {
    /// Whether another frame may be sent. The last frame may exceed the byte limit.
    #[must_use]
    pub fn has_room(&self, (frames, bytes): (usize, usize)) -> bool {
        self.frames.len() < frames && self.bytes < bytes
    }

    /// Whether the backlog that follows a snapshot is still too long for a window of `bytes_max`.
    /// Half of the window stays free, so that the next burst does not leave the follower behind.
    #[must_use]
    pub fn has_backlog(&self, bytes_max: usize) -> bool {
        self.bytes > bytes_max / 2
    }

    /// Records a sent frame with its last index and the bytes of its entries.
    pub fn sent(&mut self, last: u64, bytes: usize) {
        self.frames.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Like [`InflightWindow::sent`], for a frame that follows a snapshot. There may be millions of
    /// those, so small ones share a record.
    pub fn sent_after_snapshot(&mut self, last: u64, bytes: usize) {
        let is_long = self.frames.len() >= SEPARATE_FRAMES_MAX;
        let merged = self.frames.pop_back_if(|(_, size)| is_long && *size < MERGED_BYTES_MAX);
        self.frames.push_back((last, bytes + merged.map_or(0, |(_, size)| size)));
        self.bytes += bytes;
    }

    /// Releases the frames that are acknowledged up to this index.
    pub fn release_upto(&mut self, upto: u64) {
        while let Some((_, bytes)) = self.frames.pop_front_if(|(last, _)| *last <= upto) {
            self.bytes -= bytes;
        }
    }

    /// Forgets all frames in flight.
    pub fn clear(&mut self) {
        *self = InflightWindow::default();
    }
}

/// A backlog with more frames than this merges the later ones.
const SEPARATE_FRAMES_MAX: usize = 1024;
/// A record takes no further frames once it has this many bytes.
const MERGED_BYTES_MAX: usize = 256 << 10;

#[cfg(test)]
mod tests {
    use super::{InflightWindow, SEPARATE_FRAMES_MAX};

    #[test]
    fn long_backlog_takes_few_records_and_drains_completely() {
        let mut window = InflightWindow::default();
        (1..=1_000_000).for_each(|index| window.sent_after_snapshot(index, 100));
        assert!(window.frames.len() < 2 * SEPARATE_FRAMES_MAX, "{}", window.frames.len());
        window.release_upto(900_000);
        assert!(window.has_backlog(19_000_000) && !window.has_backlog(21_000_000));
        window.release_upto(1_000_000);
        assert!(!window.has_backlog(0));
    }
}
