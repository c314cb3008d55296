//! Tests of authentication by certificate, SASL and ensemble name, including failures.

use super::harness::{House, create_with, request};
use super::linearizable::auth;
use super::{get, path};
use sasl::{Accounts, CLIENTS, Client, Initiator, Password, Reply};
use std::sync::Arc;
use wire::{Acl, ErrorCode, Id, OpCode, perms};

#[test]
fn the_subject_of_a_certificate_opens_what_is_kept_for_it() {
    let mut house = House::with(|config| config.auth.x509 = Some(auth::X509::default()));
    let (a, b) = (house.session(), house.session());
    house.identify(a, Id::new("x509", "CN=a"));
    let acl = [Acl { perms: perms::ALL, id: Id::new("auth", "") }];
    house.send(a, request(1, OpCode::Create, create_with("/x", b"", 0, &acl)));
    house.deliver_all();
    house.send(a, request(2, OpCode::GetAcl, path("/x")));
    let got = house.got(a);
    assert!(got[1].body().windows(8).any(|text| text == b"x509\0\0\0\x04"), "{got:?}");
    house.send(b, request(1, OpCode::GetData, get("/x", false)));
    assert_eq!(house.got(b)[0].err(), ErrorCode::NoAuth.number());
    house.identify(b, Id::new("x509", "CN=a"));
    house.send(b, request(2, OpCode::GetData, get("/x", false)));
    assert_eq!(house.got(b)[0].err(), 0);
}

#[test]
fn a_client_of_another_ensemble_is_cut_off_without_an_answer() {
    let names = ["east".to_owned()];
    let mut house = House::with(|config| config.auth.ensemble = Some(names.into()));
    let (a, b) = (house.session(), house.session());
    house.send(a, auth("ensemble", b"east"));
    assert_eq!(house.got(a)[0].err(), 0);
    house.send(b, auth("ensemble", b"west"));
    assert_eq!(house.got(b), []);
    assert!(house.closed(b) && !house.closed(a));
}

#[test]
fn a_client_that_tries_to_log_in_for_ever_is_refused() {
    let mut house = House::new();
    let a = house.session();
    let mut answers = Vec::new();
    while !house.closed(a) {
        house.send(a, request(1, OpCode::Sasl, |out| jute::put_buffer(out, Some(b""))));
        answers.extend(house.got(a).iter().map(|got| (got.err(), got.body().to_vec())));
    }
    let last = answers.pop();
    assert_eq!(last, Some((ErrorCode::AuthFailed.number(), vec![0xff; 4])));
    assert_eq!(answers, vec![(0, vec![0xff; 4]); 8]);
}

/// A server on which bob can authenticate with SASL.
fn with_logins(change: impl FnOnce(&mut crate::Config)) -> House {
    House::with(|config| {
        let users = [("bob".to_owned(), Password::new("secret"))].into();
        config.logins = Some(Arc::new(Accounts::new(CLIENTS, users, [7; 32])));
        config.auth.sasl = Some(auth::Sasl::default());
        change(config);
    })
}

/// Sends a token, and returns the error and the token of the reply.
fn token(house: &mut House, slot: usize, token: &[u8]) -> (i32, Option<Vec<u8>>) {
    house.send(slot, request(1, OpCode::Sasl, |out| jute::put_buffer(out, Some(token))));
    let got = house.got(slot).remove(0);
    let answer = jute::Reader::new(got.body()).buffer().unwrap();
    (got.err(), answer.map(<[u8]>::to_vec))
}

/// Authenticates as bob. Returns the error of the reply to the proof, and whether the exchange
/// completed.
fn log_in(house: &mut House, slot: usize, password: &str) -> (i32, bool) {
    let mut client = Client::new(CLIENTS, "bob", Password::new(password), [1; 16]);
    let (err, challenge) = token(house, slot, &client.first_token());
    assert_eq!(err, 0);
    let Ok(Reply::Send(proof)) = client.step(&challenge.unwrap()) else { panic!() };
    let (err, last) = token(house, slot, &proof);
    (err, last.is_some_and(|last| client.step(&last) == Ok(Reply::Done)))
}

#[test]
fn a_login_opens_what_is_kept_for_its_user() {
    let mut house = with_logins(|config| config.auth.enforce = Some(vec!["sasl".to_owned()]));
    let (a, b) = (house.session(), house.session());
    assert_eq!(log_in(&mut house, a, "secret"), (0, true));
    let acl = [Acl { perms: perms::ALL, id: Id::new("sasl", "bob") }];
    house.send(a, request(1, OpCode::Create, create_with("/x", b"", 0, &acl)));
    house.deliver_all();
    house.send(a, request(2, OpCode::GetData, get("/x", false)));
    assert!(house.got(a).iter().all(|got| got.err() == 0));
    house.send(b, request(1, OpCode::GetData, get("/x", false)));
    assert_eq!(house.got(b)[0].err(), ErrorCode::SessionClosedRequireSaslAuth.number());
}

#[test]
fn nonsense_ends_a_login_at_once_and_harms_nobody_else() {
    let mut house = with_logins(|_| {});
    let b = house.session();
    for nonsense in [&b"nonsense"[..], b"username=\"bob\"", b"\xff=", &[b'a'; 100_000]] {
        let a = house.session();
        assert_eq!(token(&mut house, a, b"").0, 0);
        assert_eq!(token(&mut house, a, nonsense).0, ErrorCode::AuthFailed.number());
        assert!(house.closed(a));
        house.send(b, request(1, OpCode::Exists, get("/", false)));
        assert_eq!(house.got(b)[0].err(), 0);
    }
}

#[test]
fn a_failed_login_ends_the_connection_unless_the_server_allows_it() {
    let demanding = |config: &mut crate::Config| {
        config.keeps_failed_logins = true;
        config.auth.enforce = Some(vec!["sasl".to_owned()]);
    };
    for (mut house, expected) in [
        (with_logins(|_| {}), ErrorCode::AuthFailed.number()),
        (with_logins(demanding), ErrorCode::SessionClosedRequireSaslAuth.number()),
        (with_logins(|config| config.keeps_failed_logins = true), 0),
    ] {
        let a = house.session();
        assert_eq!(log_in(&mut house, a, "guess"), (expected, false));
        assert_eq!(house.closed(a), expected != 0);
        if expected == 0 {
            house.send(a, request(2, OpCode::Exists, get("/", false)));
            assert_eq!(house.got(a)[0].err(), 0);
            assert_eq!(token(&mut house, a, b"").0, ErrorCode::AuthFailed.number());
            assert!(house.closed(a));
        }
    }
}
