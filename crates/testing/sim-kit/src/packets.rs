//! A network of single packets, which can be lost, duplicated, reordered or blocked.

use crate::Command;
use base::Rng;
use std::collections::BTreeSet;
use std::time::Duration;

/// How the network behaves now.
#[derive(Clone, Debug)]
pub struct PacketNet {
    /// The shortest way of a datagram.
    pub delay: Duration,
    /// Up to so much comes on top, for each datagram anew. More than the time between two datagrams
    /// lets them overtake each other.
    pub jitter: Duration,
    /// So many datagrams of 1,000 are lost.
    pub loss: u64,
    /// So many of 1,000 arrive twice.
    pub doubled: u64,
    /// The directions between two members on which nothing arrives.
    pub blocked: BTreeSet<(usize, usize)>,
    /// The same, for datagrams alone: some firewalls are like that.
    pub datagrams_blocked: BTreeSet<(usize, usize)>,
    /// Which part of a divided network each member is in. Empty if all are in one.
    pub parts: Vec<u8>,
}

impl Default for PacketNet {
    fn default() -> PacketNet {
        PacketNet {
            delay: Duration::from_micros(250),
            jitter: Duration::from_micros(250),
            loss: 0,
            doubled: 0,
            blocked: BTreeSet::new(),
            datagrams_blocked: BTreeSet::new(),
            parts: Vec::new(),
        }
    }
}

/// After this time a lost packet of a connection is sent again, once it is open.
const AGAIN: Duration = Duration::from_millis(200);
/// After this time the first packet of a connection is.
const DIAL_AGAIN: Duration = Duration::from_secs(1);
/// More packets than this are not lost in a row: the asker has given up by then.
const LOST_MAX: u32 = 8;

impl PacketNet {
    /// Performs a command that blocks or unblocks links. Returns `false` for any other command.
    pub fn perform(&mut self, command: &Command) -> bool {
        if let Command::Block { links, .. } = command {
            self.blocked.extend(links);
        } else if let Command::Unblock { links } = command {
            self.blocked.retain(|link| !links.contains(link));
        } else {
            return false;
        }
        true
    }

    /// Draws whether the next packet is lost.
    pub fn loses(&self, rng: &mut Rng) -> bool {
        rng.below(1000) < self.loss
    }

    /// Whether anything gets from one member to another.
    #[must_use]
    pub fn is_open(&self, from: usize, to: usize) -> bool {
        let part = |member: usize| self.parts.get(member).copied().unwrap_or(0);
        part(from) == part(to) && !self.blocked.contains(&(from, to))
    }

    /// Draws the latency of one packet.
    pub fn takes(&self, rng: &mut Rng) -> Duration {
        self.delay + Duration::from_nanos(rng.between(0, self.jitter.as_nanos() as u64))
    }

    /// When a datagram arrives: never, once or twice.
    pub fn datagram(
        &self,
        from: usize,
        to: usize,
        rng: &mut Rng,
    ) -> impl Iterator<Item = Duration> + use<> {
        let is_open = self.is_open(from, to) && !self.datagrams_blocked.contains(&(from, to));
        let first = (is_open && !self.loses(rng)).then(|| self.takes(rng));
        let again = first.filter(|_| self.doubled > 0 && rng.below(1000) < self.doubled);
        let again = again.map(|_| self.takes(rng) * 3);
        first.into_iter().chain(again)
    }

    /// How long a packet of a connection takes. Lost ones are sent again.
    pub fn packet(&self, is_dialling: bool, rng: &mut Rng) -> Duration {
        let pause = if is_dialling { DIAL_AGAIN } else { AGAIN };
        let lost = (0..LOST_MAX).take_while(|_| self.loses(rng)).count() as u32;
        // Each attempt waits twice as long as the one before.
        self.takes(rng) + pause * ((1 << lost) - 1)
    }
}
