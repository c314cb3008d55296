//! Unknown peers and protocol violations: each closes only its own connection, with one reason.

use super::harness::Setup;
use super::{append, entry, follower, noop};
use crate::frames::Message;
use base::Zxid;
use sim_kit::cluster::scenarios::{self, assert_refused, cluster_with_fake_peers};

#[test]
fn incompatible_peers_are_refused() {
    scenarios::refuses_incompatible_peers::<Setup>(Message::TimeoutNow { term: 9 }, |status| {
        assert_eq!(status.term, 0);
    });
}

#[test]
fn a_peer_is_refused_until_it_introduces_itself() {
    scenarios::refuses_peer_until_it_introduces_itself::<Setup>();
}

#[test]
fn bytes_that_cannot_be_read_close_one_connection_only() {
    scenarios::closes_on_unreadable_bytes::<Setup>(&Message::TimeoutNow { term: 1 });
}

#[test]
fn a_silent_connection_times_out() {
    scenarios::silent_connection_times_out::<Setup>();
}

#[test]
fn invalid_leader_messages_are_refused() {
    for entries in [
        vec![entry(3, 1)],              // a future term
        vec![entry(2, 1), entry(1, 2)], // a decreasing term
        vec![entry(2, 1), entry(2, 1)], // a repeated zxid
        vec![entry(2, 1), noop(2, 2)],  // a no-op must not advance the zxid
    ] {
        let (mut cluster, link) = follower();
        cluster.send_as_fake_peer(2, link, &append(2, (0, 0), 0, entries));
        assert_refused(&mut cluster, link, "cannot follow");
    }
    let mut cluster = cluster_with_fake_peers::<Setup>();
    let (link, other) = (cluster.dial_as(2, 1), cluster.dial_as(3, 1));
    cluster.send_as_fake_peer(3, other, &append(2, (0, 0), 0, vec![]));
    cluster.send_as_fake_peer(2, link, &append(2, (0, 0), 0, vec![]));
    assert_refused(&mut cluster, link, "3 leads term 2");
}

#[test]
fn impossible_terms_and_indexes_are_refused() {
    let snapshot = |index, index_term| {
        let configuration = follower().0.status(1).configuration;
        Message::Snapshot { term: 2, history: 1, index, index_term, at: Zxid(9), configuration }
    };
    for (message, reason) in [
        (Message::TimeoutNow { term: u64::MAX }, "out of range"),
        (snapshot(u64::MAX, 2), "out of range"),
        (snapshot(9, 3), "a snapshot of term 3 cannot be sent in term 2"),
    ] {
        let (mut cluster, link) = follower();
        cluster.send_as_fake_peer(2, link, &message);
        assert_refused(&mut cluster, link, reason);
    }
}

#[test]
fn a_leader_that_replaces_its_entries_cannot_commit_beyond_the_log() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &append(2, (0, 0), 0, vec![entry(1, 1), entry(1, 2)]));
    cluster.send_as_fake_peer(2, link, &append(2, (0, 0), 2, vec![entry(2, 1)]));
    assert_eq!(cluster.status(1).committed, 1);
}

#[test]
fn messages_in_the_wrong_direction_are_refused() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &Message::AppendResponse { term: 1, index: 0, hint: None });
    assert_refused(&mut cluster, link, "wrong direction");
}

#[test]
fn a_reconnect_closes_the_earlier_connection() {
    let mut cluster = cluster_with_fake_peers::<Setup>();
    let old = cluster.dial_as(2, 1);
    let new = cluster.dial_as(2, 1);
    assert_eq!(cluster.take_received(2, old), None);
    assert!(cluster.take_received(2, new).is_some());
    assert!(cluster.connection_refusals(1).is_empty());
}
