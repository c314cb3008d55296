//! Tests of snapshots: the output of walks, and the input that a builder accepts.

use super::model::{Kind, Op, TestAcl};
use super::{apply, create, create_as, text, tree};
use crate::index;
use crate::nodes::ROOT;
use crate::unindexed::{RUN_LENGTH, TABLES_PER_GROUP};
use crate::{Config, RestoreError, SnapshotTraversal, Tree, TreeBuilder};
use base::{Rng, Zxid};
use jute::{Encode, Reader};
use wire::{Acl, NodeRecord, StatPersisted, perms};

fn node(path: &str, acl_id: i64) -> NodeRecord<'_> {
    NodeRecord { path: path.into(), data: Some(b"x"), acl_id, stat: StatPersisted::default() }
}

#[test]
fn malformed_snapshot_is_rejected() {
    let mut builder = TreeBuilder::new(Config::default());
    assert_eq!(builder.node(&node("/a", -1)), Err(RestoreError::MissingParent("/a".into())));
    builder.node(&node("", -1)).unwrap();
    assert_eq!(builder.node(&node("", -1)), Err(RestoreError::Duplicate(String::new())));
    builder.node(&node("/a", -1)).unwrap();
    for path in ["/b/c", "a", "//a"] {
        assert_eq!(builder.node(&node(path, -1)), Err(RestoreError::MissingParent(path.into())));
    }
    assert_eq!(builder.node(&node("/", -1)), Err(RestoreError::Duplicate("/".into())));
    assert!(builder.finish(Zxid(1)).is_ok());
    let empty = TreeBuilder::new(Config::default()).finish(Zxid(0));
    assert_eq!(empty.err(), Some(RestoreError::NoRoot));
}

/// The reserve's chunks are not zeroed. The tree uses them up, and continues without.
#[test]
fn tree_in_reserved_memory_has_the_same_nodes() {
    let mut builder = TreeBuilder::bulk(Config::default());
    builder.node(&node("", -1)).unwrap();
    let reserve = builder.reserve();
    while reserve.refill() {}
    let paths = Vec::from_iter((0..40_000).map(|n| format!("/{n:070}")));
    paths.iter().for_each(|path| builder.node(&node(path, -1)).unwrap());
    assert!(reserve.records.take().is_none() && reserve.blobs.take().is_none(), "it was used");
    let tree = builder.finish(Zxid(1)).unwrap();
    for path in &paths {
        let found = tree.nodes.find(path).expect("the node is in the index");
        assert_eq!(tree.nodes.blob(found).data, Some(&b"x"[..]));
    }
}

/// Builds a tree with each kind of builder.
fn build_both(paths: &[String]) -> [Result<Tree, RestoreError>; 2] {
    [TreeBuilder::new, TreeBuilder::bulk].map(|new| {
        let mut builder = new(Config::default());
        paths.iter().try_for_each(|path| builder.node(&node(path, -1)))?;
        builder.finish(Zxid(1))
    })
}

/// The two duplicate nodes are in the same batch of index updates in some cases, and in different
/// batches in others.
#[test]
fn a_duplicate_is_found_at_any_distance() {
    for (between, after) in [(0, 0), (0, 20_000), (600, 0), (20_000, 0), (20_000, 20_000)] {
        let others = |range: std::ops::Range<i32>| range.map(|n| format!("/a/{n}"));
        let paths = (["", "/a", "/a/twin"].map(str::to_owned).into_iter())
            .chain(others(0..between))
            .chain(["/a/twin".to_owned()])
            .chain(others(between..between + after));
        for built in build_both(&Vec::from_iter(paths)) {
            let expected = RestoreError::Duplicate("/a/twin".into());
            assert_eq!(built.err(), Some(expected), "{between}, {after}");
        }
    }
}

/// All nodes belong to one group of `UnindexedNodes`. The second duplicate is the last node of the
/// group's first batch, or the first node of its second batch.
#[test]
fn a_duplicate_is_found_at_the_boundary_of_a_batch() {
    let group =
        |name: &str| index::shard_of(index::hash_child(ROOT, name.as_bytes())) / TABLES_PER_GROUP;
    let names = (0..u32::MAX).map(|n| n.to_string()).filter(|name| group(name) == group("twin"));
    // The root is in no group, so a path's index is its position in the group, counted from 1.
    let mut distinct = vec![String::new()];
    distinct.extend(names.take(2 * RUN_LENGTH).map(|name| format!("/{name}")));
    for (first, second) in [
        (1, RUN_LENGTH),
        (RUN_LENGTH - 1, RUN_LENGTH),
        (1, RUN_LENGTH + 1),
        (RUN_LENGTH, RUN_LENGTH + 1),
    ] {
        for last in [second, 2 * RUN_LENGTH] {
            let case = format!("nodes {first} and {second} of {last}");
            let mut paths = distinct[..=last].to_vec();
            (paths[first], paths[second]) = ("/twin".to_owned(), "/twin".to_owned());
            for built in build_both(&paths) {
                assert_eq!(built.err(), Some(RestoreError::Duplicate("/twin".into())), "{case}");
            }
            // The node that completes the batch reports the duplicate. This shows that the cases
            // are still at the boundary.
            let mut builder = TreeBuilder::new(Config::default());
            let failed = paths.iter().position(|path| builder.node(&node(path, -1)).is_err());
            let batch_end = second.next_multiple_of(RUN_LENGTH);
            assert_eq!(failed, (batch_end <= last).then_some(batch_end), "{case}");
        }
    }
}

/// The names are prefixes of each other, and have different lengths in bytes and characters.
#[test]
fn any_order_with_parents_first_gives_the_same_tree() {
    let children = |parent: &str| ["a", "aa", "b", "é"].map(|name| format!("{parent}/{name}"));
    for seed in 0..50 {
        let mut rng = Rng::new(seed);
        let (mut paths, mut ready) = (Vec::new(), vec![String::new()]);
        while !ready.is_empty() {
            // Taking the last path gives pre-order, and any other path deviates from it.
            let back = if rng.below(50) < seed { rng.below(ready.len() as u64) } else { 0 };
            let path = ready.remove(ready.len() - 1 - back as usize);
            if path.matches('/').count() < 4 {
                ready.extend(children(&path));
            }
            paths.push(path);
        }
        for built in build_both(&paths) {
            let tree = built.unwrap();
            assert_eq!(tree.node_count(), paths.len() + 1, "seed {seed}");
            for path in &paths[1..] {
                let found = tree.find(path).map(|node| tree.path(node));
                assert_eq!(found.as_ref(), Some(path), "seed {seed}");
            }
        }
    }
}

#[test]
fn snapshot_acls_are_counted_and_unused_ones_purged() {
    let mut builder = TreeBuilder::new(Config::default());
    builder.acl(5, Acl::open());
    builder.acl(9, Acl::read_only());
    builder.acl(7, Acl::read_only());
    builder.acl(20, vec![]);
    builder.node(&node("", 5)).unwrap();
    builder.node(&node("/nine", 9)).unwrap();
    builder.node(&node("/seven", 7)).unwrap();
    builder.node(&node("/missing", 8)).unwrap();
    let mut tree = builder.finish(Zxid(3)).unwrap();
    let acl = |tree: &Tree, path: &str| tree.acl(tree.find(path).unwrap()).unwrap().to_vec();
    assert_eq!(acl(&tree, "/"), Acl::open());
    assert_eq!(acl(&tree, "/nine"), Acl::read_only());
    assert_eq!(acl(&tree, "/seven"), Acl::read_only());
    assert!(acl(&tree, "/missing").iter().all(|acl| acl.perms & perms::ALL == 0));
    assert_eq!(tree.acl_count(), 3, "two ids of one list are one, and 20 is unused");
    apply(&mut tree, 4, &create("/missing"));
    assert_eq!(acl(&tree, "/missing"), Acl::open());
    assert_eq!(tree.acl_count(), 2);
    apply(&mut tree, 5, &Op::SetAcl { path: "/nine".into(), acl: TestAcl::Two, version: 1 });
    let ids: Vec<i64> = tree.begin_walk().acls.iter().map(|(id, _)| *id).collect();
    assert!(ids.contains(&22), "after 20, and 21 for the missing one: {ids:?}");
}

#[test]
fn quotas_are_rebuilt_from_the_nodes() {
    let mut builder = TreeBuilder::new(Config::default());
    for path in ["", "/a", "/a/b", "/zookeeper", "/zookeeper/quota", "/zookeeper/quota/a"] {
        builder.node(&node(path, -1)).unwrap();
    }
    builder.node(&node("/zookeeper/quota/a/zookeeper_stats", -1)).unwrap();
    builder.node(&node("/zookeeper/quota/a/zookeeper_limits", -1)).unwrap();
    let tree = builder.finish(Zxid(3)).unwrap();
    assert_eq!(text(&tree, "/zookeeper/quota/a/zookeeper_stats"), "count=2,bytes=2");
    assert_eq!(tree.quotas().map(|quota| quota.path).collect::<Vec<_>>(), ["/a"]);
}

#[test]
fn an_enlarged_usage_is_recounted_even_without_its_quota() {
    let mut builder = TreeBuilder::new(Config::default());
    for path in ["", "/a", "/zookeeper", "/zookeeper/quota", "/zookeeper/quota/a"] {
        builder.node(&node(path, -1)).unwrap();
    }
    let (stats, enlarged) = ("/zookeeper/quota/a/zookeeper_stats", "\u{fffd}".repeat(750_000));
    builder.node(&NodeRecord { data: Some(enlarged.as_bytes()), ..node(stats, -1) }).unwrap();
    let tree = builder.finish(Zxid(3)).unwrap();
    assert_eq!(text(&tree, stats), "count=1,bytes=1");
    assert_eq!(tree.quotas().count(), 0);
}

/// If every member executes requests, all members must agree on which requests exceed a quota,
/// regardless of when each member last restored its tree.
#[test]
fn where_walks_are_exact_the_usage_of_a_quota_is_what_a_restore_counts() {
    for is_exact in [false, true] {
        let mut tree = tree();
        if is_exact {
            tree.walk_exactly();
        }
        let (quota, data) = ("/zookeeper/quota/a", Some(&b"count=7,bytes=7"[..]));
        let [stats, limits] = ["stats", "limits"].map(|name| format!("{quota}/zookeeper_{name}"));
        apply(&mut tree, 1, &create("/a"));
        apply(&mut tree, 2, &create(quota));
        apply(&mut tree, 3, &create_as(Kind::Plain, &stats, data));
        apply(&mut tree, 4, &create("/a/b")); // no quota counts it yet
        apply(&mut tree, 5, &create_as(Kind::Plain, &limits, data));
        let counted = text(&tree, &stats);
        let data = data.map(<[u8]>::to_vec);
        apply(&mut tree, 6, &Op::SetData { path: stats.clone(), data, version: 1 });
        let written = text(&tree, &stats);
        let is_counted = |text: &str| text.starts_with("count=2,");
        assert_eq!([&counted, &written].map(|text| is_counted(text)), [is_exact; 2]);
    }
}

fn names(tree: &Tree, traversal: &mut SnapshotTraversal, nodes_max: usize) -> Vec<String> {
    let mut names = Vec::new();
    tree.walk_next(traversal, nodes_max, &mut |node| names.push(node.path.into_owned()));
    names
}

#[test]
fn large_nodes_end_a_batch() {
    let mut tree = tree();
    for zxid in 1..6 {
        let big = create_as(Kind::Plain, &format!("/big{zxid}"), Some(&vec![1; 700_000]));
        apply(&mut tree, zxid, &big);
    }
    let mut traversal = tree.begin_walk();
    let batch = names(&tree, &mut traversal, usize::MAX).len();
    assert!(batch < 9 && !traversal.is_done(), "two of them are a batch");
}

#[test]
fn walks_are_independent_and_deletes_advance_all_cursors() {
    let mut tree = tree();
    ["/c", "/b", "/a"].iter().zip(1..).for_each(|(path, zxid)| {
        apply(&mut tree, zxid, &create(path));
    });
    let (mut first, mut second) = (tree.begin_walk(), tree.begin_walk());
    assert_eq!(names(&tree, &mut first, 2), ["", "/a"]);
    assert_eq!(names(&tree, &mut second, 1), [""]);
    let third = tree.begin_walk();
    apply(&mut tree, 4, &Op::Delete { path: "/a".into() });
    apply(&mut tree, 5, &Op::Delete { path: "/b".into() });
    drop(third);
    assert_eq!(names(&tree, &mut first, 1), ["/c"]);
    assert_eq!(names(&tree, &mut second, 1), ["/c"]);
    apply(&mut tree, 6, &Op::Delete { path: "/c".into() });
    for traversal in [&mut first, &mut second] {
        assert!(names(&tree, traversal, 9).iter().all(|name| name.starts_with("/zookeeper")));
        assert!(traversal.is_done());
    }
}

#[test]
fn walk_cannot_continue_on_another_tree() {
    let mut traversal = tree().begin_walk();
    let other = tree();
    drop(other.begin_walk());
    assert!(names(&other, &mut traversal, 1).is_empty());
    assert!(!traversal.is_done());
}

#[test]
fn nodes_encode_as_the_snapshot_has_them() {
    // The nodes of an empty database, as a snapshot of ZooKeeper holds them.
    let tree = Tree::new(Config::default());
    let mut bytes = Vec::new();
    let mut traversal = tree.begin_walk();
    while tree.walk_next(&mut traversal, 1, &mut |node| node.encode(&mut bytes)) {}
    let mut reader = Reader::new(&bytes);
    let mut paths = Vec::new();
    while !reader.is_empty() {
        paths.push(reader.string().unwrap().unwrap().into_owned());
        assert_eq!(reader.buffer().unwrap(), Some(&b""[..]));
        let acl_id = reader.long().unwrap();
        assert_eq!(acl_id, if paths.last().unwrap().ends_with("config") { 1 } else { -1 });
        reader.take(60).unwrap();
    }
    assert_eq!(paths, ["", "/zookeeper", "/zookeeper/config", "/zookeeper/quota"]);
}
