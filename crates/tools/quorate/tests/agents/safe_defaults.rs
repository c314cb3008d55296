//! What an agent binds, refuses and takes over, so that no stranger reaches its data.

use super::Agent;
use super::access::ACL;
use crate::command;
use quorate_test::Server;
use rustix::process::Signal;
use std::net::{TcpListener, UdpSocket};

const OLD_KEY: &str = "AAECAwQFBgcICQoLDA0ODw==";
const NEW_KEY: &str = "EBESExQVFhcYGRobHB0eHw==";

fn validate(agent: &Agent, flags: &str) -> (bool, String) {
    agent.run(&Vec::from_iter(["agent", "validate"].into_iter().chain(flags.split(' '))))
}

/// An agent whose `encrypt` is the old key, and whose directory has Consul's keyring.
fn after_consul(more: &str, keys: &[&str]) -> Agent {
    let agent = Agent::new("a", &format!("encrypt = \"{OLD_KEY}\"\n{more}"));
    save_consul_keys(&agent, keys);
    agent
}

fn save_consul_keys(agent: &Agent, keys: &[&str]) {
    std::fs::create_dir_all(agent.path("data/serf")).unwrap();
    agent.write("data/serf/local.keyring", &format!("{keys:?}"));
}

/// Starts the agent, and returns whether it accepts the old and the new key.
fn accepted_keys(agent: &mut Agent) -> [bool; 2] {
    agent.start();
    let keys = agent.get("operator/keyring");
    agent.stop(Signal::KILL);
    [OLD_KEY, NEW_KEY].map(|key| keys.contains(key))
}

#[test]
#[cfg(target_os = "linux")]
fn an_agent_without_settings_binds_only_loopback() {
    let mut agent = Agent::new("a", "");
    let Agent { gossip, http, dns, .. } = agent;
    let line = format!("agent --port {gossip} -http-port {http} -dns-port {dns}");
    agent.spawn(&mut command(&Vec::from_iter(line.split(' '))));
    for port in [gossip, http, dns] {
        // A socket on all addresses would occupy this one too.
        TcpListener::bind(("127.0.0.2", port)).unwrap();
        UdpSocket::bind(("127.0.0.2", port)).unwrap();
    }
}

#[test]
fn a_file_an_address_a_peer_or_a_key_keeps_an_agent_reachable() {
    let agent = Agent::new("a", "");
    agent.write("empty.json", "{}");
    agent.write("keys", OLD_KEY);
    std::fs::create_dir(agent.path("none")).unwrap();
    for (flags, is_reachable) in [
        ("--name a --data-dir data --ensemble 127.0.0.1:1", false),
        ("-config-dir none", false),
        ("empty.json", true),
        ("-server", true),
        ("--join other", true),
        ("-retry-join-wan other", true),
        ("--advertise 192.0.2.1", true),
        ("-client 0.0.0.0", true),
        ("--keys keys", true),
    ] {
        let (is_valid, text) = validate(&agent, flags);
        assert!(is_valid && text.contains("only on loopback") != is_reachable, "{flags}: {text}");
    }
}

#[test]
fn a_protected_api_needs_a_gossip_key_and_a_login() {
    let server = Server::start().unwrap();
    let agent = Agent::new("a", &format!("quorate {{ ensemble = \"{}\" }}", server.address()));
    for (name, text) in [
        ("tokens", "secret"),
        ("keys", OLD_KEY),
        ("auth", "digest agent:secret"),
        ("ip", "ip 127.0.0.1"),
        ("deny.hcl", ACL),
        ("login.hcl", "quorate { ensemble_auth_file = \"auth\" }"),
        ("no-login.hcl", "quorate { ensemble_auth_file = \"ip\" }"),
        ("acl.hcl", "quorate { ensemble_acl = [\"auth::cdrwa\"] }"),
    ] {
        agent.write(name, text);
    }
    for (flags, expected) in [
        ("--token-file tokens --join other", "--token-file cannot be enforced without gossip"),
        ("--token-file tokens --join other --keys keys", "is valid"),
        ("--token-file tokens", "is valid"),
        ("conf --token-file tokens", "quorate.ensemble_auth_file on all agents"),
        ("conf deny.hcl", "quorate.ensemble_auth_file on all agents"),
        ("conf deny.hcl no-login.hcl", "quorate.ensemble_auth_file on all agents"),
        ("conf deny.hcl acl.hcl", "quorate.ensemble_auth_file on all agents"),
        ("conf deny.hcl login.hcl", "is valid"),
    ] {
        let (is_valid, text) = validate(&agent, flags);
        assert!(is_valid == (expected == "is valid") && text.contains(expected), "{flags}: {text}");
    }
}

#[test]
fn an_agent_without_a_login_does_not_keep_the_znodes_of_a_denying_cluster_open() {
    let server = Server::start().unwrap();
    let ensemble = format!("quorate {{ ensemble = \"{}\" }}\n", server.address());
    let mut without = Agent::started("without", &ensemble);
    without.put("kv/password", "1");
    let login = "quorate { ensemble_auth_file = \"auth\" }\n";
    let mut strict = Agent::new("strict", &format!("{ACL}{ensemble}{login}{}", without.join()));
    strict.write("auth", "digest agent:secret");
    strict.start();
    strict.logs("the znodes keep their ACLs");
    without.logs("any client of the ensemble can read and change the keys");
    without.stop(Signal::TERM);
    strict.logs("the znodes have their new ACL");
    let get = ["shell", "-server", server.address(), "get", "/consul/keys/password"];
    assert!(!strict.run(&get).0);
    assert!(strict.get("kv/password?raw&token=root").ends_with('1'));

    without.launch(&mut command(&["agent", "-config-dir", "conf"]));
    without.logs("cannot be enforced without a login");
    assert_eq!(without.end(), Some(1));
}

#[test]
fn consuls_keyring_takes_precedence_over_encrypt() {
    let mut agent = after_consul("", &[NEW_KEY]);
    let (is_valid, text) = validate(&agent, "conf");
    assert!(is_valid && text.contains("encrypt: has no effect"), "{text}");
    assert!(!agent.path("data/quorate").exists());
    for start in ["first", "second"] {
        assert_eq!(accepted_keys(&mut agent), [false, true], "{start}");
    }
    assert_eq!(accepted_keys(&mut after_consul("", &[OLD_KEY, NEW_KEY])), [true, true]);
    let mut unused = after_consul("disable_keyring_file = true", &[NEW_KEY]);
    assert_eq!(accepted_keys(&mut unused), [true, false]);
}

#[test]
fn an_agent_that_has_run_with_encrypt_keeps_the_key_of_its_cluster() {
    let mut agent = after_consul("", &[OLD_KEY]);
    assert_eq!(accepted_keys(&mut agent), [true, false]);
    assert!(!validate(&agent, "conf").1.contains("warning"));
    save_consul_keys(&agent, &[NEW_KEY]);
    assert!(validate(&agent, "conf").1.contains("Consul has replaced it"));
    assert_eq!(accepted_keys(&mut agent), [true, false]);
}
