//! Tests of authentication and ACL checks for each scheme.

use std::net::{IpAddr, Ipv4Addr};

use wire::{Acl, AuthId, perms};

use super::{
    AuthRejection, Config, SaslConfig, UnknownSchemeError, X509Config, mask_password_hash,
};

const LOCAL: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
const HASH: &str = "super:D/InIHSb7yEEbrWz8b9l71RjZJU=";

fn acl(perms: i32, scheme: &str, id: &str) -> Acl {
    Acl { perms, id: AuthId::new(scheme, id) }
}

#[test]
fn permits_by_entry_and_bit() {
    let local = AuthId::new("ip", "127.0.0.1");
    let user = AuthId::new("digest", "u:h");
    let root = AuthId::new("super", "");
    let list = [
        acl(perms::READ, "digest", "u:h"),
        acl(perms::WRITE | perms::CREATE, "ip", "127.0.0.0/8"),
        acl(perms::DELETE, "world", "anyone"),
        acl(perms::ADMIN, "sasl", "u"),
    ];
    let sasl = AuthId::new("sasl", "u");
    for (ids, perm, expected) in [
        (&[][..], perms::READ, false),
        (&[], perms::DELETE, true),
        (std::slice::from_ref(&user), perms::READ, true),
        (std::slice::from_ref(&user), perms::WRITE, false),
        (std::slice::from_ref(&user), perms::READ | perms::ADMIN, true),
        (std::slice::from_ref(&local), perms::CREATE, true),
        (std::slice::from_ref(&local), perms::READ, false),
        (&[local.clone(), user.clone()], perms::READ, true),
        (&[sasl], perms::ADMIN, false),
        (std::slice::from_ref(&root), perms::ADMIN, true),
        (std::slice::from_ref(&root), 0, true),
        (std::slice::from_ref(&user), 0, false),
    ] {
        assert_eq!(Config::default().permits(Some(&list), ids, perm), expected, "{ids:?} {perm}");
    }
}

#[test]
fn an_entry_matches_only_the_same_scheme_and_id() {
    let config = Config { sasl: Some(SaslConfig::default()), ..Config::default() };
    for (entry, id) in [
        (acl(31, "digest", "u:h"), AuthId::new("digest", "u:other")),
        (acl(31, "digest", "u:h"), AuthId::new("sasl", "u:h")),
        (acl(31, "ip", "10.0.0.1"), AuthId::new("ip", "10.0.0.2")),
        (acl(31, "sasl", "anyone"), AuthId::new("sasl", "u")),
    ] {
        // Long lists are compared through an index.
        for count in [1, super::COMPARED_IN_PAIRS_MAX + 1] {
            let (list, ids) = (vec![entry.clone(); count], vec![id.clone(); count]);
            assert!(!config.permits(Some(&list), &ids, perms::READ), "{count} of {id:?}");
        }
    }
}

#[test]
fn a_wrong_password_makes_no_superuser() {
    let config = Config { super_digest: Some(HASH.to_owned()), ..Config::default() };
    let mut ids = Vec::new();
    config.authenticate("digest", Some(b"super:guess"), LOCAL, &mut ids).unwrap();
    assert!(ids.iter().all(|id| id.scheme != "super"));
}

#[test]
fn no_list_and_no_checks_permit_all() {
    let config = Config::default();
    assert!(config.permits(None, &[], perms::ALL));
    assert!(config.permits(Some(&[]), &[], perms::ALL));
    let closed = [acl(0, "world", "anyone")];
    assert!(!config.permits(Some(&closed), &[], perms::ALL));
    let skipping = Config { skip_acl: true, ..config };
    assert!(skipping.permits(Some(&closed), &[], perms::ALL));
}

#[test]
fn disabled_digest_scheme_neither_matches_nor_authenticates() {
    let config = Config { digest_enabled: false, ..Config::default() };
    let user = [AuthId::new("digest", "u:h")];
    assert!(!config.permits(Some(&[acl(31, "digest", "u:h")]), &user, perms::READ));
    let mut ids = Vec::new();
    assert_eq!(
        config.authenticate("digest", Some(b"u:p"), LOCAL, &mut ids),
        Err(AuthRejection::AuthFailed)
    );
    assert!(ids.is_empty());
}

#[test]
fn credentials_add_each_id_once() {
    let config = Config { super_digest: Some(HASH.to_owned()), ..Config::default() };
    let mut ids = config.initial_ids(LOCAL);
    for _ in 0..2 {
        config.authenticate("digest", Some(b"super:test"), LOCAL, &mut ids).unwrap();
        config.authenticate("ip", None, LOCAL, &mut ids).unwrap();
    }
    assert_eq!(
        ids,
        [AuthId::new("ip", "127.0.0.1"), AuthId::new("super", ""), AuthId::new("digest", HASH)]
    );
    config.authenticate("digest", Some(b"super:guess"), LOCAL, &mut ids).unwrap();
    assert_eq!(ids.iter().filter(|id| id.scheme == "super").count(), 1);
    for scheme in ["world", "auth", "super", "sasl", "x509", ""] {
        assert_eq!(
            config.authenticate(scheme, Some(b""), LOCAL, &mut ids),
            Err(AuthRejection::AuthFailed)
        );
    }
}

#[test]
fn credentials_that_are_not_text_are_an_id_too() {
    let mut ids = Vec::new();
    Config::default().authenticate("digest", Some(b"\xff:p"), LOCAL, &mut ids).unwrap();
    assert!(ids[0].id.starts_with("\u{fffd}:"));
}

#[test]
fn names_and_masks() {
    let config = Config::default();
    assert_eq!(config.user_name(&AuthId::new("digest", "u:h")), "u");
    assert_eq!(config.user_name(&AuthId::new("ip", "10.0.0.1")), "10.0.0.1");
    assert_eq!(config.user_name(&AuthId::new("super", "")), "");
    assert_eq!(config.user_name(&AuthId::new("sasl", "u")), "");
    assert_eq!(mask_password_hash(&acl(1, "digest", "u:h:i")), acl(1, "digest", "u:x"));
    assert_eq!(mask_password_hash(&acl(1, "digest", "odd")), acl(1, "digest", "odd"));
    assert_eq!(mask_password_hash(&acl(1, "ip", "::1")), acl(1, "ip", "::1"));
}

#[test]
fn enforcement_needs_one_of_the_schemes() {
    let config = Config { enforce: Some(vec!["digest".to_owned()]), ..Config::default() };
    assert!(!config.is_enforced_satisfied(&config.initial_ids(LOCAL)));
    assert!(config.is_enforced_satisfied(&[AuthId::new("digest", "u:h")]));
    assert!(Config::default().is_enforced_satisfied(&[]));
    assert_eq!(config.validate(), Ok(()));
    let empty = Config { enforce: Some(vec![]), ..Config::default() };
    assert_eq!(empty.validate(), Err(UnknownSchemeError(None)));
    let sasl = Config { enforce: Some(vec!["sasl".to_owned()]), ..Config::default() };
    assert_eq!(sasl.validate(), Err(UnknownSchemeError(Some("sasl".to_owned()))));
    let off = Config { digest_enabled: false, ..config };
    assert_eq!(off.validate(), Err(UnknownSchemeError(Some("digest".to_owned()))));
}

#[test]
fn a_certificate_is_an_identity() {
    let x509 = Some(X509Config { super_user: Some("CN=root".to_owned()) });
    let config = Config { x509, ..Config::default() };
    let lists = |ids: &[AuthId]| config.permits(Some(&[acl(31, "x509", "CN=a")]), ids, perms::READ);
    for (subject, is_let_in) in [("CN=a", true), ("CN=b", false), ("CN=root", true)] {
        let mut ids = Vec::new();
        let again = |ids: &mut Vec<AuthId>| config.authenticate("x509", None, LOCAL, ids);
        assert_eq!(again(&mut ids), Err(AuthRejection::AuthFailed));
        config.add_proven_identity(AuthId::new("x509", subject), &mut ids);
        assert_eq!(lists(&ids), is_let_in, "{subject}");
        assert_eq!(again(&mut ids), Ok(()));
        assert_eq!(config.user_name(ids.last().unwrap()), subject);
    }
    let mut ids = Vec::new();
    config.add_proven_identity(AuthId::new("x509", "CN=root"), &mut ids);
    assert_eq!(ids, [AuthId::new("super", "CN=root"), AuthId::new("x509", "CN=root")]);
    let unknown = Config::default();
    assert!(!unknown.permits(Some(&[acl(31, "x509", "CN=a")]), &ids[1..], perms::READ));
}

#[test]
fn sasl_user_is_an_identity() {
    let sasl = Some(SaslConfig { any_user: Some("X".to_owned()) });
    let super_users = ["root".to_owned()].into();
    let config = Config { sasl, super_users, ..Config::default() };
    let may =
        |ids: &[AuthId], of: &str| config.permits(Some(&[acl(31, "sasl", of)]), ids, perms::READ);
    for (user, of, is_let_in) in [
        ("bob", "bob", true),
        ("bob", "eve", false),
        ("bob", "X", true),
        ("super", "eve", true),
        ("root", "eve", true),
    ] {
        let mut ids = Vec::new();
        config.add_proven_identity(AuthId::new("sasl", user), &mut ids);
        assert_eq!(may(&ids, of), is_let_in, "{user} {of}");
        assert_eq!(ids.contains(&AuthId::new("super", "")), user == "root");
        let packet = config.authenticate("sasl", Some(b"bob"), LOCAL, &mut ids);
        assert_eq!(packet, Err(AuthRejection::AuthFailed));
    }
}

#[test]
fn a_client_can_demand_an_ensemble_by_name() {
    let named = |names: &[&str]| {
        let names = names.iter().map(|&name| name.to_owned()).collect();
        Config { ensemble: Some(names), ..Config::default() }
    };
    for (config, name, expected) in [
        (named(&["east", "west"]), &b"east"[..], Ok(())),
        (named(&["east", "west"]), b"", Ok(())),
        (named(&["east", "west"]), b"north", Err(AuthRejection::OtherEnsemble)),
        (named(&[]), b"north", Ok(())),
        (Config::default(), b"east", Err(AuthRejection::AuthFailed)),
    ] {
        let mut ids = Vec::new();
        assert_eq!(config.authenticate("ensemble", Some(name), LOCAL, &mut ids), expected);
        assert!(ids.is_empty());
        assert!(!config.scheme_needs_secret("ensemble") && !config.is_valid_id("ensemble", "east"));
    }
}
