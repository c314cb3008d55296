//! Dialling and listening.

use super::host::{CHANNEL, Host, TIMEOUT, free_address, plain, wait_for};
use crate::peers::PeerSettings;
use broadcast::{LinkId, PortId};
use node::Input;
use std::io::{ErrorKind, Read};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;
use test_env::free_port;

const LINK: LinkId = LinkId(1);

#[test]
fn dial_errors_include_the_address() {
    let mut host = Host::start();
    let address = free_address();
    host.dial(LINK, &[&address]);
    let reason = host.down(LINK);
    assert!(reason.contains(&address) && reason.contains("refused"), "{reason}");
    host.dial(LINK, &["nobody.invalid:2888"]);
    let reason = host.down(LINK);
    assert!(reason.starts_with("nobody.invalid:2888: "), "{reason}");
    host.dial(LINK, &["no port"]);
    assert!(host.down(LINK).starts_with("no port: "));
    host.assert_silent();
}

#[test]
fn dial_uses_the_first_address_that_connects() {
    let mut host = Host::start();
    let (nobody, somebody) = (free_address(), TcpListener::bind(free_address()).unwrap());
    let somewhere = somebody.local_addr().unwrap().to_string();
    host.dial(LINK, &["nobody.invalid:1", &nobody, &somewhere]);
    assert_eq!(host.up(), LINK);
    // A host name can also resolve to several addresses. Here nothing listens on the IPv6 address
    // of `localhost`.
    let local = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let name = format!("localhost:{}", local.local_addr().unwrap().port());
    host.dial(LinkId(2), &[&name]);
    assert_eq!(host.up(), LinkId(2));
    host.dial(LinkId(3), &["nobody.invalid:1", &nobody]);
    let reason = host.down(LinkId(3));
    assert!(reason.contains("nobody.invalid:1") && reason.contains(&nobody), "{reason}");
}

#[test]
fn a_server_without_udp_refuses_a_port_for_datagrams_with_the_reason() {
    let mut host = Host::start();
    let datagrams = PortId::datagrams(1);
    assert!(datagrams.carries_datagrams() && !CHANNEL.carries_datagrams());
    let address = || [free_address()].into_iter().collect();
    host.peers.dial(LINK, datagrams, address());
    assert_eq!(host.down(LINK), PortId::NO_DATAGRAMS);
    host.peers.listen(datagrams, address());
    let update = host.next();
    let Input::ListenFailed { channel: port_id, reason } = update else {
        panic!("not refused: {update:?}")
    };
    assert_eq!((port_id, &*reason), (datagrams, PortId::NO_DATAGRAMS));
}

/// A port that does not answer connection attempts, because its backlog is full.
fn mute() -> (TcpListener, Vec<TcpStream>) {
    let address: SocketAddr = free_address().parse().unwrap();
    let listener = sockets::listen(address, 0, false).unwrap();
    let mut waiting = Vec::new();
    while let Ok(stream) = TcpStream::connect_timeout(&address, Duration::from_millis(100)) {
        waiting.push(stream);
    }
    (listener, waiting)
}

#[test]
fn dial_times_out() {
    let (listener, _waiting) = mute();
    let mut host =
        Host::start_as(PeerSettings { connect_timeout: Duration::from_millis(50), ..plain() });
    let address = listener.local_addr().unwrap().to_string();
    host.dial(LINK, &[&address]);
    assert_eq!(host.down(LINK), format!("no response from {address} within 50 ms"));
}

#[test]
fn cancelled_dial_produces_no_events() {
    let (listener, _waiting) = mute();
    let mut host = Host::start();
    host.dial(LINK, &[&listener.local_addr().unwrap().to_string()]);
    host.peers.close(LINK);
    host.assert_silent();
    // Closing a link that was already up produces no event either, and the peer sees the connection
    // close.
    let somebody = TcpListener::bind(free_address()).unwrap();
    host.dial(LINK, &[&somebody.local_addr().unwrap().to_string()]);
    let (mut socket, _) = somebody.accept().unwrap();
    socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    host.wait();
    host.peers.close(LINK);
    host.assert_silent();
    assert_eq!(socket.read(&mut [0]).unwrap(), 0);
}

#[test]
fn port_in_use_is_reported_and_can_be_bound_later() {
    let address = free_address();
    let holder = TcpListener::bind(&address).unwrap();
    let mut host = Host::start();
    for _ in 0..2 {
        host.listen(&[&address]);
        let Input::ListenFailed { channel: port_id, reason } = host.next() else {
            panic!("it listens")
        };
        assert_eq!(port_id, CHANNEL);
        assert!(reason.contains(&address) && reason.contains("another server"), "{reason}");
    }
    drop(holder);
    host.listen(&[&address]);
    wait_for(&address);
    host.skip_probe();
    host.assert_silent();
}

#[test]
fn listening_on_an_unresolvable_name_fails() {
    let mut host = Host::start();
    host.listen(&["nobody.invalid:2888"]);
    let Input::ListenFailed { reason, .. } = host.next() else { panic!("it listens") };
    assert!(reason.starts_with("nobody.invalid:2888: "), "{reason}");
    // It is enough if one of several addresses can be bound.
    let address = free_address();
    host.listen(&["nobody.invalid:2888", &address]);
    wait_for(&address);
    host.up();
}

#[test]
fn all_addresses_of_a_name_are_listened_to() {
    let mut host = Host::start();
    let port = free_port();
    host.listen(&[&format!("localhost:{port}")]);
    wait_for(&format!("127.0.0.1:{port}"));
    host.skip_probe();
}

#[test]
#[ignore = "needs IPv6 on loopback"]
fn an_ipv6_address_is_listened_to() {
    let mut host = Host::start();
    let address = format!("[::1]:{}", free_port());
    host.listen(&[&address]);
    wait_for(&address);
    host.skip_probe();
    host.dial(LINK, &[&address]);
    let mut up = [host.up(), host.up()];
    up.sort_unstable();
    assert_eq!(up[0], LINK);
}

#[test]
fn listener_is_replaced_only_if_its_addresses_change() {
    let mut host = Host::start();
    let address = host.listen_anywhere();
    host.skip_probe();
    host.listen(&[&address]);
    // The port was never closed, so a single attempt succeeds.
    let kept = TcpStream::connect(&address).unwrap();
    let accepted = host.up();
    // Listen on the same port again, now on all addresses. The old socket has to be closed first.
    let port = address.rsplit_once(':').unwrap().1;
    host.listen(&[&format!("0.0.0.0:{port}")]);
    let elsewhere = format!("127.0.0.1:{port}");
    wait_for(&elsewhere);
    host.skip_probe();
    drop(kept);
    assert_eq!(host.down(accepted), "closed by the other side", "links outlive their port");
}

#[test]
fn closed_port_produces_no_events() {
    let mut host = Host::start();
    let address = host.listen_anywhere();
    host.skip_probe();
    // The member is not notified of this connection, whether it was already accepted or is still in
    // the backlog.
    let mut early = TcpStream::connect(&address).unwrap();
    host.wait();
    host.peers.unlisten(CHANNEL);
    host.peers.unlisten(CHANNEL);
    early.set_read_timeout(Some(TIMEOUT)).unwrap();
    host.assert_silent();
    let end = early.read(&mut [0]);
    assert!(end.as_ref().map_or_else(|e| e.kind() == ErrorKind::ConnectionReset, |n| *n == 0));
    // The port can be opened again at once.
    host.listen(&[&address]);
    wait_for(&address);
    host.up();
}
