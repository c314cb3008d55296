//! The transaction log: `log.<zxid>` files of checksummed records, padded with zeros.
//!
//! A file is a header of 16 bytes (magic, version, and the *durable mark*, see below), then records
//! `checksum: long, length: int, payload, 'B'`, then zeros. The checksum is the payload's Adler-32.
//!
//! The durable mark is a Quorate extension. It uses the `dbid` field, which ZooKeeper sets to zero
//! and never reads. The mark is the offset up to which the file was known to be durable when the
//! mark was written. When recovery finds an invalid record, the mark shows whether a crash tore the
//! write of the last batch, or acknowledged records were corrupted. A mark of zero, as in
//! ZooKeeper's files, guarantees nothing.

mod ahead;
mod beside;
mod current;
mod entries;
mod reader;
mod scan;
mod settle;
mod survey;
#[cfg(test)]
mod tests;
mod trim;
mod truncate;
mod writer;

pub use ahead::{Ahead, AheadPlan};
pub(crate) use ahead::{Preallocation, Spare, make_spare};
pub(crate) use beside::Written;
pub use beside::{SyncDone, SyncJob};
pub use entries::{LogEntry, read_entries};
pub use reader::{FINDINGS_MAX, Finding, LogReader, LogRecord, ReadOptions, Tail, last_logged};
pub(crate) use settle::{settle, write_again};
pub(crate) use trim::trim;
pub use truncate::truncate_log;
pub(crate) use truncate::{cut, remove_after};
pub use writer::{LogOptions, TxnLog, padded_size};

use simd_adler32::Adler32;
use std::sync::LazyLock;

/// The size of the checksum and length fields that precede the payload.
const PREFIX_SIZE: usize = 12;
/// The last byte of every record.
const TRAILER: u8 = b'B';
/// The offset of the durable mark, which is a part of the header.
const MARK_OFFSET: u64 = 8;
/// The offset of the first record, directly after the header.
const HEADER_SIZE: u64 = wire::SnapshotHeader::SIZE as u64;

/// The checksum stored in the file for a record with this payload.
#[must_use]
#[inline]
pub fn record_checksum(payload: &[u8]) -> u64 {
    // Creating a new instance would repeat the detection of the CPU's vector instructions.
    static EMPTY: LazyLock<Adler32> = LazyLock::new(Adler32::new);
    let mut sum = EMPTY.clone();
    sum.write(payload);
    u64::from(sum.finish())
}
