//! Requests as programs, proxies and browsers send them.

use super::AccessDenial::{ForeignPage, NoToken, UnknownHost};
use super::{AccessDenial, AccessRules, ConnectionAccess};
use crate::TokenFile;
use proptest::proptest;
use std::sync::Arc;

fn guard(access: AccessRules) -> ConnectionAccess {
    ConnectionAccess { access: Arc::new(access), is_loopback: true, is_encrypted: false }
}

fn verdict(access: &ConnectionAccess, target: &str, headers: &str) -> Option<AccessDenial> {
    let headers = headers.split('|').filter_map(|header| header.split_once(": "));
    access.check_request(target, headers.map(|(name, value)| (name, value.as_bytes()))).err()
}

#[test]
fn programs_pass_and_foreign_pages_do_not() {
    let hosts = vec!["https://Console.example.com/".to_owned()];
    let access = guard(AccessRules { hosts, ..AccessRules::default() });
    for (headers, expected) in [
        ("", None),
        ("Host: 127.0.0.1:8500", None),
        ("host: [::1]:8500", None),
        ("Host: localhost.:8500", None),
        ("Host: agent", None),
        ("Host: consul.service.consul:8500", None),
        ("Host: zk.ns.svc.cluster.local", None),
        ("Host: console.example.com:443", None),
        ("Host: zk.example.com|X-Forwarded-For: 192.0.2.1", None),
        ("Host: localhost:1|Origin: http://localhost:1|Sec-Fetch-Site: same-origin", None),
        ("Host: localhost:1|Sec-Fetch-Site: none|Sec-Fetch-Mode: navigate", None),
        ("Host: localhost:1|Origin: https://console.example.com", None),
        ("Host: rebound.example.com:8500", Some(UnknownHost)),
        ("Host: localhost.example.com", Some(UnknownHost)),
        ("Host: 127.0.0.1.example.com.", Some(UnknownHost)),
        ("Host: a.example.com|X-Forwarded-For: x|Accept-Language: ", Some(UnknownHost)),
        ("Host: a.example.com:1|Origin: http://a.example.com:1", Some(UnknownHost)),
        ("Host: localhost:1|Origin: http://example.com", Some(ForeignPage)),
        ("Host: localhost:1|Origin: http://localhost:2", Some(ForeignPage)),
        ("Host: localhost:1|Origin: https://console.example.com.example", Some(ForeignPage)),
        ("Host: localhost:1|Origin: null", Some(ForeignPage)),
        ("Host: localhost:1|Sec-Fetch-Site: cross-site", Some(ForeignPage)),
        ("Host: localhost:1|Sec-Fetch-Site: same-site|Sec-Fetch-Mode: navigate", Some(ForeignPage)),
    ] {
        assert_eq!(verdict(&access, "/", headers), expected, "{headers}");
    }
}

#[test]
fn other_addresses_and_tls_take_any_name() {
    let remote = ConnectionAccess { is_loopback: false, ..guard(AccessRules::default()) };
    let encrypted = ConnectionAccess { is_encrypted: true, ..guard(AccessRules::default()) };
    for access in [&remote, &encrypted] {
        assert_eq!(verdict(access, "/", "Host: zk.example.com"), None);
        assert_eq!(verdict(access, "/", "Origin: http://example.com"), Some(ForeignPage));
    }
    assert_eq!(verdict(&remote, "/", "Sec-Fetch-Site: cross-site|Sec-Fetch-Mode: navigate"), None);
    assert_eq!(
        verdict(&remote, "/", "Sec-Fetch-Site: cross-site|Sec-Fetch-Mode: no-cors"),
        Some(ForeignPage)
    );
}

#[test]
fn a_token_is_needed_except_for_public_paths() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "\u{feff}# deploy\r\nfirst\r\n\r\n  second  ").unwrap();
    let tokens = Some(TokenFile::open(file.path()).unwrap());
    let access = guard(AccessRules { tokens, public_paths: &["/livez"], ..AccessRules::default() });
    for (target, headers, expected) in [
        ("/", "Authorization: Bearer first", None),
        ("/", "authorization: bearer  second|Host: zk.example.com", None),
        ("/", "X-Consul-Token: second", None),
        ("/", "Authorization: digest a:b|X-Quorate-Token: first", None),
        ("/livez?verbose", "", None),
        ("/livez/../commands", "", Some(NoToken)),
        ("/", "", Some(NoToken)),
        ("/", "X-Quorate-Token: third", Some(NoToken)),
        ("/", "X-Quorate-Token: first|Origin: http://example.com", Some(ForeignPage)),
        ("/", "Authorization: Bearer firs", Some(NoToken)),
        ("/", "Authorization: Basic first", Some(NoToken)),
        ("/", "X-Consul-Token: ", Some(NoToken)),
        ("/", "X-Consul-Token: # deploy", Some(NoToken)),
    ] {
        assert_eq!(verdict(&access, target, headers), expected, "{target} {headers}");
    }
}

#[test]
fn only_the_given_paths_take_a_token_from_the_url() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "a/b+").unwrap();
    let tokens = Some(TokenFile::open(file.path()).unwrap());
    let access =
        guard(AccessRules { tokens, url_token_path: Some("/api/"), ..AccessRules::default() });
    // The user is `u`, and the passwords are the token and `a/b`.
    let (right, wrong) = ("Authorization: Basic dTphL2Ir", "Authorization: Basic dTphL2I=");
    for (target, headers, expected) in [
        ("/token/a/b+/api/submit", "", None),
        ("/token/a%2Fb%2B/api/submit", "", None),
        ("/api/submit", right, None),
        // The token as the user, without a password.
        ("/api/submit", "Authorization: Basic YS9iKzo=", None),
        ("/api/submit", wrong, Some(NoToken)),
        ("/api/submit", "", Some(NoToken)),
        ("/token/a/b/api/submit", "", Some(NoToken)),
        ("/token//api/submit", "", Some(NoToken)),
        ("/token/a/b+/v1/sagas", "", Some(NoToken)),
        ("/v1/sagas", right, Some(NoToken)),
    ] {
        assert_eq!(verdict(&access, target, headers), expected, "{target} {headers}");
    }
}

proptest! {
    #[test]
    fn no_name_in_a_public_domain_passes(name in "[a-z0-9.-]{1,20}\\.(com|io)\\.?(:[0-9]{1,5})?") {
        let verdict = verdict(&guard(AccessRules::default()), "/", &format!("Host: x-{name}"));
        assert_eq!(verdict, Some(UnknownHost));
    }
}
