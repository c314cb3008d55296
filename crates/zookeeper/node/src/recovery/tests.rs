//! Tests of startup recovery, and of reading the log for other members.

use super::{DurableEpochs, read_log, recover_member};
use crate::testing::{
    CONFIG, SNAPSHOT, append_output, apply, create_node_entry, create_txn, dirs, encode_txn_record,
    journal, register_output,
};
use crate::{RecentEntryLimits, RecoverError, RecoveredMember, SnapshotTask};
use base::Zxid;
use std::path::Path;
use storage::simulated::SimulatedDisk;
use storage::{DataDirState, Disk, RecoveryOptions};
use tree::{Tree, TreeBuilder};
use wire::{NodeRecord, StatPersisted, Txn, TxnDigest, TxnRecord};

const RECENT: RecentEntryLimits = RecentEntryLimits { entries: 500, bytes: 1 << 20 };

fn recover(disk: &SimulatedDisk) -> Result<RecoveredMember, RecoverError> {
    let options = RecoveryOptions::default();
    recover_member(disk, &dirs(), options, CONFIG, SNAPSHOT, RECENT, &mut || {})
}

fn durable(disk: &SimulatedDisk) -> (DataDirState, DurableEpochs) {
    let recovered = recover(disk).ok().unwrap();
    (recovered.restored.outcome, recovered.durable)
}

fn names(disk: &SimulatedDisk) -> String {
    let names = disk.list(&dirs().snapshots()).unwrap().into_iter().map(|entry| entry.name);
    names.collect::<Vec<_>>().join(" ")
}

#[test]
fn a_member_begins_with_its_epochs_and_its_last_entries() {
    let disk = SimulatedDisk::default();
    let nothing = DurableEpochs {
        accepted: 0,
        current: 0,
        last: Zxid(0),
        is_lost: false,
        recent: Vec::new(),
    };
    assert_eq!(durable(&disk), (DataDirState::Empty, nothing));
    let mut journal = journal(&disk);
    journal.perform(register_output(1, "acceptedEpoch", 4)).unwrap();
    let places = [0x4_0000_0001, 0x4_0000_0002, 0x4_0000_0003];
    for (lsn, zxid) in (2..).zip(places) {
        journal.perform(append_output(lsn, zxid, create_node_entry(zxid, "a"))).unwrap();
    }
    journal.commit().unwrap();
    // The member crashes before `currentEpoch` is written.
    let recent = places.map(|zxid| (Zxid(zxid), create_node_entry(zxid, "a"))).to_vec();
    let expected =
        DurableEpochs { accepted: 4, current: 4, last: Zxid(places[2]), is_lost: false, recent };
    assert_eq!(durable(&disk), (DataDirState::Restored, expected));
}

/// A state transfer leaves a snapshot that no log leads to.
#[test]
fn a_member_does_not_fall_back_behind_a_damaged_snapshot() {
    let whole = SimulatedDisk::default();
    durable(&whole);
    let older = dirs().snapshots().join("snapshot.0");
    let path = dirs().snapshots().join("snapshot.7");
    let bytes = whole.contents(&older).unwrap();
    whole.install(&path, &bytes);
    assert_eq!(durable(&whole.fork()).1.last, Zxid(7));
    // The header, the znodes, and the end, without which a snapshot looks unfinished.
    for byte in [1, bytes.len() / 2, bytes.len() - 1] {
        let disk = whole.fork();
        disk.flip_bit(&path, byte as u64 * 8);
        let refused = recover(&disk).err().map_or_default(|error| error.to_string());
        assert!(refused.contains("snapshot.7: this snapshot is damaged"), "byte {byte}");
    }
}

#[test]
fn a_flipped_bit_of_the_only_snapshot_is_refused_with_the_name_of_the_file() {
    let whole = SimulatedDisk::default();
    durable(&whole);
    let path = dirs().snapshots().join("snapshot.0");
    // The checksum is followed by a length-prefixed slash, which no reader uses.
    let covered = whole.contents(&path).unwrap().len() - 5;
    let bits = covered as u64 * 8;
    for bit in 0..bits {
        let disk = whole.fork();
        disk.flip_bit(&path, bit);
        let refused = recover(&disk).err().map(|e| e.to_string());
        let names_it = |refused: &String| refused.contains(&*path.to_string_lossy());
        assert!(refused.as_ref().is_some_and(names_it), "bit {bit}: {refused:?}");
    }
}

#[test]
fn a_fuzzy_state_at_zxid_zero_is_still_fuzzy_after_a_restart() {
    let mut received = Tree::new(CONFIG);
    received.expect_fuzzy();
    apply(&mut received, &create_node_entry(0, "a"));
    let disk = SimulatedDisk::default();
    durable(&disk);
    journal(&disk).install(&received, SNAPSHOT).unwrap();

    let mut tree = recover(&disk).ok().unwrap().tree;
    // The snapshot may hold later changes, so the digest in the next transaction need not match the
    // tree.
    let (next, digest) =
        (create_node_entry(1, "a"), Some(TxnDigest { version: TxnDigest::VERSION, tree: 1 }));
    let next = TxnRecord { digest, ..TxnRecord::decode(&next).unwrap() };
    assert!(tree.find("/n0").is_some() && tree.last_zxid() == Zxid::ZERO);
    assert!(tree.replay(&next).digest_mismatch.is_none());
}

#[test]
fn a_member_that_lost_its_database_is_not_a_new_one() {
    let disk = SimulatedDisk::default();
    assert_eq!(durable(&disk).0, DataDirState::Empty);
    assert_eq!(names(&disk), "acceptedEpoch currentEpoch snapshot.0");
    for entry in disk.list(&dirs().snapshots()).unwrap() {
        disk.remove(&dirs().snapshots().join(entry.name)).unwrap();
    }
    for _ in 0..2 {
        let unknown = DurableEpochs {
            accepted: 0,
            current: 0,
            last: Zxid(-1),
            is_lost: true,
            recent: Vec::new(),
        };
        assert_eq!(durable(&disk), (DataDirState::Unknown, unknown));
        assert!(!names(&disk).contains("snapshot"), "it would be a state at the next start");
    }
    // The member becomes a full member again after two steps: it stores a leader's tree, and then
    // it stores that leader's epoch.
    let mut tree = Tree::new(CONFIG);
    apply(&mut tree, &create_node_entry(0x1_0000_0003, "leader"));
    let mut journal = journal(&disk);
    journal.perform(register_output(1, "acceptedEpoch", 1)).unwrap();
    journal.install(&tree, SNAPSHOT).unwrap();
    let found = |disk: &SimulatedDisk| {
        let (state, found) = durable(disk);
        (state, found.last, found.is_lost)
    };
    let last = Zxid(0x1_0000_0003);
    assert_eq!(found(&disk), (DataDirState::Restored, last, true));
    self::journal(&disk).perform(register_output(2, "currentEpoch", 1)).unwrap();
    assert_eq!(found(&disk), (DataDirState::Restored, last, false));
    // An operator can also declare that the ensemble starts from scratch.
    for name in ["snapshot.100000003", "acceptedEpoch", "currentEpoch"] {
        disk.remove(&dirs().snapshots().join(name)).unwrap();
    }
    disk.install(Path::new("/data/initialize"), b"");
    assert_eq!(durable(&disk).0, DataDirState::Empty);
}

#[test]
fn the_log_is_read_up_to_a_part_of_the_newest_snapshot() {
    let disk = SimulatedDisk::default();
    assert_eq!(durable(&disk).0, DataDirState::Empty);
    let (mut journal, mut tree) = (journal(&disk), Tree::new(CONFIG));
    for zxid in 1..=30 {
        journal.perform(append_output(zxid as u64, zxid, create_node_entry(zxid, "a"))).unwrap();
        apply(&mut tree, &create_node_entry(zxid, "a"));
    }
    journal.commit().unwrap();
    SnapshotTask::take(disk.clone(), &dirs().snapshots(), &tree, SNAPSHOT).unwrap();
    let read = |from, factor| {
        let options = RecoveryOptions::default();
        let recent = RecentEntryLimits { entries: 5, bytes: 1 << 20 };
        let entries = read_log(&disk, &dirs(), options, Zxid(from), factor, recent);
        entries.into_iter().map(|(at, _)| at.0).collect::<Vec<_>>()
    };
    let last = |count: i64| (31 - count..=30).collect::<Vec<_>>();
    assert_eq!(read(21, 0.33), last(10));
    assert_eq!(read(1, 0.33), [0; 0], "more than a third of a snapshot");
    assert_eq!(read(1, 0.0), last(30));
    assert_eq!(read(21, -1.0), [0; 0]);
    assert_eq!(read(31, 0.33), [0; 0]);
    assert_eq!(read(25, 0.001), last(6), "five that a learner lacks, as many as are kept");
    assert_eq!(read(24, 0.001), [0; 0]);
}

#[test]
fn the_log_is_not_read_across_a_gap_that_a_snapshot_reveals() {
    let disk = SimulatedDisk::default();
    assert_eq!(durable(&disk).0, DataDirState::Empty);
    let (mut journal, mut tree) = (journal(&disk), Tree::new(CONFIG));
    let next_epoch = 0x1_0000_0001;
    for (lsn, zxid) in (1..).zip([1, 2, 3, next_epoch]) {
        journal.perform(append_output(lsn, zxid, create_node_entry(zxid, "a"))).unwrap();
    }
    journal.commit().unwrap();
    let read = |disk: &SimulatedDisk, from| {
        let options = RecoveryOptions::default();
        let entries = read_log(disk, &dirs(), options, Zxid(from), 0.0, RECENT);
        entries.into_iter().map(|(at, _)| at.0).collect::<Vec<_>>()
    };
    assert_eq!(read(&disk, 2), [2, 3, next_epoch]);
    apply(&mut tree, &create_node_entry(7, "a"));
    SnapshotTask::take(disk.clone(), &dirs().snapshots(), &tree, SNAPSHOT).unwrap();
    assert_eq!(read(&disk, 2), [0; 0], "it was sent a state, and has no log of 4 to 7");
    assert_eq!(read(&disk, next_epoch), [next_epoch]);
}

/// A second thread reads most of this snapshot, and computes the digests.
#[test]
fn a_large_snapshot_gives_the_same_tree() {
    let mut builder = TreeBuilder::new(CONFIG);
    let children = (0..20_000).map(|n| format!("/{n}"));
    for (n, path) in (0..).zip([String::new()].into_iter().chain(children)) {
        let data = [None, Some(&b""[..]), Some(path.as_bytes()), Some(&[7; 300])][n as usize % 4];
        let stat = StatPersisted { mzxid: n.into(), cversion: n % 3, ..StatPersisted::default() };
        builder.node(&NodeRecord { path: path.as_str().into(), data, acl_id: -1, stat }).unwrap();
    }
    let tree = builder.finish(Zxid(1)).unwrap();
    let disk = SimulatedDisk::default();
    durable(&disk);
    SnapshotTask::take(disk.clone(), &dirs().snapshots(), &tree, SNAPSHOT).unwrap();
    let recovered = recover(&disk).ok().unwrap().tree;
    assert_eq!((recovered.node_count(), recovered.digest()), (tree.node_count(), tree.digest()));
    for path in (0..20_000).map(|n| format!("/{n}")) {
        let [old, new] = [&tree, &recovered].map(|tree| {
            let node = tree.find(&path).unwrap();
            (tree.data(node), tree.stat(node))
        });
        assert_eq!(new, old, "{path}");
    }
}

#[test]
fn a_log_that_changes_the_sizes_of_znodes_leaves_a_compact_tree() {
    let disk = SimulatedDisk::default();
    durable(&disk);
    let paths = Vec::from_iter((0..3000).map(|n| format!("/{n}")));
    let creates = paths.iter().map(|path| create_txn(path, &[1; 2500], false, -1));
    let grown = paths.chunks(10).flat_map(|ten| &ten[1..]);
    let sets = grown.map(|it| Txn::SetData {
        path: it.into(),
        data: Some(&[2; 3000]),
        version: 1,
        reconfig: false,
    });
    let mut journal = journal(&disk);
    for (zxid, txn) in (1..).zip(creates.chain(sets)) {
        journal.perform(append_output(zxid as u64, zxid, encode_txn_record(zxid, 0, txn))).unwrap();
    }
    journal.commit().unwrap();
    let tree = recover(&disk).ok().unwrap().tree;
    assert_eq!(tree.data(tree.find("/2999").unwrap()), Some(&[2; 3000][..]));
    assert!(tree.reclaimable_bytes() < 2 << 20, "{}", tree.reclaimable_bytes());
}
