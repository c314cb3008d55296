//! A member joins with one state transfer, although the transfer, its snapshot and its backlog each
//! outlast every timeout. Clients write all the time, and the sender keeps one entry in memory.

use crate::campaign;
use broadcast::EngineKind;
use sim::{Engine, ObservedServerState, Options, ensemble_options_for, manual_simulation};
use sim_kit::{Command, Simulation};
use std::time::Duration;

fn options(engine: EngineKind, seed: u64) -> Options {
    let mut options = ensemble_options_for(engine, seed);
    options.ensemble.iter_mut().for_each(|ensemble| ensemble.has_slow_transfers = true);
    options
}

/// Three voters on a sound network, and the longest timeout of their engine.
fn calm_options(engine: EngineKind, seed: u64) -> (Options, Duration) {
    let mut options = options(engine, seed);
    let ensemble = options.ensemble.as_mut().unwrap();
    ensemble.setup = protocol_sim::engines::InitialMembership::with_voters(3);
    (ensemble.reconfig, ensemble.udp, ensemble.read_only_after) = (false, None, None);
    ensemble.joiners.clear();
    ensemble.scheduled_faults.clear();
    ensemble.latency = Duration::from_micros(200);
    let limits = &mut ensemble.limits;
    (limits.recent_entries, limits.read_log) = (1, zab::DiskLogSyncLimit::Never);
    // A slow link pauses for a sixteenth of the timeout. With the very long `initLimit` of some
    // seeds it would be silent for longer than `syncLimit`, and so count as lost.
    limits.init = limits.init.min(10);
    let mut timeout = limits.init_time().max(limits.sync_time());
    if let Engine::Raft(limits) | Engine::Paxos(limits) | Engine::Totem(limits) =
        &mut ensemble.engine
    {
        (limits.recent_entries, limits.inflight_max, timeout) = (1, 256, limits.snapshot_timeout);
        limits.inflight_bytes_max = 16 << 10;
    }
    (options.think, options.data_max, options.bulk) = (timeout / 20, 64, false);
    options.duration = timeout * 100;
    (options, timeout)
}

/// Runs until `holds` is true, and returns how long that took.
fn run_until<S: Simulation>(sim: &mut S, step: Duration, holds: impl Fn(&S) -> bool) -> Duration {
    let began = sim.now();
    while !holds(sim) {
        assert!(sim.now().since(began) < step * 400, "it has not happened in time");
        sim.run_for(step).unwrap();
    }
    sim.now().since(began)
}

fn serves(sim: &impl Simulation<State = ObservedServerState>, member: usize) -> bool {
    sim.member_state(member).state.serves
}

/// With `is_needed`, the third member fails, so the ensemble has no quorum until the transfer ends.
fn check_member_joins(engine: EngineKind, seed: u64, is_needed: bool) {
    println!("{engine:?}, seed {seed}, needed {is_needed}");
    let (options, timeout) = calm_options(engine, seed);
    let (mut sim, step) = (manual_simulation(seed, options), timeout / 10);
    (0..3).for_each(|member| _ = sim.apply(Command::Start { member }).unwrap());
    run_until(&mut sim, step, |sim| (0..3).all(|member| serves(sim, member)));
    let leader = sim.leader().unwrap_or(0);
    let (late, third) = ((leader + 1) % 3, (leader + 2) % 3);
    sim.apply(Command::PowerLoss { member: late }).unwrap();
    let applied =
        |sim: &dyn Simulation<State = ObservedServerState>| sim.member_state(leader).state.applied;
    for _ in 0..30 {
        let before = applied(&sim);
        run_until(&mut sim, step / 4, |sim| applied(sim) > before);
    }
    if is_needed {
        sim.apply(Command::PowerLoss { member: third }).unwrap();
    }
    sim.apply(Command::Start { member: late }).unwrap();
    let before = applied(&sim);
    let took = run_until(&mut sim, step, |sim| serves(sim, late));
    assert!(took > timeout * 3, "the transfer took only {took:?}");
    // The tree, the snapshot and the backlog take about six timeouts. A second attempt would double
    // that.
    assert!(took < timeout * 9, "it took {took:?}, with a timeout of {timeout:?}");
    assert!(is_needed || applied(&sim) > before, "no client has written");
    for _ in 0..40 {
        sim.run_for(step).unwrap();
        assert!(serves(&sim, late), "the member was dropped after it had joined");
    }
}

#[test]
fn member_joins_under_load_with_one_slow_transfer() {
    for engine in EngineKind::ALL {
        (0..SEEDS).for_each(|seed| check_member_joins(engine, seed, false));
    }
}

#[test]
fn quorum_forms_with_one_slow_transfer() {
    for engine in EngineKind::ALL {
        (0..SEEDS).for_each(|seed| check_member_joins(engine, seed, true));
    }
}

#[test]
#[ignore = "long"]
fn slow_transfers_are_safe_under_every_fault() {
    for engine in EngineKind::ALL {
        let coverage = campaign(0..96, 8, |seed| options(engine, seed));
        assert!(coverage.slow_transfer_steps > 100, "{engine:?}: {coverage:?}");
    }
}

const SEEDS: u64 = 4;
