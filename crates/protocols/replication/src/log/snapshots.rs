//! How snapshots affect the log: a local snapshot moves the log's base, and a received snapshot
//! replaces the whole log.

use super::{
    Arc, Configuration, JournalSequencer, Log, LogPosition, Output, Record, Zxid, base_record,
    persist_base,
};

impl Log {
    /// Handles the service's checkpoint at this zxid: moves the start of the log on disk to the
    /// last mark that the checkpoint covers.
    pub fn checkpointed(
        &mut self,
        at: Zxid,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        let Some(position) = self.base_candidates.take_reached(|position| position.at <= at) else {
            return;
        };
        assert!(position.index >= self.disk_base, "the base on disk never moves backwards");
        assert!(position.index <= self.delivered, "only delivered entries are compacted");
        let configuration = Arc::clone(self.configuration_at(position.index));
        self.disk_base = position.index;
        persist_base(position, &configuration, journal, out);
        while self.configurations.get(1).is_some_and(|(index, _)| *index <= position.index) {
            self.configurations.pop_front();
        }
    }

    /// The log base for a snapshot that is sent now. It is the last entry that is both delivered
    /// and durable, because the service might not have applied later entries yet.
    pub fn snapshot_base(
        &self,
        journal: &JournalSequencer,
    ) -> (u64, u64, Zxid, Arc<Configuration>) {
        let index = self.delivered.min(self.durable_index(journal));
        let term =
            self.term(index).expect("delivered entries stay in memory until they are durable");
        (index, term, self.zxid_at(index), Arc::clone(self.configuration_at(index)))
    }

    /// Records the log base of an incoming snapshot. The old log stays valid until the snapshot is
    /// durable, so a crash leaves either the old log with the old state, or the new log with the
    /// new state.
    pub fn record_incoming_base(
        (index, term, at): (u64, u64, Zxid),
        configuration: &Configuration,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        journal.persist(
            Record::Announced(base_record(LogPosition { index, term, at }, configuration)),
            out,
        );
    }

    /// Restarts with an empty log after the leader's snapshot is installed.
    pub fn reset_to_snapshot(
        &mut self,
        (index, term, at): (u64, u64, Zxid),
        configuration: Arc<Configuration>,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        assert!(index >= self.committed, "a snapshot never moves the log backwards");
        if self.last_index() > index {
            // Truncate the entries after the snapshot, which the journal would otherwise keep. The
            // leader will retransmit them.
            journal.persist(Record::Cut { from: index + 1 }, out);
        }
        self.base = LogPosition { index, term, at };
        self.entries.clear();
        self.base_candidates.clear();
        self.committed = index;
        self.delivered = index;
        self.disk_base = index;
        self.delivered_bytes = 0;
        self.delivered_weight = 0;
        self.uncommitted_bytes = 0;
        self.configurations = [(index, configuration)].into();
    }
}
