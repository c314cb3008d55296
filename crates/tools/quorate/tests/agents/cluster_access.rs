//! Access control between agents, between datacenters, and in the ensemble.

use super::access::{ACL, TOKENS, status};
use super::{Agent, eventually};
use crate::command;
use quorate_test::Server;
use rustix::process::Signal;
use test_env::free_port;

const KEY: &str = "encrypt = \"AAECAwQFBgcICQoLDA0ODw==\"\n";
const FILES: &str = "quorate { acl_files = [\"acl.hcl\"] }\n";

fn with_tokens(name: &str, more: &str) -> Agent {
    let mut agent = Agent::new(name, &format!("{KEY}{FILES}{more}"));
    agent.write("acl.hcl", TOKENS);
    agent.write("auth", "digest agent:secret\n");
    agent.start();
    agent
}

fn is_closed(agent: &Agent) -> bool {
    let denied = ["kv/password", "operator/keyring"].map(|it| status(&agent.get(it)) == "403");
    denied == [true; 2]
        && agent.get("catalog/services").ends_with("{}")
        && !agent.resolve("db.service.consul").contains(" A:")
}

#[test]
fn an_agent_never_has_a_weaker_default_than_its_cluster() {
    let ensemble = Server::start().unwrap();
    let auth = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&auth, "digest agent:secret").unwrap();
    let login = format!("ensemble_auth_file = {:?}", auth.path());
    let shared = format!("quorate {{ ensemble = \"{}\", {login} }}\n", ensemble.address());
    let mut server = with_tokens("server", &format!("{ACL}{shared}"));
    server.put("kv/password?token=root", "1");
    let mut bare = Agent::started("bare", &format!("{KEY}{shared}{}", server.join()));
    let lax = with_tokens("lax", &format!("acl {{ enabled = true }}\n{shared}{}", server.join()));
    for agent in [&bare, &lax] {
        agent.logs("the cluster denies requests by default");
        assert!(is_closed(agent));
    }
    lax.shows("catalog/services?token=hush", "web", true);
    server.logs("the ACL policies differ");
    assert!(!server.get("agent/members?token=root").contains("acl-"));
    server.shows("catalog/nodes?token=root", "lax", true);

    drop(lax);
    server.stop(Signal::TERM);
    eventually("the catalog is saved", || {
        (!bare.path("data/quorate/registry").exists()).then(String::new)
    });
    bare.stop(Signal::KILL);
    bare.start();
    assert!(is_closed(&bare), "a restart without the cluster");
    let new = Agent::started("new", &bare.read("conf/more.hcl"));
    let second = Agent::started("second", &format!("{KEY}{shared}{}", new.join()));
    assert!(!second.get("operator/keyring").contains("200 OK"), "two new agents are no cluster");
    drop(second);
    assert_eq!(status(&new.get("kv/password")), "403", "the ensemble knows the default");
    assert_eq!(
        ["operator/keyring", "catalog/services"].map(|it| status(&new.get(it)).to_owned()),
        ["403", "500"]
    );
    assert_eq!(new.resolve("db.service.consul"), "ServerFailure");
    drop(new);
    let other_path = bare
        .read("conf/more.hcl")
        .replace(ensemble.address(), &format!("{}/other", ensemble.address()));
    let new = Agent::started("new", &other_path);
    for path in ["kv/password", "operator/keyring"] {
        assert!(new.get(path).contains("has not reached any of its join addresses"), "{path}");
    }
    for path in ["catalog/register", "catalog/deregister", "quorate/notes?service=db"] {
        assert_eq!(status(&new.send(&format!("PUT /v1/{path}"), "", "{}")), "500", "{path}");
    }
    drop(new);
    let west = Agent::started("west", &format!("datacenter = \"west\"\n{shared}"));
    west.logs("give each datacenter its own path");
    drop(west);

    server.start();
    server.shows("agent/members?token=root", "bare", true);
    // Both agents have restarted since they saw the default of lax, so it counts as `deny`.
    server.put("agent/force-leave/lax?prune&token=root", "");
    server.write("conf/more.hcl", &format!("{KEY}{shared}"));
    server.signal(Signal::HUP);
    server.logs("the reload turns ACLs off");
    bare.shows("kv/password?raw", "200 OK", true);
    // An agent that finds `deny` in the ensemble keeps it until another agent tells it otherwise.
    server.write("commands", "addauth digest agent:secret\nget /consul/policy/dc1\n");
    eventually("the ensemble has the open default", || {
        let commands = std::fs::File::open(server.path("commands")).unwrap();
        let shell = command(&["shell", "-server", ensemble.address()]).stdin(commands).output();
        let epoch = String::from_utf8(shell.unwrap().stdout).unwrap();
        Some(epoch).filter(|epoch| !epoch.lines().any(|line| line == "2"))
    });
    Agent::started("alone", &shared).shows("kv/password?raw", "200 OK", true);
}

#[test]
fn a_clone_that_leaves_does_not_end_the_sessions_of_its_original() {
    let ensemble = Server::start().unwrap();
    let shared = format!("quorate {{ ensemble = \"{}\" }}\n", ensemble.address());
    let mut original = Agent::started("twin", &shared);
    original.put("session/create", r#"{"Name":"kept"}"#);
    Agent::started("twin", &shared).stop(Signal::TERM);
    let witness = Agent::started("witness", &shared);
    assert!(witness.get("session/list").contains("kept"));
    original.stop(Signal::TERM);
    assert!(!witness.get("session/list").contains("kept"));
}

#[test]
fn another_datacenter_applies_the_callers_token() {
    let wan = free_port();
    let tokens = "acl { tokens { default = \"root\" } }\n";
    let west = format!("datacenter = \"west\"\nserver = true\nports {{ serf_wan = {wan} }}\n");
    let gateway =
        format!("retry_join_wan = [\"127.0.0.1:{wan}\"]\nports {{ serf_wan = {} }}\n", free_port());
    let gateway = Agent::started("gateway", &format!("{KEY}{gateway}"));
    gateway.logs("cannot join another datacenter");
    let west = with_tokens("west", &format!("{ACL}{tokens}{west}"));
    assert_eq!(west.resolve("db.service.consul"), "NoError A:0");
    let dns = "acl { enabled = true, default_policy = \"allow\", tokens { dns = \"hush\" } }\n";
    let inner = with_tokens("inner", &format!("{dns}{}", gateway.join()));
    for agent in [&gateway, &inner] {
        agent.shows("catalog/services?dc=west&token=hush", r#"{"web":[]}"#, true);
        assert!(agent.get("catalog/services?dc=west").ends_with("{}"));
        assert!(
            agent
                .send("GET /v1/catalog/services?dc=west", "X-Consul-Token: \r\n", "")
                .ends_with("{}")
        );
        assert!(!agent.resolve("db.service.west.consul").contains(" A:"));
        assert_eq!(status(&agent.get("operator/keyring")), "403");
    }
    assert_eq!(status(&gateway.get("operator/keyring?token=root")), "200");
    for (query, expected) in [("", "403"), ("?token=root", "200")] {
        let node = r#"{"Datacenter":"west","Node":"far","Address":"192.0.2.1"}"#;
        assert_eq!(
            status(&gateway.send(&format!("PUT /v1/catalog/register{query}"), "", node)),
            expected
        );
    }
    assert!(west.get("catalog/nodes").contains("far"));
    assert_eq!(inner.resolve("web.service.west.consul"), "NoError A:0");
    assert!(!gateway.resolve("web.service.west.consul").contains(" A:"));
    assert_eq!(status(&gateway.send("PUT /v1/quorate/notes?service=a&dc=north", "", "{}")), "500");
}

#[test]
fn agents_that_log_in_protect_existing_and_new_znodes() {
    let server = Server::start().unwrap();
    let ensemble = format!("quorate {{ ensemble = \"{}\" }}\n", server.address());
    let login = format!("{ensemble}quorate {{ ensemble_auth_file = \"auth\" }}\n");
    let is_open = |path: &str| {
        let shell = command(&["shell", "-server", server.address(), "get", path]).output();
        shell.unwrap().status.success()
    };
    let mut without = Agent::started("without", &format!("{KEY}{ensemble}"));
    without.put("kv/db/password", "1");
    without.put("session/create", "");
    let first = with_tokens("first", &login);
    first.logs("the znodes keep their ACLs");
    assert!(is_open("/consul/keys/db+/password"));
    without.stop(Signal::TERM);
    let second = with_tokens("without", &login);
    first.logs("the znodes have their new ACL");
    second.put("kv/new/key", "2");
    for path in ["", "/keys/db+/password", "/keys/new+", "/keys/new+/key", "/sessions", "/reapers"]
    {
        assert!(!is_open(&format!("/consul{path}")), "{path}");
    }
    assert!(first.get("kv/?keys").ends_with(r#"["db/password","new/key"]"#));
    without.start();
    without.logs("do not admit this agent");
}

#[test]
fn a_bridge_copies_only_what_its_token_allows() {
    let other = Agent::started("old", "services = [{ name = \"orders\" }]");
    let bridge = format!(
        "quorate {{ bridge_token = \"hush\", consul_bridge {{ url = \"http://127.0.0.1:{}\" }} }}",
        other.http
    );
    let agent = with_tokens("a", &format!("{ACL}{bridge}"));
    other.shows("catalog/services", "web", true);
    assert!(!other.get("catalog/services").contains("db"));
    assert!(!agent.get("catalog/services?token=root").contains("orders"));
}

#[test]
fn an_agent_that_has_not_joined_does_not_run_the_bridge() {
    let (consul, mut seed) = (Agent::started("old", ""), Agent::new("seed", ""));
    let bridge =
        format!("quorate {{ consul_bridge {{ url = \"http://127.0.0.1:{}\" }} }}\n", consul.http);
    let lone = Agent::started("lone", &format!("{bridge}{}", seed.join()));
    // The registry counts as partial for ten seconds, and the bridge looks for its turn once a second.
    std::thread::sleep(std::time::Duration::from_secs(12));
    lone.shows("agent/metrics?format=prometheus", "partial 1", true);
    assert!(!lone.read("log").contains("now runs the bridge"));
    seed.start();
    lone.logs("now runs the bridge");
}
