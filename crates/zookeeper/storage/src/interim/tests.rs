//! Takes snapshots of each kind, and checks which files stay.

use super::SnapshotKind::{Interim, Received, Regular};
use super::{InterimReplacement, SnapshotKind, SnapshotPlan};
use crate::simulated::{DiskOperation, SimulatedDisk};
use crate::testing::{DIR, disk, path_in_dir};
use crate::{DataDirs, Error, list_snapshots, purge, purge_by_regular_snapshots, write_bytes};
use base::{Rng, Zxid};
use std::path::Path;

/// One run of a server.
struct Process {
    disk: SimulatedDisk,
    fallback: Option<Zxid>,
}

impl Process {
    fn new() -> Process {
        let process = Process { disk: disk(), fallback: None };
        process.write(0, b"ours").unwrap();
        process
    }

    fn write(&self, zxid: i64, content: &[u8]) -> Result<(), Error> {
        let bytes = [b"header", content, b"\0\0\0\x01/"].concat();
        write_bytes(&self.disk, &path_in_dir(&format!("snapshot.{zxid:x}")), Some(&bytes))
    }

    fn try_take(&mut self, kind: SnapshotKind, zxid: i64) -> Result<(), Error> {
        let plan = SnapshotPlan { kind, fallback: self.fallback };
        let replacement = InterimReplacement::begin(&self.disk, Path::new(DIR), plan)?;
        self.write(zxid, b"ours")?;
        self.fallback = Some(Zxid(zxid));
        replacement.finish(&self.disk, Zxid(zxid)).map(drop)
    }

    /// Returns the snapshots that are left.
    fn take(&mut self, kind: SnapshotKind, zxids: &[i64]) -> Vec<i64> {
        zxids.iter().for_each(|zxid| self.try_take(kind, *zxid).unwrap());
        self.snapshots()
    }

    fn snapshots(&self) -> Vec<i64> {
        let all = list_snapshots(&self.disk, Path::new(DIR)).unwrap();
        all.iter().rev().map(|it| it.zxid.0).collect()
    }
}

#[test]
fn an_interim_snapshot_stays_until_two_later_ones_exist() {
    let mut process = Process::new();
    assert_eq!(process.take(Interim, &[1, 2, 3, 4]), [0, 3, 4]);
    assert_eq!(process.take(Regular, &[5]), [0, 4, 5]);
    assert_eq!(process.take(Interim, &[6, 7, 8]), [0, 5, 7, 8]);
    assert_eq!(process.take(Interim, &[8]), [0, 5, 7, 8]);
    assert_eq!(process.take(Regular, &[9, 10]), [0, 5, 9, 10]);
}

#[test]
fn the_last_good_fallback_stays() {
    let mut process = Process::new();
    process.take(Interim, &[1, 2]);
    process.fallback = None;
    assert_eq!(process.take(Regular, &[3]), [0, 1, 2, 3], "the start may have skipped 2");
    assert_eq!(process.take(Interim, &[4, 5]), [0, 3, 4, 5]);
    process.disk.install(&path_in_dir("snapshot.5"), b"cut short");
    assert_eq!(process.take(Interim, &[6]), [0, 3, 4, 5, 6]);
}

#[test]
fn a_name_that_two_writers_have_used_is_permanent() {
    let mut process = Process::new();
    process.take(Regular, &[1]);
    process.take(Interim, &[1, 2]);
    process.take(Regular, &[2]);
    process.take(Interim, &[3]);
    process.write(3, b"Java").unwrap();
    assert_eq!(process.take(Interim, &[4, 5, 6]), [0, 1, 2, 3, 5, 6]);
}

#[test]
fn the_snapshots_at_the_ends_of_a_history_stay() {
    let mut process = Process::new();
    process.take(Interim, &[1, 2]);
    process.take(Regular, &[3]);
    process.fallback = None;
    process.take(Interim, &[4]);
    purge(&process.disk, &DataDirs::single("/data"), 3).unwrap();
    assert_eq!(process.take(Interim, &[5, 6]), [2, 3, 5, 6]);
    process.take(Received, &[10]);
    assert_eq!(process.take(Interim, &[11, 12, 13]), [2, 3, 6, 10, 12, 13]);
}

#[test]
fn the_scheduled_purge_keeps_the_history_of_the_regular_snapshots() {
    let mut process = Process::new();
    process.take(Regular, &[1, 2, 3]);
    process.take(Interim, &[4, 5]);
    purge_by_regular_snapshots(&process.disk, &DataDirs::single("/data"), 3).unwrap();
    assert_eq!(process.snapshots(), [1, 2, 3, 4, 5]);
}

#[test]
fn a_crash_at_any_step_loses_no_regular_snapshot_and_no_fallback() {
    use DiskOperation::{Name, Read, Sync, SyncDir, Write};
    let operations = [Read, Write, Sync, Name, SyncDir];
    for seed in 0..400 {
        let mut process = Process::new();
        process.take(Regular, &[1]);
        process.take(Interim, &[2, 3]);
        process.disk.fail_after(operations[seed as usize % 5], seed / 5 % 10);
        let _ = process.try_take(Interim, 4);
        process.disk.crash(&mut Rng::new(seed));
        process.fallback = None;
        let left = process.snapshots();
        assert!(left.ends_with(&[2, 3]) || left.ends_with(&[3, 4]), "{left:?}");
        let left = process.take(Interim, &[5, 6]);
        assert!(left == [0, 1, 5, 6] || left == [0, 1, 4, 5, 6], "{left:?}");
    }
}
