//! Tests of ensembles of complete servers.

mod ring;
mod sequencer;

use crate::campaign;
use broadcast::{EngineKind, LogFormat};
use sim::{
    Coverage, Fault, Options, Report, TestEngine, ensemble_options, ensemble_options_for, run,
};
use sim_kit::{Command, ProcessState, RunContext, Simulation, Trace, Violation};
use std::time::Duration;

/// The options of an ensemble over a test engine, limited to the faults that the engine handles.
fn over_test_engine(engine: TestEngine, seed: u64) -> Options {
    let mut options = ensemble_options(seed);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.engine = sim::Engine::Other(engine);
        // The first voter assigns all positions, so it must be healed.
        (ensemble.reconfig, ensemble.heals_only_quorum) = (false, false);
        if engine.store == LogFormat::Journal {
            // Only an observer that uses ZooKeeper's transaction log can run without a disk.
            ensemble.has_logless_observers = false;
        }
        ensemble.joiners.clear();
        // The engines also cannot recover from disk errors.
        let beyond = [Fault::Reconfigure, Fault::SyncError, Fault::WriteError, Fault::DiskFull];
        ensemble.scheduled_faults.retain(|strike| !beyond.contains(&strike.fault));
    }
    options
}

#[test]
#[ignore = "long"]
fn raft_ensembles_converge_and_cover_rare_cases() {
    let coverage = campaign(0..120, 20, |seed| ensemble_options_for(EngineKind::Raft, seed));
    let judged = &coverage.checked;
    for (count, least) in [
        (coverage.elections, 150),
        (coverage.leaders, 150),
        (coverage.snaps, 100),
        (coverage.renewals, 300),
        (coverage.snapshots, 300),
        (coverage.applied_before_sync, 1000),
        (coverage.snapshot_waits_for_log, 5),
        (coverage.disk_failures, 20),
        (judged.commits, 10_000),
        (judged.reconfigured, 10),
        (judged.expired, 50),
    ] {
        assert!(count >= least, "{count}, expected at least {least}: {coverage}");
    }
}

/// Members serve clients on an engine that is unknown to the product.
#[test]
#[ignore = "long"]
fn service_runs_on_a_custom_engine() {
    let coverage = campaign(0..60, 10, |seed| over_test_engine(sequencer::SEQUENCER, seed));
    assert!(coverage.checked.commits > 1000, "{coverage}");
}

/// Every member proposes the requests of its own clients, and all must compute the same
/// transactions.
#[test]
#[ignore = "long"]
fn members_without_a_primary_compute_the_same_transactions() {
    let coverage = campaign(0..60, 10, |seed| over_test_engine(ring::RING, seed));
    for (count, least) in [
        (coverage.checked.commits, 5_000),
        (coverage.checked.expired, 10),
        (coverage.renewals, 50),
        (coverage.snapshots, 50),
        (coverage.linearizable_reads, 500),
        (coverage.upgrades, 5),
    ] {
        assert!(count >= least, "{count} of {least}: {coverage}");
    }
}

#[test]
fn some_ensembles_converge() {
    campaign(130..150, 20, ensemble_options);
}

#[test]
fn some_ensembles_of_the_other_engines_converge() {
    for engine in [EngineKind::Raft, EngineKind::Paxos, EngineKind::Totem] {
        campaign(0..6, 20, |seed| ensemble_options_for(engine, seed));
    }
}

#[test]
#[ignore = "long"]
fn more_ensembles_converge_and_cover_rare_cases() {
    let coverage = campaign(0..180, 20, ensemble_options);
    for fault in sim::faults::ENSEMBLE_FAULTS {
        let is_met = coverage.faults.get(&fault).is_some_and(|times| *times >= 5);
        assert!(is_met, "{fault:?} hardly happened: {coverage}");
    }
    let judged = &coverage.checked;
    for (count, least) in [
        (coverage.elections, 1000),
        (coverage.epochs, 300),
        (coverage.diffs, 500),
        (coverage.truncs, 5),
        (coverage.begun_in_memory, 5),
        (coverage.snaps, 100),
        (coverage.reloads, 5),
        (coverage.log_reads, 100),
        (coverage.applied_before_sync, 1000),
        (coverage.snapshot_waits_for_log, 30),
        (coverage.renewals, 500),
        (coverage.snapshots, 500),
        (coverage.disk_failures, 30),
        (coverage.linearizable_reads, 5_000),
        (coverage.read_only_sessions, 50),
        (coverage.upgrades, 50),
        (coverage.abandoned, 30),
        (judged.local_writes, 3_000),
        (judged.answered_outside, 200),
        (judged.commits, 20_000),
        (judged.events.into_iter().min().unwrap_or(0), 300),
        (judged.missed_events, 300),
        (judged.expired, 100),
        (judged.unknown_done, 100),
    ] {
        assert!(count >= least, "{count}, expected at least {least}: {coverage}");
    }
}

/// Runs the ensemble that a seed draws, but without faults and with long timeouts. The timeouts
/// ensure that no session expires while its client waits between two requests.
fn calm(seed: u64) -> Report {
    let mut options = ensemble_options(seed);
    (options.duration, options.tick) = (Duration::from_secs(3), Duration::from_secs(1));
    if let Some(ensemble) = &mut options.ensemble {
        (ensemble.scheduled_faults, ensemble.heals_only_quorum) = (Vec::new(), false);
    }
    run(seed, options)
}

#[test]
fn ensemble_without_faults_elects_once_and_keeps_sessions() {
    for seed in 0..10 {
        let report = calm(seed);
        assert_eq!(report.violation, None, "{report}");
        assert_eq!(report.counts.epochs, 1, "{report}");
        let Coverage { abandoned, checked, .. } = &report.counts;
        assert!(checked.expired <= *abandoned, "{report}");
        assert!(checked.unknown_done == 0 || *abandoned > 0, "{report}");
    }
}

#[test]
fn tracing_does_not_change_a_run() {
    for seed in [1, 8] {
        let [first, second] = [0, 100].map(|lines| {
            sim::simulate(
                RunContext::with_trace(seed, None, Trace::keeping_last(lines)),
                ensemble_options(seed),
            )
        });
        assert_eq!((first.hash, first.at), (second.hash, second.at), "seed {seed}");
        assert_eq!((first.lines.len(), second.lines.len()), (0, 100));
    }
}

/// Omitting some planned faults does not change the remaining ones.
#[test]
fn planned_faults_can_be_omitted_individually() {
    let options: Options = ensemble_options(5);
    let all = options.scheduled_faults().len();
    assert!(all > 3, "{options}");
    let last = options.scheduled_faults()[all - 1];
    let report =
        sim::simulate(RunContext::with_trace(5, Some(vec![all - 1]), Trace::default()), options);
    assert_eq!(report.faults, [(all - 1, last.at, last.fault)]);
    assert_eq!(report.violation, None);
}

#[test]
fn a_caller_can_kill_the_leader_and_start_it_again() -> Result<(), Violation> {
    let has_three =
        |seed: &u64| ensemble_options(*seed).ensemble.is_some_and(|it| it.setup.voters.len() == 3);
    let seed = (0..20).find(has_three).unwrap();
    let (mut world, lasts) =
        (sim::manual_simulation(seed, ensemble_options(seed)), std::time::Duration::from_secs(15));
    world.run_for(lasts)?;
    let member = world.leader().unwrap();
    assert!(world.apply(Command::Inject { fault: Fault::Kill, member, lasts, seed })?);
    world.run_for(lasts)?;
    assert_eq!(world.member_state(member).process, ProcessState::Down);
    assert!(world.leader().is_some_and(|leader| leader != member));
    world.apply(Command::Start { member })?;
    world.run_for(lasts)?;
    assert!(world.member_state(member).state.serves);
    Ok(())
}

#[test]
#[ignore = "long"]
fn paxos_ensembles_converge_and_cover_rare_cases() {
    let coverage = campaign(0..60, 20, |seed| ensemble_options_for(EngineKind::Paxos, seed));
    let judged = &coverage.checked;
    for (count, least) in [
        (coverage.leaders, 150),
        (coverage.snaps, 100),
        (coverage.renewals, 300),
        (coverage.snapshots, 300),
        (coverage.disk_failures, 20),
        (judged.commits, 10_000),
        (judged.reconfigured, 10),
    ] {
        assert!(count >= least, "{count} of {least}: {coverage}");
    }
}

#[test]
#[ignore = "long"]
fn totem_ensembles_converge_and_cover_rare_cases() {
    let coverage = campaign(0..60, 20, |seed| ensemble_options_for(EngineKind::Totem, seed));
    let judged = &coverage.checked;
    for (count, least) in [
        (coverage.datagrams, 10_000),
        (coverage.leaders, 150),
        (coverage.renewals, 200),
        (coverage.snapshots, 300),
        (coverage.disk_failures, 20),
        (judged.commits, 10_000),
        (judged.reconfigured, 10),
    ] {
        assert!(count >= least, "{count} of {least}: {coverage}");
    }
}

#[test]
#[ignore = "long"]
fn members_restart_right_after_a_state_transfer() {
    for engine in [EngineKind::Totem, EngineKind::Raft, EngineKind::Paxos, EngineKind::Zab] {
        let options =
            |seed| Options { crashes_after_transfers: true, ..ensemble_options_for(engine, seed) };
        let coverage = campaign(0..300, 20, options);
        assert!(coverage.snapshots_installed > 100, "{engine:?}: {coverage}");
    }
}
