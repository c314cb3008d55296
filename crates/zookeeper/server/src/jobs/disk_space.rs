//! Monitors the free disk space, on a dedicated thread: it warns before the disk is full, purges
//! early, and decides when a server whose disk was full may resume.
//!
//! Both thresholds are the size of the next snapshot plus a share of the file system. A server
//! that resumed with less would fill the disk again at once, and restart over and over.

#[cfg(test)]
mod tests;

use crate::jobs::purge::SnapshotPurger;
use crate::process::periodic::PeriodicThread;
use crate::service::SharedServerState;
use crate::settings::Settings;
use crate::status::alarms::{self, AlarmKind};
use crate::status::disk_failure::DiskFailure;
use crate::status::published::PublishedMemberState;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{Disk, DiskFile};
use tree::Tree;

/// Starts the thread. It may block on the disk, so it evaluates no other alarms.
pub(crate) fn start_monitor<D>(
    disk: D,
    state: &Arc<SharedServerState>,
) -> io::Result<PeriodicThread>
where
    D: Disk + Send + 'static,
{
    let mut monitor = DiskSpaceMonitor::new(disk, &state.settings);
    let state = Arc::clone(state);
    let check = move || {
        let snapshot = estimate_snapshot_size(&state.shared.tree());
        monitor.check(&state.published, snapshot);
    };
    PeriodicThread::start("disk-space", alarms::CHECK_INTERVAL, Box::new(check))
}

/// Checks a server's directories.
pub(crate) struct DiskSpaceMonitor<D> {
    disk: D,
    /// `None` on an observer that keeps no state on disk.
    dirs: Option<storage::DataDirs>,
    /// `None` if purging is off.
    purger: Option<SnapshotPurger>,
    /// Whether the server has been told that it may resume.
    has_resumed: bool,
}

impl<D: Disk> DiskSpaceMonitor<D> {
    pub(crate) fn new(disk: D, settings: &Settings) -> DiskSpaceMonitor<D> {
        let dirs = (!settings.is_diskless()).then_some(settings.dirs());
        DiskSpaceMonitor { disk, dirs, purger: SnapshotPurger::new(settings), has_resumed: false }
    }

    /// Purges if that is due, and updates the alarms. `snapshot` is the size of the next snapshot.
    fn check(&mut self, published: &PublishedMemberState, snapshot: u64) {
        let alarms = &published.alarms;
        let is_raised = alarms.message(AlarmKind::DiskSpace).is_some();
        let margin = if is_raised { FreeSpaceMargin::ALL_CLEAR } else { FreeSpaceMargin::WARNING };
        if let Some(purger) = &mut self.purger {
            purger.purge_on_schedule(&self.disk);
        }
        if self.low_space_alarm(snapshot, margin).is_some() {
            self.purge_early(snapshot);
        }
        alarms.set(AlarmKind::DiskSpace, self.low_space_alarm(snapshot, margin));
        let Some(failure) = published.disk_failure.get() else { return };
        if failure.full_dir.is_none() || self.has_resumed {
            return;
        }
        match self.reason_not_to_resume(failure, snapshot) {
            Some(message) => alarms.set(AlarmKind::DiskFailure, Some(message)),
            None => {
                self.has_resumed = true;
                published.space_freed.notify_one();
            }
        }
    }

    /// Why the server cannot resume yet after a full disk; `None` if it can.
    pub(crate) fn reason_not_to_resume(
        &mut self,
        failure: &DiskFailure,
        snapshot: u64,
    ) -> Option<String> {
        self.purge_early(snapshot);
        // The full directory may be a third one, such as that of the configuration file.
        let mut needs = self.required_space(snapshot);
        needs.extend(failure.full_dir.iter().map(|dir| (dir.clone(), 0)));
        needs.retain(|(dir, _)| self.disk.exists(dir).unwrap_or(true));
        let cause = needs.iter().find_map(|(dir, snapshot)| {
            let needed = snapshot + FreeSpaceMargin::RESUME.bytes_for(self.disk.capacity(dir));
            self.describe_shortfall(dir, needed).or_else(|| {
                let error = probe_allocation(&self.disk, dir, needed).err()?;
                Some(format!("cannot allocate {} MiB in {}: {error}", needed >> 20, dir.display()))
            })
        })?;
        Some(format!("{}: {cause}{}", failure.message(), self.purge_hint()))
    }

    /// The message of [`AlarmKind::DiskSpace`], if a directory has less than its share and
    /// `margin`.
    fn low_space_alarm(&self, snapshot: u64, margin: FreeSpaceMargin) -> Option<String> {
        let lack = self.required_space(snapshot).iter().find_map(|(dir, snapshot)| {
            self.describe_shortfall(dir, snapshot + margin.bytes_for(self.disk.capacity(dir)))
        })?;
        Some(format!("the disk is nearly full: {lack}{}", self.purge_hint()))
    }

    /// The server's directories, each with the space that the next snapshot takes there.
    fn required_space(&self, snapshot: u64) -> Vec<(PathBuf, u64)> {
        self.dirs.iter().flat_map(|dirs| [(dirs.snapshots(), snapshot), (dirs.logs(), 0)]).collect()
    }

    fn describe_shortfall(&self, dir: &Path, needed: u64) -> Option<String> {
        let free = self.disk.free_space(dir);
        (free < needed).then(|| {
            let (free, needed) = (free / MIB, needed.div_ceil(MIB));
            format!("{} has {free} MiB free, and needs {needed} MiB", dir.display())
        })
    }

    fn purge_early(&mut self, snapshot: u64) {
        if let Some(purger) = &mut self.purger {
            purger.purge_early(&self.disk);
        }
        // Only `backup --at` reads archived segments, so they go even if purging is off.
        let Some(logs) = self.dirs.iter().map(storage::DataDirs::logs).next() else { return };
        let needed = snapshot + FreeSpaceMargin::ALL_CLEAR.bytes_for(self.disk.capacity(&logs));
        let archived = storage::journal::archived_up_to(&self.disk, &logs, base::Zxid(i64::MAX));
        for path in archived.into_iter().flatten() {
            if self.disk.free_space(&logs) < needed && self.disk.remove(&path).is_ok() {
                tracing::warn!(path = %path.display(), "removed an archived segment for lack of space");
            }
        }
    }

    fn purge_hint(&self) -> &'static str {
        match self.purger {
            Some(_) => "",
            None => "; purging is off: set autopurge.purgeInterval, or run `quorate purge`",
        }
    }
}

/// Free space beyond the next snapshot: a share of the file system, within bounds.
#[derive(Clone, Copy, Debug)]
struct FreeSpaceMargin {
    percent: u64,
    min: u64,
    max: u64,
}

impl FreeSpaceMargin {
    const WARNING: FreeSpaceMargin = FreeSpaceMargin { percent: 10, min: 4 * MIB, max: 2048 * MIB };
    /// Larger than the warning's margin, so that small changes do not toggle the alarm.
    const ALL_CLEAR: FreeSpaceMargin =
        FreeSpaceMargin { percent: 12, min: 5 * MIB, max: 2560 * MIB };
    /// The minimum holds a request of the largest default size.
    const RESUME: FreeSpaceMargin = FreeSpaceMargin { percent: 5, min: 2 * MIB, max: 128 * MIB };

    fn bytes_for(self, capacity: u64) -> u64 {
        (capacity / 100 * self.percent).clamp(self.min, self.max)
    }
}

/// Proves that `bytes` can be allocated in `dir`. The free space that a file system reports says
/// nothing about quotas or inodes.
fn probe_allocation<D: Disk>(disk: &D, dir: &Path, bytes: u64) -> io::Result<()> {
    let path = dir.join(PROBE_NAME);
    let mut file = disk.create(&path)?;
    disk.remove(&path)?; // first, so that a crash cannot leak the space
    file.allocate(bytes)?;
    // Without `fallocate`, only a write takes space.
    file.write_at(0, &vec![1; PROBE_WRITE_SIZE])?;
    file.sync_data()
}

/// The approximate size of an uncompressed snapshot, in bytes.
fn estimate_snapshot_size(tree: &Tree) -> u64 {
    tree.approximate_data_size() + tree.node_count() as u64 * ZNODE_OVERHEAD
}

const MIB: u64 = 1 << 20;
/// The bytes of a znode in a snapshot besides its path and data: two lengths, the ACL and the stat.
const ZNODE_OVERHEAD: u64 = 76;
const PROBE_NAME: &str = "quorate-space-probe.tmp";
const PROBE_WRITE_SIZE: usize = 1 << 20;
