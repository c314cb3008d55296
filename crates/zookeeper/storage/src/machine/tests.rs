//! Tests on real file systems with limitations: one without `fallocate`, and one whose directories
//! cannot be synced.

use super::{StdDisk, first_dir_sync_failure};
use crate::{Disk, DiskFile, LogOptions, LogReader, PreallocationJob, ReadOptions, TxnLog};
use base::Zxid;
use std::io;
use std::path::Path;
use std::process::Command;

/// A temporary directory with its own mounted file system.
struct MountedDir(tempfile::TempDir);

impl MountedDir {
    /// Mounts an in-memory file system that cannot reserve space.
    fn without_reservations() -> MountedDir {
        let dir = tempfile::tempdir().unwrap();
        let mount = Command::new("mount").args(["-t", "ramfs", "none"]).arg(dir.path()).output();
        let output = mount.unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        MountedDir(dir)
    }
}

impl Drop for MountedDir {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg(self.0.path()).status();
    }
}

/// The number of 1,000-byte records: enough that the writer often overruns the reserved space.
const RECORDS: i64 = 20_000;

fn payload(zxid: i64) -> Vec<u8> {
    let mut payload = vec![7; 1000];
    payload[12..20].copy_from_slice(&zxid.to_be_bytes());
    payload
}

#[test]
#[ignore = "needs root"]
fn background_growth_never_truncates_a_file() {
    let mounted = MountedDir::without_reservations();
    let (disk, dir) = (StdDisk, mounted.0.path());
    let mut file = disk.create(&dir.join("file")).unwrap();
    assert_eq!(file.grow(0, 4096).unwrap_err().kind(), io::ErrorKind::Unsupported);
    assert_eq!(file.len().unwrap(), 0);
    file.allocate(4096).unwrap();
    file.allocate(100).unwrap();
    assert_eq!(file.len().unwrap(), 4096);
    drop(file);

    let options = LogOptions { preallocation: 65_536, ..LogOptions::default() };
    let mut log = TxnLog::new(disk, dir, options);
    std::thread::scope(|scope| {
        let (plans, to_do) = std::sync::mpsc::channel::<PreallocationJob>();
        let (done, results) = std::sync::mpsc::channel();
        scope.spawn(move || {
            for plan in to_do {
                done.send(plan.perform(&StdDisk)).unwrap();
            }
        });
        for zxid in 1..=RECORDS {
            log.append(Zxid(zxid), &payload(zxid)).unwrap();
            log.commit().unwrap();
            results.try_iter().for_each(|result| log.finish_preallocation(result));
            if let Some(plan) = log.plan_preallocation() {
                plans.send(plan).unwrap();
            }
            if zxid % 1000 == 0 {
                log.roll().unwrap();
            }
        }
        // The thread may still be running a plan, and needs a receiver for its result.
        drop(plans);
        results.iter().for_each(|result| log.finish_preallocation(result));
    });
    let mut reader = LogReader::open(disk, dir, Zxid(1), ReadOptions::default()).unwrap();
    for zxid in 1..=RECORDS {
        assert_eq!(reader.next_record().unwrap().expect("all are there").payload, payload(zxid));
    }
}

#[test]
fn unsupported_directory_sync_is_not_an_error() {
    // procfs does not support directory syncs, like some network and VM shares.
    let dir = Path::new("/proc/self");
    if dir.exists() {
        assert!(std::fs::File::open(dir).unwrap().sync_all().is_err(), "else this shows nothing");
        StdDisk.sync_dir(dir).unwrap();
        assert!(first_dir_sync_failure().unwrap().starts_with("/proc/self: "));
    }
    assert!(StdDisk.sync_dir(Path::new("/there/is/none")).is_err());
}

#[test]
fn the_free_space_is_that_of_the_file_system() {
    let free = StdDisk.free_space(Path::new("/"));
    assert!(free > 0 && free < u64::MAX, "{free}");
    assert_eq!(StdDisk.free_space(Path::new("/there/is/none")), u64::MAX);
}

#[test]
fn a_sync_that_finds_no_space_is_not_reported_as_a_full_disk() {
    let error = super::disk::wrap_sync_error(std::io::ErrorKind::StorageFull.into());
    assert_eq!(error.kind(), std::io::ErrorKind::Other);
}
