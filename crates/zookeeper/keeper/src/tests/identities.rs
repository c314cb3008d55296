//! Tests of authentication by certificate, SASL and ensemble name, including failures.

use super::harness::{Fixture, create, create_with, request};
use super::linearizable::auth;
use super::{delete, get, path, set, set_acl};
use crate::auth;
use base::SessionId;
use jute::Encode;
use sasl::{CLIENTS, DigestAcceptor, DigestInitiator, Initiator, InitiatorStep, Password};
use std::sync::Arc;
use wire::{Acl, AuthId, ChildrenPageRequest, ErrorCode, LockQueueFilter, OpCode, perms};

#[test]
fn certificate_subject_matches_its_x509_acl() {
    let mut fixture = Fixture::with(|config| config.auth.x509 = Some(auth::X509Config::default()));
    let (a, b) = (fixture.session(), fixture.session());
    fixture.identify(a, AuthId::new("x509", "CN=a"));
    let acl = [Acl { perms: perms::ALL, id: AuthId::new("auth", "") }];
    fixture.send(a, request(1, OpCode::Create, create_with("/x", b"", 0, &acl)));
    fixture.deliver_all();
    fixture.send(a, request(2, OpCode::GetAcl, path("/x")));
    let frame = fixture.got(a);
    assert!(frame[1].body().windows(8).any(|text| text == b"x509\0\0\0\x04"), "{frame:?}");
    fixture.send(b, request(1, OpCode::GetData, get("/x", false)));
    assert_eq!(fixture.got(b)[0].err(), ErrorCode::NoAuth.number());
    fixture.identify(b, AuthId::new("x509", "CN=a"));
    fixture.send(b, request(2, OpCode::GetData, get("/x", false)));
    assert_eq!(fixture.got(b)[0].err(), 0);
}

#[test]
fn set_watches_replays_events_only_to_clients_that_may_read() {
    for (op, empty_lists) in [(OpCode::SetWatches, 0), (OpCode::SetWatches2, 2)] {
        let mut fixture = Fixture::new();
        let (owner, other) = (fixture.session(), fixture.session());
        fixture.send(owner, auth("digest", b"owner:secret"));
        let acl = [Acl { perms: perms::ALL, id: AuthId::new("auth", "") }];
        fixture.send(owner, request(1, OpCode::Create, create_with("/x", b"", 0, &acl)));
        fixture.deliver_all();
        fixture.got(owner);
        let watches = |out: &mut Vec<u8>| {
            jute::Writer::new(out).long(0).int(2).string("/x").string("/gone");
            jute::Writer::new(out).int(1).string("/x").int(1).string("/x");
            for _ in 0..empty_lists {
                jute::put_int(out, 0);
            }
        };
        let all = [(3, "/x"), (2, "/gone"), (1, "/x"), (4, "/x")].map(|it| (it.0, it.1.to_owned()));
        for (client, expected) in [(owner, &all[..]), (other, &all[1..2])] {
            fixture.send(client, request(-8, op, watches));
            let events: Vec<_> = fixture.got(client).iter().filter_map(|it| it.event()).collect();
            assert_eq!(events, expected, "{op:?}");
        }
        assert!(fixture.watches.is_empty());
    }
}

#[test]
fn a_client_of_another_ensemble_is_cut_off_without_an_answer() {
    let names = ["east".to_owned()];
    let mut fixture = Fixture::with(|config| config.auth.ensemble = Some(names.into()));
    let (a, b) = (fixture.session(), fixture.session());
    fixture.send(a, auth("ensemble", b"east"));
    assert_eq!(fixture.got(a)[0].err(), 0);
    fixture.send(b, auth("ensemble", b"west"));
    assert_eq!(fixture.got(b), []);
    assert!(fixture.closed(b) && !fixture.closed(a));
}

#[test]
fn endless_sasl_exchange_is_rejected() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    let mut answers = Vec::new();
    while !fixture.closed(a) {
        fixture.send(a, request(1, OpCode::Sasl, |out| jute::put_buffer(out, Some(b""))));
        answers.extend(fixture.got(a).iter().map(|frame| (frame.err(), frame.body().to_vec())));
    }
    let last = answers.pop();
    assert_eq!(last, Some((ErrorCode::AuthFailed.number(), vec![0xff; 4])));
    assert_eq!(answers, vec![(0, vec![0xff; 4]); 8]);
}

/// A server on which bob can authenticate with SASL.
fn with_logins(change: impl FnOnce(&mut crate::Config)) -> Fixture {
    Fixture::with(|config| {
        let users = [("bob".to_owned(), Password::new("secret"))].into();
        config.logins = Some(Arc::new(DigestAcceptor::new(CLIENTS, users, [7; 32])));
        config.auth.sasl = Some(auth::SaslConfig::default());
        change(config);
    })
}

/// Sends a token, and returns the error and the token of the reply.
fn token(fixture: &mut Fixture, slot: usize, token: &[u8]) -> (i32, Option<Vec<u8>>) {
    fixture.send(slot, request(1, OpCode::Sasl, |out| jute::put_buffer(out, Some(token))));
    let frame = fixture.got(slot).remove(0);
    let answer = jute::Reader::new(frame.body()).buffer().unwrap();
    (frame.err(), answer.map(<[u8]>::to_vec))
}

/// Authenticates as bob. Returns the error code in the server's reply to the password proof, and
/// whether the exchange completed.
fn log_in(fixture: &mut Fixture, slot: usize, password: &str) -> (i32, bool) {
    let mut initiator = DigestInitiator::new(CLIENTS, "bob", Password::new(password), [1; 16]);
    let (err, challenge) = token(fixture, slot, &initiator.first_token());
    assert_eq!(err, 0);
    let Ok(InitiatorStep::Send(proof)) = initiator.step(&challenge.unwrap()) else { panic!() };
    let (err, last) = token(fixture, slot, &proof);
    (err, last.is_some_and(|last| initiator.step(&last) == Ok(InitiatorStep::Done)))
}

#[test]
fn sasl_user_matches_its_acl() {
    let mut fixture = with_logins(|config| config.auth.enforce = Some(vec!["sasl".to_owned()]));
    let (a, b) = (fixture.session(), fixture.session());
    assert_eq!(log_in(&mut fixture, a, "secret"), (0, true));
    let acl = [Acl { perms: perms::ALL, id: AuthId::new("sasl", "bob") }];
    fixture.send(a, request(1, OpCode::Create, create_with("/x", b"", 0, &acl)));
    fixture.deliver_all();
    fixture.send(a, request(2, OpCode::GetData, get("/x", false)));
    assert!(fixture.got(a).iter().all(|frame| frame.err() == 0));
    fixture.send(b, request(1, OpCode::GetData, get("/x", false)));
    assert_eq!(fixture.got(b)[0].err(), ErrorCode::SessionClosedRequireSaslAuth.number());
}

#[test]
fn malformed_sasl_token_closes_only_its_own_connection() {
    let mut fixture = with_logins(|_| {});
    let b = fixture.session();
    for nonsense in [&b"nonsense"[..], b"username=\"bob\"", b"\xff=", &[b'a'; 100_000]] {
        let a = fixture.session();
        assert_eq!(token(&mut fixture, a, b"").0, 0);
        assert_eq!(token(&mut fixture, a, nonsense).0, ErrorCode::AuthFailed.number());
        assert!(fixture.closed(a));
        fixture.send(b, request(1, OpCode::Exists, get("/", false)));
        assert_eq!(fixture.got(b)[0].err(), 0);
    }
}

#[test]
fn a_failed_login_ends_the_connection_unless_the_server_allows_it() {
    let demanding = |config: &mut crate::Config| {
        config.keeps_failed_logins = true;
        config.auth.enforce = Some(vec!["sasl".to_owned()]);
    };
    for (mut fixture, expected) in [
        (with_logins(|_| {}), ErrorCode::AuthFailed.number()),
        (with_logins(demanding), ErrorCode::SessionClosedRequireSaslAuth.number()),
        (with_logins(|config| config.keeps_failed_logins = true), 0),
    ] {
        let a = fixture.session();
        assert_eq!(log_in(&mut fixture, a, "guess"), (expected, false));
        assert_eq!(fixture.closed(a), expected != 0);
        if expected == 0 {
            fixture.send(a, request(2, OpCode::Exists, get("/", false)));
            assert_eq!(fixture.got(a)[0].err(), 0);
            assert_eq!(token(&mut fixture, a, b"").0, ErrorCode::AuthFailed.number());
            assert!(fixture.closed(a));
        }
    }
}

#[test]
fn each_request_needs_its_permission() {
    let page = ChildrenPageRequest { parent: "/x", count: 1, after: None }.to_string();
    let excerpt = |out: &mut Vec<u8>| {
        get("/x", false)(out);
        LockQueueFilter { upto: 1, count: 1 }.encode(out);
    };
    for (frame, needs) in [
        (request(4, OpCode::Exists, get("/x", false)), perms::READ),
        (request(4, OpCode::GetData, get("/x", false)), perms::READ),
        (request(4, OpCode::GetChildren, get("/x", false)), perms::READ),
        (request(4, OpCode::GetChildren, get(&page, false)), perms::READ),
        (request(4, OpCode::GetChildren, excerpt), perms::READ),
        (request(4, OpCode::GetAllChildrenNumber, path("/x")), perms::READ),
        (request(4, OpCode::GetAcl, path("/x")), perms::READ | perms::ADMIN),
        (request(4, OpCode::Create, create("/x/new", b"", 0)), perms::CREATE),
        (request(4, OpCode::Delete, delete("/x/child", -1)), perms::DELETE),
        (request(4, OpCode::SetData, set("/x", b"")), perms::WRITE),
        (request(4, OpCode::SetAcl, set_acl("/x", &Acl::open())), perms::ADMIN),
    ] {
        for (granted, is_denied) in [(needs, false), (perms::ALL & !needs, true)] {
            let mut fixture = Fixture::new();
            let a = fixture.session();
            let acl = [Acl { perms: granted, id: AuthId::new("world", "anyone") }];
            fixture.send(a, request(1, OpCode::Create, create("/x", b"", 0)));
            fixture.send(a, request(2, OpCode::Create, create("/x/child", b"", 0)));
            fixture.send(a, request(3, OpCode::SetAcl, set_acl("/x", &acl)));
            fixture.deliver_all();
            assert_eq!(fixture.replies(a), [(1, 0), (2, 0), (3, 0)]);
            fixture.send(a, frame.clone());
            fixture.deliver_all();
            let err = fixture.got(a)[0].err();
            assert_eq!(err == ErrorCode::NoAuth.number(), is_denied, "{frame:?} with {granted}");
        }
    }
}

#[test]
fn only_a_client_with_the_admin_permission_sees_password_hashes() {
    for (granted, sees_hash) in [(perms::READ, false), (perms::ADMIN, true)] {
        let mut fixture = Fixture::new();
        let a = fixture.session();
        let acl = [
            Acl { perms: granted, id: AuthId::new("world", "anyone") },
            Acl { perms: perms::ALL, id: AuthId::new("digest", "bob:c2VjcmV0") },
        ];
        fixture.send(a, request(1, OpCode::Create, create_with("/x", b"", 0, &acl)));
        fixture.deliver_all();
        fixture.send(a, request(2, OpCode::GetAcl, path("/x")));
        let reply = String::from_utf8_lossy(fixture.got(a)[1].body()).into_owned();
        assert!(reply.contains("bob:"), "{reply:?}");
        assert_eq!(reply.contains("c2VjcmV0"), sees_hash);
    }
}

#[test]
fn a_rejected_auth_packet_closes_the_connection() {
    let mut fixture = Fixture::new();
    let a = fixture.session();
    fixture.send(a, auth("unknown", b"bob"));
    assert_eq!(fixture.got(a)[0].err(), ErrorCode::AuthFailed.number());
    assert!(fixture.closed(a));
}

#[test]
fn wrong_password_is_refused_after_a_disk_failure() {
    let mut fixture = Fixture::new();
    let a = fixture.connect(SessionId::NONE, &[0; 16]);
    fixture.deliver_all();
    let (session, _) = fixture.established(a);
    fixture.fail_disk();
    let b = fixture.connect(session, &[7; 16]);
    assert!(fixture.is_refused(b));
}
