//! Tests of which change triggers which watch, and of the table's bookkeeping.

use super::WatchTable;
use base::{ConnectionId, Rng};
use std::collections::BTreeSet;
use wire::{AddWatchMode, EventType, WatcherType};

const A: ConnectionId = ConnectionId { slot: 1, generation: 1 };
const B: ConnectionId = ConnectionId { slot: 2, generation: 1 };

#[test]
fn a_one_shot_watch_fires_once() {
    let mut table = WatchTable::default();
    table.watch_data(A, "/x");
    table.watch_data(A, "/x");
    assert_eq!(table.count(), 1);
    assert_eq!(table.triggered(EventType::NodeChildrenChanged, "/x"), []);
    assert_eq!(table.triggered(EventType::NodeDataChanged, "/x"), [A]);
    assert_eq!(table.triggered(EventType::NodeDataChanged, "/x"), []);
    assert!(table.is_empty());
}

#[test]
fn a_deletion_reaches_a_connection_once_though_it_watches_data_and_children() {
    let mut table = WatchTable::default();
    table.watch_data(A, "/x");
    table.watch_children(A, "/x");
    table.watch_children(B, "/x");
    assert_eq!(table.triggered(EventType::NodeDeleted, "/x"), [A, B]);
    assert_eq!(table.count(), 0);
}

#[test]
fn a_recursive_watch_sees_descendants_but_no_lists_of_children() {
    let mut table = WatchTable::default();
    table.add(A, "/a", AddWatchMode::PersistentRecursive);
    table.add(B, "/", AddWatchMode::PersistentRecursive);
    for path in ["/a", "/a/b", "/a/b/c"] {
        assert_eq!(table.triggered(EventType::NodeCreated, path), [A, B], "{path}");
    }
    assert_eq!(table.triggered(EventType::NodeCreated, "/ab"), [B]);
    assert_eq!(table.triggered(EventType::NodeChildrenChanged, "/a"), []);
}

#[test]
fn a_persistent_watch_sees_data_and_children_of_its_node_alone() {
    let mut table = WatchTable::default();
    table.add(A, "/a", AddWatchMode::Persistent);
    for event in [EventType::NodeDataChanged, EventType::NodeChildrenChanged] {
        assert_eq!(table.triggered(event, "/a"), [A]);
        assert_eq!(table.triggered(event, "/a"), [A]);
        assert_eq!(table.triggered(event, "/a/b"), []);
    }
}

#[test]
fn modes_coexist_and_are_removed_independently() {
    let mut table = WatchTable::default();
    table.watch_data(A, "/a");
    table.add(A, "/a", AddWatchMode::Persistent);
    table.add(A, "/a", AddWatchMode::PersistentRecursive);
    assert_eq!(table.triggered(EventType::NodeDataChanged, "/a"), [A]);
    assert!(!table.contains(A, "/a", WatcherType::Data));
    assert!(table.contains(A, "/a", WatcherType::Any));
    assert!(table.remove(A, "/a", WatcherType::Persistent));
    assert!(!table.remove(A, "/a", WatcherType::Persistent));
    assert!(table.contains(A, "/a", WatcherType::PersistentRecursive));
    assert!(table.remove(A, "/a", WatcherType::Any));
    assert!(table.is_empty());
    assert_eq!(table.triggered(EventType::NodeDataChanged, "/a"), []);
}

#[test]
fn removing_a_connection_removes_its_watches() {
    let mut table = WatchTable::default();
    table.watch_data(A, "/a");
    table.watch_data(B, "/a");
    table.watch_children(A, "/b");
    table.add(A, "/", AddWatchMode::PersistentRecursive);
    table.remove_connection(A);
    assert_eq!(table.count(), 1);
    assert_eq!(table.data_summary(), (1, 1, 1));
    assert_eq!(table.triggered(EventType::NodeDataChanged, "/a"), [B]);
    assert!(table.is_empty());
}

#[test]
fn usage_counts_a_shared_path_for_each_connection_but_once_in_the_sum() {
    let mut table = WatchTable::default();
    let path = "/x".repeat(500);
    table.watch_data(A, &path);
    table.watch_data(A, &path);
    table.watch_data(B, &path);
    table.watch_children(B, "/y");
    let usage = |count, bytes| super::WatchUsage { count, bytes };
    assert_eq!([table.usage(A), table.usage(B)], [usage(1, 1176), usage(2, 1354)]);
    assert_eq!(table.total_usage(), usage(3, 2086));
    table.triggered(EventType::NodeDataChanged, &path);
    assert_eq!([table.usage(A), table.usage(B)], [usage(0, 0), usage(1, 178)]);
    table.remove_connection(B);
    assert_eq!(table.total_usage(), usage(0, 0));
}

/// One watch of the model: a connection's number, a path, and the name of its kind.
type ModelWatch = (u32, String, &'static str);

fn connection(slot: u32) -> ConnectionId {
    ConnectionId { slot, generation: 1 }
}

/// Removes the one-shot watches that a deletion fires, and returns the connections that get it.
fn delete_in_model(model: &mut BTreeSet<ModelWatch>, deleted: &str) -> Vec<ConnectionId> {
    let mut notified = BTreeSet::new();
    model.retain(|(slot, path, kind)| {
        let is_below = *kind == "recursive" && deleted.starts_with(&format!("{path}/"));
        if path == deleted || is_below {
            notified.insert(connection(*slot));
        }
        path != deleted || matches!(*kind, "persistent" | "recursive")
    });
    Vec::from_iter(notified)
}

/// More connections and paths than a block of the bit sets has, so that numbers are reused across
/// blocks.
#[test]
fn random_operations_agree_with_a_plain_list() {
    for seed in 0..4 {
        let mut rng = Rng::new(seed);
        let mut table = WatchTable::default();
        let mut model = BTreeSet::<ModelWatch>::new();
        for _ in 0..6000 {
            let slot = rng.below(150) as u32;
            let parent = format!("/{}", rng.below(8));
            let path =
                if rng.below(3) == 0 { parent } else { format!("{parent}/{}", rng.below(20)) };
            let (kind, of) = *rng.pick(&[
                ("data", WatcherType::Data),
                ("children", WatcherType::Children),
                ("persistent", WatcherType::Persistent),
                ("recursive", WatcherType::PersistentRecursive),
            ]);
            match rng.below(20) {
                0..2 => {
                    let expected = delete_in_model(&mut model, &path);
                    assert_eq!(table.triggered(EventType::NodeDeleted, &path), expected);
                }
                2..5 => {
                    let removed = table.remove(connection(slot), &path, of);
                    assert_eq!(removed, model.remove(&(slot, path, kind)));
                }
                5 => {
                    // An event may come between the close and the sweep.
                    table.defer_removal(connection(slot));
                    table.triggered(EventType::NodeDeleted, &path);
                    while table.sweep() {}
                    delete_in_model(&mut model, &path);
                    model.retain(|watch| watch.0 != slot);
                }
                _ => {
                    set_watch(&mut table, connection(slot), &path, of);
                    model.insert((slot, path, kind));
                }
            }
        }
        let mut listed = BTreeSet::new();
        for slot in 0..150 {
            for (path, kind) in table.of_connection(connection(slot), usize::MAX) {
                listed.insert((slot, path.to_owned(), kind));
            }
            table.remove_connection(connection(slot));
        }
        assert_eq!(listed, model, "seed {seed}");
        assert_eq!(table.total_usage(), super::WatchUsage::default());
        assert!(table.is_empty());
    }
}

fn set_watch(table: &mut WatchTable, connection: ConnectionId, path: &str, of: WatcherType) {
    match of {
        WatcherType::Data | WatcherType::Any => table.watch_data(connection, path),
        WatcherType::Children => table.watch_children(connection, path),
        WatcherType::Persistent => table.add(connection, path, AddWatchMode::Persistent),
        WatcherType::PersistentRecursive => {
            table.add(connection, path, AddWatchMode::PersistentRecursive);
        }
    }
}
