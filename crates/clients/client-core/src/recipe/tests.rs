//! Contenders in one lock queue: at most one holds the lock, and no waiter starves.

use super::harness::{Harness, Scenario, open, run};
use super::{Fact, Layout, Line, LockAttempt, Loss, News, Recipe, Role, Step};
use crate::{Error, Op, Reply, Request};
use bytes::Bytes;
use wire::Stat;

const FOLDER: &str = "/a/line";

/// The scenario's state: the fencing token of the last holder.
#[derive(Default)]
struct Alone(i64);

impl Scenario for Alone {
    fn begin(harness: &mut Harness<Alone>, _: usize) -> Box<dyn Recipe> {
        let line = Line::new(FOLDER, Layout::Curator, Role::Lock, harness.random());
        Box::new(LockAttempt::new(line, Bytes::new(), open()))
    }

    fn told(harness: &mut Harness<Alone>, _: usize, news: &News) {
        assert_ne!(*news, News::Failed(Error::Unknown.into()), "it can look");
        if let News::Held { token, .. } = news {
            assert!(*token > harness.scenario.0, "the token {token} does not grow");
            harness.scenario.0 = *token;
        }
    }

    fn check(harness: &Harness<Alone>) {
        let holders = (0..Self::CLIENTS).filter(|at| harness.holds(*at).is_some()).count();
        assert!(holders <= 1, "{holders} hold it");
    }

    /// Deletes a waiter's znode, or the parent if it is empty.
    fn meddle(harness: &mut Harness<Alone>) {
        let created = |name: &String| harness.now()[&format!("{FOLDER}/{name}")].czxid;
        let mut names = harness.names(FOLDER);
        names.sort_by_key(created);
        match &names[..] {
            [] => harness.delete(FOLDER),
            [_] => {}
            [.., last] => harness.delete(&format!("{FOLDER}/{last}")),
        }
    }
}

/// A lock attempt, and its first requests.
fn begun() -> (LockAttempt, Vec<Step>) {
    let line = Line::new("/l", Layout::Curator, Role::Lock, 7);
    let mut place = LockAttempt::new(line, Bytes::new(), open());
    let mut steps = Vec::new();
    place.handle(Fact::Begun, &mut steps);
    (place, steps)
}

/// If all waiters watched the holder, every release would wake all of them.
#[test]
fn a_waiter_watches_only_its_predecessor() {
    let (mut place, mut steps) = begun();
    let [Step::Ask(create, Request::Write(Op::Create { path, .. })), Step::Ask(list, _)] =
        &steps[..]
    else {
        panic!("{steps:?}");
    };
    let own = format!("{path}0000000003");
    let names = ["lock-0000000002", "other", "lock-0000000001", &own[3..]];
    let children = Reply::Children(names.map(str::to_owned).into_iter().collect());
    let created = Reply::Created(own, Stat { czxid: 9, ..Stat::default() });
    let facts = [Fact::Answered(*create, Ok(created)), Fact::Answered(*list, Ok(children))];
    steps.clear();
    facts.into_iter().for_each(|fact| place.handle(fact, &mut steps));
    let [Step::Ask(_, Request::GetData { path, watch: Some(_) }), Step::Tell(news)] = &steps[..]
    else {
        panic!("{steps:?}");
    };
    assert_eq!(path, "/l/lock-0000000002");
    assert_eq!(*news, News::Waiting { ahead: 2, holder: "/l/lock-0000000001".to_owned() });
}

/// After 2147483647 the sequence numbers turn negative, so a new znode would overtake all other
/// waiters.
#[test]
fn a_znode_with_an_overflowed_sequence_number_is_deleted() {
    let (mut place, mut steps) = begun();
    let Some(Step::Ask(create, Request::Write(Op::Create { path, .. }))) = steps.first() else {
        panic!("{steps:?}");
    };
    let own = format!("{path}-2147483648");
    let created = Fact::Answered(*create, Ok(Reply::Created(own.clone(), Stat::default())));
    steps.clear();
    place.handle(created, &mut steps);
    let [Step::Ask(delete, Request::Write(Op::Delete { path, .. }))] = &steps[..] else {
        panic!("{steps:?}");
    };
    assert_eq!(*path, own);
    let deleted = Fact::Answered(*delete, Ok(Reply::Done));
    steps.clear();
    place.handle(deleted, &mut steps);
    assert_eq!(steps, [Step::Tell(News::Failed(Loss::Exhausted)), Step::Over]);
}

/// The first create may still be waiting for a quorum, and a second znode would never be deleted.
#[test]
fn a_node_is_not_created_again_before_a_sync_has_succeeded() {
    let (mut place, mut steps) = begun();
    let (mut creates, mut syncs) = (0, 0);
    while syncs < 10 {
        let Step::Ask(n, request) = steps.remove(0) else { panic!("{steps:?}") };
        let outcome = if let Request::Write(_) = request {
            creates += 1;
            Err(Error::Unknown)
        } else if let Request::Sync { .. } = request {
            syncs += 1;
            Err(Error::ConnectionLost)
        } else {
            Ok(Reply::Children(std::iter::empty::<String>().collect()))
        };
        place.handle(Fact::Answered(n, outcome), &mut steps);
    }
    assert_eq!(creates, 1);
}

#[test]
fn the_lock_is_exclusive_and_no_waiter_starves() {
    let marks = run(4000, 400, Alone::default);
    let reached = [marks.held, marks.doubtful, marks.stopped, marks.unknown];
    assert!(reached.iter().all(|mark| *mark > 400), "{marks:?}");
}
