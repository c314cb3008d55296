//! Tests of restarts, with and without saved state, and of partitions that heal.

use super::comparisons::same_answers;
use super::network::{HOUR, MINUTE, Network, SECOND, instance, name};
use crate::model::RecordKey;
use crate::view::Availability;
use crate::{Config, MembershipState, Registry, RegistrySnapshot};
use base::WallTime;

/// A converged cluster in which the first `providers` agents have an instance of `web`.
fn web(agents: usize, seed: u64, providers: usize) -> Network {
    let mut network = Network::new(agents, seed);
    for agent in 0..providers {
        network.register(agent, &[instance(&name(agent), "web", "web")]);
    }
    network.converge(MINUTE);
    network
}

fn wall(network: &Network) -> WallTime {
    WallTime(network.now.as_millis().cast_signed())
}

fn save(network: &mut Network, agent: usize) -> Vec<u8> {
    let at = wall(network);
    network.agent(agent).snapshot(at).encode()
}

fn resume(network: &mut Network, agent: usize, file: &[u8]) {
    let snapshot = RegistrySnapshot::decode(file).unwrap();
    let config = Config::new(&name(agent), network.now.as_millis());
    let (now, rng, at) = (network.now, network.rng.fork(), wall(network));
    network.place(agent, Registry::from_snapshot(config, now, rng, snapshot, at));
}

#[test]
fn partition_sides_stay_available_and_merge() {
    let mut network = Network::configured(5, 1, |config| config.health.has_guard = true);
    for agent in 0..5 {
        network.register(agent, &[instance(&name(agent), &format!("old-{agent}"), "web")]);
    }
    network.converge(MINUTE);
    let sides: [&[usize]; 3] = [&[0, 1], &[2, 3], &[4]];
    network.cut(&sides, true);
    network.run(5 * SECOND);
    for agent in 0..5 {
        network.register(agent, &[instance(&name(agent), &format!("new-{agent}"), "web")]);
    }
    network.run(5 * SECOND);
    for side in sides {
        for agent in side {
            let offered = network.offered(*agent, "web");
            for own in side {
                assert!(
                    offered.contains(&format!("new-{own}")),
                    "{agent} misses {own}: {offered:?}"
                );
            }
        }
    }
    assert!(network.offered(4, "web").len() >= 5, "one alone doubts that all others have failed");
    network.cut(&sides, false);
    network.converge(MINUTE);
    network.run(5 * SECOND);
    assert!((0..5).all(|agent| network.offered(agent, "web").len() == 10));
    same_answers(&mut network);
}

#[test]
fn all_agents_restart_from_their_disks() {
    let mut network = web(9, 2, 9);
    let files: Vec<Vec<u8>> = (0..9).map(|agent| save(&mut network, agent)).collect();
    let saved = wall(&network);
    (0..9).for_each(|agent| network.agents[agent] = None);
    network.run(HOUR);
    let before = network.asked;
    for (agent, file) in files.iter().enumerate() {
        resume(&mut network, agent, file);
        assert_eq!(network.offered(agent, "web").len(), 9, "before it has found a peer");
        assert!(network.agent(agent).is_partial());
        assert_eq!(network.agent(agent).saved_at(), Some(saved), "and says how old that is");
    }
    network.converge(MINUTE);
    network.run(MINUTE);
    assert!((0..9).all(|agent| network.offered(agent, "web").len() == 9));
    let questions = network.asked.1 - before.1;
    assert!(questions < 9 * 9 * 2, "{questions} questions");
}

#[test]
fn a_restart_from_disk_changes_no_answer() {
    let mut network = Network::new(3, 3);
    network.register(1, &[instance("agent-1", "web", "web")]);
    network.converge(MINUTE);
    let file = save(&mut network, 1);
    let before = network.agent(0).service("web");
    network.agents[1] = None;
    network.run(SECOND);
    resume(&mut network, 1, &file);
    network.converge(MINUTE);
    network.run(2 * MINUTE);
    assert_eq!(network.agent(0).service("web"), before);
    // The restarted agent can still change its earlier records.
    network.deregister(1, &RecordKey::Service("agent-1".into(), "web".into()));
    network.run(SECOND);
    assert!(network.agent(0).service("web").instances.is_empty());
}

#[test]
fn saved_agents_that_do_not_return_are_marked_failed() {
    let mut network = web(4, 4, 4);
    let file = save(&mut network, 0);
    network.agents[0] = None;
    network.agents[3] = None;
    network.run(MINUTE);
    resume(&mut network, 0, &file);
    assert_eq!(network.offered(0, "web").len(), 4);
    network.run(11 * SECOND);
    let view = network.agent(0).service("web");
    assert_eq!(view.instances[3].availability, Availability::Failing);
    assert_eq!(view.instances[3].instance.node.presence, Some(MembershipState::Failed));
}

#[test]
fn expired_state_restores_only_own_records() {
    let mut network = web(2, 5, 2);
    let file = save(&mut network, 0);
    (0..2).for_each(|agent| network.agents[agent] = None);
    network.run(73 * HOUR);
    resume(&mut network, 0, &file);
    assert_eq!(network.agent(0).service("web").instances.len(), 1, "its own");
}

#[test]
fn anti_entropy_works_when_only_one_side_can_connect() {
    let mut network = Network::new(2, 6);
    network.converge(MINUTE);
    network.closed.insert((1, 0));
    network.net.loss = 1000;
    network.register(1, &[instance("agent-1", "web", "web")]);
    network.register(0, &[instance("agent-0", "db", "db")]);
    network.run(MINUTE);
    assert_eq!(network.offered(0, "web"), ["web"]);
    assert_eq!(network.offered(1, "db"), ["db"]);
}

#[test]
fn membership_churn_does_not_affect_other_instances() {
    let mut network = web(6, 7, 3);
    for round in 0..30 {
        let agent = 3 + round % 3;
        network.stop(
            agent,
            if round % 2 == 0 { MembershipState::Left } else { MembershipState::Failed },
        );
        network.run(5 * SECOND);
        network.start(agent);
        network.run(5 * SECOND);
        for agent in 0..3 {
            assert_eq!(network.offered(agent, "web").len(), 3);
        }
    }
}

#[test]
fn an_agent_that_restarts_while_it_is_cut_off_serves_its_saved_view() {
    let mut network = web(3, 4, 3);
    network.deregister(0, &RecordKey::Service(name(0), "web".into()));
    let file = save(&mut network, 0);
    network.cut(&[&[0], &[1, 2]], true);
    network.run(MINUTE);
    resume(&mut network, 0, &file);
    network.run(HOUR);
    assert_eq!(network.offered(0, "web").len(), 2);
}

#[test]
fn a_new_agent_learns_from_its_peer_which_hosts_are_dead() {
    let mut network = web(3, 8, 2);
    network.stop(2, MembershipState::Failed);
    network.stop(1, MembershipState::Failed);
    network.run(MINUTE);
    network.start(2);
    network.run(5 * SECOND);
    assert_eq!(network.agent(2).service("web").instances.len(), 2);
    assert_eq!(network.offered(2, "web").len(), 1);
    network.start(1);
    network.register(1, &[instance(&name(1), "web", "web")]);
    network.run(5 * SECOND);
    assert_eq!(network.offered(2, "web").len(), 2);
}
