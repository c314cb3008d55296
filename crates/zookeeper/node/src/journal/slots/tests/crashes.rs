//! Injects a power failure or a disk error at every point of a scenario that uses every journal
//! operation.

use super::{SlotsFixture, Step, in_logs, recover, segments, zxid_and_digest};
use crate::testing::{CONFIG, SNAPSHOT, apply, create_node_entry, dirs};
use crate::{Output, SnapshotTask};
use base::{Lsn, Rng};
use broadcast::{LogSlot, SlotKind};
use bytes::Bytes;
use std::collections::BTreeSet;
use storage::simulated::{DirCrashMode, DiskOperation, OperationCounts, SimulatedDisk};
use storage::{Disk, Error};
use tree::Tree;

const MODES: [DirCrashMode; 2] = [DirCrashMode::Ordered, DirCrashMode::Strict];

/// A scenario with appends, truncations, fsyncs on this thread and on another, bases, compactions,
/// and all kinds of received states.
const SCENARIO: &[Step] = &[
    Step::Cut(0),
    Step::Slots(4, 300),
    Step::Commit,
    Step::Slots(3, 700),
    Step::Cut(2),
    Step::Slots(2, 400),
    Step::Commit,
    Step::Beside,
    Step::Text,
    Step::Slots(8, 900),
    Step::Snapshot(2),
    Step::Chores,
    Step::Slots(9, 900),
    Step::Cut(3),
    Step::Beside,
    Step::Snapshot(1),
    Step::Chores,
    Step::Ahead(5),
    Step::Slots(4, 300),
    Step::Chores,
    Step::Commit,
    Step::Slots(3, 300),
    Step::Foreign(4),
    Step::Slots(6, 600),
    Step::Commit,
    Step::Cut(1),
    Step::Held(2),
    Step::Slots(3, 100),
    Step::Commit,
    Step::Text,
    Step::Snapshot(0),
    Step::Chores,
];

fn begin(mode: DirCrashMode) -> SlotsFixture {
    SlotsFixture::begin(SimulatedDisk::new(mode)).unwrap_or_else(|error| panic!("{error}"))
}

/// Runs all steps, until one fails.
fn live(life: &mut SlotsFixture) -> Result<(), Error> {
    SCENARIO.iter().try_for_each(|step| life.step(*step))
}

fn of_kind(counts: OperationCounts, operation: DiskOperation) -> u64 {
    match operation {
        DiskOperation::Read => counts.reads,
        DiskOperation::Write => counts.writes,
        DiskOperation::Sync => counts.syncs,
        DiskOperation::Name => counts.names,
        DiskOperation::SyncDir => counts.dir_syncs,
    }
}

/// After an error, the journal accepts no further records, and does not report any further records
/// as durable. The next start recovers all durable records and continues.
fn check_failure_and_recovery(mut life: SlotsFixture, error: &Error, seed: u64) {
    assert!(matches!(error, Error::Io { .. }), "{error}");
    let (durable, writes) = (life.journal.durable(), life.disk.counters().writes);
    let slot = LogSlot {
        index: 1,
        period: 1,
        at: base::Zxid(1),
        kind: SlotKind::Empty,
        body: Bytes::new(),
    };
    for output in [
        Output::Slot { lsn: Lsn(1000), slot },
        Output::Text { lsn: Lsn(1001), name: "configuration.next", text: None },
        Output::Register { lsn: Lsn(1002), name: raft::VOTE, value: 1 },
    ] {
        assert!(matches!(life.journal.perform(output), Err(Error::Poisoned)));
    }
    assert_eq!((life.journal.durable(), life.disk.counters().writes), (durable, writes));
    life.disk.clear_faults();
    life.disk.set_capacity(None);
    if !seed.is_multiple_of(3) {
        life.disk.crash(&mut Rng::new(seed));
    }
    life.restart();
    life.steps(&[Step::Cut(1), Step::Slots(6, 500), Step::Snapshot(1), Step::Chores]);
    life.disk.crash(&mut Rng::new(seed + 1));
    life.restart();
}

#[test]
fn the_power_may_fail_after_every_step() {
    for mode in MODES {
        let mut life = begin(mode);
        for step in SCENARIO {
            life.step(*step).unwrap();
            for seed in 0..8 {
                let disk = life.disk.fork();
                disk.crash(&mut Rng::new(seed));
                let found = life.possible.check(&disk).log;
                // A second recovery finds the same log.
                assert_eq!(life.possible.check(&disk).log, found);
            }
        }
        assert!(!segments(&life.disk).contains(&"journal.0000000000000001".into()), "compacted");
    }
}

#[test]
fn the_power_may_fail_during_a_sync() {
    let (mut found, mut torn) = (BTreeSet::new(), 0);
    for seed in 0..60 {
        let mut life = begin(DirCrashMode::Ordered);
        life.steps(&[Step::Cut(0), Step::Slots(2, 100), Step::Commit, Step::Slots(4, 600)]);
        assert!(life.journal.begin_sync().unwrap().is_some());
        life.disk.crash(&mut Rng::new(seed));
        torn += u32::from(life.restart().is_some());
        assert!(life.restart().is_none(), "the cut is there to stay");
        found.insert(life.log().last().0);
    }
    assert!(torn > 20, "{torn} torn tails are too few to prove anything");
    assert!(found.len() > 2 && found.contains(&2), "{found:?}");
}

#[test]
fn every_operation_may_fail() {
    let mut failures = 0;
    for mode in MODES {
        let mut whole = begin(mode);
        live(&mut whole).unwrap();
        let counts = whole.disk.counters();
        for operation in
            [DiskOperation::Write, DiskOperation::Sync, DiskOperation::Name, DiskOperation::SyncDir]
        {
            for skipped in 0..of_kind(counts, operation) {
                let disk = SimulatedDisk::new(mode);
                disk.fail_after(operation, skipped);
                let mut life = match SlotsFixture::begin(disk.clone()) {
                    Ok(life) => life,
                    Err(_) => {
                        // The first start failed. The next start must still treat the member as
                        // new.
                        disk.crash(&mut Rng::new(skipped));
                        SlotsFixture::begin(disk).unwrap_or_else(|error| panic!("{error}"));
                        continue;
                    }
                };
                // A failed preallocation causes no error.
                if let Err(error) = live(&mut life) {
                    check_failure_and_recovery(life, &error, skipped);
                    failures += 1;
                }
            }
        }
    }
    assert!(failures > 150, "{failures} failures are too few to prove anything");
}

#[test]
fn a_full_disk_ends_the_journal_and_loses_nothing() {
    let mut failures = 0;
    for capacity in (8_000..60_000).step_by(500) {
        let disk = SimulatedDisk::new(DirCrashMode::Ordered);
        disk.set_capacity(Some(capacity));
        let Ok(mut life) = SlotsFixture::begin(disk) else { continue };
        if let Err(error) = live(&mut life) {
            check_failure_and_recovery(life, &error, capacity);
            failures += 1;
        }
    }
    assert!(failures > 10, "{failures}");
}

/// A member that lost power while installing a received tree: the snapshot was complete, but the
/// new base was not in the log yet.
fn half_installed(step: Step, seed: u64) -> SlotsFixture {
    let mut life = begin(DirCrashMode::Strict);
    let before = [Step::Cut(0), Step::Slots(9, 200), Step::Commit, Step::Slots(2, 600)];
    life.steps(&before);
    let syncs = |disk: &SimulatedDisk| disk.counters().syncs;
    let whole = life.disk.counters().syncs;
    let mut trial = begin(DirCrashMode::Strict);
    trial.steps(&before);
    trial.step(step).unwrap();
    // The last fsync is the one that makes the base durable.
    life.disk.fail_after(DiskOperation::Sync, syncs(&trial.disk) - whole - 1);
    life.step(step).unwrap_err();
    life.disk.crash(&mut Rng::new(seed));
    life
}

#[test]
fn a_start_may_fail_anywhere_between_two_states_and_is_tried_again() {
    for step in [Step::Ahead(3), Step::Held(3), Step::Foreign(3)] {
        let life = half_installed(step, 5);
        let expected = life.possible.check(&life.disk.fork());
        assert_eq!(
            zxid_and_digest(&expected.tree),
            zxid_and_digest(&life.tree),
            "the state has come"
        );
        assert_eq!(expected.log.base.as_ref().unwrap().index, life.applied);
        let stays = if matches!(step, Step::Held(_)) { 3 } else { 0 };
        assert_eq!(expected.log.slots.len(), stays, "{step:?}");
        for operation in
            [DiskOperation::Read, DiskOperation::Write, DiskOperation::Sync, DiskOperation::SyncDir]
        {
            let mut failures = 0;
            for skipped in 0..100 {
                let disk = life.disk.fork();
                disk.fail_after(operation, skipped);
                if recover(&disk).is_ok() {
                    break;
                }
                disk.crash(&mut Rng::new(skipped));
                let outcome = life.possible.check(&disk);
                assert_eq!(outcome.log, expected.log, "{step:?} {operation:?} {skipped}");
                failures += 1;
            }
            assert!(failures > 0, "{operation:?}");
        }
    }
}

#[test]
fn an_announced_state_that_never_arrived_is_discarded() {
    let mut life = begin(DirCrashMode::Ordered);
    life.steps(&[Step::Cut(0), Step::Slots(5, 200), Step::Commit]);
    let before = life.log().clone();
    life.disk.fail_after(DiskOperation::Name, 0); // the snapshot's file
    life.step(Step::Ahead(4)).unwrap_err();
    life.disk.crash(&mut Rng::new(3));
    life.restart();
    assert_eq!(life.log(), &before);
    // The announced base also does not take effect when the member later takes a snapshot of its
    // own history.
    let mut tree = Tree::new(CONFIG);
    apply(&mut tree, &create_node_entry(5000, "later"));
    SnapshotTask::take(life.disk.clone(), &dirs().snapshots(), &tree, SNAPSHOT).unwrap();
    life.possible.trees = vec![zxid_and_digest(&tree)];
    life.restart();
    assert_eq!(life.log(), &before);
}

#[test]
fn a_lost_journal_is_reported_even_after_failed_starts() {
    let mut life = begin(DirCrashMode::Strict);
    life.restart(); // a new member has lost nothing
    life.steps(&[Step::Cut(0), Step::Slots(5, 200), Step::Snapshot(0)]);
    let lost = life.disk.fork();
    for name in segments(&lost) {
        lost.remove(&in_logs(name)).unwrap();
    }
    lost.sync_dir(&dirs().logs()).unwrap();
    let mut failures = 0;
    for operation in
        [DiskOperation::Write, DiskOperation::Sync, DiskOperation::Name, DiskOperation::SyncDir]
    {
        for skipped in 0..50 {
            let disk = lost.fork();
            disk.fail_after(operation, skipped);
            match recover(&disk) {
                Ok(found) => {
                    assert!(found.log.is_lost);
                    break;
                }
                Err(error) => {
                    assert!(error.to_string().ends_with("(os error 5)"), "{error}");
                    failures += 1;
                }
            }
            disk.clear_faults();
            if skipped % 2 == 0 {
                disk.crash(&mut Rng::new(skipped));
            }
            for _ in 0..2 {
                let found = recover(&disk).unwrap_or_else(|error| panic!("{error}"));
                assert!(found.log.is_lost, "{operation:?} {skipped}");
            }
        }
    }
    assert!(failures > 4, "{failures}");
}
