//! Links between members that authenticate, and how unauthenticated peers are treated.

use super::encrypted;
use super::host::{CHANNEL, Host, TIMEOUT, link, plain};
use super::links::pattern;
use crate::peers::{PeerAuthenticator, PeerSettings};
use crate::settings::sasl_acceptor;
use crate::tests::certificates::TestCa;
use broadcast::{LinkId, PortId};
use sasl::members::MemberHosts;
use sasl::{Credentials, DigestCredentials, Password};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

/// The opening message on the election port, here only the member's id.
const OPENING: [u8; 8] = 5_u64.to_be_bytes();
const NEVER: Option<PortId> = None;
const ALWAYS: Option<PortId> = Some(CHANNEL);

/// A host that authenticates with `password`, or not at all if it is `None`.
fn host(password: Option<&str>, required: bool, names_first: Option<PortId>) -> Host {
    let logins = Some(logins(password, required, names_first));
    Host::start_as(PeerSettings { logins, ..plain() })
}

pub(super) fn logins(
    password: Option<&str>,
    required: bool,
    id_before_auth_channel: Option<PortId>,
) -> Arc<PeerAuthenticator> {
    let (state, user) = (sasl::BETWEEN_SERVERS, "member".to_owned());
    let users = [(user.clone(), Password::new("secret"))].into();
    let credentials =
        |password| DigestCredentials { service: state, user, password: Password::new(password) };
    Arc::new(PeerAuthenticator {
        acceptor: sasl_acceptor(state, &users),
        hosts: MemberHosts::default(),
        required,
        own_credentials: password
            .map(|password| Arc::new(credentials(password)) as Arc<dyn Credentials>),
        id_before_auth_channel,
        count: AtomicU64::new(0),
    })
}

fn member(names_first: Option<PortId>) -> Host {
    host(Some("secret"), true, names_first)
}

#[test]
fn frames_flow_both_ways_after_authentication() {
    exchange(link(member(NEVER), member(NEVER)));
}

fn exchange([(mut dialler, dialled), (mut listener, accepted)]: [(Host, LinkId); 2]) {
    dialler.send_now(dialled, pattern(0, 1000));
    assert!(listener.receive(accepted, 1000) == pattern(0, 1000));
    listener.send_now(accepted, pattern(1000, 1000));
    assert!(dialler.receive(dialled, 1000) == pattern(1000, 1000));
}

#[test]
fn member_sends_its_id_before_it_authenticates() {
    check_id_precedes_authentication(member(ALWAYS), member(ALWAYS));
}

#[test]
fn logins_go_through_tls() {
    let authority = TestCa::new();
    let member = |names_first| {
        let logins = Some(logins(Some("secret"), true, names_first));
        Host::start_as(PeerSettings { logins, ..encrypted::settings(&authority, true, false) })
    };
    check_id_precedes_authentication(member(ALWAYS), member(ALWAYS));
    exchange(link(member(NEVER), member(NEVER)));
}

/// The first frame is sent before authentication, and all others after it.
fn check_id_precedes_authentication(mut dialler: Host, mut listener: Host) {
    let address = listener.listen_anywhere();
    for (id, ends) in [(LinkId(5), false), (LinkId(6), true)] {
        dialler.dial(id, &[&address]);
        assert_eq!(dialler.up(), id);
        dialler.send_now(id, OPENING.to_vec());
        if ends {
            dialler.peers.close(id); // the peer still gets the link
        } else {
            dialler.send_now(id, pattern(0, 100));
        }
        let accepted = listener.up();
        assert_eq!(listener.receive(accepted, 8), OPENING);
        if ends {
            assert_eq!(listener.down(accepted), "closed by the other side");
        } else {
            assert!(listener.receive(accepted, 100) == pattern(0, 100));
        }
    }
}

#[test]
fn members_stay_linked_during_authentication_rollout() {
    for names_first in [NEVER, ALWAYS] {
        let steps: [&dyn Fn() -> Host; 3] = [
            &|| host(None, false, names_first),
            &|| host(Some("secret"), false, names_first),
            &|| host(Some("secret"), true, names_first),
        ];
        for neighbours in steps.windows(2) {
            for (from, to) in [(0, 1), (1, 0)] {
                let (mut dialler, mut listener) = (neighbours[from](), neighbours[to]());
                let address = listener.listen_anywhere();
                dialler.dial(LinkId(5), &[&address]);
                assert_eq!(dialler.up(), LinkId(5));
                dialler.send(LinkId(5), OPENING.to_vec());
                dialler.send_now(LinkId(5), pattern(0, 100));
                assert_eq!(listener.first_received(108)[8..], pattern(0, 100));
            }
        }
    }
}

#[test]
fn stalled_authentication_times_out() {
    let logins = Some(logins(Some("secret"), true, NEVER));
    let connect_timeout = Duration::from_millis(100);
    let mut listener = Host::start_as(PeerSettings { connect_timeout, logins, ..plain() });
    let address = listener.listen_anywhere();
    let mut stranger = TcpStream::connect(&address).unwrap();
    stranger.set_read_timeout(Some(TIMEOUT)).unwrap();
    stranger.write_all(&0x5f24_3501_u32.to_be_bytes()).unwrap();
    assert_eq!(stranger.read_to_end(&mut Vec::new()).unwrap(), 0);
    listener.assert_silent();
}

#[test]
fn unauthenticated_peer_never_reaches_the_member() {
    let mut listener = member(NEVER);
    let address = listener.listen_anywhere();
    let mut wrong = host(Some("guess"), true, NEVER);
    wrong.dial(LinkId(1), &[&address]);
    assert!(wrong.down(LinkId(1)).contains("the peer rejected this server's authentication"));
    let magic = 0x5f24_3501_3501_edcc_u64.to_be_bytes();
    let huge = [&magic[..], &[0, 0, 0, 0, 0x7f, 0xff, 0xff, 0xff]].concat();
    for said in [&b"\0\0\0\x10some frame"[..], &huge, &magic[..3]] {
        let mut stranger = TcpStream::connect(&address).unwrap();
        stranger.set_read_timeout(Some(TIMEOUT)).unwrap();
        stranger.write_all(said).unwrap();
        if said.len() < magic.len() {
            stranger.shutdown(std::net::Shutdown::Write).unwrap();
        }
        // The peer receives at most a rejection message, and then the stream ends or is reset.
        let mut farewell = Vec::new();
        let _ = stranger.read_to_end(&mut farewell);
        assert!(farewell.len() <= 16, "{farewell:?}");
    }
    listener.assert_silent();
}

#[test]
fn silent_peer_is_not_admitted_if_authentication_is_required() {
    let logins = Some(logins(Some("secret"), true, NEVER));
    // If authentication is optional, a silent peer is admitted after one second.
    let connect_timeout = Duration::from_millis(1500);
    let mut listener = Host::start_as(PeerSettings { connect_timeout, logins, ..plain() });
    let address = listener.listen_anywhere();
    let mut stranger = TcpStream::connect(&address).unwrap();
    stranger.set_read_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(stranger.read_to_end(&mut Vec::new()).unwrap(), 0);
    listener.assert_silent();
}
