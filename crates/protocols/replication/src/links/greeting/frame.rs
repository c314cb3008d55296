//! The greeting and its frame, which is the same for all engines apart from their magic numbers.

use crate::frames::{self, HEADER, put_frame, put_words, read_u8, read_u16, read_words};
use base::NodeId;
use bytes::{BufMut, Bytes};

/// What each side of a connection says about itself, for the receiver to check for compatibility.
/// The dialler sends `Hello`, and the acceptor responds with `Welcome`. After that, both sides may
/// send the engine's messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HandshakeGreeting {
    /// The version of the sender's messages.
    pub version: u16,
    /// The number derived from the ensemble's name.
    pub cluster: u64,
    /// Identifies the state from which the sender's log started. The value is 0 while the log is
    /// still empty, and 1 if the log started from an empty state. Any other value is the number of
    /// an imported state. The value 0 is compatible with every history.
    pub history: u64,
    /// The sender.
    pub from: NodeId,
    /// In a `Hello`, the member that the dialler expects to reach; `None` in a `Welcome`.
    pub to: Option<NodeId>,
}

impl HandshakeGreeting {
    /// Appends the greeting as a frame. `magic` identifies the engine.
    pub fn put(&self, magic: [u8; 4], out: &mut Vec<u8>) {
        put_frame(out, |out| {
            if self.to.is_some() {
                out.put_u8(HELLO);
                out.put_slice(&magic);
            } else {
                out.put_u8(WELCOME);
            }
            out.put_u16_le(self.version);
            put_words(out, &[self.cluster, self.history, self.from.0]);
            if let Some(to) = self.to {
                put_words(out, &[to.0]);
            }
        });
    }

    /// Whether this frame has the kind of a greeting.
    #[inline]
    pub(crate) fn is_greeting(frame: &[u8]) -> bool {
        matches!(frame.get(HEADER), Some(&(HELLO | WELCOME)))
    }

    /// Reads a frame for which [`HandshakeGreeting::is_greeting`] holds.
    pub(crate) fn decode(frame: &Bytes, magic: [u8; 4]) -> Result<HandshakeGreeting, &'static str> {
        frames::decode(frame, |_, body| {
            let is_hello = read_u8(body)? == HELLO;
            if is_hello {
                *body = body.strip_prefix(&magic).ok_or("the peer runs another engine")?;
            }
            let version = read_u16(body)?;
            let [cluster, history, from] = read_words(body)?;
            let to = if is_hello { Some(NodeId(read_words::<1>(body)?[0])) } else { None };
            Ok(HandshakeGreeting { version, cluster, history, from: NodeId(from), to })
        })
    }
}

const HELLO: u8 = 1;
const WELCOME: u8 = 2;

#[cfg(test)]
mod tests {
    use super::HandshakeGreeting;
    use crate::frames::{HEADER, put_frame};
    use base::NodeId;
    use bytes::Bytes;

    const MAGIC: [u8; 4] = *b"QRAF";
    const WELCOME: HandshakeGreeting =
        HandshakeGreeting { version: 3, cluster: 7, history: 6, from: NodeId(5), to: None };
    const HELLO: HandshakeGreeting = HandshakeGreeting { to: Some(NodeId(4)), ..WELCOME };

    fn frame_with(body: &[u8]) -> Bytes {
        let mut frame = Vec::new();
        put_frame(&mut frame, |out| out.extend(body));
        frame.into()
    }

    #[test]
    fn greetings_keep_their_bytes_and_have_one_valid_length() {
        let fields = [7, 6, 5].map(u64::to_le_bytes).concat();
        let hello = [&b"\x01QRAF\x03\0"[..], &fields, &4_u64.to_le_bytes()].concat();
        let welcome = [&b"\x02\x03\0"[..], &fields].concat();
        for (greeting, body) in [(HELLO, hello), (WELCOME, welcome)] {
            let mut frame = Vec::new();
            greeting.put(MAGIC, &mut frame);
            assert_eq!(frame[HEADER..], body);
            assert!(HandshakeGreeting::is_greeting(&frame));
            let decode = |body: &[u8]| HandshakeGreeting::decode(&frame_with(body), MAGIC);
            assert_eq!(decode(&body), Ok(greeting));
            assert!((0..body.len()).all(|len| decode(&body[..len]).is_err()));
            assert_eq!(decode(&[&body[..], &[0]].concat()), Err("it has trailing bytes"));
        }
    }

    #[test]
    fn hello_of_another_engine_is_refused() {
        let mut frame = Vec::new();
        HELLO.put(*b"QPAX", &mut frame);
        let decoded = HandshakeGreeting::decode(&frame.into(), MAGIC);
        assert_eq!(decoded, Err("the peer runs another engine"));
    }
}
