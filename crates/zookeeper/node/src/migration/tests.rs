//! Migrates data between engines, including on disks that fail partway through.

mod history;
mod rescue;
mod restore;

use super::{
    EngineDirs, EngineKind, EngineMigration, LastLogPosition, MigrateError, MigrationReport,
};
use crate::testing::{
    CONFIG, SNAPSHOT, append_output, apply, create_node_entry, create_txn, dirs, encode_txn_record,
    journal,
};
use crate::{
    MemberJournal, MemberStateFiles, Output, RecentEntryLimits, RecoveredSlotMember, SnapshotTask,
    recover_member, recover_slots,
};
use base::{Lsn, NodeId, Rng, Zxid};
use broadcast::{LogSlot, SlotKind};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use storage::journal::{JournalOwner, Options};
use storage::simulated::{DirCrashMode, DiskOperation, SimulatedDisk};
use storage::{
    Compression, DataDirs, Disk, ReadOptions, RecoveryOptions, SnapshotItem, SnapshotReader,
};
use tree::Tree;
use wire::quorum::{Membership, MembershipRules};
use wire::{Acl, EncodedAclList, Txn};

const SESSION: i64 = 0x1234;
const CLUSTER: [u8; 16] = [7; 16];
const JOURNAL: Options = Options { segment_size: 1 << 16 };
/// The last transaction of the migrated data, the fourth of epoch 2.
const LAST: Zxid = Zxid(0x2_0000_0004);

fn dirs_of(engine: EngineKind) -> DataDirs {
    EngineDirs { member: dirs() }.of(engine)
}

fn migration(me: u64) -> EngineMigration {
    let text = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nversion=0";
    let rules = MembershipRules { multi_address: true, standalone: false };
    EngineMigration {
        dirs: EngineDirs { member: dirs() },
        me: NodeId(me),
        cluster: CLUSTER,
        initial: Membership::parse(text, &rules).unwrap(),
        recovery: RecoveryOptions::default(),
        tree: CONFIG,
        keeper: Arc::new(keeper::Config::standalone()),
        snapshot: SNAPSHOT,
        journal: JOURNAL,
    }
}

/// A member's ZooKeeper files: a snapshot, and a log after it.
fn zab_disk(mode: DirCrashMode) -> SimulatedDisk {
    let disk = SimulatedDisk::new(mode);
    recover_zab(&disk);
    let (mut journal, mut tree) = (journal(&disk), Tree::new(CONFIG));
    for (lsn, name) in (1..).zip(["acceptedEpoch", "currentEpoch"]) {
        journal.perform(Output::Register { lsn: Lsn(lsn), name, value: 2 }).unwrap();
    }
    let mut acl = Vec::new();
    let list = [Acl { perms: 1, ..Acl::open()[0].clone() }];
    jute::Writer::new(&mut acl).vector(&list);
    let acl = EncodedAclList::decode(&mut jute::Reader::new(&acl)).unwrap().unwrap();
    let (path, version) = ("/kept".into(), 1);
    let items = [
        encode_txn_record(0x1_0000_0001, SESSION, Txn::CreateSession { timeout_ms: 4000 }),
        encode_txn_record(0x1_0000_0002, SESSION, create_txn("/mine", b"m", true, 1)),
        encode_txn_record(0x2_0000_0001, 0, create_txn("/kept", b"k", false, 2)),
        encode_txn_record(0x2_0000_0002, 0, Txn::SetAcl { path, acl, version }),
        create_node_entry(0x2_0000_0003, "a"),
        create_node_entry(LAST.0, "a"),
    ];
    for (n, item) in items.iter().enumerate() {
        let at = wire::TxnRecord::decode(item).unwrap().header.zxid;
        journal.perform(append_output(n as u64 + 3, at, item.clone())).unwrap();
        apply(&mut tree, item);
        if n == 2 {
            SnapshotTask::take(disk.clone(), &dirs().snapshots(), &tree, SNAPSHOT).unwrap();
        }
    }
    journal.commit().unwrap();
    disk
}

fn recover_zab(disk: &SimulatedDisk) -> crate::RecoveredMember {
    let (options, recent) = (RecoveryOptions::default(), RecentEntryLimits::NONE);
    recover_member(disk, &dirs(), options, CONFIG, SNAPSHOT, recent, &mut || {}).ok().unwrap()
}

fn recover_raft(disk: &SimulatedDisk, me: u64) -> RecoveredSlotMember<SimulatedDisk> {
    recover_journal(disk, EngineKind::Raft, me)
}

fn recover_journal(
    disk: &SimulatedDisk,
    engine: EngineKind,
    me: u64,
) -> RecoveredSlotMember<SimulatedDisk> {
    let owner = JournalOwner { cluster: CLUSTER, member: NodeId(me) };
    let (options, journal) = (RecoveryOptions::default(), (owner, JOURNAL));
    let dirs = dirs_of(engine);
    recover_slots(disk, &dirs, options, CONFIG, SNAPSHOT, journal, &mut || {}).ok().unwrap()
}

/// Everything in a tree: sessions, ACLs, nodes and digest.
fn contents(tree: &Tree) -> Vec<String> {
    let (disk, dir) = (SimulatedDisk::default(), Path::new("/"));
    let path = SnapshotTask::take(disk.clone(), dir, tree, SNAPSHOT).unwrap().path;
    let mut reader = SnapshotReader::open(&disk, &path, Compression::None).unwrap();
    let mut lines = vec![format!("{} {}", tree.last_zxid(), tree.digest())];
    while let Some(item) = reader.next_item().unwrap() {
        match item {
            SnapshotItem::Session(..) | SnapshotItem::Acl(..) | SnapshotItem::Node(_) => {
                lines.push(format!("{item:?}"));
            }
            SnapshotItem::End(_) => {}
        }
    }
    lines.sort();
    lines
}

/// The tree of the valid data.
fn tree_in_force(disk: &SimulatedDisk) -> Tree {
    match migration(1).dirs.active_engine(disk).unwrap().expect("one of the two is whole") {
        EngineKind::Zab => recover_zab(disk).tree,
        engine @ (EngineKind::Raft | EngineKind::Paxos | EngineKind::Totem) => {
            recover_journal(disk, engine, 1).tree
        }
    }
}

/// The contents of every file, to detect changes.
fn files(disk: &SimulatedDisk) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for root in ["/data", "/data/raft", "/data/paxos", "/data/totem", "/copy"] {
        let inside = ["version-2/moved-1", "version-2/moved-2"];
        for dir in ["", "version-2", "version-2.moved-1", "version-2.moved-2"].iter().chain(&inside)
        {
            let dir = Path::new(root).join(dir);
            for entry in disk.list(&dir).unwrap_or_default() {
                let path = dir.join(entry.name);
                files.insert(path.display().to_string(), disk.contents(&path).unwrap());
            }
        }
    }
    files
}

fn to_raft(disk: &SimulatedDisk) -> MigrationReport {
    migration(1).run(disk, EngineKind::Raft, None).unwrap_or_else(|error| panic!("{error}"))
}

/// Simulates a member that runs with Raft after the migration: appends an entry from a leader of
/// term 5. The entry may or may not be committed.
fn append_over_raft(disk: &SimulatedDisk) -> Bytes {
    let item = create_node_entry(LAST.0 + 1, "raft");
    let slots =
        [(SlotKind::Empty, LAST, Bytes::new()), (SlotKind::Item, LAST.next(), item.clone())];
    write_on(disk, (EngineKind::Raft, raft::TERM), &slots);
    item
}

/// Simulates a member that runs with Paxos after the migration. It votes for two entries from a
/// proposer of round 5. The first entry may have been chosen. The second entry is void, because it
/// does not continue from the first.
fn vote_over_paxos(disk: &SimulatedDisk) -> Bytes {
    let item = create_node_entry(LAST.0 + 1, "paxos");
    let run = |first: u64, values: &[(u8, Zxid, &Bytes)]| {
        let mut run = [5, 2, first].map(u64::to_le_bytes).concat();
        for (kind, at, item) in values {
            run.push(*kind);
            run.extend(at.0.to_le_bytes());
            run.extend((item.len() as u32).to_le_bytes());
            run.extend(&item[..]);
        }
        (SlotKind::Control, LAST.next(), run.into())
    };
    let nothing = Bytes::new();
    let runs = [
        run(2, &[(0, LAST, &nothing), (1, LAST.next(), &item)]),
        run(4, &[(1, LAST.next().next().next(), &create_node_entry(LAST.0 + 3, "void"))]),
    ];
    write_on(disk, (EngineKind::Paxos, paxos::ROUND), &runs);
    item
}

/// Writes the records that a member with this engine would write in period 5.
fn write_on(
    disk: &SimulatedDisk,
    (engine, period): (EngineKind, &'static str),
    slots: &[(SlotKind, Zxid, Bytes)],
) {
    let found = recover_journal(disk, engine, 1);
    let read = ReadOptions::default();
    let files = MemberStateFiles { disk: disk.clone(), dirs: dirs_of(engine), read, texts: None };
    let mut journal = MemberJournal::of_slots(found.journal, files);
    journal.perform(Output::Register { lsn: Lsn(1), name: period, value: 5 }).unwrap();
    for (n, (kind, at, body)) in (1..).zip(slots.iter().cloned()) {
        let slot = LogSlot { index: LAST.0 as u64 + n, period: 5, at, kind, body };
        journal.perform(Output::Slot { lsn: Lsn(n + 1), slot }).unwrap();
    }
    journal.commit().unwrap();
}

#[test]
fn a_round_trip_preserves_the_tree() {
    let disk = zab_disk(DirCrashMode::Strict);
    let before = recover_zab(&disk).tree;
    assert_eq!((before.last_zxid(), before.sessions().count()), (LAST, 1));
    assert!(before.find("/mine").is_some());
    let checked = migration(1).check(&disk).unwrap();
    assert_eq!(
        (checked.end, checked.zxid, checked.digest),
        (LastLogPosition::Epoch(2), LAST, before.digest())
    );
    let zab_files: Vec<String> = files(&disk).into_keys().collect();
    let report = to_raft(&disk);
    assert_eq!(report.standing.as_ref(), Some(&checked));
    assert_eq!(report.set_aside, [Path::new("/data/version-2.moved-1")]);
    let now = files(&disk);
    for old in zab_files.iter().filter(|name| name.contains("version-2")) {
        let aside = old.replace("version-2", "version-2.moved-1");
        assert!(now.contains_key(&aside) && !now.contains_key(old), "{old}");
    }
    let found = recover_raft(&disk, 1);
    assert_eq!(contents(&found.tree), contents(&before));
    let base = found.log.base.as_ref().unwrap();
    assert_eq!((base.index, base.period, base.at), (LAST.0 as u64, 2, LAST));
    assert_eq!((found.log.registers[raft::TERM], found.log.is_lost), (2, false));
    assert!(found.log.registers[raft::HISTORY] != 0 && found.log.slots.is_empty());
    drop(found);
    // Uncommitted entries count as history, as in ZAB.
    let item = append_over_raft(&disk);
    let mut after = before;
    apply(&mut after, &item);
    let checked = migration(1).check(&disk).unwrap();
    assert_eq!(checked.end, LastLogPosition::Entry { term: 5, index: LAST.0 as u64 + 2 });
    let report = migration(1).run(&disk, EngineKind::Zab, None).unwrap();
    assert_eq!(report.standing, Some(checked));
    assert_eq!(report.set_aside, [Path::new("/data/raft/version-2.moved-2")]);
    let found = recover_zab(&disk);
    assert_eq!(contents(&found.tree), contents(&after));
    // The epoch is that of the last term, so ZAB elects the member that Raft would have elected.
    assert_eq!((found.durable.accepted, found.durable.current), (5, 5));
    assert_eq!(found.durable.last, LAST.next());
}

#[test]
fn files_on_another_file_system_are_set_aside_there() {
    let disk = zab_disk(DirCrashMode::Strict);
    let before = contents(&recover_zab(&disk).tree);
    for dir in ["/data/version-2", "/data/raft/version-2"] {
        disk.mount(Path::new(dir));
    }
    assert_eq!(to_raft(&disk).set_aside, [Path::new("/data/version-2/moved-1")]);
    assert_eq!(contents(&recover_raft(&disk, 1).tree), before);
    let report = migration(1).run(&disk, EngineKind::Zab, None).unwrap();
    assert_eq!(report.set_aside, [Path::new("/data/raft/version-2/moved-2")]);
    assert_eq!(contents(&recover_zab(&disk).tree), before);
    assert!(files(&disk).keys().any(|name| name.starts_with("/data/version-2/moved-1/log.")));
}

#[test]
fn only_members_with_the_same_state_get_the_same_history_number() {
    let history = |disk: &SimulatedDisk, me| {
        migration(me).run(disk, EngineKind::Raft, None).unwrap();
        recover_raft(disk, me).log.registers[raft::HISTORY]
    };
    let (one, two) = (zab_disk(DirCrashMode::Ordered), zab_disk(DirCrashMode::Strict));
    let other = zab_disk(DirCrashMode::Ordered);
    let mut log = journal(&other);
    log.perform(append_output(1, LAST.0 + 1, create_node_entry(LAST.0 + 1, "undecided"))).unwrap();
    log.commit().unwrap();
    let checked = migration(3).check(&other).unwrap();
    assert_ne!(checked.to_string(), migration(1).check(&one).unwrap().to_string());
    let histories = [history(&one, 1), history(&two, 2), history(&other, 3)];
    assert!(histories[0] == histories[1] && histories[0] != histories[2], "{histories:x?}");
}

#[test]
fn another_members_data_can_be_taken_instead_of_ones_own() {
    let disk = zab_disk(DirCrashMode::Strict);
    let before = recover_zab(&disk).tree;
    to_raft(&disk);
    append_over_raft(&disk);
    // A copy of member 1's data, on the disk of member 2, which was lagging.
    let second = SimulatedDisk::default();
    for (name, bytes) in files(&disk).iter().filter(|(name, _)| name.contains("raft/version-2/")) {
        second.install(Path::new(&name.replace("/data", "/copy")), bytes);
        second.install(Path::new(name), bytes);
    }
    let refused = migration(2).run(&second, EngineKind::Zab, None).unwrap_err();
    assert!(matches!(refused, MigrateError::OtherMember { found: 1, me: 2, .. }), "{refused}");
    let copy = EngineDirs { member: DataDirs::single("/copy") };
    let untouched = |disk: &SimulatedDisk| {
        files(disk).into_iter().filter(|(name, _)| name.starts_with("/copy")).collect::<Vec<_>>()
    };
    let copied = untouched(&second);
    let report = migration(2).run(&second, EngineKind::Zab, Some(&copy)).unwrap();
    assert_eq!(report.set_aside, [Path::new("/data/raft/version-2.moved-1")]);
    assert_eq!(untouched(&second), copied, "the copy stays as it is");
    let found = recover_zab(&second);
    assert_eq!(found.durable.last, LAST.next());
    assert_eq!(found.tree.sessions().count(), before.sessions().count());
}

/// Migrates on a disk that fails and then loses power. The data found afterwards must be valid, and
/// a retry must finish the migration.
fn survives(make: impl Fn(DirCrashMode) -> SimulatedDisk, to: EngineKind) {
    let expected = contents(&tree_and_tail(&make(DirCrashMode::Ordered)));
    let (mut failed, mut unfinished) = (0, 0);
    for operation in
        [DiskOperation::Write, DiskOperation::Sync, DiskOperation::Name, DiskOperation::SyncDir]
    {
        for budget in 0.. {
            let mode = [DirCrashMode::Ordered, DirCrashMode::Strict][budget as usize % 2];
            let disk = make(mode);
            disk.fail_after(operation, budget);
            let done = migration(1).run(&disk, to, None);
            disk.clear_faults();
            for seed in 0..4 {
                let after = disk.fork();
                if seed > 0 {
                    after.crash(&mut Rng::new(budget * 4 + seed));
                }
                let counts = migration(1).dirs.active_engine(&after).unwrap();
                assert!(counts.is_some(), "{operation:?} {budget}: neither is whole");
                let started = tree_and_tail(&after.fork());
                assert_eq!(
                    contents(&started),
                    expected,
                    "{operation:?} {budget}, counts {counts:?}"
                );
                unfinished += u32::from(counts != Some(to));
                if done.is_err() {
                    match migration(1).run(&after, to, None) {
                        Ok(_) => {}
                        // The migration had finished, but its result was not returned.
                        Err(MigrateError::AlreadyThere { .. }) => {}
                        Err(error) => panic!("{operation:?} {budget}: {error}"),
                    }
                }
                assert_eq!(migration(1).dirs.active_engine(&after).unwrap(), Some(to));
                assert_eq!(contents(&tree_and_tail(&after)), expected, "{operation:?} {budget}");
                let left = files(&after).into_keys();
                let left: Vec<String> = left.filter(|name| name.contains("migration")).collect();
                assert!(left.is_empty(), "{left:?}");
            }
            if done.is_ok() {
                break;
            }
            failed += 1;
        }
    }
    assert!(failed > 20 && unfinished > 20, "{failed} failures, {unfinished} came to nothing");
}

/// The tree of the valid data, with its whole log applied.
fn tree_and_tail(disk: &SimulatedDisk) -> Tree {
    let mut tree = tree_in_force(disk);
    match migration(1).dirs.active_engine(disk).unwrap() {
        Some(EngineKind::Raft) => {
            let slots = recover_raft(disk, 1).log.slots;
            slots.iter().flat_map(LogSlot::entries).for_each(|(_, item)| apply(&mut tree, item));
        }
        Some(EngineKind::Paxos)
            if !recover_journal(disk, EngineKind::Paxos, 1).log.slots.is_empty() =>
        {
            apply(&mut tree, &create_node_entry(LAST.0 + 1, "paxos"));
        }
        _ => {}
    }
    tree
}

#[test]
fn a_crash_on_the_way_to_raft_leaves_the_old_or_the_new_data() {
    survives(zab_disk, EngineKind::Raft);
}

#[test]
fn a_crash_on_the_way_back_leaves_the_old_or_the_new_data() {
    survives(over_raft, EngineKind::Zab);
}

fn over_raft(mode: DirCrashMode) -> SimulatedDisk {
    let disk = zab_disk(mode);
    to_raft(&disk);
    append_over_raft(&disk);
    disk
}

fn over_paxos(mode: DirCrashMode) -> SimulatedDisk {
    let disk = zab_disk(mode);
    migration(1).run(&disk, EngineKind::Paxos, None).unwrap();
    vote_over_paxos(&disk);
    disk
}

#[test]
fn migration_from_paxos_keeps_only_valid_votes() {
    let disk = over_paxos(DirCrashMode::Strict);
    let mut expected = recover_journal(&disk, EngineKind::Paxos, 1).tree;
    assert_eq!(expected.last_zxid(), LAST);
    apply(&mut expected, &create_node_entry(LAST.0 + 1, "paxos"));
    let checked = migration(1).check(&disk).unwrap();
    assert_eq!(checked.end, LastLogPosition::Entry { term: 5, index: 4 });
    for to in [EngineKind::Raft, EngineKind::Zab] {
        let moved = disk.fork();
        assert_eq!(migration(1).run(&moved, to, None).unwrap().standing.as_ref(), Some(&checked));
        assert_eq!(contents(&tree_in_force(&moved)), contents(&expected));
    }
}

#[test]
fn a_crash_between_paxos_and_raft_leaves_the_old_or_the_new_data() {
    survives(over_paxos, EngineKind::Raft);
    survives(over_raft, EngineKind::Paxos);
}

#[track_caller]
fn is_refused(disk: &SimulatedDisk, move_it: &EngineMigration, to: EngineKind, with: &str) {
    let before = files(disk);
    let refused = move_it.run(disk, to, None).unwrap_err().to_string();
    assert!(refused.contains(with), "{refused}");
    assert!(files(disk) == before, "something was changed");
}

#[test]
fn bad_data_is_refused_and_nothing_is_changed() {
    let (to_raft_of, to_zab_of) = (EngineKind::Raft, EngineKind::Zab);
    let empty = SimulatedDisk::default();
    is_refused(&empty, &migration(1), to_raft_of, "no data for engine=zab");
    is_refused(&empty, &migration(1), to_zab_of, "no data for engine=raft");
    let zab = zab_disk(DirCrashMode::Strict);
    is_refused(&zab, &migration(1), to_zab_of, "already for engine=zab");
    zab.install(Path::new("/data/raft/version-2/journal.0000000000000001"), b"?");
    is_refused(&zab, &migration(1), to_raft_of, "files for engine=raft already exist");
    zab.install(Path::new("/data/raft/version-2/snapshot.0"), b"?");
    is_refused(&zab, &migration(1), to_raft_of, "move away the data that should not be used");

    let damaged = zab_disk(DirCrashMode::Strict);
    for name in ["snapshot.0", "snapshot.200000001"] {
        assert!(damaged.flip_bit(&dirs().snapshots().join(name), 100 * 8));
    }
    is_refused(&damaged, &migration(1), to_raft_of, "snapshot.200000001");

    let half = zab_disk(DirCrashMode::Strict);
    half.install(Path::new("/data/version-2/quorate.install"), b"1");
    is_refused(&half, &migration(1), to_raft_of, "not fully installed");

    let raft = zab_disk(DirCrashMode::Strict);
    to_raft(&raft);
    let other = EngineMigration { cluster: [8; 16], ..migration(1) };
    is_refused(&raft, &other, to_zab_of, "another cluster");
    is_refused(&raft, &migration(2), to_zab_of, "belongs to member 1, but this is member 2");
    let lost = raft.fork();
    lost.remove(Path::new("/data/raft/version-2/journal.0000000000000001")).unwrap();
    is_refused(&lost, &migration(1), to_zab_of, "once lost its data");
    // Starting the member records the data loss permanently.
    assert!(recover_raft(&lost, 1).log.is_lost);
    is_refused(&lost, &migration(1), to_zab_of, "once lost its data");
    raft.install(Path::new("/data/quorate.migration"), b"elsewhere 1");
    is_refused(&raft, &migration(1), to_zab_of, "not a marker file of");
}
