//! What Consul's tools and dashboards read about the servers.

use super::access::status;
use super::servers::{DENY, KEY, ROOT, has_voters, join_all, three_servers};
use super::{Agent, eventually, header};
use rustix::process::Signal;
use serde_json::Value;

const HEALTH: &str = "operator/autopilot/health?token=root";
const METRICS: &str = "agent/metrics?format=prometheus&token=root";

/// Three healthy servers, of which the first leads, and a client.
fn healthy_site() -> ([Agent; 3], Agent) {
    let mut servers = three_servers(&format!("{KEY}{DENY}{ROOT}"));
    servers.iter_mut().for_each(Agent::start);
    let client = Agent::started("c", &format!("{KEY}{DENY}{}", join_all(&servers)));
    has_voters(&client, &["s1", "s2", "s3"]);
    servers.iter().chain([&client]).for_each(|agent| agent.shows(HEALTH, "200 OK", true));
    servers.sort_by_cached_key(|server| stats(server)["consul"]["leader"] != "true");
    (servers, client)
}

fn json_body(response: &str) -> Value {
    let body = response.split_once("\r\n\r\n").unwrap().1;
    serde_json::from_str(body).unwrap_or_else(|_| panic!("{response}"))
}

fn stats(agent: &Agent) -> Value {
    json_body(&agent.get("agent/self?token=root"))["Stats"].take()
}

fn raft_index(server: &Agent, name: &str) -> u64 {
    stats(server)["raft"][name].as_str().unwrap().parse().unwrap()
}

#[track_caller]
fn metric(server: &Agent, name: &str) -> f64 {
    let text = server.get(METRICS);
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("no {name} in {text}")).parse().unwrap()
}

#[test]
fn consul_info_shows_one_leader_and_the_progress_of_each_server() {
    let (mut servers, client) = healthy_site();
    let leader_address = json_body(&client.get("status/leader"));
    client.put("kv/a?token=root", "");
    let written = client.get("kv/a?token=root");
    let index: u64 = header(&written, "X-Consul-Index").parse().unwrap();
    for (server, state) in servers.iter().zip(["Leader", "Follower", "Follower"]) {
        server.shows("kv/a?token=root", "200 OK", true);
        let stats = stats(server);
        assert_eq!(stats["consul"]["leader"], (state == "Leader").to_string());
        assert_eq!(stats["consul"]["leader_addr"], leader_address);
        assert_eq!(stats["raft"]["state"], state);
        assert_eq!(stats["raft"]["num_peers"], "2");
        for name in ["last_log_index", "commit_index", "applied_index"] {
            assert!(raft_index(server, name) >= index, "{name}: {stats}");
        }
    }
    let of_client = stats(&client);
    assert_eq!(of_client["consul"]["server"], "false");
    assert_eq!(of_client["consul"]["known_servers"], "3");
    assert_eq!(of_client.get("raft"), None);

    servers[1..].iter_mut().for_each(|server| server.stop(Signal::KILL));
    eventually("the leader steps down", || {
        let stats = stats(&servers[0]);
        let consul = &stats["consul"];
        (consul["leader"] != "false" || consul["leader_addr"] != "").then(|| stats.to_string())
    });
}

#[test]
fn autopilot_and_the_metrics_follow_the_loss_of_servers() {
    let (mut servers, client) = healthy_site();
    for path in ["operator/autopilot/health", "operator/autopilot/configuration"] {
        assert_eq!(status(&client.get(path)), "403");
    }
    let configuration = json_body(&client.get("operator/autopilot/configuration?token=root"));
    assert_eq!(configuration["MinQuorum"], 0);
    assert_eq!(configuration["CleanupDeadServers"], true);
    let health = json_body(&client.get(HEALTH));
    assert_eq!(health["FailureTolerance"], 1);
    let listed = health["Servers"].as_array().unwrap();
    assert_eq!(listed.iter().filter(|server| server["Leader"] == true).count(), 1);
    assert!(listed.iter().all(|server| server["LastIndex"].as_u64() > Some(0)), "{health}");
    assert_eq!(servers.each_ref().map(|it| metric(it, "consul_server_isLeader")), [1.0, 0.0, 0.0]);
    assert_eq!(metric(&servers[1], "consul_autopilot_healthy"), 1.0);
    assert_eq!(metric(&servers[1], "consul_autopilot_failure_tolerance"), 1.0);

    servers[2].stop(Signal::KILL);
    let response = client.get(HEALTH);
    assert_eq!(status(&response), "429", "{response}");
    assert_eq!(json_body(&response)["FailureTolerance"], 0);
    assert_eq!(metric(&servers[0], "consul_autopilot_healthy"), 0.0);
    servers[0].shows(HEALTH, r#""SerfStatus":"failed""#, true);
    servers[2].start();
    client.shows(HEALTH, "200 OK", true);

    servers[1..].iter_mut().for_each(|server| server.stop(Signal::KILL));
    for agent in [&servers[0], &client] {
        agent.shows(HEALTH, "No cluster leader", true);
    }
    assert_eq!(metric(&servers[0], "consul_server_isLeader"), 0.0);
    assert_eq!(metric(&servers[0], "consul_autopilot_healthy"), 0.0);
    assert_eq!(status(&client.get("operator/raft/configuration?stale&token=root")), "200");
}

#[test]
fn the_leader_counts_writes_and_has_every_metric_that_an_alert_needs() {
    let ([leader, _second, _third], client) = healthy_site();
    let counters = ["consul_raft_apply", "consul_raft_commitTime_count"];
    let before = counters.map(|name| metric(&leader, name));
    leader.put("kv/a?token=root", "");
    leader.put("txn?token=root", r#"[{"KV":{"Verb":"get","Key":"a"}}]"#);
    leader.put("txn?token=root", r#"[{"KV":{"Verb":"delete","Key":"a"}}]"#);
    leader.create_session("root", "");
    for name in ["consul_kvs_apply_count", "consul_txn_apply_count", "consul_session_apply_count"] {
        assert_eq!(metric(&leader, name), 1.0, "{name}");
    }
    for (name, before) in counters.into_iter().zip(before) {
        eventually(name, || (metric(&leader, name) < before + 3.0).then(|| leader.get(METRICS)));
    }
    for name in ["state_leader", "state_candidate", "leader_lastContact_count"] {
        assert!(metric(&leader, &format!("consul_raft_{name}")) >= 1.0, "{name}");
    }
    assert!(leader.get("agent/metrics?token=root").contains("consul.autopilot.healthy"));
    assert!(!client.get(METRICS).contains("\nconsul_"));

    let rules = include_str!("../../../../../packaging/agent-alerts.yaml");
    let words = rules.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    for name in words.filter(|word| word.starts_with("consul_")) {
        assert!(metric(&leader, name) >= 0.0, "{name}");
    }
}
