//! Runs by seed.

use protocol_sim::gossip::run_seed;

/// More seeds: `cargo run --release -p protocol-sim -- --seeds 1000`.
#[test]
fn clusters_survive_faults() {
    for seed in 0..40 {
        let report = run_seed(seed, &mut |_, _| {});
        assert_eq!(report.breach, None, "seed {seed}");
    }
}

#[test]
fn a_seed_gives_the_same_run() {
    let run = || run_seed(3, &mut |_, _| {}).hash;
    assert_eq!(run(), run());
}
