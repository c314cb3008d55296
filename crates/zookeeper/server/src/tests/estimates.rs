//! Compares the estimated memory of znodes, ACLs and sessions with what the allocator counts.

use allocator::meter::heap_size_of;
use base::{SessionId, Time};
use jute::{Reader, Writer};
use keeper::{SessionLocation, SessionTracker};
use std::time::Duration;
use tree::Tree;
use wire::{Acl, AuthId, CreateKind, CreateTxn, EncodedAclList, Txn, TxnHeader, TxnRecord};

/// Hash tables are fullest before 28,672 entries and emptiest after, and vectors after 32,768.
const COUNTS: [usize; 3] = [28_000, 29_000, 33_000];

fn apply(tree: &mut Tree, session: usize, txn: Txn<'_>) {
    let (zxid, op) = (tree.last_zxid().0 + 1, txn.op().number());
    let header = TxnHeader { client_id: session as i64, cxid: 1, zxid, time: 1, op };
    assert_eq!(tree.replay(&TxnRecord { header, txn, digest: None }).results.err(), 0);
}

fn znode(path: String, data: &[u8]) -> CreateTxn<'_> {
    CreateTxn {
        kind: CreateKind::Create,
        path: path.into(),
        data: Some(data),
        acl: EncodedAclList::OPEN,
        ephemeral: false,
        parent_cversion: -1,
    }
}

/// The estimated and the real memory of a tree to which `add` has added `count` items.
fn measure_tree(count: usize, add: impl Fn(&mut Tree, usize)) -> (usize, usize) {
    let mut tree = Tree::new(tree::Config::default());
    (0..count).for_each(|number| add(&mut tree, number));
    (tree.memory(), heap_size_of(tree))
}

/// The pool leaves room for the size classes of the tree, which waste up to a sixteenth.
fn assert_covered(what: &str, count: usize, (estimated, real): (usize, usize)) {
    let (each, real_each) = (estimated / count, real / count);
    assert!(real > estimated / 4, "the meter misses {what}");
    assert!(real <= estimated / 16 * 17, "{count} {what} count as {each}, but take {real_each}");
}

fn check_tree(what: &str, add: impl Fn(&mut Tree, usize)) {
    for count in COUNTS {
        assert_covered(what, count, measure_tree(count, &add));
    }
}

#[test]
fn estimate_covers_znodes() {
    for size in [0, 100, 1020, 4100] {
        check_tree(&format!("znodes of {size} bytes"), |tree, number| {
            apply(tree, 1, Txn::Create(znode(format!("/{number}"), &vec![0; size])));
        });
    }
}

#[test]
fn estimate_covers_parents_of_one_child() {
    check_tree("parents with a child", |tree, number| {
        apply(tree, 1, Txn::Create(znode(format!("/{number}"), b"")));
        apply(tree, 1, Txn::Create(znode(format!("/{number}/a"), b"")));
    });
}

#[test]
fn estimate_covers_ephemeral_znodes_and_containers() {
    check_tree("ephemeral znodes", |tree, number| {
        let txn = CreateTxn { ephemeral: true, ..znode(format!("/{number}"), b"") };
        apply(tree, 1, Txn::Create(txn));
    });
    check_tree("containers", |tree, number| {
        let txn = CreateTxn { kind: CreateKind::Container, ..znode(format!("/{number}"), b"") };
        apply(tree, 1, Txn::Create(txn));
    });
}

#[test]
fn estimate_covers_distinct_acls() {
    for entries in [1, 5, 9] {
        check_tree(&format!("znodes with {entries} ACL entries"), |tree, number| {
            let entry =
                |entry| Acl { perms: 1, id: AuthId::new("sasl", format!("{number}-{entry}")) };
            let mut bytes = Vec::new();
            Writer::new(&mut bytes).vector(&(0..entries).map(entry).collect::<Vec<_>>());
            let acl = EncodedAclList::decode(&mut Reader::new(&bytes)).unwrap().unwrap();
            apply(tree, 1, Txn::Create(CreateTxn { acl, ..znode(format!("/{number}"), b"") }));
        });
    }
}

#[test]
fn estimate_covers_sessions_and_their_deadlines() {
    for (count, ephemeral) in COUNTS.into_iter().flat_map(|it| [(it, false), (it, true)]) {
        let (estimated, real) = measure_tree(count, |tree, number| {
            apply(tree, number + 1, Txn::CreateSession { timeout_ms: 30_000 });
            if ephemeral {
                let txn = CreateTxn { ephemeral, ..znode(format!("/{number}"), b"") };
                apply(tree, number + 1, Txn::Create(txn));
            }
        });
        let (mut tracker, timeout) =
            (SessionTracker::new(Duration::from_secs(2)), Duration::from_secs(30));
        for number in 1..=count {
            let session = SessionId(number.try_into().unwrap());
            tracker.track(session, timeout, SessionLocation::default(), Time::ZERO);
        }
        let what = if ephemeral { "sessions with an ephemeral znode" } else { "sessions" };
        assert_covered(what, count, (estimated, real + heap_size_of(tracker)));
    }
}
