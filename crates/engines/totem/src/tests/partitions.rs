//! Network partitions of all kinds, and members that pause or leave.

use super::ms;
use super::world::{Fate, World};
use crate::Event;
use crate::message::Message;
use std::time::Duration;

/// Runs for `time` with occasional messages. Returns the percentage of the time during which all of
/// `nodes` were in the same operational ring.
fn share_together(world: &mut World, nodes: &[usize], time: Duration) -> u32 {
    let step = ms(5);
    let steps = u32::try_from(time.as_millis() / step.as_millis()).unwrap();
    let mut good = 0;
    for number in 0..steps {
        if number % 20 == 0 {
            world.send(nodes[0], 1, 10);
        }
        world.run(step);
        let ring = world.member(nodes[0]);
        let is_there = |node: &usize| {
            let member = world.member(*node);
            member.is_operational()
                && member.id() == ring.id()
                && member.has_member(super::world::id(nodes[0]))
        };
        good += u32::from(nodes.iter().all(is_there));
    }
    100 * good / steps
}

#[test]
fn two_partitioned_nodes_form_two_stable_rings() {
    let mut world = World::together(2, 1);
    world.split(&[0]);
    world.run(ms(1000));
    assert!(world.is_ring(&[0]) && world.is_ring(&[1]), "{:?}", world.rings());
    let gatherings = world.gatherings();
    world.run(ms(5000));
    assert_eq!(world.gatherings(), gatherings);
}

#[test]
fn both_partitions_continue_and_merge_again() {
    let mut world = World::together(5, 1);
    world.split(&[3, 4]);
    world.run(ms(700));
    assert!(world.is_ring(&[0, 1, 2]) && world.is_ring(&[3, 4]), "{:?}", world.rings());
    let (here, there) = (world.send(0, 20, 10), world.send(4, 20, 10));
    world.run(ms(20));
    assert!(world.judge.has(2, &here) && world.judge.has(3, &there));
    world.cut.clear();
    world.run(world.timing.merge * 2);
    assert!(world.is_whole(), "{:?}", world.rings());
    assert_eq!(
        world.judge.count(2, &there) + world.judge.count(3, &here),
        0,
        "nobody is told late"
    );
    assert_eq!(world.member(0).figures().rings, 3, "{:?}", world.events);
    world.ends();
}

#[test]
fn three_partitions_merge_one_after_the_other() {
    let mut world = World::together(6, 1);
    world.split(&[0, 1]);
    world.split(&[2, 3]);
    world.run(ms(700));
    let parts = [[0, 1], [2, 3], [4, 5]];
    assert!(parts.iter().all(|part| world.is_ring(part)), "{:?}", world.rings());
    world.cut.clear();
    world.split(&[4, 5]);
    world.run(world.timing.merge * 2);
    assert!(world.is_ring(&[0, 1, 2, 3]) && world.is_ring(&[4, 5]), "{:?}", world.rings());
    world.cut.clear();
    world.run(world.timing.merge * 2);
    assert!(world.is_whole(), "{:?}", world.rings());
    world.ends();
}

#[test]
fn node_that_can_send_but_not_receive_does_not_disturb_the_others() {
    // Datagrams from node 3 reach all other nodes, or only one.
    for heard in [vec![0, 1, 2], vec![1]] {
        let mut world = World::together(4, 1);
        for node in 0..3 {
            world.cut.insert((node, 3));
            if !heard.contains(&node) {
                world.cut.insert((3, node));
            }
        }
        world.run(ms(2000));
        let share = share_together(&mut world, &[0, 1, 2], ms(20_000));
        assert!(share >= 95, "they are together for {share} % of the time");
        world.cut.clear();
        world.run(ms(25_000));
        assert!(world.is_whole(), "{:?}", world.rings());
        world.ends();
    }
}

#[test]
fn node_that_can_receive_but_not_send_does_not_disturb_the_others() {
    let mut world = World::together(4, 1);
    (0..3).for_each(|node| _ = world.cut.insert((3, node)));
    world.run(ms(2000));
    let gatherings = world.member(0).figures().rings;
    let share = share_together(&mut world, &[0, 1, 2], ms(10_000));
    assert_eq!((share, world.member(0).figures().rings), (100, gatherings));
}

#[test]
fn flapping_link_causes_no_lasting_harm() {
    let mut world = World::together(3, 1);
    for _ in 0..20 {
        world.split(&[2]);
        world.send(2, 5, 10);
        world.run(ms(350));
        world.cut.clear();
        world.send(0, 5, 10);
        world.run(ms(450));
    }
    assert!(world.member(0).figures().rings <= 1 + 2 * 20);
    world.run(ms(25_000));
    assert!(world.is_whole(), "{:?}", world.rings());
    world.ends();
}

#[test]
fn node_that_bridges_two_partitions_joins_one_of_them() {
    let mut world = World::together(5, 1);
    for (one, other) in [(0, 3), (0, 4), (1, 3), (1, 4)] {
        world.cut.extend([(one, other), (other, one)]);
    }
    world.run(ms(5000));
    let first = share_together(&mut world, &[0, 1], ms(20_000));
    let second = share_together(&mut world, &[3, 4], ms(20_000));
    assert!(first >= 90 && second >= 90, "{first} % and {second} %");
    world.cut.clear();
    world.run(ms(25_000));
    assert!(world.is_whole(), "{:?}", world.rings());
    world.ends();
}

#[test]
fn one_bad_link_leaves_most_members_together() {
    let mut world = World::together(4, 1);
    world.cut.extend([(2, 3), (3, 2)]);
    world.run(ms(10_000));
    let share = share_together(&mut world, &[0, 1], ms(20_000));
    assert!(share >= 90, "they are together for {share} % of the time");
    let most = (0..4).map(|node| world.member(node).members().len()).max();
    assert_eq!(most, Some(3), "{:?}", world.rings());
    world.cut.clear();
    world.run(ms(25_000));
    assert!(world.is_whole(), "{:?}", world.rings());
    world.ends();
}

#[test]
fn node_with_seconds_of_latency_does_not_disturb_the_others() {
    let mut world = World::together(4, 1);
    let slow = |from, to, _: &Message| {
        if from == 3 || to == 3 { Fate::Late(ms(1500)) } else { Fate::Arrives }
    };
    world.filter = Some(Box::new(slow));
    world.run(ms(10_000));
    let share = share_together(&mut world, &[0, 1, 2], ms(20_000));
    assert!(share >= 90, "they are together for {share} % of the time");
    world.filter = None;
    world.run(ms(25_000));
    assert!(world.is_whole(), "{:?}", world.rings());
    world.ends();
}

#[test]
fn paused_process_costs_the_others_two_ring_changes() {
    let mut world = World::together(4, 1);
    let names = world.send(0, 1, 10);
    world.pause(2, ms(1000));
    world.run(ms(700));
    assert!(world.is_ring(&[0, 1, 3]), "{:?}", world.rings());
    assert!(world.judge.has(1, &names));
    world.run(ms(800));
    assert!(world.is_whole(), "{:?}", world.rings());
    assert_eq!(world.member(0).figures().rings, 3, "{:?}", world.events);
    let pauses = world.events.iter().filter(|(_, event)| *event == Event::Paused).count();
    assert_eq!(pauses, 1);
    world.ends();
}

#[test]
fn departure_is_detected_by_leave_message_or_else_by_token_timeout() {
    for (node, note_received_from) in [(0, true), (1, true), (0, false), (1, false)] {
        let mut world = World::together(3, 1);
        if !note_received_from {
            world.lose(usize::MAX, |_, _, message| matches!(message, Message::Leave(_)));
        }
        world.leave(node);
        world.manners.tells_closed = false;
        world.run(if note_received_from { ms(5) } else { ms(550) });
        assert!(world.is_whole(), "{node} has left: {:?}", world.rings());
        assert_eq!(world.member(2).figures().rings, 2);
    }
}

#[test]
fn idle_rings_merge_even_if_the_first_announcements_are_lost() {
    for lost in [0, 3, 30] {
        let mut world = World::together(4, 1);
        world.split(&[2, 3]);
        world.run(ms(3000));
        assert!(world.is_ring(&[0, 1]) && world.is_ring(&[2, 3]), "{:?}", world.rings());
        world.cut.clear();
        world.lose(lost, |_, _, message| matches!(message, Message::Presence(_)));
        world.run(world.timing.merge * (2 + u32::try_from(lost).unwrap()));
        assert!(world.is_whole(), "{:?}", world.rings());
        assert_eq!(world.member(0).figures().rings, 3);
    }
}

/// A one-way link makes both sides ban each other for longer and longer. After the link is repaired,
/// the ban ends earlier on the side with the faster clock.
#[test]
fn rings_that_have_banned_each_other_merge_although_their_clocks_drift() {
    for (fast, deaf) in (0..3).flat_map(|fast| (0..3).map(move |deaf| (fast, deaf))) {
        let mut world = World::new(3, 1);
        world.hosts[fast].fast_percent = 5;
        (0..3).for_each(|node| world.start(node));
        world.run(ms(1000));
        world.cut.extend((0..3).filter(|node| *node != deaf).map(|node| (node, deaf)));
        world.run(world.timing.quarantine);
        world.cut.clear();
        world.run(world.timing.quarantine * 2);
        assert!(world.is_whole(), "fast {fast}, deaf {deaf}: {:?}", world.rings());
    }
}
