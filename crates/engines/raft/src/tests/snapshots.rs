//! Snapshot transfer.

use super::room::{Room, is_state, ms};
use crate::{Replication, Role};
use base::NodeId;

/// Three members that keep one delivered entry, and 3 has missed nine.
fn behind() -> Room {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    room.setup.limits.recent_entries = 1;
    (1..=3).for_each(|id| room.start(id));
    room.elect_one(1);
    room.propose(1, &["a"]);
    room.crash(3);
    for n in 0..9 {
        room.propose(1, &[&format!("{n}")]);
    }
    room
}

fn states_sent(room: &Room, id: u64) -> usize {
    room.members[&id].events.iter().filter(|event| is_state(event)).count()
}

#[test]
fn scenarios_61_68_a_lagging_member_gets_a_snapshot_and_then_the_tail() {
    let mut room = behind();
    room.start(3);
    room.run(ms(1_000));
    assert_eq!(states_sent(&room, 1), 1);
    assert_eq!(room.state(3).len(), 10);
    room.propose(1, &["z"]);
    assert_eq!(room.state(3).len(), 11);
    assert_eq!(room.status(1).followers[&NodeId(3)].1, Replication::Replicate);
}

#[test]
fn a_leader_reports_how_and_when_a_follower_catches_up() {
    let mut room = behind();
    let told = |room: &mut Room| -> Vec<String> {
        let is_of_3 = |line: &String| line.contains("a learner") && line.contains("peer=3");
        room.told(1).into_iter().filter(is_of_3).collect()
    };
    told(&mut room);
    room.start(3);
    room.hold_disk(3);
    room.run(ms(500));
    assert_eq!(told(&mut room), ["synchronizing a learner peer=3 method=SNAP from=0x0 upto=0xa"]);
    room.release_disk(3);
    room.run(ms(500));
    assert_eq!(told(&mut room), ["a learner has joined peer=3"]);
    room.restart(3);
    room.run(ms(500));
    let [lost, synced, joined] = &told(&mut room)[..] else { panic!("three things happen") };
    assert!(lost.starts_with("a learner is lost peer=3"), "{lost}");
    assert_eq!(synced, "synchronizing a learner peer=3 method=DIFF from=0xa upto=0xa");
    assert_eq!(joined, "a learner has joined peer=3");
}

#[test]
fn scenario_63_nothing_is_sent_during_a_snapshot_transfer() {
    let mut room = behind();
    room.start(3);
    room.hold_disk(3);
    room.run(ms(5_000));
    let state = |room: &Room| room.status(1).followers[&NodeId(3)].1;
    assert!(matches!(state(&room), Replication::Snapshot(_)), "{:?}", state(&room));
    room.propose(1, &["z"]);
    assert_eq!(room.status(3).role, Role::Follower, "it does not stand for election meanwhile");
    room.release_disk(3);
    room.run(ms(300));
    assert_eq!(room.state(3).len(), 11);
}

#[test]
fn a_leader_keeps_leading_while_its_only_follower_receives_a_snapshot() {
    let mut room = behind();
    room.start(3);
    room.hold_disk(3);
    room.flow();
    room.run(ms(300));
    room.crash(2);
    room.run(ms(5_000));
    assert_eq!(room.status(1).role, Role::Leader, "3 sends keepalives");
    room.release_disk(3);
    room.propose(1, &["z"]);
    room.run(ms(300));
    assert_eq!(room.state(3).len(), 11);
}

#[test]
fn scenarios_69_72_a_crash_before_the_snapshot_is_durable_leaves_the_old_log() {
    let mut room = behind();
    room.start(3);
    room.hold_disk(3);
    room.run(ms(500));
    let pending = room.disks[&3].pending();
    assert!(pending > 0);
    room.crash_keeping(3, pending);
    room.start(3);
    room.run(ms(1_000));
    assert_eq!(room.state(3).len(), 10);
    room.checkpoint(3);
    room.restart(3);
    assert_eq!(room.state(3).len(), 10, "scenario 69: from the snapshot alone");
    room.run(ms(1_000));
    room.propose(1, &["z"]);
    assert_eq!(room.state(3).len(), 11);
}

#[test]
fn scenario_66_an_unneeded_snapshot_is_refused() {
    use crate::frames::Message;
    use base::Zxid;
    let mut room = Room::empty(&[1, 2, 3], &[]);
    [2, 3].into_iter().for_each(|id| room.play(id));
    room.start(1);
    let link = room.dial_as(2, 1);
    let entry = |at| {
        let item = crate::log::Payload::Item(super::room::item("x"));
        crate::log::Entry::new(1, Zxid(at), item)
    };
    let (prev_index, prev_term, commit) = (0, 0, 1);
    let entries = vec![entry(1), entry(2)];
    room.say(2, link, &Message::Append { term: 1, prev_index, prev_term, commit, entries });
    let configuration = super::room::members(&[1, 2, 3], &[]);
    let (index, index_term, at) = (2, 1, Zxid(2));
    let (term, history) = (1, 1);
    let message = Message::Snapshot { term, history, index, index_term, at, configuration };
    room.say(2, link, &message);
    assert_eq!(room.heard(2, link), None, "the unread snapshot blocks the connection");
    assert_eq!(room.status(1).committed, 2, "what is in the log is committed");
    assert_eq!(room.state(1).len(), 2);
}

#[test]
fn scenario_67_a_snapshot_can_demote_a_voter_to_a_learner() {
    let mut room = behind();
    room.propose(1, &["members 1,2 3"]);
    room.run(ms(300));
    room.propose(1, &["y"]);
    room.start(3);
    room.run(ms(1_000));
    assert_eq!(states_sent(&room, 1), 1);
    assert_eq!(room.state(3).len(), 12);
    let learners: Vec<NodeId> = room.status(3).configuration.learners().collect();
    assert_eq!(learners, [NodeId(3)]);
    room.time_out(3);
    assert_eq!(room.status(3).role, Role::Follower, "it does not stand for election");
}

#[test]
fn scenario_67_a_removed_member_gets_no_snapshot() {
    let mut room = behind();
    room.propose(1, &["members 1,2 "]);
    room.run(ms(300));
    room.start(3);
    room.run(ms(5_000));
    assert_eq!((states_sent(&room, 1), room.state(3).len()), (0, 0));
    assert_eq!(room.primary(), Some(1), "and causes no disruption");
}

#[test]
fn scenario_70_nothing_is_delivered_during_a_snapshot_transfer() {
    let mut room = behind();
    room.start(3);
    room.hold_disk(3);
    room.run(ms(300));
    for n in 0..5 {
        room.propose(1, &[&format!("later {n}")]);
    }
    room.run(ms(1_000));
    assert_eq!(room.state(3).len(), 0);
    room.release_disk(3);
    room.run(ms(1_000));
    assert_eq!(room.state(3).len(), 15);
}

/// Another member may lead by now, and its entries would be mistaken for part of the snapshot.
#[test]
fn nothing_is_appended_during_a_snapshot_transfer() {
    use crate::frames::Message;
    use base::Zxid;
    let mut room = Room::empty(&[1, 2, 3], &[]);
    [2, 3].into_iter().for_each(|id| room.play(id));
    room.start(1);
    let entry = |term, at| {
        let item = crate::log::Payload::Item(super::room::item("x"));
        crate::log::Entry::new(term, Zxid(at), item)
    };
    let append = |term, prev_index, prev_term, entry| {
        let (commit, entries) = (0, vec![entry]);
        Message::Append { term, prev_index, prev_term, commit, entries }
    };
    let link = room.dial_as(2, 1);
    room.say(2, link, &append(1, 0, 0, entry(1, 1)));
    let configuration = super::room::members(&[1, 2, 3], &[]);
    let (index, index_term, at, history) = (9, 1, Zxid(9), 0);
    room.say(
        2,
        link,
        &Message::Snapshot { term: 1, history, index, index_term, at, configuration },
    );
    let other = room.dial_as(3, 1);
    room.say(3, other, &append(2, 1, 1, entry(2, 2)));
    assert_eq!((room.status(1).term, room.status(1).last_index), (2, 1));
}

#[test]
fn the_log_on_disk_is_compacted_after_a_checkpoint() {
    let mut room = Room::empty(&[1], &[]);
    room.setup.limits.recent_entries = 10;
    room.start(1);
    room.elect();
    for n in 0..100 {
        room.propose(1, &[&format!("{n}")]);
    }
    assert_eq!(room.disks[&1].slots().len(), 101);
    room.checkpoint(1);
    assert!(room.disks[&1].slots().len() < 25, "{}", room.disks[&1].slots().len());
    room.restart(1);
    room.elect();
    assert_eq!(room.state(1).len(), 100);
    room.propose(1, &["z"]);
    assert_eq!(room.state(1).len(), 101);
}

#[test]
fn one_snapshot_is_enough_under_write_load() {
    let mut room = Room::empty(&[1, 2, 3], &[]);
    (room.setup.limits.recent_entries, room.setup.limits.append_size_max) = (1, 100);
    ::room::scenarios::one_state_is_enough_beside_writes(room);
}

#[test]
fn entries_ignored_during_an_old_leaders_snapshot_are_retransmitted() {
    let mut room = behind();
    room.start(3);
    room.hold_disk(3);
    room.run(ms(500));
    // A new entry would reveal the gap, so there is none after the one that begins the term.
    room.give(1, broadcast::Input::TransferRequested { to: NodeId(2) });
    room.until("2 leads", |room| room.primary() == Some(2));
    room.run(ms(300));
    room.release_disk(3);
    room.run(ms(2_000));
    assert_eq!(room.status(3).committed, room.status(2).committed);
}
