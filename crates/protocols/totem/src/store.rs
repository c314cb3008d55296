//! The packets of one ring that some member may still need.

use crate::message::DataPacket;
use std::collections::VecDeque;

/// The packets of a ring, indexed by sequence number.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct PacketStore {
    /// All packets up to here have been released.
    released: u64,
    /// The packets after `released`.
    packets: VecDeque<Option<DataPacket>>,
    /// No packet up to here is missing.
    aru: u64,
}

impl PacketStore {
    /// The store of a ring that has already sent and released this many packets.
    #[cfg(test)]
    pub(crate) fn starting_after(released: u64) -> PacketStore {
        PacketStore { released, packets: VecDeque::new(), aru: released }
    }

    /// The aru (all received up to): no packet up to here is missing.
    pub(crate) fn aru(&self) -> u64 {
        self.aru
    }

    /// The highest sequence number that has been stored, including released packets.
    pub(crate) fn highest_seq(&self) -> u64 {
        // The last slot is never empty.
        self.released + self.packets.len() as u64
    }

    pub(crate) fn released_seq(&self) -> u64 {
        self.released
    }

    pub(crate) fn get(&self, seq: u64) -> Option<&DataPacket> {
        let at = seq.checked_sub(self.released + 1)?;
        self.packets.get(usize::try_from(at).ok()?)?.as_ref()
    }

    /// Adds a packet and returns whether it is new. A packet that is too far ahead is dropped, and
    /// is requested again later.
    pub(crate) fn insert(&mut self, packet: DataPacket) -> bool {
        let Some(at) = packet.seq.checked_sub(self.released + 1) else { return false };
        let Some(at) = usize::try_from(at).ok().filter(|at| *at < PACKETS_MAX) else {
            return false;
        };
        if at >= self.packets.len() {
            self.packets.resize_with(at + 1, || None);
        }
        let place = &mut self.packets[at];
        if place.is_some() {
            return false;
        }
        *place = Some(packet);
        while self.get(self.aru + 1).is_some() {
            self.aru += 1;
        }
        true
    }

    /// The packets up to `upto` that are missing.
    pub(crate) fn missing(&self, upto: u64) -> impl Iterator<Item = u64> {
        (self.aru + 1..=upto).filter(|seq| self.get(*seq).is_none())
    }

    /// Discards the packets up to `upto`, which all members have.
    pub(crate) fn release_upto(&mut self, upto: u64) {
        let count = upto.min(self.aru).saturating_sub(self.released);
        self.packets.drain(..usize::try_from(count).expect("they are in memory"));
        self.released += count;
        debug_assert!(self.released <= self.aru, "only received packets are released");
        debug_assert!(self.aru <= self.highest_seq(), "the aru is a packet that was stored");
    }
}

/// The maximum number of packets kept per ring. [`SizeLimits::unstable`](crate::SizeLimits) is
/// smaller.
pub(crate) const PACKETS_MAX: usize = 1 << 16;
