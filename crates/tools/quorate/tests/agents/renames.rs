//! Servers whose names change, as those of containers do.

use super::servers::{
    KEY, has_voters, is_healthy, join_all, new_server, three_servers, write_server_file,
};
use super::{Agent, eventually};
use rustix::process::Signal;
use std::process::Command;
use test_env::free_port;

#[test]
fn a_second_agent_on_a_data_directory_does_not_start() {
    let mut old = Agent::started("old", "");
    let mut new = Agent::new("new", "");
    std::os::unix::fs::symlink(old.path("data"), new.path("data")).unwrap();
    new.launch(&mut crate::command(&["agent", "-config-dir", "conf"]));
    new.logs("another agent uses it");
    assert_eq!(new.end(), Some(1));
    old.stop(Signal::KILL);
    new.start();
}

/// Later files win, and this one sorts last.
fn rename(server: &Agent, name: &str) {
    server.write("conf/z-name.hcl", &format!("node_name = \"{name}\""));
}

fn readdress(server: &mut Agent) {
    server.gossip = free_port();
    server.write("conf/z-port.hcl", &format!("ports {{ serf_lan = {} }}", server.gossip));
    write_server_file(server, 3);
}

fn three_servers_with_a_key() -> [Agent; 3] {
    let mut servers = three_servers(KEY);
    servers.iter_mut().for_each(Agent::start);
    servers.iter().for_each(|it| has_voters(it, &["s1", "s2", "s3"]));
    servers[0].put("kv/a", "kept");
    is_healthy(&servers[0]);
    servers
}

#[track_caller]
fn keep_their_data(servers: &[Agent]) {
    for server in servers {
        eventually("the key", || {
            assert!(
                !server.path("data/quorate/server.removed-1").exists(),
                "{}",
                server.read("log")
            );
            Some(server.get("kv/a?raw")).filter(|response| !response.ends_with("\r\nkept"))
        });
    }
}

#[test]
fn all_servers_keep_their_data_and_votes_under_new_names_and_addresses() {
    let mut servers = three_servers_with_a_key();
    for (server, name) in servers.iter_mut().zip(["x", "y", "z"]) {
        server.stop(Signal::KILL);
        rename(server, name);
        readdress(server);
    }
    servers.iter().for_each(|server| server.write("conf/join.hcl", &join_all(&servers)));
    servers[..2].iter_mut().for_each(Agent::start);
    keep_their_data(&servers[..2]);
    has_voters(&servers[0], &["x", "y", "s3"]);
    servers[2].start();
    keep_their_data(&servers);
    has_voters(&servers[0], &["x", "y", "z"]);
    is_healthy(&servers[0]);

    // The new name is now the one under which an empty disk replaces the server.
    servers[1].stop(Signal::KILL);
    std::fs::remove_dir_all(servers[1].path("data")).unwrap();
    servers[1].start();
    keep_their_data(&servers);
    is_healthy(&servers[0]);
    has_voters(&servers[0], &["x", "y", "z"]);
}

#[test]
fn a_server_is_renamed_at_its_address_and_two_servers_swap_names() {
    let mut servers = three_servers_with_a_key();
    servers[0].stop(Signal::KILL);
    rename(&servers[0], "x");
    servers[0].start();
    keep_their_data(&servers);
    has_voters(&servers[1], &["x", "s2", "s3"]);
    servers[1].put("agent/force-leave/s1", "");
    is_healthy(&servers[0]);

    for (server, name) in servers[1..].iter_mut().zip(["s3", "s2"]) {
        server.stop(Signal::TERM);
        rename(server, name);
    }
    eventually("both count as failed", || {
        Some(servers[0].get("agent/members")).filter(|it| it.matches(r#""Status":4"#).count() < 2)
    });
    servers[1..].iter_mut().for_each(Agent::start);
    keep_their_data(&servers);
    eventually("the second line has the new name", || {
        let peers = servers[0].get("operator/raft/configuration");
        let second = peers.split('{').find(|peer| peer.contains(r#""ID":"2""#)).unwrap_or_default();
        (!second.contains(r#""Node":"s3""#)).then(|| peers.clone())
    });
    has_voters(&servers[0], &["x", "s2", "s3"]);
    is_healthy(&servers[0]);
}

#[test]
fn a_single_server_keeps_its_data_under_a_new_name_and_a_copy_of_it_waits() {
    let mut server = new_server("s", 1, KEY);
    server.start();
    has_voters(&server, &["s"]);
    server.put("kv/a", "kept");
    server.stop(Signal::TERM);
    let mut copy = new_server("copy", 1, &format!("{KEY}{}", server.join()));
    let copied =
        Command::new("cp").arg("-a").args([server.path("data"), copy.path("data")]).status();
    assert!(copied.unwrap().success());
    copy.start();
    copy.shows("kv/a", "has reached none of its join addresses", true);
    server.start();
    copy.shows("kv/a", "the server s runs the member", true);
    server.stop(Signal::KILL);
    copy.logs("an agent is declared dead");
    server.start();
    keep_their_data(std::slice::from_ref(&server));
    assert!(copy.get("kv/a").contains("the server s runs the member"));

    drop(copy);
    server.stop(Signal::TERM);
    rename(&server, "x");
    server.start();
    keep_their_data(std::slice::from_ref(&server));
    has_voters(&server, &["x"]);
}

#[test]
fn a_server_that_has_had_data_never_founds() {
    let mut first = new_server("s1", 1, KEY);
    first.start();
    let mut second = new_server("s2", 1, &format!("{KEY}{}", first.join()));
    second.start();
    has_voters(&first, &["s1", "s2"]);
    is_healthy(&first);
    second.put("agent/leave", "");
    second.end();
    second.start();
    second.logs("joins as a new one");
    second.stop(Signal::KILL);
    first.stop(Signal::KILL);
    drop(std::fs::remove_dir_all(second.path("data/quorate/server")));
    second.write("conf/more.hcl", KEY);
    second.start();
    second.shows("kv/a", "has belonged to an ensemble", true);

    std::fs::remove_file(first.path("data/quorate/server/zoo.cfg")).unwrap();
    let (has_started, text) = first.run(&["agent", "-config-dir", "conf"]);
    assert!(!has_started && text.contains("its zoo.cfg is missing"), "{text}");
}

#[test]
fn a_renamed_agent_keeps_its_services_and_a_copy_does_not_evict_the_original() {
    let peer = Agent::started("peer", "");
    let mut agent = Agent::started("a", &peer.join());
    agent.put("agent/service/register", r#"{"Name":"web","Check":{"TTL":"10m"}}"#);
    agent.put("agent/check/pass/service:web", "");
    peer.shows("health/service/web?passing", r#""Node":"a""#, true);
    agent.stop(Signal::KILL);
    rename(&agent, "b");
    agent.start();
    agent.put("agent/check/pass/service:web", "");
    for it in [&agent, &peer] {
        it.shows("health/service/web?passing", r#""Node":"b""#, true);
        it.shows("catalog/nodes", r#""Node":"a""#, false);
    }

    let mut copy = Agent::new("copy", &peer.join());
    eventually("no file is replaced during the copy", || {
        let paths = [agent.path("data"), copy.path("")];
        let output = Command::new("cp").arg("-a").args(paths).output().unwrap();
        (!output.status.success()).then(|| format!("{output:?}"))
    });
    copy.start();
    for node in [r#""Node":"copy""#, r#""Node":"b""#] {
        for it in [&agent, &peer, &copy] {
            it.shows("health/service/web?passing", node, true);
        }
    }
}
