//! Tests truncations and installs with a crash at every step, and the recovery that follows.

use super::{NullTarget, TruncateOutcome};
use crate::simulated::{DirCrashMode, DiskOperation, SimulatedDisk};
use crate::testing::{DIR, RecordingTarget, path_in_dir, set_data_payload, small_log_options};
use crate::{
    Compression, DataDirs, Disk, Error, LogOptions, ReadOptions, Recovery, RecoveryOptions,
    RestoreError, RestoreStart, RestoreTarget, SnapshotWriter, TxnLog, make_dir,
};
use base::{Rng, Zxid};
use std::path::Path;
use wire::{NodeRecord, StatPersisted};

/// Two histories. A record's size shows which history it belongs to, and so does a path in a
/// snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum History {
    Old = 50,
    New = 60,
}
use History::{New, Old};

fn dirs() -> DataDirs {
    DataDirs::single("/data")
}

fn read() -> ReadOptions {
    ReadOptions::default()
}

fn log(disk: &SimulatedDisk) -> TxnLog<SimulatedDisk> {
    TxnLog::new(disk.clone(), DIR, LogOptions { preallocation: 4096, ..small_log_options() })
}

fn append(log: &mut TxnLog<SimulatedDisk>, history: History, zxid: i64) -> Result<(), Error> {
    log.append(Zxid(zxid), &set_data_payload(zxid, history as usize))?;
    log.commit()
}

/// Writes a snapshot. `end` is the last transaction that was applied when the tree traversal ended.
fn snapshot(
    disk: &SimulatedDisk,
    history: History,
    zxid: i64,
    end: Option<i64>,
) -> Result<(), Error> {
    let dir = Path::new(DIR);
    let mut writer = SnapshotWriter::create(disk.clone(), dir, Zxid(zxid), Compression::None)?;
    writer.sessions([].into_iter())?;
    writer.acls([].into_iter())?;
    for path in ["", if history == Old { "/old" } else { "/new" }] {
        let (path, stat) = (path.into(), StatPersisted::default());
        writer.node(&NodeRecord { path, data: None, acl_id: -1, stat })?;
    }
    writer.finish(None, end.map(Zxid)).map(|_| ())
}

/// The state that recovery finds.
#[derive(Debug, PartialEq, Eq)]
struct State {
    snapshot: Option<i64>,
    path: String,
    /// The zxids and sizes of the records after the snapshot.
    txns: Vec<(i64, usize)>,
}

impl State {
    fn of(mut fed: RecordingTarget) -> State {
        let Some(RestoreStart::Snapshot(zxid)) = fed.begun.pop() else { panic!("no snapshot") };
        let overhead = set_data_payload(0, 0).len();
        let sizes = fed.payloads.iter().map(|payload| payload.len() - overhead);
        let txns = fed.txns.into_iter().zip(sizes).collect();
        State { snapshot: Some(zxid.0), path: fed.paths.pop().unwrap(), txns }
    }

    fn last(&self) -> i64 {
        self.txns.last().map(|(zxid, _)| *zxid).or(self.snapshot).unwrap()
    }

    /// Whether this state is a prefix of the given history.
    fn is_of(&self, history: History) -> bool {
        self.path == if history == Old { "/old" } else { "/new" }
            && self.txns.iter().all(|(_, size)| *size == history as usize)
    }
}

fn recover(disk: &SimulatedDisk) -> Result<State, RestoreError<String>> {
    let mut fed = RecordingTarget::default();
    Recovery::open(disk.clone(), dirs(), RecoveryOptions::default())?.restore(&mut fed)?;
    Ok(State::of(fed))
}

fn reach(disk: &SimulatedDisk, at: i64) -> Result<State, RestoreError<String>> {
    let mut fed = RecordingTarget::default();
    let recovery = Recovery::open(disk.clone(), dirs(), RecoveryOptions::default())?;
    recovery.restore_to(&mut fed, Zxid(at))?;
    Ok(State::of(fed))
}

fn names(disk: &SimulatedDisk) -> String {
    crate::testing::file_names(disk).join(" ")
}

/// A disk with snapshots 0, 4 and 7, and records 1 to 9. The log files begin with records 1, 3 and
/// 8.
fn disk(mode: DirCrashMode) -> SimulatedDisk {
    let disk = SimulatedDisk::new(mode);
    make_dir(&disk, Path::new(DIR)).unwrap();
    snapshot(&disk, Old, 0, Some(0)).unwrap();
    let mut log = log(&disk);
    for zxid in 1..=9 {
        append(&mut log, Old, zxid).unwrap();
        if zxid == 2 || zxid == 7 {
            log.roll().unwrap();
        }
        if zxid == 4 || zxid == 7 {
            snapshot(&disk, Old, zxid, Some(zxid)).unwrap();
        }
    }
    disk.sync_dir(Path::new("/")).unwrap();
    disk
}

/// Runs `step` on copies of the disk. In each run a later disk operation fails, until `step`
/// succeeds. After each run, this function simulates a crash and calls `check` on the result.
fn fail_everywhere(
    step: impl Fn(&SimulatedDisk) -> Result<(), Error>,
    mut check: impl FnMut(&SimulatedDisk, bool),
) -> u32 {
    let mut crashes = 0;
    for mode in [DirCrashMode::Ordered, DirCrashMode::Strict] {
        let disk = disk(mode);
        for operation in
            [DiskOperation::Write, DiskOperation::Sync, DiskOperation::Name, DiskOperation::SyncDir]
        {
            for skipped in 0.. {
                let mut has_failed = false;
                for seed in 0..4 {
                    let disk = disk.fork();
                    disk.fail_after(operation, skipped);
                    has_failed = step(&disk).is_err();
                    disk.clear_faults();
                    // Seed 0 skips the power failure, leaving the state of a crashed process.
                    if seed > 0 {
                        disk.crash(&mut Rng::new(seed * 1000 + skipped));
                    }
                    check(&disk, has_failed);
                    crashes += u32::from(has_failed);
                }
                if !has_failed {
                    break;
                }
            }
        }
    }
    crashes
}

#[test]
fn truncation_removes_later_records_and_snapshots() {
    let cases = [
        (9, "log.1 log.3 log.8 snapshot.0 snapshot.4 snapshot.7"),
        (8, "log.1 log.3 log.8 snapshot.0 snapshot.4 snapshot.7"),
        (7, "log.1 log.3 snapshot.0 snapshot.4 snapshot.7"),
        (6, "log.1 log.3 snapshot.0 snapshot.4"),
        (4, "log.1 log.3 snapshot.0 snapshot.4"),
        (2, "log.1 snapshot.0"),
        (1, "log.1 snapshot.0"),
        (0, "snapshot.0"),
    ];
    for (to, left) in cases {
        let disk = disk(DirCrashMode::Strict);
        let mut log = log(&disk);
        let reached = reach(&disk, to).unwrap();
        assert_eq!(log.truncate(&dirs(), Zxid(to), read()).unwrap(), TruncateOutcome::Done);
        disk.crash(&mut Rng::new(to as u64));
        assert_eq!(names(&disk), left, "{to}");
        assert_eq!(reach(&disk, to).unwrap(), reached);
        assert_eq!(recover(&disk).unwrap().last(), to);
        // Truncate again, then append.
        let mut log = self::log(&disk);
        assert_eq!(log.truncate(&dirs(), Zxid(to), read()).unwrap(), TruncateOutcome::Done);
        append(&mut log, New, to + 1).unwrap();
        assert_eq!(log.last_synced(), Some(Zxid(to + 1)));
        let state = recover(&disk).unwrap();
        assert_eq!(state.txns.last(), Some(&(to + 1, New as usize)));
        assert_eq!(state.last(), to + 1);
    }
}

#[test]
fn truncation_to_an_unreachable_zxid_changes_nothing() {
    let disk = disk(DirCrashMode::Ordered);
    let before = (names(&disk), recover(&disk).unwrap());
    let truncate = |disk: &SimulatedDisk, to| log(disk).truncate(&dirs(), Zxid(to), read());
    for to in [10, 0x1_0000_0000, -1] {
        assert_eq!(truncate(&disk, to).unwrap(), TruncateOutcome::NotThere);
        assert!(reach(&disk, to).is_err());
    }
    assert_eq!((names(&disk), recover(&disk).unwrap()), before);
    // The remaining snapshots are all later than the target.
    for name in ["snapshot.0", "snapshot.4", "log.1"] {
        disk.remove(&path_in_dir(name)).unwrap();
    }
    assert_eq!(truncate(&disk, 6).unwrap(), TruncateOutcome::NotThere);
    assert_eq!(truncate(&disk, 8).unwrap(), TruncateOutcome::Done);
    assert_eq!(recover(&disk).unwrap().last(), 8);
    // Corruption before the target.
    let disk = self::disk(DirCrashMode::Ordered);
    assert!(disk.flip_bit(&path_in_dir("log.3"), 8 * 250));
    assert!(disk.flip_bit(&path_in_dir("snapshot.4"), 8 * 40));
    let before = names(&disk);
    assert_eq!(truncate(&disk, 6).unwrap(), TruncateOutcome::NotThere);
    assert_eq!(names(&disk), before);
}

#[test]
fn truncation_removes_a_fuzzy_snapshot_with_later_transactions() {
    let disk = disk(DirCrashMode::Ordered);
    snapshot(&disk, Old, 5, Some(7)).unwrap();
    assert_eq!(reach(&disk, 7).unwrap().snapshot, Some(7));
    assert_eq!(reach(&disk, 6).unwrap().snapshot, Some(4));
    assert_eq!(log(&disk).truncate(&dirs(), Zxid(6), read()).unwrap(), TruncateOutcome::Done);
    assert_eq!(names(&disk), "log.1 log.3 snapshot.0 snapshot.4");
}

#[test]
fn a_snapshot_that_is_being_written_does_not_appear_after_a_truncation() {
    let disk = disk(DirCrashMode::Ordered);
    let dir = Path::new(DIR);
    let mut late = SnapshotWriter::create(disk.clone(), dir, Zxid(9), Compression::None).unwrap();
    late.sessions([].into_iter()).unwrap();
    late.acls([].into_iter()).unwrap();
    log(&disk).truncate(&dirs(), Zxid(8), read()).unwrap();
    assert!(matches!(late.finish(None, None), Err(Error::Io { .. })));
    assert_eq!(recover(&disk).unwrap().last(), 8);
}

#[test]
fn an_earlier_sync_does_not_cover_a_new_file_of_the_same_name() {
    let disk = disk(DirCrashMode::Ordered);
    let mut log = log(&disk);
    append(&mut log, Old, 10).unwrap();
    log.append(Zxid(11), &set_data_payload(11, 50)).unwrap();
    let job = log.begin_sync().unwrap().expect("a record to sync");
    log.truncate(&dirs(), Zxid(9), read()).unwrap();
    log.append(Zxid(10), &set_data_payload(10, 60)).unwrap();
    log.flush().unwrap();
    log.end_sync(job.perform()).unwrap();
    assert_eq!(log.last_synced(), Some(Zxid(9)));
    let job = log.begin_sync().unwrap().expect("the new file is not synced");
    log.end_sync(job.perform()).unwrap();
    disk.crash(&mut Rng::new(3));
    assert_eq!(recover(&disk).unwrap().txns.last(), Some(&(10, New as usize)));
}

#[test]
fn an_interrupted_truncation_leaves_a_prefix_and_can_be_retried() {
    for to in [2, 4, 5, 8] {
        let truncate = |disk: &SimulatedDisk| {
            log(disk).truncate(&dirs(), Zxid(to), read()).map(|done| {
                assert_eq!(done, TruncateOutcome::Done);
            })
        };
        let crashes = fail_everywhere(truncate, |disk, has_failed| {
            let state = recover(disk).unwrap_or_else(|error| panic!("{to}: {error}"));
            assert!(state.is_of(Old) && (to..=9).contains(&state.last()), "{to}: {state:?}");
            assert!(has_failed || state.last() == to);
            truncate(disk).unwrap();
            append(&mut log(disk), New, to + 1).unwrap();
            let state = recover(disk).unwrap();
            assert_eq!((state.last(), state.txns.last()), (to + 1, Some(&(to + 1, 60))));
        });
        assert!(crashes > 20, "{crashes}");
    }
}

/// Installs a snapshot, using the same steps as a journal does.
fn install(disk: &SimulatedDisk, at: i64) -> Result<TxnLog<SimulatedDisk>, Error> {
    let mut log = log(disk);
    log.begin_install(&dirs(), Zxid(at), read())?;
    snapshot(disk, New, at, Some(at))?;
    log.finish_install(&dirs(), Zxid(at))?;
    Ok(log)
}

const INSTALL_ZXIDS: [i64; 7] = [0, 4, 6, 9, 20, 0x2_0000_0000, 0x2_0000_0005];

#[test]
fn a_crash_within_an_install_leaves_the_old_history_or_the_new_and_never_both() {
    for at in INSTALL_ZXIDS {
        let step = |disk: &SimulatedDisk| {
            let mut log = install(disk, at)?;
            append(&mut log, New, at + 1)?;
            append(&mut log, New, at + 2)
        };
        let crashes = fail_everywhere(step, |disk, has_failed| {
            let state = recover(disk).unwrap_or_else(|error| panic!("{at:#x}: {error}"));
            assert!(state.is_of(Old) || state.is_of(New), "{at:#x}: {state:?}");
            assert!(has_failed || (state.is_of(New) && state.last() == at + 2));
            if state.is_of(New) {
                // Recovery completed the install, so no file of the old history remains.
                let left = names(disk).replace(&format!("log.{:x}", at + 1), "");
                assert_eq!(left.trim(), format!("snapshot.{at:x}"));
            }
            // The leader repeats the install, whatever state the member is in.
            let mut log = install(disk, at).unwrap();
            append(&mut log, New, at + 1).unwrap();
            let expected = State {
                snapshot: Some(at),
                path: "/new".into(),
                txns: vec![(at + 1, New as usize)],
            };
            assert_eq!(recover(disk).unwrap(), expected);
            assert_eq!(names(disk), format!("log.{:x} snapshot.{at:x}", at + 1));
        });
        assert!(crashes > 40, "{crashes}");
    }
}

#[test]
fn a_corrupt_received_snapshot_does_not_restore_the_old_history() {
    for at in INSTALL_ZXIDS {
        let disk = disk(DirCrashMode::Ordered);
        let mut log = install(&disk, at).unwrap();
        append(&mut log, New, at + 1).unwrap();
        assert!(disk.flip_bit(&path_in_dir(&format!("snapshot.{at:x}")), 8 * 40));
        let refused = recover(&disk);
        assert!(
            matches!(refused, Err(RestoreError::Storage(Error::NoValidSnapshot { tried: 1, .. }))),
            "{refused:?}"
        );
    }
}

/// ZooKeeper keeps its old logs after receiving a snapshot.
#[test]
fn logs_that_end_before_a_received_snapshot_are_no_gap() {
    for at in [12, 0x2_0000_0000, 0x2_0000_0007] {
        let disk = disk(DirCrashMode::Ordered);
        snapshot(&disk, New, at, Some(at)).unwrap();
        let state = recover(&disk).unwrap();
        assert_eq!((state.snapshot, state.txns.len()), (Some(at), 0));
        let mut log = log(&disk);
        append(&mut log, New, at + 1).unwrap();
        append(&mut log, New, at + 2).unwrap();
        let next_epoch = 0x3_0000_0001;
        append(&mut log, New, next_epoch).unwrap();
        let state = recover(&disk).unwrap();
        assert!(state.is_of(New));
        assert_eq!((state.snapshot, state.txns.len(), state.last()), (Some(at), 3, next_epoch));
        // Replay from an older snapshot fails at the gap, if the gap is detectable.
        assert!(disk.flip_bit(&path_in_dir(&format!("snapshot.{at:x}")), 8 * 40));
        let is_visible = (at & 0xffff_ffff) != 0;
        let refused = recover(&disk);
        assert_eq!(
            matches!(refused, Err(RestoreError::Storage(Error::Gap { .. }))),
            is_visible,
            "{at:#x}"
        );
    }
}

#[test]
fn a_failed_reset_ends_the_log() {
    for operation in [DiskOperation::Name, DiskOperation::SyncDir] {
        let disk = disk(DirCrashMode::Ordered);
        let mut log = log(&disk);
        disk.fail_after(operation, 0);
        assert!(matches!(log.truncate(&dirs(), Zxid(5), read()), Err(Error::Io { .. })));
        assert!(matches!(log.append(Zxid(10), &set_data_payload(10, 1)), Err(Error::Poisoned)));
        assert!(matches!(log.finish_install(&dirs(), Zxid(5)), Err(Error::Poisoned)));
    }
    NullTarget.begin(RestoreStart::Empty).unwrap();
}
