//! Checks that there is enough memory for a snapshot's tree in addition to the live tree.

use super::RestoreError;
use crate::environment::kib;
use std::path::Path;
use storage::{Compression, Error, SnapshotItem, SnapshotReader, StdDisk};

/// Scans a snapshot without keeping its data, and compares the memory that its tree would need with
/// the available memory.
///
/// # Errors
/// If there is not enough memory, or the snapshot cannot be read.
pub(super) fn check(file: &Path, compression: Compression) -> Result<(), RestoreError> {
    let bad = |error: Error| {
        if let Error::Corrupt { offset, damage, .. } = error {
            return RestoreError::Bad(format!("damaged or truncated: {damage} at byte {offset}"));
        }
        super::bad(file, error.to_string())
    };
    let mut reader = SnapshotReader::open(&StdDisk, file, compression).map_err(bad)?;
    let mut needed = 0;
    while let Some(item) = reader.next_item().map_err(bad)? {
        if let SnapshotItem::Node(node) = item {
            needed += node.path.len() + node.data.map_or(0, <[u8]>::len) + NODE_SIZE;
        }
    }
    let available = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let Some(available) = kib(&available, "MemAvailable:") else { return Ok(()) };
    let needed = needed as u64 >> 10;
    if needed <= available / 2 {
        return Ok(());
    }
    Err(RestoreError::Memory { needed: needed >> 10, available: available >> 10 })
}

/// An upper bound for the memory of a znode, excluding its path and data, in bytes.
const NODE_SIZE: usize = 160;
