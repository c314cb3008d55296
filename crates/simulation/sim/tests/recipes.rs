//! Tests of clients that run recipes.

use crate::campaign;
use broadcast::EngineKind;
use sim::{Coverage, recipe_names, recipe_options};

fn seeds(count: u64, engine: EngineKind, recipe: &str) -> Coverage {
    campaign(0..count, 20, |seed| recipe_options(seed, engine, Some(recipe)))
}

/// Asserts that each of the program's counters reached its minimum.
fn assert_marks(coverage: &Coverage, marks: &[(&str, u64)]) {
    for (mark, least) in marks {
        let count = coverage.marks.get(mark).copied().unwrap_or(0);
        assert!(count >= *least, "{mark}: {count}, expected at least {least}: {coverage}");
    }
}

#[test]
fn every_recipe_survives_some_seeds() {
    for recipe in recipe_names() {
        seeds(4, EngineKind::Zab, recipe);
    }
}

#[test]
#[ignore = "long"]
fn locks_are_exclusive_and_no_client_starves() {
    let coverage = seeds(80, EngineKind::Zab, "locks");
    for fault in sim::faults::RECIPE_FAULTS {
        let is_met = coverage.faults.get(&fault).is_some_and(|times| *times >= 20);
        assert!(is_met, "{fault:?} hardly happened: {coverage}");
    }
    assert_marks(
        &coverage,
        &[
            ("held", 800),
            ("lost in doubt", 20),
            ("lost for certain", 5),
            ("failed", 20),
            ("guarded writes", 1000),
            ("guarded writes refused", 5),
        ],
    );
}

#[test]
#[ignore = "long"]
fn locks_hold_over_raft() {
    seeds(30, EngineKind::Raft, "locks");
}

#[test]
#[ignore = "long"]
fn locks_hold_over_paxos() {
    seeds(15, EngineKind::Paxos, "locks");
}

#[test]
#[ignore = "long"]
fn there_are_never_too_many_leases() {
    let coverage = seeds(30, EngineKind::Zab, "semaphores");
    assert_marks(&coverage, &[("held", 200), ("lost", 10), ("waiting", 200)]);
}

#[test]
#[ignore = "long"]
fn caches_never_regress_and_converge_to_the_tree() {
    let coverage = seeds(30, EngineKind::Zab, "caches");
    assert_marks(&coverage, &[("copied", 200), ("followed", 5000), ("caught up", 50)]);
}

#[test]
#[ignore = "long"]
fn tasks_have_one_owner_and_members_find_each_other() {
    let coverage = seeds(100, EngineKind::Zab, "tasks");
    let marks = [("task begun", 1000), ("waiting", 100), ("lost", 200), ("seen by all", 200)];
    assert_marks(&coverage, &marks);
}

#[test]
#[ignore = "long"]
fn members_pass_a_barrier_together() {
    assert!(seeds(60, EngineKind::Zab, "barriers").marks["held"] > 1000);
}

#[test]
#[ignore = "long"]
fn items_are_confirmed_once_and_none_is_lost() {
    assert!(seeds(60, EngineKind::Zab, "queues").marks["confirmed"] > 1000);
}

#[test]
#[ignore = "long"]
fn increments_count_once() {
    assert!(seeds(40, EngineKind::Zab, "counters").marks["done"] > 4000);
}

#[test]
#[ignore = "long"]
fn a_value_is_decided_once() {
    assert!(seeds(40, EngineKind::Zab, "decisions").marks["second"] > 2000);
}

#[test]
#[ignore = "long"]
fn lock_holders_outlive_a_restore() {
    for engine in EngineKind::ALL {
        let coverage =
            campaign(0..20, 20, |seed| recipe_options(seed, engine, Some("locks")).with_restores());
        assert!(coverage.count(sim::RareCase::Restored) >= 15, "{engine}: {coverage}");
        assert_marks(&coverage, &[("held", 100)]);
    }
}
