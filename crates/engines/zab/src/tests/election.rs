//! Elections: votes, rounds, and which notifications are trusted.

use super::room::{Room, ensemble_text};
use super::{ms, z};
use crate::ELECTION;
use wire::quorum::PeerState;
use wire::quorum::ServerState::{Following, Leading, Looking};

/// The minimum interval between retransmissions of a vote.
const NOTIFY_MIN: std::time::Duration = ms(200);

/// A real member among scripted peers.
fn alone(id: u64, size: u64) -> Room {
    let mut room = Room::empty(&ensemble_text(size, 0));
    (1..=size).filter(|other| *other != id).for_each(|other| room.play(other));
    room.start_all();
    room.flow();
    room
}

#[test]
fn three_fresh_servers_have_a_leader_and_no_transaction() {
    let mut room = Room::of(3);
    room.elect();
    for id in 1..=3 {
        assert_eq!(room.epochs(id), (1, 1), "member {id}");
    }
    room.all_have(&[]);
    assert_eq!(room.leaders(), [3]);
}

#[test]
fn votes_are_ranked_by_epoch_then_zxid_then_id() {
    let mut room = Room::empty(&ensemble_text(3, 0));
    room.give(1, (2, 2), &[(z(1, 1), "a")]);
    room.give(2, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "void")]);
    room.give(3, (1, 1), &[(z(1, 1), "a")]);
    room.start_all();
    assert_eq!(room.elect(), 1, "the epoch");
    room.all_have(&["a"]);

    let mut room = Room::empty(&ensemble_text(3, 0));
    room.give(1, (1, 1), &[(z(1, 1), "a")]);
    room.give(2, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "b")]);
    room.give(3, (1, 1), &[(z(1, 1), "a")]);
    room.start_all();
    assert_eq!(room.elect(), 2, "the zxid");
    room.all_have(&["a", "b"]);
}

#[test]
fn vote_from_an_older_round_gets_a_response_but_is_not_counted() {
    let mut room = alone(3, 3);
    let link = room.link_to(1, ELECTION);
    let before = room.votes(1, link).len();
    room.vote(1, link, Looking, (3, 0, 0, 0));
    room.run(ms(150));
    assert_eq!(room.votes(1, link)[before..], [(Looking, 3, 1)], "the answer");
    room.run(ms(300));
    assert_eq!(room.status(3).role, PeerState::Looking);
}

#[test]
fn vote_from_a_newer_round_starts_that_round() {
    let mut room = alone(3, 5);
    let [one, two] = [1, 2].map(|id| room.link_to(id, ELECTION));
    room.vote(1, one, Looking, (3, 0, 0, 1));
    room.vote(2, two, Looking, (1, 0, 0, 7));
    assert_eq!(room.marks(3).round, 7);
    room.run(ms(300));
    assert_eq!(room.status(3).role, PeerState::Looking, "the vote of round 1 is forgotten");
    assert_eq!(room.votes(2, two).last(), Some(&(Looking, 3, 7)), "its own vote is the better one");
}

#[test]
fn vote_from_a_newer_round_is_compared_with_the_initial_vote() {
    let mut room = alone(2, 5);
    let [three, one] = [room.open(3, 2), room.link_to(1, ELECTION)];
    room.vote(3, three, Looking, (3, 4, z(4, 9), 1));
    assert_eq!(room.votes(1, one).last(), Some(&(Looking, 3, 1)), "the better one is adopted");
    room.vote(1, one, Looking, (1, 0, 0, 2));
    assert_eq!(room.votes(1, one).last(), Some(&(Looking, 2, 2)), "3 has to say it again");
}

#[test]
fn lost_votes_are_retransmitted() {
    let mut room = Room::empty(&ensemble_text(3, 0));
    room.start_all();
    (1..=3).for_each(|id| room.isolate(id));
    room.run(ms(5_000));
    assert_eq!(room.leader(), None);
    room.heal();
    room.elect();
}

#[test]
fn joining_member_needs_a_quorum_of_settled_votes_and_the_leaders_own() {
    let mut room = alone(1, 3);
    let two = room.open(2, 1);
    room.vote(2, two, Following, (3, 1, 0, 5));
    room.run(ms(500));
    assert_eq!(room.status(1).role, PeerState::Looking, "one vote");
    let three = room.open(3, 1);
    room.vote(3, three, Leading, (3, 1, 0, 5));
    assert_eq!((room.status(1).role, room.marks(1).round), (PeerState::Following, 5));
}

#[test]
fn dead_leader_is_not_followed_even_if_a_quorum_reports_it() {
    let mut room = alone(1, 5);
    for id in [2, 3, 4] {
        let link = room.open(id, 1);
        room.vote(id, link, Following, (5, 1, 0, 5));
    }
    room.run(ms(2_000));
    assert_eq!(room.status(1).role, PeerState::Looking);
}

#[test]
fn leader_without_support_is_not_followed() {
    let mut room = alone(1, 3);
    let three = room.open(3, 1);
    room.vote(3, three, Leading, (3, 9, z(9, 9), 5));
    room.run(ms(2_000));
    assert_eq!(room.status(1).role, PeerState::Looking);
}

#[test]
fn vote_for_a_non_member_is_ignored() {
    let mut room = alone(1, 3);
    for id in [2, 3] {
        let link = room.open(id, 1);
        room.vote(id, link, Looking, (9, 9, z(9, 9), 1));
        room.vote(id, link, Following, (9, 9, z(9, 9), 1));
    }
    room.run(ms(2_000));
    assert_eq!(room.status(1).role, PeerState::Looking);
}

#[test]
fn votes_of_observers_and_non_members_do_not_count() {
    let mut room = Room::empty(&ensemble_text(3, 1));
    [2, 3, 4, 7].into_iter().for_each(|id| room.play(id));
    room.start_all();
    for id in [4, 7] {
        let link = room.open(id, 1);
        room.vote(id, link, Looking, (1, 0, 0, 1));
        assert!(!room.votes(id, link).is_empty(), "they are answered: so they learn who leads");
    }
    room.run(ms(500));
    assert_eq!(room.status(1).role, PeerState::Looking);
}

#[test]
fn better_vote_may_arrive_during_the_finalize_wait() {
    let mut room = alone(2, 3);
    let one = room.link_to(1, ELECTION);
    room.vote(1, one, Looking, (2, 0, 0, 1));
    room.run(ms(100));
    assert_eq!(room.status(2).role, PeerState::Looking, "it waits for 3");
    let three = room.open(3, 2);
    room.vote(3, three, Looking, (3, 0, 0, 1));
    room.run(ms(300));
    let status = room.status(2);
    assert_eq!((status.role, status.leader), (PeerState::Following, Some(base::NodeId(3))));
}

/// A real observer 3 among the scripted participants 1 and 2, and its links to them.
fn observing() -> (Room, [broadcast::LinkId; 2]) {
    let mut room = Room::empty(&ensemble_text(2, 1));
    [1, 2].into_iter().for_each(|id| room.play(id));
    room.start_all();
    room.flow();
    let links = [1, 2].map(|id| room.link_to(id, ELECTION));
    (room, links)
}

#[test]
fn non_voter_adopts_the_voters_round_even_if_earlier() {
    let (mut room, [one, two]) = observing();
    room.vote(1, one, Looking, (1, 0, 0, 7));
    assert_eq!(room.votes(1, one).last(), Some(&(Looking, 1, 7)));
    room.hang_up(1, one);
    room.vote(2, two, Looking, (2, 0, 0, 4));
    room.run(NOTIFY_MIN);
    assert_eq!(room.votes(2, two).last(), Some(&(Looking, 2, 4)), "and says what they say");
    room.run(ms(10));
    let one = room.link_to(1, ELECTION);
    room.vote(1, one, Looking, (2, 0, 0, 4));
    room.run(ms(300));
    assert_eq!((room.status(3).role, room.marks(3).round), (PeerState::Observing, 4));
}

#[test]
fn non_voter_does_not_oscillate_between_partitioned_voters() {
    let (mut room, [one, two]) = observing();
    room.vote(1, one, Looking, (1, 0, 0, 7));
    let before = room.votes(1, one).len();
    for _ in 0..20 {
        room.vote(2, two, Looking, (2, 0, 0, 4));
        room.vote(1, one, Looking, (1, 0, 0, 7));
    }
    assert_eq!(room.votes(1, one).len(), before, "nothing new is to be said");
    room.vote(2, two, Looking, (2, 0, 0, 4));
    room.run(NOTIFY_MIN);
    assert_eq!(room.marks(3).round, 7, "1 is there still");
    room.vote(1, one, Following, (2, 0, 0, 4));
    room.vote(2, two, Looking, (2, 0, 0, 5));
    room.run(NOTIFY_MIN);
    assert_eq!(room.votes(2, two).last(), Some(&(Looking, 2, 5)), "1 looks no more");
}

/// Each member receives the round that the other one was in before.
#[test]
fn two_members_without_a_vote_do_not_chase_each_others_rounds() {
    let mut room = Room::empty(&ensemble_text(5, 0));
    [3, 4, 5].into_iter().for_each(|id| room.play(id));
    room.start_all();
    for id in [1, 2] {
        room.lose_disk(id);
        room.restart(id);
    }
    room.run(ms(100));
    room.hold(1, 2, ELECTION);
    room.hold(2, 1, ELECTION);
    for (id, round) in [(1, 17), (2, 16)] {
        let link = room.open(3, id);
        room.vote(3, link, Looking, (3, 0, 0, round));
        assert_eq!(room.marks(id).round, round);
        room.part(3, id);
    }
    room.release(1, 2, ELECTION);
    room.release(2, 1, ELECTION);
    room.run(NOTIFY_MIN);
    assert_eq!([1, 2].map(|id| room.marks(id).round), [17, 17]);
}

/// Two members that consider each other non-voters each treat the other's response as a request.
#[test]
fn looking_member_rate_limits_responses_to_non_voters() {
    let (mut room, _) = observing();
    room.play(4);
    let four = room.open(4, 3);
    let ask = |room: &mut Room| {
        (0..20).for_each(|_| room.vote(4, four, Looking, (4, 0, 0, 1)));
        room.votes(4, four).len()
    };
    assert_eq!(ask(&mut room), 1);
    room.run(ms(200));
    assert_eq!(ask(&mut room), 2, "it may have asked anew");
}

#[test]
fn voter_never_returns_to_an_earlier_round() {
    let mut room = alone(3, 5);
    let [one, two] = [1, 2].map(|id| room.link_to(id, ELECTION));
    room.vote(1, one, Looking, (1, 0, 0, 7));
    assert_eq!(room.votes(1, one).last(), Some(&(Looking, 3, 7)));
    room.hang_up(1, one);
    room.vote(2, two, Looking, (2, 0, 0, 4));
    assert_eq!(room.votes(2, two).last(), Some(&(Looking, 3, 7)));
}

#[test]
fn an_uninitialised_member_does_not_count() {
    let mut room = alone(3, 3);
    let one = room.link_to(1, ELECTION);
    room.vote(1, one, Looking, (3, 0, -1, 1));
    room.run(ms(500));
    assert_eq!(room.status(3).role, PeerState::Looking);
}

#[test]
fn election_ends_immediately_when_all_reachable_voters_agree() {
    let mut room = Room::of(3);
    room.run(ms(10));
    assert_eq!(room.leader(), Some(3), "all agree");
    let mut room = Room::empty(&ensemble_text(3, 0));
    room.restart(1);
    room.restart(2);
    room.run(ms(10));
    assert_eq!(room.leader(), Some(2), "3 refuses connections");
}

/// Members 1 and 3 still send the votes for 2 from before it lost its disk.
#[test]
fn member_with_lost_disk_is_not_elected_by_stale_votes() {
    let mut room = Room::of(3);
    room.run(ms(10));
    room.crash(1);
    room.crash(3);
    room.lose_disk(2);
    room.restart(2);
    for id in [1, 3] {
        room.play(id);
    }
    for state in [Looking, Following] {
        for id in [1, 3] {
            let link = room.open(id, 2);
            room.vote(id, link, state, (2, 1, 0x1_0000_0005, 7));
        }
        room.run(ms(1_000));
        assert_eq!(room.status(2).role, PeerState::Looking, "{state:?}");
    }
}

/// An exiting process may still accept a connection, but will never connect back.
#[test]
fn lost_voter_that_only_accepts_a_connection_is_not_waited_for() {
    let mut room = alone(1, 3);
    let (two, three) = (room.open(2, 1), room.open(3, 1));
    room.hang_up(3, three);
    room.vote(2, two, Looking, (2, 0, 0, 1));
    room.run(ms(10));
    assert_eq!(room.status(1).role, PeerState::Following);
}

#[test]
fn two_halves_bridged_by_one_member_elect_a_leader() {
    let mut room = Room::empty(&ensemble_text(5, 0));
    for (a, b) in [(1, 4), (1, 5), (2, 4), (2, 5)] {
        room.part(a, b); // 3 reaches all
    }
    room.start_all();
    room.until("there is a leader", |room| room.leader().is_some());
}

#[test]
fn members_without_weight_neither_lead_nor_count() {
    let text = "server.1=m1:2888:3888\nserver.2=m2:2888:3888\nserver.3=m3:2888:3888\n\
                group.1=1:2:3\nweight.1=1\nweight.2=1\nweight.3=0\n";
    let mut room = Room::empty(text);
    room.restart(1);
    room.restart(3);
    room.settle();
    assert_eq!(room.leader(), None, "3 has no weight");
    room.restart(2);
    assert_eq!(room.elect(), 2, "of those with weight");
    room.crash(1);
    room.settle();
    assert_eq!(room.leader(), None);
}

#[test]
fn quorum_of_groups_is_necessary_and_sufficient() {
    let mut text = ensemble_text(9, 0);
    text.push_str("group.1=1:2:3\ngroup.2=4:5:6\ngroup.3=7:8:9\n");
    (1..=9).for_each(|id| text.push_str(&format!("weight.{id}=1\n")));
    let mut room = Room::empty(&text);
    [1, 2, 4].into_iter().for_each(|id| room.restart(id));
    room.settle();
    assert_eq!(room.leader(), None, "one group only");
    room.restart(5);
    assert_eq!(room.elect(), 5, "two groups of three, four members of nine");
    room.propose(5, &["a"]);
    room.all_have(&["a"]);
    room.crash(4);
    room.settle();
    assert_eq!(room.leader(), None);
}
