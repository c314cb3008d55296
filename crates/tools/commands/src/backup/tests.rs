//! Compares the copy and the verification of snapshots with the tree that loading them builds.

use crate::backup::copy::{CopiedSnapshot, ReceivedSnapshot, copy_exact, copy_subtree};
use crate::backup::snapshot::{TreeSnapshot, load, node_count, open_snapshot};
use crate::backup::subtree::extract_subtree;
use crate::backup::summary::summarize;
use base::{SessionId, Zxid};
use std::path::{Path, PathBuf};
use storage::{Compression, SnapshotDigest, SnapshotWriter, StdDisk};
use wire::{Acl, AuthId, NodeRecord, StatPersisted, TxnDigest};

const ZXID: Zxid = Zxid(9);
/// The path, ACL id and owner of each znode. `/a/late` was deleted during the snapshot.
const NODES: [(&str, i64, i64); 10] = [
    ("", -1, 0),
    ("/a", 1, 0),
    ("/a/mine", -1, 7),
    ("/ab", 2, 8),
    ("/zookeeper", -1, 0),
    ("/zookeeper/quota", -1, 0),
    ("/zookeeper/quota/a", -1, 0),
    ("/zookeeper/quota/ab", -1, 0),
    ("/a/late", -1, 0),
    ("/a/late/child", 1, 0),
];

fn writer(dir: &Path, name: &str, compression: Compression) -> SnapshotWriter<StdDisk> {
    std::fs::create_dir(dir.join(name)).unwrap();
    SnapshotWriter::create(StdDisk, &dir.join(name), ZXID, compression).unwrap()
}

fn write_source(dir: &Path, nodes: &[(&str, i64, i64)]) -> PathBuf {
    write_source_with_digest(dir, nodes, 0)
}

fn write_source_with_digest(dir: &Path, nodes: &[(&str, i64, i64)], tree: u64) -> PathBuf {
    let mut writer = writer(dir, "source", Compression::None);
    writer.sessions([(SessionId(7), 100), (SessionId(8), 100)].into_iter()).unwrap();
    writer.begin_acls(3);
    for id in [1, 2, -2] {
        let acl = Acl { perms: 1, id: AuthId::new("digest", format!("user:secret{id}")) };
        writer.acl(id, &[acl]).unwrap();
    }
    for &(path, acl_id, ephemeral_owner) in nodes {
        let stat = StatPersisted { ephemeral_owner, ..StatPersisted::default() };
        let data = Some(path.as_bytes());
        writer.node(&NodeRecord { path: path.into(), data, acl_id, stat }).unwrap();
    }
    let digest = SnapshotDigest { zxid: ZXID, version: TxnDigest::VERSION, tree };
    writer.finish(Some(digest), Some(ZXID)).unwrap().path
}

fn assert_same(copy: &CopiedSnapshot, expected: &TreeSnapshot) {
    assert_eq!(summarize(&copy.file.path, None).unwrap().state, copy.state);
    let loaded = load(&copy.file.path, None).unwrap();
    assert!(loaded.is_exact);
    assert_eq!((loaded.zxid, &loaded.partial), (expected.zxid, &expected.partial));
    assert_eq!(copy.state.digest, expected.tree.digest());
    assert_eq!(copy.state.nodes, node_count(&expected.tree));
    assert!(loaded.tree.sessions().eq(expected.tree.sessions()));
    assert_eq!(loaded.tree.settings(), expected.tree.settings());
    for (path, ..) in &NODES[1..] {
        let acl =
            |state: &TreeSnapshot| state.tree.acl(state.tree.find(path)?).map(<[Acl]>::to_vec);
        assert_eq!(acl(&loaded), acl(expected), "{path}");
    }
}

fn copy_part(dir: &Path, source: &Path, top: &str) -> anyhow::Result<CopiedSnapshot> {
    let received = ReceivedSnapshot { path: source.to_owned(), summary: summarize(source, None)? };
    copy_subtree(&received, writer(dir, "part", Compression::None), top)
}

fn copy_whole(dir: &Path, source: &Path) -> anyhow::Result<CopiedSnapshot> {
    copy_exact(open_snapshot(source)?, writer(dir, "whole", Compression::Gzip), ZXID)
}

#[test]
fn a_copy_has_the_state_of_its_source() {
    let dir = tempfile::tempdir().unwrap();
    let source = write_source(dir.path(), &NODES);
    let whole = load(&source, None).unwrap();
    assert_same(&copy_whole(dir.path(), &source).unwrap(), &whole);
    let part = copy_part(dir.path(), &source, "/a").unwrap();
    assert_same(&part, &extract_subtree(&whole, "/a").unwrap());
    let bytes = std::fs::read(part.file.path).unwrap();
    assert!(!String::from_utf8_lossy(&bytes).contains("secret2"));
}

#[test]
fn a_copy_is_suspect_if_the_server_has_another_digest() {
    let dir = tempfile::tempdir().unwrap();
    let right = summarize(&write_source(dir.path(), &NODES), None).unwrap().state.digest;
    for (digest, is_suspect) in [(0, false), (right, false), (right + 1, true)] {
        let dir = tempfile::tempdir().unwrap();
        let path = write_source_with_digest(dir.path(), &NODES, digest);
        let whole = copy_whole(dir.path(), &path).unwrap();
        assert_eq!((whole.is_suspect, whole.state.digest), (is_suspect, right));
        let received = ReceivedSnapshot { summary: summarize(&path, Some(ZXID)).unwrap(), path };
        let part = copy_subtree(&received, writer(dir.path(), "part", Compression::None), "/a");
        assert_eq!(part.unwrap().is_suspect, is_suspect);
    }
}

#[test]
fn only_a_fuzzy_snapshot_may_lack_an_acl() {
    let dir = tempfile::tempdir().unwrap();
    let source = write_source(dir.path(), &[("", -1, 0), ("/a", 3, 0), ("/ab", 4, 0)]);
    assert_same(&copy_part(dir.path(), &source, "/").unwrap(), &load(&source, None).unwrap());
    let error = copy_whole(dir.path(), &source).unwrap_err();
    assert!(error.to_string().contains("the ACL of \"/a\" is missing"), "{error}");
}

#[test]
fn a_broken_structure_is_refused() {
    let cases: [&[&str]; 5] = [&[], &["/a"], &["", ""], &["", "/a", "/a"], &["", "/a/b", "/a"]];
    for paths in cases {
        let dir = tempfile::tempdir().unwrap();
        let source = write_source(dir.path(), &Vec::from_iter(paths.iter().map(|it| (*it, -1, 0))));
        assert!(summarize(&source, None).is_err(), "{paths:?}");
        assert!(copy_whole(dir.path(), &source).is_err(), "{paths:?}");
    }
}

#[test]
fn a_damaged_source_never_yields_a_finished_copy() {
    let dir = tempfile::tempdir().unwrap();
    let source = write_source(dir.path(), &NODES);
    let mut bytes = std::fs::read(&source).unwrap();
    let at = bytes.windows(6).position(|it| it == b"secret").unwrap();
    bytes[at] ^= 1;
    std::fs::write(&source, bytes).unwrap();
    assert!(copy_whole(dir.path(), &source).is_err());
    assert!(storage::list_snapshots(&StdDisk, &dir.path().join("whole")).unwrap().is_empty());
}
