//! Helpers that emit outputs and number the records.

use crate::contract::{DurableRecord, Message, Output};
use base::{Lsn, NodeId};

/// Numbers the records that a process writes. The numbering starts over when the process restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct RecordCounter {
    last: Lsn,
}

impl RecordCounter {
    pub(crate) const NEW: RecordCounter = RecordCounter { last: Lsn::ZERO };

    /// Writes a record, and returns its number.
    pub(crate) fn write(&mut self, record: DurableRecord, out: &mut Vec<Output>) -> Lsn {
        self.last = Lsn(self.last.0 + 1);
        out.push(Output::Persist { lsn: self.last, record });
        self.last
    }

    /// The number of the last record. An output that depends on the current state must wait until
    /// this record is durable.
    pub(crate) const fn last(&self) -> Lsn {
        self.last
    }
}

/// Sends one message to several processes.
pub(crate) fn send_to_all(
    to: impl IntoIterator<Item = NodeId>,
    message: Message,
    after: Lsn,
    out: &mut Vec<Output>,
) {
    out.extend(to.into_iter().map(|to| Output::Send { to, message, after }));
}
