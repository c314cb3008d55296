//! Tests with members on loopback.

mod namespaces;

use crate::{BroadcastMode, MESSAGE_MAX, MessageTooLong, Options, PortEvent, UdpEndpoint};
use base::NodeId;
use keyring::Keyring;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::time::{Duration, Instant};
use test_env::free_port;

const ANY: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
/// A test fails if it has to wait this long.
const TIMEOUT: Duration = Duration::from_secs(10);

fn options(id: u64) -> Options {
    Options { keys: Keyring::new(&[[1; 32]]), ..Options::new(NodeId(id), 1, ANY) }
}

/// Opens ports that have each other in their member lists.
fn group<const N: usize>(options: [Options; N]) -> [UdpEndpoint; N] {
    let mut endpoints = options.map(|options| UdpEndpoint::open(options).unwrap());
    let members: BTreeMap<NodeId, SocketAddr> =
        (1..).map(NodeId).zip(endpoints.iter().map(UdpEndpoint::address)).collect();
    endpoints.iter_mut().for_each(|endpoint| endpoint.set_members(&members));
    endpoints
}

/// Receives until an event matches `is_wanted`. Returns all events received.
fn receive_until(
    endpoint: &mut UdpEndpoint,
    is_wanted: impl Fn(&PortEvent) -> bool,
) -> Vec<PortEvent> {
    let deadline = Instant::now() + TIMEOUT;
    let mut events = Vec::new();
    while !events.iter().any(&is_wanted) {
        assert!(Instant::now() < deadline, "{events:?}, {:?}", endpoint.counters());
        endpoint.wait(Some(deadline));
        endpoint.receive(&mut events);
    }
    events
}

/// Sends a message to all members, and flushes the port.
fn say(endpoint: &mut UdpEndpoint, text: &str) {
    endpoint.send_all(&[text.as_bytes()]).unwrap();
    endpoint.flush();
}

fn is(text: &str) -> impl Fn(&PortEvent) -> bool {
    move |event| matches!(event, PortEvent::Received { message, .. } if message == text.as_bytes())
}

fn is_closed(id: u64) -> impl Fn(&PortEvent) -> bool {
    move |event| matches!(event, PortEvent::Closed(NodeId(closed)) if *closed == id)
}

/// The messages as text, each prefixed with its sender's ID.
fn texts(events: &[PortEvent]) -> Vec<String> {
    let text = |event: &PortEvent| match event {
        PortEvent::Received { from, message } => {
            Some(format!("{}: {}", from.0, String::from_utf8_lossy(message)))
        }
        PortEvent::Closed(_) | PortEvent::Unreachable(..) => None,
    };
    events.iter().filter_map(text).collect()
}

/// Member 1 sends `count` messages to all, and then the token to member 2. Asserts that they arrive
/// in that order.
fn send_messages_and_token(options: [Options; 3], count: usize) -> [UdpEndpoint; 3] {
    let [mut one, mut two, mut three] = group(options);
    let mut sent = Vec::new();
    for number in 1..=count {
        one.send_all(&[b"message ", format!("{number:03}").as_bytes()]).unwrap();
        sent.push(format!("1: message {number:03}"));
    }
    one.send(NodeId(2), &[b"token"]).unwrap();
    one.flush();
    assert_eq!(texts(&receive_until(&mut three, is(&format!("message {count:03}")))), sent);
    sent.push("1: token".to_owned());
    assert_eq!(texts(&receive_until(&mut two, is("token"))), sent, "the token comes last");
    [one, two, three]
}

#[test]
fn messages_and_the_token_come_in_order() {
    for keys in [Keyring::default(), Keyring::new(&[[1; 32]])] {
        let member = |id| Options { keys: keys.clone(), ..options(id) };
        let [one, ..] = send_messages_and_token([1, 2, 3].map(member), 100);
        assert_eq!((one.counters().sent, one.counters().unsent), (201, 0));
    }
}

#[test]
fn the_longest_message_comes_whole() {
    let [mut one, mut two] = group([1, 2].map(options));
    let text = "x".repeat(MESSAGE_MAX);
    assert_eq!(one.send_all(&[text.as_bytes(), b"x"]), Err(MessageTooLong));
    for _ in 0..20 {
        say(&mut one, &text);
        receive_until(&mut two, is(&text));
    }
}

#[test]
fn closed_port_is_detected_on_an_idle_link() {
    let [mut one, mut two] = group([1, 2].map(options));
    say(&mut two, "last words");
    let members = BTreeMap::from([(NodeId(1), one.address()), (NodeId(2), two.address())]);
    drop(two);
    let events = receive_until(&mut one, is_closed(2));
    assert!(is("last words")(&events[0]), "{events:?}");
    assert_eq!(events.len(), 2);
    // The event is not reported again until the member has come back.
    let mut events = Vec::new();
    for _ in 0..3 {
        one.send_all(&[b"hello?"]).unwrap();
        one.wait(Some(Instant::now() + Duration::from_millis(30)));
        one.receive(&mut events);
    }
    assert!(events.is_empty(), "{events:?}");
    let bind = members[&NodeId(2)];
    let mut two =
        UdpEndpoint::open(Options { bind, members, incarnation: 2, ..options(2) }).unwrap();
    say(&mut two, "I am back");
    receive_until(&mut one, is("I am back"));
    say(&mut one, "welcome");
    receive_until(&mut two, is("welcome"));
    drop(two);
    receive_until(&mut one, is_closed(2));
}

#[test]
fn datagram_after_a_port_unreachable_error_is_not_lost() {
    let [mut one, two] = group([1, 2].map(options));
    let members = BTreeMap::from([(NodeId(2), two.address())]);
    drop(two);
    say(&mut one, "to a closed port");
    let mut two = UdpEndpoint::open(Options { bind: members[&NodeId(2)], ..options(2) }).unwrap();
    say(&mut one, "to an open port");
    receive_until(&mut two, is("to an open port"));
}

#[test]
fn another_thread_ends_the_wait() {
    let mut endpoint = UdpEndpoint::open(options(1)).unwrap();
    for _ in 0..100 {
        let waker = endpoint.waker();
        let thread = std::thread::spawn(move || waker.wake());
        endpoint.wait(Some(Instant::now() + TIMEOUT));
        thread.join().unwrap();
    }
    let begin = Instant::now();
    endpoint.wait(Some(begin + Duration::from_micros(2_500)));
    assert!(begin.elapsed() >= Duration::from_micros(2_500), "nothing woke the port early");
    assert!(begin.elapsed() < TIMEOUT);
}

#[test]
fn foreign_datagrams_are_counted_and_dropped() {
    let [mut one, mut two] = group([1, 2].map(options));
    let stranger = UdpSocket::bind(ANY).unwrap();
    for garbage in [&b""[..], b"x", &[0; 2_000], &[0xff; 60_000]] {
        stranger.send_to(garbage, two.address()).unwrap();
    }
    let other = Options { keys: Keyring::new(&[[2; 32]]), ..options(3) };
    let members = BTreeMap::from([(NodeId(2), two.address())]);
    let mut other = UdpEndpoint::open(Options { members, ..other }).unwrap();
    say(&mut other, "let me in");
    say(&mut one, "hello");
    assert_eq!(texts(&receive_until(&mut two, is("hello"))), ["1: hello"]);
    let refused = two.counters().refused;
    assert_eq!((refused.foreign, refused.strangers), (3, 1));
}

fn check_shared(mode: &BroadcastMode) {
    let member = |id| Options { reach: mode.clone(), ..options(id) };
    let [mut one, _two, three] = send_messages_and_token([1, 2, 3].map(member), 50);
    assert_eq!(one.counters().sent, 51, "one copy for all");
    let mut own = Vec::new();
    one.receive(&mut own);
    assert!(own.is_empty(), "{own:?}");
    assert_eq!(one.counters().refused.own, 50);
    drop(three);
    receive_until(&mut one, is_closed(3));
}

#[test]
#[ignore = "needs multicast on loopback"]
fn one_copy_reaches_all_by_multicast() {
    let group = SocketAddr::from(([239, 255, 77, 1], free_port()));
    let mode = BroadcastMode::Multicast { group, interface: Some("lo".to_owned()), hops: 1 };
    check_shared(&mode);
}

#[test]
fn one_copy_reaches_all_by_broadcast() {
    check_shared(&BroadcastMode::Broadcast(SocketAddrV4::new(
        [127, 255, 255, 255].into(),
        free_port(),
    )));
}

#[test]
fn error_names_the_missing_interface() {
    let group = SocketAddr::from(([239, 255, 77, 1], free_port()));
    let mode = BroadcastMode::Multicast { group, interface: Some("eth99".to_owned()), hops: 1 };
    let error = UdpEndpoint::open(Options { reach: mode, ..options(1) }).unwrap_err();
    assert!(error.to_string().starts_with("eth99: "), "{error}");
}
