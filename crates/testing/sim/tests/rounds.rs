//! Tests of barriers, queues, counters and decisions, whose clients run a recipe repeatedly.

use broadcast::EngineKind;
use sim::{recipes, run};
use sim_kit::Campaign;

/// Runs the seeds `0..seeds`, and returns the total of the counter that `mark` names.
fn mark(recipe: &str, seeds: u64, mark: &str) -> u64 {
    let campaign = Campaign { from: 0, seeds, threads: 2, twice: 20, failures_max: 1 };
    let options = |seed| recipes(seed, EngineKind::Zab, Some(recipe));
    let (reached, failed) = campaign.run(|seed| run(seed, options(seed)));
    assert!(failed.is_empty(), "{}", failed[0]);
    reached.marks.get(mark).copied().unwrap_or(0)
}

#[test]
#[ignore = "long"]
fn members_pass_a_barrier_together() {
    assert!(mark("barriers", 60, "held") > 1000);
}

#[test]
#[ignore = "long"]
fn items_are_confirmed_once_and_none_is_lost() {
    assert!(mark("queues", 60, "confirmed") > 1000);
}

#[test]
#[ignore = "long"]
fn increments_count_once() {
    assert!(mark("counters", 40, "done") > 4000);
}

#[test]
#[ignore = "long"]
fn a_value_is_decided_once() {
    assert!(mark("decisions", 40, "second") > 2000);
}
