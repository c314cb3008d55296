//! A member that cannot dial the others, as behind a one-way firewall.

use super::room::{Room, ms};
use super::steps::decide;

fn with_third_behind_a_firewall() -> Room {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.limits.recent_entries = 1;
    (1..=2).for_each(|id| room.net.refuse_dials(3, id));
    (1..=2).for_each(|id| room.start(id));
    room.elect();
    room
}

#[test]
fn a_member_that_cannot_dial_the_first_voter_reports_its_sessions() {
    let mut room = with_third_behind_a_firewall();
    room.start(3);
    decide(&mut room, 3, "a");
    room.crash(2);
    decide(&mut room, 3, "b");
    room.members.get_mut(&1).unwrap().letters.clear();
    room.run(ms(1000));
    assert_eq!(room.members[&1].letters.len(), 10, "one report with each heartbeat");
}

#[test]
fn sessions_are_reported_while_only_the_ring_reaches_the_first_voter() {
    let mut room = Room::empty(&[1, 2, 3, 4], &[]);
    room.setup.stores_identity = true;
    (1..=4).for_each(|id| room.start(id));
    room.run(ms(3000));
    decide(&mut room, 3, "a");
    // These two are not neighbours in the ring.
    room.cut(1, 3);
    room.members.get_mut(&1).unwrap().letters.clear();
    room.run(ms(1000));
    let reports = room.members[&1].letters.len();
    assert_eq!(
        reports,
        30 + 20,
        "each heartbeat of three members in the ring, and of two directly"
    );
}

#[test]
fn a_member_that_cannot_dial_anyone_fetches_the_state() {
    let mut room = with_third_behind_a_firewall();
    (0..20).for_each(|_| drop(room.propose(1, &["a"])));
    room.start(3);
    decide(&mut room, 3, "b");
    assert_eq!((room.installed(), room.state(3).len()), (1, 21));
}
