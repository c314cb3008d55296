//! Tests the limit on the memory of exact walks.

use super::model::Kind;
use super::{apply, create_as, delete, set, tree};
use crate::{SnapshotTraversal, Tree};

/// 100 znodes of 10 kB, of which walks may save about half.
fn limited_tree() -> Tree {
    let mut tree = tree();
    for n in 0..100 {
        apply(&mut tree, 1, &create_as(Kind::Plain, &format!("/{n}"), Some(&[1; 10_000])));
    }
    tree.walk_exactly();
    tree.limit_walk_memory(500_000);
    tree
}

/// The bytes of data that the walk lists, if it is complete.
fn finish(tree: &Tree, walk: &mut SnapshotTraversal) -> Option<usize> {
    let mut bytes = 0;
    while tree.walk_next(walk, 7, &mut |node| bytes += node.data.map_or(0, <[u8]>::len)) {}
    walk.is_done().then_some(bytes)
}

#[test]
fn the_newer_of_two_walks_is_abandoned_if_only_one_fits() {
    let mut tree = limited_tree();
    let (mut older, mut newer) = (tree.begin_walk(), tree.begin_walk());
    for n in 0..20 {
        apply(&mut tree, 2, &delete(&format!("/{n}")));
        apply(&mut tree, 2, &set(&format!("/{}", n + 20), b""));
        assert!(tree.walk_memory() <= 500_000);
    }
    assert!(tree.has_abandoned(&newer) && !tree.has_abandoned(&older));
    assert!(!limited_tree().has_abandoned(&newer), "no snapshot may start over on another tree");
    assert_eq!((finish(&tree, &mut older), finish(&tree, &mut newer)), (Some(1_000_000), None));
    assert_eq!(tree.walk_memory(), 0);
}

#[test]
fn a_walk_that_has_lost_only_deleted_nodes_is_not_done() {
    let mut tree = limited_tree();
    let mut walk = tree.begin_walk();
    apply(&mut tree, 2, &delete("/0"));
    assert!(tree.walk_next(&mut walk, 1000, &mut |_| {}), "the deleted node remains");
    tree.limit_walk_memory(0);
    apply(&mut tree, 3, &delete("/1"));
    assert_eq!(finish(&tree, &mut walk), None);
}
