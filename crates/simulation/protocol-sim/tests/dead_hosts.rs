//! What agents with default settings answer when a host dies, or when they are cut off themselves.

use protocol_sim::agents::{AgentProcess, send_http_request};
use protocol_sim::gossip::GossipCluster;
use protocol_sim::gossip::host::{GossipProgram, HostStatus};
use std::time::Duration;

type Cluster = GossipCluster<AgentProcess>;

/// Runs a scenario with several seeds. Only the last host has the service `db`.
fn with_clusters(sizes: &[usize], scenario: impl Fn(&mut Cluster, usize)) {
    for &size in sizes {
        for seed in 0..8 {
            println!("{size} agents, seed {seed}");
            let names = (0..size).map(|number| format!("a{number}"));
            let mut cluster = Cluster::new(swim::Config::lan("dc1"), names, seed);
            (0..size).for_each(|host| AgentProcess::start(&mut cluster, host));
            let (path, body) = ("/v1/agent/service/register", r#"{"Name":"db"}"#);
            send_http_request(&mut cluster, size - 1, "PUT", path, body).unwrap();
            cluster.run(15 * SECOND);
            assert!(offers_db(&mut cluster, 0));
            scenario(&mut cluster, size - 1);
        }
    }
}

fn offers_db(cluster: &mut Cluster, at: usize) -> bool {
    let response = send_http_request(cluster, at, "GET", "/v1/health/service/db?passing", "");
    response.is_some_and(|it| it.status == 200 && it.body != "[]")
}

#[track_caller]
fn assert_stays(cluster: &mut Cluster, at: usize, is_offered: bool, seconds: u32) {
    for step in 0..seconds * 20 {
        cluster.run(SECOND / 20);
        assert_eq!(offers_db(cluster, at), is_offered, "after {} ms", step * 50);
    }
}

fn cut_off_first_host(cluster: &mut Cluster) {
    cluster.net.partition_sides = (0..cluster.hosts.len()).map(|it| u8::from(it == 0)).collect();
}

#[test]
fn the_only_host_of_a_service_is_not_passing_once_it_is_dead() {
    for status in [HostStatus::NoProcess, HostStatus::Off] {
        with_clusters(&[2, 3, 6], |cluster, last| {
            cluster.stop(last, status);
            cluster.run(4 * SECOND);
            assert!((0..last).all(|host| !offers_db(cluster, host)));
        });
    }
}

#[test]
fn an_agent_that_joins_later_does_not_offer_a_dead_host() {
    with_clusters(&[4], |cluster, last| {
        cluster.stop(last, HostStatus::Off);
        cluster.run(4 * SECOND);
        cluster.stop(2, HostStatus::NoProcess);
        AgentProcess::start(cluster, 2);
        assert_stays(cluster, 2, false, 15);
    });
}

#[test]
fn an_agent_that_is_cut_off_serves_its_last_view_until_it_has_rejoined() {
    with_clusters(&[3, 6], |cluster, _| {
        cut_off_first_host(cluster);
        assert_stays(cluster, 0, true, 90);
        assert_eq!(cluster.member(0).live_member_count(), 1);
        cluster.net.partition_sides.clear();
        assert_stays(cluster, 0, true, 30);
    });
}

#[test]
fn an_agent_that_rejoins_withdraws_a_host_that_has_died_meanwhile() {
    with_clusters(&[3, 6], |cluster, last| {
        cut_off_first_host(cluster);
        cluster.stop(last, HostStatus::Off);
        assert_stays(cluster, 0, true, 60);
        cluster.net.partition_sides.clear();
        cluster.run(15 * SECOND);
        assert!(!offers_db(cluster, 0));
    });
}

#[test]
fn a_restart_of_its_agent_does_not_interrupt_a_service() {
    with_clusters(&[3], |cluster, last| {
        cluster.stop(last, HostStatus::NoProcess);
        AgentProcess::start(cluster, last);
        assert_stays(cluster, 0, true, 15);
    });
}

const SECOND: Duration = Duration::from_secs(1);
