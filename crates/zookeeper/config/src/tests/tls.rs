//! Tests which ports use TLS, and the dependencies between TLS keys.

use super::*;
use std::path::PathBuf;

use crate::{QuorumTlsMode, TlsMode};
use java_config::tls::{RevocationCheckMode, Version};

const STORES: &str = "ssl.keyStore.location=/k.p12\nssl.trustStore.location=/t.pem\n";

fn load(lines: &str) -> Result<LoadedConfig, Errors> {
    parse("zoo.cfg", format!("dataDir=/d\n{STORES}{lines}").as_bytes())
}

#[test]
fn a_server_may_have_one_port_or_two() {
    let ports = |lines: &str| {
        let config = load(lines).unwrap().config;
        let second = config.tls.listen.map(|listen| (listen.port, listen.tls_mode));
        ((config.listen.port, config.listen.tls_mode), second)
    };
    assert_eq!(ports("clientPort=1"), ((1, TlsMode::Plain), None));
    assert_eq!(ports("secureClientPort=2"), ((2, TlsMode::Tls), None));
    let both = "clientPort=1\nsecureClientPort=2";
    assert_eq!(ports(both), ((1, TlsMode::Plain), Some((2, TlsMode::Tls))));
    let unified = "clientPort=1\nclient.portUnification=true";
    assert_eq!(ports(unified), ((1, TlsMode::Both), None));
}

#[test]
fn invalid_tls_settings_are_refused() {
    let errors = |lines: &str| load(lines).unwrap_err().to_string();
    let all = [
        "clientPort=1\nsecureClientPortAddress=a",
        "clientPort=1\nssl.enabledProtocols=TLSv1,TLSv1.1",
    ];
    expect![[r#"
        zoo.cfg line 5: secureClientPortAddress=a: secureClientPort is not set (allowed: an address together with secureClientPort)
        zoo.cfg line 5: ssl.enabledProtocols=TLSv1,TLSv1.1: refused: versions before TLSv1.2 are insecure and not supported (allowed: TLSv1.2, TLSv1.3, or both)"#]].assert_eq(&all.map(errors).join("\n"));
}

#[test]
fn old_versions_are_left_out_with_a_warning() {
    let loaded = load("clientPort=1\nssl.enabledProtocols=TLSv1.2, TLSv1.1").unwrap();
    assert_eq!(loaded.config.tls.clients.options.versions, [Version::Tls12]);
    assert_eq!(loaded.warnings.len(), 1);
}

#[test]
fn revocation_is_checked_once_it_is_asked_for() {
    let file = "ssl.crl.location=/c\n";
    for (lines, expected) in [
        (String::new(), (None, RevocationCheckMode::Off)),
        (file.to_owned(), (None, RevocationCheckMode::Off)),
        (format!("{file}ssl.crl=true\n"), (Some("/c"), RevocationCheckMode::Off)),
        ("ssl.crl=true\n".to_owned(), (None, RevocationCheckMode::Lists)),
        ("ssl.ocsp=true\n".to_owned(), (None, RevocationCheckMode::Responders)),
        (format!("{file}ssl.ocsp=true\n"), (Some("/c"), RevocationCheckMode::Responders)),
    ] {
        let loaded = load(&format!("{lines}clientPort=1")).unwrap();
        let warnings = format!("{:?}", loaded.warnings);
        assert_eq!(warnings.contains("revoked certificates are accepted"), lines == file);
        let options = loaded.config.tls.clients.options;
        let lists = expected.0.map(PathBuf::from);
        assert_eq!((options.revocation_lists, options.revocation_online), (lists, expected.1));
    }
}

#[test]
fn an_ensemble_changes_to_tls_in_steps() {
    let servers = "clientPort=1\ninitLimit=5\nsyncLimit=5\nserver.1=a:1:2\nserver.2=b:1:2\n\
        server.3=c:1:2\nssl.quorum.keyStore.location=/k.jks\nssl.quorum.trustStore.location=/t.jks\n";
    for (lines, expected) in [
        ("", QuorumTlsMode::Plain),
        ("portUnification=true", QuorumTlsMode::PlainAcceptsBoth),
        ("portUnification=true\nsslQuorum=true", QuorumTlsMode::TlsAcceptsBoth),
        ("sslQuorum=true", QuorumTlsMode::Tls),
    ] {
        let text = format!("dataDir=/d\n{servers}{lines}");
        let loaded =
            ConfigSources::new().file("zoo.cfg", text.as_bytes()).my_id(1).config().unwrap();
        assert_eq!(loaded.config.tls.between_servers, expected);
    }
}

#[test]
fn a_server_line_opens_the_secure_port() {
    let load = |ports: &str, lines: &str| {
        let text = format!(
            "dataDir=/d\ninitLimit=5\nsyncLimit=2\nserver.1=a:1:2;{ports}\nserver.2=b:1:2;3\n\
             ssl.keyStore.location=/k.pem\nssl.trustStore.location=/t.pem\n{lines}"
        );
        ConfigSources::new().file("zoo.cfg", text.as_bytes()).my_id(1).config()
    };
    for lines in ["", "secureClientPort=2281"] {
        let config = load("2181;h:2281", lines).unwrap().config;
        let secure = config.tls.listen.unwrap();
        assert_eq!((secure.address.as_deref(), secure.port), (Some("h"), 2281));
        assert!(config.listen.port == 2181 && config.auth.further_schemes.x509);
    }
    let error = load("2181;2281", "secureClientPort=2282").unwrap_err().to_string();
    assert!(error.contains("secureClientPort says 0.0.0.0:2282"), "{error}");
}

#[test]
fn the_listed_tls_defaults_are_the_values_in_effect() {
    for lines in ["", "fips-mode=false", "ssl.protocol=TLSv1.3", "ssl.hostnameVerification=false"] {
        let loaded = load(&format!("clientPort=1\n{lines}")).unwrap();
        let defaults = loaded.effective.iter().filter(|it| it.source == "default");
        let defaults: Vec<_> = defaults.filter(|it| it.name.starts_with("ssl.")).collect();
        assert!(defaults.iter().any(|it| it.name == "ssl.quorum.hostnameVerification"));
        for default in defaults.iter().filter(|it| !it.name.ends_with("ciphersuites")) {
            let line = format!("{}={}", default.name, default.value);
            let explicit = load(&format!("clientPort=1\n{lines}\n{line}")).unwrap();
            assert_eq!(explicit.config.tls, loaded.config.tls, "{line} beside {lines}");
        }
    }
}

#[test]
fn an_explicit_protocol_is_the_only_version_for_clients() {
    let tls = |lines: &str| load(&format!("clientPort=1\n{lines}")).unwrap().config.tls;
    let both = [Version::Tls12, Version::Tls13];
    assert_eq!(tls("").clients.options.versions, both);
    assert_eq!(tls("ssl.protocol=TLS").clients.options.versions, both);
    assert_eq!(tls("ssl.protocol=TLSv1.3").clients.options.versions, [Version::Tls13]);
    assert_eq!(tls("ssl.protocol=TLSv1.2").clients.options.versions, [Version::Tls12]);
    assert_eq!(tls("ssl.quorum.protocol=TLSv1.3").servers.options.versions, both);
}

#[test]
fn members_verify_host_names_unless_that_is_turned_off() {
    for (line, verifies) in
        [("", true), ("fips-mode=true", true), ("ssl.quorum.hostnameVerification=false", false)]
    {
        let options = load(&format!("clientPort=1\n{line}")).unwrap().config.tls.servers.options;
        assert_eq!([options.check_server_name, options.check_client_name], [verifies; 2], "{line}");
    }
}

#[test]
fn reverse_lookups_are_on_between_members_only() {
    let tls = load("clientPort=1").unwrap().config.tls;
    assert!(tls.servers.options.reverse_lookup && !tls.clients.options.reverse_lookup);
}

#[test]
fn client_certificates_on_a_plain_http_port_cause_a_warning() {
    for (key, tls) in [
        ("admin.needClientAuth", "admin.forceHttps=true"),
        ("metricsProvider.ssl.need.client.auth", "metricsProvider.httpsPort=7001"),
    ] {
        let warns = |lines: &str| {
            let loaded = load_lines(&format!("{}{lines}\n", dispositions::METRICS)).unwrap();
            loaded.warnings.iter().any(|it| it.text.starts_with(&format!("{key}: has no effect")))
        };
        assert!(warns(&format!("{key}=true")), "{key}");
        for lines in ["", &format!("{key}=false"), &format!("{key}=true\n{tls}")] {
            assert!(!warns(lines), "{lines}");
        }
    }
}
