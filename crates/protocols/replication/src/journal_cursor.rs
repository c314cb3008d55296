//! The sequence numbers of a member's journal, and the register that records the state from which
//! the member's log started.

use base::Lsn;
use broadcast::{Output, Record};

/// Numbers the journal records from 1 and tracks which are durable. The host makes them durable in
/// order.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct JournalSequencer {
    /// The last record that was given to the host.
    pub lsn: Lsn,
    /// The record up to which all records are durable.
    pub durable: Lsn,
}

impl JournalSequencer {
    /// Has the host write a record.
    #[inline]
    pub fn persist(&mut self, record: Record, out: &mut Vec<Output>) -> Lsn {
        self.lsn = Lsn(self.lsn.0 + 1);
        out.push(Output::Persist { lsn: self.lsn, record });
        self.lsn
    }

    /// Has the host write a register.
    pub fn set_register(&mut self, name: &'static str, value: u64, out: &mut Vec<Output>) -> Lsn {
        self.persist(Record::Register { name, value: value.cast_signed() }, out)
    }
}

/// Identifies the imported state that a log began with; 0 if the log began empty.
#[derive(Clone, Copy, Debug, Hash)]
pub struct ImportedStateId(pub u64);

impl ImportedStateId {
    /// The register that stores the history.
    pub const REGISTER: &str = "history";

    /// The value of [`HandshakeGreeting::history`](crate::HandshakeGreeting::history) for a log
    /// that ends at `last`.
    #[must_use]
    #[inline]
    pub fn announced(self, last: u64) -> u64 {
        if self.0 == 0 { u64::from(last > 0) } else { self.0 }
    }

    /// Permanently adopts the history that the sender of a snapshot has announced.
    pub fn adopt(&mut self, history: u64, journal: &mut JournalSequencer, out: &mut Vec<Output>) {
        if history > 1 && self.0 != history {
            self.0 = history;
            journal.set_register(ImportedStateId::REGISTER, history, out);
        }
    }
}
