//! States in which a member can know that its wait cannot succeed, long before `initLimit` (20 s).

use super::discovery::led_by_3;
use super::harness::{Cluster, ClusterHarness, ensemble_text};
use super::{alone, ms};
use crate::{ELECTION, QUORUM};
use wire::quorum::ServerState::{Following, Leading, Looking};
use wire::quorum::{PacketKind, PeerState};

/// Half a tick, and a little more.
const LEADER_TICK: std::time::Duration = ms(1100);

#[test]
fn leader_steps_down_when_its_voter_begins_another_round() {
    for round in [0, 2] {
        let mut cluster = led_by_3();
        cluster.vote(1, cluster.link_to(1, ELECTION), Looking, (1, 0, 0, round));
        assert_eq!(cluster.count(3, "stopped leading"), 1, "round {round}");
    }
}

/// Such a vote does not show that the leader's own round has a better candidate.
#[test]
fn leader_begins_a_new_round_after_a_better_vote_from_an_earlier_one() {
    let mut cluster = led_by_3();
    cluster.vote(1, cluster.link_to(1, ELECTION), Looking, (1, 5, 0, 0));
    assert_eq!((cluster.count(3, "stopped leading"), cluster.marks(3).round), (1, 2));
}

#[test]
fn leader_steps_down_when_its_voter_follows_another_leader() {
    let mut cluster = led_by_3();
    cluster.vote(1, cluster.link_to(1, ELECTION), Following, (2, 0, 0, 1));
    assert_eq!(cluster.status(3).role, PeerState::Looking);
}

#[test]
fn leader_steps_down_when_its_voter_has_exited() {
    let mut cluster = led_by_3();
    cluster.hang_up(1, cluster.link_to(1, ELECTION));
    assert_eq!(cluster.status(3).role, PeerState::Leading, "the connection may be replaced");
    cluster.advance_time(LEADER_TICK);
    assert_eq!(cluster.status(3).role, PeerState::Looking);
}

#[test]
fn leader_keeps_a_follower_that_has_lost_only_its_election_connection() {
    let mut cluster = led_by_3();
    cluster.learner(1, 3, PacketKind::FollowerInfo);
    cluster.hang_up(1, cluster.link_to(1, ELECTION));
    cluster.advance_time(LEADER_TICK);
    assert_eq!(cluster.status(3).role, PeerState::Leading);
}

#[test]
fn leader_steps_down_when_its_follower_leaves_during_synchronization() {
    let mut cluster = led_by_3();
    let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
    cluster.promise(1, link, 0, 0);
    cluster.hang_up(1, link);
    cluster.vote(1, cluster.link_to(1, ELECTION), Looking, (1, 0, 0, 2));
    assert_eq!(cluster.status(3).role, PeerState::Looking);
}

#[test]
fn leader_steps_down_when_the_promise_that_it_needs_does_not_count() {
    let mut cluster = led_by_3();
    let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
    cluster.promised_before(1, link, 0);
    cluster.advance_time(LEADER_TICK);
    assert_eq!(cluster.status(3).role, PeerState::Looking);
}

/// Each election may use up an epoch, and writes several lines to the log.
#[test]
fn leader_that_is_deserted_again_waits_for_its_tick() {
    let mut cluster = led_by_3();
    let one = cluster.link_to(1, ELECTION);
    cluster.vote(1, one, Looking, (1, 0, 0, 2));
    cluster.support(1, 3);
    cluster.vote(1, one, Looking, (1, 0, 0, 3));
    assert_eq!(cluster.count(3, "stopped leading"), 1);
    cluster.advance_time(LEADER_TICK);
    assert_eq!(cluster.count(3, "stopped leading"), 2);
}

#[test]
fn learner_connects_again_if_a_proxy_closes_its_connection() {
    let mut cluster = alone(1, 3);
    let first = cluster.lead(3, 1, 0, 0);
    cluster.hang_up(3, first);
    cluster.advance_time(ms(10));
    let second = cluster.link_to(3, QUORUM);
    assert!(second != first && cluster.connected(3, second));
    assert_eq!(cluster.marks(1).round, 1, "there was no other election");
}

/// If the leader's host has restarted, nothing closes the old connection.
#[test]
fn learner_leaves_a_leader_that_is_looking_in_another_round() {
    for (round, departures) in [(0, 1), (1, 0), (2, 1)] {
        let mut cluster = alone(1, 3);
        cluster.lead(3, 1, 0, 0);
        let link = cluster.open(3, 1);
        cluster.vote(3, link, Looking, (3, 0, 0, round));
        assert_eq!(cluster.count(1, "stopped following"), departures, "round {round}");
    }
}

#[test]
fn member_tells_its_candidate_that_it_follows_another_leader() {
    let mut cluster = alone(1, 5);
    let links = [2, 3, 4, 5].map(|id| cluster.open(id, 1));
    cluster.vote(5, links[3], Looking, (5, 0, 0, 1));
    cluster.vote(2, links[0], Following, (4, 0, 0, 1));
    cluster.vote(3, links[1], Following, (4, 0, 0, 1));
    cluster.vote(4, links[2], Leading, (4, 0, 0, 1));
    assert_eq!(cluster.votes(5, links[3]).last(), Some(&(Following, 4, 1)));
}

#[test]
fn members_find_each_other_within_a_tick_after_a_long_partition() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    (1..=3).for_each(|id| cluster.isolate(id));
    cluster.start_all();
    cluster.advance_time(ms(110_000));
    cluster.heal();
    cluster.advance_time(ms(2500));
    assert_eq!(cluster.serving(), [1, 2, 3]);
}

/// Each request makes the peer close its connection, so requests at every tick would starve it.
#[test]
fn member_gives_a_peer_time_to_connect_back() {
    let mut cluster = alone(1, 3);
    // The vote is retransmitted after 12.6 s, and then after 25.4 s.
    cluster.advance_time(ms(13_000));
    let request = cluster.link_to(3, ELECTION);
    cluster.advance_time(ms(9_000));
    assert_eq!(cluster.link_to(3, ELECTION), request);
    cluster.advance_time(ms(3_000));
    assert_ne!(cluster.link_to(3, ELECTION), request);
}
