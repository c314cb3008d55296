//! Removes old snapshots and logs: once per `autopurge.purgeInterval`, and earlier while the disk
//! is short of space. The thread of [`crate::jobs::disk_space`] runs it.

use crate::settings::Settings;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use storage::{DataDirs, Disk};

/// Purges on a schedule, and early when space is short.
pub(crate) struct SnapshotPurger {
    dirs: DataDirs,
    retain: usize,
    interval: Duration,
    last_scheduled: Option<Instant>,
    last_early: Option<Instant>,
}

impl SnapshotPurger {
    /// `None` if purging is off.
    pub(crate) fn new(settings: &Settings) -> Option<SnapshotPurger> {
        let storage = &settings.config.storage;
        Some(SnapshotPurger {
            dirs: settings.dirs(),
            retain: storage.purge_keep_snapshots as usize,
            interval: storage.purge_interval?,
            last_scheduled: None,
            last_early: None,
        })
    }

    /// Purges at the first call, and then once per interval.
    pub(crate) fn purge_on_schedule<D: Disk>(&mut self, disk: &D) {
        if restart_interval_if_due(&mut self.last_scheduled, self.interval)
            && let Some(removed) =
                report(storage::purge_by_regular_snapshots(disk, &self.dirs, self.retain))
        {
            tracing::info!(removed, retain = self.retain, "Purge task completed.");
        }
    }

    /// Purges because space is short, unless it has just done so. Interim snapshots count too, as a
    /// full disk is worse than a short history.
    pub(crate) fn purge_early<D: Disk>(&mut self, disk: &D) {
        if restart_interval_if_due(&mut self.last_early, EARLY_INTERVAL) {
            report(storage::purge(disk, &self.dirs, self.retain));
        }
    }
}

/// Logs the result of a purge. Returns the number of removed files; `None` after an error.
fn report(purged: Result<Vec<PathBuf>, storage::Error>) -> Option<usize> {
    let removed = purged
        .inspect_err(|error| tracing::error!(%error, "purging failed; it will be retried later"))
        .ok()?;
    for path in &removed {
        tracing::info!(path = %path.display(), "Removing file: {}", path.display());
    }
    Some(removed.len())
}

/// Whether `interval` has passed since `last`. If so, the next interval begins.
fn restart_interval_if_due(last: &mut Option<Instant>, interval: Duration) -> bool {
    let is_due = last.is_none_or(|last| last.elapsed() >= interval);
    if is_due {
        *last = Some(Instant::now());
    }
    is_due
}

/// The minimum time between two purges for lack of space.
const EARLY_INTERVAL: Duration = Duration::from_secs(5);
