//! The framing of client streams: the frames must not depend on how the bytes arrive.

use keeper::{Frame, FrameDecoder, FrameLengthError};

const PAYLOAD_SIZE_MAX: usize = 4096;

/// Splits the stream into frames, once as a whole and once byte by byte. Both results must agree.
pub(crate) fn frames(data: &[u8]) {
    assert_eq!(split_into_frames(data, data.len().max(1)), split_into_frames(data, 1));
}

/// The payloads, and the result that ended the stream. `step` is the number of bytes that arrive at
/// a time.
fn split_into_frames(
    stream: &[u8],
    step: usize,
) -> (Vec<Vec<u8>>, Result<Frame, FrameLengthError>) {
    let mut frames = FrameDecoder::new(PAYLOAD_SIZE_MAX);
    let (mut payloads, mut start, mut arrived) = (Vec::new(), 0, 0);
    loop {
        let bytes = &stream[start..arrived];
        let next = frames.next(bytes, |head| member_status::Word::parse(&head).is_some());
        match &next {
            Ok(Frame::Payload(range)) => {
                assert!(range.start == 4 && !range.is_empty() && range.len() <= PAYLOAD_SIZE_MAX);
                payloads.push(bytes[range.clone()].to_vec());
                start += range.end;
            }
            Ok(Frame::Incomplete { needed }) => {
                assert!(*needed > bytes.len() && *needed <= 4 + PAYLOAD_SIZE_MAX);
                if arrived == stream.len() {
                    return (payloads, next);
                }
                arrived = (arrived + step).min(stream.len());
            }
            Ok(Frame::Word(_)) => {
                assert_eq!(start, 0, "a word comes first or not at all");
                return (payloads, next);
            }
            Err(FrameLengthError { length }) => {
                assert!(*length <= 0 || *length as usize > PAYLOAD_SIZE_MAX);
                return (payloads, next);
            }
        }
    }
}
