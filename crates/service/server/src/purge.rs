//! Periodically removes old snapshots and logs (`autopurge.purgeInterval`), on a dedicated thread.

use crate::periodic::Periodic;
use std::io;
use std::time::Duration;
use storage::{Dirs, Disk};

/// Starts the thread. It purges immediately, and then once per `interval`.
pub(crate) fn start<D>(
    disk: D,
    dirs: Dirs,
    retain: usize,
    interval: Duration,
) -> io::Result<Periodic>
where
    D: Disk + Send + 'static,
{
    Periodic::start("purge", interval, Box::new(move || purge(&disk, &dirs, retain)))
}

fn purge<D: Disk>(disk: &D, dirs: &Dirs, retain: usize) {
    match storage::purge(disk, dirs, retain) {
        Ok(removed) => {
            for path in &removed {
                tracing::info!(path = %path.display(), "Removing file: {}", path.display());
            }
            tracing::info!(removed = removed.len(), retain, "Purge task completed.");
        }
        Err(error) => tracing::error!(%error, "purging failed; it will be retried later"),
    }
}
