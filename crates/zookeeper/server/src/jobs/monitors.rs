//! Starts the periodic checks of a server.

use super::{bootstrap, disk_probe, disk_space, memory_alarm, oracle, watchdog};
use crate::process::periodic::PeriodicThread;
use crate::service::SharedServerState;
use std::io;
use std::sync::Arc;
use storage::Disk;

/// These may wait for the disk, so the server stops them last.
pub(crate) fn start_for_disk<D: Disk + Send + 'static>(
    disk: D,
    state: &Arc<SharedServerState>,
) -> io::Result<Vec<PeriodicThread>> {
    let mut threads = vec![disk_space::start_monitor(disk.clone(), state)?];
    threads.extend(disk_probe::start(disk, state)?);
    Ok(threads)
}

/// These may drive the member, so the server stops them first.
pub(crate) fn start_for_member(state: &Arc<SharedServerState>) -> io::Result<Vec<PeriodicThread>> {
    let mut threads = Vec::from_iter(oracle::start_oracle_poller(state)?);
    threads.push(memory_alarm::start_alarm_thread(state)?);
    threads.extend(bootstrap::start_marker_poller(state)?);
    threads.extend(watchdog::start(state)?);
    Ok(threads)
}
