//! Measures the throughput and latency of ports on this machine: `cargo run --release -p
//! measurements --bin measure_datagrams`.
//!
//! Members on loopback, one thread each, pass a token around a ring. In the throughput test, the
//! token holder sends a burst of datagrams to all other members before it passes the token on. The
//! latency test circulates only the token, because a single message has to wait for one such
//! rotation. "Work" is the CPU time of all members together, as reported by Linux, so other load on
//! the machine does not affect it.

#![allow(clippy::unwrap_used, reason = "what is missing ends it")]

use base::NodeId;
use datagrams::{Options, PortEvent, UdpEndpoint};
use keyring::Keyring;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::thread;
use std::time::{Duration, Instant};

/// Duration of each measurement.
const TIME: Duration = Duration::from_secs(1);
/// Bytes that a member sends each time it holds the token.
const BURST: usize = 512 << 10;

fn main() {
    for members in [2, 3] {
        for keys in [Keyring::default(), Keyring::new(&[[1; 32]])] {
            let kind = if keys.is_empty() { "plain" } else { "sealed" };
            for length in [1_400, 60_000] {
                let clock = cpu_time();
                let (datagrams, _) = ring(members, &keys, length);
                let work = (cpu_time() - clock).as_secs_f64() * 1e6 / datagrams as f64;
                let rate = datagrams as f64 / TIME.as_secs_f64();
                let volume = rate * length as f64 / 1e6;
                print!("{members} members, {kind}, {length} bytes: {rate:.0} datagrams/s, ");
                println!("{volume:.0} MB/s, {work:.1} us of work for each");
            }
            let clock = cpu_time();
            let (_, rounds) = ring(members, &keys, 0);
            let work = (cpu_time() - clock).as_secs_f64() * 1e6 / rounds as f64;
            let round = TIME.as_secs_f64() * 1e6 / rounds as f64;
            println!("{members} members, {kind}, a round: {round:.0} us, {work:.0} us of work");
        }
    }
}

/// Returns the total number of datagrams that members sent to the group, and the number of token
/// rotations.
fn ring(members: u64, keys: &Keyring, length: usize) -> (u64, u64) {
    let end = Instant::now() + TIME;
    let threads: Vec<_> = (1..=members)
        .zip(ports(members, keys))
        .map(|(me, endpoint)| {
            let next = NodeId(me % members + 1);
            thread::spawn(move || take_part(endpoint, me == 1, next, length, end))
        })
        .collect();
    let counts = threads.into_iter().map(|thread| thread.join().unwrap());
    let (came, tokens) = counts.fold((0, 0), |sum, count| (sum.0 + count.0, sum.1 + count.1));
    (came / (members - 1), tokens / members)
}

/// Runs one member. Returns the number of datagrams and of tokens that it received.
fn take_part(
    mut endpoint: UdpEndpoint,
    mut has_token: bool,
    next: NodeId,
    length: usize,
    end: Instant,
) -> (u64, u64) {
    let payload = vec![7; length];
    let (mut came, mut tokens) = (0, 0);
    let mut events = Vec::new();
    loop {
        if std::mem::take(&mut has_token) {
            tokens += 1;
            let is_over = Instant::now() >= end;
            let count = if is_over { 0 } else { BURST.checked_div(length).unwrap_or(0) };
            (0..count).for_each(|_| endpoint.send_all(&[&payload]).unwrap());
            endpoint.send(next, &[b"token"]).unwrap();
            if is_over {
                endpoint.flush();
                return (came, tokens);
            }
        }
        endpoint.wait(None);
        endpoint.receive(&mut events);
        for event in events.drain(..) {
            match event {
                PortEvent::Received { message, .. } if message == "token" => has_token = true,
                PortEvent::Received { .. } => came += 1,
                // A member exits as soon as it has forwarded the last token.
                PortEvent::Closed(_) => {}
                PortEvent::Unreachable(..) => panic!("{event:?}"),
            }
        }
        assert!(end.elapsed() < TIME, "the token was lost: {:?}", endpoint.counters());
    }
}

fn ports(members: u64, keys: &Keyring) -> Vec<UdpEndpoint> {
    let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let options = |id| Options { keys: keys.clone(), ..Options::new(NodeId(id), 1, any) };
    let mut endpoints: Vec<UdpEndpoint> =
        (1..=members).map(|id| UdpEndpoint::open(options(id)).unwrap()).collect();
    let addresses: BTreeMap<NodeId, SocketAddr> =
        (1..).map(NodeId).zip(endpoints.iter().map(UdpEndpoint::address)).collect();
    endpoints.iter_mut().for_each(|endpoint| endpoint.set_members(&addresses));
    endpoints
}

fn cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}
