//! Contenders in one lock queue: at most one holds the lock, and no waiter starves.

use super::async_recipe::AsyncRecipe;
use super::harness::server::children_excerpt;
use super::harness::{Harness, Scenario, run_seeds};
use super::{
    LockAttempt, LockMode, LockQueueEntry, LossReason, NamingScheme, Recipe, RecipeInput,
    RecipeOutput, RecipeUpdate,
};
use crate::{Error, MultiWriteOp, Reply, Request};
use bytes::Bytes;
use proptest::prelude::*;
use wire::{Acl, ErrorCode, Stat};

const PARENT: &str = "/a/line";

/// The scenario's state: the fencing token of the last holder.
#[derive(Default)]
struct MutexScenario(i64);

impl Scenario for MutexScenario {
    fn begin(harness: &mut Harness<MutexScenario>, _: usize) -> Box<dyn Recipe> {
        let random = harness.random();
        let entry = if random.is_multiple_of(3) {
            LockQueueEntry::new(PARENT, NamingScheme::Curator, LockMode::Lock, random)
        } else {
            LockQueueEntry::for_all_libraries(PARENT, LockMode::Lock, random)
        };
        Box::new(LockAttempt::new(entry, Bytes::new(), Acl::open()))
    }

    fn handle_update(harness: &mut Harness<MutexScenario>, _: usize, update: &RecipeUpdate) {
        assert_ne!(*update, RecipeUpdate::Failed(Error::Unknown.into()), "it can look");
        if let RecipeUpdate::Held { token, .. } = update {
            assert!(*token > harness.scenario.0, "the token {token} does not grow");
            harness.scenario.0 = *token;
        }
    }

    fn check(harness: &Harness<MutexScenario>) {
        let holders = (0..Self::CLIENTS).filter(|at| harness.held_resource(*at).is_some()).count();
        assert!(holders <= 1, "{holders} hold it");
    }

    /// Deletes a waiter's znode, or the parent if it is empty.
    fn meddle(harness: &mut Harness<MutexScenario>) {
        let created = |name: &String| harness.latest_tree()[&format!("{PARENT}/{name}")].czxid;
        let mut names = harness.child_names(PARENT);
        names.sort_by_key(created);
        match &names[..] {
            [] => harness.delete_externally(PARENT),
            [first, .., last] if created(first) != created(last) => {
                harness.delete_externally(&format!("{PARENT}/{last}"));
            }
            [..] => {}
        }
    }
}

/// A lock attempt, and its first requests.
fn begun() -> (LockAttempt, Vec<RecipeOutput>) {
    let entry = LockQueueEntry::new("/l", NamingScheme::Curator, LockMode::Lock, 7);
    let mut place = LockAttempt::new(entry, Bytes::new(), Acl::open());
    let mut outputs = Vec::new();
    place.handle(RecipeInput::Begun, &mut outputs);
    (place, outputs)
}

/// One znode of a reader is named by its number alone, and would block Curator's mutex.
#[test]
fn a_reader_deletes_its_last_znode_unless_another_session_has_that_name() {
    for (owner, is_deleted) in [(5, true), (6, false)] {
        let entry = LockQueueEntry::for_all_libraries("/l", LockMode::Read, 7);
        let created = Reply::Created(format!("{}0000000001", entry.create_path()), Stat::default());
        let mut attempt = LockAttempt::new(entry, Bytes::new(), Acl::open());
        let mut outputs = Vec::new();
        attempt.handle(RecipeInput::Connected(5), &mut outputs);
        attempt.handle(RecipeInput::Begun, &mut outputs);
        let RecipeOutput::Ask(create, _) = outputs[0] else { panic!("{outputs:?}") };
        attempt.handle(RecipeInput::Answered(create, Ok(created)), &mut outputs);
        attempt.handle(RecipeInput::Stopped, &mut outputs);

        let missing = Err(Error::MultiRefused { index: 0, code: ErrorCode::NoNode.number() });
        let last = Ok(Reply::Exists(Some(Stat { ephemeral_owner: owner, ..Stat::default() })));
        for outcome in [missing.clone(), missing, last] {
            let Some(RecipeOutput::Ask(id, _)) = outputs.pop() else { panic!("{outputs:?}") };
            attempt.handle(RecipeInput::Answered(id, outcome), &mut outputs);
        }
        let deleted = match outputs.pop() {
            Some(RecipeOutput::Ask(_, Request::Write(MultiWriteOp::Delete { path, .. }))) => path,
            _ => String::new(),
        };
        assert_eq!(deleted == "/l/0000000003", is_deleted, "owner {owner}");
    }
}

/// The reader has lost the response to its create, and another client has deleted the two znodes
/// that have its unique prefix.
#[test]
fn a_reader_deletes_a_last_znode_whose_number_it_never_learned() {
    for (owner, expected) in [(5, &["/l/0000000009"][..]), (6, &[])] {
        let entry = LockQueueEntry::for_all_libraries("/l", LockMode::Read, 7);
        let mut attempt = LockAttempt::new(entry, Bytes::new(), Acl::open());
        let mut outputs = Vec::new();
        attempt.handle(RecipeInput::Connected(5), &mut outputs);
        attempt.handle(RecipeInput::Begun, &mut outputs);
        let RecipeOutput::Ask(create, _) = outputs.remove(0) else { panic!("{outputs:?}") };
        attempt.handle(RecipeInput::Answered(create, Err(Error::Unknown)), &mut outputs);
        attempt.handle(RecipeInput::Stopped, &mut outputs);

        let names = ["_c_x-__READ__0000000004", "0000000006", "0000000009"].map(str::to_owned);
        let mut deleted = Vec::new();
        while let Some(RecipeOutput::Ask(id, request)) = outputs.pop() {
            let reply = if let Request::Exists { .. } = request {
                Reply::Exists(Some(Stat { ephemeral_owner: owner, ..Stat::default() }))
            } else if let Request::Write(MultiWriteOp::Delete { path, .. }) = request {
                deleted.push(path);
                Reply::Done
            } else {
                Reply::Children(names.iter().cloned().collect())
            };
            attempt.handle(RecipeInput::Answered(id, Ok(reply)), &mut outputs);
        }
        assert_eq!(deleted, expected, "owner {owner}");
        assert!(matches!(outputs[..], [RecipeOutput::Tell(RecipeUpdate::Left)]), "{outputs:?}");
    }
}

/// If all waiters watched the holder, every release would wake all of them.
#[test]
fn a_waiter_watches_only_its_predecessor() {
    let (mut place, mut outputs) = begun();
    let [
        RecipeOutput::Ask(create, Request::Write(MultiWriteOp::Create { path, .. })),
        RecipeOutput::Ask(list, _),
    ] = &outputs[..]
    else {
        panic!("{outputs:?}");
    };
    let own = format!("{path}0000000003");
    let names = ["lock-0000000002", "other", "lock-0000000001", &own[3..]];
    let children = Reply::Children(names.map(str::to_owned).into_iter().collect());
    let created = Reply::Created(own, Stat { czxid: 9, ..Stat::default() });
    let inputs =
        [RecipeInput::Answered(*create, Ok(created)), RecipeInput::Answered(*list, Ok(children))];
    outputs.clear();
    inputs.into_iter().for_each(|input| place.handle(input, &mut outputs));
    let [
        RecipeOutput::Ask(_, Request::GetData { path, watch: Some(_) }),
        RecipeOutput::Tell(update),
    ] = &outputs[..]
    else {
        panic!("{outputs:?}");
    };
    assert_eq!(path, "/l/lock-0000000002");
    assert_eq!(
        *update,
        RecipeUpdate::Waiting { ahead: 2, holder: "/l/lock-0000000001".to_owned() }
    );
}

/// Runs a lock attempt whose znode gets the sequence number `own`. Returns the path that the
/// attempt then watches, whether it holds the lock, and how many names it has read.
fn join(others: &[String], own: usize, has_excerpts: bool) -> (String, bool, usize) {
    let (mut place, mut outputs) = begun();
    let (mut names, mut read, mut holds) = (others.to_vec(), 0, false);
    loop {
        let output = outputs.remove(0);
        let RecipeOutput::Ask(n, request) = output else {
            assert!(matches!(output, RecipeOutput::Tell(RecipeUpdate::Held { .. })), "{output:?}");
            holds = true;
            continue;
        };
        let reply = if let Request::Write(MultiWriteOp::Create { path, .. }) = request {
            names.push(format!("{}{own:010}", &path[3..]));
            Reply::Created(format!("{path}{own:010}"), Stat { czxid: 9, ..Stat::default() })
        } else if let Request::GetData { path, .. } | Request::Exists { path, .. } = request {
            return (path, holds, read);
        } else if let (Request::Excerpt { excerpt, .. }, true) = (request, has_excerpts) {
            children_excerpt(names.clone(), excerpt)
        } else {
            Reply::Children(names.iter().cloned().collect())
        };
        if let Reply::Excerpt(names, _) | Reply::Children(names) = &reply {
            read += names.iter().count();
        }
        place.handle(RecipeInput::Answered(n, Ok(reply)), &mut outputs);
    }
}

proptest! {
    /// Each of the other znodes is a contender with a probability of `share` percent, and otherwise
    /// unrelated to the lock.
    #[test]
    fn excerpts_lead_to_the_same_result_as_whole_listings(
        draws in prop::collection::vec(0..100_u8, 0..60),
        share in prop::sample::select(&[0, 3, 50, 100][..]),
        own in 0..70_usize,
    ) {
        let name = |(at, draw): (usize, &u8)| {
            let mark = if *draw < share { "lock" } else { "item" };
            format!("{mark}-{:010}", at + usize::from(at >= own))
        };
        let others: Vec<String> = draws.iter().enumerate().map(name).collect();
        let ((path, holds, _), whole) = (join(&others, own, true), join(&others, own, false));
        prop_assert_eq!((path, holds), (whole.0, whole.1));
    }
}

#[test]
fn a_contender_reads_few_names_of_a_long_queue() {
    for own in [0, 1, 5_000, 10_000] {
        let numbers = (0..=10_000).filter(|number| *number != own);
        let others: Vec<String> = numbers.map(|number| format!("lock-{number:010}")).collect();
        let (_, holds, read) = join(&others, own, true);
        assert!(holds == (own == 0) && read <= 22, "number {own} read {read} names");
    }
}

/// After 2147483647 the sequence numbers turn negative, so a new znode would overtake all other
/// waiters.
#[test]
fn a_znode_with_an_overflowed_sequence_number_is_deleted() {
    let (mut place, mut outputs) = begun();
    let Some(RecipeOutput::Ask(create, Request::Write(MultiWriteOp::Create { path, .. }))) =
        outputs.first()
    else {
        panic!("{outputs:?}");
    };
    let own = format!("{path}-2147483648");
    let created = RecipeInput::Answered(*create, Ok(Reply::Created(own.clone(), Stat::default())));
    outputs.clear();
    place.handle(created, &mut outputs);
    let [RecipeOutput::Ask(delete, Request::Write(MultiWriteOp::Delete { path, .. }))] =
        &outputs[..]
    else {
        panic!("{outputs:?}");
    };
    assert_eq!(*path, own);
    let deleted = RecipeInput::Answered(*delete, Ok(Reply::Done));
    outputs.clear();
    place.handle(deleted, &mut outputs);
    assert_eq!(
        outputs,
        [RecipeOutput::Tell(RecipeUpdate::Failed(LossReason::Exhausted)), RecipeOutput::Over]
    );
}

/// The first create may still be waiting for a quorum. A retry could then result in two znodes, one
/// of which would never be deleted.
#[test]
fn a_node_is_not_created_again_before_a_sync_has_succeeded() {
    let (mut place, mut outputs) = begun();
    let (mut creates, mut syncs) = (0, 0);
    while syncs < 10 {
        let RecipeOutput::Ask(n, request) = outputs.remove(0) else { panic!("{outputs:?}") };
        let outcome = if let Request::Write(_) = request {
            creates += 1;
            Err(Error::Unknown)
        } else if let Request::Sync { .. } = request {
            syncs += 1;
            Err(Error::ConnectionLost)
        } else {
            Ok(Reply::Children(std::iter::empty::<String>().collect()))
        };
        place.handle(RecipeInput::Answered(n, outcome), &mut outputs);
    }
    assert_eq!(creates, 1);
}

#[test]
fn the_lock_is_exclusive_and_no_waiter_starves() {
    let coverage = run_seeds(4000, 400, MutexScenario::default);
    let reached = [coverage.held, coverage.doubtful, coverage.stopped, coverage.unknown];
    assert!(reached.iter().all(|mark| *mark > 400), "{coverage:?}");
}

#[test]
fn a_recipe_creates_its_path_again_if_a_container_is_deleted_meanwhile() {
    let mut recipe = AsyncRecipe::new(|context| async move {
        assert_eq!(context.ensure_path("/a/b", &Bytes::new(), &Acl::open()).await, Ok(()));
        RecipeUpdate::Done
    });
    let mut outputs = Vec::new();
    recipe.handle(RecipeInput::Begun, &mut outputs);
    let container_deleted = [ErrorCode::NodeExists, ErrorCode::NoNode].map(Error::Refused).map(Err);
    let created = ["/a", "/a/b"].map(|path| Ok(Reply::Path(path.to_owned())));
    for reply in container_deleted.into_iter().chain(created) {
        let RecipeOutput::Ask(id, _) = outputs.remove(0) else { panic!("it must send a create") };
        recipe.handle(RecipeInput::Answered(id, reply), &mut outputs);
    }
    assert_eq!(outputs, [RecipeOutput::Tell(RecipeUpdate::Done), RecipeOutput::Over]);
}
