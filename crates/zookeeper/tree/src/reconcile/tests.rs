//! Tests that plans make random trees equal, using only steps that a server would accept.

use crate::reconcile::{PlannerInstruction, ReconcileOp, ReconcilePlanner, batch_len};
use crate::{Config, Tree};
use base::{Rng, SessionId};
use jute::{Reader, Writer};
use std::collections::BTreeMap;
use wire::{
    Acl, AuthId, CreateKind, CreateTxn, EncodedAclList, EphemeralOwnerCodec, Txn, TxnHeader,
    TxnRecord, ZnodeLifetime,
};

const SEEDS: u64 = 300;
/// There are few names, so that the trees overlap a lot. `a-b` is included because `/a-b` sorts
/// between `/a` and the children of `/a`.
const NAMES: [&str; 5] = ["a", "a-b", "b", "c", "quota"];

fn tree() -> Tree {
    let owners = EphemeralOwnerCodec { extended_types: true, emulate_353_ttl: false };
    Tree::new(Config { digest: false, owners })
}

fn apply(tree: &mut Tree, txn: Txn<'_>) {
    let (zxid, op) = (tree.last_zxid().0 + 1, txn.op().number());
    let header = TxnHeader { client_id: 7, cxid: 1, zxid, time: zxid, op };
    tree.replay(&TxnRecord { header, txn, digest: None });
}

/// Applies a step, and panics if a server would reject it.
fn take(tree: &mut Tree, op: &ReconcileOp) {
    let node = tree.find(op.path());
    let list = |acl: &[Acl]| {
        let mut bytes = Vec::new();
        Writer::new(&mut bytes).vector(acl);
        bytes
    };
    match op {
        ReconcileOp::Create { path, data, acl, kind } => {
            let parent = tree.find(wire::parent_and_name(path).unwrap().0).unwrap();
            assert!(node.is_none() && !is_ephemeral(tree, parent), "{op:?}");
            let (kind, ephemeral) = match kind {
                ZnodeLifetime::Persistent => (CreateKind::Create, false),
                ZnodeLifetime::Ephemeral(_) => (CreateKind::Create, true),
                ZnodeLifetime::Container => (CreateKind::Container, false),
                ZnodeLifetime::Ttl(ms) => (CreateKind::Ttl(*ms), false),
            };
            let (path, data, bytes) = (path.into(), data.as_deref(), list(acl));
            let acl = EncodedAclList::decode(&mut Reader::new(&bytes)).unwrap().unwrap();
            let create = CreateTxn { kind, path, data, acl, ephemeral, parent_cversion: -1 };
            apply(tree, Txn::Create(create));
        }
        ReconcileOp::Set { path, data, .. } => {
            let version = tree.stat(node.unwrap()).version + 1;
            let (path, data) = (path.into(), data.as_deref());
            apply(tree, Txn::SetData { path, data, version, reconfig: false });
        }
        ReconcileOp::Delete { path, .. } => {
            assert_eq!(tree.num_children(node.unwrap()), 0, "{op:?}");
            apply(tree, Txn::Delete { path: path.into(), by_reaper: false });
        }
        ReconcileOp::SetAcl { path, acl, .. } => {
            let (version, bytes) = (tree.stat(node.unwrap()).aversion + 1, list(acl));
            let acl = EncodedAclList::decode(&mut Reader::new(&bytes)).unwrap().unwrap();
            apply(tree, Txn::SetAcl { path: path.into(), acl, version });
        }
    }
}

fn is_ephemeral(tree: &Tree, node: crate::NodeHandle) -> bool {
    matches!(tree.owner(node), ZnodeLifetime::Ephemeral(_))
}

/// A random step that a client could have performed.
fn random_step(rng: &mut Rng, tree: &Tree) -> Option<ReconcileOp> {
    let depth = rng.between(1, 4);
    let path: String = (0..depth).map(|_| format!("/{}", rng.pick(&NAMES))).collect();
    let data = rng.percent(80).then(|| vec![rng.below(3) as u8].into());
    let closed = vec![Acl { perms: 3, id: AuthId::new("sasl", "nobody/here@KNOWS") }];
    let acl = if rng.percent(70) { Acl::open() } else { closed };
    let node = tree.find(&path);
    let Some(node) = node else {
        let parent = tree.find(wire::parent_and_name(&path)?.0)?;
        let kinds = [
            ZnodeLifetime::Persistent,
            ZnodeLifetime::Persistent,
            ZnodeLifetime::Ephemeral(SessionId(7)),
            ZnodeLifetime::Container,
            ZnodeLifetime::Ttl(9),
        ];
        let kind = *rng.pick(&kinds);
        return (!is_ephemeral(tree, parent)).then_some(ReconcileOp::Create {
            path,
            data,
            acl,
            kind,
        });
    };
    Some(match rng.below(4) {
        0 => ReconcileOp::SetAcl { path, acl, version: -1 },
        1 if tree.num_children(node) == 0 => ReconcileOp::Delete { path, version: -1 },
        _ => ReconcileOp::Set { path, data, version: -1 },
    })
}

fn change(rng: &mut Rng, tree: &mut Tree, steps: u64) {
    for _ in 0..steps {
        if let Some(op) = random_step(rng, tree) {
            take(tree, &op);
        }
    }
}

fn limit(tree: &mut Tree, path: &str, limits: &str) {
    for name in ["", "/zookeeper_limits", "/zookeeper_stats"] {
        take(tree, &create(&format!("/zookeeper/quota{path}{name}"), limits));
    }
}

/// All the state that a restore recovers, by path.
fn seen(tree: &Tree) -> BTreeMap<String, String> {
    let (mut traversal, mut seen) = (tree.begin_walk(), BTreeMap::new());
    while tree.walk_next(&mut traversal, 100, &mut |record| {
        let node = tree.find(&record.path).unwrap();
        let (data, acl, kind) = (record.data, tree.acl(node), tree.owner(node));
        let acl = acl.filter(|acl| *acl != Acl::open());
        seen.insert(record.path.into_owned(), format!("{data:?} {acl:?} {kind:?}"));
    }) {}
    seen
}

/// Executes a plan, and returns its number of steps.
fn reconcile(wanted: &Tree, live: &mut Tree) -> usize {
    execute(ReconcilePlanner::new(wanted, live, |_, _| false), live)
}

fn execute(mut planner: ReconcilePlanner<'_>, live: &mut Tree) -> usize {
    let (mut ops, mut count) = (Vec::new(), 0);
    loop {
        let action = planner.next(live, &mut ops);
        assert_ne!(action, PlannerInstruction::OtherTree);
        count += ops.len();
        ops.drain(..).for_each(|op| take(live, &op));
        if action == PlannerInstruction::Done {
            return count;
        }
    }
}

#[test]
fn after_a_plan_the_trees_are_equal() {
    for seed in 0..SEEDS {
        let rng = &mut Rng::new(seed);
        let mut wanted = tree();
        change(rng, &mut wanted, 150);
        if rng.percent(50) {
            limit(&mut wanted, "/a", "count=5,bytes=-1");
        }
        let mut live = tree();
        change(rng, &mut live, 150);
        if rng.percent(50) {
            limit(&mut live, "/a", "count=6,bytes=-1");
        }
        // Without ephemeral nodes in the live tree, everything is restored.
        let has_sessions = rng.percent(50);
        if !has_sessions {
            let ephemerals: Vec<String> = live.ephemerals(SessionId(7)).collect();
            for path in ephemerals {
                take(&mut live, &ReconcileOp::Delete { path, version: -1 });
            }
        }
        let ephemerals: Vec<String> = live.ephemerals(SessionId(7)).collect();
        let wanted_ephemerals: Vec<String> = wanted.ephemerals(SessionId(7)).collect();
        reconcile(&wanted, &mut live);
        let kept: Vec<String> = live.ephemerals(SessionId(7)).collect();
        assert_eq!(kept, ephemerals, "seed {seed}: sessions keep their nodes");
        let (mut expected, found) = (seen(&wanted), seen(&live));
        expected.retain(|path, _| !wanted_ephemerals.contains(path));
        if !has_sessions {
            let usage = "/zookeeper/quota/a/zookeeper_stats";
            assert_eq!(live.quota("/a"), expected_quota(&wanted, &live), "seed {seed}");
            expected.remove(usage);
            assert!(found.iter().filter(|(path, _)| *path != usage).eq(&expected), "seed {seed}");
        }
        for path in found.keys().filter(|path| !expected.contains_key(*path)) {
            let holds = |kept: &String| kept.starts_with(path);
            assert!(
                path.ends_with("_stats") || kept.iter().any(holds),
                "seed {seed}: {path} stays"
            );
        }
        for path in expected.keys().filter(|path| !path.starts_with("/zookeeper")) {
            let is_below = |kept: &String| path.starts_with(kept);
            let Some(node) = live.find(path) else {
                assert!(kept.iter().any(is_below), "seed {seed}: {path} is missing");
                continue;
            };
            let count = |tree: &Tree, node| tree.stat_persisted(node).cversion;
            let before = count(&wanted, wanted.find(path).unwrap());
            let is_behind = count(&live, node) < before && !is_ephemeral(&live, node);
            assert!(!is_behind, "seed {seed}: the counter of {path} is behind");
        }
        assert_eq!(reconcile(&wanted, &mut live), 0, "seed {seed}: a second plan has steps");
    }
}

/// The wanted limits, with the actual usage.
fn expected_quota(wanted: &Tree, live: &Tree) -> Option<crate::Quota> {
    let mut quota = wanted.quota("/a")?;
    let mut fresh = tree();
    reconcile(live, &mut fresh);
    quota.usage = fresh.quota("/a")?.usage;
    Some(quota)
}

fn create(path: &str, data: &str) -> ReconcileOp {
    let (path, data) = (path.to_owned(), Some(data.to_owned().into()));
    ReconcileOp::Create { path, data, acl: Acl::open(), kind: ZnodeLifetime::Persistent }
}

fn delete(path: &str) -> ReconcileOp {
    ReconcileOp::Delete { path: path.to_owned(), version: -1 }
}

#[test]
fn protected_subtrees_are_neither_deleted_nor_written() {
    let (mut wanted, mut live) = (tree(), tree());
    for path in ["/b", "/b/tx", "/b/tx/old"] {
        take(&mut wanted, &create(path, ""));
    }
    for path in ["/a", "/a/other", "/a/tx", "/a/tx/new"] {
        take(&mut live, &create(path, ""));
    }
    execute(ReconcilePlanner::new(&wanted, &live, |_, path| path.contains("/tx")), &mut live);
    let exists = ["/a/tx/new", "/b", "/a/other", "/b/tx"].map(|path| live.find(path).is_some());
    assert_eq!(exists, [true, true, false, false]);
}

#[test]
fn rejected_step_is_retried_only_if_still_needed() {
    let (mut wanted, mut live) = (tree(), tree());
    take(&mut wanted, &create("/a", "1"));
    let planner = ReconcilePlanner::new(&wanted, &live, |_, _| false);
    assert_eq!(planner.retry_steps(&live, &create("/a", "1")), [create("/a", "1")]);
    assert_eq!(planner.retry_steps(&live, &delete("/b")), []);
    take(&mut live, &create("/a", "2"));
    take(&mut live, &create("/b", ""));
    let set = ReconcileOp::Set { path: "/a".to_owned(), data: Some("1".into()), version: -1 };
    assert_eq!(planner.retry_steps(&live, &create("/a", "1")), [set]);
    assert_eq!(planner.retry_steps(&live, &delete("/b")), [delete("/b")]);
}

#[test]
fn a_batch_ends_at_its_limits_and_never_within_a_pair() {
    let data = "\0".repeat(1000);
    let list = ReconcileOp::SetAcl { path: "/a".to_owned(), acl: Acl::open(), version: -1 };
    let ops = [create("/a", &data), create("/b", &data), delete("/b"), list.clone()];
    assert_eq!(batch_len(&ops, 10, 100), 1, "one step always fits");
    assert_eq!(batch_len(&ops, 10, 1500), 1);
    assert_eq!(batch_len(&ops, 2, 1 << 20), 3, "the pair stays together");
    assert_eq!(batch_len(&ops, 10, 1 << 20), 3, "an ACL change needs its own batch");
    assert_eq!(batch_len(&ops[3..], 10, 1 << 20), 1);
}
