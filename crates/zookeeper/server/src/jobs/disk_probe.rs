//! Test syncs, which show whether the log's disk works while no commit does.
//!
//! A slow or hung disk does not lag behind the ensemble while that is idle, has no leader, or waits
//! for this disk. This thread may hang with the disk, so the [watchdog](super::watchdog) raises the
//! alarm. This thread clears it.

use crate::process::periodic::PeriodicThread;
use crate::service::SharedServerState;
use crate::status::alarms::AlarmKind;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use storage::{Disk, DiskFile};

/// Starts the thread, if the server is a member of an ensemble and keeps a log.
pub(crate) fn start<D: Disk + Send + 'static>(
    disk: D,
    state: &Arc<SharedServerState>,
) -> io::Result<Option<PeriodicThread>> {
    if state.settings.config.ensemble.is_none() || state.settings.is_diskless() {
        return Ok(None);
    }
    let path = state.settings.dirs().logs().join("quorate-sync-probe.tmp");
    let (published, mut file) = (Arc::clone(&state.published), None);
    let probe = move || {
        let is_raised = published.alarms.message(AlarmKind::DiskSlow).is_some();
        if !published.disk.is_idle.swap(true, Relaxed) && !is_raised {
            return;
        }
        let started = Instant::now();
        published.disk.probe_changes.fetch_add(1, Relaxed);
        // A disk that is full or fails has other alarms.
        file = test_sync(&disk, &path, file.take()).ok();
        published.disk.probe_changes.fetch_add(1, Relaxed);
        if is_raised && started.elapsed() > SLOW_SYNC {
            published.report_slow_disk();
        } else if is_raised && !published.was_disk_slow_within(RECOVERY_TIME) {
            published.alarms.set(AlarmKind::DiskSlow, None);
        }
    };
    PeriodicThread::start("disk-probe", PROBE_INTERVAL, Box::new(probe)).map(Some)
}

/// Returns the file for the next test. It has no name, so that backups and tools do not see it.
fn test_sync<D: Disk>(disk: &D, path: &Path, file: Option<D::File>) -> io::Result<D::File> {
    let create = || disk.create(path).and_then(|file| disk.remove(path).map(|()| file));
    let mut file = file.map_or_else(create, Ok)?;
    file.write_at(0, &[1])?;
    file.sync_data()?;
    Ok(file)
}

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// A record waits for up to two syncs, so this causes the lag of a second that raises the alarm.
const SLOW_SYNC: Duration = Duration::from_millis(500);
const RECOVERY_TIME: Duration = Duration::from_secs(5);
