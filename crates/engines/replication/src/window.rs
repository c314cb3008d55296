//! The window of a follower: what a leader has sent ahead of its answers.

use std::collections::VecDeque;

/// Frames that are not answered yet, oldest first: the last index in each, and its bytes.
#[derive(Clone, Debug, Default, Hash)]
pub struct Window {
    frames: VecDeque<(u64, usize)>,
    bytes: usize,
}

impl Window {
    /// Whether another frame may be sent. The last one may go beyond the limit of bytes.
    #[must_use]
    pub fn has_room(&self, (frames, bytes): (usize, usize)) -> bool {
        self.frames.len() < frames && self.bytes < bytes
    }

    /// A frame was sent whose last entry is `last`, with so many bytes of entries.
    pub fn sent(&mut self, last: u64, bytes: usize) {
        self.frames.push_back((last, bytes));
        self.bytes += bytes;
    }

    /// Everything up to this entry is answered.
    pub fn answered(&mut self, upto: u64) {
        while let Some((_, bytes)) = self.frames.pop_front_if(|(last, _)| *last <= upto) {
            self.bytes -= bytes;
        }
    }

    /// Nothing is on its way any more.
    pub fn clear(&mut self) {
        *self = Window::default();
    }
}
