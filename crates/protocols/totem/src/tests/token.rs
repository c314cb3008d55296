//! The token: lost, delayed, duplicated, slow, and held while idle.

use super::cluster::{Cluster, FilterDecision};
use super::ms;
use crate::message::Message;
use crate::ring::ProtocolState;
use crate::store::{PACKETS_MAX, PacketStore};
use std::time::Duration;

fn is_token(_: usize, _: usize, message: &Message) -> bool {
    matches!(message, Message::Token(_))
}

/// Whether all members are still in the ring that they had when the test began.
fn is_undisturbed(cluster: &Cluster) -> bool {
    let rings = |node| cluster.member(node).metrics().rings;
    cluster.is_whole() && (0..cluster.hosts.len()).all(|node| rings(node) == 1)
}

#[test]
fn lost_token_is_retransmitted_without_a_ring_change() {
    for node in 0..3 {
        let mut cluster = Cluster::together(3);
        let lost = cluster.lose(1, move |from, _, message| from == node && is_token(0, 0, message));
        let message_ids = cluster.send(0, 10, 10);
        cluster.run(ms(150));
        assert_eq!(lost.get(), 1);
        assert!(
            is_undisturbed(&cluster) && cluster.checker.has(2, &message_ids),
            "{:?}",
            cluster.rings()
        );
        assert_eq!(cluster.member(node).metrics().tokens_resent, 1);
    }
}

#[test]
fn old_packet_does_not_cancel_token_retransmission() {
    let mut cluster = Cluster::together(3);
    let mut lost = false;
    cluster.filter = Some(Box::new(move |from, _, message| {
        if let Message::Packet(_) = message {
            return FilterDecision::Late(ms(3));
        }
        let has_news = matches!(message, Message::Token(token) if token.seq > 0);
        if from == 0 && has_news && !std::mem::replace(&mut lost, true) {
            return FilterDecision::Lost;
        }
        FilterDecision::Arrives
    }));
    cluster.send(2, 1, 10);
    cluster.run(ms(1000));
    assert!(is_undisturbed(&cluster), "{:?}", cluster.events);
}

#[test]
fn token_timeout_costs_one_new_ring_and_no_message() {
    let mut cluster = Cluster::together(3);
    let message_ids = cluster.send(1, 10, 10);
    cluster.lose(usize::MAX, is_token);
    cluster.run(ms(350));
    assert!(is_undisturbed(&cluster), "{:?}", cluster.rings());
    cluster.run_until(ms(100), |cluster| !cluster.member(0).is_operational());
    cluster.filter = None;
    cluster.assert_whole_after(ms(50));
    for node in 0..3 {
        assert_eq!(cluster.member(node).metrics().rings, 2);
        assert!(cluster.checker.has(node, &message_ids));
    }
    let lost: u64 = (0..3).map(|node| cluster.member(node).metrics().tokens_lost).sum();
    assert!(lost >= 1, "a member counts the lost token");
    cluster.ends();
}

#[test]
fn duplicate_tokens_have_no_effect() {
    let mut cluster = Cluster::together(3);
    cluster.filter = Some(Box::new(|from, to, message| {
        if is_token(from, to, message) {
            FilterDecision::Twice(ms(1))
        } else {
            FilterDecision::Arrives
        }
    }));
    let message_ids: Vec<_> = (0..3).flat_map(|node| cluster.send(node, 100, 100)).collect();
    cluster.run(ms(100));
    assert!(is_undisturbed(&cluster));
    (0..3).for_each(|node| assert!(cluster.checker.has(node, &message_ids)));
    assert_eq!(cluster.member(0).metrics().resent, 0);
    cluster.ends();
}

#[test]
fn token_that_arrives_after_its_retransmission_is_ignored() {
    let mut cluster = Cluster::together(3);
    let mut left = 1;
    cluster.filter = Some(Box::new(move |from, to, message| {
        if left == 1 && from == 1 && is_token(from, to, message) {
            left = 0;
            return FilterDecision::Late(ms(100));
        }
        FilterDecision::Arrives
    }));
    let message_ids = cluster.send(0, 10, 10);
    cluster.run(ms(300));
    assert!(is_undisturbed(&cluster) && cluster.checker.has(2, &message_ids));
    assert_eq!(cluster.member(1).metrics().tokens_resent, 1);
}

#[test]
fn token_holder_that_crashes_before_sending_loses_only_its_own_messages() {
    let mut cluster = Cluster::together(3);
    cluster.lose(usize::MAX, |_, to, message| to == 0 && is_token(0, 0, message));
    cluster.run(ms(60)); // the idle token is on its way to node 0
    let gone = cluster.send(0, 5, 10);
    let message_ids = cluster.send(1, 5, 10);
    cluster.run(ms(10));
    cluster.filter = None;
    cluster.kill(0);
    cluster.assert_rings_after(ms(5), &[&[1, 2]]);
    assert!(cluster.checker.has(2, &message_ids) && cluster.checker.count(2, &gone) == 0);
}

#[test]
fn messages_sent_before_the_token_holder_crashes_are_delivered() {
    let mut cluster = Cluster::together(3);
    cluster.lose(usize::MAX, |from, _, message| from == 0 && is_token(0, 0, message));
    let message_ids = cluster.send(0, 5, 10);
    cluster.run(ms(10));
    cluster.kill(0);
    cluster.assert_rings_after(ms(5), &[&[1, 2]]);
    assert!(cluster.checker.has(1, &message_ids) && cluster.checker.has(2, &message_ids));
}

#[test]
fn crash_of_a_representative_holding_the_idle_token_is_detected() {
    for detects_closed in [true, false] {
        let mut cluster = Cluster::together(3);
        cluster.detects_closed = detects_closed;
        assert!(cluster.run_until(ms(100), |cluster| cluster.member(0).held_token.is_some()));
        cluster.kill(0);
        let message_ids = cluster.send(1, 1, 10);
        cluster.assert_rings_after(if detects_closed { ms(5) } else { ms(550) }, &[&[1, 2]]);
        assert!(cluster.checker.has(2, &message_ids));
    }
}

#[test]
fn idle_ring_rotates_slowly_but_sends_a_message_immediately() {
    for node in 0..3 {
        let mut cluster = Cluster::together(3);
        let before = cluster.member(1).metrics().rotations;
        cluster.run(ms(1000));
        let rotations = cluster.member(1).metrics().rotations - before;
        assert!((10..50).contains(&rotations), "{rotations} rotations in an idle second");
        assert!(cluster.run_until(ms(100), |cluster| cluster.member(0).held_token.is_some()));
        let message_ids = cluster.send(node, 1, 10);
        cluster.run(Duration::from_micros(500));
        assert!((0..3).all(|node| cluster.checker.has(node, &message_ids)), "sent by {node}");
    }
}

#[test]
fn message_never_waits_for_the_hold_time() {
    let mut cluster = Cluster::together(3);
    for number in 0..300 {
        // An idle token rotates occasionally. The test covers every moment of such a rotation.
        cluster.run(ms(100));
        let rests =
            |cluster: &Cluster| (0..3).any(|node| cluster.member(node).held_token.is_some());
        assert!(
            cluster.run_until(ms(100), rests)
                && cluster.run_until(ms(100), |cluster| !rests(cluster))
        );
        cluster.run(Duration::from_micros(number % 150));
        let node = number as usize % 3;
        let message_ids = cluster.send(node, 1, 10);
        // One member's request for the token also brings the token to the other members.
        let question = (number % 2 == 0).then(|| cluster.ask((node + 1) % 3));
        cluster.run(Duration::from_micros(500));
        assert!((0..3).all(|node| cluster.checker.has(node, &message_ids)), "sent by {node}");
        let is_answered = question.is_none_or(|question| cluster.confirmed.contains(&question));
        assert!(is_answered, "number {number}");
    }
}

#[test]
fn confirmation_needs_a_full_rotation_after_the_request() {
    for from in 0..3 {
        let mut cluster = Cluster::together(3);
        // While the token is on its way to the member that is asked to confirm the ring, that
        // member is partitioned from the others.
        let comes = |cluster: &Cluster| cluster.member(from).token_passed_at == cluster.now;
        cluster.run_until(ms(100), comes);
        cluster.run(Duration::from_micros(90));
        cluster.split(&[from]);
        let question = cluster.ask(from);
        cluster.run(ms(300));
        assert!(!cluster.confirmed.contains(&question), "{from} cannot know");
        cluster.assert_rings_after(ms(700), &[&[from]]);
        let question = cluster.ask(from);
        cluster.run(ms(1));
        assert!(cluster.confirmed.contains(&question));
    }
}

#[test]
fn idle_token_arrives_after_the_hold_time_if_the_request_is_lost() {
    let mut cluster = Cluster::together(3);
    assert!(cluster.run_until(ms(100), |cluster| cluster.member(0).held_token.is_some()));
    let lost = cluster.lose(usize::MAX, |_, _, message| matches!(message, Message::Release(_)));
    let message_ids = cluster.send(1, 1, 10);
    cluster.run(cluster.timing.hold + ms(1));
    assert_eq!(lost.get(), 1, "it is asked once");
    assert!((0..3).all(|node| cluster.checker.has(node, &message_ids)));
}

#[test]
fn member_that_adds_100_ms_per_rotation_does_not_break_the_ring() {
    let mut cluster = Cluster::together(3);
    let slow = |from, _: usize, _: &Message| {
        if from == 1 { FilterDecision::Late(ms(100)) } else { FilterDecision::Arrives }
    };
    cluster.filter = Some(Box::new(slow));
    let message_ids: Vec<_> = (0..3).flat_map(|node| cluster.send(node, 200, 1000)).collect();
    cluster.run(ms(5000));
    assert!(is_undisturbed(&cluster), "{:?}", cluster.events);
    (0..3).for_each(|node| assert!(cluster.checker.has(node, &message_ids)));
    assert!(
        cluster.member(0).metrics().rotation >= ms(100) || cluster.member(0).held_token.is_some()
    );
    cluster.ends();
}

#[test]
fn token_of_an_older_ring_with_the_same_members_is_ignored() {
    let mut cluster = Cluster::together(3);
    let mut count = 0;
    cluster.filter = Some(Box::new(move |from, to, message| {
        count += usize::from(is_token(from, to, message));
        if (1..10).contains(&count) {
            FilterDecision::Late(ms(1000))
        } else {
            FilterDecision::Arrives
        }
    }));
    cluster
        .run_until(ms(1000), |cluster| matches!(cluster.member(0).state, ProtocolState::Gather(_)));
    cluster.filter = None;
    cluster.run(ms(100));
    let (rings, gatherings) = (cluster.rings(), cluster.gatherings());
    assert!(cluster.is_whole(), "{rings:?}");
    let message_ids = cluster.send(0, 10, 10);
    cluster.run(ms(2000));
    assert_eq!((cluster.rings(), cluster.gatherings()), (rings, gatherings));
    assert!(cluster.checker.has(2, &message_ids));
}

/// Sequence and hop numbers have 64 bits, so they do not wrap where 32-bit ones would.
#[test]
fn sequence_and_hop_numbers_pass_31_and_32_bits() {
    for bound in [1_u64 << 31, 1 << 32] {
        let mut cluster = Cluster::together(3);
        assert!(cluster.run_until(ms(100), |cluster| cluster.member(0).held_token.is_some()));
        let old = bound - 5;
        for ring in cluster.hosts.iter_mut().filter_map(|host| host.ring.as_mut()) {
            (ring.installed_ring.store, ring.installed_ring.delivered) =
                (PacketStore::starting_after(old), old);
            if let Some(token) = &mut ring.held_token {
                (token.hop, token.seq, token.aru.upto) = (old, old, old);
            }
        }
        let lost =
            cluster.lose(2, move |_, _, m| matches!(m, Message::Packet(p) if p.seq == bound));
        let message_ids = cluster.send(1, 20, 1000);
        cluster.run(ms(100));
        assert_eq!(lost.get(), 2);
        assert!(
            is_undisturbed(&cluster) && cluster.checker.has(2, &message_ids),
            "{:?}",
            cluster.events
        );
        cluster.ends();
    }
}

#[test]
fn token_far_ahead_of_all_packets_costs_a_ring_but_no_member() {
    let mut cluster = Cluster::together(3);
    assert!(cluster.run_until(ms(100), |cluster| cluster.member(0).held_token.is_some()));
    let token = cluster.hosts[0].ring.as_mut().and_then(|ring| ring.held_token.as_mut()).unwrap();
    token.seq += 2 * PACKETS_MAX as u64;
    let message_ids = cluster.send(1, 3, 10);
    cluster.run(ms(1000));
    assert!(cluster.is_whole() && cluster.checker.has(2, &message_ids), "{:?}", cluster.events);
    assert_eq!(cluster.member(2).metrics().rings, 2);
}
