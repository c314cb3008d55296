//! Tests of the engines, both with fixed seeds and by exploring every schedule. The checkers are
//! tested too: they must accept a correct engine, and find each flaw of a broken one.

mod fixed;
mod history;
mod quorums;

use broadcast::EngineKind;
use fixed::{Fixed, Flaw};
use protocol_sim::engines::{
    CoverageCounters, EngineAdapter, ExplorationBounds, ExploreResult, PaxosAdapter, RaftAdapter,
    RunParameters, SeedReport, TotemAdapter, ZabAdapter, explore_fn_for, measure_write_downtime,
    run_seed, run_with_adapter, run_with_adjusted_options, simulate,
};
use sim_kit::fault_schedule::ScheduledFault;
use sim_kit::partial_partition::PartialPartition;
use sim_kit::{Fault, SeedCampaign, minimize_and_describe};
use std::time::Duration;

fn campaign(flaw: Flaw, seeds: u64) -> (CoverageCounters, Vec<SeedReport>) {
    let campaign = SeedCampaign { from: 0, seeds, threads: 2, twice: 10, failures_max: 1 };
    campaign.run(|seed| run_with_adapter(seed, |membership, _| Fixed::of(membership, flaw)))
}

/// Runs the seeds `0..seeds`, none of which may fail. To check determinism, a seed runs a second
/// time if it is a multiple of the parameter `twice`.
fn passing<S: EngineAdapter>(seeds: u64, twice: u64) -> CoverageCounters {
    let campaign = SeedCampaign { from: 0, seeds, threads: 2, twice, failures_max: 1 };
    let (counters, failed) = campaign.run(run_seed::<S>);
    assert!(failed.is_empty(), "{}", minimize_and_describe(&failed[0], &simulate::<S>));
    counters
}

fn rule(flaw: Flaw) -> &'static str {
    let (_, failed) = campaign(flaw, 100);
    let report = failed.first().expect("the flaw is found");
    report.violation.as_ref().expect("it failed").rule
}

#[test]
fn every_engine_passes_some_seeds() {
    passing::<ZabAdapter>(10, 10);
    passing::<RaftAdapter>(10, 10);
    passing::<PaxosAdapter>(10, 10);
    passing::<TotemAdapter>(10, 10);
}

#[test]
#[ignore = "long"]
fn fixed_seeds_of_zab_pass() {
    let counters = passing::<ZabAdapter>(150, 50);
    assert!(
        counters.decided > 10_000 && counters.crashes > 1000 && counters.transfers > 100,
        "{counters}"
    );
    assert!(
        counters.changes > 30 && counters.wiped_voters > 50 && counters.foreign_members > 5,
        "{counters}"
    );
}

/// A leader starts a reconfiguration just after it was partitioned from the others. Then all
/// members restart, either immediately or after the partition has healed. The old leader may be
/// elected again.
#[test]
#[ignore = "long"]
fn a_reconfiguration_that_was_never_decided_stays_void() {
    use Fault::{IsolateLeader, MassRestart, Reconfigure};
    let campaign = SeedCampaign { from: 0, seeds: 400, threads: 2, twice: 0, failures_max: 1 };
    let (_, failed) = campaign.run(|seed| {
        run_with_adjusted_options::<ZabAdapter>(seed, |parameters, unit| {
            let restart = if seed % 4 == 0 { unit * 7 } else { parameters.sync_latency / 2 };
            let cycle = [
                (IsolateLeader, Duration::ZERO),
                (Reconfigure, Duration::ZERO),
                (MassRestart, restart),
            ];
            let all =
                (1..8).flat_map(|round| cycle.map(|(fault, at)| (fault, unit * 8 * round + at)));
            let scheduled_fault = |((fault, at), n)| ScheduledFault {
                at: base::Time::ZERO + at,
                fault,
                seed: seed * 32 + n,
            };
            parameters.scheduled_faults = all.zip(0..).map(scheduled_fault).collect();
            parameters.duration = unit * if parameters.setup.allows_reconfig { 64 } else { 0 };
            parameters.think_time = unit;
        })
    });
    assert!(failed.is_empty(), "seed {}: {:?}", failed[0].seed, failed[0].violation);
}

/// Runs seeds from 0, none of which may fail, until `count` shows that one has reached its case.
fn reach<S: EngineAdapter>(
    count: fn(&CoverageCounters) -> u64,
    plan: impl Fn(u64, &mut RunParameters, Duration),
) {
    let reaches = |seed: &u64| {
        let report = run_with_adjusted_options::<S>(*seed, |it, unit| plan(*seed, it, unit));
        assert_eq!(report.violation, None, "{report}");
        count(&report.counts) > 0
    };
    println!("seed {}", (0..1000).find(reaches).expect("a run reaches the case"));
}

/// Makes `fault` the only fault, `times` in a row. The faults end right after the last one.
fn repeat(
    parameters: &mut RunParameters,
    seed: u64,
    (fault, times): (Fault, u32),
    every: Duration,
) {
    let strike = |n| ScheduledFault {
        at: base::Time::ZERO + every * n,
        fault,
        seed: seed * 16 + u64::from(n),
    };
    parameters.scheduled_faults = (1..=times).map(strike).collect();
    parameters.duration = every * times + Duration::from_millis(1);
}

/// A founder may be wiped only if the others are a quorum. Those that have not started are not.
#[test]
fn members_that_never_started_have_no_vote() {
    reach::<RaftAdapter>(
        |counts| counts.spared_founders,
        |seed, parameters, unit| repeat(parameters, seed, (Fault::Wipe, 8), unit / 2),
    );
}

/// An observer gets an old copy. If it becomes a voter, it abstains, so the healed quorum must not
/// depend on it.
#[test]
fn an_observer_on_an_old_copy_is_no_part_of_the_healed_quorum() {
    reach::<RaftAdapter>(
        |counts| counts.old_copies_at_healing,
        |seed, parameters, unit| {
            repeat(parameters, seed, (Fault::OldCopy, 8), unit * 4);
            parameters.think_time = unit;
            parameters.heals_quorum_only = true;
        },
    );
}

/// All members have the same state while they form a ring without a partitioned member.
#[test]
fn a_ring_that_is_forming_has_not_converged() {
    reach::<TotemAdapter>(
        |counts| counts.forming_rings,
        |seed, parameters, unit| {
            repeat(parameters, seed, (Fault::LinkReset, 1), unit * 6);
            parameters.think_time = unit;
            parameters.heals_quorum_only = true;
        },
    );
}

/// The leader needs a voter that lacks many entries, and can commit nothing until it has them.
#[test]
#[ignore = "long"]
fn a_voter_that_catches_up_slowly_counts_as_progress() {
    reach::<RaftAdapter>(
        |counts| counts.catch_ups_without_commit,
        |_, parameters, _| parameters.heals_quorum_only = true,
    );
}

#[test]
#[ignore = "long"]
fn fixed_seeds_of_raft_pass() {
    let counters = passing::<RaftAdapter>(400, 50);
    assert!(
        counters.decided > 10_000 && counters.crashes > 1000 && counters.transfers > 100,
        "{counters}"
    );
    assert!(
        counters.changes > 50 && counters.reads > 1000 && counters.wiped_voters > 50,
        "{counters}"
    );
    assert!(
        counters.readmitted > 5 && counters.restored_copies > 0 && counters.foreign_members > 5,
        "{counters}"
    );
    assert!(counters.test_copies > 5, "{counters}");
}

#[test]
#[ignore = "long"]
fn fixed_seeds_of_totem_pass() {
    let counters = passing::<TotemAdapter>(40, 20);
    assert!(
        counters.decided > 3000 && counters.crashes > 200 && counters.transfers > 20,
        "{counters}"
    );
    assert!(counters.reads > 300 && counters.wiped_voters > 5, "{counters}");
    assert!(
        counters.readmitted > 5 && counters.restored_copies > 0 && counters.foreign_members > 5,
        "{counters}"
    );
    assert!(counters.test_copies > 5, "{counters}");
}

#[test]
#[ignore = "slow"]
fn a_thousand_seeds_of_raft_pass() {
    passing::<RaftAdapter>(1000, 0);
}

/// The only voter has logged the addition of a second one, and sends it 800 entries one by one.
#[test]
fn a_new_voter_that_catches_up_slowly_counts_as_progress() {
    let report = run_with_adapter(1941, RaftAdapter::draw_with_leader_churn);
    assert!(report.violation.is_none(), "{report}");
    assert!(report.counts.catch_ups_without_commit > 100, "{}", report.counts);
}

#[test]
#[ignore = "slow"]
fn raft_with_one_entry_in_flight_passes() {
    let campaign = SeedCampaign { from: 0, seeds: 2000, threads: 2, twice: 0, failures_max: 1 };
    let (_, failed) =
        campaign.run(|seed| run_with_adapter(seed, RaftAdapter::draw_with_leader_churn));
    assert!(failed.is_empty(), "seed {}: {:?}", failed[0].seed, failed[0].violation);
}

#[test]
fn correct_engine_passes() {
    let (counters, failed) = campaign(Flaw::None, 60);
    if let Some(report) = failed.first() {
        panic!("{report}");
    }
    println!("{counters}");
    assert!(
        counters.decided > 1000 && counters.crashes > 100 && counters.reads > 100,
        "{counters}"
    );
    assert!(counters.transfers > 0 && counters.checkpoints > 0, "{counters}");
}

#[test]
fn early_acknowledgement_is_found() {
    assert_eq!(rule(Flaw::AcknowledgesEarly), "acknowledged entries are durable");
    assert_eq!(rule(Flaw::AcknowledgesEarlyUnseen), "decided entries are durable on a quorum");
    assert_eq!(rule(Flaw::DecidesAlone), "decided entries are durable on a quorum");
}

#[test]
fn a_wrong_order_is_found() {
    for flaw in [Flaw::SwapsEntries, Flaw::SkipsAnEntry] {
        let rule = rule(flaw);
        let expected = ["the entry at a position never changes", "positions are consecutive"];
        assert!(expected.contains(&rule), "{rule}");
    }
    assert_eq!(rule(Flaw::ForgetsItsPeriod), "the entry at a position never changes");
    assert_eq!(rule(Flaw::DeliversTwice), "the delivered sequence never shrinks");
}

#[test]
fn wrong_outputs_for_the_service_are_found() {
    assert_eq!(rule(Flaw::ReadsStale), "a read sees all previously decided entries");
    assert_eq!(rule(Flaw::AnswersTwice), "a proposal has one outcome");
    assert_eq!(rule(Flaw::SpeaksAfterFailure), "a member with a failed disk is silent");
    assert_eq!(rule(Flaw::ServesUndecided), "decided entries are durable on a quorum");
}

#[test]
fn an_ensemble_that_never_converges_or_is_never_quiet_is_found() {
    assert_eq!(rule(Flaw::NeverDialsAgain), "a healed quorum makes progress");
    assert_eq!(rule(Flaw::IsLoud), "an idle ensemble sends few messages");
}

fn explored(bounds: ExplorationBounds, engine: EngineKind) -> ExploreResult {
    let result = explore_fn_for(engine).expect("the engine can be explored")(&bounds);
    if let Some((violation, steps)) = &result.violation {
        panic!("{}\n{violation}", steps.join("\n"));
    }
    println!("{bounds}: {result}");
    assert!(result.finished && result.ends > 0, "{result}");
    result
}

#[test]
#[ignore = "slow"]
fn every_schedule_of_a_proposal_and_a_crash_converges() {
    let result = explored(ExplorationBounds::default(), EngineKind::Zab);
    assert!(result.states > 10_000 && result.depth > 14, "{result}");
    assert_eq!((result.decided, result.periods), (1, 2));
}

#[test]
fn every_schedule_of_a_cold_start_converges() {
    let bounds =
        ExplorationBounds { cold: true, proposals: 0, crashes: 0, ..ExplorationBounds::default() };
    let result = explored(bounds, EngineKind::Zab);
    assert!(result.states > 100 && result.periods == 1, "{result}");
}

#[test]
#[ignore = "slow"]
fn every_schedule_with_a_broken_connection_converges() {
    let bounds = ExplorationBounds { crashes: 0, breaks: 1, ..ExplorationBounds::default() };
    let result = explored(bounds, EngineKind::Zab);
    assert_eq!(result.decided, 1);
}

#[test]
#[ignore = "slow"]
fn every_schedule_of_raft_with_a_crash_converges() {
    let result = explored(ExplorationBounds::default(), EngineKind::Raft);
    assert!(result.states > 5_000 && result.depth > 14, "{result}");
    assert_eq!((result.decided, result.periods), (1, 2));
}

#[test]
#[ignore = "slow"]
fn every_schedule_of_raft_with_a_broken_connection_converges() {
    let bounds =
        ExplorationBounds { proposals: 2, crashes: 0, breaks: 1, ..ExplorationBounds::default() };
    let result = explored(bounds, EngineKind::Raft);
    assert!(result.states > 10_000, "{result}");
    assert_eq!(result.decided, 2);
}

#[test]
fn every_schedule_of_a_cold_start_of_raft_converges() {
    let bounds =
        ExplorationBounds { members: 2, cold: true, crashes: 0, ..ExplorationBounds::default() };
    let result = explored(bounds, EngineKind::Raft);
    assert!(result.states > 100 && result.periods == 1, "{result}");
}

#[test]
#[ignore = "long"]
fn fixed_seeds_of_paxos_pass() {
    let counters = passing::<PaxosAdapter>(150, 50);
    assert!(
        counters.decided > 10_000 && counters.crashes > 1000 && counters.transfers > 100,
        "{counters}"
    );
    assert!(
        counters.changes > 50 && counters.reads > 1000 && counters.wiped_voters > 50,
        "{counters}"
    );
    assert!(
        counters.readmitted > 5 && counters.restored_copies > 0 && counters.foreign_members > 5,
        "{counters}"
    );
    assert!(counters.test_copies > 5, "{counters}");
}

/// Under partial connectivity, Paxos makes progress as long as some member reaches a quorum. The
/// other engines stall under some kinds of partition, as `docs/protocols/engines.md` explains to
/// operators.
#[test]
fn paxos_stays_available_under_partial_connectivity() {
    for partition in PartialPartition::ALL {
        let stopped = measure_write_downtime(EngineKind::Paxos, 0, partition);
        assert!(stopped < Duration::from_secs(3), "{partition:?}: {stopped:?}");
    }
    let all_the_time = PartialPartition::LASTS - Duration::from_secs(1);
    assert!(
        measure_write_downtime(EngineKind::Raft, 0, PartialPartition::Constrained) > all_the_time
    );
    assert!(
        measure_write_downtime(EngineKind::Zab, 0, PartialPartition::QuorumLoss) > all_the_time
    );
}
