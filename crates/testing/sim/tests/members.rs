//! Tests of ensembles of complete servers.

mod ring;
mod sequencer;

use crate::campaign;
use broadcast::{EngineKind, Store};
use sim::{Fault, Options, OtherEngine, Reached, Report, members, members_over, run};
use sim_kit::{Command, Process, Run, Simulation, Trace, Violation};
use std::time::Duration;

/// The options of an ensemble over a test engine, limited to the faults that the engine handles.
fn over_test_engine(engine: OtherEngine, seed: u64) -> Options {
    let mut options = members(seed);
    if let Some(ensemble) = &mut options.ensemble {
        ensemble.engine = sim::Engine::Other(engine);
        // The first voter assigns all positions, so it must be healed.
        (ensemble.reconfig, ensemble.core_only) = (false, false);
        if engine.store == Store::Journal {
            // Only an observer that uses ZooKeeper's transaction log can run without a disk.
            ensemble.observers_forget = false;
        }
        ensemble.joiners.clear();
        // The engines also cannot recover from disk errors.
        let beyond = [Fault::Reconfigure, Fault::SyncError, Fault::WriteError, Fault::DiskFull];
        ensemble.strikes.retain(|strike| !beyond.contains(&strike.fault));
    }
    options
}

#[test]
#[ignore = "long"]
fn raft_ensembles_converge_and_cover_rare_cases() {
    let reached = campaign(0..60, 20, |seed| members_over(EngineKind::Raft, seed));
    let judged = &reached.judged;
    for (count, least) in [
        (reached.elections, 150),
        (reached.leaders, 150),
        (reached.snaps, 100),
        (reached.renewals, 300),
        (reached.snapshots, 300),
        (reached.applied_before_sync, 1000),
        (reached.snapshot_waits_for_log, 5),
        (reached.disk_failures, 20),
        (judged.commits, 10_000),
        (judged.reconfigured, 10),
        (judged.expired, 50),
    ] {
        assert!(count >= least, "{count}, expected at least {least}: {reached}");
    }
}

/// Members serve clients on an engine that is unknown to the product.
#[test]
#[ignore = "long"]
fn service_runs_on_a_custom_engine() {
    let reached = campaign(0..60, 10, |seed| over_test_engine(sequencer::SEQUENCER, seed));
    assert!(reached.judged.commits > 1000, "{reached}");
}

/// Every member proposes the requests of its own clients, and all must compute the same
/// transactions.
#[test]
#[ignore = "long"]
fn members_without_a_primary_compute_the_same_transactions() {
    let reached = campaign(0..60, 10, |seed| over_test_engine(ring::RING, seed));
    for (count, least) in [
        (reached.judged.commits, 5_000),
        (reached.judged.expired, 10),
        (reached.renewals, 50),
        (reached.snapshots, 50),
        (reached.linearizable_reads, 500),
        (reached.upgrades, 5),
    ] {
        assert!(count >= least, "{count} of {least}: {reached}");
    }
}

#[test]
fn some_ensembles_converge() {
    campaign(130..150, 20, members);
}

#[test]
fn some_ensembles_of_the_other_engines_converge() {
    for engine in [EngineKind::Raft, EngineKind::Paxos, EngineKind::Totem] {
        campaign(0..6, 20, |seed| members_over(engine, seed));
    }
}

#[test]
#[ignore = "long"]
fn more_ensembles_converge_and_cover_rare_cases() {
    let reached = campaign(0..130, 20, members);
    for fault in sim::faults::ENSEMBLE {
        let is_met = reached.faults.get(&fault).is_some_and(|times| *times >= 5);
        assert!(is_met, "{fault:?} hardly happened: {reached}");
    }
    let judged = &reached.judged;
    for (count, least) in [
        (reached.elections, 1000),
        (reached.epochs, 300),
        (reached.diffs, 500),
        (reached.truncs, 5),
        (reached.begun_in_memory, 5),
        (reached.snaps, 100),
        (reached.reloads, 5),
        (reached.log_reads, 100),
        (reached.applied_before_sync, 1000),
        (reached.snapshot_waits_for_log, 30),
        (reached.renewals, 500),
        (reached.snapshots, 500),
        (reached.disk_failures, 30),
        (reached.linearizable_reads, 5_000),
        (reached.read_only_sessions, 50),
        (reached.upgrades, 50),
        (reached.abandoned, 30),
        (judged.local_writes, 3_000),
        (judged.answered_outside, 200),
        (judged.commits, 20_000),
        (judged.events.into_iter().min().unwrap_or(0), 300),
        (judged.missed_events, 300),
        (judged.expired, 100),
        (judged.unknown_done, 100),
    ] {
        assert!(count >= least, "{count}, expected at least {least}: {reached}");
    }
}

/// Runs the ensemble that a seed draws, but without faults and with long timeouts. The timeouts
/// ensure that no session expires while its client waits between two requests.
fn calm(seed: u64) -> Report {
    let mut options = members(seed);
    (options.duration, options.tick) = (Duration::from_secs(3), Duration::from_secs(1));
    if let Some(ensemble) = &mut options.ensemble {
        (ensemble.strikes, ensemble.core_only) = (Vec::new(), false);
    }
    run(seed, options)
}

#[test]
fn ensemble_without_faults_elects_once_and_keeps_sessions() {
    for seed in 0..10 {
        let report = calm(seed);
        assert_eq!(report.violation, None, "{report}");
        assert_eq!(report.counts.epochs, 1, "{report}");
        let Reached { abandoned, judged, .. } = &report.counts;
        assert!(judged.expired <= *abandoned, "{report}");
        assert!(judged.unknown_done == 0 || *abandoned > 0, "{report}");
    }
}

#[test]
fn tracing_does_not_change_a_run() {
    for seed in [1, 8] {
        let [first, second] = [0, 100]
            .map(|lines| sim::simulate(Run::with(seed, None, Trace::last(lines)), members(seed)));
        assert_eq!((first.hash, first.at), (second.hash, second.at), "seed {seed}");
        assert_eq!((first.lines.len(), second.lines.len()), (0, 100));
    }
}

/// Omitting some planned faults does not change the remaining ones.
#[test]
fn planned_faults_can_be_omitted_individually() {
    let options: Options = members(5);
    let all = options.strikes().len();
    assert!(all > 3, "{options}");
    let last = options.strikes()[all - 1];
    let report = sim::simulate(Run::with(5, Some(vec![all - 1]), Trace::default()), options);
    assert_eq!(report.faults, [(all - 1, last.at, last.fault)]);
    assert_eq!(report.violation, None);
}

#[test]
fn a_caller_can_kill_the_leader_and_start_it_again() -> Result<(), Violation> {
    let has_three =
        |seed: &u64| members(*seed).ensemble.is_some_and(|it| it.setup.voters.len() == 3);
    let seed = (0..20).find(has_three).unwrap();
    let (mut world, lasts) = (sim::manual(seed, members(seed)), std::time::Duration::from_secs(15));
    world.run_for(lasts)?;
    let member = world.leader().unwrap();
    assert!(world.apply(Command::Inject { fault: Fault::Kill, member, lasts, seed })?);
    world.run_for(lasts)?;
    assert_eq!(world.member_state(member).process, Process::Down);
    assert!(world.leader().is_some_and(|leader| leader != member));
    world.apply(Command::Start { member })?;
    world.run_for(lasts)?;
    assert!(world.member_state(member).state.serves);
    Ok(())
}

#[test]
#[ignore = "long"]
fn paxos_ensembles_converge_and_cover_rare_cases() {
    let reached = campaign(0..60, 20, |seed| members_over(EngineKind::Paxos, seed));
    let judged = &reached.judged;
    for (count, least) in [
        (reached.leaders, 150),
        (reached.snaps, 100),
        (reached.renewals, 300),
        (reached.snapshots, 300),
        (reached.disk_failures, 20),
        (judged.commits, 10_000),
        (judged.reconfigured, 10),
    ] {
        assert!(count >= least, "{count} of {least}: {reached}");
    }
}

#[test]
#[ignore = "long"]
fn totem_ensembles_converge_and_cover_rare_cases() {
    let reached = campaign(0..60, 20, |seed| members_over(EngineKind::Totem, seed));
    let judged = &reached.judged;
    for (count, least) in [
        (reached.datagrams, 10_000),
        (reached.leaders, 150),
        (reached.renewals, 200),
        (reached.snapshots, 300),
        (reached.disk_failures, 20),
        (judged.commits, 10_000),
        (judged.reconfigured, 10),
    ] {
        assert!(count >= least, "{count} of {least}: {reached}");
    }
}
