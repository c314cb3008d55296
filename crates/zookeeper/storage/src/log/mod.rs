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

mod background_sync;
mod current;
mod entries;
mod preallocation;
mod reader;
mod scan;
mod startup_sync;
mod tail_check;
#[cfg(test)]
mod tests;
mod trim;
mod truncate;
mod writer;

pub(crate) use background_sync::SyncJobPosition;
pub use background_sync::{SyncJob, SyncJobResult};
pub use entries::{LogEntry, read_entries};
pub(crate) use preallocation::{PreallocatedFile, PreallocationState, make_spare};
pub use preallocation::{PreallocationJob, PreallocationResult};
pub use reader::{
    FINDINGS_MAX, LogAnomaly, LogReader, LogRecord, LogWriterState, ReadOptions, last_logged,
};
pub(crate) use startup_sync::{rewrite_range, sync_recovered_files};
pub(crate) use trim::trim_log_padding;
pub use truncate::truncate_log;
pub(crate) use truncate::{remove_after, truncate_file};
use writer::padded_size;
pub use writer::{LogOptions, TxnLog};

use simd_adler32::Adler32;
use std::sync::LazyLock;

/// The size of the checksum and length fields that precede the payload.
const PREFIX_SIZE: usize = 12;
/// The last byte of every record.
const TRAILER: u8 = b'B';
/// The offset of the durable mark, which is a part of the header.
const MARK_OFFSET: u64 = 8;
/// The offset of the first record, directly after the header.
const HEADER_SIZE: u64 = wire::FileHeader::SIZE as u64;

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
