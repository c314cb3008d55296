//! Which packets of the ring have brought what into the log: so the ring learns what is on the disk,
//! and the log what all members have.

use base::Lsn;
use std::collections::VecDeque;

/// What the present ring has delivered.
#[derive(Clone, Debug, Default)]
pub(super) struct Placing {
    /// The last packet.
    seen: u64,
    /// What the ring was told last.
    told: u64,
    /// The last record of each packet that is on its way to the disk.
    writing: VecDeque<(Lsn, u64)>,
    /// Entries that not all members have yet, with their packets.
    entries: VecDeque<(u64, u64)>,
}

impl Placing {
    /// The ring has delivered something of this packet.
    pub(super) fn saw(&mut self, packet: u64) {
        self.seen = packet;
    }

    /// The packet seen last has led to this record.
    pub(super) fn wrote(&mut self, lsn: Lsn) {
        match self.writing.back_mut() {
            Some((last, packet)) if *packet == self.seen => *last = lsn,
            Some(_) | None => self.writing.push_back((lsn, self.seen)),
        }
    }

    /// It has brought the log up to this entry.
    pub(super) fn placed(&mut self, index: u64) {
        match self.entries.back_mut() {
            Some((packet, last)) if *packet == self.seen => *last = index,
            Some(_) | None => self.entries.push_back((self.seen, index)),
        }
    }

    /// Up to which packet nothing is missing on the disk, if that is news.
    pub(super) fn stored(&mut self, durable: Lsn) -> Option<u64> {
        while self.writing.pop_front_if(|(lsn, _)| *lsn <= durable).is_some() {}
        let stored = self.writing.front().map_or(self.seen, |(_, packet)| packet - 1);
        let is_news = stored > self.told;
        self.told = self.told.max(stored);
        is_news.then_some(stored)
    }

    /// All members have the packets up to here: up to which entry?
    pub(super) fn safe(&mut self, upto: u64) -> Option<u64> {
        let mut last = None;
        while let Some((_, index)) = self.entries.pop_front_if(|(packet, _)| *packet <= upto) {
            last = Some(index);
        }
        last
    }
}
