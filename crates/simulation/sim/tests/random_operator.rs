//! Ensembles whose operator ignores the runbook.

use crate::campaign;
use base::Time;
use broadcast::{BootstrapPolicy, EngineKind};
use sim::{Engine, Fault, RareCase, ensemble_options_for};
use sim_kit::fault_schedule::ScheduledFault;
use std::time::Duration;

fn keeps_one_history(engine: EngineKind) {
    let coverage =
        campaign(0..60, 20, |seed| ensemble_options_for(engine, seed).with_random_operator(seed));
    let count = |fault| coverage.faults.get(&fault).copied().unwrap_or(0);
    assert!(count(Fault::WrongFiles) > 100 && count(Fault::MissingVolumes) > 5, "{coverage}");
    assert!(coverage.ranked_survivors > 50, "{coverage}");
    assert!(coverage.count(RareCase::LinesReloaded) > 20, "{coverage}");
    assert!(coverage.count(RareCase::MembersChanged) > 5, "{coverage}");
    assert!(
        coverage.count(RareCase::PastStateRebuilt) > 50 || engine == EngineKind::Zab,
        "{coverage}"
    );
    assert!(coverage.checked.commits > 5_000, "{coverage}");
    assert!(coverage.count(RareCase::QuorumAfterEdit) > 500, "{coverage}");
}

/// Runs ensembles whose only faults are missing volumes.
fn with_missing_volumes(engine: EngineKind, bootstrap: BootstrapPolicy) -> sim::Coverage {
    let draw =
        |seed| ensemble_options_for(engine, seed).with_random_operator(seed).with_random_ids(seed);
    let all = (0..).map(draw).filter(|options| options.has_fault(Fault::MissingVolumes));
    let all: Vec<_> = all.take(8).collect();
    campaign(0..8, 8, |seed| {
        let mut options = all[seed as usize].clone();
        let ensemble = options.ensemble.as_mut().unwrap();
        ensemble.bootstrap = bootstrap;
        ensemble.scheduled_faults.retain(|strike| strike.fault == Fault::MissingVolumes);
        options
    })
}

#[test]
#[ignore = "long"]
fn a_provisional_ensemble_stops_when_it_meets_the_survivor() {
    for engine in EngineKind::ALL {
        let coverage = with_missing_volumes(engine, BootstrapPolicy::Quorum);
        assert!(coverage.count(RareCase::ProvisionalEnsembleStopped) >= 4, "{engine}: {coverage}");
    }
}

#[test]
#[ignore = "long"]
fn with_bootstrap_all_empty_members_wait_for_the_survivor() {
    for engine in EngineKind::ALL {
        let coverage = with_missing_volumes(engine, BootstrapPolicy::All);
        assert!(coverage.faults[&Fault::MissingVolumes] >= 4, "{engine}: {coverage}");
    }
}

#[test]
#[ignore = "long"]
fn zab_keeps_one_history() {
    keeps_one_history(EngineKind::Zab);
}

#[test]
#[ignore = "long"]
fn raft_keeps_one_history() {
    keeps_one_history(EngineKind::Raft);
}

#[test]
#[ignore = "long"]
fn paxos_keeps_one_history() {
    keeps_one_history(EngineKind::Paxos);
}

#[test]
#[ignore = "long"]
fn totem_keeps_one_history() {
    keeps_one_history(EngineKind::Totem);
}

/// An isolated leader logs writes that never commit. For a moment after the next election, it has
/// more transactions than the members that hold the committed ones.
#[test]
#[ignore = "long"]
fn a_deposed_leader_ranks_below_its_successor() {
    let coverage = campaign(0..40, 20, |seed| {
        let mut options = ensemble_options_for(EngineKind::Raft, seed).with_random_operator(seed);
        (options.duration, options.think) = (Duration::from_secs(4), Duration::from_millis(50));
        (options.clients, options.window) = (6, 16);
        let isolated = Time::ZERO + options.duration / 2;
        if let Some(ensemble) = &mut options.ensemble
            && let Engine::Raft(limits) = &ensemble.engine
        {
            // The simulator ranks the survivors before each action of the operator.
            let ranked = isolated + limits.election_timeout * (10 + seed as u32 % 8) / 8;
            ensemble.scheduled_faults = vec![
                ScheduledFault { at: isolated, fault: Fault::IsolateLeader, seed },
                ScheduledFault { at: ranked, fault: Fault::MissingVolumes, seed },
            ];
        }
        options
    });
    assert!(coverage.ranked_survivors >= 5, "{coverage}");
}
