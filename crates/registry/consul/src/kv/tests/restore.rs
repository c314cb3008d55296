//! Tests of what a restore does to keys, and of what readers see meanwhile.

use super::{Tree, keys, lock, plan, run, set};
use crate::kv::record::KeyZnodeData;
use crate::kv::restore::SEMAPHORE_FLAGS;
use crate::kv::{
    EphemeralKeys, Operation, OperationError, RestoreProgress, RestoreStep, restored_znode,
};
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeSet;

fn data(value: &'static str, flags: u64, locks: u64, session: &str) -> Option<Bytes> {
    Some(KeyZnodeData { value: value.into(), flags, locks, session: session.into() }.encode())
}

fn step(keys: &[(&str, Option<Bytes>)], progress: RestoreProgress) -> [Operation; 1] {
    let keys = keys.iter().map(|(key, saved)| ((*key).to_owned(), saved.clone())).collect();
    [Operation::Restore(RestoreStep { keys, progress })]
}

fn is_refused(tree: &mut Tree, prefix: &str) -> bool {
    let [list, names] = [Operation::List, Operation::Names]
        .map(|operation| run(tree, &[operation(prefix.to_owned())]).failures);
    assert_eq!(list, names);
    list == [(0, OperationError::HalfRestored)]
}

#[test]
fn a_key_gets_its_saved_value_unless_that_would_harm_a_lock() {
    let semaphore = data("holders", SEMAPHORE_FLAGS, 0, "");
    for (case, current, saved, expected) in [
        ("changed", data("new", 1, 0, ""), data("old", 2, 0, ""), data("old", 2, 0, "")),
        ("deleted", None, data("old", 2, 0, ""), data("old", 2, 0, "")),
        ("created", data("new", 1, 0, ""), None, None),
        ("held", data("new", 1, 5, "b"), data("old", 2, 3, "a"), data("new", 1, 5, "b")),
        ("created and held", data("new", 1, 1, "b"), None, data("new", 1, 1, "b")),
        ("held anew", data("new", 1, 1, "b"), data("old", 2, 3, "a"), data("new", 1, 3, "b")),
        ("released", data("new", 1, 5, ""), data("old", 2, 3, "a"), data("old", 2, 5, "")),
        ("held, then deleted", None, data("old", 2, 3, "a"), data("old", 2, 3, "")),
        ("created and released", data("new", 1, 5, ""), None, data("", 1, 5, "")),
        ("a semaphore", semaphore.clone(), data("old", SEMAPHORE_FLAGS, 0, ""), semaphore.clone()),
        ("a new semaphore", semaphore.clone(), None, semaphore),
    ] {
        assert_eq!(restored_znode(current.as_ref(), saved.as_ref()), expected, "{case}");
        assert_eq!(restored_znode(expected.as_ref(), saved.as_ref()), expected, "{case}, twice");
    }
}

#[test]
fn only_the_keys_of_sessions_that_delete_them_are_ephemeral() {
    let mut ephemeral = EphemeralKeys::default();
    ephemeral.add_session("releases".into(), b"{}");
    for (key, session) in [("a", "deletes"), ("b", "releases"), ("c", "")] {
        ephemeral.add_key(key, &data("v", 0, 1, session).unwrap());
    }
    ephemeral.add_session("deletes".into(), br#"{"deletes":true}"#);
    assert_eq!(ephemeral.keys().collect::<Vec<_>>(), ["a"]);
}

#[test]
fn a_step_writes_only_what_differs_and_raises_the_index_of_lists() {
    let mut tree = Tree::new(&[]);
    run(&mut tree, &[set("d/changed", "new"), set("d/created", ""), set("d/same", "old")]);
    let before = run(&mut tree, &[Operation::List("d/".into())]);
    let old = data("old", 0, 0, "");
    let saved =
        [("d/changed", old.clone()), ("d/created", None), ("d/e/f", old.clone()), ("d/same", old)];
    run(&mut tree, &step(&saved, RestoreProgress::default()));
    let after = run(&mut tree, &[Operation::List("d/".into())]);
    assert_eq!(keys(&after), ["d/changed", "d/e/f", "d/same"]);
    assert!(after.entries.iter().all(|entry| entry.value == "old"));
    assert!(after.index > before.index);
    assert_eq!(after.entries[2], before.entries[2]);
}

#[test]
fn a_lock_that_is_acquired_during_a_step_survives() {
    for saved in [None, data("old", 0, 0, "")] {
        let mut tree = Tree::new(&["s"]);
        run(&mut tree, &[set("a", "new")]);
        let restore = step(&[("a", saved)], RestoreProgress::default());
        let late = plan(&tree, &restore);
        run(&mut tree, &[lock("a", "s")]);
        assert_eq!(tree.commit(late), None);
        run(&mut tree, &restore);
        assert_eq!(run(&mut tree, &[Operation::Get("a".into())]).entries[0].session, "s");
    }
}

#[test]
fn a_list_that_a_step_overtakes_is_read_again() {
    let mut tree = Tree::new(&[]);
    run(&mut tree, &[set("d/a", "new"), set("d/b", "new")]);
    let late = plan(&tree, &[Operation::List("d/".into())]);
    run(&mut tree, &step(&[("d/a", None)], RestoreProgress::default().between("d/a", Some("d/b"))));
    assert_eq!(tree.commit(late), None);
    assert!(is_refused(&mut tree, "d/"));
}

#[test]
fn what_an_interrupted_restore_has_left_counts_until_the_next_one_ends() {
    let mut tree = Tree::new(&[]);
    let left = RestoreProgress::default().between("z/a", Some("z/b"));
    run(&mut tree, &step(&[], left.between("a", Some("b"))));
    assert!(is_refused(&mut tree, "z/"));
    let deletion = Operation::DeleteAll { prefix: "z/".into(), is_stepwise: false };
    assert_eq!(run(&mut tree, &[deletion, set("z/a", "")]).failures, []);
    run(&mut tree, &step(&[], left.between("z/b", None)));
    assert!(!is_refused(&mut tree, ""));
}

proptest! {
    #[test]
    fn a_list_is_refused_exactly_while_it_would_mix_both_states(
        all in prop::collection::btree_set("[aäö/]{1,4}", 1..8),
        prefix in "[aäö/]{0,3}",
    ) {
        let all: Vec<String> = all.into_iter().collect();
        let mut tree = Tree::new(&[]);
        run(&mut tree, &all.iter().map(|key| set(key, "new")).collect::<Vec<_>>());
        for (at, key) in all.iter().enumerate() {
            let progress = RestoreProgress::default().between(key, all.get(at + 1).map(|it| &**it));
            run(&mut tree, &step(&[(key.as_str(), data("old", 0, 0, ""))], progress));
            let listed = all.iter().filter(|other| other.starts_with(&prefix));
            let states: BTreeSet<bool> = listed.map(|other| other <= key).collect();
            prop_assert_eq!(is_refused(&mut tree, &prefix), states.len() == 2);
        }
    }
}
