//! Crashes, duplicate names, and agents that leave.

use super::servers::{KEY, has_voters, new_server};
use super::{Agent, eventually};
use crate::command;
use quorate_test::Server;
use rustix::process::Signal;

#[test]
fn second_agent_with_a_name_is_refused_and_both_say_so() {
    let seed = Agent::started("seed", "");
    let first = Agent::started("web", &(seed.join() + "node_meta { which = \"first\" }"));
    seed.shows("catalog/node/web", "first", true);
    for join in [seed.join(), first.join()] {
        let mut second = Agent::started("web", &join);
        assert_eq!(second.end(), Some(1));
        second.logs(&format!("127.0.0.1:{} already has the node name \"web\"", first.gossip));
        first.logs(&format!("127.0.0.1:{}", second.gossip));
        assert!(seed.get("catalog/node/WEB").contains("first"));
    }
}

#[test]
fn sessions_outlive_a_restart_of_their_agent_and_end_as_in_consul_without_it() {
    let server = Server::with(&[("tickTime", "200"), ("maxSessionTimeout", "60000")]).unwrap();
    let ensemble =
        format!("quorate {{ ensemble = \"{}\", session_grace = \"6s\" }}\n", server.address());
    let other = Agent::started("other", &ensemble);
    let mut agent = Agent::started("a", &(ensemble + &other.join()));
    agent.put("agent/check/register", r#"{"Name":"job","TTL":"10m","Status":"passing"}"#);
    let checks = [("serf", r#"["serfHealth"]"#), ("job", r#"["job"]"#), ("plain", "[]")];
    for (name, checks) in checks {
        let created = agent.put("session/create", &format!(r#"{{"Checks":{checks}}}"#));
        let id = created.split('"').nth(3).unwrap();
        assert_eq!(agent.put(&format!("kv/{name}?acquire={id}"), ""), "true");
    }
    agent.stop(Signal::KILL);
    agent.start();
    // Kill a second agent that also has a session. When that session disappears, enough time has
    // passed for the ZooKeeper session of a killed agent to expire.
    let mut witness = Agent::started("witness", &agent.read("conf/more.hcl"));
    witness.put("session/create", "");
    witness.stop(Signal::KILL);
    other.shows("session/list", "witness", false);
    assert_eq!(other.get("kv/?recurse").matches("Session").count(), 3);

    agent.put("agent/check/fail/job", "");
    other.shows("kv/job", "Session", false);
    agent.stop(Signal::KILL);
    other.shows("kv/serf", "Session", false);
    assert!(other.get("kv/plain").contains("Session"));
    other.put("agent/force-leave/a", "");
    assert!(!other.get("kv/plain").contains("Session"));
}

/// The first agent is a reaper itself, and stays connected for longer than the test waits.
#[test]
fn a_ttl_expires_while_its_dead_agent_still_appears_connected() {
    let server = Server::with(&[("maxSessionTimeout", "600000")]).unwrap();
    let ensemble =
        format!("quorate {{ ensemble = \"{}\", session_grace = \"10m\" }}\n", server.address());
    let mut agent = Agent::started("a", &ensemble);
    agent.put("kv/ready", "");
    let other = Agent::started("other", &(ensemble + &agent.join()));
    // An agent that dies while it takes its lease blocks the semaphore for its `session_grace`.
    eventually("both agents are reapers", || {
        let stat = ["shell", "-server", server.address(), "stat", "/consul/reapers/leases"];
        let stat = String::from_utf8(command(&stat).output().unwrap().stdout).unwrap();
        Some(stat).filter(|stat| !stat.contains("numChildren = 2"))
    });
    let created = agent.put("session/create", r#"{"TTL":"10s","Checks":[]}"#);
    let id = created.split('"').nth(3).unwrap();
    assert_eq!(agent.put(&format!("kv/lock?acquire={id}"), ""), "true");
    agent.stop(Signal::KILL);
    other.shows("kv/lock", "Session", false);
}

#[test]
fn external_service_outlives_the_agent_that_registered_it() {
    let stays = Agent::started("stays", "");
    let mut leaves = Agent::started("leaves", &stays.join());
    leaves.shows("catalog/nodes", "stays", true);
    // The record is too large for a datagram, so the agent must wait for anti-entropy.
    let tags = format!("{:?}", (0..9).map(|tag| format!("{tag:0200}")).collect::<Vec<_>>());
    leaves.put(
        "catalog/register",
        &format!(r#"{{"Node":"x","Address":"h","Service":{{"Service":"db","Tags":{tags}}}}}"#),
    );
    leaves.stop(Signal::TERM);
    stays.shows("catalog/nodes", "leaves", false);
    stays.put("agent/force-leave/leaves?prune", "");
    assert!(!(stays.get("catalog/nodes") + &stays.get("agent/members")).contains("leaves"));
    assert!(stays.get("health/service/db?passing").contains(r#""Node":"x""#));
    stays.put("catalog/deregister", r#"{"Node":"X"}"#);
    assert!(stays.get("catalog/services").ends_with(r#"{"consul":[]}"#));
}

#[test]
fn a_dead_host_is_offered_only_with_the_guard() {
    let agent = Agent::started("a", "");
    let mut lost = Agent::started("b", &(agent.join() + "service { name = \"db\" }"));
    agent.shows("health/service/db?passing", r#""Node":"b""#, true);
    assert_eq!(agent.resolve("db.service.consul"), "NoError A:0");
    lost.stop(Signal::KILL);
    agent.shows("health/state/critical", "serfHealth", true);
    assert!(agent.get("health/service/db?passing").ends_with("[]"));
    assert!(agent.get("health/service/db").contains(r#""Status":"critical""#));
    assert_eq!(agent.resolve("db.service.consul"), "NoError");
    agent.write("conf/more.hcl", "quorate { guard { enabled = true } }");
    agent.put("agent/reload", "");
    assert!(agent.get("health/service/db?passing").contains("X-Quorate-Guard: 1 of 1 instances"));
    assert_eq!(agent.resolve("db.service.consul"), "NoError A:0 TXT:0");
}

#[test]
fn a_dead_host_stays_withdrawn_after_a_restart_and_on_an_agent_that_joins_then() {
    let mut agent = Agent::started("a", "");
    let mut lost = Agent::started("b", &(agent.join() + "service { name = \"db\" }"));
    agent.shows("health/service/db?passing", r#""Node":"b""#, true);
    lost.stop(Signal::KILL);
    agent.shows("health/service/db?passing", r#""Node":"b""#, false);
    agent.stop(Signal::TERM);
    agent.start();
    assert!(agent.get("health/service/db?passing").ends_with("[]"));
    let new = Agent::started("new", &agent.join());
    new.shows("health/service/db", r#""Node":"b""#, true);
    assert!(new.get("health/service/db?passing").ends_with("[]"));
}

/// Two agents with these settings hold locks and crash. Only one restarts with its data.
fn only_the_replaced_agent_loses_its_lock(observer: &Agent, settings: &str) {
    let mut agents = ["restarted", "replaced"].map(|name| {
        let agent = Agent::started(name, settings);
        agent.shows(&format!("kv/{name}"), "HTTP/1.1 404", true);
        let session = agent.create_session("", "");
        assert_eq!(agent.put(&format!("kv/{name}?acquire={session}"), ""), "true");
        agent
    });
    let plain = agents[1].create_session("", r#"{"Checks":[]}"#);
    agents[0].stop(Signal::KILL);
    agents[0].start();
    agents[1].stop(Signal::KILL);
    std::fs::remove_dir_all(agents[1].path("data")).unwrap();
    agents[1].start();
    agents[1].shows("kv/replaced", "HTTP/1.1 200", true);
    let new = agents[1].create_session("", "");
    agents[1].logs("its agent was replaced");
    observer.shows("kv/replaced", "Session", false);
    assert!(observer.get("kv/restarted").contains("Session"));
    let sessions = observer.get("session/list");
    assert!(sessions.contains(&plain) && sessions.contains(&new), "{sessions}");
}

#[test]
fn an_empty_agent_ends_the_sessions_of_its_namesake_in_an_external_ensemble() {
    let server = Server::with(&[("maxSessionTimeout", "60000")]).unwrap();
    let ensemble = format!("quorate {{ ensemble = \"{}\" }}\n", server.address());
    let other = Agent::started("other", &ensemble);
    only_the_replaced_agent_loses_its_lock(&other, &(ensemble + &other.join()));
}

#[test]
fn an_empty_agent_ends_the_sessions_of_its_namesake_on_the_servers() {
    let mut server = new_server("s", 1, KEY);
    server.start();
    has_voters(&server, &["s"]);
    only_the_replaced_agent_loses_its_lock(&server, &format!("{KEY}{}", server.join()));
}
