//! Servers that replace others under new names, as in an autoscaling group, and servers that are
//! interrupted while they found their ensemble.

use super::Agent;
use super::servers::{KEY, has_voters, is_healthy, join_all, new_server, three_servers};
use rustix::process::Signal;
use std::time::{Duration, Instant};

fn running_servers(more: &str) -> [Agent; 3] {
    let mut servers = three_servers(more);
    servers.iter_mut().for_each(Agent::start);
    has_voters(&servers[0], &["s1", "s2", "s3"]);
    is_healthy(&servers[0]);
    servers
}

#[test]
fn all_servers_are_replaced_under_new_names() {
    let mut old = running_servers(KEY);
    let client = Agent::started("c", &format!("{KEY}{}", join_all(&old)));
    client.shows("kv/lock", "HTTP/1.1 404", true);
    let session = client.create_session("", "");
    assert_eq!(client.put(&format!("kv/lock?acquire={session}"), "kept"), "true");
    let mut new =
        ["x", "y", "z"].map(|name| new_server(name, 3, &format!("{KEY}{}", client.join())));

    // The successor starts after the old server has stopped.
    old[0].stop(Signal::KILL);
    new[0].start();
    has_voters(&client, &["s2", "s3", "x"]);

    // Both successors vote before the old servers stop.
    new[1..].iter_mut().for_each(Agent::start);
    has_voters(&client, &["s2", "s3", "x", "y", "z"]);
    is_healthy(&new[0]);
    old[1].stop(Signal::TERM);
    old[2].stop(Signal::KILL);
    has_voters(&client, &["x", "y", "z"]);
    is_healthy(&new[0]);

    // The new servers survive a failure, and the lock has survived everything.
    new[0].stop(Signal::KILL);
    client.shows("kv/lock", &session, true);

    // An old server that returns with its data keeps that, and succeeds the dead one.
    old[0].write("conf/join.hcl", &client.join());
    old[0].start();
    old[0].logs("joins as a new one");
    has_voters(&client, &["s1", "y", "z"]);
    old[0].shows("kv/lock?raw", "\r\nkept", true);
    assert!(old[0].path("data/quorate/server.removed-1/data/myid").exists());
}

#[test]
fn one_server_without_cleanup_keeps_the_dead_voters() {
    let mut servers = running_servers(KEY);
    let keeps = "autopilot { cleanup_dead_servers = false }\n";
    let mut successor = new_server("x", 3, &format!("{KEY}{keeps}{}", join_all(&servers)));
    servers[2].stop(Signal::KILL);
    successor.start();
    has_voters(&successor, &["s1", "s2", "s3", "x"]);
    let until = Instant::now() + REMOVAL_TIME;
    while Instant::now() < until {
        assert!(successor.get("operator/raft/configuration?stale").contains(r#""Node":"s3""#));
        std::thread::sleep(Duration::from_millis(500));
    }

    successor.stop(Signal::TERM);
    successor.write("conf/more.hcl", &format!("{KEY}{}", join_all(&servers)));
    successor.start();
    has_voters(&successor, &["s1", "s2", "x"]);
}

/// Leaves the files of a server that has crashed right after it proposed these founders.
fn write_proposal(server: &Agent, founders: &[&str]) {
    std::fs::create_dir_all(server.path("data/quorate/server/data")).unwrap();
    server.write("data/quorate/server/data/myid", "1\n");
    let line = |(id, name)| format!("server.{id}={name}:8300:8301:participant\n");
    server.write("data/quorate/server/zoo.cfg", &(1..).zip(founders).map(line).collect::<String>());
}

#[test]
fn a_founding_goes_on_after_a_crash_and_without_a_founder_that_is_gone() {
    for third in ["s3", "gone"] {
        let mut servers = three_servers(KEY);
        write_proposal(&servers[0], &["s1", "s2", third]);
        servers.iter_mut().for_each(Agent::start);
        has_voters(&servers[0], &["s1", "s2", "s3"]);
    }
}

#[test]
fn an_empty_server_that_has_joined_an_ensemble_founds_no_second_one() {
    let mut server = new_server("s", 1, KEY);
    write_proposal(&server, &["s"]);
    server.write("data/quorate/server/joined", "");
    server.start();
    server.logs("the server s has belonged to an ensemble");
    assert!(server.get("status/leader").ends_with("\"\""));
}

/// Longer than gossip and the leader take to remove a dead server.
const REMOVAL_TIME: Duration = Duration::from_secs(20);
