//! Tests how the log starts new files: with background preallocation, without it, and with disk
//! failures.

use super::*;

/// Runs the log's pending preallocation plan. Returns whether there was one.
fn work_ahead(log: &mut TxnLog<SimulatedDisk>, disk: &SimulatedDisk) -> bool {
    let Some(plan) = log.plan_preallocation() else { return false };
    assert!(log.plan_preallocation().is_none(), "one plan at a time");
    log.finish_preallocation(plan.perform(disk));
    true
}

#[test]
fn with_a_spare_a_roll_allocates_and_syncs_nothing_but_the_name() {
    let (disk, mut log) = new_log();
    assert!(work_ahead(&mut log, &disk));
    let before = disk.counters();
    log.append(Zxid(1), &set_data_payload(1, 10)).unwrap();
    log.flush().unwrap();
    let after = disk.counters();
    assert_eq!((after.writes - before.writes, after.syncs), (1, before.syncs), "the record");
    assert_eq!((after.names - before.names, after.dir_syncs - before.dir_syncs), (1, 1));
    log.roll().unwrap();
    assert!(work_ahead(&mut log, &disk));
    assert!(!work_ahead(&mut log, &disk));
    commit_record(&mut log, 2, 10);
    assert!(work_ahead(&mut log, &disk));
    log.close().unwrap();
    let entries = disk.list(Path::new(DIR)).unwrap();
    let files: Vec<_> = entries.iter().map(|file| (&*file.name, file.len)).collect();
    assert_eq!(files, [("log.1", 85), ("log.2", 85)], "without their padding");
    assert_eq!(read_zxids(&mut log_reader(&disk, 1)).unwrap(), [1, 2]);
}

#[test]
fn the_bytes_of_a_spare_are_those_of_any_other_file() {
    let (with, without) = (disk(), disk());
    let (mut spared, mut plain) = (txn_log_on(&with), txn_log_on(&without));
    assert!(work_ahead(&mut spared, &with));
    for (log, disk) in [(&mut spared, &with), (&mut plain, &without)] {
        for zxid in 1..=120 {
            log.append(Zxid(zxid), &set_data_payload(zxid, 50)).unwrap();
            log.commit().unwrap();
            assert!(disk.contents(&path_in_dir("log.1")).is_some());
        }
    }
    assert_eq!(with.contents(&path_in_dir("log.1")), without.contents(&path_in_dir("log.1")));
}

#[test]
fn a_file_that_is_three_quarters_full_grows_ahead_and_rolls_no_earlier() {
    let disk = disk();
    let options =
        LogOptions { size_limit: Some(100_000), preallocation: 65_536, ..small_log_options() };
    let mut log = TxnLog::new(disk.clone(), DIR, options);
    commit_record(&mut log, 1, 40_000);
    assert!(work_ahead(&mut log, &disk), "a spare");
    assert!(!work_ahead(&mut log, &disk), "there is room");
    commit_record(&mut log, 2, 10_000);
    assert!(work_ahead(&mut log, &disk), "growth");
    assert!(!work_ahead(&mut log, &disk), "it has grown");
    assert_eq!(disk.contents(&path_in_dir("log.1")).unwrap().len(), 2 * 65_536 + 16);
    // The reported size excludes space that was reserved in the background, so that this space does
    // not make the log roll over early.
    assert_eq!(log.file_size(), 65_536 + 16);
    let before = disk.counters();
    log.append(Zxid(3), &set_data_payload(3, 12_000)).unwrap();
    log.flush().unwrap();
    assert_eq!(disk.counters().writes - before.writes, 1, "no allocation");
    assert_eq!(log.file_size(), 2 * 65_536 + 16);
    log.sync().unwrap();
    assert_eq!(log.file_size(), 0, "over the limit");
    assert_eq!(read_zxids(&mut log_reader(&disk, 1)).unwrap(), [1, 2, 3]);
}

#[test]
fn failed_preallocation_falls_back_to_inline() {
    for operation in [DiskOperation::Name, DiskOperation::Write, DiskOperation::Sync] {
        let (disk, mut log) = new_log();
        commit_record(&mut log, 1, 10);
        disk.fail_after(operation, 0);
        assert!(work_ahead(&mut log, &disk));
        assert!(disk.contents(&path_in_dir("new-log.tmp")).is_none());
        assert!(!work_ahead(&mut log, &disk), "not again for this file");
        log.roll().unwrap();
        commit_record(&mut log, 2, 10);
        assert!(work_ahead(&mut log, &disk));
        assert_eq!(read_zxids(&mut log_reader(&disk, 1)).unwrap(), [1, 2]);
    }
}

/// ZooKeeper refuses to start, on every attempt, if a log file has no header.
#[test]
fn no_failure_leaves_a_log_without_a_header() {
    let mut failures = 0;
    for operation in [DiskOperation::Name, DiskOperation::Write, DiskOperation::Sync] {
        for skipped in 0..3 {
            let (disk, mut log) = new_log();
            disk.fail_after(operation, skipped);
            let appended = log.append(Zxid(1), &set_data_payload(1, 10));
            failures += u32::from(appended.and_then(|()| log.commit()).is_err());
            let path = path_in_dir("log.1");
            let begun = disk.contents(&path).is_none_or(|bytes| bytes.starts_with(b"ZKLG"));
            assert!(begun, "{operation:?} {skipped}");
        }
    }
    assert!(failures > 3, "{failures}");
}
