//! Tests a journal's disk usage, and its behaviour when disk space or file descriptors run out.

use super::*;
use crate::simulated::DiskOperation;

fn lens(disk: &SimulatedDisk) -> Vec<u64> {
    let mut files = disk.list(Path::new(DIR)).unwrap();
    files.sort();
    files.into_iter().map(|file| file.len).collect()
}

#[test]
fn a_segment_that_ended_keeps_no_padding() {
    let (disk, mut journal) = new_journal();
    entry(&mut journal, 1, b"small");
    entry(&mut journal, 2, &[7; 4000]);
    journal.commit().unwrap();
    let lens = lens(&disk);
    assert!(lens.len() == 2 && lens[0] < 300 && lens[1] >= 4096, "{lens:?}");
    for seed in 0..50 {
        let after = disk.fork();
        after.crash(&mut Rng::new(seed));
        assert_eq!(places(&mut opened(&after), 1), [1, 2]);
    }
}

#[test]
fn a_small_disk_is_reserved_in_part_and_then_written_to_its_end() {
    let disk = disk();
    disk.set_capacity(Some(200_000));
    let options = Options { segment_size: 1 << 26 };
    let recover = |disk: &SimulatedDisk| {
        Journal::recover(disk.clone(), DIR, IDENTITY, options).map(|found| found.journal)
    };
    let mut journal = recover(&disk).unwrap();
    let plan = journal.plan_preallocation().expect("nothing is prepared");
    journal.finish_preallocation(plan.perform(&disk));
    assert!(lens(&disk).iter().all(|len| (10_000..=25_000).contains(len)), "{:?}", lens(&disk));
    let mut durable = 0;
    for lsn in 1.. {
        entry(&mut journal, lsn, &[1; 500]);
        if journal.commit().is_err() {
            break;
        }
        durable = lsn as i64;
    }
    assert!(durable > 300, "{durable}");
    journal.close().unwrap();
    assert_eq!(lens(&disk).len(), 1, "the prepared one is gone");
    disk.crash(&mut Rng::new(1));
    let mut journal = recover(&disk).unwrap();
    assert_eq!(places(&mut journal, 1)[..durable as usize], (1..=durable).collect::<Vec<_>>());
}

#[test]
fn a_segment_that_cannot_be_begun_leaves_no_file_behind() {
    for operation in [DiskOperation::Write, DiskOperation::Sync] {
        let (disk, mut journal) = new_journal();
        entry(&mut journal, 1, b"small");
        journal.commit().unwrap();
        disk.fail_after(operation, 0);
        let at = journal.next();
        let refused = journal.append(Lsn(2), &Record::Entry { at, bytes: &[7; 4090] });
        assert!(refused.is_err() && journal.has_failed());
        assert_eq!(lens(&disk).len(), 1, "{operation:?}");
    }
}

#[test]
fn a_segment_is_extended_at_the_open_file_limit() {
    let (disk, mut journal) = new_journal();
    disk.set_out_of_files(true);
    for lsn in 1..=100 {
        entry(&mut journal, lsn, &[1; 100]);
        let job = journal.begin_sync().unwrap();
        assert!(job.is_none() && journal.durable() == Lsn(lsn), "synced without another handle");
    }
    assert_eq!(journal.segments(), (1, 1));
    disk.set_out_of_files(false);
    let mut lsn = 100;
    while journal.segments() == (1, 1) {
        lsn += 1;
        entry(&mut journal, lsn, &[1; 10_000]);
    }
    journal.commit().unwrap();
    disk.crash(&mut Rng::new(1));
    assert_eq!(places(&mut opened(&disk), 1), (1..=lsn as i64).collect::<Vec<_>>());
}

#[test]
fn on_a_small_disk_segments_are_short_enough_to_compact() {
    let disk = disk();
    disk.set_capacity(Some(8 << 20));
    let options = Options { segment_size: 1 << 26 };
    let mut journal = Journal::recover(disk.clone(), DIR, IDENTITY, options).unwrap().journal;
    for lsn in 1..=4000 {
        if lsn % 50 == 0 {
            let at = Zxid(journal.next().0 - 1);
            journal.append(Lsn(lsn), &Record::Checkpoint { at, state: b"" }).unwrap();
            if let Some(removal) = journal.compact(at).unwrap() {
                journal.end_removal(removal.perform()).unwrap();
            }
        } else {
            entry(&mut journal, lsn, &[1; 10_000]);
        }
        if let Some(plan) = journal.plan_preallocation() {
            journal.finish_preallocation(plan.perform(&disk));
        }
    }
    assert!(journal.commit().is_ok(), "five times as much as there is room for");
}
