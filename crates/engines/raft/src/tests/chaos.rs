//! Seeded random simulations.

use super::room::Setup;
use ::room::chaos::{World, run};

#[test]
fn random_runs_keep_all_invariants_and_converge() {
    if let Some(reached) = run::<Setup>("RAFT", 150) {
        assert!(reached.applied > 1000 && reached.led > 300, "the run has too little activity");
        assert!(reached.reads > 300 && reached.states > 25, "the run has too little activity");
        assert!(reached.changes > 50, "the run has too little activity");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let run = || {
        let mut world = World::<Setup>::new(5);
        (0..800).for_each(|_| world.step());
        (world.room.now, world.room.order().to_vec(), world.room.led())
    };
    assert_eq!(run(), run());
}
