//! Tests of what clients write to the nodes of a quota.

use super::model::{Kind, Op};
use super::{apply, create, create_as, set, text, tree};
use crate::Tree;

const LIMITS: &str = "/zookeeper/quota/a/zookeeper_limits";
const STATS: &str = "/zookeeper/quota/a/zookeeper_stats";

fn tree_with_quota() -> Tree {
    let mut tree = tree();
    for (zxid, path) in (1..).zip(["/a", "/zookeeper/quota/a", LIMITS, STATS]) {
        apply(&mut tree, zxid, &create_as(Kind::Plain, path, None));
    }
    tree
}

#[test]
fn updating_a_usage_never_enlarges_what_a_client_has_written() {
    let names = String::from_iter((0..100_000).map(|number| format!("{number},")));
    let cases: [(&[u8], &str); 4] = [
        (&vec![0xff; 750_000], "count=0,bytes=3"),
        (names.as_bytes(), "count=0,bytes=3"),
        (b"count=1,bytes=1;\xff\xff;a", "count=2,bytes=5"),
        (b"count=1,bytes=1=;countHardLimit=4", "count=2,bytes=5=;countHardLimit=4"),
    ];
    for (written, stored) in cases {
        let mut tree = tree_with_quota();
        apply(&mut tree, 5, &set(STATS, written));
        apply(&mut tree, 6, &create("/a/b"));
        assert_eq!(text(&tree, STATS), stored);
    }
}

#[test]
fn limits_follow_their_node_whatever_its_size() {
    let mut tree = tree_with_quota();
    let hard_limit = |tree: &Tree| tree.quota("/a/b").map(|quota| quota.limits.count_hard);
    assert_eq!(hard_limit(&tree), Some(-1));
    apply(&mut tree, 5, &set(LIMITS, &[&vec![0xff; 750_000], &b";countHardLimit=3"[..]].concat()));
    assert_eq!(hard_limit(&tree), Some(3));
    apply(&mut tree, 6, &Op::Multi(vec![set(LIMITS, b"countHardLimit=7")]));
    assert_eq!(hard_limit(&tree), Some(7));
}
