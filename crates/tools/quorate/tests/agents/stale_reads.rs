//! Reads of keys with `stale` while the servers have no quorum.

use super::access::status;
use super::servers::{
    DENY, KEY, ROOT, has_voters, is_healthy, join_all, new_server, three_servers,
};
use super::{Agent, eventually, header, read_response};
use rustix::process::Signal;
use serde_json::Value;
use std::time::{Duration, Instant};

/// Three running servers that all have the keys `web/a` and `db`, and a client.
fn site_with_keys(settings: &str) -> ([Agent; 3], Agent) {
    let mut servers = three_servers(&format!("{KEY}{DENY}{ROOT}{settings}"));
    servers.iter_mut().for_each(Agent::start);
    let client = Agent::started("c", &format!("{KEY}{DENY}{}", join_all(&servers)));
    has_voters(&client, &["s1", "s2", "s3"]);
    is_healthy(&servers[0]);
    client.put("kv/db?token=root", "secret");
    client.put("kv/web/a?token=root", "old");
    servers.iter().for_each(|server| server.shows("kv/web/a?raw&token=root", "\r\nold", true));
    (servers, client)
}

/// The secret of a new token that may read the keys below `web/`.
fn create_web_token(agent: &Agent) -> String {
    let rules = r#"key_prefix \"web/\" { policy = \"read\" }"#;
    agent.put("acl/policy?token=root", &format!(r#"{{"Name":"web","Rules":"{rules}"}}"#));
    let token = agent.put("acl/token?token=root", r#"{"Policies":[{"Name":"web"}]}"#);
    let token: Value = serde_json::from_str(&token).unwrap();
    token["SecretID"].as_str().unwrap().to_owned()
}

/// Waits until the agent's data is older than this. Every read until then must succeed.
fn read_until_older_than(agent: &Agent, age_ms: u64) {
    eventually("the data is old", || {
        let response = agent.get("kv/web/a?raw&stale&token=root");
        assert!(response.ends_with("\r\nold"), "{response}");
        let is_old = header(&response, "X-Consul-LastContact").parse::<u64>().unwrap() > age_ms;
        (!is_old || header(&response, "X-Consul-KnownLeader") == "true").then_some(response)
    });
}

#[test]
fn stale_reads_continue_without_a_quorum_under_the_last_known_acls() {
    let allow = "acl { down_policy = \"allow\", token_ttl = \"3s\" }\n";
    let (mut servers, client) = site_with_keys(allow);
    let token = create_web_token(&servers[0]);
    let before = client.get("kv/web/a?stale&token=root");
    assert_eq!(header(&before, "X-Consul-KnownLeader"), "true");
    let index = header(&before, "X-Consul-Index");
    let watch = format!("GET /v1/kv/web/a?raw&stale&index={index}&token={token}");
    let early_watch = servers[0].begin_request(&watch, "", "");

    servers[1..].iter_mut().for_each(|server| server.stop(Signal::KILL));
    // By this time the down policy applies.
    read_until_older_than(&client, 4000);
    for agent in [&client, &servers[0]] {
        let read = |query: &str| agent.get(&format!("kv/{query}&token={token}"));
        assert!(read("web/a?raw&max_stale=1h").ends_with("\r\nold"));
        assert!(read("?keys&stale").ends_with(r#"["web/a"]"#));
        assert!(read("web/?recurse&stale").contains(r#""Value":"b2xk""#));
        assert_eq!(status(&read("web/missing?stale")), "404");
        assert_eq!(status(&read("db?stale")), "403");
        assert_eq!(status(&agent.get("kv/web/a?stale")), "403");
    }
    for query in ["stale&max_stale=1s&token=root", "token=root", "stale&token=unknown"] {
        let response = client.get(&format!("kv/web/a?{query}"));
        assert!(status(&response) == "500" && response.contains("No cluster leader"), "{response}");
    }

    let started_at = Instant::now();
    let unchanged = client.get(&format!("kv/web/a?stale&index={index}&wait=1s&token=root"));
    assert!(started_at.elapsed() >= Duration::from_secs(1), "the query did not block");
    assert_eq!(header(&unchanged, "X-Consul-Index"), index);
    assert!(client.get("kv/web/a?raw&stale&index=1&token=root").ends_with("\r\nold"));

    let late_watch = servers[0].begin_request(&watch, "", "");
    servers[1].start();
    client.shows("kv/web/a?token=root", "200 OK", true);
    client.put("kv/web/a?token=root", "new");
    for response in [early_watch, late_watch].map(read_response) {
        assert!(response.ends_with("\r\nnew"), "{response}");
        assert_eq!(header(&response, "X-Consul-KnownLeader"), "true");
    }
}

#[test]
fn a_server_that_has_not_caught_up_since_its_start_reports_no_key_as_missing() {
    let (mut servers, client) = site_with_keys("");
    servers.iter_mut().for_each(|server| server.stop(Signal::KILL));
    servers[0].start();
    let mut new = new_server("s4", 3, &format!("{KEY}{DENY}{ROOT}{}", servers[0].join()));
    new.start();
    for agent in [&servers[0], &new, &client] {
        let response = agent.get("kv/web/a?stale&token=root");
        assert_eq!(status(&response), "500", "{response}");
    }
    servers[1].start();
    eventually("the keys are back", || {
        let response = new.get("kv/web/?recurse&stale&token=root");
        assert_ne!(status(&response), "404");
        (status(&response) != "200").then_some(response)
    });
}
