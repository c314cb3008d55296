//! Seeded runs of whole agents.

use protocol_sim::agents::{Coverage, SeedReport, simulate, simulate_servers};
use sim_kit::{CoverageCounters, RunContext, Trace, minimize_and_describe, seeds};

fn run(range: std::ops::Range<u64>, simulate: fn(RunContext) -> SeedReport) -> Coverage {
    let mut all = Coverage::default();
    seeds::for_each(range, |seed| {
        let report = simulate(RunContext::new(seed));
        assert!(report.violation.is_none(), "{}", minimize_and_describe(&report, &simulate));
        all.add(&report.counts);
    });
    all
}

#[test]
fn some_seeds_pass() {
    run(0..4, simulate);
}

/// More seeds: `quorate sim agents`.
#[test]
#[ignore = "long"]
fn agents_survive_faults() {
    let all = run(0..24, simulate);
    let Coverage { restarts, guarded, external, ended, inherited, .. } = all;
    assert!(inherited > 1000, "{all}");
    assert!(all.without_catalog > 1000 && all.without_quorum > 500, "{all}");
    assert!(all.woken > 10_000 && all.server_changes > 200, "{all}");
    assert!(restarts > 50 && guarded > 50 && external > 300 && ended > 100, "{all}");
}

#[test]
fn servers_come_and_go() {
    let all = run(seeds::from_env("SERVERS", 200), simulate_servers);
    assert!(all.dead_voters > 50 && all.rejoins > 50, "{all}");
    assert!(all.withdrawals > 20 && all.write_crashes > 100, "{all}");
}

#[test]
fn a_seed_gives_the_same_run_with_a_trace() {
    let [plain, traced] =
        [0, 5].map(|lines| simulate(RunContext::with_trace(1, None, Trace::keeping_last(lines))));
    assert_eq!((traced.hash, traced.lines.len()), (plain.hash, 5));
}
