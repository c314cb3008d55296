//! Tests of a standalone server.

use sim::{Options, Reached, options, run};
use sim_kit::Counts;

/// Runs seeds, none of which may fail.
fn seeds(range: std::ops::Range<u64>) -> Reached {
    let mut sum = Reached::default();
    for seed in range {
        let report = run(seed, options(seed));
        assert!(report.violation.is_none(), "{report}");
        sum.add(&report.counts);
    }
    sum
}

#[test]
fn some_seeds_converge() {
    seeds(0..20);
}

#[test]
#[ignore = "long"]
fn fixed_seeds_converge_and_cover_rare_cases() {
    let reached = seeds(0..150);
    for fault in sim::faults::STANDALONE {
        let is_met = reached.faults.get(&fault).is_some_and(|times| *times >= 10);
        assert!(is_met, "{fault:?} hardly happened: {reached:#?}");
    }
    // Torn tails are rare in random runs, so a scenario tests them separately.
    let Reached { judged, .. } = &reached;
    for (count, least) in [
        (reached.power_losses, 200),
        (reached.kills, 50),
        (reached.disk_failures, 50),
        (reached.snapshots, 300),
        (reached.snapshot_steps_with_writes, 300),
        (reached.purged, 100),
        (reached.renewals, 300),
        (reached.refusals, 50),
        (judged.failed_multis, 300),
        (judged.multis - judged.failed_multis, 100),
        (judged.sequential, 300),
        (judged.events.into_iter().min().unwrap_or(0), 300),
        (judged.missed_events, 100),
        (judged.expired, 50),
        (judged.reaped, 50),
        (judged.unknown_done, 50),
    ] {
        assert!(count >= least, "{count}, expected at least {least}: {reached:#?}");
    }
}

#[test]
#[ignore = "long"]
fn more_fixed_seeds_converge() {
    seeds(150..300);
}

#[test]
fn same_seed_gives_identical_run() {
    for seed in [3, 32, 77, 191] {
        let [first, second] = [(); 2].map(|()| run(seed, options(seed)));
        assert_eq!((first.hash, first.at), (second.hash, second.at), "seed {seed}");
        assert_eq!(first.counts, second.counts, "seed {seed}");
    }
}

#[test]
fn run_without_faults_converges_and_loses_no_connection() {
    for seed in 0..10 {
        // With shorter timeouts a session could expire while its client waits between two requests.
        let tick = std::time::Duration::from_secs(1);
        let options = Options { faults: Vec::new(), tick, ..options(seed) };
        let report = run(seed, options);
        assert_eq!((&report.violation, &report.counts.refusal), (&None, &None), "{report}");
        assert_eq!((report.counts.starts, report.counts.renewals), (1, 0), "{report}");
        assert_eq!(report.counts.judged.unknown_done, 0);
    }
}
