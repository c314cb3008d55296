//! Token holding by a sole sender.

use super::ms;
use super::world::{Fate, World};
use crate::message::Message;
use std::time::Duration;

/// Members with disks. Node 1 sent last and holds the token.
fn resting() -> World {
    let mut world = World::new(3, 1);
    world.stores = true;
    world.manners.disk = Duration::from_micros(100);
    (0..3).for_each(|node| world.start(node));
    world.run(ms(1000));
    world.send(1, 1, 10);
    world.run(ms(1));
    assert!(world.member(1).held.is_some(), "it rests with the last sender");
    world
}

fn rotations(world: &World) -> u64 {
    world.member(2).figures().rotations
}

#[test]
fn sole_sender_need_not_pass_the_token_on() {
    let mut world = resting();
    let before = rotations(&world);
    for _ in 0..100 {
        let names = world.send(1, 1, 10);
        // One hop to the others, their disk writes, one hop back, and one more for the safe mark.
        world.run(Duration::from_micros(400));
        assert!((0..3).all(|node| world.judge.has(node, &names) && world.judge.is_all_safe(node)));
    }
    let since = rotations(&world) - before;
    assert!((1..5).contains(&since), "{since} rotations in 40 ms: only what keeps the ring alive");
    world.ends();
}

#[test]
fn others_get_the_token_while_one_member_sends_continuously() {
    let mut world = resting();
    for number in 0..300 {
        let _ = world.send(1, 1, 10);
        world.run(Duration::from_micros(number % 150));
        let _ = world.send(1, 1, 10);
        let node = if number % 2 == 0 { 0 } else { 2 };
        let (names, question) = (world.send(node, 1, 10), world.ask(2 - node));
        for _ in 0..9 {
            world.run(Duration::from_micros(100));
            let _ = world.send(1, 1, 10);
        }
        assert!((0..3).all(|node| world.judge.has(node, &names)), "number {number}");
        assert!(world.confirmed.contains(&question), "number {number}");
    }
    world.run(ms(1));
    world.ends();
}

#[test]
fn token_carries_stored_marks_if_direct_reports_are_lost() {
    let is_mark = |message: &Message| matches!(message, Message::Stored(..) | Message::Safe(..));
    for lost_by in 0..3 {
        let mut world = resting();
        world.filter = Some(Box::new(move |from, _, message| {
            if from == lost_by && is_mark(message) { Fate::Lost } else { Fate::Arrives }
        }));
        let names = world.send(1, 1, 10);
        world.run(Duration::from_micros(400));
        assert!((0..3).all(|node| world.judge.has(node, &names)));
        assert!((0..3).any(|node| !world.judge.is_all_safe(node)), "without {lost_by}");
        world.run(world.timing.hold + ms(1));
        assert!((0..3).all(|node| world.judge.is_all_safe(node)), "without {lost_by}");
    }
}

#[test]
fn lost_lone_packet_is_retransmitted_after_the_hold_time() {
    let mut world = resting();
    let lost = world.lose(1, |_, to, message| to == 2 && matches!(message, Message::Packet(_)));
    let names = world.send(1, 1, 10);
    world.run(world.timing.hold + ms(2));
    assert_eq!(lost.get(), 1);
    assert!((0..3).all(|node| world.judge.has(node, &names) && world.judge.is_all_safe(node)));
    world.ends();
}

#[test]
fn sole_sender_respects_the_window() {
    let mut world = resting();
    let names = world.send(1, 3 * world.limits.window / 1000, 1000);
    world.run(ms(20));
    assert!((0..3).all(|node| world.judge.has(node, &names)));
    let most = world.visits.iter().max().copied().unwrap_or(0);
    assert!(most <= world.limits.window + 2 * world.limits.datagram, "{most} bytes at once");
    world.ends();
}
