//! Starts a new ensemble from one member's data, including on disks that fail partway through.

use super::{LAST, contents, migration, over_paxos, over_raft, tree_and_tail, write_on, zab_disk};
use crate::migration::{EngineKind, MigrateError};
use base::{Rng, WallTime};
use storage::simulated::{DirCrashMode, DiskOperation, SimulatedDisk};

fn rescue(disk: &SimulatedDisk, engine: EngineKind) -> Result<(), MigrateError> {
    let survivor = migration(1).survivor(disk, engine)?;
    migration(1).force_new_ensemble(disk, survivor, 0x4200, WallTime(0)).map(drop)
}

/// The data that clients wrote. The configuration and the last zxid are omitted, because starting a
/// new ensemble changes them.
fn written(disk: &SimulatedDisk, first: base::Zxid) -> Vec<String> {
    let mut tree = tree_and_tail(disk);
    // The new ensemble has no sessions, and the old one's state is compared without them.
    let is_new = tree.last_zxid().epoch() > LAST.epoch() + 100;
    assert_eq!(tree.sessions().count(), usize::from(!is_new));
    tree.kill_session(base::SessionId(super::SESSION), first, &mut |_| {});
    let mut lines = contents(&tree);
    lines.retain(|line| !line.starts_with("0x") && !line.contains("/zookeeper/config"));
    lines
}

fn survives(make: fn(DirCrashMode) -> SimulatedDisk, engine: EngineKind) {
    let sound = make(DirCrashMode::Ordered);
    rescue(&sound, engine).unwrap();
    let first = tree_and_tail(&sound).last_zxid();
    let written = |disk: &SimulatedDisk| written(disk, first);
    let (expected, mut interrupted) = (written(&make(DirCrashMode::Ordered)), 0);
    for operation in
        [DiskOperation::Write, DiskOperation::Sync, DiskOperation::Name, DiskOperation::SyncDir]
    {
        for budget in 0.. {
            let disk = make([DirCrashMode::Ordered, DirCrashMode::Strict][budget as usize % 2]);
            disk.fail_after(operation, budget);
            let done = rescue(&disk, engine);
            disk.clear_faults();
            disk.crash(&mut Rng::new(budget));
            if migration(1).dirs.interrupted_recovery(&disk).unwrap().is_some() {
                assert!(done.is_err(), "{operation:?} {budget}: the copy is still there");
                interrupted += 1;
            } else {
                assert_eq!(written(&disk.fork()), expected, "{operation:?} {budget}");
            }
            if done.is_err() {
                rescue(&disk, engine)
                    .unwrap_or_else(|error| panic!("{operation:?} {budget}: {error}"));
            }
            assert_eq!(written(&disk), expected, "{operation:?} {budget}");
            assert!(tree_and_tail(&disk).last_zxid().epoch() > LAST.epoch() + 100);
            if done.is_ok() {
                break;
            }
        }
    }
    assert!(interrupted > 10, "{interrupted}");
}

#[test]
fn an_interrupted_recovery_loses_nothing_and_can_be_finished() {
    survives(zab_disk, EngineKind::Zab);
    survives(over_raft, EngineKind::Raft);
    survives(over_paxos, EngineKind::Paxos);
}

#[test]
fn a_promise_does_not_raise_the_rank_of_a_paxos_survivor() {
    let rank = |disk| migration(1).survivor(disk, EngineKind::Paxos).unwrap().rank().to_string();
    let (voted, promised) = (over_paxos(DirCrashMode::Ordered), zab_disk(DirCrashMode::Ordered));
    migration(1).run(&promised, EngineKind::Paxos, None).unwrap();
    write_on(&promised, (EngineKind::Paxos, paxos::ROUND), &[]);
    assert_eq!(rank(&voted), "1:paxos:5.2:0x200000005");
    assert_eq!(rank(&promised), "1:paxos:0:0x200000004");
}
