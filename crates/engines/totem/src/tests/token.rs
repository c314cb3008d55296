//! The token: lost, delayed, duplicated, slow, and held while idle.

use super::ms;
use super::world::{Fate, World};
use crate::message::Message;
use crate::ring::State;
use crate::store::{PACKETS_MAX, Store};
use std::time::Duration;

fn is_token(_: usize, _: usize, message: &Message) -> bool {
    matches!(message, Message::Token(_))
}

/// Whether all members are still in the ring that they had when the test began.
fn is_undisturbed(world: &World) -> bool {
    let rings = |node| world.member(node).figures().rings;
    world.is_whole() && (0..world.hosts.len()).all(|node| rings(node) == 1)
}

#[test]
fn lost_token_is_retransmitted_without_a_ring_change() {
    for node in 0..3 {
        let mut world = World::together(3, 1);
        let lost = world.lose(1, move |from, _, message| from == node && is_token(0, 0, message));
        let names = world.send(0, 10, 10);
        world.run(ms(150));
        assert_eq!(lost.get(), 1);
        assert!(is_undisturbed(&world) && world.judge.has(2, &names), "{:?}", world.rings());
        assert_eq!(world.member(node).figures().tokens_resent, 1);
    }
}

#[test]
fn old_packet_does_not_cancel_token_retransmission() {
    let mut world = World::together(3, 1);
    let mut lost = false;
    world.filter = Some(Box::new(move |from, _, message| {
        if let Message::Packet(_) = message {
            return Fate::Late(ms(3));
        }
        let has_news = matches!(message, Message::Token(token) if token.seq > 0);
        if from == 0 && has_news && !std::mem::replace(&mut lost, true) {
            return Fate::Lost;
        }
        Fate::Arrives
    }));
    world.send(2, 1, 10);
    world.run(ms(1000));
    assert!(is_undisturbed(&world), "{:?}", world.events);
}

#[test]
fn token_timeout_costs_one_new_ring_and_no_message() {
    let mut world = World::together(3, 1);
    let names = world.send(1, 10, 10);
    world.filter =
        Some(Box::new(
            |from, to, message| {
                if is_token(from, to, message) { Fate::Lost } else { Fate::Arrives }
            },
        ));
    world.run(ms(350));
    assert!(is_undisturbed(&world), "{:?}", world.rings());
    world.run_until(ms(100), |world| !world.member(0).is_operational());
    world.filter = None;
    world.run(ms(50));
    assert!(world.is_whole(), "{:?}", world.rings());
    for node in 0..3 {
        assert_eq!(world.member(node).figures().rings, 2);
        assert!(world.judge.has(node, &names));
    }
    let lost: u64 = (0..3).map(|node| world.member(node).figures().tokens_lost).sum();
    assert!(lost >= 1, "somebody says why");
    world.ends();
}

#[test]
fn duplicate_tokens_have_no_effect() {
    let mut world = World::together(3, 1);
    world.filter = Some(Box::new(|from, to, message| {
        if is_token(from, to, message) { Fate::Twice(ms(1)) } else { Fate::Arrives }
    }));
    let names: Vec<_> = (0..3).flat_map(|node| world.send(node, 100, 100)).collect();
    world.run(ms(100));
    assert!(is_undisturbed(&world));
    (0..3).for_each(|node| assert!(world.judge.has(node, &names)));
    assert_eq!(world.member(0).figures().resent, 0);
    world.ends();
}

#[test]
fn token_that_arrives_after_its_retransmission_is_ignored() {
    let mut world = World::together(3, 1);
    let mut left = 1;
    world.filter = Some(Box::new(move |from, to, message| {
        if left == 1 && from == 1 && is_token(from, to, message) {
            left = 0;
            return Fate::Late(ms(100));
        }
        Fate::Arrives
    }));
    let names = world.send(0, 10, 10);
    world.run(ms(300));
    assert!(is_undisturbed(&world) && world.judge.has(2, &names));
    assert_eq!(world.member(1).figures().tokens_resent, 1);
}

#[test]
fn token_holder_that_crashes_before_sending_loses_only_its_own_messages() {
    let mut world = World::together(3, 1);
    world.lose(usize::MAX, |_, to, message| to == 0 && is_token(0, 0, message));
    world.run(ms(60)); // the idle token is on its way to node 0
    let gone = world.send(0, 5, 10);
    let names = world.send(1, 5, 10);
    world.run(ms(10));
    world.filter = None;
    world.kill(0);
    world.run(ms(5));
    assert!(world.is_ring(&[1, 2]), "{:?}", world.rings());
    assert!(world.judge.has(2, &names) && world.judge.count(2, &gone) == 0);
}

#[test]
fn messages_sent_before_the_token_holder_crashes_are_delivered() {
    let mut world = World::together(3, 1);
    world.lose(usize::MAX, |from, _, message| from == 0 && is_token(0, 0, message));
    let names = world.send(0, 5, 10);
    world.run(ms(10));
    world.kill(0);
    world.run(ms(5));
    assert!(world.is_ring(&[1, 2]), "{:?}", world.rings());
    assert!(world.judge.has(1, &names) && world.judge.has(2, &names));
}

#[test]
fn crash_of_a_representative_holding_the_idle_token_is_detected() {
    for tells_closed in [true, false] {
        let mut world = World::together(3, 1);
        world.manners.tells_closed = tells_closed;
        assert!(world.run_until(ms(100), |world| world.member(0).held.is_some()));
        world.kill(0);
        let names = world.send(1, 1, 10);
        world.run(if tells_closed { ms(5) } else { ms(550) });
        assert!(world.is_ring(&[1, 2]), "{:?}", world.rings());
        assert!(world.judge.has(2, &names));
    }
}

#[test]
fn idle_ring_rotates_slowly_but_sends_a_message_immediately() {
    for node in 0..3 {
        let mut world = World::together(3, 1);
        let before = world.member(1).figures().rotations;
        world.run(ms(1000));
        let rotations = world.member(1).figures().rotations - before;
        assert!((10..50).contains(&rotations), "{rotations} rotations in an idle second");
        assert!(world.run_until(ms(100), |world| world.member(0).held.is_some()));
        let names = world.send(node, 1, 10);
        world.run(Duration::from_micros(500));
        assert!((0..3).all(|node| world.judge.has(node, &names)), "sent by {node}");
    }
}

#[test]
fn message_never_waits_for_the_hold_time() {
    let mut world = World::together(3, 1);
    for number in 0..300 {
        // Covers every moment of the occasional rotation of an idle token.
        world.run(ms(100));
        let rests = |world: &World| (0..3).any(|node| world.member(node).held.is_some());
        assert!(world.run_until(ms(100), rests) && world.run_until(ms(100), |world| !rests(world)));
        world.run(Duration::from_micros(number % 150));
        let node = number as usize % 3;
        let names = world.send(node, 1, 10);
        // One member's request for the token also brings it to the others.
        let question = (number % 2 == 0).then(|| world.ask((node + 1) % 3));
        world.run(Duration::from_micros(500));
        assert!((0..3).all(|node| world.judge.has(node, &names)), "sent by {node}");
        let is_answered = question.is_none_or(|question| world.confirmed.contains(&question));
        assert!(is_answered, "number {number}");
    }
}

#[test]
fn confirmation_needs_a_full_rotation_after_the_request() {
    for from in 0..3 {
        let mut world = World::together(3, 1);
        // The token is on its way to the confirming member, and the others continue without that
        // member.
        let comes = |world: &World| world.member(from).passed == world.now;
        world.run_until(ms(100), comes);
        world.run(Duration::from_micros(90));
        world.split(&[from]);
        let question = world.ask(from);
        world.run(ms(300));
        assert!(!world.confirmed.contains(&question), "{from} cannot know");
        world.run(ms(700));
        assert!(world.is_ring(&[from]), "{:?}", world.rings());
        let question = world.ask(from);
        world.run(ms(1));
        assert!(world.confirmed.contains(&question));
    }
}

#[test]
fn idle_token_arrives_after_the_hold_time_if_the_request_is_lost() {
    let mut world = World::together(3, 1);
    assert!(world.run_until(ms(100), |world| world.member(0).held.is_some()));
    let lost = world.lose(usize::MAX, |_, _, message| matches!(message, Message::Release(_)));
    let names = world.send(1, 1, 10);
    world.run(world.timing.hold + ms(1));
    assert_eq!(lost.get(), 1, "it is asked once");
    assert!((0..3).all(|node| world.judge.has(node, &names)));
}

#[test]
fn member_that_adds_100_ms_per_rotation_does_not_break_the_ring() {
    let mut world = World::together(3, 1);
    let slow =
        |from, _: usize, _: &Message| if from == 1 { Fate::Late(ms(100)) } else { Fate::Arrives };
    world.filter = Some(Box::new(slow));
    let names: Vec<_> = (0..3).flat_map(|node| world.send(node, 200, 1000)).collect();
    world.run(ms(5000));
    assert!(is_undisturbed(&world), "{:?}", world.events);
    (0..3).for_each(|node| assert!(world.judge.has(node, &names)));
    assert!(world.member(0).figures().rotation >= ms(100) || world.member(0).held.is_some());
    world.ends();
}

#[test]
fn token_of_an_older_ring_with_the_same_members_is_ignored() {
    let mut world = World::together(3, 1);
    let mut count = 0;
    world.filter = Some(Box::new(move |from, to, message| {
        count += usize::from(is_token(from, to, message));
        if (1..10).contains(&count) { Fate::Late(ms(1000)) } else { Fate::Arrives }
    }));
    world.run_until(ms(1000), |world| matches!(world.member(0).state, State::Gather(_)));
    world.filter = None;
    world.run(ms(100));
    let (rings, gatherings) = (world.rings(), world.gatherings());
    assert!(world.is_whole(), "{rings:?}");
    let names = world.send(0, 10, 10);
    world.run(ms(2000));
    assert_eq!((world.rings(), world.gatherings()), (rings, gatherings));
    assert!(world.judge.has(2, &names));
}

/// Sequence and hop numbers have 64 bits, so they do not wrap where 32-bit ones would.
#[test]
fn sequence_and_hop_numbers_pass_31_and_32_bits() {
    for bound in [1_u64 << 31, 1 << 32] {
        let mut world = World::together(3, 1);
        assert!(world.run_until(ms(100), |world| world.member(0).held.is_some()));
        let old = bound - 5;
        for ring in world.hosts.iter_mut().filter_map(|host| host.ring.as_mut()) {
            (ring.circle.store, ring.circle.delivered) = (Store::behind(old), old);
            if let Some(token) = &mut ring.held {
                (token.hop, token.seq, token.aru.upto) = (old, old, old);
            }
        }
        let lost = world.lose(2, move |_, _, m| matches!(m, Message::Packet(p) if p.seq == bound));
        let names = world.send(1, 20, 1000);
        world.run(ms(100));
        assert_eq!(lost.get(), 2);
        assert!(is_undisturbed(&world) && world.judge.has(2, &names), "{:?}", world.events);
        world.ends();
    }
}

#[test]
fn token_far_ahead_of_all_packets_costs_a_ring_but_no_member() {
    let mut world = World::together(3, 1);
    assert!(world.run_until(ms(100), |world| world.member(0).held.is_some()));
    let token = world.hosts[0].ring.as_mut().and_then(|ring| ring.held.as_mut()).unwrap();
    token.seq += 2 * PACKETS_MAX as u64;
    let names = world.send(1, 3, 10);
    world.run(ms(1000));
    assert!(world.is_whole() && world.judge.has(2, &names), "{:?}", world.events);
    assert_eq!(world.member(2).figures().rings, 2);
}
