//! Tokens, HTTPS, and authentication to the ensemble.

use super::Agent;
use crate::command;
use quorate_test::Server;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, IsCa, KeyPair};

pub(super) const ACL: &str = r#"
    acl { enabled = true, default_policy = "deny", tokens { initial_management = "root" } }
    services = [{ name = "web" }, { name = "db" }]
"#;
pub(super) const TOKENS: &str = r#"
    policy "web" {
      node_prefix "" { policy = "read" }
      service "web" { policy = "read" }
      key_prefix "web/" { policy = "write" }
    }
    token "web" { secret = "hush", policies = ["web"] }
"#;

pub(super) fn status(response: &str) -> &str {
    &response[9..12]
}

#[test]
fn tokens_from_files_protect_every_interface_and_are_reloaded() {
    let server = Server::start().unwrap();
    let own =
        format!("quorate {{ acl_files = [\"acl.hcl\"], ensemble = \"{}\" }}", server.address());
    let login = "quorate { ensemble_auth_file = \"auth\" }\n";
    let mut agent = Agent::new("a", &format!("{ACL}{login}{own}"));
    agent.write("auth", "digest agent:secret\n");
    agent.write("acl.hcl", TOKENS);
    agent.start();
    for (query, header) in [
        ("?token=hush", ""),
        ("", "X-Consul-Token: hush\r\n"),
        ("", "Authorization: Bearer hush\r\n"),
    ] {
        let services = agent.send(&format!("GET /v1/catalog/services{query}"), header, "");
        assert!(services.ends_with(r#"{"web":[]}"#), "{services}");
    }
    assert!(agent.get("health/service/consul?token=hush").ends_with("[]"));
    let port = format!(r#""Port":{}"#, agent.http);
    assert!(agent.get("health/service/consul?passing&token=root").contains(&port));
    assert!(!agent.resolve("consul.service.consul").contains(" A:"));
    agent.put("kv/web/a?token=hush", "");
    agent.put("kv/db/a?token=root", "");
    assert!(agent.get("kv/?keys&token=hush").ends_with(r#"["web/a"]"#));
    let session = agent.put("session/create?token=root", "");
    let session = session.split('"').nth(3).unwrap();
    assert!(agent.get("session/list?token=hush").ends_with("[]"));
    assert!(agent.get("quorate/why/db?token=hush").ends_with("[]"));
    let summaries = agent.get("quorate/services?token=hush");
    assert!(summaries.contains(r#""web""#) && !summaries.contains(r#""db""#), "{summaries}");
    for line in [
        "GET /v1/agent/metrics?",
        "GET /v1/operator/keyring?",
        "GET /v1/quorate/notes?service=db&",
        "PUT /v1/quorate/notes?service=web&",
        &format!("PUT /v1/session/renew/{session}?"),
        &format!("PUT /v1/session/destroy/{session}?"),
    ] {
        assert_eq!(status(&agent.send(&format!("{line}token=hush"), "", "{}")), "403", "{line}");
    }
    assert!(!agent.resolve("web.service.consul").contains(" A:"));

    assert!(agent.get("quorate/why/web?token=hush").contains(r#""web""#));
    agent.write("acl.hcl", &TOKENS.replace(r#"node_prefix """#, "keyring = \"read\"\nnode \"b\""));
    agent.put("agent/reload?token=root", "");
    assert!(agent.get("quorate/why/web?token=hush").ends_with("[]"));
    assert_ne!(status(&agent.get("operator/keyring?token=hush")), "403");
    assert_eq!(status(&agent.send("POST /v1/operator/keyring?token=hush", "", "{}")), "403");

    agent.write("acl.hcl", &TOKENS.replace(r#""web" { secret = "hush","#, r#""anonymous" {"#));
    agent.put("agent/reload?token=root", "");
    assert!(agent.get("catalog/services?token=hush").ends_with("ACL not found"));
    assert_eq!(agent.resolve("web.service.consul"), "NoError A:0");
    assert!(!agent.resolve("db.service.consul").contains(" A:"));
    assert!(!agent.read("log").contains("hush"));
}

#[test]
fn the_console_does_not_reach_blocked_endpoints() {
    let config = r#"ui = true
        http_config { block_endpoints = ["/v1/quorate/why"] }"#;
    let agent = Agent::started("a", config);
    let arguments = r#"{"arguments":{"agent":0,"name":"web"}}"#;
    let response = agent.send("POST /ui/api/service", "", arguments);
    assert!(response.contains("blocked"), "{response}");
}

#[test]
fn http_config_blocks_endpoints_and_writers_and_adds_headers() {
    let config = r#"http_config {
        block_endpoints = ["/v1/health"], allow_write_http_from = ["10.0.0.0/8"]
        response_headers { "X-Site" = "west" }
    }"#;
    let agent = Agent::started("a", config);
    assert!(agent.get("catalog/services").contains("X-Site: west"));
    for line in ["GET /v1/health/state/any", "GET /v1/%68ealth/state/any", "PUT /v1/agent/leave"] {
        assert_eq!(status(&agent.send(line, "", "")), "403", "{line}");
    }
}

#[test]
fn https_port_requires_a_client_certificate() {
    let port = test_env::free_port();
    let tls = r#"tls { https { cert_file = "own.pem", key_file = "own.key", ca_file = "ca.pem", verify_incoming = true } }"#;
    let mut agent = Agent::new("a", &format!("ports {{ https = {port} }}\n{tls}"));
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    let (own, key) =
        (CertificateParams::new(["localhost".to_owned()]), KeyPair::generate().unwrap());
    agent.write("own.pem", &own.unwrap().signed_by(&key, &authority).unwrap().pem());
    agent.write("own.key", &key.serialize_pem());
    agent.write("ca.pem", &authority.pem());
    agent.start();
    let url = format!("https://localhost:{port}");
    let members = |more: &[&str]| {
        let mut command = command(&["agent", "members", "--http", &url, "--tls-ca", "ca.pem"]);
        command.args(more).current_dir(agent.dir.path()).output().unwrap()
    };
    let output = members(&["--tls-cert", "own.pem", "--tls-key", "own.key"]);
    assert!(output.status.success(), "{output:?}");
    assert!(!members(&[]).status.success());
}

#[test]
fn members_says_why_it_lists_none() {
    let agent = Agent::started("a", ACL);
    let address = format!("127.0.0.1:{}", agent.http);
    let output = command(&["agent", "members", "--http", &address]).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("ACLs hide"), "{output:?}");
}

#[test]
fn agent_authenticates_to_the_ensemble() {
    let server =
        Server::with(&[("enforce.auth.enabled", "true"), ("enforce.auth.schemes", "digest")])
            .unwrap();
    let ensemble = format!("quorate {{ ensemble = \"{}\" }}\n", server.address());
    let stranger = Agent::started("a", &ensemble);
    assert_ne!(status(&stranger.send("PUT /v1/kv/a", "", "")), "200");
    let mut agent = Agent::new("b", &(ensemble + "quorate { ensemble_auth_file = \"auth\" }"));
    agent.write("auth", "digest agent:secret\n");
    agent.start();
    assert_eq!(agent.put("kv/a", ""), "true");
}
