//! A connection without latencies: frames wait in it, one by one, until the exploration delivers
//! them.

use broadcast::{Addresses, Channel};
use sim_kit::net::{End, Packet};
use std::collections::VecDeque;

/// A connection. Side 0 has dialled; `pipes[s]` holds the frames that side `s` has sent, oldest
/// first.
#[derive(Clone, Debug)]
pub(super) struct Conn {
    pub(super) ends: [End; 2],
    pub(super) pipes: [VecDeque<Packet>; 2],
    pub(super) channel: Channel,
    pub(super) addresses: Addresses,
    /// Whether a member has accepted the connection.
    pub(super) up: bool,
}

impl Conn {
    /// Whether the connection has ended, or its end is on the way.
    pub(super) fn is_broken(&self) -> bool {
        let ends = |pipe: &VecDeque<Packet>| matches!(pipe.back(), Some(Packet::End(_)));
        self.pipes.iter().any(ends) || self.ends.iter().any(|end| !end.alive)
    }
}
