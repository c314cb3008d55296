//! Seeded random simulations of small clusters: whatever faults occur, all agents converge once the
//! faults end.
//!
//! `REGISTRY_SEEDS=10000 cargo nextest run -p registry seeds` runs more of them, and
//! `REGISTRY_SEED=7` runs one.

use super::comparisons::same_answers;
use super::network::{MINUTE, Network, SECOND, check, instance, name};
use crate::catalogue::OwnerTable;
use crate::model::{RecordKey, Status};
use crate::{Config, MembershipState, Registry, RegistrySnapshot};
use base::WallTime;
use sim_kit::seeds;
use std::collections::BTreeMap;
use std::time::Duration;

/// Uses short-lived tombstones, so that agents miss deletions.
fn hasty(config: &mut Config) {
    config.tombstone_min = 20 * SECOND;
    config.exchange_max_bytes = 2000;
    config.health.has_guard = config.generation.is_multiple_of(2);
    config.health.guard_max = MINUTE;
    config.health.last_max = 5 * MINUTE;
}

#[test]
fn all_seeds_agree_once_everything_works_again() {
    seeds::for_each(seeds::from_env("REGISTRY", 300), |seed| _ = simulate(seed));
}

#[test]
fn a_seed_gives_the_same_run_each_time() {
    let run = || {
        let mut network = simulate(7);
        let hash = network.agent(0).hash();
        (hash, network.asked, network.rumours, network.now)
    };
    assert_eq!(run(), run());
}

fn simulate(seed: u64) -> Network {
    let agents = 2 + seed as usize % 5;
    let mut network = Network::configured(agents, seed, hasty);
    network.net.loss = network.rng.below(60) * 10;
    network.net.doubled = network.rng.below(60) * 10;
    let mut seen = BTreeMap::new();
    for _ in 0..60 {
        step(&mut network);
        let pause = network.rng.below(3000);
        network.run(Duration::from_millis(pause));
        assert_monotonic(&mut network, &mut seen);
    }
    let all: Vec<[usize; 1]> = (0..agents).map(|agent| [agent]).collect();
    let sides: Vec<&[usize]> = all.iter().map(|side| &side[..]).collect();
    network.cut(&sides, false);
    network.run(3 * SECOND);
    network.converge(3 * MINUTE);
    assert_replicas_match_owners(&mut network);
    // Instances that vanished in a restart stay for a while.
    network.run(10 * MINUTE);
    network.converge(MINUTE);
    same_answers(&mut network);
    network
}

fn step(network: &mut Network) {
    let agents = network.agents.len() as u64;
    let agent = network.rng.below(agents) as usize;
    let id = format!("i{}", network.rng.below(4));
    match network.rng.below(20) {
        0..8 => {
            let service = format!("s{}", network.rng.below(3));
            network.register(agent, &[instance(&name(agent), &id, &service)]);
        }
        8..12 => {
            let status = *network.rng.pick(&[Status::Passing, Status::Warning, Status::Critical]);
            network.register(agent, &[check(&name(agent), &id, Some(&id), status)]);
        }
        12..15 => {
            let key = RecordKey::Service(name(agent), id);
            if network.agent(agent).own_record(&key).is_some() {
                network.deregister(agent, &key);
            }
        }
        // Register an instance on a host that has no agent. Any agent may do that.
        15 => network.register(agent, &[instance("printer", "ipp", "print")]),
        16 => {
            let (sides, is_cut) = (network.rng.below(agents) as usize, network.rng.percent(60));
            let all: Vec<usize> = (0..agents as usize).collect();
            network.cut(&[&all[..sides], &all[sides..]], is_cut);
        }
        17 => restart(network, agent),
        18 => {
            let other = network.rng.below(agents) as usize;
            let state = if network.rng.percent(50) {
                MembershipState::Failed
            } else {
                MembershipState::Suspect { by: "nobody".into() }
            };
            if other != agent {
                network.tell(agent, other, state);
                network.tell(agent, other, MembershipState::Alive);
            }
        }
        _ => network.run(30 * SECOND),
    }
}

/// Restarts an agent with its current state, with an older saved state, or with none.
fn restart(network: &mut Network, agent: usize) {
    let at = WallTime(0);
    let file = network.agent(agent).snapshot(at).encode();
    if network.rng.percent(50) {
        network.run(5 * SECOND);
    }
    if network.rng.percent(30) {
        return network.start(agent);
    }
    let mut config = Config::new(&name(agent), network.now.as_millis());
    hasty(&mut config);
    let (now, rng, snapshot) =
        (network.now, network.rng.fork(), RegistrySnapshot::decode(&file).unwrap());
    network.place(agent, Registry::from_snapshot(config, now, rng, snapshot, at));
}

fn catalogue(network: &mut Network, agent: usize) -> OwnerTable {
    network.agent(agent).snapshot(WallTime(0)).into_catalogue()
}

/// For each (agent, owner) pair, the last observed generation, collected version and version.
type ObservedVersions = BTreeMap<(usize, usize), (u64, u64, u64)>;

/// Asserts that an agent's copy of an owner never moves backwards, except when the agent restarts.
fn assert_monotonic(network: &mut Network, seen: &mut ObservedVersions) {
    for agent in 0..network.agents.len() {
        let table = catalogue(network, agent);
        let started = table.get(&name(agent)).unwrap().generation();
        let restarted = seen.get(&(agent, agent)).is_some_and(|(before, ..)| *before != started);
        for owner in 0..network.agents.len() {
            let Some(known) = table.get(&name(owner)) else {
                seen.remove(&(agent, owner));
                continue;
            };
            let state = (known.generation(), known.collected_version(), known.version());
            let before = seen.insert((agent, owner), state);
            let same = before.filter(|before| before.0 == state.0 && !restarted);
            assert!(
                same.is_none_or(|before| before <= state),
                "{agent} of {owner}: {before:?} then {state:?}"
            );
        }
    }
}

/// Asserts that every agent has exactly the records that each owner has.
fn assert_replicas_match_owners(network: &mut Network) {
    let all: Vec<OwnerTable> = (0..network.agents.len()).map(|a| catalogue(network, a)).collect();
    for (agent, table) in all.iter().enumerate() {
        for (owner, own) in all.iter().enumerate() {
            let (known, own) = (table.get(&name(owner)), own.get(&name(owner)));
            let live = |owner: &crate::owner::OwnerRecords| {
                let records = owner.records().filter(|(_, record)| record.value.is_some());
                records.map(|(key, record)| (key.clone(), record.clone())).collect::<Vec<_>>()
            };
            assert_eq!(known.map(live), own.map(live), "{agent} of {owner}");
        }
    }
}
