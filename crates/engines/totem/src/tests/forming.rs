//! Ring formation despite lost datagrams and crashing members.

use super::ms;
use super::world::{Fate, World, id};
use crate::message::{Join, Message};
use crate::ring::State;
use crate::{Event, Input, Ring};

#[test]
fn three_nodes_that_start_together_form_one_ring_immediately() {
    let mut world = World::new(3, 1);
    (0..3).for_each(|node| world.start(node));
    world.run(ms(3));
    assert!(world.is_whole(), "{:?}", world.rings());
    for node in 0..3 {
        world.send(node, 50, 10);
    }
    world.run(ms(20));
    assert_eq!(world.judge.delivered, 450);
    world.ends();
}

#[test]
fn each_node_that_starts_later_causes_one_new_ring() {
    let mut world = World::new(3, 1);
    for node in 0..3 {
        world.start(node);
        world.run(if node == 0 { ms(250) } else { ms(5) });
        assert!(world.is_whole(), "{:?}", world.rings());
        world.send(node, 10, 10);
    }
    world.run(ms(5));
    assert_eq!([0, 1, 2].map(|node| world.member(node).figures().rings), [3, 2, 1]);
    world.ends();
}

#[test]
fn singleton_rings_merge_once_they_can_reach_each_other() {
    let mut world = World::new(3, 1);
    world.split(&[0]);
    world.split(&[1]);
    (0..3).for_each(|node| world.start(node));
    world.run(ms(1000));
    assert!((0..3).all(|node| world.is_ring(&[node])), "{:?}", world.rings());
    world.cut.clear();
    world.run(world.timing.merge * 2);
    assert!(world.is_whole(), "{:?}", world.rings());
    assert!(world.member(0).figures().rings <= 3);
}

#[test]
fn representative_restarts_before_its_failure_is_detected() {
    for tells_closed in [true, false] {
        let mut world = World::together(3, 1);
        world.manners.tells_closed = tells_closed;
        let before = world.member(1).id();
        world.kill(0);
        world.start(0);
        world.run(ms(5));
        assert!(world.is_whole(), "{:?}", world.rings());
        assert!(world.member(0).id().seq > before.seq);
    }
}

#[test]
fn ring_ids_are_not_reused_after_a_restart() {
    let mut world = World::new(1, 1);
    world.manners.disk = ms(1);
    for _ in 0..20 {
        world.start(0);
        world.run(ms(250));
        assert!(world.is_whole()); // the checker remembers the last ring id
        world.kill(0);
    }
    // No ring forms until the ring number is durable, however long that takes.
    let mut world = World::new(1, 1);
    world.manners.disk = ms(5000);
    world.start(0);
    world.run(ms(4900));
    assert!(!world.is_whole(), "{:?}", world.rings());
    world.run(ms(1000));
    assert!(world.is_whole(), "{:?}", world.rings());
}

/// Three members that are about to form a new ring with a fourth, which has just started.
fn with_a_new_member() -> World {
    let mut world = World::new(4, 1);
    (0..3).for_each(|node| world.start(node));
    world.run(ms(1000));
    assert!(world.is_whole(), "{:?}", world.rings());
    world.send(1, 100, 1000);
    world.start(3);
    world
}

#[test]
fn lost_commit_token_is_retransmitted() {
    for hop in 1..=8 {
        let mut world = with_a_new_member();
        let is_it =
            move |message: &Message| matches!(message, Message::Commit(it) if it.hop == hop);
        let lost = world.lose(1, move |_, _, message| is_it(message));
        world.run(world.timing.retransmit + ms(10));
        assert_eq!(lost.get(), 1, "hop {hop}");
        assert!(world.is_whole(), "hop {hop}: {:?}", world.rings());
        assert_eq!(world.member(3).figures().rings, 1);
        world.ends();
    }
}

#[test]
fn permanently_lost_commit_token_leads_to_a_ring_with_a_larger_number() {
    for hop in 1..=8 {
        let mut world = with_a_new_member();
        let first = world.member(0).highest;
        let is_it = move |message: &Message| matches!(message, Message::Commit(it) if it.hop == hop && it.ring.seq <= first + 4);
        world.lose(usize::MAX, move |_, _, message| is_it(message));
        world.run(ms(700));
        assert!(world.is_whole(), "hop {hop}: {:?} {:?}", world.rings(), world.events);
        world.ends();
    }
}

#[test]
fn duplicate_commit_token_does_not_start_the_ring_early() {
    let mut world = with_a_new_member();
    // The representative gets the token back twice, while the next member still waits for the
    // second rotation.
    let mut count = 0;
    world.filter = Some(Box::new(move |from, to, message| {
        if let Message::Token(token) = message {
            count += u32::from(token.hop == 1);
            assert!(token.hop > 1 || (from, to, count) == (0, 1, 1), "it is sent once");
        }
        let Message::Commit(commit) = message else { return Fate::Arrives };
        match commit.hop {
            4 => Fate::Twice(ms(1)),
            5 => Fate::Late(ms(3)),
            _ => Fate::Arrives,
        }
    }));
    world.run(ms(10));
    assert!(world.is_whole(), "{:?}", world.rings());
}

type Phase = fn(&Ring) -> bool;
const COMMIT: Phase = |ring| matches!(ring.state, State::Commit(_));
const RECOVERY: Phase = |ring| matches!(ring.state, State::Recovery(_));

#[test]
fn any_member_may_crash_during_commit_or_recovery() {
    for phase in [COMMIT, RECOVERY] {
        for (node, tells_closed) in (0..4).flat_map(|node| [(node, true), (node, false)]) {
            let mut world = with_a_new_member();
            world.manners.tells_closed = tells_closed;
            // One member lacks some packets, so recovery takes a while.
            world.lose(20, |_, to, message| to == 2 && matches!(message, Message::Packet(_)));
            assert!(world.run_until(ms(100), |world| phase(world.member(node))));
            world.kill(node);
            world.run(if tells_closed { ms(10) } else { ms(700) });
            assert!(world.is_whole(), "{node} fell: {:?} {:?}", world.rings(), world.events);
            world.ends();
        }
    }
}

#[test]
fn ring_may_break_when_only_one_member_has_installed_it() {
    for tells_closed in [true, false] {
        // The crashing member is either the first to install the ring, or one that has not
        // installed it yet.
        for falls in 0..4 {
            let mut world = with_a_new_member();
            world.manners.tells_closed = tells_closed;
            world.lose(20, |_, to, message| to == 2 && matches!(message, Message::Packet(_)));
            let is_first = |world: &World| {
                let all = || (0..4).map(|node| world.member(node));
                all().any(|ring| ring.is_operational() && ring.members().len() == 4)
            };
            assert!(world.run_until(ms(100), is_first));
            assert!((0..4).any(|node| RECOVERY(world.member(node))));
            world.kill(falls);
            world.run(if tells_closed { ms(10) } else { ms(700) });
            assert!(world.is_whole(), "{falls} fell: {:?}", world.rings());
            world.ends();
        }
    }
}

#[test]
fn failed_node_is_ignored_until_the_next_ring_is_installed() {
    let mut world = World::together(3, 1);
    world.kill(1);
    world.run_until(ms(1), |world| !world.member(0).is_operational());
    world.start(1);
    assert!(world.run_until(ms(5), |world| world.is_ring(&[0, 2])), "{:?}", world.rings());
    world.run(world.timing.merge + ms(50));
    assert!(world.is_whole(), "{:?}", world.rings());
    assert_eq!(world.member(0).figures().rings, 3);
}

#[test]
fn node_that_starts_during_ring_formation_joins_the_next_ring() {
    for phase in [COMMIT, RECOVERY] {
        let mut world = World::new(5, 1);
        (0..3).for_each(|node| world.start(node));
        world.run(ms(1000));
        world.start(3);
        assert!(world.run_until(ms(100), |world| phase(world.member(1))));
        world.start(4);
        world.run(world.timing.join + ms(5));
        assert!(world.is_whole(), "{:?} {:?}", world.rings(), world.events);
        world.ends();
    }
}

#[test]
fn sixteen_nodes_form_one_ring_within_20_ms() {
    let mut world = World::new(16, 1);
    (0..16).for_each(|node| world.start(node));
    world.run(ms(20));
    assert!(world.is_whole(), "{:?}", world.rings());
    world.kill(7);
    world.run(ms(20));
    assert!(world.is_whole(), "{:?}", world.rings());
    assert_eq!(world.member(0).figures().rings, 2);
}

#[test]
fn first_message_of_a_ring_becomes_safe_promptly() {
    for count in 1..4 {
        let mut world = World::together(count, 1);
        let names = world.send(count - 1, 1, 10);
        world.run(ms(2));
        assert!((0..count).all(|node| world.judge.has(node, &names)));
        world.ends();
    }
}

#[test]
fn one_crash_causes_one_event_per_member() {
    let mut world = World::together(3, 1);
    world.events.clear();
    world.kill(2);
    world.run(ms(100));
    let gathers = |node| {
        let own = world.events.iter().filter(|(of, _)| *of == id(node));
        own.map(|(_, event)| event.clone()).collect::<Vec<_>>()
    };
    let why = "a process has ended";
    assert_eq!(gathers(0), [Event::Gathering { why }]);
    assert_eq!(gathers(1), [Event::Gathering { why }]);
}

#[test]
fn late_join_that_bans_a_member_does_not_break_the_next_ring() {
    let mut world = World::together(3, 1);
    let (before, [from, me]) = (world.gatherings(), [0, 1].map(id));
    let join = Join {
        nodes: [from, me].into(),
        failed: [me].into(),
        hears: [from].into(),
        expelled: [(me, 5_000)].into(),
        highest: 0,
    };
    world.tell(1, Input::Received { from, datagram: Message::Join(join).encode() });
    world.run(ms(5000));
    assert_eq!(world.gatherings(), before);
}
