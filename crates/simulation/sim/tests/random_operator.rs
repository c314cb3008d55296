//! Ensembles whose operator ignores the runbook.

use crate::campaign;
use base::Time;
use broadcast::EngineKind;
use sim::{Engine, Fault, ensemble_options_for};
use sim_kit::fault_schedule::ScheduledFault;
use std::time::Duration;

fn keeps_one_history(engine: EngineKind) {
    let coverage =
        campaign(0..60, 20, |seed| ensemble_options_for(engine, seed).with_random_operator(seed));
    let count = |fault| coverage.faults.get(&fault).copied().unwrap_or(0);
    assert!(count(Fault::WrongFiles) > 100 && count(Fault::MissingVolumes) > 5, "{coverage}");
    assert!(coverage.ranked_survivors > 50, "{coverage}");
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

fn replay(engine: EngineKind, seed: u64) {
    campaign(seed..seed + 1, 1, |seed| {
        ensemble_options_for(engine, seed).with_random_operator(seed)
    });
}

/// A single voter waits for new members whose first files did not list it.
#[test]
fn a_single_voter_meets_the_voters_that_it_waits_for() {
    replay(EngineKind::Raft, 8_200_131);
}

/// The only voter cannot dial, and the first files of the new members did not list it.
#[test]
fn empty_members_dial_by_their_corrected_files() {
    replay(EngineKind::Totem, 812_013_843_624);
}

/// A member loses its leader while it stores a snapshot, and then reads that leader's heartbeats
/// from the time of the transfer.
#[test]
fn old_heartbeats_do_not_let_a_fuzzy_snapshot_serve() {
    replay(EngineKind::Paxos, 72_000_082);
}

/// A removed voter restarts with the new file after a power loss, so its old connection never
/// closed.
#[test]
fn zab_forgets_the_old_file_of_a_removed_voter() {
    let seed = 8_204_046;
    campaign(seed..seed + 1, 1, |seed| ensemble_options_for(EngineKind::Zab, seed));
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
