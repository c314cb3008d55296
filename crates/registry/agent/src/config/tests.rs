//! Tests of whole configurations, and the fixtures that the other tests share.

mod documents;
mod sources;

use crate::config::keys::{self, KeySupportLevel};
use crate::config::*;
use expect_test::expect;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;

const KEY: &str = "encrypt = \"AAECAwQFBgcICQoLDA0ODw==\"";
const HTTPS: &str = r#"ports { https = 8501 } cert_file = "c" key_file = "k""#;

fn host() -> HostEnvironment {
    let interface = |name: &str, addresses: &str| Interface {
        name: name.to_owned(),
        addresses: addresses.split(' ').map(|text| IpNetwork::parse(text).unwrap()).collect(),
        flags: vec![
            "up".to_owned(),
            if name == "lo" { "loopback" } else { "multicast" }.to_owned(),
        ],
        has_default_route: name == "eth0",
    };
    let interfaces = vec![
        interface("lo", "127.0.0.1/8 ::1/128"),
        interface("docker0", "172.17.0.1/16"),
        interface("eth0", "fe80::1/64 10.0.0.5/24"),
        interface("eth1", "198.41.0.9/24"),
    ];
    HostEnvironment { interfaces, has_gossip_key: false }
}

fn load(text: &str) -> Result<LoadedConfig, Error> {
    load_text("a.hcl", text, Format::Hcl, &host())
}

fn config(text: &str) -> Config {
    load(text).unwrap().config
}

/// Returns the keys that cause warnings. If loading fails, returns the word `error` and the keys
/// that cause errors.
fn outcome(text: &str) -> String {
    let keys =
        |all: Vec<ConfigDiagnostic>| all.into_iter().map(|m| m.key).collect::<Vec<_>>().join(" ");
    load(text).map_or_else(|e| format!("error {}", keys(e.messages)), |l| keys(l.warnings))
}

#[test]
fn each_key_works_or_gives_one_message() {
    for (text, expected) in [
        ("server = false connect { enabled = false } ports { grpc = -1 } ui = true", ""),
        ("server = true bootstrap_expect = 3 read_replica = true", "read_replica"),
        ("connect { enabled = true ca_provider = \"x\" } connect { a = 1 }", "connect"),
        ("read_replica = true read_replica = false", ""),
        ("autopilot { cleanup_dead_servers = false min_quorum = 5 }", ""),
        ("autopilot { max_trailing_logs = 250 }", "autopilot.max_trailing_logs"),
        ("autopilot { cleanup_dead_server = false }", "error autopilot.cleanup_dead_server"),
        ("retry_join = [\"provider=aws tag_key=a\", \"b\"]", "retry_join"),
        ("enable_script_checks = true", "enable_script_checks"),
        ("acl { tokens { default = \"t\" } }", "acl.tokens.default"),
        ("acl { enabled = true }", "acl.enabled"),
        (
            "acl_datacenter = \"a\" acl_default_policy = \"deny\" acl { role_ttl = \"1s\" }",
            "acl.role_ttl",
        ),
        ("tls_min_version = \"tls10\"", "tls_min_version"),
        ("addresses { http = \"unix:///s 127.0.0.1\" }", "addresses.http"),
        ("addresses { http = \"unix:///s\" }", "error addresses.http"),
        (
            "service { name = \"a\" token = \"t\" connect { sidecar_service {} } }",
            "service.token service.connect",
        ),
        ("watches = [{ type = \"event\" args = [\"a\"] }]", "watches"),
        ("watches = [{ type = \"key\" args = [\"a\"] }]", "error watches"),
        ("watches = [{ type = \"nodes\" }]", "error watches"),
        ("check { name = \"a\" h2ping = \"b\" interval = \"1s\" }", "error check.h2ping"),
        ("check { name = \"a\" http = \"b\" }", "error check"),
        ("encrypt = \"AAAA\"", "error encrypt"),
        ("ports { http = 70000 }", "error ports.http"),
        ("ports { serf_lan = -1 }", "error ports.serf_lan"),
        ("advertise_addr = \"0.0.0.0\"", "error advertise_addr"),
        ("quorate { guard { percent = 101 } }", "error quorate.guard.percent"),
    ] {
        assert_eq!(outcome(text), expected, "{text}");
    }
}

#[test]
fn a_promise_of_security_is_kept_or_is_an_error() {
    let suites = "tls_cipher_suites = \"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384\"";
    for (base, text, expected) in [
        ("", "verify_outgoing = true", "error verify_outgoing"),
        (KEY, "verify_outgoing = true", "verify_outgoing"),
        ("", "verify_outgoing = false verify_incoming = false", ""),
        ("", "verify_incoming = true", "error verify_incoming"),
        (KEY, "verify_incoming = true", "verify_incoming"),
        ("quorate { keys_file = \"k\" }", "auto_encrypt { tls = true }", "auto_encrypt.tls"),
        (KEY, "encrypt = \"\" auto_encrypt { tls = true }", "error auto_encrypt.tls"),
        (KEY, "auto_config { enabled = true }", "error auto_config.enabled"),
        (KEY, "audit { enabled = true }", "error audit.enabled"),
        (KEY, "serf_lan_allowed_cidrs = [\"10.0.0.0/8\"]", "error serf_lan_allowed_cidrs"),
        (KEY, "encrypt_verify_incoming = false", "encrypt_verify_incoming"),
        ("", "acl { default_policy = \"deny\" }", "error acl.default_policy"),
        ("acl { enabled = false }", "acl { default_policy = \"deny\" }", "acl.default_policy"),
        ("", "ports { https = 8501 }", "error ports.https"),
        (HTTPS, "verify_incoming_https = true", "error ports.https"),
        (HTTPS, "verify_incoming_https = true ca_file = \"a\"", ""),
        (HTTPS, suites, "error tls_cipher_suites"),
        (&format!("{HTTPS} tls_min_version = \"tls13\""), suites, "tls_cipher_suites"),
    ] {
        assert_eq!(outcome(&format!("{base} {text}")), expected, "{text}");
    }
}

#[test]
fn the_keys_of_current_consul_are_known() {
    for (text, expected) in [
        ("token_dirs = \"/run/secrets\"", "token_dirs"),
        ("feature_gates { bootstrap { a = true } }", "feature_gates"),
        ("service { name = \"a\" ai { role = \"mcp-server\" } }", "service.ai"),
        ("tls { grpc { tls_ecdh_curves = \"X25519\" } }", "tls.grpc"),
        ("tls { https { tls_ecdh_curves = \"X25519\" } }", "error tls.https.tls_ecdh_curves"),
    ] {
        assert_eq!(outcome(text), expected, "{text}");
    }
}

#[test]
fn an_unknown_key_that_is_harmless_gives_a_warning() {
    for (text, key) in [
        ("raft_batch_size = 3", "raft_batch_size"),
        ("telemetri { prefix = \"a\" }", "telemetri"),
        ("tracing { enabled = true, sampling = [{ rate = 1 }] }", "tracing"),
        ("dns_config { weighted_answers = true }", "dns_config.weighted_answers"),
    ] {
        assert_eq!(outcome(text), key, "{text}");
    }
    let many: String = (0..1000).map(|number| format!("future_{number} = 1\n")).collect();
    assert!(outcome(&many).starts_with("error future_200 "));
}

#[test]
fn an_unknown_key_that_may_be_a_protection_is_an_error() {
    for text in [
        "encyrpt = \"a\"",
        "gossip_encyrption_key = \"a\"",
        "gossip_encyrpt = \"a\"",
        "verifyIncomingConnections = true",
        "alc { enabled = true }",
        "tsl { defaults { a = true } }",
        "acl { mode = \"closed\" }",
        "tls { https { mutual = true } }",
        "http_config { readonly = true }",
        "ports { api = -1 }",
        "quorate { login = \"a\" }",
        "dns_config { require_login = true }",
        "hardening { rpc = [{ verify_peers = true }] }",
        "settings { server = true }",
        "service { name = \"a\" probe { ttl = \"1s\" } }",
    ] {
        assert!(outcome(text).starts_with("error "), "{text}");
    }
}

#[test]
fn no_slip_in_a_key_with_an_effect_is_ignored() {
    let effective = keys::all_keys().filter(|key| !matches!(key.effect, KeySupportLevel::Ignored));
    for name in effective.flat_map(keys::KeySpec::names).filter(|name| !name.contains('.')) {
        let text = format!("{}x{} = true", &name[..1], &name[2..]);
        assert!(outcome(&text).starts_with("error "), "{text}");
    }
}

#[test]
fn messages_name_the_place_and_suggest_a_key() {
    let error = load("retry_jion = []\nports {\n  htp = 1\n}\nonly_passing = true\nuse_mtls = 1");
    expect![[r#"
        a.hcl:1: retry_jion: unknown key; did you mean retry_join?
        a.hcl:3: ports.htp: unknown key; did you mean ports.http?
        a.hcl:5: only_passing: unknown key; did you mean dns_config.only_passing?
        a.hcl:6: use_mtls: unknown key, which may be meant as a protection; correct or remove it"#]]
    .assert_eq(&error.unwrap_err().to_string());
}

#[test]
fn newer_and_more_specific_spellings_win() {
    let https = config(
        r#"tls { defaults { ca_file = "new" cert_file = "default" } https { cert_file = "own" } }
           ca_file = "old" key_file = "old""#,
    )
    .https;
    let expected = ["new", "own", "old"].map(|path| Some(path.into()));
    assert_eq!([https.ca_file, https.cert_file, https.key_file], expected);
}

#[test]
fn values_are_decoded_weakly() {
    let config = config(
        r#"ports = [{ http = "80" }, { dns = -1 }] LOG_JSON = "true" retry_join = "a" node_name = 7
           reconnect_timeout = "1h1.5s""#,
    );
    assert_eq!(
        (config.ports.http, config.ports.dns),
        (Some(PortSetting::Number(80)), Some(PortSetting::Disabled))
    );
    assert_eq!((config.log_json, config.node_name.as_deref()), (Some(true), Some("7")));
    assert_eq!(config.retry_join, ["a"]);
    assert_eq!(config.reconnect_timeout, Some(Duration::from_millis(3_601_500)));
}

#[test]
fn definitions_become_request_bodies() {
    let config = config(
        r#"check { id = "disk" ServiceID = "web" args = ["df"] interval = "5s" }
           service { Name = "web" port = "80" meta { a = 1 } meta { b = "2" }
             weights { passing = 5 } tagged_addresses "wan" { address = "h" port = 1 }
             check { ttl = "1m" } check { http = "u" interval = "1s" header { X = ["y"] } } }"#,
    );
    let bodies: Vec<_> =
        config.definitions.iter().map(|d| (d.body.clone(), d.runs_program())).collect();
    let service = json!({"name": "web", "port": 80, "meta": {"a": "1", "b": "2"},
        "weights": {"passing": 5, "warning": 1},
        "tagged_addresses": {"wan": {"address": "h", "port": 1}},
        "checks": [{"ttl": "1m"}, {"http": "u", "interval": "1s", "header": {"X": ["y"]}}]});
    let check = json!({"id": "disk", "name": "disk", "service_id": "web",
        "args": ["df"], "interval": "5s"});
    assert_eq!(bodies, [(service, false), (check, true)]);
}

#[test]
fn watches_are_typed() {
    let watches = config(
        r#"watches = [{ type = "checks" handler = "a b" },
           { type = "service" service = "web" tag = "v2" passingonly = true handler_type = "http"
             http_handler_config { path = "http://h" timeout = "3s" header { a = ["b"] } } }]"#,
    )
    .watches;
    assert_eq!(watches[0].kind, WatchKind::ChecksInState("any".into()));
    assert_eq!(
        watches[0].handler,
        WatchHandler::Script(["/bin/sh", "-c", "a b"].map(Into::into).into())
    );
    let kind =
        WatchKind::Service { name: "web".into(), tags: vec!["v2".into()], passing_only: true };
    assert_eq!(watches[1].kind, kind);
    let WatchHandler::Http(http) = &watches[1].handler else { panic!("expected an HTTP handler") };
    assert_eq!((&*http.method, http.timeout.as_secs(), http.headers.len()), ("POST", 3, 1));
}

#[test]
fn templates_select_addresses() {
    for (template, expected) in [
        ("GetPrivateIP", Some("10.0.0.5")),
        ("GetPrivateIPs", Some("10.0.0.5 172.17.0.1")),
        ("GetPublicIP", Some("198.41.0.9")),
        (r#"GetInterfaceIP "eth0""#, Some("10.0.0.5")),
        (
            r#"GetPrivateInterfaces | include "network" "172.16.0.0/12" | attr "address""#,
            Some("172.17.0.1"),
        ),
        (
            r#"GetAllInterfaces | include "name" `^eth\d|x` | exclude "type" "IPv6"
               | sort "-name" | join "address" ",""#,
            Some("198.41.0.9,10.0.0.5"),
        ),
        (
            r#"GetDefaultInterfaces | include "flags" "forwardable|up" | limit 1 | attr "address""#,
            Some("10.0.0.5"),
        ),
        ("GetAllInterfaces", None),
        (r#"GetAllInterfaces | math "address" "+1""#, None),
        ("", None),
    ] {
        let result = sockaddr::expand_templates(&format!("{{{{ {template} }}}}"), &host());
        assert_eq!(result.ok().as_deref(), expected, "{template}");
    }
    assert_eq!(outcome(r#"client_addr = "{{ GetInterfaceIP `none` }}""#), "error client_addr");
}

#[test]
fn only_a_missing_address_is_a_temporary_error() {
    let late = r#""{{ GetInterfaceIP `late0` }}""#;
    for (text, is_temporary) in [
        (format!("bind_addr = {late}"), true),
        (format!("advertise_addr = {late} client_addr = {late}"), true),
        (r#"client_addr = "[{{ GetInterfaceIP `late0` }}]""#.to_owned(), true),
        (format!("bind_addr = {late} encrypt = \"AAAA\""), false),
        (r#"bind_addr = "{{ GetNothing }}""#.to_owned(), false),
    ] {
        assert_eq!(load(&text).unwrap_err().is_temporary(), is_temporary, "{text}");
    }
}

#[test]
fn debug_prints_no_secrets() {
    let loaded = load(&format!(
        r#"{KEY} acl_token = "s3cret" retry_join = ["provider=aws secret_access_key=s3cret"]
           check {{ name = "a" http = "http://u:s3cret@h" interval = "1s" }}
           watches = [{{ type = "nodes" token = "s3cret" args = ["s3cret"] }}]"#
    ));
    let text = format!("{:?}", loaded.unwrap());
    assert!(!text.contains("s3cret") && !text.contains("AAEC"), "{text}");
}

#[test]
fn only_keys_that_do_not_reload_need_a_restart() {
    let new =
        config(r#"log_level = "warn" node_name = "b" ports { dns = 53 } service { name = "a" }"#);
    assert_eq!(new.keys_needing_restart(&Config::default()), ["node_name", "ports.dns"]);
    assert!(new.keys_needing_restart(&new).is_empty());
}

#[test]
fn names_and_flags_are_unique_and_each_key_has_its_own_field() {
    let (mut names, mut flags, mut drafts) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for key in keys::all_keys() {
        key.names().for_each(|name| assert!(names.insert(name) && !keys::is_block(name), "{name}"));
        key.flags().for_each(|flag| assert!(flags.insert(flag), "{flag}"));
        let KeySupportLevel::Works(slot) = key.effect else { continue };
        let values = r#"[7, 600, true, "1s", "10.0.0.1", "deny", "warn", "random", "tls13",
            {a = "1s"},
            "00000000-0000-0000-0000-000000000000", "AAECAwQFBgcICQoLDA0ODw==", {name = "a"},
            {id = "a" ttl = "1s"}, {type = "nodes" args = ["a"]}]"#;
        let root = parse_document(format!("a = {values}"), Format::Hcl).unwrap();
        let root = decode::ConfigField { file: "", key: String::new(), node: &root };
        let mut draft = slot::ConfigDraft::default();
        let values = root.members().unwrap()[0].1.items();
        let is_stored =
            values.iter().any(|v| slot(&mut draft).store(v, &host(), &mut Vec::new()).is_ok());
        let slot::ConfigDraft { config, tls_defaults, default_cipher_suites, https_cipher_suites } =
            draft;
        let state =
            format!("{config:?}{tls_defaults:?}{default_cipher_suites:?}{https_cipher_suites:?}");
        assert!(
            is_stored && (key.name() == "acl_datacenter" || drafts.insert(state)),
            "{}",
            key.name()
        );
    }
}

/// `UPDATE_EXPECT=1` rewrites the tables.
#[test]
fn the_reference_page_is_current() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/registry/configuration.md");
    let page = std::fs::read_to_string(path).unwrap();
    let (introduction, _) = page.split_once("## Keys that work").unwrap();
    expect_test::expect_file![path].assert_eq(&format!("{introduction}{}", reference_markdown()));
}
