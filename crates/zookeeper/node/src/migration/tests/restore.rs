//! Restores a backup over a member's data, on disks that fail partway through.

use super::{contents, migration, over_paxos, over_raft, tree_and_tail, zab_disk};
use crate::migration::{EngineKind, RestoreOrigin};
use base::{Rng, WallTime};
use storage::simulated::DiskOperation::{Name, Sync, SyncDir, Write};
use storage::simulated::{DirCrashMode, SimulatedDisk};

const ORIGIN: RestoreOrigin = RestoreOrigin { epoch: 40_000_000, identity: 77, time: WallTime(0) };

fn survives(make: fn(DirCrashMode) -> SimulatedDisk, engine: EngineKind) {
    let restore = |disk: &SimulatedDisk| {
        let backup = tree_and_tail(&zab_disk(DirCrashMode::Ordered));
        assert_eq!(backup.sessions().count(), 1);
        migration(1).restore(disk, (engine, &ORIGIN), backup, 5)
    };
    let state = |disk: &SimulatedDisk| contents(&tree_and_tail(&disk.fork()));
    let (sound, mut interrupted) = (make(DirCrashMode::Ordered), 0);
    let old = state(&sound);
    restore(&sound).unwrap();
    let (new, tree) = (state(&sound), tree_and_tail(&sound));
    assert_eq!(
        (tree.last_zxid(), tree.sessions().count(), tree.ephemerals_count()),
        (ORIGIN.first_zxid(), 0, 0)
    );
    for operation in [Write, Sync, Name, SyncDir] {
        for budget in 0.. {
            let disk = make([DirCrashMode::Ordered, DirCrashMode::Strict][budget as usize % 2]);
            disk.fail_after(operation, budget);
            let is_done = restore(&disk).is_ok();
            disk.clear_faults();
            disk.crash(&mut Rng::new(budget));
            if is_done {
                assert!(migration(1).dirs.has_restored(&disk, &ORIGIN).unwrap());
                assert_eq!(state(&disk), new);
                break;
            }
            if migration(1).dirs.interrupted_restore(&disk).unwrap().is_some() {
                interrupted += 1;
            } else {
                assert!([&old, &new].contains(&&state(&disk)), "{operation:?} {budget}");
            }
            restore(&disk).unwrap();
            assert_eq!(state(&disk), new, "{operation:?} {budget}");
        }
    }
    assert!(interrupted > 10, "{interrupted}");
}

#[test]
fn a_server_starts_on_the_old_data_or_on_the_backup() {
    survives(zab_disk, EngineKind::Zab);
    survives(over_raft, EngineKind::Raft);
    survives(over_paxos, EngineKind::Zab);
}
