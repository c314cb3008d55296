//! Tests that cached listings and excerpts match the tree after every change.

use super::{apply, create, tree};
use crate::Tree;
use crate::tests::model::Op;
use base::Rng;
use std::collections::BTreeSet;
use wire::LockQueueFilter;

/// The names in an encoded listing, sorted.
fn listed(tree: &Tree, path: &str) -> Vec<String> {
    let mut bytes = Vec::new();
    tree.put_children(tree.find(path).unwrap(), &mut bytes);
    let mut r = jute::Reader::new(&bytes);
    let names = wire::EncodedStringList::decode(&mut r).unwrap().unwrap();
    assert!(r.is_empty());
    sorted(names.iter().map(|name| name.into_owned()))
}

fn children(tree: &Tree, path: &str) -> Vec<String> {
    sorted(tree.children(tree.find(path).unwrap()).map(str::to_owned))
}

fn sorted(names: impl Iterator<Item = String>) -> Vec<String> {
    let mut names: Vec<String> = names.collect();
    names.sort_unstable();
    names
}

/// The children of two parents change alternately, and each parent's child count crosses the
/// threshold for caching. Each parent is listed twice, because the second listing may come from the
/// cache.
#[test]
fn a_listing_follows_each_change_of_a_large_family() {
    let mut tree = tree();
    for (zxid, dir) in [(1, "/a"), (2, "/b")] {
        apply(&mut tree, zxid, &create(dir));
        assert_eq!(listed(&tree, dir), Vec::<String>::new());
    }
    let path = |n: i64| format!("{}/n{n}", if n % 2 == 0 { "/a" } else { "/b" });
    let check = |tree: &Tree| {
        for dir in ["/a", "/b", "/a", "/b"] {
            assert_eq!(listed(tree, dir), children(tree, dir));
        }
    };
    for n in 0..300 {
        apply(&mut tree, 10 + n, &create(&path(n)));
        check(&tree);
    }
    for n in 0..300 {
        apply(&mut tree, 1000 + n, &Op::Delete { path: path(n) });
        check(&tree);
    }
    assert_eq!(tree.num_children(tree.find("/a").unwrap()), 0);
}

/// The queue grows and shrinks across the threshold for caching, and changes at random positions.
#[test]
fn an_excerpt_follows_each_change_of_a_queue() {
    let (mut tree, mut rng, mut numbers) = (tree(), Rng::new(1), BTreeSet::new());
    apply(&mut tree, 1, &create("/q"));
    apply(&mut tree, 2, &create("/q/other"));
    let name = |number: &u64| format!("{}-{number:010}", number % 7);
    let mut sizes = BTreeSet::new();
    for zxid in 3..4000 {
        let (number, is_growing) = (rng.below(300), zxid / 500 % 2 == 0);
        let path = format!("/q/{}", name(&number));
        if is_growing && numbers.insert(number) {
            apply(&mut tree, zxid, &create(&path));
        } else if !is_growing && numbers.remove(&number) {
            apply(&mut tree, zxid, &Op::Delete { path });
        }
        let upto = rng.below(310);
        let mut expected: Vec<String> = numbers.range(..=upto).map(name).collect();
        let omitted = expected.len().saturating_sub(3);
        if omitted > 0 {
            expected.drain(1..=omitted);
        }
        let excerpt = LockQueueFilter { upto: upto.try_into().unwrap(), count: 2 };
        let actual = tree.excerpt(tree.find("/q").unwrap(), excerpt);
        assert_eq!(actual, (expected.iter().map(String::as_str).collect(), omitted));
        sizes.insert(numbers.len());
    }
    assert!(sizes.contains(&200), "the queue was never cached");
}
