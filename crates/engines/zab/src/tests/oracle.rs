//! Two voters and an oracle that allows one of them to continue alone.

use super::room::{Room, ensemble_text};
use super::{at, ms, z};
use wire::quorum::PeerState;

/// Two voters. The second one leads and may continue alone.
fn pair() -> Room {
    let mut room = Room::of(2);
    assert_eq!(room.elect(), 2);
    room.oracle_says(1, false);
    room.oracle_says(2, true);
    room
}

#[test]
fn leader_continues_alone_and_the_other_voter_catches_up() {
    let mut room = pair();
    room.propose(2, &["both"]);
    room.crash(1);
    room.propose(2, &["alone"]);
    assert_eq!(room.state(2), ["both", "alone"]);
    room.restart(1);
    room.oracle_says(1, false);
    assert_eq!(room.elect(), 2, "it did not step down");
    room.all_have(&["both", "alone"]);
    room.propose(2, &["again"]);
    room.all_have(&["both", "alone", "again"]);
}

#[test]
fn pending_entries_commit_when_the_follower_is_lost() {
    let mut room = pair();
    room.hold_disk(1);
    room.propose(2, &["a"]);
    assert_eq!(room.status(2).committed, at(1, 0), "as long as both are there, both decide");
    room.crash(1);
    assert_eq!(room.status(2).committed, at(1, 1));
}

#[test]
fn a_follower_takes_over_when_the_oracle_lets_it() {
    let mut room = pair();
    room.propose(2, &["a"]);
    room.crash(2);
    room.settle();
    assert_eq!(room.status(1).role, PeerState::Looking, "the oracle has not spoken");
    room.oracle_says(1, true);
    assert_eq!(room.elect_among(&[1]), 1);
    room.propose(1, &["b"]);
    room.restart(2);
    room.oracle_says(2, false);
    assert_eq!(room.elect(), 1);
    room.all_have(&["a", "b"]);
}

#[test]
fn lone_leader_steps_down_when_the_oracle_withdraws_permission() {
    let mut room = pair();
    room.crash(1);
    assert_eq!(room.leaders(), [2]);
    room.oracle_says(2, false);
    assert_eq!(room.leaders(), []);
    assert_eq!(room.status(2).role, PeerState::Looking);
}

/// The other voter may have committed entries alone, which this one lacks.
#[test]
fn a_member_that_starts_gives_the_other_time_to_start() {
    let mut room = Room::empty(&ensemble_text(2, 0));
    room.give(1, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "decided alone")]);
    room.give(2, (1, 1), &[(z(1, 1), "a")]);
    room.restart(2);
    room.oracle_says(2, true);
    room.run(ms(5_000));
    assert_eq!(room.leaders(), []);
    room.restart(1);
    assert_eq!(room.elect(), 1);
    room.all_have(&["a", "decided alone"]);

    let mut room = Room::empty(&ensemble_text(2, 0));
    room.restart(2);
    room.oracle_says(2, true);
    assert_eq!(room.elect_among(&[2]), 2, "but not for ever");
}

#[test]
fn oracle_is_ignored_with_three_voters() {
    let mut room = Room::of(3);
    let leader = room.elect();
    room.oracle_says(leader, true);
    room.isolate(leader);
    assert_eq!(room.status(leader).role, PeerState::Looking);
}
