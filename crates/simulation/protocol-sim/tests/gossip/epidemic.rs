//! Tests that updates spread like an epidemic. Source: Demers et al., "Epidemic algorithms for
//! replicated database maintenance", 1987.

use super::converged_cluster;
use base::Time;
use bytes::Bytes;
use protocol_sim::gossip::NotificationKind;
use std::time::Duration;
use swim::{Config, Input};

/// How long a broadcast takes to reach 99.9 % of the members. The result is the median of several
/// broadcasts, each sent by a different member.
fn spreads_in(members: usize) -> Duration {
    let mut cluster = converged_cluster(members);
    let wanted = (members as f64 * 0.999) as usize - 1;
    let mut times: Vec<Duration> = (0..9)
        .map(|host| {
            let (began, bytes) = (cluster.now, Bytes::from(format!("news {host}")));
            cluster.feed_input(host, Input::Spread { subject: 0, bytes: bytes.clone() });
            cluster.run(Duration::from_secs(2));
            let said = std::mem::take(&mut cluster.notifications);
            let heard = said
                .iter()
                .filter(|said| said.what == NotificationKind::BroadcastReceived(bytes.clone()));
            let at: Vec<Time> = heard.map(|said| said.at).collect();
            at[wanted - 1].since(began)
        })
        .collect();
    times.sort();
    times[times.len() / 2]
}

#[test]
fn broadcast_latency_matches_the_epidemic_model_within_a_factor_of_two() {
    let config = Config::lan("test");
    // Each hop waits briefly to batch other updates, and then crosses the network.
    let hop = config.batch + Duration::from_micros(375);
    for members in [50, 200, 800] {
        let (count, fanout) = (members as f64, config.fanout as f64);
        // At first, the number of informed members grows by a factor of fanout + 1 per hop. The
        // remaining members are then reached by chance.
        let hops = count.ln() / (fanout + 1.0).ln() + count.ln() / fanout;
        let ratio = spreads_in(members).as_secs_f64() / (hop.as_secs_f64() * hops);
        assert!((0.5..2.0).contains(&ratio), "{ratio} times the law with {members} members");
    }
}

#[test]
fn a_stream_of_broadcasts_reaches_every_member_in_full_datagrams() {
    let (members, count) = (20, 400);
    let mut cluster = converged_cluster(members);
    let (began, before, pause) =
        (cluster.now, cluster.traffic.datagrams, Duration::from_millis(10));
    for number in 0..count {
        // About the size of a registration. The first bytes tell when it was sent.
        let bytes = Bytes::from(format!("{number:<200}"));
        cluster.feed_input(number % members, Input::Spread { subject: number as u64, bytes });
        cluster.run(pause);
    }
    cluster.run(Duration::from_secs(3));
    let delays = cluster.notifications.iter().map(|said| {
        let NotificationKind::BroadcastReceived(bytes) = &said.what else { panic!("{said:?}") };
        let number: u32 = str::from_utf8(bytes).unwrap().trim().parse().unwrap();
        said.at.since(began + pause * number)
    });
    let slowest = delays.max().unwrap();
    assert_eq!(cluster.notifications.len(), count * (members - 1));
    assert!(slowest < Duration::from_millis(500), "{slowest:?}");
    // Relaying each broadcast on its own takes more than three datagrams per member.
    let datagrams = (cluster.traffic.datagrams - before) as usize;
    assert!(datagrams < 2 * count * members, "{datagrams}");
    assert!(cluster.traffic.largest <= swim::DATAGRAM_MAX - swim::SEAL_MAX);
}
