//! Empty, wiped and restored disks, and members of other ensembles.

use super::room::{Room, members, ms};
use crate::candidate::Claim;
use crate::frames::Message;
use crate::{Config, Durable, PEERS, Raft};
use ::room::Disk;
use base::{Machine, NodeId, Rng, Time};
use broadcast::{Input, LinkId, Output, ReadLevel, View};
use replication::{Greeting, Message as _};

/// Members that store their identity; none is started.
pub(super) fn prepared(voters: &[u64]) -> Room {
    let mut room = Room::empty(voters, &[]);
    room.setup.stores_identity = true;
    room
}

/// These members, led by the first, with one item.
pub(super) fn founded(voters: &[u64]) -> Room {
    let mut room = prepared(voters);
    voters.iter().for_each(|id| room.start(*id));
    room.elect_one(voters[0]);
    room.propose(voters[0], &["a"]);
    room
}

/// Empties a data directory, so that the member has no record of its past.
fn wipe(room: &mut Room, id: u64) {
    room.lose_disk(id);
    room.disks.insert(id, Disk::default());
}

fn votes(room: &Room, id: u64) -> bool {
    room.members[&id].engine.relations().votes
}

fn identity(room: &Room, id: u64) -> Option<u64> {
    room.members[&id].engine.relations().identity
}

#[test]
fn founders_share_a_random_identity_and_keep_it() {
    let mut room = founded(&[1, 2, 3]);
    let first = identity(&room, 1).expect("it is founded");
    (1..=3).for_each(|id| room.restart(id));
    assert!((1..=3).all(|id| identity(&room, id) == Some(first) && votes(&room, id)));
    let mut other = prepared(&[1]).seeded(99);
    other.start(1);
    assert!(identity(&other, 1).is_some_and(|second| second != first));
}

#[test]
fn a_quorum_of_empty_members_waits_for_the_others_before_it_founds() {
    let mut room = prepared(&[1, 2, 3]);
    [1, 2].into_iter().for_each(|id| room.start(id));
    room.run(ms(1_500));
    assert_eq!(identity(&room, 1), None, "member 3 may have data");
    room.elect();
    room.start(3);
    room.run(ms(1_000));
    assert!(votes(&room, 3) && identity(&room, 3) == identity(&room, 1));
}

#[test]
fn a_half_open_connection_to_a_wiped_disk_founds_nothing() {
    let mut room = prepared(&[1, 2, 3]);
    [1, 2].into_iter().for_each(|id| room.start(id));
    room.run(ms(1_000));
    room.net.leave_half_open(2);
    wipe(&mut room, 2);
    room.start(2);
    room.elect();
    assert!(votes(&room, 2) && identity(&room, 2) == identity(&room, 1));
}

#[test]
fn founders_that_saw_different_quorums_elect_a_leader() {
    let mut room = prepared(&[1, 2, 3, 4]);
    [(1, 2), (3, 4), (2, 4)].into_iter().for_each(|(one, other)| room.cut(one, other));
    (1..=4).for_each(|id| room.start(id));
    room.run(ms(500));
    // Member 1 founds with 3 and 4, and member 3 with 1 and 2, but none of their messages arrive.
    (1..=4).for_each(|id| room.isolate(id));
    room.run(ms(3_000));
    [2, 4].into_iter().for_each(|id| room.restart(id));
    for (one, other) in [(1, 2), (3, 4)] {
        room.net.unblock(one, other);
        room.net.unblock(other, one);
    }
    room.run(ms(3_000));
    assert!([2, 4].into_iter().all(|id| identity(&room, id).is_some() && !votes(&room, id)));
    room.restart(2);
    room.heal_anew();
    room.elect();
}

#[test]
fn an_empty_member_that_cannot_dial_joins_its_callers_after_a_while() {
    let mut room = founded(&[1, 2, 3]);
    wipe(&mut room, 3);
    [1, 2].into_iter().for_each(|id| room.net.refuse_dials(3, id));
    room.start(3);
    room.run(ms(2_000));
    assert_eq!(identity(&room, 3), None, "the callers may be of another ensemble");
    room.until("it votes", |room| votes(room, 3));
    assert_eq!(identity(&room, 3), identity(&room, 1));
}

#[test]
fn a_wiped_member_and_a_lagging_one_are_no_quorum() {
    let mut room = founded(&[1, 2, 3]);
    room.crash(2);
    room.propose(1, &["b"]);
    room.crash(1);
    wipe(&mut room, 3);
    [2, 3].into_iter().for_each(|id| room.start(id));
    room.run(ms(10_000));
    assert_eq!(room.primary(), None);
    room.start(1);
    room.elect();
    room.run(ms(500));
    room.assert_all(&["a", "b"]);
    assert!(votes(&room, 3));
}

#[test]
fn a_wiped_member_counts_for_no_commit_and_no_read() {
    let mut room = founded(&[1, 2, 3]);
    room.pause(2);
    wipe(&mut room, 3);
    room.start(3);
    room.run(ms(400));
    room.propose(1, &["b"]);
    let read = room.read(1, ReadLevel::Linearizable);
    room.run(ms(200));
    assert_eq!(room.status(3).last_index, room.status(1).last_index, "it follows");
    assert_eq!((room.state(1), room.read_at(1, read)), (vec!["a".to_owned()], None));
    assert!(!votes(&room, 3) && room.members[&3].view == View::WithoutQuorum);
    assert!(!room.members[&1].engine.is_synced(NodeId(3)));
}

#[test]
fn wiped_members_get_their_votes_back_one_after_the_other() {
    for voters in [&[1, 2][..], &[1, 2, 3]] {
        let mut room = founded(voters);
        for id in voters {
            wipe(&mut room, *id);
            room.start(*id);
            room.until("it votes again", |room| votes(room, *id));
            room.run(ms(100));
        }
        voters.iter().for_each(|id| room.restart(*id));
        room.elect();
        room.run(ms(500));
        room.assert_all(&["a"]);
    }
}

#[test]
fn an_old_copy_of_a_disk_counts_as_lost() {
    let mut room = founded(&[1, 2, 3]);
    room.crash(3);
    let copy = room.disks[&3].clone();
    room.start(3);
    room.run(ms(500));
    room.crash(2);
    room.propose(1, &["b"]);
    room.crash(1);
    room.lose_disk(3);
    room.disks.insert(3, copy);
    for _ in 0..3 {
        room.start(3); // restarts in isolation must not hide it
        room.run(ms(100));
        room.crash(3);
    }
    [2, 3].into_iter().for_each(|id| room.start(id));
    room.run(ms(10_000));
    assert_eq!(room.primary(), None);
    room.start(1);
    room.elect();
    room.run(ms(500));
    room.assert_all(&["a", "b"]);
}

/// Member 2 has seen starts of member 3 that the others have not.
#[test]
fn a_readmitted_member_keeps_its_vote_when_it_meets_another_witness() {
    let mut room = founded(&[1, 2, 3, 4, 5]);
    room.crash(3);
    let copy = room.disks[&3].clone();
    room.start(3);
    room.run(ms(500));
    [1, 3, 4, 5].into_iter().for_each(|id| room.crash(id));
    for _ in 0..5 {
        room.start(3);
        room.run(ms(500));
        room.crash(3);
    }
    room.start(3);
    room.crash(2);
    room.lose_disk(3);
    room.disks.insert(3, copy);
    [1, 3, 4, 5].into_iter().for_each(|id| room.start(id));
    room.elect();
    room.run(ms(2000));
    [3, 4, 5].into_iter().for_each(|id| room.crash(id));
    [2, 3].into_iter().for_each(|id| room.start(id));
    room.run(ms(10_000));
    assert!(room.primary().is_some());
}

#[test]
fn a_member_of_another_ensemble_is_refused_and_both_sides_say_why() {
    let mut other = prepared(&[1, 2, 3]).seeded(99);
    (1..=3).for_each(|id| other.start(id));
    other.elect();
    other.crash(3);
    let mut room = founded(&[1, 2, 3]);
    room.lose_disk(3);
    room.disks.insert(3, other.disks[&3].clone());
    room.start(3);
    room.run(ms(1_000));
    for id in [1, 3] {
        let told = room.told(id).join("\n");
        assert!(told.contains("to another one, ensemble"), "{told}");
    }
    assert_eq!((room.primary(), room.members[&3].view), (Some(1), View::WithoutQuorum));
}

#[test]
fn data_without_an_identity_gets_one_when_all_members_are_upgraded() {
    let mut room = Room::of(3);
    room.elect_one(1);
    room.propose(1, &["a"]);
    room.setup.stores_identity = true;
    for id in 1..=3 {
        assert!((1..=3).all(|id| identity(&room, id).is_none()));
        room.restart(id);
        room.run(ms(3_000));
        room.assert_all(&["a"]);
    }
    assert!(identity(&room, 1).is_some());
    assert!((2..=3).all(|id| identity(&room, id) == identity(&room, 1) && votes(&room, id)));
}

#[test]
fn a_paused_follower_is_not_synced() {
    let mut room = founded(&[1, 2, 3]);
    let is_synced = |room: &Room| room.members[&1].engine.is_synced(NodeId(3));
    assert!(is_synced(&room));
    room.pause(3);
    room.run(ms(1_200));
    assert!(!is_synced(&room));
    room.resume(3);
    room.until("it is synced again", is_synced);
}

#[test]
fn a_delayed_greeting_does_not_close_the_connection_that_has_replaced_it() {
    let config = Config::new(NodeId(1), 1, members(&[1, 2], &[]));
    let mut out = Vec::new();
    let raft = Raft::recover(config, Durable::default(), Rng::new(1), Time::ZERO, &mut out);
    let (mut raft, mut hello) = (raft.expect("an empty disk is good"), Vec::new());
    let (from, to) = (NodeId(2), NodeId(1));
    Message::Greeting(Greeting { version: 1, cluster: 1, history: 0, from }, Some(to))
        .put(&mut hello);
    let [old, new] = [1, 2].map(LinkId::accepted);
    for link in [old, new] {
        raft.handle(Time::ZERO, Input::LinkUp { link, channel: PEERS }, &mut out);
    }
    for link in [new, old] {
        raft.handle(Time::ZERO, Input::Received { link, bytes: hello.clone().into() }, &mut out);
    }
    assert!(
        out.contains(&Output::Close { link: old }) && !out.contains(&Output::Close { link: new })
    );
}

/// Candidates of this release discount such a vote themselves. Those of older releases cannot.
#[test]
fn a_lost_member_gives_no_vote_to_a_candidate_of_an_older_release() {
    for is_lost in [false, true] {
        let config = Config::new(NodeId(1), 1, members(&[1, 2, 3], &[]));
        let (durable, mut out) = (Durable { is_lost, ..Durable::default() }, Vec::new());
        let raft = Raft::recover(config, durable, Rng::new(1), Time::ZERO, &mut out);
        let (mut raft, mut hello) = (raft.expect("an empty disk is good"), Vec::new());
        let (from, to, link) = (NodeId(2), NodeId(1), LinkId::accepted(1));
        Message::Greeting(Greeting { version: 1, cluster: 1, history: 0, from }, Some(to))
            .put(&mut hello);
        raft.handle(Time::ZERO, Input::LinkUp { link, channel: PEERS }, &mut out);
        raft.handle(Time::ZERO, Input::Received { link, bytes: hello.into() }, &mut out);
        let claim = Claim { term: 2, last_index: 5, last_term: 1, pre: false, transfer: true };
        raft.vote_asked(from, link, &claim, Time::ZERO, &mut out);
        assert_eq!(raft.core.vote, (!is_lost).then_some(from), "is_lost: {is_lost}");
    }
}
