//! Test connections between members.

use super::encrypted;
use super::host::{Host, free_address, plain};
use super::logins::logins;
use crate::peers::{PeerSettings, ProbeResponse, ProbeResult, probe_members_once};
use crate::tests::certificates::TestCa;
use broadcast::EngineKind;
use node::Input;
use std::net::TcpListener;
use std::thread;
use wire::quorum::Membership;

/// Tests the member `id`, which is expected at `address`.
fn test(settings: PeerSettings, id: i64, address: &str) -> ProbeResult {
    let line = format!("server.{id}={address}:1");
    let membership = Membership::of_text(line.as_bytes(), true).unwrap();
    probe_members_once(settings, 1, EngineKind::Raft, &membership).unwrap().remove(0).1
}

/// Tests a host that is member 2, and checks that its engine receives nothing.
fn test_host(own: PeerSettings, theirs: PeerSettings, id: i64) -> ProbeResult {
    let mut host = Host::start_as(theirs);
    host.peers.probe_response = PRESENCE;
    let address = host.listen_anywhere();
    if host.accepts_plain {
        host.skip_probe();
    }
    let tester = thread::spawn(move || test(own, id, &address));
    let link = host.up();
    assert!(matches!(host.next(), Input::LinkDown { link: down, .. } if down == link));
    tester.join().unwrap()
}

#[test]
fn a_member_responds_with_its_id() {
    assert_eq!(test_host(plain(), plain(), 2), ProbeResult::Responded(PRESENCE));
    let other = test_host(plain(), plain(), 3);
    assert!(
        matches!(&other, ProbeResult::FailedOnOpenPort(why) if why.ends_with("member 2")),
        "{other:?}"
    );
}

#[test]
fn a_test_uses_tls_and_authentication() {
    let authority = TestCa::new();
    let secure = |names_first| PeerSettings {
        logins: Some(logins(Some("secret"), true, names_first)),
        ..encrypted::settings(&authority, true, false)
    };
    assert_eq!(test_host(secure(None), secure(None), 2), ProbeResult::Responded(PRESENCE));
    let (own, theirs) = (secure(Some(zab::ELECTION)), secure(Some(super::host::CHANNEL)));
    assert_eq!(test_host(own, theirs, 2), ProbeResult::Responded(PRESENCE));
}

#[test]
fn an_open_port_without_a_response_differs_from_a_closed_one() {
    assert!(matches!(test(plain(), 2, &free_address()), ProbeResult::Failed(_)));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    thread::scope(|scope| {
        scope.spawn(|| drop(listener.accept()));
        assert_eq!(test(plain(), 2, &address), ProbeResult::Closed);
    });
    let paused = test(plain(), 2, &address);
    assert!(matches!(paused, ProbeResult::FailedOnOpenPort(_)), "{paused:?}");
}

#[test]
fn a_member_that_rejects_the_credentials_is_not_taken_for_stopped() {
    let with_own_ca = || encrypted::settings(&TestCa::new(), true, false);
    let with_password =
        |password| PeerSettings { logins: Some(logins(Some(password), true, None)), ..plain() };
    for (own, theirs) in [
        (with_own_ca(), with_own_ca()),
        (plain(), with_own_ca()),
        (with_password("wrong"), with_password("secret")),
    ] {
        let mut host = Host::start_as(theirs);
        let result = test(own, 2, &host.listen_anywhere());
        assert!(
            matches!(result, ProbeResult::Closed | ProbeResult::FailedOnOpenPort(_)),
            "{result:?}"
        );
    }
}

const PRESENCE: ProbeResponse = ProbeResponse { id: 2, serves: true, has_data: false };
