//! Tests of the semantics of operations, run sequentially.

use super::{Tree, keys, lock, run, set, unlock};
use crate::kv::{KeyValueEntry, Operation, OperationError, TxnOutcome};
use std::time::Duration;

fn why(outcome: &TxnOutcome) -> String {
    outcome.failures.iter().map(|(_, error)| error.to_string()).collect()
}

#[test]
fn a_value_is_read_as_it_was_written() {
    let mut tree = Tree::new(&[]);
    let missing = run(&mut tree, &[Operation::Get("a/b".into())]);
    assert_eq!(why(&missing), r#"key "a/b" doesn't exist"#);
    let written = run(&mut tree, &[set("a/b", "1")]);
    let index = written.entries[0].modified;
    assert!(index > missing.index && written.entries[0].value.is_empty());
    let read = run(&mut tree, &[Operation::Get("a/b".into())]);
    assert_eq!((&read.entries[0].value[..], read.index), (&b"1"[..], index));
    run(&mut tree, &[set("a/b", "1")]);
    assert_eq!(tree.transaction, index, "what is the same is not written");
}

#[test]
fn get_or_empty_does_not_fail_a_transaction() {
    let mut tree = Tree::new(&[]);
    let get = Operation::GetOrEmpty("a/b".into());
    let outcome = run(&mut tree, &[get.clone(), set("a/b", "1"), get.clone()]);
    let empty = KeyValueEntry { key: "a/b".into(), ..KeyValueEntry::default() };
    assert_eq!(outcome.entries[0], empty);
    assert_eq!(outcome.entries[2].value, "1");
    assert_eq!(run(&mut tree, &[get]).entries, outcome.entries[2..]);
}

#[test]
fn an_index_decides_whether_a_key_is_written() {
    let mut tree = Tree::new(&[]);
    let mut put = |value: &str, index| {
        let value = value.to_owned().into();
        let set = Operation::Set { key: "a".into(), value, flags: 7, index: Some(index) };
        let outcome = run(&mut tree, &[set]);
        outcome.entries.first().map(|entry| entry.modified)
    };
    assert_eq!(put("1", 5), None, "it does not exist");
    let first = put("1", 0).unwrap();
    assert_eq!(put("2", 0), None, "it exists");
    let second = put("2", first).unwrap();
    assert_eq!(put("3", first), None);
    let delete = |index| Operation::Delete { key: "a".into(), index: Some(index) };
    assert_eq!(
        why(&run(&mut tree, &[delete(first)])),
        r#"failed to delete key "a", index is stale"#
    );
    assert_eq!(run(&mut tree, &[delete(second)]).failures, []);
    assert_eq!(run(&mut tree, &[delete(second)]).failures, [], "it is gone already");
}

#[test]
fn keys_are_listed_by_prefix() {
    let mut tree = Tree::new(&[]);
    for key in ["web", "web/", "web/a", "web/a/b", "web2/c", "we", "x"] {
        run(&mut tree, &[set(key, key)]);
    }
    let mut list = |prefix: &str| {
        let found = run(&mut tree, &[Operation::List(prefix.into())]);
        let names = run(&mut tree, &[Operation::Names(prefix.into())]);
        assert_eq!(keys(&found), names.names);
        assert_eq!(found.index, names.index);
        (names.names.join(" "), names.index)
    };
    assert_eq!(list("web").0, "web web/ web/a web/a/b web2/c");
    assert_eq!(list("web/a").0, "web/a web/a/b");
    assert_eq!(list("none/of/them").0, "");
    let (all, index) = list("");
    assert_eq!(all, "we web web/ web/a web/a/b web2/c x");
    let before = list("web/").1;
    run(&mut tree, &[set("x", "2")]);
    let mut index_of = |prefix: &str| run(&mut tree, &[Operation::Names(prefix.into())]).index;
    assert!(index_of("") > index, "something has changed somewhere");
    assert_eq!(index_of("web/"), before, "but not here");
    let step = Operation::DeleteAll { prefix: "web/".into(), is_stepwise: true };
    assert_eq!(run(&mut tree, &[step]).names, ["web/", "web/a", "web/a/b"]);
    assert_eq!(run(&mut tree, &[Operation::Names("w".into())]).names, ["we", "web", "web2/c"]);
    assert!(run(&mut tree, &[Operation::Names("web/".into())]).index > before);
}

#[test]
fn a_key_has_one_holder() {
    let mut tree = Tree::new(&["s1", "s2"]);
    let first = run(&mut tree, &[lock("a", "s1")]);
    assert_eq!((first.entries[0].locks, &*first.entries[0].session), (1, "s1"));
    assert_eq!(run(&mut tree, &[lock("a", "s1")]).entries[0].locks, 1, "it has it already");
    let refused = run(&mut tree, &[lock("a", "s2")]);
    assert!(matches!(refused.failures[0].1, OperationError::Refused(_)), "{refused:?}");
    assert_eq!(run(&mut tree, &[set("a", "by others")]).entries[0].session, "s1");
    assert!(matches!(
        run(&mut tree, &[unlock("a", "s2")]).failures[0].1,
        OperationError::Refused(_)
    ));
    assert_eq!(run(&mut tree, &[unlock("a", "s1")]).entries[0].session, "");
    assert_eq!(run(&mut tree, &[lock("a", "s2")]).entries[0].locks, 2);
    for (session, text) in [("", "missing session"), ("s3", r#"invalid session "s3""#)] {
        let wrong = run(&mut tree, &[lock("a", session)]);
        assert_eq!(wrong.failures[0].1, OperationError::Invalid(text.into()));
    }
}

#[test]
fn a_lock_waits_for_its_delay_when_its_session_has_ended() {
    for deletes in [false, true] {
        let mut tree = Tree::new(&["s1", "s2"]);
        run(&mut tree, &[lock("a", "s1")]);
        let (key, session) = ("a".to_owned(), "s1".to_owned());
        let delay = Duration::from_secs(15);
        let free = [Operation::Free { key, session, delay, deletes }];
        run(&mut tree, &free);
        tree.now_ms += 14_999;
        run(&mut tree, &free);
        assert_eq!(keys(&run(&mut tree, &[Operation::List("".into())])).is_empty(), deletes);
        let refused = run(&mut tree, &[lock("a", "s2")]);
        assert_eq!(why(&refused), r#"failed to lock key "a" due to lock delay"#);
        tree.now_ms += 1;
        assert_eq!(run(&mut tree, &[lock("a", "s2")]).failures, []);
        let left: Vec<_> = tree.nodes.keys().filter(|path| path.ends_with("/a")).collect();
        assert_eq!(left, ["/consul/held/s2/a", "/consul/keys/a"]);
    }
}

#[test]
fn a_transaction_does_all_or_nothing() {
    let mut tree = Tree::new(&["s1"]);
    run(&mut tree, &[set("d/1", "1"), set("d/2", "2")]);
    let all = Operation::DeleteAll { prefix: "d/".into(), is_stepwise: false };
    let list = || Operation::List("d/".into());
    let refused = run(
        &mut tree,
        &[all.clone(), Operation::CheckAbsent("x".into()), Operation::Get("x".into())],
    );
    assert_eq!((refused.failures[0].0, refused.entries.len()), (2, 0));
    assert_eq!(keys(&run(&mut tree, &[list()])), ["d/1", "d/2"]);
    let done = run(&mut tree, &[set("d/3", "3"), all, set("d/4", "4"), lock("d/5", "s1"), list()]);
    assert_eq!(done.failures, []);
    assert_eq!(keys(&done), ["d/3", "d/4", "d/5", "d/4", "d/5"]);
    assert!(done.entries.iter().all(|entry| entry.modified == tree.transaction));
    assert_eq!(keys(&run(&mut tree, &[list()])), ["d/4", "d/5"]);
}

#[test]
fn checks_name_what_is_wrong() {
    let mut tree = Tree::new(&["s1"]);
    let index = run(&mut tree, &[lock("a", "s1")]).entries[0].modified;
    let a = || "a".to_owned();
    let good = [Operation::CheckIndex(a(), index), Operation::CheckSession(a(), "s1".into())];
    assert_eq!(run(&mut tree, &good).failures, []);
    for (check, text) in [
        (
            Operation::CheckIndex(a(), 1),
            "failed index check for key \"a\", current modify index 11 != 1",
        ),
        (
            Operation::CheckSession(a(), "".into()),
            "failed session check for key \"a\", current session \"s1\" != \"\"",
        ),
        (Operation::CheckIndex("b".into(), 1), "failed to check index, key \"b\" doesn't exist"),
        (Operation::CheckAbsent(a()), "key \"a\" exists"),
    ] {
        assert_eq!(why(&run(&mut tree, &[check])), text);
    }
}
