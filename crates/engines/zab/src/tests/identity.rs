//! The identity of an ensemble, and members of other ensembles at a member's address.

use super::room::{Room, ensemble_text};
use super::{ms, z};
use crate::QUORUM;

fn guarded() -> Room {
    let mut room = Room::empty(&ensemble_text(3, 0));
    room.setup.guarded = true;
    room
}

/// Three members that have "a" and a confirmed identity.
fn identified() -> Room {
    let mut room = guarded();
    room.start_all();
    room.elect();
    room.propose(3, &["a"]);
    room.run(ms(2_000));
    assert!(room.identity(3) > 0 && (1..=2).all(|id| room.identity(id) == room.identity(3)));
    room
}

/// Replaces a member by one of another ensemble, whose history would win any election.
fn replace_by_stranger(room: &mut Room, id: u64) {
    room.replace_disk(id);
    room.give(id, (9, 9), &[(z(9, 1), "foreign")]);
    room.set_identity(id, 77);
    room.restart(id);
}

fn has_refused_a_stranger(room: &Room, id: u64) -> bool {
    room.refusals(id).iter().any(|reason| reason.starts_with("the peer belongs to ensemble"))
}

#[test]
fn an_identity_is_confirmed_only_when_all_voters_have_stored_it() {
    let mut room = guarded();
    [2, 3].into_iter().for_each(|id| room.restart(id));
    room.settle();
    let tentative = room.identity(3);
    assert!(tentative < 0 && room.identity(2) == tentative);
    room.crash(3);
    room.restart(3);
    room.restart(1);
    room.settle();
    (1..=3).for_each(|id| assert_eq!(room.identity(id), -tentative, "member {id}"));
}

#[test]
fn a_voter_that_keeps_no_identity_prevents_the_confirmation() {
    let mut room = guarded();
    [2, 3].into_iter().for_each(|id| room.restart(id));
    room.setup.guarded = false;
    room.restart(1);
    room.settle();
    assert!(room.follows(1, Some(3)) && room.identity(3) < 0);
}

#[test]
fn member_of_another_ensemble_wins_no_election_and_both_sides_log_why() {
    for stranger in 1..=3 {
        let mut room = identified();
        let others: Vec<u64> = (1..=3).filter(|id| *id != stranger).collect();
        replace_by_stranger(&mut room, stranger);
        others.iter().for_each(|id| room.crash(*id));
        others.iter().for_each(|id| room.restart(*id));
        room.settle();
        let leader = room.leader().expect("the other two are a quorum");
        room.propose(leader, &["b"]);
        others.iter().for_each(|id| assert_eq!(room.state(*id), ["a", "b"]));
        assert_eq!(room.on_disk(stranger), ["foreign"]);
        assert!((1..=3).all(|id| has_refused_a_stranger(&room, id) && room.fatal(id).is_none()));
    }
}

/// Another server takes over the address between the election and the connection to the quorum
/// port.
#[test]
fn a_leader_refuses_a_learner_of_another_ensemble() {
    use jute::Encode;
    use wire::quorum::{LearnerInfo, PacketKind};
    let mut room = identified();
    room.crash(1);
    room.play(1);
    let link = room.call(1, 3, QUORUM);
    let mut data = Vec::new();
    LearnerInfo::new(1, 0).encode(&mut data);
    data.extend(b"\xf5QID\0\0\0\0\0\0\0\x4d");
    room.say(1, link, &super::room::packet(PacketKind::FollowerInfo, z(9, 0), Some(&data)));
    assert!(!room.connected(1, link) && has_refused_a_stranger(&room, 3));
    assert_eq!((room.leader(), room.epochs(3)), (Some(3), (1, 1)));
}

#[test]
fn a_member_with_no_identity_or_a_tentative_one_takes_that_of_its_leader() {
    for value in [0, -77] {
        let mut room = identified();
        room.crash(1);
        room.set_identity(1, value);
        room.restart(1);
        room.settle();
        assert!(room.follows(1, Some(3)));
        assert_eq!(room.identity(1), room.identity(3));
    }
}

#[test]
fn a_leader_without_an_identity_takes_that_of_its_followers() {
    let mut room = identified();
    let identity = room.identity(1);
    (1..=3).for_each(|id| room.crash(id));
    room.set_identity(3, 0);
    room.start_all();
    assert_eq!((room.elect(), room.identity(3)), (3, identity));
}
