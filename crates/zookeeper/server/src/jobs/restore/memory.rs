//! Checks that a snapshot's tree is within the limit for trees, and that there is enough memory for
//! it in addition to the live tree.

use super::RestoreError;
use crate::jobs::data_size::snapshot_memory;
use crate::process::memory::memory_for_tree_copy;
use std::path::Path;
use storage::{Compression, Error};

/// Scans a snapshot without keeping its data, and compares the memory that its tree would need with
/// `tree_bytes_max` and with the available memory.
///
/// # Errors
/// If the tree is too large, or the snapshot cannot be read.
pub(super) fn check_snapshot_fits(
    file: &Path,
    compression: Compression,
    tree_bytes_max: usize,
) -> Result<(), RestoreError> {
    let bad = |error: Error| {
        if let Error::Corrupt { offset, damage, .. } = error {
            return RestoreError::Bad(format!("damaged or truncated: {damage} at byte {offset}"));
        }
        super::invalid_snapshot_error(file, error.to_string())
    };
    let needed = snapshot_memory(file, compression).map_err(bad)?;
    // A full tree is slightly above the limit, and its snapshot must remain restorable.
    if needed > tree_bytes_max.saturating_add(tree_bytes_max / 8) {
        return Err(RestoreError::Bad(format!(
            "its tree needs {needed} bytes of memory, but quorate.maxTreeBytes is {tree_bytes_max}: \
             give the servers more memory, or raise that limit"
        )));
    }
    let available = memory_for_tree_copy();
    if needed > available {
        let mib = |bytes: usize| bytes as u64 >> 20;
        return Err(RestoreError::Memory { needed: mib(needed), available: mib(available) });
    }
    Ok(())
}
