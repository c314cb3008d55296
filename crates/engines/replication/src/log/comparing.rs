//! The log comparison between connecting members: the initial configuration and committed entries.

use super::{Entry, Log, Payload, base_of, persist_base};
use crate::configuration::Configuration;
use crate::persisted::Persisted;
use broadcast::Output;
use bytes::Bytes;
use std::sync::Arc;

impl Log {
    /// Whether another log with an entry of `term` at `index` must differ from the committed
    /// entries here. Terms never decrease along a log, so this also works for compacted entries.
    #[inline]
    pub fn contradicts(&self, index: u64, term: u64) -> bool {
        match self.term(index.min(self.committed)) {
            Some(own) if index <= self.committed => own != term && index > 0,
            Some(own) => own > term,
            None => self.base.term < term,
        }
    }

    /// The log's initial configuration, encoded as in a base; `None` once the base has advanced.
    pub fn origin(&self) -> Option<Bytes> {
        let (index, configuration) = self.configurations.front()?;
        (*index == 0).then(|| base_of(self.base, configuration).configuration)
    }

    /// Replaces the initial configuration of an empty log with a peer's. Returns whether it did.
    pub fn set_origin(
        &mut self,
        origin: &[u8],
        journal: &mut Persisted,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some(members) = Configuration::decode(origin).ok().filter(|_| self.last_index() == 0)
        else {
            return false;
        };
        persist_base(self.base, &members, journal, out);
        self.configurations = [(0, Arc::new(members))].into();
        true
    }

    /// The index, term and checksum of the last committed item in memory. Terms alone cannot
    /// distinguish two logs if members that were restored from old copies have reused a term.
    pub fn last_committed_item(&self) -> Option<(u64, [u64; 2])> {
        let mut indexes = (self.base.index + 1..=self.committed).rev();
        indexes.find_map(|index| Some((index, name(self.entry(index)?)?)))
    }

    /// Whether this log, a leader's, lacks an item that a follower has committed.
    pub fn lacks(&self, index: u64, item: [u64; 2]) -> bool {
        index > self.last_index()
            || self.entry(index).is_some_and(|entry| name(entry) != Some(item))
    }
}

fn name(entry: &Entry) -> Option<[u64; 2]> {
    let Payload::Item(item) = &entry.payload else { return None };
    Some([entry.term, crc32c::crc32c(item).into()])
}
