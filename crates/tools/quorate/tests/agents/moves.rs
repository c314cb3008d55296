//! Keys and locks during a move from Consul. A development agent stands in for Consul here; the
//! scripts in `tests/interop/registry` use the real one.

use super::Agent;
use super::access::status;
use super::servers::new_server;
use quorate_test::Server;
use rustix::process::Signal;

const SESSION: &str = "aaaaaaaa-0000-0000-0000-000000000001";

fn start_consul() -> Agent {
    let mut consul = Agent::new("consul", "");
    consul.start_with(&["-dev"]);
    consul
}

fn bridge_to(consul: &Agent, more: &str) -> String {
    format!(
        "quorate {{ consul_bridge {{ url = \"http://127.0.0.1:{}\"\n{more} }} }}\n",
        consul.http
    )
}

/// Imports a free key, and one that [`SESSION`] holds.
fn import(agent: &Agent) -> (bool, String) {
    import_with(agent, &[])
}

fn import_with(agent: &Agent, flags: &[&str]) -> (bool, String) {
    let keys = format!(
        r#"[{{"Key":"a","Flags":7,"Value":"b25l"}},{{"Key":"lock","Flags":0,"Session":"{SESSION}"}}]"#
    );
    let session = format!(r#"{{"ID":"{SESSION}","Node":"gone","NodeChecks":["serfHealth"]}}"#);
    agent.write("export.json", &format!(r#"{{"Keys":{keys},"Sessions":[{session}],"Acls":null}}"#));
    let address = format!("127.0.0.1:{}", agent.http);
    agent.run(&[&["agent", "import-consul", "export.json", "--http", &address], flags].concat())
}

#[test]
fn moved_hosts_use_consuls_locks_until_the_import() {
    let mut consul = start_consul();
    let holder = consul.create_session("", "");
    consul.put(&format!("kv/lock?acquire={holder}"), "");
    let mut server = new_server("s", 1, &bridge_to(&consul, ""));
    server.start();
    let moved = Agent::started("moved", &server.join());
    moved.shows("kv/lock", &holder, true);
    let rival = moved.create_session("", "");
    assert_eq!(moved.put(&format!("kv/lock?acquire={rival}"), ""), "false");
    let (is_done, text) = import(&moved);
    assert!(!is_done && text.contains("Consul still answers"), "{text}");

    consul.stop(Signal::KILL);
    assert!(moved.get("kv/a").contains("import-consul"));
    let (is_done, text) = import(&moved);
    assert!(is_done, "{text}");
    assert!(moved.get("kv/a").contains(r#""Flags":7"#));
    let rival = moved.create_session("", "");
    assert_eq!(moved.put(&format!("kv/lock?acquire={rival}"), ""), "false");
    let renewed = moved.put(&format!("session/renew/{SESSION}"), "");
    assert!(!renewed.contains("serfHealth"), "its node never runs an agent: {renewed}");
    moved.put("kv/a", "two");
    assert!(import(&moved).1.contains("already been imported"));
    assert!(moved.get("kv/a?raw").ends_with("two"));
}

#[test]
fn a_bridge_that_is_down_does_not_show_that_consul_has_stopped() {
    let (consul, ensemble) = (start_consul(), Server::start().unwrap());
    let store = format!("quorate {{ ensemble = \"{}\" }}\n", ensemble.address());
    let forwarding = bridge_to(&consul, "forward_keys = true");
    let mut bridge = Agent::started("bridge", &format!("{store}{forwarding}"));
    consul.put("kv/theirs", "");
    bridge.shows("kv/theirs", "HTTP/1.1 200", true);
    let moved = Agent::started("moved", &(store + &bridge.join()));
    moved.shows("kv/theirs", "HTTP/1.1 200", true);
    let assert_refused = || {
        let (is_done, text) = import(&moved);
        assert!(!is_done && text.contains("no bridge can confirm"), "{text}");
    };
    bridge.stop(Signal::KILL);
    assert_refused();
    moved.shows("health/state/critical", "serfHealth", true);
    moved.put("agent/force-leave/bridge?prune", "");
    moved.shows("agent/members", "bridge", false);
    assert_refused();
    let (is_done, text) = import_with(&moved, &["--assume-stopped"]);
    assert!(is_done, "{text}");
    let session = format!("/consul/sessions/{SESSION}");
    let (_, record) = moved.run(&["shell", "-server", ensemble.address(), "get", &session]);
    assert!(record.contains(r#""has_no_agent":true"#), "{record}");
}

#[test]
fn a_consul_without_a_leader_has_not_stopped() {
    let mut consul = new_server("consul", 3, "");
    consul.start();
    let mut server = new_server("s", 1, &bridge_to(&consul, ""));
    server.start();
    server.logs("keys and locks stay with Consul");
    let (is_done, text) = import(&server);
    assert!(!is_done && text.contains("Consul still answers"), "{text}");
}

#[test]
fn a_failed_export_leaves_no_file_and_keeps_an_earlier_one() {
    let stopped = Agent::new("consul", "");
    let address = format!("127.0.0.1:{}", stopped.http);
    let export = || stopped.run(&["agent", "export-consul", "export.json", "--consul", &address]);
    let (is_done, text) = export();
    assert!(!is_done && text.contains("nothing was exported"), "{text}");
    assert_eq!(std::fs::read_dir(stopped.path("")).unwrap().count(), 1, "only conf");
    stopped.write("export.json", "earlier");
    assert!(export().1.contains("the file exists"));
    assert_eq!(stopped.read("export.json"), "earlier");
}

#[test]
fn a_server_in_consuls_data_directory_waits_for_the_import() {
    let mut server = new_server("s", 1, "");
    std::fs::create_dir_all(server.path("data/raft")).unwrap();
    server.start();
    server.shows("kv/a", "import-consul", true);
    assert_eq!(status(&server.send("PUT /v1/session/create", "", "")), "500");
    let address = format!("127.0.0.1:{}", server.http);
    assert!(server.run(&["agent", "import-consul", "--empty", "--http", &address]).0);
    server.stop(Signal::TERM);
    server.start();
    server.shows("kv/a", "HTTP/1.1 404", true);
}

#[test]
fn an_imported_session_waits_for_its_agent() {
    let mut server = new_server("s", 1, "");
    server.start();
    server.shows("kv/a", "HTTP/1.1 404", true);
    let (is_done, text) = import(&server);
    assert!(is_done, "{text}");
    let renewed = server.put(&format!("session/renew/{SESSION}"), "");
    assert!(renewed.contains("serfHealth"), "{renewed}");
}

#[test]
fn a_bridge_without_a_decision_on_keys_allows_no_first_session() {
    let (consul, ensemble) = (start_consul(), Server::start().unwrap());
    let store = format!("quorate {{ ensemble = \"{}\" }}\n", ensemble.address());
    let mut bridge = Agent::started("bridge", &format!("{store}{}", bridge_to(&consul, "")));
    bridge.logs("have separate keys");
    bridge.put("kv/a", "");
    assert!(bridge.send("PUT /v1/session/create", "", "").contains("forward_keys"));
    let mut restart_with = |setting: &str| {
        bridge.stop(Signal::TERM);
        bridge.write("conf/more.hcl", &format!("{store}{}", bridge_to(&consul, setting)));
        bridge.start();
        bridge.send("PUT /v1/session/create", "", "")
    };
    assert!(restart_with("forward_keys = true").contains("keys or sessions of their own"));
    assert_eq!(status(&restart_with("forward_keys = false")), "200");
    assert_eq!(status(&restart_with("")), "200", "a site of release 1.1 keeps its locks");
}

#[test]
fn the_tokens_that_consul_has_saved_are_taken_over_once() {
    let acl = r#"acl { enabled = true, default_policy = "deny", enable_token_persistence = true
        tokens { initial_management = "root" } }"#;
    let mut agent = Agent::new("a", acl);
    std::fs::create_dir_all(agent.path("data")).unwrap();
    agent.write("data/acl-tokens.json", r#"{"agent":"other","default":"root"}"#);
    for _ in 0..2 {
        agent.start();
        assert_eq!(status(&agent.get("agent/self")), "200");
        agent.stop(Signal::KILL);
    }
    agent.start();
    agent.put("agent/token/default", r#"{"Token":""}"#);
    agent.stop(Signal::KILL);
    agent.start();
    assert_eq!(status(&agent.get("agent/self")), "403");
}

#[test]
fn what_programs_have_registered_with_consul_is_taken_over_once() {
    let acl = r#"acl { enabled = true, default_policy = "deny", tokens { master = "root" } }"#;
    let mut agent = Agent::new("a", acl);
    for directory in ["data/services", "data/checks/state"] {
        std::fs::create_dir_all(agent.path(directory)).unwrap();
    }
    let probe = format!(r#""TCP":"127.0.0.1:{}","Interval":1000000000"#, agent.http);
    let script = r#""ScriptArgs":["true"],"Interval":1000000000"#;
    for (id, kind) in [("web", &*probe), ("job", script)] {
        let service = format!(r#"{{"ID":"{id}","Service":"{id}","Port":80,"ModifyIndex":0}}"#);
        agent.write(&format!("data/services/{id}"), &format!(r#"{{"Service":{service}}}"#));
        let check = format!(r#"{{"CheckID":"{id}:1","Name":"c","ServiceID":"{id}"}}"#);
        let file = format!(r#"{{"Check":{check},"ChkType":{{{kind},"HTTP":"","TTL":0}}}}"#);
        agent.write(&format!("data/checks/{id}"), &file);
    }
    let disk = r#"{"Check":{"CheckID":"disk","Name":"d"},"ChkType":{"TTL":600000000000}}"#;
    agent.write("data/checks/disk", disk);
    agent.start();
    agent.logs("cannot keep a service or check");
    agent.put("agent/check/pass/disk?token=root", "");
    agent.shows("health/service/web?passing&token=root", r#""Port":80"#, true);
    assert!(!agent.get("agent/services?token=root").contains("job"), "its check runs a program");

    agent.stop(Signal::KILL);
    agent.start();
    agent.put("agent/check/pass/disk?token=root", "");
    agent.shows("health/service/web?passing&token=root", r#""Port":80"#, true);
    agent.put("agent/service/deregister/web?token=root", "");
    agent.stop(Signal::KILL);
    agent.start();
    assert!(!agent.get("agent/services?token=root").contains("web"));
}

#[test]
fn a_check_that_a_program_has_added_to_a_configured_service_is_taken_over() {
    let mut agent = Agent::new("a", r#"services = [{ name = "web", port = 80 }]"#);
    std::fs::create_dir_all(agent.path("data/checks")).unwrap();
    let check = r#"{"CheckID":"ready","Name":"r","ServiceID":"web"}"#;
    let file = format!(r#"{{"Check":{check},"ChkType":{{"TTL":600000000000}}}}"#);
    agent.write("data/checks/ready", &file);
    for _ in 0..2 {
        agent.start();
        agent.shows("health/service/web", r#""CheckID":"ready""#, true);
        assert!(!agent.get("health/service/web?passing").contains(r#""Port":80"#));
        agent.stop(Signal::KILL);
    }
    agent.write("conf/more.hcl", "");
    agent.start();
    agent.shows("agent/services", r#""web""#, false);
}

#[test]
fn named_ports_and_a_socket_path_are_taken_over() {
    let file = r#"service { name = "file", ports = [{ name = "a", port = 81, default = true }] }"#;
    let mut agent = Agent::new("a", file);
    std::fs::create_dir_all(agent.path("data/services")).unwrap();
    let ports = r#""Ports":[{"Name":"a","Port":82,"Default":true}]"#;
    let socket = r#""SocketPath":"/run/db.sock""#;
    for (id, field) in [("web", ports), ("db", socket)] {
        let saved = format!(r#"{{"Service":{{"ID":"{id}","Service":"{id}",{field}}}}}"#);
        agent.write(&format!("data/services/{id}"), &saved);
    }
    for _ in 0..2 {
        agent.start();
        let services = agent.get("agent/services");
        for text in [r#""Port":81,"Ports""#, &format!(r#""Port":82,{ports}"#), socket] {
            assert!(services.contains(text), "{text}: {services}");
        }
        agent.stop(Signal::KILL);
    }
}

#[test]
fn a_ttl_check_is_taken_over_with_its_last_report() {
    let mut agent = Agent::new("a", "");
    std::fs::create_dir_all(agent.path("data/checks/state")).unwrap();
    let cases = [
        ("healed", "critical", "passing", i64::MAX),
        ("failed", "passing", "critical", i64::MAX),
        ("expired", "passing", "passing", 1),
    ];
    for (id, first, last, expires) in cases {
        let kind = format!(r#"{{"TTL":600000000000,"Status":"{first}"}}"#);
        let file = format!(r#"{{"Check":{{"CheckID":"{id}","Name":"c"}},"ChkType":{kind}}}"#);
        agent.write(&format!("data/checks/{id}"), &file);
        let state =
            format!(r#"{{"CheckID":"{id}","Output":"","Status":"{last}","Expires":{expires}}}"#);
        agent.write(&format!("data/checks/state/{id}"), &state);
    }
    agent.start();
    let critical = agent.get("health/state/critical");
    let is_critical =
        ["healed", "failed", "expired"].map(|id| critical.contains(&format!("{id:?}")));
    assert_eq!(is_critical, [false, true, true], "{critical}");
}

#[test]
fn a_ttl_check_from_a_file_is_taken_over_with_its_last_report() {
    let files = r#"acl { enabled = true, default_policy = "deny", tokens { master = "root" } }
        service { name = "web", check { id = "inner", ttl = "10m" } }
        checks = [{ id = "alone", ttl = "10m" }, { id = "added", service_id = "web", ttl = "10m" }]"#;
    let mut agent = Agent::new("a", files);
    std::fs::create_dir_all(agent.path("data/checks/state")).unwrap();
    for id in ["inner", "alone", "added"] {
        let state = format!(
            r#"{{"CheckID":"{id}","Output":"","Status":"passing","Expires":{}}}"#,
            i64::MAX
        );
        agent.write(&format!("data/checks/state/{id}"), &state);
    }
    agent.start();
    let checks = agent.get("agent/checks?token=root");
    assert_eq!(checks.matches(r#""Status":"passing""#).count(), 3, "{checks}");
}

/// A link to itself cannot be read even by root.
#[test]
fn an_agent_that_cannot_read_consuls_files_fails_and_takes_them_over_later() {
    let settings = r#"encrypt = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
        acl { enable_token_persistence = true }"#;
    for name in ["services", "services/web", "checks", "checks/disk", "acl-tokens.json"] {
        let mut agent = Agent::new("a", settings);
        for directory in ["data/services", "data/checks"] {
            std::fs::create_dir_all(agent.path(directory)).unwrap();
        }
        agent.write("data/services/web", r#"{"Service":{"ID":"web","Service":"web"}}"#);
        agent.write("data/services/web-1.tmp", "{");
        let disk = r#"{"Check":{"CheckID":"disk","Name":"d"},"ChkType":{"TTL":600000000000}}"#;
        agent.write("data/checks/disk", disk);
        agent.write("data/acl-tokens.json", "{}");
        let (path, aside) = (agent.path("data").join(name), agent.path("aside"));
        std::fs::rename(&path, &aside).unwrap();
        std::os::unix::fs::symlink(&path, &path).unwrap();
        agent.launch(&mut crate::command(&["agent", "-config-dir", "conf"]));
        agent.logs(&format!("cannot take over what Consul has saved in data/{name}:"));
        assert_eq!(agent.end(), Some(1));

        std::fs::remove_file(&path).unwrap();
        std::fs::rename(&aside, &path).unwrap();
        agent.start();
        assert!(agent.get("agent/services").contains("web"), "{name}");
        assert!(agent.get("agent/checks").contains("disk"), "{name}");
    }
}
