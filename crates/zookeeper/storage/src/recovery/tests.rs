//! Tests the startup rules, and recovery from thousands of simulated crashes.

use super::read_ahead::NODES_BEFORE_THREAD;
use super::{DataDirState, Recovery, RecoveryOptions, RestoreError, RestoreReport, RestoreStart};
use crate::simulated::{DirCrashMode, DiskOperation, SimulatedDisk};
use crate::testing::{
    DIR, RecordingTarget, file_names, path_in_dir, set_data_payload, small_log_options, txn_log_on,
    write_one_by_one,
};
use crate::{
    Compression, CorruptionKind, DataDirs, Disk, Error, LogAnomaly, LogOptions, PreallocationJob,
    SnapshotWriter, TxnLog, make_dir,
};
use base::{Rng, SessionId, Zxid};
use std::path::Path;
use wire::{NodeRecord, StatPersisted};

fn recover_with(
    disk: &SimulatedDisk,
    options: RecoveryOptions,
) -> Result<(RestoreReport, RecordingTarget), RestoreError<String>> {
    let mut fed = RecordingTarget::default();
    let recovery = Recovery::open(disk.clone(), DataDirs::single("/data"), options)?;
    let report = recovery.restore(&mut fed)?;
    Ok((report, fed))
}

fn recover(disk: &SimulatedDisk) -> Result<(RestoreReport, RecordingTarget), RestoreError<String>> {
    recover_with(disk, RecoveryOptions::default())
}

fn storage_error(result: Result<(RestoreReport, RecordingTarget), RestoreError<String>>) -> Error {
    match result {
        Err(RestoreError::Storage(error)) => error,
        other => panic!("{other:?}"),
    }
}

fn snapshot(disk: &SimulatedDisk, zxid: i64, paths: &[&str]) {
    let (disk, dir) = (disk.clone(), Path::new(DIR));
    let mut writer = SnapshotWriter::create(disk, dir, Zxid(zxid), Compression::None).unwrap();
    writer.sessions([(SessionId(5), 4000)].into_iter()).unwrap();
    writer.acls([(1, &[][..])].into_iter()).unwrap();
    for path in paths {
        let (path, stat) = ((*path).into(), StatPersisted::default());
        writer.node(&NodeRecord { path, data: None, acl_id: -1, stat }).unwrap();
    }
    writer.finish(None, Some(Zxid(zxid))).unwrap();
}

fn disk() -> SimulatedDisk {
    let disk = crate::testing::disk();
    snapshot(&disk, 0, &["", "/zookeeper"]);
    disk
}

#[test]
fn restores_the_newest_snapshot_and_later_records() {
    let disk = disk();
    write_one_by_one(&disk, 1..=5);
    snapshot(&disk, 3, &["", "/a", "/a/b"]);
    disk.install(&path_in_dir("new-snapshot.4.gz.tmp"), b"half");
    let (report, fed) = recover(&disk).unwrap();
    assert_eq!(report.outcome, DataDirState::Restored);
    assert_eq!((report.snapshot, report.last, report.replayed), (Some(Zxid(3)), Zxid(5), 2));
    assert_eq!(fed.begun, [RestoreStart::Snapshot(Zxid(3))]);
    assert_eq!((fed.paths, fed.txns), (vec!["".into(), "/a".into(), "/a/b".into()], vec![4, 5]));
    assert_eq!((fed.sessions, fed.acls), (vec![5], vec![1]));
    assert_eq!(fed.done.unwrap().0, Zxid(3));
    assert_eq!(file_names(&disk), ["log.1", "snapshot.0", "snapshot.3"]);
}

#[test]
fn an_invalid_snapshot_falls_back_to_an_older_one() {
    let disk = disk();
    write_one_by_one(&disk, 1..=5);
    snapshot(&disk, 3, &["", "/a/orphan"]);
    snapshot(&disk, 4, &["", "/a"]);
    assert!(disk.flip_bit(&path_in_dir("snapshot.4"), 480));
    let (report, fed) = recover(&disk).unwrap();
    assert_eq!((report.snapshot, report.last), (Some(Zxid(0)), Zxid(5)));
    assert_eq!(fed.txns, [1, 2, 3, 4, 5]);
    assert_eq!(fed.paths, ["", "/zookeeper"]);
    let [(four, seal), (three, orphan)] = &report.skipped_snapshots[..] else { panic!() };
    assert_eq!((four.zxid, three.zxid), (Zxid(4), Zxid(3)));
    assert!(matches!(seal, Error::Corrupt { damage: CorruptionKind::Checksum, .. }));
    assert!(matches!(orphan, Error::Corrupt { damage: CorruptionKind::Malformed, .. }));

    // Remove the log that holds the transactions between the older and the newer snapshot.
    disk.remove(&path_in_dir("log.1")).unwrap();
    write_one_by_one(&disk, 5..=5);
    let error = storage_error(recover(&disk));
    assert!(matches!(error, Error::Gap { after: Zxid(0), next: Zxid(5), .. }));

    assert!(disk.flip_bit(&path_in_dir("snapshot.0"), 300));
    let error = storage_error(recover(&disk));
    assert!(matches!(error, Error::NoValidSnapshot { tried: 3, .. }), "{error}");
    // A read error does not mean that a snapshot is invalid.
    disk.fail_after(DiskOperation::Read, 4);
    assert!(matches!(storage_error(recover(&disk)), Error::Io { .. }));
}

/// A second thread reads most of these snapshots.
#[test]
fn a_large_snapshot_is_restored_in_order_and_skipped_if_invalid() {
    let children = (0..3 * NODES_BEFORE_THREAD).map(|n| format!("/{n}"));
    let paths = Vec::from_iter([String::new()].into_iter().chain(children));
    let mut paths = Vec::from_iter(paths.iter().map(String::as_str));
    let disk = disk();
    write_one_by_one(&disk, 1..=5);
    snapshot(&disk, 2, &paths);
    snapshot(&disk, 3, &paths);
    assert!(disk.flip_bit(&path_in_dir("snapshot.3"), 8 * 3_000_000));
    let valid = std::mem::replace(&mut paths[NODES_BEFORE_THREAD + 1], "/lost/orphan");
    snapshot(&disk, 4, &paths);
    paths[NODES_BEFORE_THREAD + 1] = valid;

    let (report, fed) = recover(&disk).unwrap();
    assert!(fed.paths == paths, "the nodes differ");
    assert_eq!((report.snapshot, fed.txns), (Some(Zxid(2)), vec![3, 4, 5]));
    assert_eq!(fed.done.unwrap().1.last_zxid, Some(Zxid(2)));
    let [(_, orphan), (_, flipped)] = &report.skipped_snapshots[..] else { panic!() };
    assert!(matches!(orphan, Error::Corrupt { damage: CorruptionKind::Malformed, offset: 0, .. }));
    assert!(matches!(flipped, Error::Corrupt { offset: 2_900_000.., .. }), "{flipped}");
}

#[test]
fn logs_without_a_snapshot_are_refused_unless_trusted() {
    let disk = crate::testing::disk();
    write_one_by_one(&disk, 1..=3);
    assert!(matches!(storage_error(recover(&disk)), Error::NoSnapshot(_)));
    disk.install(&path_in_dir("snapshot.2"), b"torn");
    assert!(matches!(storage_error(recover(&disk)), Error::NoSnapshot(_)));
    let options = RecoveryOptions { trust_empty_snapshot: true, ..RecoveryOptions::default() };
    let (report, fed) = recover_with(&disk, options).unwrap();
    assert_eq!((report.snapshot, report.last, fed.txns), (None, Zxid(3), vec![1, 2, 3]));
    assert_eq!(fed.begun, [RestoreStart::Empty]);
}

#[test]
fn an_empty_directory_needs_autocreate_or_the_initialize_marker() {
    let never = RecoveryOptions { create_database: false, ..RecoveryOptions::default() };
    let state = |disk: &SimulatedDisk, options| {
        let (report, fed) = recover_with(disk, options).unwrap();
        assert_eq!(fed.begun, [RestoreStart::Empty]);
        (report.outcome, report.last.0)
    };
    let disk = SimulatedDisk::default();
    assert_eq!(state(&disk, RecoveryOptions::default()), (DataDirState::Empty, 0));
    assert_eq!(state(&disk, never), (DataDirState::Unknown, -1));
    disk.install(Path::new("/data/initialize"), b"");
    assert_eq!(state(&disk, never), (DataDirState::Empty, 0));
    assert_eq!(state(&disk, never), (DataDirState::Unknown, -1));
    disk.install(&path_in_dir("log.1"), b"");
    assert_eq!(state(&disk, never), (DataDirState::Unknown, -1));
    assert!(file_names(&disk).is_empty());
}

#[test]
fn missing_or_mixed_directories_are_detected() {
    let open = |disk: &SimulatedDisk, create_dirs| {
        let dirs = DataDirs { data: "/data".into(), log: "/log".into() };
        let options = RecoveryOptions { create_dirs, ..RecoveryOptions::default() };
        Recovery::open(disk.clone(), dirs, options).map(|_| ())
    };
    let disk = SimulatedDisk::default();
    assert!(matches!(open(&disk, false), Err(Error::MissingDir(_))));
    open(&disk, true).unwrap();
    open(&disk, false).unwrap();
    disk.install(Path::new("/log/version-2/snapshot.0"), b"");
    assert!(matches!(open(&disk, true), Err(Error::SnapshotsAmongLogs(_))));
    disk.remove(Path::new("/log/version-2/snapshot.0")).unwrap();
    disk.install(Path::new("/data/version-2/log.1"), b"");
    assert!(matches!(open(&disk, true), Err(Error::LogsAmongSnapshots(_))));
}

#[test]
fn a_torn_tail_is_cut_once_and_stays_cut() {
    let disk = disk();
    write_one_by_one(&disk, 1..=3);
    let mut bytes = disk.contents(&path_in_dir("log.1")).unwrap();
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap();
    bytes[end - 20..].fill(0);
    disk.install(&path_in_dir("log.1"), &bytes);
    let (report, fed) = recover(&disk).unwrap();
    assert_eq!(fed.txns, [1, 2]);
    assert!(matches!(&report.findings[..], [LogAnomaly::TornTail { after: Zxid(2), .. }]));
    disk.crash(&mut Rng::new(1));
    let (report, fed) = recover(&disk).unwrap();
    assert_eq!((fed.txns, report.findings), (vec![1, 2], vec![]));
    write_one_by_one(&disk, 3..=4);
    assert_eq!(recover(&disk).unwrap().1.txns, [1, 2, 3, 4]);
}

#[test]
fn a_zookeeper_directory_is_restored() {
    let disk = SimulatedDisk::default();
    disk.install(&path_in_dir("log.1"), include_bytes!("../../testdata/digest.log.1"));
    disk.install(&path_in_dir("snapshot.0"), include_bytes!("../../testdata/digest.snapshot.0"));
    let (report, fed) = recover(&disk).unwrap();
    assert_eq!((report.snapshot, report.replayed), (Some(Zxid(0)), 24));
    assert_eq!(fed.paths.len(), 4);
    let gzip = include_bytes!("../../testdata/digest.snapshot.18.gz");
    disk.install(&path_in_dir("snapshot.18.gz"), gzip);
    let (report, fed) = recover(&disk).unwrap();
    assert_eq!((report.snapshot, report.replayed), (Some(Zxid(0x18)), 0));
    assert_eq!(fed.done.unwrap().1.digest.unwrap().zxid, Zxid(0x18));
}

const OPERATIONS: [DiskOperation; 5] = [
    DiskOperation::Read,
    DiskOperation::Write,
    DiskOperation::Sync,
    DiskOperation::Name,
    DiskOperation::SyncDir,
];

/// A simulated server on a faulty disk. Tracks which records were appended and which were reported
/// as durable.
struct CrashFixture {
    disk: SimulatedDisk,
    rng: Rng,
    log: TxnLog<SimulatedDisk>,
    options: LogOptions,
    /// Sizes of all records that are or may be in the log; the first has zxid 1.
    sizes: Vec<usize>,
    /// How many of them are durable.
    synced: usize,
    /// The pending background preallocation plan.
    ahead: Option<PreallocationJob>,
    /// How many files were started from a spare.
    spares_used: usize,
}

impl CrashFixture {
    fn new(seed: u64, options: LogOptions) -> CrashFixture {
        let mut rng = Rng::new(seed);
        let mode = *rng.pick(&[DirCrashMode::Ordered, DirCrashMode::Strict]);
        let disk = SimulatedDisk::new(mode);
        make_dir(&disk, Path::new(DIR)).unwrap();
        snapshot(&disk, 0, &[""]);
        let preallocation = *rng.pick(&[0, 4096, 10_000, 65_536]);
        let options = LogOptions { preallocation, ..options };
        let log = TxnLog::new(disk.clone(), DIR, options);
        let (sizes, synced, ahead, spares_used) = (Vec::new(), 0, None, 0);
        CrashFixture { disk, rng, log, options, sizes, synced, ahead, spares_used }
    }

    fn step(&mut self) {
        let had_spare = self.has_spare();
        let done = match self.rng.below(13) {
            10 => {
                self.ahead = self.ahead.take().or_else(|| self.log.plan_preallocation());
                Ok(())
            }
            11..=12 => {
                self.work_ahead();
                Ok(())
            }
            0..=4 => {
                let size = *self.rng.pick(&[0, 10, 100, 500, 3000]);
                let zxid = self.sizes.len() as i64 + 1;
                let done = self.log.append(Zxid(zxid), &set_data_payload(zxid, size));
                if done.is_ok() {
                    self.sizes.push(size);
                }
                done
            }
            5 => self.log.flush(),
            choice => {
                let done = if choice == 6 { self.log.roll() } else { self.log.commit() };
                if done.is_ok() {
                    self.synced = self.sizes.len();
                }
                done
            }
        };
        self.spares_used += usize::from(had_spare && !self.has_spare());
        assert!(done.is_ok() || self.log.has_failed());
    }

    /// Runs the pending preallocation plan, as a background thread would do some time after the
    /// plan was made.
    fn work_ahead(&mut self) {
        if let Some(plan) = self.ahead.take() {
            self.log.finish_preallocation(plan.perform(&self.disk));
        }
    }

    fn has_spare(&self) -> bool {
        self.disk.contents(&path_in_dir("new-log.tmp")).is_some()
    }

    /// Simulates a process crash or a power failure. Recovery must then find every durable record,
    /// and nothing that was not appended.
    fn crash(&mut self) -> Result<(), RestoreError<String>> {
        if self.rng.one_in(2) {
            self.disk.crash(&mut self.rng);
        } else {
            self.disk.clear_faults();
        }
        if self.rng.one_in(3) {
            let operation = *self.rng.pick(&OPERATIONS);
            self.disk.fail_after(operation, self.rng.below(8));
            let interrupted = recover(&self.disk);
            self.disk.clear_faults();
            match interrupted {
                Ok(_) => {}
                Err(RestoreError::Storage(Error::Io { .. })) => self.disk.crash(&mut self.rng),
                Err(error) => return Err(error),
            }
        }
        let (_, fed) = recover(&self.disk)?;
        let found = fed.txns.len();
        assert!((self.synced..=self.sizes.len()).contains(&found), "{found}, {}", self.synced);
        for (index, found) in fed.payloads.iter().enumerate() {
            assert_eq!(*found, set_data_payload(index as i64 + 1, self.sizes[index]));
        }
        self.sizes.truncate(found);
        // Recovered records must survive another crash, because they may have been sent to peers.
        self.disk.crash(&mut self.rng);
        assert_eq!(recover(&self.disk)?.1.txns.len(), found);
        self.synced = found;
        assert!(!self.has_spare(), "a start leaves no spare behind");
        self.ahead = None;
        self.log = TxnLog::new(self.disk.clone(), DIR, self.options);
        Ok(())
    }
}

#[test]
fn no_crash_loses_what_was_synced_or_stops_a_recovery() {
    let mut spares_used = 0;
    for seed in 0..3000 {
        let mut life = CrashFixture::new(seed, small_log_options());
        for _ in 0..4 {
            for _ in 0..life.rng.below(40) {
                life.step();
            }
            life.crash().unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        }
        spares_used += life.spares_used;
    }
    assert!(spares_used > 1000, "{spares_used}");
}

#[test]
fn disk_failures_never_lose_acknowledged_records() {
    for seed in 0..2000 {
        let mut life = CrashFixture::new(seed, small_log_options());
        for _ in 0..3 {
            let operation = *life.rng.pick(&OPERATIONS);
            life.disk.fail_after(operation, life.rng.below(20));
            for _ in 0..life.rng.below(40) {
                life.step();
            }
            life.crash().unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        }
    }
}

/// Without the mark, recovery may have to refuse a torn batch, but it never drops synced records.
#[test]
fn without_a_mark_a_crash_may_stop_a_recovery_but_loses_nothing() {
    let mut refused = 0;
    for seed in 0..2000 {
        let mut life =
            CrashFixture::new(seed, LogOptions { durable_mark: false, ..small_log_options() });
        for _ in 0..life.rng.below(60) {
            life.step();
        }
        match life.crash() {
            Ok(()) => {}
            Err(RestoreError::Storage(Error::Corrupt { .. })) => refused += 1,
            Err(error) => panic!("seed {seed}: {error}"),
        }
    }
    assert!((1..400).contains(&refused), "{refused}");
}

#[test]
fn flipped_bits_are_refused_or_reported_never_passed_over() {
    let (mut refused, mut cut) = (0, 0);
    for seed in 0..3000 {
        let mut rng = Rng::new(seed);
        let disk = disk();
        let mut log = txn_log_on(&disk);
        let mut batches = vec![0];
        let mut zxid = 0;
        for _ in 0..rng.between(1, 12) {
            for _ in 0..rng.between(1, 12) {
                zxid += 1;
                log.append(Zxid(zxid), &set_data_payload(zxid, 40)).unwrap();
            }
            log.commit().unwrap();
            batches.push(zxid);
        }
        let end = disk.contents(&path_in_dir("log.1")).unwrap();
        let end = end.iter().rposition(|byte| *byte != 0).unwrap() as u64;
        assert!(disk.flip_bit(&path_in_dir("log.1"), rng.between(16 * 8, end * 8 + 7)));
        match recover(&disk) {
            Err(RestoreError::Storage(Error::Corrupt { .. })) => refused += 1,
            Err(error) => panic!("seed {seed}: {error}"),
            Ok((report, fed)) => {
                // This damage is indistinguishable from a torn write. At most the records after the
                // mark are lost.
                cut += 1;
                assert!(
                    matches!(&report.findings[..], [LogAnomaly::TornTail { .. }]),
                    "seed {seed}"
                );
                let last_batch = batches[batches.len() - 2];
                let kept = fed.txns.len() as i64;
                assert!(kept >= last_batch.min(zxid - 20), "seed {seed}: {kept} of {zxid}");
            }
        }
    }
    assert!(refused > 1500 && cut > 100, "{refused} {cut}");
}
