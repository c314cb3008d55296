//! Whether there is memory for the tree of a snapshot, beside the one that is served.

use super::RestoreError;
use crate::environment::kib;
use std::path::Path;
use storage::{Compression, Error, SnapshotItem, SnapshotReader, StdDisk};

/// Reads a snapshot once, without keeping anything, and compares what it would take with what the
/// machine has.
///
/// # Errors
/// If that is too little, or the snapshot cannot be read.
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

/// What a node takes in memory besides its path and data, in bytes, at most.
const NODE_SIZE: usize = 160;
