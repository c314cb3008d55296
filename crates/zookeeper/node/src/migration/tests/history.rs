//! Reads earlier states from snapshots and a journal.

use super::{LAST, dirs_of, recover_raft, to_raft, write_on, zab_disk};
use crate::SnapshotTask;
use crate::migration::{EngineKind, PointInTimeReader};
use crate::testing::{CONFIG, SNAPSHOT, apply, create_node_entry};
use base::Zxid;
use broadcast::SlotKind;
use storage::RecoveryOptions;
use storage::simulated::DirCrashMode;

#[test]
fn a_state_from_the_time_of_a_snapshot_is_rebuilt_from_the_previous_one() {
    let (disk, engine) = (zab_disk(DirCrashMode::Ordered), EngineKind::Raft);
    to_raft(&disk);
    let (mut tree, dirs) = (recover_raft(&disk, 1).tree, dirs_of(engine));
    let slots =
        [1, 2, 3].map(|n| (SlotKind::Item, Zxid(LAST.0 + n), create_node_entry(LAST.0 + n, "a")));
    write_on(&disk, (engine, raft::TERM), &slots);
    apply(&mut tree, &slots[0].2);
    let mut task = SnapshotTask::begin(disk.clone(), &dirs.snapshots(), &tree, SNAPSHOT).unwrap();
    apply(&mut tree, &slots[1].2);
    let (zxid, digest) = (tree.last_zxid(), tree.digest());
    apply(&mut tree, &slots[2].2);
    while task.encode_next_nodes(&tree) {}
    task.write().unwrap();
    task.finish(SnapshotTask::<storage::StdDisk>::end(&tree)).unwrap();

    let recovery = RecoveryOptions::default();
    let reader = PointInTimeReader { disk: &disk, dirs, engine, tree: CONFIG, recovery };
    let earlier = reader.state_after_zxid(zxid).unwrap().unwrap();
    assert_eq!((earlier.digest(), earlier.is_fuzzy()), (digest, false));
}
