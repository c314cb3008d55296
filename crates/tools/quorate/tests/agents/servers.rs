//! Agents that run the ensemble themselves, and agents that forward to them.

use super::access::status;
use super::{Agent, eventually};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};
use rustix::process::Signal;
use serde_json::Value;
use std::time::{Duration, Instant};
use test_env::free_port;

pub(super) const KEY: &str = "encrypt = \"AAECAwQFBgcICQoLDA0ODw==\"\n";
pub(super) const DENY: &str = "acl { enabled = true, default_policy = \"deny\" }\n";
pub(super) const ROOT: &str = "acl { tokens { initial_management = \"root\" } }\n";
const TLS: &str = r#"tls { defaults { ca_file = "ca.pem", cert_file = "own.pem", key_file = "own.key"
    verify_incoming = true, verify_outgoing = true } internal_rpc { verify_server_hostname = true } }
"#;

/// A server that has not started.
pub(super) fn new_server(name: &str, expected: usize, more: &str) -> Agent {
    let server = Agent::new(name, more);
    write_server_file(&server, expected);
    server
}

pub(super) fn write_server_file(server: &Agent, expected: usize) {
    let port = free_port();
    let settings = format!(
        "server = true\nbootstrap_expect = {expected}\nports {{ server = {port}, serf_wan = -1 }}\n\
         quorate {{ embedded_ensemble = true }}"
    );
    server.write("conf/server.hcl", &settings);
}

/// Three servers that join each other, and have not started.
pub(super) fn three_servers(more: &str) -> [Agent; 3] {
    let servers = ["s1", "s2", "s3"].map(|name| new_server(name, 3, more));
    servers.iter().for_each(|server| server.write("conf/join.hcl", &join_all(&servers)));
    servers
}

pub(super) fn join_all(agents: &[Agent]) -> String {
    let addresses: Vec<String> =
        agents.iter().map(|it| format!("127.0.0.1:{}", it.gossip)).collect();
    format!("retry_join = {addresses:?}\n")
}

/// Waits until the ensemble has exactly these voters, and no other member.
#[track_caller]
pub(super) fn has_voters(agent: &Agent, names: &[&str]) {
    eventually("the voters", || {
        let response = agent.get("operator/raft/configuration?token=root");
        let body = response.split_once("\r\n\r\n").unwrap().1;
        let members: Value = serde_json::from_str(body).unwrap_or_default();
        let members = members["Servers"].as_array().cloned().unwrap_or_default();
        let is_voter = |name| members.iter().any(|it| it["Node"] == name && it["Voter"] == true);
        let is_done = members.len() == names.len() && names.iter().copied().all(is_voter);
        (!is_done).then(|| format!("{response}\n{}", agent.read("log")))
    });
}

/// Waits until `quorate ensemble status` finds all members in sync.
#[track_caller]
pub(super) fn is_healthy(server: &Agent) {
    eventually("the ensemble is healthy", || {
        let (_, text) = server.run(&["ensemble", "status", "--config", "conf"]);
        (!text.starts_with("Healthy")).then_some(text)
    });
}

struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Authority {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(rcgen::DnType::CommonName, "authority");
        Authority(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn issue(&self, agent: &Agent, name: &str) {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        agent.write("own.pem", &params.signed_by(&key, &self.0).unwrap().pem());
        agent.write("own.key", &key.serialize_pem());
        agent.write("ca.pem", &self.0.pem());
    }
}

#[test]
fn a_client_uses_keys_and_tokens_through_servers_and_keeps_only_hashes() {
    let authority = Authority::new();
    let mut servers = three_servers(&format!("{KEY}{DENY}{ROOT}{TLS}"));
    for server in &mut servers {
        authority.issue(server, "server.dc1.consul");
        server.start();
    }
    let service = "services = [{ name = \"web\" }]\n";
    let mut client = Agent::new("c", &format!("{KEY}{DENY}{TLS}{service}{}", join_all(&servers)));
    authority.issue(&client, "client.dc1.consul");
    client.start();
    has_voters(&client, &["s1", "s2", "s3"]);
    let rules = r#"key_prefix \"web/\" { policy = \"write\" }"#;
    client.put("acl/policy?token=root", &format!(r#"{{"Name":"web","Rules":"{rules}"}}"#));
    let grants = r#""Policies":[{"Name":"web"}],"ServiceIdentities":[{"ServiceName":"web"}]"#;
    let token = client.put("acl/token?token=root", &format!(r#"{{"Name":"shop",{grants}}}"#));
    let token: Value = serde_json::from_str(&token).unwrap();
    let secret = token["SecretID"].as_str().unwrap();
    assert_eq!(token["Name"], "shop");
    assert_eq!(client.put(&format!("kv/web/a%20b?token={secret}"), "one"), "true");
    assert!(servers[2].get("kv/web/a%20b?raw&token=root").ends_with("one"));
    for refused in [format!("kv/db?token={secret}"), "kv/web/a".to_owned()] {
        assert_eq!(status(&client.send(&format!("PUT /v1/{refused}"), "", "")), "403");
    }
    assert_eq!(client.get("agent/members?token=root").matches(r#""role":"consul""#).count(), 3);
    assert_eq!(client.get("status/peers").matches("127.0.0.1:").count(), 3);
    assert!(client.get("status/leader").contains("\"127.0.0.1:"));
    is_healthy(&servers[0]);

    servers[0].stop(Signal::KILL);
    client.shows(&format!("kv/web/a%20b?raw&token={secret}"), "\r\none", true);
    servers[1].stop(Signal::KILL);
    for agent in [&client, &servers[2]] {
        agent.shows("status/leader", "\r\n\r\n\"\"", true);
        agent.shows("kv/web/a?token=root", "No cluster leader", true);
    }
    client.stop(Signal::TERM);
    client.start();
    let copy = client.read("data/quorate/acls");
    assert!(copy.contains("shop") && !copy.contains(secret), "{copy}");
    for known in [secret, "root"] {
        client.shows(&format!("catalog/services?token={known}"), r#""web""#, true);
    }
}

#[test]
fn the_gossip_key_does_not_replace_a_certificate() {
    let authority = Authority::new();
    let mut server = new_server("s", 1, &format!("{KEY}{TLS}"));
    authority.issue(&server, "server.dc1.consul");
    server.start();
    has_voters(&server, &["s"]);
    let plain = Agent::started("plain", &format!("{KEY}{}", server.join()));
    plain.shows("kv/a", "the server requires TLS", true);
    let mut posing = new_server("posing", 1, &format!("{KEY}{TLS}{}", server.join()));
    authority.issue(&posing, "client.dc1.consul");
    posing.start();
    posing.logs("needs a server's certificate");
    has_voters(&server, &["s"]);
}

/// The client's arrival delays the next update of the new server's view of the cluster. Whether the
/// server decides during that delay depends on timers, so there are several attempts.
#[test]
fn a_server_that_has_just_met_an_ensemble_founds_no_second_one() {
    for _ in 0..3 {
        let mut first = new_server("first", 1, KEY);
        first.start();
        has_voters(&first, &["first"]);
        first.signal(Signal::STOP);
        let mut second = new_server("second", 1, &format!("{KEY}{}", first.join()));
        second.start();
        let _client = Agent::started("client", &format!("{KEY}{}", second.join()));
        second.logs("an agent has joined name=client");
        first.signal(Signal::CONT);
        has_voters(&first, &["first", "second"]);
    }
}

#[test]
fn sessions_outlast_their_server_and_end_with_their_agent_or_check() {
    let mut servers = three_servers(&format!("{KEY}quorate {{ session_grace = \"12s\" }}"));
    servers.iter_mut().for_each(Agent::start);
    let check = "checks = [{ id = \"up\", name = \"up\", ttl = \"1h\", status = \"passing\" }]\n";
    let mut client = Agent::started("c", &format!("{KEY}{check}{}", join_all(&servers)));
    let mut doomed = Agent::started("d", &format!("{KEY}{}", join_all(&servers)));
    [&client, &doomed, &servers[0]].into_iter().for_each(|it| has_voters(it, &["s1", "s2", "s3"]));
    let [of_client, of_doomed, of_server] =
        [&client, &doomed, &servers[0]].map(|agent| agent.create_session("", ""));
    let checked = client.create_session("", r#"{"NodeChecks":["up"]}"#);
    assert_eq!(client.put(&format!("kv/lock?acquire={of_client}"), ""), "true");
    assert!(client.get(&format!("session/info/{of_client}")).contains(r#""Node":"c""#));
    for (server, signal) in servers.iter_mut().zip([Signal::TERM, Signal::KILL, Signal::KILL]) {
        is_healthy(server);
        server.stop(signal);
        server.start();
    }
    client.stop(Signal::KILL);
    client.start();
    // Once this session has ended, so have the sessions of the servers' old processes.
    doomed.stop(Signal::KILL);
    servers[1].shows("session/list", &of_server, true);
    eventually("only the dead agent's session ends", || {
        let sessions = servers[1].get("session/list");
        let kept = [&of_client, &of_server, &checked].iter().all(|id| sessions.contains(*id));
        (!kept || sessions.contains(&of_doomed)).then_some(sessions)
    });
    client.put("agent/check/fail/up", "");
    servers[1].shows("session/list", &checked, false);
    let refusal = client.send("PUT /v1/session/create", "", r#"{"NodeChecks":["up"]}"#);
    assert!(refusal.contains("is in critical state"), "{refusal}");
    client.stop(Signal::TERM);
    assert!(!servers[1].get("kv/lock").contains(&of_client));
}

#[test]
fn a_server_at_a_new_address_finds_its_clients() {
    let mut server = new_server("s", 1, KEY);
    server.start();
    let client = Agent::started("c", &format!("{KEY}{}", server.join()));
    has_voters(&client, &["s"]);
    client.put("kv/a", "kept");
    eventually("the server has saved the client's address", || {
        let saved = server.read("data/quorate/server/agents");
        (saved != format!("127.0.0.1:{}", client.gossip)).then_some(saved)
    });
    server.stop(Signal::KILL);
    server.write("conf/moved.hcl", &format!("ports {{ serf_lan = {} }}", free_port()));
    server.start();
    client.shows("kv/a?raw", "kept", true);
}

#[test]
fn servers_are_added_replaced_moved_and_removed() {
    let mut first =
        new_server("s1", 1, &format!("{KEY}autopilot {{ cleanup_dead_servers = false }}"));
    first.start();
    has_voters(&first, &["s1"]);
    first.put("kv/a", "kept");
    let joining = format!("{KEY}{}", first.join());
    let [mut second, mut third, mut fourth] =
        ["s2", "s3", "s4"].map(|it| new_server(it, 1, &joining));
    second.start();
    third.start();
    has_voters(&first, &["s1", "s2", "s3"]);
    is_healthy(&first);

    // A server that has lost its disk gets its vote back under its name.
    second.stop(Signal::KILL);
    std::fs::remove_dir_all(second.path("data")).unwrap();
    second.start();
    second.shows("kv/a?raw", "kept", true);
    is_healthy(&first);

    third.stop(Signal::KILL);
    fourth.start();
    has_voters(&first, &["s1", "s2", "s3", "s4"]);
    first.shows("agent/members", r#""Status":4"#, true);
    is_degraded_by_one(&first);
    first.put("agent/force-leave/s3", "");
    has_voters(&first, &["s1", "s2", "s4"]);
    third.start();
    third.logs("joins as a new one");
    has_voters(&first, &["s1", "s2", "s3", "s4"]);
    is_healthy(&first);
    third.put("agent/leave", "");
    third.end();
    has_voters(&first, &["s1", "s2", "s4"]);

    for server in [&mut first, &mut second, &mut fourth] {
        server.stop(Signal::TERM);
        write_server_file(server, 1);
    }
    [&mut first, &mut second, &mut fourth].into_iter().for_each(Agent::start);
    fourth.shows("kv/a?raw", "kept", true);
    is_healthy(&fourth);
}

#[test]
fn a_server_that_has_joined_again_follows_revocations_and_ends_sessions() {
    let mut servers = three_servers(&format!("{KEY}{DENY}{ROOT}"));
    servers.iter_mut().for_each(Agent::start);
    let [first, _, third] = &servers;
    has_voters(first, &["s1", "s2", "s3"]);
    is_healthy(first);
    let token: Value = serde_json::from_str(&first.put("acl/token?token=root", "{}")).unwrap();
    let with_token = format!("catalog/services?token={}", token["SecretID"].as_str().unwrap());
    third.shows(&with_token, "200 OK", true);

    // Unlike a restart, a pause keeps the tasks that use the member which is replaced.
    third.signal(Signal::STOP);
    first.shows("agent/members?token=root", r#""Status":4"#, true);
    first.put("agent/force-leave/s3?token=root", "");
    has_voters(first, &["s1", "s2"]);
    third.signal(Signal::CONT);
    third.logs("joins as a new one");
    has_voters(third, &["s1", "s2", "s3"]);

    let accessor = token["AccessorID"].as_str().unwrap();
    let deleted = first.send(&format!("DELETE /v1/acl/token/{accessor}?token=root"), "", "");
    assert_eq!(status(&deleted), "200");
    third.shows(&with_token, "ACL not found", true);
    let session = third.create_session("root", r#"{"TTL":"10s"}"#);
    first.shows("session/list?token=root", &session, true);
    first.shows("session/list?token=root", &session, false);
}

#[track_caller]
fn is_degraded_by_one(server: &Agent) {
    eventually("all but one voter are in sync", || {
        let (_, text) = server.run(&["ensemble", "status", "--config", "conf"]);
        (!text.contains("3 of 4 voters are in sync")).then_some(text)
    });
}

#[test]
fn a_restore_and_a_recovery_work_from_the_agents_files() {
    let mut servers = three_servers(&format!("{KEY}{DENY}{ROOT}"));
    servers.iter_mut().for_each(Agent::start);
    let client = Agent::started("c", &format!("{KEY}{DENY}{}", join_all(&servers)));
    has_voters(&client, &["s1", "s2", "s3"]);
    client.put("kv/a?token=root", "saved");
    let backup = servers[0].path("backup.gz").display().to_string();
    let (is_done, text) = servers[0].run(&["backup", "--local", "conf", &backup]);
    assert!(is_done, "{text}");
    client.put("kv/a?token=root", "later");
    let token: Value = serde_json::from_str(&client.put("acl/token?token=root", "{}")).unwrap();
    let later_token = format!("catalog/services?token={}", token["SecretID"].as_str().unwrap());

    servers[0].stop(Signal::TERM);
    let (is_done, text) = servers[0].run(&["restore", &backup, "conf", "--no-wait"]);
    assert!(!is_done && text.contains("stop all members"), "{text}");
    servers[1..].iter_mut().for_each(|server| server.stop(Signal::TERM));
    let (is_done, text) = servers[0].run(&["restore", &backup, "conf", "--no-wait"]);
    assert!(is_done, "{text}");
    let token = text.split("--token ").last().unwrap().split_whitespace().next().unwrap();
    for server in &servers[1..] {
        let (is_done, text) = server.run(&["restore", &backup, "data", "--token", token]);
        assert!(is_done, "{text}");
    }
    servers.iter_mut().for_each(Agent::start);
    client.shows("kv/a?raw&token=root", "\r\nsaved", true);
    client.shows(&later_token, "ACL not found", true);
    is_healthy(&servers[0]);

    client.put("kv/a?token=root", "last");
    servers[0].shows("kv/a?raw&token=root", "\r\nlast", true);
    servers.iter_mut().for_each(|server| server.stop(Signal::KILL));
    let (is_done, text) = servers[0].run(&["recover", "conf", "--yes", "--no-wait"]);
    assert!(is_done, "{text}");
    std::fs::remove_dir_all(servers[1].path("data")).unwrap();
    servers.iter_mut().for_each(Agent::start);
    client.shows("kv/a?raw&token=root", "\r\nlast", true);
    servers[2].logs("move this directory aside");
    has_voters(&client, &["s1", "s2"]);
}

#[test]
fn after_a_restore_an_agent_has_its_grace_to_keep_its_sessions() {
    let mut server = new_server("s", 1, "quorate { session_grace = \"8s\" }");
    server.start();
    let [running, mut dead] = ["running", "dead"].map(|name| Agent::started(name, &server.join()));
    running.shows("kv/a", "HTTP/1.1 404", true);
    dead.shows("kv/a", "HTTP/1.1 404", true);
    let kept = running.create_session("", "");
    let lost = dead.create_session("", "");
    let (is_done, text) = server.run(&["backup", "--local", "conf", "backup.gz"]);
    assert!(is_done, "{text}");
    server.stop(Signal::TERM);
    dead.stop(Signal::KILL);
    let (is_done, text) = server.run(&["restore", "backup.gz", "conf", "--no-wait"]);
    assert!(is_done, "{text}");

    // The agent is paused, so that the server looks for it before its first heartbeat.
    running.signal(Signal::STOP);
    let started_at = Instant::now();
    server.start();
    server.shows("session/list", &kept, true);
    running.signal(Signal::CONT);
    server.shows(&format!("session/info/{lost}"), "\r\n[]", true);
    assert!(started_at.elapsed() >= Duration::from_secs(8), "a session ended without its grace");
    assert!(server.get("session/list").contains(&kept), "{}", server.read("log"));
}

#[test]
fn keys_never_get_two_homes() {
    let ensemble = quorate_test::Server::start().unwrap();
    let own_ensemble = format!("quorate {{ ensemble = \"{}\" }}\n", ensemble.address());
    let mut external = Agent::started("e", &own_ensemble);
    let mut server = new_server("s", 1, &external.join());
    server.start();
    server.shows("kv/a", "has an ensemble of its own", true);
    external.put("kv/a", "");
    external.stop(Signal::TERM);
    has_voters(&server, &["s"]);
    external.write("conf/join.hcl", &server.join());
    external.start();
    external.shows("kv/a", "this agent has another ensemble", true);

    server.write("both.hcl", &own_ensemble);
    let (is_valid, text) = server.run(&["agent", "validate", "conf", "both.hcl"]);
    assert!(!is_valid && text.contains("two homes"), "{text}");
    let as_in_1_1 =
        Agent::started("old", "server = true\nbootstrap_expect = 1\nports { serf_wan = -1 }");
    assert!(as_in_1_1.get("kv/a").contains("--embedded-ensemble"));
    assert!(as_in_1_1.run(&["agent", "validate", "conf"]).1.contains("--embedded-ensemble"));
}

#[test]
fn an_agent_with_external_keys_becomes_a_server_only_after_the_operator_confirms() {
    let ensemble = quorate_test::Server::start().unwrap();
    let mut agent = Agent::new("a", "");
    agent.start_with(&["--ensemble", ensemble.address()]);
    agent.put("kv/a", "");
    agent.stop(Signal::TERM);
    write_server_file(&agent, 1);
    let (has_started, text) = agent.run(&["agent", "-config-dir", "conf"]);
    assert!(!has_started && text.contains("`consul kv export`"), "{text}");

    let (_, file) = text.trim_end().rsplit_once(" remove ").unwrap();
    std::fs::remove_file(agent.path(file)).unwrap();
    agent.start();
    agent.shows("kv/a", "HTTP/1.1 404", true);
}
