//! One direction of a connection.

use base::{Rng, Time};
use bytes::Bytes;
use std::collections::VecDeque;

/// An item on its way in a pipe.
#[derive(Clone, Debug)]
pub enum Packet {
    /// Bytes that a member has sent together.
    Bytes(Bytes),
    /// The end of the connection, with the reason for people.
    End(&'static str),
}

/// What one side has sent and the other has not read, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct Pipe {
    queue: VecDeque<(Time, Packet)>,
    /// Whether an event is planned for the arrival of the oldest packet.
    pub(super) flowing: bool,
    /// When the latest packet arrives. Nothing that is sent after it may arrive earlier.
    pub(super) last: Time,
}

impl Pipe {
    /// Loses everything that is on its way.
    pub(super) fn clear(&mut self) {
        self.queue.clear();
    }

    /// Adds a packet that would arrive at `at`. Returns the time for which the caller must plan an
    /// event, if none is planned.
    pub(super) fn push(&mut self, at: Time, packet: Packet) -> Option<Time> {
        let at = self.last.max(at);
        self.last = at;
        self.queue.push_back((at, packet));
        (!std::mem::replace(&mut self.flowing, true)).then_some(at)
    }

    /// Returns the time for which the caller must plan an event, if a packet is left and no event
    /// is planned.
    pub(super) fn flow_again(&mut self) -> Option<Time> {
        let (at, _) = self.queue.front().filter(|_| !self.flowing)?;
        self.flowing = true;
        Some(*at)
    }

    /// Takes everything that has arrived by `now` as one packet, or only a part of it if `cut` is
    /// set.
    pub(super) fn take(&mut self, now: Time, cut: bool, rng: &mut Rng) -> Option<Packet> {
        let (_, first) = self.queue.pop_front()?;
        let Packet::Bytes(mut bytes) = first else { return Some(first) };
        let mut together: Vec<u8> = Vec::new();
        while let Some((at, Packet::Bytes(more))) = self.queue.front() {
            if *at > now {
                break;
            }
            if together.is_empty() {
                together.extend_from_slice(&bytes);
            }
            together.extend_from_slice(more);
            self.queue.pop_front();
        }
        if !together.is_empty() {
            bytes = Bytes::from(together);
        }
        if cut && bytes.len() > 1 {
            let rest = bytes.split_off(rng.between(1, bytes.len() as u64 - 1) as usize);
            self.queue.push_front((now, Packet::Bytes(rest)));
        }
        Some(Packet::Bytes(bytes))
    }
}
