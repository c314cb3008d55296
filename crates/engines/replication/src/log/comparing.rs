//! What members compare of their logs when they connect: the beginning, and what is committed.

use super::{Entry, Log, Payload, base_of, persist_base};
use crate::configuration::Configuration;
use crate::persisted::Persisted;
use broadcast::Output;
use bytes::Bytes;
use std::sync::Arc;

impl Log {
    /// Whether another log with an entry of `term` at `index` must differ from what is committed
    /// here. Terms never decrease along a log, which also tells about entries that are compacted.
    #[inline]
    pub fn contradicts(&self, index: u64, term: u64) -> bool {
        match self.term(index.min(self.committed)) {
            Some(own) if index <= self.committed => own != term && index > 0,
            Some(own) => own > term,
            None => self.base.term < term,
        }
    }

    /// The members with which the log began, as a base has them; `None` if it begins later by now.
    pub fn origin(&self) -> Option<Bytes> {
        let (index, configuration) = self.configurations.front()?;
        (*index == 0).then(|| base_of(self.base, configuration).configuration)
    }

    /// Lets a log that is still empty begin with the members that another log began with. Returns
    /// whether it does.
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

    /// The index of the last committed item in memory, and its term and checksum. Terms alone do not
    /// tell two logs apart if members that were restored from old copies have used a term again.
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
