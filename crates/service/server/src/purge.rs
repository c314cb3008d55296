//! Periodically removes old snapshots and logs (`autopurge.purgeInterval`), on a dedicated thread.

use crate::periodic::Periodic;
use crate::settings::Settings;
use std::io;
use storage::{Dirs, Disk};

/// Starts the thread, if purging is configured. It purges immediately, and then once per interval.
pub(crate) fn start<D>(disk: D, settings: &Settings) -> io::Result<Option<Periodic>>
where
    D: Disk + Send + 'static,
{
    let storage = &settings.config.storage;
    let Some(interval) = storage.purge_interval else { return Ok(None) };
    let (dirs, retain) = (settings.dirs(), storage.purge_keep_snapshots as usize);
    Periodic::start("purge", interval, Box::new(move || purge(&disk, &dirs, retain))).map(Some)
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
