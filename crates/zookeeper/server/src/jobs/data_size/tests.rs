//! Compares the estimate with the tree that the same transactions build.

use super::*;
use base::{Rng, SessionId};
use jute::{Encode, Reader};
use node::{SnapshotOptions, SnapshotTask};
use storage::{LogOptions, TxnLog};
use tree::Tree;
use wire::{Acl, AuthId, CreateKind, CreateTxn, EncodedAclList, Txn, TxnHeader, TxnRecord};

/// A tree, and the files from which it can be recovered.
struct Fixture {
    _dir: tempfile::TempDir,
    dirs: DataDirs,
    tree: Tree,
    log: TxnLog<StdDisk>,
    rng: Rng,
    sessions: [i64; 5],
}

impl Fixture {
    fn new(seed: u64) -> Fixture {
        let dir = tempfile::tempdir().unwrap();
        let dirs = DataDirs { data: dir.path().join("data"), log: dir.path().join("log") };
        [dirs.snapshots(), dirs.logs()].iter().for_each(|it| std::fs::create_dir_all(it).unwrap());
        let options = LogOptions { preallocation: 4096, force_sync: false, ..Default::default() };
        let log = TxnLog::new(StdDisk, dirs.logs(), options);
        let tree = Tree::new(settings("").tree_config());
        Fixture { _dir: dir, dirs, tree, log, rng: Rng::new(seed), sessions: [1, 2, 3, 4, 5] }
    }

    /// Logs and applies random transactions on a few hundred paths.
    fn write(&mut self, count: usize) {
        for _ in 0..count {
            let (path, slot) =
                (format!("/\u{e9}{}", self.rng.below(300)), self.rng.below(5) as usize);
            let session = self.sessions[slot];
            let data = vec![7; self.rng.below(500) as usize];
            let id = AuthId::new("digest", "u".repeat(self.rng.below(200) as usize));
            let mut encoded = 1_i32.to_be_bytes().to_vec();
            Acl { perms: 31, id }.encode(&mut encoded);
            let acl = EncodedAclList::decode(&mut Reader::new(&encoded)).unwrap().unwrap();
            let (exists, path, data) = (self.tree.find(&path).is_some(), path.into(), Some(&*data));
            let txn = match self.rng.below(40) {
                _ if self.tree.session_timeout(SessionId(session)).is_none() => {
                    Txn::CreateSession { timeout_ms: 1000 }
                }
                0 => Txn::CloseSession { paths: None },
                choice if !exists => {
                    let (kind, ephemeral) = (CreateKind::Create, choice % 3 == 0);
                    Txn::Create(CreateTxn { kind, path, data, acl, ephemeral, parent_cversion: -1 })
                }
                1..10 => Txn::Delete { path, by_reaper: false },
                10..20 => Txn::SetAcl { path, acl, version: 1 },
                _ => Txn::SetData { path, data, version: 1, reconfig: false },
            };
            if matches!(txn, Txn::CloseSession { .. }) {
                self.sessions[slot] += 5; // an id is never used again
            }
            self.append(session, txn);
        }
        self.log.commit().unwrap();
    }

    /// Creates the znodes `/0`, `/1` and so on, or overwrites those that exist.
    fn load(&mut self, znodes: std::ops::Range<usize>) {
        let encoded = 0_i32.to_be_bytes();
        for number in znodes {
            let (path, data) = (format!("/{number}"), Some(&b"data"[..number % 5]));
            let txn = if self.tree.find(&path).is_some() {
                Txn::SetData { path: path.into(), data: None, version: 1, reconfig: false }
            } else {
                let acl = EncodedAclList::decode(&mut Reader::new(&encoded)).unwrap().unwrap();
                let (kind, path, ephemeral) = (CreateKind::Create, path.into(), false);
                Txn::Create(CreateTxn { kind, path, data, acl, ephemeral, parent_cversion: -1 })
            };
            self.append(1, txn);
        }
        self.log.commit().unwrap();
    }

    fn append(&mut self, session: i64, txn: Txn<'_>) {
        let (zxid, op) = (self.tree.last_zxid().next(), txn.op().number());
        let header = TxnHeader { client_id: session, cxid: 0, zxid: zxid.0, time: 0, op };
        let (record, mut payload) = (TxnRecord { header, txn, digest: None }, Vec::new());
        record.encode(&mut payload);
        self.log.append(zxid, &payload).unwrap();
        self.tree.replay(&record);
    }

    /// How often an estimate replays the files.
    fn replays(&self, table_max: usize) -> usize {
        self.assert_exact("", table_max);
        let settings = settings("");
        let estimator = Estimator::new(self.dirs.clone(), EngineKind::Zab, &settings);
        let estimator = Estimator { table_max, ..estimator };
        estimator.estimate().unwrap();
        estimator.replays.get()
    }

    fn snapshot(&mut self, compression: Compression) -> PathBuf {
        let options = SnapshotOptions { compression, digest: true, last_zxid: true };
        SnapshotTask::take(StdDisk, &self.dirs.snapshots(), &self.tree, options).unwrap();
        self.log.roll().unwrap();
        storage::list_snapshots(&StdDisk, &self.dirs.snapshots()).unwrap().remove(0).path
    }

    fn estimate(&self, lines: &str, table_max: usize) -> Result<Option<StoredData>, Error> {
        let settings = settings(lines);
        let estimator = Estimator::new(self.dirs.clone(), EngineKind::Zab, &settings);
        Estimator { table_max, ..estimator }.estimate()
    }

    #[track_caller]
    fn assert_exact(&self, lines: &str, table_max: usize) -> StoredData {
        let data = self.estimate(lines, table_max).unwrap().unwrap();
        let (size, tree) = (&data.size, &self.tree);
        assert_eq!((size.znodes, size.tree_bytes), (tree.node_count(), tree.memory()));
        let usage = |session| (session, tree.ephemeral_usage(session));
        assert_eq!(size.ephemerals, tree.sessions_with_ephemerals().map(usage).collect());
        data
    }
}

fn settings(lines: &str) -> Settings {
    let text = format!("dataDir=/d\nclientPort=2181\n{lines}");
    Settings::new(config::parse("zoo.cfg", text.as_bytes()).unwrap().config, String::new())
}

#[test]
fn estimate_equals_the_tree_however_small_the_table_is() {
    for seed in 0..12 {
        let mut fixture = Fixture::new(seed);
        fixture.write(seed as usize * 50);
        let compression = [Compression::None, Compression::Gzip, Compression::Snappy];
        let compression = compression[seed as usize % 3];
        let file = fixture.snapshot(compression);
        assert_eq!(snapshot_memory(&file, compression).unwrap(), fixture.tree.memory());
        for count in [0, 100, 900] {
            fixture.write(count);
            fixture.assert_exact("", usize::MAX);
            fixture.assert_exact("", 20);
        }
    }
}

#[test]
fn snapshot_that_is_ahead_of_its_name_counts_nothing_twice() {
    let mut fixture = Fixture::new(1);
    fixture.write(600);
    let file = fixture.snapshot(Compression::None);
    std::fs::rename(&file, file.with_file_name("snapshot.64")).unwrap();
    fixture.write(50);
    assert_eq!(fixture.assert_exact("", 50).log_entries, 550);
}

#[test]
fn number_of_replays_does_not_grow_with_the_log() {
    let mut fixture = Fixture::new(5);
    fixture.load(0..2000);
    let file = fixture.snapshot(Compression::None);
    // The snapshot is fuzzy: it has 1,000 znodes that the log creates after its zxid.
    std::fs::rename(&file, file.with_file_name(format!("snapshot.{:x}", 1000))).unwrap();
    fixture.load(2000..10_000);
    assert_eq!(fixture.replays(100), 1, "a bulk load needs no table");
    fixture.load(0..10_000);
    assert!((2..=LATER_PARTS + 2).contains(&fixture.replays(100)));
}

#[test]
fn incomplete_snapshot_is_skipped_for_an_older_one() {
    let mut fixture = Fixture::new(2);
    let older = fixture.snapshot(Compression::Gzip);
    fixture.write(500);
    let newer = fixture.snapshot(Compression::Gzip);
    fixture.write(100);
    let bytes = std::fs::read(&newer).unwrap();
    std::fs::write(&newer, &bytes[..bytes.len() / 2]).unwrap();
    assert_eq!(fixture.assert_exact("", usize::MAX).snapshot, Some(older.clone()));
    std::fs::remove_file(fixture.dirs.logs().join("log.1")).unwrap();
    assert!(matches!(fixture.estimate("", 9), Err(Error::Gap { .. })));
    std::fs::remove_file(older).unwrap();
    assert!(matches!(fixture.estimate("", 9), Err(Error::NoValidSnapshot { .. })));
}

#[test]
fn logs_without_a_snapshot_count_only_if_the_server_would_load_them() {
    let mut fixture = Fixture::new(3);
    assert!(fixture.estimate("", 9).unwrap().is_none());
    fixture.write(300);
    assert!(matches!(fixture.estimate("", 9), Err(Error::NoSnapshot(_))));
    assert_eq!(fixture.assert_exact("snapshot.trust.empty=true", 50).snapshot, None);
}

#[test]
fn later_reads_of_the_log_ignore_appends_and_purges() {
    let mut fixture = Fixture::new(4);
    fixture.write(100);
    let (dir, options) = (fixture.dirs.logs(), storage::ReadOptions::default());
    let mut log = StoredLog::open(dir, EngineKind::Zab, Zxid(40), options).unwrap();
    for _ in 0..2 {
        let mut count = 0;
        log.read(&mut |_| count += 1).unwrap();
        assert_eq!(count, 60);
        fixture.write(10);
        std::fs::remove_dir_all(fixture.dirs.logs()).ok();
    }
}
