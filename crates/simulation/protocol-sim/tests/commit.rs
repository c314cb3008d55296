//! Tests of transactions with faults, for each commit protocol.

mod sagas;
mod scenarios;
mod textbook;

use atomic_commit::{Input, Outcome, ParticipantStage, Protocol};
use protocol_sim::commit::{
    COORDINATOR, CommitSimulation, Coverage, SimulatedProtocol, describe_worst_cases,
    run_applications, run_seed, trace_worst_cases,
};
use sim_kit::{RunContext, SeedCampaign};
use std::time::Duration;

const ALL: [Protocol; 3] = [Protocol::TwoPhase, Protocol::ThreePhase, Protocol::Replicated];

#[test]
fn unanimous_yes_commits_everywhere() {
    for protocol in ALL {
        let mut simulation = CommitSimulation::new(protocol, 3, 1);
        simulation.feed_input(COORDINATOR, Input::Begin);
        simulation.run(Duration::from_millis(40));
        assert_eq!(simulation.reported_outcome(), Some(Outcome::Commit), "{protocol:?}");
        assert!(simulation.have_all_finished() && simulation.violation.is_none(), "{protocol:?}");
    }
}

#[test]
fn one_no_vote_aborts_everywhere() {
    for protocol in ALL {
        let mut simulation = CommitSimulation::new(protocol, 3, 1);
        let unable = simulation.participants()[1];
        simulation.feed_input(unable, Input::GiveUp);
        simulation.feed_input(COORDINATOR, Input::Begin);
        simulation.run(Duration::from_secs(1));
        assert_eq!(simulation.reported_outcome(), Some(Outcome::Abort), "{protocol:?}");
        assert!(simulation.have_all_finished() && simulation.violation.is_none(), "{protocol:?}");
    }
}

const FLEETS: u64 = 5_000;

fn campaign(seeds: u64) -> SeedCampaign {
    SeedCampaign { from: 0, seeds, threads: 2, twice: 20, failures_max: 3 }
}

#[test]
fn random_faults_violate_no_invariant() {
    for protocol in ALL {
        let run = |seed| run_seed(protocol, false, RunContext::new(seed));
        let (coverage, failed) = campaign(1_000).run(run);
        let breaches: Vec<_> =
            failed.iter().map(|report| (report.seed, &report.violation)).collect();
        assert!(breaches.is_empty(), "{protocol:?}: {breaches:?}");
        let Coverage { commits, aborts, coordinators_lost, crashes, cuts, .. } = coverage;
        assert!(commits.min(aborts).min(coordinators_lost).min(crashes) > 100, "{coverage:?}");
        assert_eq!(cuts > 100, protocol != Protocol::ThreePhase, "{coverage:?}");
    }
}

#[test]
fn processes_that_share_databases_lose_no_money() {
    let (coverage, failed) = campaign(FLEETS).run(|seed| run_applications(RunContext::new(seed)));
    let breaches: Vec<_> = failed.iter().map(|report| (report.seed, &report.violation)).collect();
    assert!(breaches.is_empty(), "{breaches:?}");
    let Coverage { commits, aborts, coordinators_lost, crashes, pauses, unknown, .. } = coverage;
    let all = [commits, aborts, coordinators_lost, crashes, pauses, unknown];
    assert!(all.into_iter().all(|count| count > 30), "{coverage:?}");
}

#[test]
fn checker_detects_three_phase_commit_split_by_partitions() {
    let run = |seed| run_seed(Protocol::ThreePhase, true, RunContext::new(seed));
    let (_, failed) = campaign(3_000).run(run);
    let breach = failed.first().and_then(|report| report.violation.as_ref());
    assert!(breach.is_some_and(|breach| breach.rule == "AC1"), "{breach:?}");
}

#[test]
fn only_two_phase_commit_blocks_without_its_coordinator() {
    for (protocol, ends) in ALL.into_iter().zip([false, true, true]) {
        let mut simulation = CommitSimulation::new(protocol, 3, 1);
        simulation.feed_input(COORDINATOR, Input::Begin);
        let all = simulation.participants().to_vec();
        let are_in_doubt = |simulation: &CommitSimulation| {
            all.iter().all(|id| {
                matches!(simulation.participant_stage(*id), Some(ParticipantStage::Prepared))
            })
        };
        let soon = simulation.now + Duration::from_secs(1);
        while !are_in_doubt(&simulation) && simulation.step(soon) {}
        simulation.crash(COORDINATOR);
        simulation.run(Duration::from_secs(60));
        assert_eq!(simulation.have_all_finished(), ends, "{protocol:?}");
        simulation.restart(COORDINATOR);
        simulation.run(Duration::from_secs(1));
        assert!(simulation.have_all_finished() && simulation.violation.is_none(), "{protocol:?}");
    }
}

#[test]
fn documented_traces_match_the_simulation() {
    let manual = include_str!("../../../../docs/protocols/atomic-commit.md");
    let told = ALL.map(describe_worst_cases).join("\n")
        + &describe_worst_cases(SimulatedProtocol::Textbook);
    let times =
        manual.lines().filter(|line| line.starts_with("     ") && line.contains("database"));
    let times: Vec<&str> = times.collect();
    assert!(times.len() > 9, "{times:?}");
    for line in times {
        assert!(told.lines().any(|told| told == line), "the simulation no longer prints: {line}");
    }
}

#[test]
fn worst_cases_end_as_documented() {
    for (protocol, expected) in [
        (Protocol::TwoPhase.into(), ["is blocked", "is blocked"]),
        (Protocol::ThreePhase.into(), ["databases agree", "is split"]),
        (Protocol::Replicated.into(), ["databases agree", "databases agree"]),
        (SimulatedProtocol::Textbook, ["databases agree", "is split"]),
    ] {
        let text = describe_worst_cases(protocol);
        let ends: Vec<&str> =
            text.split("\n\n").filter(|part| part.starts_with("After ")).collect();
        assert_eq!(ends.len(), expected.len(), "{text}");
        for (end, verdict) in ends.iter().zip(expected) {
            assert!(end.contains(verdict), "{protocol}: {end}");
        }
    }
}

#[test]
fn all_votes_are_listed_before_the_coordinator_crashes() {
    for protocol in ALL.map(Into::into).into_iter().chain([SimulatedProtocol::Textbook]) {
        let text = describe_worst_cases(protocol);
        let (before, _) = text.split_once("coordinator crashes\n").unwrap();
        assert_eq!(before.matches("-> coordinator: yes").count(), 3, "{text}");
    }
}

#[test]
fn only_the_trace_of_the_worst_cases_has_the_raw_events() {
    for protocol in ALL {
        let text = describe_worst_cases(protocol);
        assert!(!text.contains('#') && text.lines().count() < 80, "{text}");
        let trace = trace_worst_cases(protocol.into());
        assert!(trace.contains("coordinator sends #1 to database 1: PREPARE"), "{trace}");
    }
}
