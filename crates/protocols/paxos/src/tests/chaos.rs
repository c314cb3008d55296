//! Seeded random simulations.

use super::harness::Setup;
use sim_kit::cluster::scenarios;

#[test]
fn random_runs_keep_all_invariants_and_converge() {
    scenarios::check_random_runs::<Setup>("PAXOS");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    scenarios::check_determinism::<Setup>();
}
