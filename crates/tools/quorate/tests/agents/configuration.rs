//! Consul's configuration: the start, reloads, DNS settings, watches and the bridge.

use super::{Agent, eventually};
use crate::command;
use rustix::process::Signal;
use simple_dns::rdata::{A, RData};
use simple_dns::{CLASS, Packet, ResourceRecord};
use std::net::UdpSocket;

const ORDERS: &str =
    "service {\n name = \"Orders\"\n port = 80\n check { id = \"up\", ttl = \"10m\" }\n}";

#[test]
fn status_survives_a_crash_and_a_reload_and_a_bad_file_changes_nothing() {
    let more = r#"read_replica = true
        encrypt = "AAECAwQFBgcICQoLDA0ODw=="
        ui_config { enabled = true }
        dns_config { service_ttl = { "*" = "5s" } }"#;
    let mut agent = Agent::new("web-1", more);
    agent.write("conf/orders.hcl", ORDERS);
    agent.start();
    let log = agent.read("log");
    assert!(log.contains("more.hcl:1: read_replica: "), "{log}");
    let about_the_build = usize::from(crate::IS_UNOPTIMIZED);
    assert_eq!(log.matches("is not optimized").count(), about_the_build, "{log}");
    assert_eq!(log.matches("WARN").count(), 1 + about_the_build, "{log}");
    agent.put("agent/check/pass/up?note=%3Cb%3E", "");
    agent.stop(Signal::KILL);
    agent.start();
    assert!(
        agent.get(r#"health/service/orders?passing&filter=Node.Node=="web-1""#).contains("Orders")
    );
    assert_eq!(agent.resolve("orders.service.consul"), "NoError A:5");

    agent.write("conf/orders.hcl", &ORDERS.replace("80", "81"));
    agent.write("conf/more.hcl", &(more.replace("5s", "7s") + "\ndatacenter = \"west\""));
    agent.signal(Signal::HUP);
    agent.logs("datacenter: the new value needs a restart");
    assert!(agent.get("health/service/orders?passing").contains(r#""Port":81"#));
    assert_eq!(agent.resolve("orders.service.consul"), "NoError A:7");

    for (bad, place) in
        [("service {\n  name = }", "orders.hcl:2:"), ("service { port = 1 }", "orders.hcl:1")]
    {
        agent.write("conf/orders.hcl", bad);
        let response = agent.send("PUT /v1/agent/reload", "", "");
        assert!(response.starts_with("HTTP/1.1 500") && response.contains(place), "{response}");
        assert!(agent.get("health/service/orders?passing").contains(r#""Port":81"#));
    }
    agent.put("agent/check/warn/up?note=%3Cb%3E", "");
    assert!(agent.send("GET /ui/", "", "").contains("text/html"));
    let call = |name: &str, arguments: &str| {
        agent.send(&format!("POST /ui/api/{name}"), "", &format!(r#"{{"arguments":{arguments}}}"#))
    };
    assert!(call("service", r#"{"agent":0,"name":"orders"}"#).contains("is warning: <b>"));
    assert!(call("setMaintenance", "{}").contains("readOnly"));
    agent.write("conf/orders.hcl", "");
    agent.put("agent/reload", "");
    assert!(agent.get("catalog/services").ends_with(r#"{"consul":[]}"#));
}

#[test]
fn validate_reports_what_the_start_would() {
    let script = r#"check { name = "c", args = ["true"], interval = "1s" }"#;
    for (more, code, text) in [
        ("read_replica = true", 0, "warning: conf/more.hcl:1: read_replica: "),
        ("node_nmae = \"x\"", 1, "more.hcl:1: node_nmae: "),
        (script, 1, "more.hcl:1: script checks are disabled"),
        (
            "acl { enabled = true, default_policy = \"deny\" }\nbind_addr = \"0.0.0.0\"",
            1,
            "without gossip encryption",
        ),
        ("acl { enabled = true, tokens { default = \"x\" } }", 1, "acl.tokens.default: no token"),
        ("quorate { ensemble = \"h:x\" }", 1, "the ensemble"),
        ("bind_addr = \"{{ GetInterfaceIP \\\"none\\\" }}\"", 1, "more.hcl:1: bind_addr: "),
    ] {
        let agent = Agent::new("a", more);
        let output =
            command(&["agent", "validate", "conf"]).current_dir(agent.dir.path()).output().unwrap();
        let errors = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(code) && errors.contains(text), "{more}: {errors}");
        assert!(!agent.path("data").exists());
    }
}

#[test]
fn validate_takes_the_flags_of_the_start() {
    let agent = Agent::new("a", "acl { enabled = true, default_policy = \"deny\" }");
    agent.write("keys", "AAECAwQFBgcICQoLDA0ODw==");
    for (flags, code) in [
        ("conf", 0),
        ("-config-dir conf -bind 0.0.0.0", 1),
        ("conf --bind 0.0.0.0 --keys keys --log-level debug", 0),
        ("-bind=0.0.0.0 conf -encrypt AAECAwQFBgcICQoLDA0ODw==", 0),
        ("conf --service missing.json", 1),
    ] {
        let mut validate = command(&["agent", "validate"]);
        let output =
            validate.args(flags.split(' ')).current_dir(agent.dir.path()).output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{flags}: {output:?}");
    }
}

#[test]
fn the_console_tells_a_disabled_instance_from_one_in_maintenance() {
    let agent =
        Agent::started("a", "ui_config { enabled = true }\nservices = [{ name = \"web\" }]");
    let shows = |text: &str| {
        let arguments = r#"{"arguments":{"agent":0,"name":"web"}}"#;
        let response = agent.send("POST /ui/api/service", "", arguments);
        assert!(response.contains(text) && response.contains(r#""isOffered":false"#), "{response}");
    };
    agent.put("quorate/notes?service=web", r#"{"Disabled":true}"#);
    shows(r#""isInMaintenance":false"#);
    agent.put("agent/service/maintenance/web?enable=true", "");
    shows(r#""isInMaintenance":true"#);
    agent.put("agent/service/maintenance/web?enable=false", "");
    shows(r#""isInMaintenance":false"#);
}

#[test]
fn maintenance_mode_is_taken_over_from_consul_once() {
    let mut agent = Agent::new("a", "services = [{ name = \"web\" }]");
    std::fs::create_dir_all(agent.path("data/checks")).unwrap();
    let check = r#"{"CheckID":"_service_maintenance:web","Notes":"why","ServiceID":"web"}"#;
    agent.write("data/checks/0123", &format!(r#"{{"Check":{check},"ChkType":null}}"#));
    agent.start();
    assert!(agent.get("agent/health/service/id/web?format=text").ends_with("maintenance"));
    agent.put("agent/service/maintenance/web?enable=false", "");
    agent.stop(Signal::KILL);
    agent.start();
    assert!(agent.get("agent/health/service/id/web?format=text").ends_with("passing"));
}

#[test]
fn recursors_resolve_other_domains_and_the_targets_of_aliases() {
    let upstream = UdpSocket::bind("127.0.0.1:0").unwrap();
    let recursors = format!(
        "recursors = [\"127.0.0.1:{}\", \"{}\"]",
        test_env::free_port(),
        upstream.local_addr().unwrap()
    );
    let agent = Agent::started("a", &recursors);
    let serving = std::thread::spawn(move || {
        for _ in 0..2 {
            let mut buffer = [0; 512];
            let (length, from) = upstream.recv_from(&mut buffer).unwrap();
            let mut response = Packet::parse(&buffer[..length]).unwrap().into_reply();
            let name = response.questions[0].qname.clone();
            response.answers.push(ResourceRecord::new(
                name,
                CLASS::IN,
                9,
                RData::A(A { address: 1 }),
            ));
            upstream.send_to(&response.build_bytes_vec().unwrap(), from).unwrap();
        }
    });
    agent.put(
        "catalog/register",
        r#"{"Node":"x","Address":"db.example","Service":{"Service":"db"}}"#,
    );
    assert_eq!(agent.resolve("a.node.consul"), "NoError A:0");
    assert_eq!(agent.resolve("www.example"), "NoError A:9");
    assert_eq!(agent.resolve("db.service.consul"), "NoError CNAME:0 A:9");
    serving.join().unwrap();
    assert_eq!(agent.resolve("www.example"), "ServerFailure");
}

#[test]
fn watch_calls_its_handler_for_each_change_and_not_for_a_reload() {
    let watch = r#"watches = [{ type = "services", args = ["sh", "-c", "cat >> seen"] }]"#;
    let agent = Agent::started("a", watch);
    let has = |lines: &str| eventually(lines, || Some(agent.read("seen")).filter(|it| it != lines));
    let first = "{\"consul\":[]}\n";
    has(first);
    agent.write("conf/more.hcl", &format!("\n\n{watch}"));
    agent.put("agent/reload", "");
    agent.put("agent/service/register", r#"{"Name":"db"}"#);
    has(&format!("{first}{{\"consul\":[],\"db\":[]}}\n"));
}

/// Another Quorate agent stands in for Consul here. `tests/interop/registry/move-from-consul` uses
/// a real Consul.
#[test]
fn bridge_copies_instances_both_ways_and_keeps_them_while_the_other_side_is_down() {
    let mut other = Agent::started("old", ORDERS);
    let bridge =
        format!("quorate {{ consul_bridge {{ url = \"http://127.0.0.1:{}\" }} }}\n", other.http);
    let first = Agent::started("a", &bridge);
    let second = Agent::started("b", &(bridge + &first.join()));
    second.put("agent/service/register", r#"{"Name":"mail","Port":25}"#);
    other.put("agent/check/pass/up", "");
    other.shows("health/service/mail?passing", "b-quorate", true);
    second.shows("health/service/orders?passing", "old-consul", true);
    assert!(!other.get("catalog/service/consul").contains("-quorate"));
    assert!(!second.get("catalog/service/consul").contains("old-consul"));
    drop(first);
    other.put("agent/check/fail/up", "");
    second.shows("health/service/orders?passing", "old-consul", false);
    second.put("agent/service/deregister/mail", "");
    other.shows("catalog/nodes", "-quorate", false);
    assert!(!other.get("catalog/nodes").contains("old-consul"), "a copy is never copied back");
    other.stop(Signal::KILL);
    second.logs("paused, with all copies kept");
    assert!(second.get("health/service/orders").contains("old-consul"));
}
