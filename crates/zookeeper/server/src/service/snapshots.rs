//! Takes snapshots of the tree while the service keeps running. Each snapshot is written by its own
//! thread.
//!
//! The tree is read in steps, and locked for one step at a time, so clients never wait for a whole
//! snapshot.

use crate::driver::MemberDriver;
use crate::process::sync::{lock, unwrap_or_abort};
use crate::service::SharedServerState;
use crate::service::snapshot_pacer::SnapshotPacer;
use crate::settings::Settings;
use crate::state::shared::TreeAndConnections;
use crate::status::counters::millis;
use base::Zxid;
use broadcast::LogFormat;
use node::migration::EngineDirs;
use node::{Input, SnapshotOptions, SnapshotStartResult, SnapshotTask};
use std::path::PathBuf;
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};
use storage::{DataDirs, Disk, InterimReplacement};

/// Takes one snapshot of the shared tree. Returns its zxid or, on failure, its zxid and the reason.
type TakeSnapshotFn =
    dyn Fn(&Arc<SharedServerState>) -> Result<Zxid, (Zxid, storage::Error)> + Send + Sync;

/// [`storage::back_up_replaced`] for the server's directories. Returns the place of the copy.
type BackUpReplacedFn = dyn Fn() -> Result<PathBuf, storage::Error> + Send + Sync;

/// Takes snapshots on some disk, one at a time.
pub(crate) struct SnapshotRunner {
    /// The function that writes a snapshot. It is `None` on an observer that keeps no state on
    /// disk; such a member continues as if the snapshot had been taken.
    take: Option<Arc<TakeSnapshotFn>>,
    /// `None` unless the engine has a journal. ZAB detects itself which transactions it drops.
    back_up_replaced: Option<Box<BackUpReplacedFn>>,
    /// The number of snapshots that have finished.
    ended: Mutex<u64>,
    one_ended: Condvar,
    /// Held during an export, because exports share a directory.
    pub(crate) exporting: Mutex<()>,
}

impl SnapshotRunner {
    /// Writes snapshots to the data directory on `disk`.
    pub(crate) fn new<D>(disk: D, settings: &Settings) -> SnapshotRunner
    where
        D: Disk + Send + Sync + 'static,
    {
        let mut runner = SnapshotRunner::disabled();
        if settings.engine().capabilities().store == LogFormat::Journal {
            let (disk, dirs) = (disk.clone(), settings.dirs());
            // The copy has the layout of a data directory, so that the tools can read it.
            let root = settings.config.storage.data_dir.join(REPLACED_DATA_DIR);
            let member = DataDirs::single(root.clone());
            let copy = EngineDirs { member }.of(settings.engine()).snapshots();
            runner.back_up_replaced = Some(Box::new(move || {
                storage::back_up_replaced(&disk, &dirs, &copy).map(|()| root.clone())
            }));
        }
        let (dir, options) = (settings.dirs().snapshots(), settings.snapshot_options());
        let take = Arc::new(move |state: &Arc<SharedServerState>| {
            take_and_replace(state, &disk, &dir, options)
        });
        SnapshotRunner { take: Some(take), ..runner }
    }

    /// Writes no snapshots.
    pub(crate) fn disabled() -> SnapshotRunner {
        SnapshotRunner {
            take: None,
            back_up_replaced: None,
            ended: Mutex::default(),
            one_ended: Condvar::new(),
            exporting: Mutex::default(),
        }
    }

    /// Starts a snapshot that the member has requested. When it finishes, the member gets
    /// [`Input::SnapshotTaken`] or [`Input::SnapshotFailed`].
    pub(crate) fn start_snapshot(&self, state: &Arc<SharedServerState>) {
        let for_thread = Arc::clone(state);
        let thread = thread::Builder::new().name("snapshot".to_owned());
        let spawned = thread.spawn(move || drop(for_thread.snapshots.take_and_report(&for_thread)));
        if let Err(error) = spawned {
            count_failure(state);
            let zxid = state.shared.tree().last_zxid();
            let reason = format!("cannot start a thread: {error}");
            state.inbox.snapshot_ended(Input::SnapshotFailed { zxid, reason });
        }
    }

    /// Takes a snapshot that an operator has requested. If another snapshot is in progress, waits
    /// for it first.
    ///
    /// # Errors
    /// If the disk fails, or the member does not yet know how much of its tree is decided.
    pub(crate) fn take_now(&self, state: &Arc<SharedServerState>) -> Result<Zxid, String> {
        if self.take.is_none() {
            return Err(
                "this observer writes no snapshots (syncEnabled=false): ask another server"
                    .to_owned(),
            );
        }
        loop {
            let before = *lock(&self.ended);
            let now = state.clock.now();
            match state.with_driver(|driver| driver.member.begin_snapshot_now(now)) {
                SnapshotStartResult::Yes => return self.take_and_report(state),
                SnapshotStartResult::Unsettled => {
                    return Err("this server has not joined its ensemble".to_owned());
                }
                SnapshotStartResult::Busy => {
                    let ended = lock(&self.ended);
                    let is_same = |ended: &mut u64| *ended == before;
                    drop(unwrap_or_abort(self.one_ended.wait_timeout_while(
                        ended,
                        BUSY_POLL_INTERVAL,
                        is_same,
                    )));
                }
            }
        }
    }

    /// Takes the snapshot that the member expects, and reports the result to it.
    fn take_and_report(&self, state: &Arc<SharedServerState>) -> Result<Zxid, String> {
        self.keep_replaced_files(state);
        let started = Instant::now();
        let taken = match &self.take {
            Some(take) => take(state),
            None => Ok(state.shared.tree().last_zxid()),
        };
        let input = match &taken {
            Ok(zxid) if self.take.is_none() => Input::SnapshotTaken { zxid: *zxid },
            Ok(zxid) => {
                let took_ms = millis(started.elapsed());
                tracing::info!(%zxid, took_ms, "Snapshot taken in {took_ms} ms");
                lock(&state.limits.counters).metrics.summaries.snapshottime.record(took_ms);
                Input::SnapshotTaken { zxid: *zxid }
            }
            Err((zxid, error)) => {
                count_failure(state);
                state.with_driver(|driver| driver.snapshot_failed(error));
                Input::SnapshotFailed { zxid: *zxid, reason: error.to_string() }
            }
        };
        state.inbox.snapshot_ended(input);
        while state.scheduler.drive_or_delegate(state) {}
        *lock(&self.ended) += 1;
        self.one_ended.notify_all();
        taken.map_err(|(_, error)| error.to_string())
    }

    /// Copies the member's files if this snapshot is that of a received state. The member catches
    /// up even without a copy, because the ensemble would otherwise lose a voter.
    fn keep_replaced_files(&self, state: &Arc<SharedServerState>) {
        let Some(back_up) = &self.back_up_replaced else { return };
        if !state.with_driver(MemberDriver::take_backup_request) {
            return;
        }
        match back_up() {
            Ok(path) => tracing::warn!(
                path = %path.display(),
                "a state transfer replaces this member's data; a copy is kept until the next \
                 transfer. It matters only if other members have lost data or were restored"
            ),
            Err(error) => tracing::warn!(
                %error, "a state transfer replaces this member's data, and no copy can be kept"
            ),
        }
    }
}

/// Takes the snapshot that the member expects, and removes the interim ones that it replaces. The
/// member begins no install until it has the result, so no install can interfere with that.
fn take_and_replace<D: Disk>(
    state: &Arc<SharedServerState>,
    disk: &D,
    dir: &std::path::Path,
    options: SnapshotOptions,
) -> Result<Zxid, (Zxid, storage::Error)> {
    let plan = state.with_driver(|driver| driver.member.snapshot_plan());
    let replacement = InterimReplacement::begin(disk, dir, plan);
    let zxid = take_snapshot(&state.shared, disk, dir, options, Some(state))?;
    match replacement.and_then(|replacement| replacement.finish(disk, zxid)) {
        Ok(removed) => {
            for path in removed {
                tracing::info!(path = %path.display(), "removed an interim snapshot");
            }
        }
        // The snapshot itself is valid, and writes may be waiting for it.
        Err(error) => tracing::warn!(%error, "cannot replace interim snapshots"),
    }
    Ok(zxid)
}

/// Waits until the log has everything that the tree has. Returns false if the log has failed.
fn await_log(state: &SharedServerState) -> bool {
    state.settings.config.ensemble.is_none()
        || state.with_driver(MemberDriver::notify_when_log_durable).recv().is_ok()
}

fn count_failure(state: &SharedServerState) {
    lock(&state.limits.counters).metrics.counters.snapshot_error_count += 1;
}

/// Takes a snapshot of the shared tree. Returns the zxid in the snapshot's name. `server` is the
/// running server that has the tree, if any.
///
/// # Errors
/// The zxid that the snapshot would have had, and the reason.
pub(crate) fn take_snapshot<D: Disk>(
    connections: &TreeAndConnections,
    disk: &D,
    dir: &std::path::Path,
    options: SnapshotOptions,
    server: Option<&Arc<SharedServerState>>,
) -> Result<Zxid, (Zxid, storage::Error)> {
    let mut walk = connections.tree().begin_walk();
    let task = loop {
        let zxid = walk.start;
        let failed = |error: storage::Error| (zxid, error);
        tracing::info!(%zxid, dir = %dir.display(), "Snapshotting: {zxid} to {}", dir.display());
        let mut task = SnapshotTask::start(disk.clone(), dir, walk, options).map_err(failed)?;
        write_nodes(&mut task, connections, server).map_err(failed)?;
        let tree = connections.tree();
        if !task.is_abandoned_by(&tree) {
            break task;
        }
        // This ends at the latest when the log is full, because the writes then wait.
        walk = tree.begin_walk();
        drop(tree);
        tracing::warn!("the snapshot starts over: more of the tree changed than fits in memory");
        task.abort().map_err(failed)?;
    };
    let zxid = task.zxid();
    let failed = |error: storage::Error| (zxid, error);
    let end = SnapshotTask::<D>::end(&connections.tree());
    // After a crash, the log must reach every change that the snapshot may have.
    if server.is_some_and(|it| !await_log(it)) {
        task.abort().map_err(failed)?;
        return Err(failed(storage::Error::Poisoned));
    }
    task.finish(end).map_err(failed)?;
    Ok(zxid)
}

pub(crate) fn write_nodes<D: Disk>(
    task: &mut SnapshotTask<D>,
    connections: &TreeAndConnections,
    server: Option<&Arc<SharedServerState>>,
) -> Result<(), storage::Error> {
    let mut pacer = match server.is_some_and(|it| it.with_driver(|driver| driver.is_installing)) {
        true => SnapshotPacer::at_full_speed(),
        false => SnapshotPacer::beside_log(),
    };
    loop {
        let began = Instant::now();
        let more = task.encode_next_nodes(&connections.tree());
        if pacer.is_sync_due(task.write_without_sync()?) {
            let written = Instant::now();
            task.sync()?;
            pacer.record_sync(written.elapsed());
        }
        let is_log_behind = server.is_some_and(|it| it.published.is_log_behind(it.clock.now()));
        match pacer.pause_after(began.elapsed(), is_log_behind) {
            Some(pause) => thread::sleep(pause),
            // A worker that shares this processor would otherwise wait for a whole time slice.
            None => thread::yield_now(),
        }
        if !more {
            return Ok(());
        }
    }
}

/// The directory in `dataDir` with the data that the last state transfer replaced.
const REPLACED_DATA_DIR: &str = "quorate.replaced";
/// How often to recheck whether the member accepts another snapshot. Polling is needed because a
/// waiting thread may learn that the previous snapshot has finished slightly before the member
/// learns it.
const BUSY_POLL_INTERVAL: Duration = Duration::from_millis(50);
