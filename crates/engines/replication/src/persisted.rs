//! Numbers the records of a member's journal.

use base::Lsn;
use broadcast::{Output, Record};

/// Numbers the records of this member's journal, from 1, and knows up to which they are durable.
/// The host makes them durable in their order.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct Persisted {
    /// The last record that was given to the host.
    pub lsn: Lsn,
    /// The last record that is durable, and all before it.
    pub durable: Lsn,
}

impl Persisted {
    /// Has the host write a record.
    #[inline]
    pub fn persist(&mut self, record: Record, out: &mut Vec<Output>) -> Lsn {
        self.lsn = Lsn(self.lsn.0 + 1);
        out.push(Output::Persist { lsn: self.lsn, record });
        self.lsn
    }
}
