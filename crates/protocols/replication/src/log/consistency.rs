//! How connecting members compare their logs: by initial configuration and by committed entries.

use super::{Entry, EntryPayload, Log, base_record, persist_base};
use crate::admission::AdmissionState;
use crate::configuration::Configuration;
use crate::journal_cursor::JournalSequencer;
use base::Rng;
use broadcast::Output;
use bytes::Bytes;
use std::sync::Arc;

impl Log {
    /// Whether another log conflicts with this log's committed entries, given that the other log's
    /// entry at `index` has the term `term`. Terms never decrease along a log, so the check also
    /// works for compacted entries.
    #[inline]
    pub fn contradicts(&self, index: u64, term: u64) -> bool {
        match self.term(index.min(self.committed)) {
            Some(own) if index <= self.committed => own != term && index > 0,
            Some(own) => own > term,
            None => self.base.term < term,
        }
    }

    /// The log's initial configuration, encoded as in a base; `None` once the base has advanced.
    pub fn initial_configuration(&self) -> Option<Bytes> {
        let (index, configuration) = self.configurations.front()?;
        (*index == 0).then(|| base_record(self.base, configuration).configuration)
    }

    /// Settles the initial configuration at the start of a member, and passes it to `admission`.
    pub fn initialize_origin(
        &mut self,
        admission: &mut AdmissionState,
        rng: &mut Rng,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        if let Some(file) = admission.adopt_edited_file(self.configuration().1, rng, journal, out) {
            let origin = base_record(self.base, file).configuration;
            self.set_initial_configuration(&origin, journal, out);
        }
        let origin = self.initial_configuration().unwrap_or_default();
        admission.set_origin(origin, self.last_index() > 0);
    }

    /// If the log is empty, replaces its initial configuration. Returns whether it did.
    pub fn set_initial_configuration(
        &mut self,
        origin: &[u8],
        journal: &mut JournalSequencer,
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

    /// The index, term and checksum of the last committed item in memory. The checksum is needed
    /// because members that were restored from old copies can reuse a term for different entries.
    pub fn last_committed_item(&self) -> Option<(u64, [u64; 2])> {
        let mut indexes = (self.base.index + 1..=self.committed).rev();
        indexes.find_map(|index| Some((index, item_fingerprint(self.entry(index)?)?)))
    }

    /// On a leader: whether its log lacks an item that a follower has committed.
    pub fn lacks_committed_item(&self, index: u64, item: [u64; 2]) -> bool {
        index > self.last_index()
            || self.entry(index).is_some_and(|entry| item_fingerprint(entry) != Some(item))
    }
}

fn item_fingerprint(entry: &Entry) -> Option<[u64; 2]> {
    let EntryPayload::Item(item) = &entry.payload else { return None };
    Some([entry.term, crc32c::crc32c(item).into()])
}
