//! Flow control: the frames that a leader has in flight to one follower.

use std::collections::VecDeque;

/// Unacknowledged frames, oldest first, each with its last index and its size in bytes.
#[derive(Clone, Debug, Default, Hash)]
pub struct Window {
    frames: VecDeque<(u64, usize)>,
    bytes: usize,
}

impl Window {
    /// Whether another frame may be sent. The last frame may exceed the byte limit.
    #[must_use]
    pub fn has_room(&self, (frames, bytes): (usize, usize)) -> bool {
        self.frames.len() < frames && self.bytes < bytes
    }

    /// Records a sent frame with its last index and the bytes of its entries.
    pub fn sent(&mut self, last: u64, bytes: usize) {
        self.frames.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Releases the frames that are acknowledged up to this index.
    pub fn answered(&mut self, upto: u64) {
        while let Some((_, bytes)) = self.frames.pop_front_if(|(last, _)| *last <= upto) {
            self.bytes -= bytes;
        }
    }

    /// Forgets all frames in flight.
    pub fn clear(&mut self) {
        *self = Window::default();
    }
}
