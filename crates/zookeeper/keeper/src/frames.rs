//! Splits a byte stream into frames, and distinguishes four-letter words from frame lengths.

use std::ops::Range;

/// The frame or four-letter word at the start of the received bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The frame is not complete yet.
    Incomplete {
        /// The total number of bytes needed.
        needed: usize,
    },
    /// The first four bytes of a connection are a command (a "four-letter word"), not a length.
    Word([u8; 4]),
    /// A complete frame, with the range of its payload.
    Payload(Range<usize>),
}

/// The error for a frame that declares an invalid length. The connection is closed without a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameLengthError {
    /// The declared length, in bytes.
    pub length: i32,
}

/// Splits the bytes of one connection into frames.
#[derive(Clone, Copy, Debug)]
pub struct FrameDecoder {
    /// Longest payload, in bytes.
    payload_size_max: usize,
    /// Whether a frame was already received. Four-letter words are only recognized before the first
    /// frame.
    started: bool,
}

impl FrameDecoder {
    /// Creates the state for a new connection.
    #[must_use]
    pub fn new(payload_size_max: usize) -> FrameDecoder {
        FrameDecoder { payload_size_max, started: false }
    }

    /// Parses the frame or four-letter word at the start of `bytes`. `is_word` decides whether four
    /// bytes are a command.
    ///
    /// # Errors
    /// If the length is negative, zero or too large.
    pub fn next(
        &mut self,
        bytes: &[u8],
        is_word: impl FnOnce([u8; 4]) -> bool,
    ) -> Result<Frame, FrameLengthError> {
        let Some(&head) = bytes.first_chunk::<LENGTH_SIZE>() else {
            return Ok(Frame::Incomplete { needed: LENGTH_SIZE });
        };
        if !self.started && is_word(head) {
            return Ok(Frame::Word(head));
        }
        let length = i32::from_be_bytes(head);
        let size = match usize::try_from(length) {
            Ok(size) if size > 0 && size <= self.payload_size_max => size,
            _ => return Err(FrameLengthError { length }),
        };
        let end = LENGTH_SIZE + size;
        if bytes.len() < end {
            return Ok(Frame::Incomplete { needed: end });
        }
        self.started = true;
        Ok(Frame::Payload(LENGTH_SIZE..end))
    }
}

const LENGTH_SIZE: usize = 4;

#[cfg(test)]
mod tests {
    use super::{Frame, FrameDecoder, FrameLengthError};

    fn is_word(head: [u8; 4]) -> bool {
        &head == b"ruok"
    }

    #[test]
    fn a_frame_is_cut_when_it_is_whole() {
        let mut frames = FrameDecoder::new(8);
        assert_eq!(frames.next(&[0, 0], is_word), Ok(Frame::Incomplete { needed: 4 }));
        assert_eq!(frames.next(&[0, 0, 0, 2, 1], is_word), Ok(Frame::Incomplete { needed: 6 }));
        assert_eq!(frames.next(&[0, 0, 0, 2, 1, 2, 3], is_word), Ok(Frame::Payload(4..6)));
    }

    #[test]
    fn lengths_beyond_the_limit_are_refused_before_anything_is_kept() {
        let mut frames = FrameDecoder::new(8);
        assert_eq!(frames.next(&[0, 0, 0, 9], is_word), Err(FrameLengthError { length: 9 }));
        assert_eq!(frames.next(&[0, 0, 0, 0], is_word), Err(FrameLengthError { length: 0 }));
        assert_eq!(frames.next(&[0xff; 4], is_word), Err(FrameLengthError { length: -1 }));
        assert!(frames.next(&[0, 0, 0, 8], is_word).is_ok());
    }

    #[test]
    fn four_letter_word_is_recognized_only_before_the_first_frame() {
        let mut frames = FrameDecoder::new(8);
        assert_eq!(frames.next(b"ruok", is_word), Ok(Frame::Word(*b"ruok")));
        frames.next(&[0, 0, 0, 1, 7], is_word).unwrap();
        assert!(frames.next(b"ruok", is_word).is_err());
    }
}
