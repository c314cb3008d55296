//! Tests of anti-entropy after lost rumours.

use super::network::{MINUTE, Network, SECOND, check, instance, name};
use crate::model::{RecordKey, Status};
use crate::{Config, MembershipState};
use std::time::Duration;

/// The time within which anti-entropy repairs a lost rumour on all agents. It covers the settle
/// time, the wait for a ping to a peer that has the record, and one anti-entropy round.
const REPAIR: Duration = Duration::from_secs(15);

#[test]
fn lost_rumour_is_repaired_by_anti_entropy() {
    let mut network = Network::new(3, 1);
    network.converge(REPAIR);
    network.cut_link(0, 2, true);
    network.register(0, &[instance("agent-0", "web", "web")]);
    network.run(SECOND / 2);
    network.cut_link(0, 2, false);
    assert_eq!(network.offered(1, "web"), ["web"]);
    assert!(network.offered(2, "web").is_empty());
    network.converge(REPAIR);
    assert_eq!(network.offered(2, "web"), ["web"]);
}

#[test]
fn a_peer_that_is_back_is_asked_at_the_first_difference() {
    let mut network = Network::new(2, 12);
    network.converge(REPAIR);
    network.run(REPAIR);
    let questions = |network: &mut Network| {
        let before = network.asked.1;
        network.give(0, crate::Input::PeerHash { name: name(1), hash: 1 });
        network.asked.1 - before
    };
    assert_eq!(questions(&mut network), 0, "a rumour may be on its way");
    network.tell(0, 1, MembershipState::Failed);
    network.tell(0, 1, MembershipState::Alive);
    assert_eq!(questions(&mut network), 1);
}

#[test]
fn rounds_are_limited_however_many_peers_differ() {
    let mut network = Network::new(20, 13);
    network.converge(REPAIR);
    network.run(MINUTE);
    let report_mismatch = |network: &mut Network, peer: usize| {
        network.give(0, crate::Input::PeerHash { name: name(peer), hash: 1 });
    };
    let before = network.asked.1;
    for _ in 0..100 {
        network.run(SECOND / 10);
        (1..20).for_each(|peer| report_mismatch(&mut network, peer));
    }
    let rounds = network.asked.1 - before;
    assert!((9..=17).contains(&rounds), "a burst and one per second, not {rounds}");
    network.run(SECOND / 10);
    let before = network.asked.1;
    network.tell(0, 5, MembershipState::Failed);
    network.tell(0, 5, MembershipState::Alive);
    report_mismatch(&mut network, 5);
    assert_eq!(network.asked.1, before + 1, "a peer that has returned does not wait");
}

#[test]
fn idle_cluster_sends_no_requests() {
    let mut network = Network::new(5, 2);
    network.register(3, &[instance("agent-3", "web", "web")]);
    network.converge(REPAIR);
    let (asked, rumours) = (network.asked, network.rumours);
    network.run(10 * MINUTE);
    assert_eq!((network.asked, network.rumours), (asked, rumours));
}

#[test]
fn rumours_alone_are_enough_if_none_is_lost() {
    let mut network = Network::new(5, 3);
    network.converge(REPAIR);
    network.run(MINUTE);
    let asked = network.asked;
    for round in 0..150 {
        let agent = network.rng.below(5) as usize;
        let id = format!("i{}", network.rng.below(4));
        let status = if round % 2 == 0 { Status::Passing } else { Status::Critical };
        network.register(agent, &[check(&name(agent), &id, None, status)]);
        network.run(SECOND / 10);
    }
    assert!(network.converge(SECOND) < SECOND);
    // The agents' states differ briefly. This may cause only a few short requests, which find that
    // no repair is needed.
    let (bytes, count) = (network.asked.0 - asked.0, network.asked.1 - asked.1);
    assert!(count < 15 && bytes < 400 * count, "{count} questions, {bytes} bytes");
}

#[test]
fn small_responses_resume_in_order_and_starve_no_owner() {
    let mut network = Network::configured(12, 4, |config| config.exchange_max_bytes = 700);
    network.net.loss = 1000;
    for agent in 0..12 {
        for id in 0..if agent == 0 { 60 } else { 3 } {
            let instance = instance(&name(agent), &format!("i{id}"), "web");
            network.register(agent, &[instance]);
        }
    }
    network.converge(5 * MINUTE);
    assert!((0..12).all(|agent| network.offered(agent, "web").len() == 60 + 11 * 3));
}

#[test]
fn reordered_and_duplicated_rumours_are_harmless() {
    for seed in 0..50 {
        let mut network = Network::new(4, seed);
        (network.net.loss, network.net.doubled) = (100, 500);
        for round in 0..40 {
            let agent = network.rng.below(4) as usize;
            let id = format!("i{}", network.rng.below(3));
            let key = RecordKey::Service(name(agent), id.clone());
            if network.agent(agent).own_record(&key).is_some() && round % 3 == 0 {
                network.deregister(agent, &key);
            } else {
                let service = format!("s{}", round % 5);
                network.register(agent, &[instance(&name(agent), &id, &service)]);
            }
            network.run(SECOND / 20);
        }
        network.converge(MINUTE);
        same_answers(&mut network);
    }
}

/// Asserts that all agents list the same instances of each service.
pub(super) fn same_answers(network: &mut Network) {
    let answers = |network: &mut Network, agent: usize| {
        let (_, names) = network.agent(agent).services();
        let ids = |name: &String| {
            let view = network.agent(agent).service(name);
            let place = |listed: &crate::view::InstanceWithAvailability| {
                let instance = &listed.instance;
                (instance.node.name.clone(), instance.id.clone(), instance.status)
            };
            (name.clone(), view.instances.iter().map(place).collect::<Vec<_>>())
        };
        names.keys().map(ids).collect::<Vec<_>>()
    };
    let running = (0..network.agents.len()).filter(|agent| network.agents[*agent].is_some());
    let running: Vec<usize> = running.collect();
    let first = answers(network, running[0]);
    for agent in &running[1..] {
        assert_eq!(answers(network, *agent), first, "agent {agent}");
    }
}

#[test]
fn agent_that_missed_a_collected_tombstone_drops_the_record() {
    let mut network = Network::configured(3, 5, |config| config.health.has_guard = true);
    let records = ["a", "b", "c"].map(|id| instance("agent-0", id, "web"));
    network.register(0, &records);
    network.converge(REPAIR);
    network.cut(&[&[0, 1], &[2]], true);
    network.deregister(0, &records[1].0);
    network.run(3 * 3600 * SECOND);
    assert_eq!(network.offered(1, "web"), ["a", "c"]);
    assert_eq!(network.offered(2, "web"), ["a", "b", "c"]);
    network.cut(&[&[0, 1], &[2]], false);
    network.converge(REPAIR);
    network.run(2 * MINUTE);
    assert_eq!(network.offered(2, "web"), ["a", "c"]);
    same_answers(&mut network);
}

#[test]
fn dead_agents_are_purged_everywhere_and_stay_purged() {
    let mut network = Network::configured(6, 6, |config| config.dead_max = 10 * MINUTE);
    network.register(0, &[instance("agent-0", "old", "web")]);
    network.register(1, &[instance("agent-1", "new", "web")]);
    network.converge(REPAIR);
    // Agent 5 is partitioned throughout, so it keeps the dead agent's records.
    network.cut(&[&[0, 1, 2, 3, 4], &[5]], true);
    network.run(MINUTE);
    network.stop(0, MembershipState::Failed);
    network.run(11 * MINUTE);
    for agent in 1..5 {
        assert_eq!(network.agent(agent).service("web").instances.len(), 1);
    }
    assert_eq!(network.agent(5).service("web").instances.len(), 2);
    network.cut(&[&[1, 2, 3, 4], &[5]], false);
    network.converge(REPAIR);
    network.run(MINUTE);
    for agent in 1..6 {
        assert_eq!(network.agent(agent).service("web").instances.len(), 1, "{agent}");
    }
}

#[test]
fn restart_replaces_the_previous_generation() {
    let mut network = Network::new(3, 7);
    network.register(0, &[instance("agent-0", "old", "web"), instance("agent-0", "both", "web")]);
    network.converge(REPAIR);
    network.run(SECOND);
    network.start(0);
    network.register(0, &[instance("agent-0", "both", "web")]);
    network.converge(REPAIR);
    assert_eq!(network.agent(1).service("web").instances.len(), 2, "it may come yet");
    network.run(2 * MINUTE);
    assert_eq!(network.offered(1, "web"), ["both"]);
    same_answers(&mut network);
}

#[test]
fn agent_whose_clock_went_back_still_replicates() {
    let mut network = Network::configured(3, 8, |config| config.generation = 1_000_000);
    network.register(0, &[instance("agent-0", "old", "web")]);
    network.converge(REPAIR);
    let rng = network.rng.fork();
    let earlier = crate::Registry::new(Config::new("agent-0", 5), network.now, rng);
    network.place(0, earlier);
    network.register(0, &[instance("agent-0", "new", "web")]);
    network.converge(REPAIR);
    network.run(MINUTE);
    assert_eq!(network.offered(1, "web"), ["new"]);
}

#[test]
fn often_overwritten_record_is_sent_once() {
    let mut network = Network::new(2, 9);
    network.converge(REPAIR);
    network.cut(&[&[0], &[1]], true);
    for round in 0..1000 {
        let status = if round % 2 == 0 { Status::Passing } else { Status::Critical };
        network.register(0, &[check("agent-0", "c", None, status)]);
    }
    let before = network.asked.0;
    network.cut(&[&[0], &[1]], false);
    network.converge(REPAIR);
    let hashes = 9 * 256;
    assert!(network.asked.0 - before < 2 * hashes + 1000, "{}", network.asked.0 - before);
}

#[test]
fn record_larger_than_any_message_still_arrives() {
    let mut network = Network::configured(2, 10, |config| {
        config.exchange_max_bytes = 100;
        config.rumour_max_bytes = 100;
    });
    let (key, value) = instance("agent-0", &"long".repeat(100), "web");
    network.register(0, &[(key, value), instance("agent-0", "short", "web")]);
    network.converge(MINUTE);
    assert_eq!(network.offered(1, "web").len(), 2);
}

#[test]
fn convergence_time_at_several_sizes_and_loss_rates() {
    for agents in [3, 5, 9, 30] {
        for loss in [0, 10, 50] {
            let mut network = Network::new(agents, 11);
            network.converge(MINUTE);
            network.net.loss = loss * 10;
            let mut times: Vec<Duration> = (0..50)
                .map(|round| {
                    let id = format!("i{round}");
                    network.register(0, &[instance("agent-0", &id, "web")]);
                    network.converge(MINUTE)
                })
                .collect();
            times.sort_unstable();
            let half = times[times.len() / 2];
            println!("{agents} agents, {loss} % lost: half {half:?}, all {:?}", times.last());
            assert!(loss > 0 || times.last() <= Some(&(SECOND / 2)), "rumours take 300 ms");
            assert!(times.last() < Some(&REPAIR), "{times:?}");
        }
    }
}

#[test]
fn replicas_share_identical_state_and_stay_independent() {
    use crate::{Input, Output, Replica, SharedBucketPool};
    use base::{Machine, Rng, Time};
    let now = Time::from_millis(1);
    let replica = |at: u64| Replica::new(Config::new(&name(at as usize), 1), now, Rng::new(at));
    let mut all: Vec<Replica> = (0..20).map(replica).collect();
    let spread = |all: &mut Vec<Replica>, from: usize, id: &str| {
        let mut out = Vec::new();
        all[from].write_unchecked(&[instance(&name(from), id, "web")], &mut out);
        let rumour = out.into_iter().find_map(|output| match output {
            Output::Spread { bytes, .. } => Some(bytes),
            Output::AdvertiseHash(_)
            | Output::Ask { .. }
            | Output::Answer { .. }
            | Output::Changed(_) => None,
        });
        for (_, other) in all.iter_mut().enumerate().filter(|(to, _)| *to != from) {
            other.handle(now, Input::RumourReceived(rumour.clone().unwrap()), &mut Vec::new());
        }
    };
    (0..20).for_each(|from| spread(&mut all, from, "first"));
    let mut pool = SharedBucketPool::default();
    all.iter_mut().for_each(|replica| replica.deduplicate_buckets(&mut pool));
    assert!(all.iter().all(|replica| replica.hash() == all[0].hash()));
    spread(&mut all, 7, "second");
    assert!(all.iter().all(|replica| replica.hash() == all[0].hash()));
    all.iter_mut().for_each(|replica| replica.deduplicate_buckets(&mut pool));
    pool.sweep();
    assert!(pool.len() <= crate::catalogue::BUCKET_COUNT, "one copy of each bucket is left");
}
