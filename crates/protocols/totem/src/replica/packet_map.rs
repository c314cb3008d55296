//! Maps the ring's packets to log entries and journal records. The mapping tells the ring which
//! packets are durable, and tells the log which entries have reached all members.

use base::Lsn;
use std::collections::VecDeque;

/// The bookkeeping for the packets that the current ring has delivered.
#[derive(Clone, Debug, Default)]
pub(super) struct PacketDurabilityTracker {
    /// The last delivered packet.
    seen: u64,
    /// The last packet reported to the ring as stored.
    reported: u64,
    /// For each packet that is not durable yet, its last journal record.
    writing: VecDeque<(Lsn, u64)>,
    /// The entries that have not reached all members yet, as (packet, last index).
    entries: VecDeque<(u64, u64)>,
}

impl PacketDurabilityTracker {
    /// Records that the ring has delivered a message from this packet.
    pub(super) fn record_delivered(&mut self, packet: u64) {
        self.seen = packet;
    }

    /// Records that the last delivered packet produced this journal record.
    pub(super) fn record_journal_write(&mut self, lsn: Lsn) {
        match self.writing.back_mut() {
            Some((last, packet)) if *packet == self.seen => *last = lsn,
            Some(_) | None => self.writing.push_back((lsn, self.seen)),
        }
    }

    /// Records that the last delivered packet extended the log to this index.
    pub(super) fn record_log_index(&mut self, index: u64) {
        match self.entries.back_mut() {
            Some((packet, last)) if *packet == self.seen => *last = index,
            Some(_) | None => self.entries.push_back((self.seen, index)),
        }
    }

    /// The packet up to which everything is durable, if it has advanced since the last call.
    pub(super) fn take_newly_stored(&mut self, durable: Lsn) -> Option<u64> {
        while self.writing.pop_front_if(|(lsn, _)| *lsn <= durable).is_some() {}
        let stored = self.writing.front().map_or(self.seen, |(_, packet)| packet - 1);
        let is_news = stored > self.reported;
        self.reported = self.reported.max(stored);
        is_news.then_some(stored)
    }

    /// Records that all members have the packets up to `upto`. Returns the last log index that has
    /// become safe as a result.
    pub(super) fn mark_safe(&mut self, upto: u64) -> Option<u64> {
        let mut last = None;
        while let Some((_, index)) = self.entries.pop_front_if(|(packet, _)| *packet <= upto) {
            last = Some(index);
        }
        last
    }
}
