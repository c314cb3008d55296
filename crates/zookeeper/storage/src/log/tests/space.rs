//! Tests a log's resource usage: limited preallocation on a small disk, no padding in closed files,
//! and running out of file descriptors.

use super::*;
use crate::log::trim::trim_log_padding;

fn len(disk: &SimulatedDisk, name: &str) -> u64 {
    disk.contents(&path_in_dir(name)).unwrap().len() as u64
}

fn log_on(disk: &SimulatedDisk, preallocation: u64) -> TxnLog<SimulatedDisk> {
    TxnLog::new(disk.clone(), DIR, LogOptions { preallocation, ..LogOptions::default() })
}

#[test]
fn a_file_that_ends_keeps_its_records_and_no_padding() {
    for (seed, fails) in (0..200).flat_map(|seed| [(seed, false), (seed, true)]) {
        let (disk, mut log) = new_log();
        for zxid in 1..=5 {
            log.append(Zxid(zxid), &set_data_payload(zxid, 50)).unwrap();
        }
        log.commit().unwrap();
        if fails {
            let operation = [DiskOperation::Write, DiskOperation::Sync][seed as usize % 2];
            disk.fail_after(operation, seed % 3);
        }
        let ended = log.roll();
        disk.clear_faults();
        if ended.is_ok() {
            assert_eq!(len(&disk, "log.1"), HEADER_SIZE + 5 * RECORD_SIZE);
        }
        disk.crash(&mut Rng::new(seed));
        let mut reader = log_reader(&disk, 1);
        assert_eq!(read_zxids(&mut reader).unwrap(), [1, 2, 3, 4, 5], "seed {seed}");
        assert!(reader.findings().is_empty());
    }
}

#[test]
fn startup_trims_unused_padding() {
    let disk = disk();
    write_one_by_one(&disk, 1..=20); // as if killed: padded, mark in mid-file
    write_one_by_one(&disk, 21..=21);
    let damaged = path_in_dir("log.16");
    let mut bytes = disk.contents(&path_in_dir("log.15")).unwrap();
    bytes[5000] = 1; // unexplained data in the padding
    disk.install(&damaged, &bytes);
    trim_log_padding(&disk, Path::new(DIR));
    assert_eq!(len(&disk, "log.1"), HEADER_SIZE + 20 * RECORD_SIZE);
    assert_eq!(len(&disk, "log.15"), HEADER_SIZE + RECORD_SIZE);
    assert_eq!(disk.contents(&damaged).unwrap(), bytes);
    disk.remove(&damaged).unwrap();
    assert_eq!(read_zxids(&mut log_reader(&disk, 1)).unwrap(), (1..=21).collect::<Vec<_>>());
    let before = disk.counters();
    trim_log_padding(&disk, Path::new(DIR));
    let after = disk.counters();
    assert_eq!((after.reads - before.reads, after.writes), (2, before.writes), "a byte of each");
}

#[test]
fn a_small_disk_is_reserved_in_part_and_then_written_to_its_end() {
    let disk = disk();
    disk.set_capacity(Some(200_000));
    let mut log = log_on(&disk, 1 << 26);
    let plan = log.plan_preallocation().expect("a spare");
    log.finish_preallocation(plan.perform(&disk));
    let reserved = len(&disk, "new-log.tmp");
    assert!((10_000..=200_000 / 8).contains(&reserved), "{reserved}");
    let mut synced = Vec::new();
    for zxid in 1.. {
        log.append(Zxid(zxid), &set_data_payload(zxid, 500)).unwrap();
        if let Err(error) = log.commit() {
            assert!(matches!(error, Error::Io { .. }) && log.has_failed(), "{error}");
            break;
        }
        synced.push(zxid);
        if zxid % 100 == 0 {
            log.roll().unwrap();
        }
    }
    assert!(synced.len() * 500 > 160_000, "{} records", synced.len());
    disk.crash(&mut Rng::new(1));
    assert_eq!(read_zxids(&mut log_reader(&disk, 1)).unwrap()[..synced.len()], synced);
}

#[test]
fn background_growth_skips_a_closed_file() {
    let disk = disk();
    let mut log = log_on(&disk, 65_536);
    commit_record(&mut log, 1, 60_000);
    let growth = log.plan_preallocation().expect("it is nearly full");
    log.roll().unwrap();
    let end = len(&disk, "log.1");
    assert!(end < 65_536, "{end}");
    log.finish_preallocation(growth.perform(&disk));
    assert_eq!(len(&disk, "log.1"), end);
    commit_record(&mut log, 2, 10);
    assert_eq!(len(&disk, "log.2"), 65_536 + 16);
}

#[test]
fn records_wait_for_a_file_that_cannot_be_opened() {
    let (disk, mut log) = new_log();
    disk.set_out_of_files(true);
    for zxid in 1..=2 {
        log.append(Zxid(zxid), &set_data_payload(zxid, 50)).unwrap();
        let refused = log.commit().unwrap_err();
        assert!(refused.is_transient() && !log.has_failed(), "{refused}");
        assert_eq!(log.last_synced(), None);
    }
    disk.set_out_of_files(false);
    commit_record(&mut log, 3, 50);
    assert_eq!(log.last_synced(), Some(Zxid(3)));
    // The spare exists, but the rename cannot be synced because the directory cannot be opened.
    log.roll().unwrap();
    let plan = log.plan_preallocation().expect("a spare");
    log.finish_preallocation(plan.perform(&disk));
    disk.set_out_of_files(true);
    log.append(Zxid(4), &set_data_payload(4, 50)).unwrap();
    assert!(log.commit().unwrap_err().is_transient());
    disk.set_out_of_files(false);
    log.commit().unwrap();
    // Without a second handle, a background sync runs inline.
    disk.set_out_of_files(true);
    log.append(Zxid(5), &set_data_payload(5, 50)).unwrap();
    assert!(log.begin_sync().unwrap().is_none());
    assert_eq!(log.last_synced(), Some(Zxid(5)));
    disk.set_out_of_files(false);
    disk.crash(&mut Rng::new(1));
    assert_eq!(read_zxids(&mut log_reader(&disk, 1)).unwrap(), [1, 2, 3, 4, 5]);
    assert_eq!(file_names(&disk), ["log.1", "log.4"]);
}

#[test]
fn a_file_that_ends_while_it_is_read_is_read_to_its_end() {
    let disk = disk();
    let mut log = log_on(&disk, 1 << 22);
    for zxid in 1..=2 {
        log.append(Zxid(zxid), &set_data_payload(zxid, 700_000)).unwrap();
    }
    log.commit().unwrap();
    let live = ReadOptions { tail: LogWriterState::Live, ..ReadOptions::default() };
    let mut reader = LogReader::open(disk.clone(), Path::new(DIR), Zxid(1), live).unwrap();
    assert_eq!(reader.next_record().unwrap().unwrap().zxid(), Zxid(1));
    log.roll().unwrap();
    assert_eq!(read_zxids(&mut reader).unwrap(), [2]);
}
