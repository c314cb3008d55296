//! Discovery: how an epoch is agreed on, and what happens when it is not.

use super::harness::{Cluster, ClusterHarness, ensemble_text};
use super::{alone, at, follower_info, ms, z};
use crate::{ELECTION, QUORUM};
use wire::quorum::PacketKind;
use wire::quorum::PeerState;
use wire::quorum::ServerState::Looking;

#[test]
fn longest_history_is_truncated_if_it_joins_too_late() {
    let mut cluster = Cluster::with_logs([&["a"], &["a"], &["a", "late"]]);
    assert_eq!(cluster.start_and_elect(&[1, 2]), 2);
    assert_eq!(cluster.start_and_elect(&[3]), 2, "the leader stays");
    cluster.assert_all_applied(&["a"]);
    assert_eq!(cluster.on_disk(3), ["a"]);
}

#[test]
fn leader_without_a_quorum_yields_to_a_longer_history() {
    let mut cluster = Cluster::with_logs([&["a"], &["a"], &["a", "b"]]);
    cluster.hold(1, 2, QUORUM);
    cluster.restart(1);
    cluster.restart(2);
    cluster.advance_time(ms(300));
    assert_eq!(cluster.status(2).role, PeerState::Leading);
    assert_eq!(cluster.start_and_elect(&[3]), 3);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn follower_that_is_ahead_is_rejected() {
    let mut cluster = led_by_3();
    let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
    cluster.promise(1, link, 1, z(1, 1));
    assert!(!cluster.connected(1, link));
    assert_eq!(
        cluster.lost(3),
        ["1: the learner is ahead: it has 0x1 and 0x100000001, the leader 0x0 and 0x0"]
    );
}

/// An ensemble in which the scripted peer 1 has elected the real member 3.
pub(super) fn led_by_3() -> Cluster {
    let mut cluster = alone(3, 3);
    cluster.support(1, 3);
    assert_eq!(cluster.status(3).role, PeerState::Leading);
    cluster
}

#[test]
fn leader_whose_voter_stays_silent_starts_a_new_election() {
    let mut cluster = led_by_3();
    cluster.advance_time(ms(19_000));
    assert_eq!(cluster.status(3).role, PeerState::Leading);
    cluster.advance_time(ms(2_000));
    assert_eq!(cluster.status(3).role, PeerState::Looking, "no quorum connected in time");
    assert_eq!(cluster.marks(3).accepted_epoch, 0, "and no epoch was used up");
}

/// After voting, the elected member and its voters may each still be waiting for a better vote (the
/// finalize wait). The timeout must include that wait. Found by seed 38433 of the engine
/// simulation.
#[test]
fn timeout_after_an_election_includes_the_finalize_wait() {
    let mut cluster = led_by_3();
    cluster.advance_time(ms(20_100));
    assert_eq!(cluster.status(3).role, PeerState::Leading);

    let mut cluster = alone(1, 3);
    let [two, three] = [2, 3].map(|id| cluster.open(id, 1));
    cluster.vote(2, two, Looking, (3, 0, 0, 1));
    cluster.vote(3, three, Looking, (3, 0, 0, 1));
    cluster.advance_time(ms(300));
    assert_eq!(cluster.status(1).role, PeerState::Following);
    cluster.advance_time(ms(19_800));
    assert_eq!(cluster.status(1).role, PeerState::Following);
    cluster.advance_time(ms(200));
    assert_eq!(cluster.status(1).role, PeerState::Looking, "nothing was heard of the leader");
}

#[test]
fn promised_epoch_is_not_reused_after_its_leader_dies() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.hold_disk(3);
    cluster.start_all();
    cluster.advance_time(ms(300));
    cluster.hold(1, 3, QUORUM);
    cluster.hold(2, 3, QUORUM);
    cluster.release_disk(3);
    assert_eq!([1, 2, 3].map(|id| cluster.epochs(id)), [(1, 0); 3], "all promised");
    cluster.crash(3);
    assert_eq!(cluster.elect(), 2);
    assert_eq!(cluster.epochs(2), (2, 2));
}

#[test]
fn member_that_installed_a_dead_leaders_epoch_wins() {
    let mut cluster = Cluster::with_logs([&["a"], &["a"], &["a", "b"]]);
    cluster.hold(2, 3, QUORUM);
    cluster.hold_disk(1);
    cluster.start_all();
    cluster.advance_time(ms(300));
    cluster.sync_disk(1, 1);
    assert_eq!(cluster.epochs(1), (2, 1), "it promised");
    cluster.hold(1, 3, QUORUM);
    cluster.release_disk(1);
    assert_eq!(cluster.epochs(1), (2, 2), "and has the history");
    cluster.crash(3);
    cluster.advance_time(ms(12_000));
    assert_eq!(cluster.elect(), 1);
    assert_eq!(cluster.marks(1).current_epoch, 3);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn learner_that_already_promised_the_epoch_is_synchronized_but_not_counted() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.prepare_disk(1, (1, 0), &[]);
    cluster.start_and_elect(&[2, 3]);
    cluster.start_and_elect(&[1]);
    assert_eq!(cluster.epochs(1), (1, 1));
    let text = cluster.transcript.take().join("\n");
    assert!(text.contains("1 -> 3  ACKEPOCH current=(promised before) last=0x0"), "{text}");

    let mut cluster = led_by_3();
    let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
    let minus_one = (-1_i32).to_be_bytes();
    cluster.send(1, link, &super::harness::packet(PacketKind::AckEpoch, 0, Some(&minus_one)));
    assert_eq!(
        cluster.received(1, link),
        [(PacketKind::LeaderInfo, at(1, 0))],
        "no promise: no quorum"
    );
}

#[test]
fn voter_that_promised_a_later_epoch_forces_a_new_epoch() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.prepare_disk(1, (9, 0), &[]);
    cluster.start_and_elect(&[2, 3]);
    cluster.propose(3, &["a"]);
    cluster.start_and_elect(&[1]);
    assert_eq!(cluster.count(3, "stopped leading"), 1);
    assert_eq!(cluster.epochs(1), (10, 10), "at once, and not epoch by epoch");
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn restarted_leader_proposes_a_larger_epoch() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.hold(3, 1, QUORUM);
    cluster.hold(3, 2, QUORUM);
    cluster.start_all();
    cluster.advance_time(ms(300));
    assert_eq!([1, 2, 3].map(|id| cluster.epochs(id).0), [0, 0, 1]);
    cluster.part(1, 2); // they wait for 3
    cluster.crash(3);
    cluster.restart(3);
    cluster.heal();
    assert_eq!(cluster.elect(), 3);
    assert_eq!(cluster.epochs(3), (2, 2));
}

/// An ensemble in which the real members 4 and 5 both lead, because the scripted peers voted for
/// both.
fn two_leaders() -> Cluster {
    let mut cluster = Cluster::empty(&ensemble_text(5, 0));
    (1..=3).for_each(|id| cluster.play(id));
    cluster.part(4, 5);
    for leader in [4, 5] {
        cluster.restart(leader);
        cluster.run_until_idle();
        cluster.support(1, leader);
        cluster.support(2, leader);
        cluster.advance_time(ms(300));
        assert_eq!(cluster.status(leader).role, PeerState::Leading);
    }
    cluster
}

#[test]
fn neither_of_two_leaders_with_disjoint_minorities_is_established() {
    let mut cluster = two_leaders();
    for (peer, leader) in [(1, 4), (2, 5)] {
        cluster.learner(peer, leader, PacketKind::FollowerInfo);
    }
    cluster.advance_time(ms(25_000));
    assert_eq!([4, 5].map(|id| cluster.status(id).role), [PeerState::Looking; 2]);
}

#[test]
fn member_that_switches_leaders_establishes_the_second() {
    let mut cluster = two_leaders();
    let one = cluster.learner(1, 4, PacketKind::FollowerInfo);
    let three = cluster.learner(3, 4, PacketKind::FollowerInfo);
    for (id, link) in [(1, one), (3, three)] {
        cluster.promise(id, link, 0, 0);
    }
    cluster.ack(1, one, z(1, 0));
    cluster.hang_up(3, three);
    let two = cluster.learner(2, 5, PacketKind::FollowerInfo);
    let three = cluster.call(3, 5, QUORUM);
    cluster.send(3, three, &follower_info(3, 1, 0));
    for (id, link) in [(2, two), (3, three)] {
        assert_eq!(cluster.received(id, link), [(PacketKind::LeaderInfo, at(2, 0))]);
        cluster.promise(id, link, 0, 0);
    }
    cluster.ack(2, two, z(2, 0));
    cluster.ack(3, three, z(2, 0));
    assert_eq!(cluster.leaders(), [5]);
}

#[test]
fn late_follower_does_not_change_the_epoch() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.prepare_disk(3, (4, 4), &[]);
    cluster.start_and_elect(&[2, 3]);
    cluster.start_and_elect(&[1]);
    assert_eq!([1, 2, 3].map(|id| cluster.epochs(id)), [(5, 5); 3]);
}

/// A leader without followers, elected by one of two scripted voters.
fn leader_without_followers(wait: Option<u64>) -> (Cluster, [broadcast::LinkId; 2]) {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.setup.limits.disloyal_wait = wait.map(ms);
    [1, 2].into_iter().for_each(|id| cluster.play(id));
    cluster.start_all();
    cluster.run_until_idle();
    let links = [1, 2].map(|id| cluster.link_to(id, ELECTION));
    cluster.vote(1, links[0], Looking, (3, 0, 0, 1));
    cluster.run_until("it leads", |cluster| cluster.status(3).role == PeerState::Leading);
    (cluster, links)
}

/// Peers 1 and 2 have elected member 3, so either of them would complete its quorum.
fn leader_with_two_voters(wait: Option<u64>) -> (Cluster, broadcast::LinkId) {
    let (mut cluster, [one, two]) = leader_without_followers(wait);
    cluster.vote(2, two, Looking, (3, 0, 0, 1));
    (cluster, one)
}

#[test]
fn leader_steps_down_when_a_disloyal_voter_looks_again() {
    let stepped_down = |cluster: &Cluster| cluster.count(3, "stopped leading");
    let (mut cluster, one) = leader_with_two_voters(Some(300));
    cluster.vote(1, one, Looking, (1, 0, 0, 2));
    assert_eq!(stepped_down(&cluster), 0, "not before its time");
    cluster.advance_time(ms(400));
    cluster.vote(1, one, Looking, (1, 0, 0, 3));
    assert_eq!((stepped_down(&cluster), cluster.count(3, "a voter that elected")), (1, 1));
    assert_eq!(cluster.status(3).role, PeerState::Looking);
}

#[test]
fn leader_keeps_waiting_despite_a_looking_voter_that_has_not_elected_it() {
    let (mut cluster, [_, two]) = leader_without_followers(Some(300));
    cluster.advance_time(ms(400));
    cluster.vote(2, two, Looking, (2, 0, 0, 2));
    assert_eq!(cluster.status(3).role, PeerState::Leading);
}

#[test]
fn by_default_a_leader_keeps_waiting_despite_a_disloyal_voter() {
    let (mut cluster, one) = leader_with_two_voters(None);
    cluster.advance_time(ms(400));
    cluster.vote(1, one, Looking, (1, 0, 0, 2));
    assert_eq!(cluster.status(3).role, PeerState::Leading);
}

#[test]
fn learner_refuses_an_epoch_older_than_its_promise() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.prepare_disk(1, (9, 0), &[]);
    [2, 3].into_iter().for_each(|id| cluster.play(id));
    cluster.start_all();
    cluster.run_until_idle();
    let link = cluster.lead(3, 1, 0, 0);
    cluster.offer(3, link, 1);
    assert_eq!(cluster.refusals(1), ["the leader's epoch 0x1 is older than the promised 0x9"]);
}

/// With a short `initLimit`, an early learner could time out while the last member of the quorum is
/// still waiting for a better vote.
#[test]
fn a_learner_that_waits_for_the_quorum_is_not_dropped_as_silent() {
    let mut cluster = Cluster::empty(&ensemble_text(4, 0));
    (cluster.setup.limits.tick, cluster.setup.limits.init) = (ms(40), 4);
    [1, 3].into_iter().for_each(|id| cluster.play(id));
    cluster.restart(4);
    cluster.run_until_idle();
    for id in [1, 3] {
        let link = cluster.link_to(id, crate::ELECTION);
        cluster.vote(id, link, wire::quorum::ServerState::Looking, (4, 0, 0, 1));
    }
    cluster
        .run_until("4 leads", |cluster| cluster.status(4).role == wire::quorum::PeerState::Leading);
    let early = cluster.learner(3, 4, PacketKind::FollowerInfo);
    cluster.advance_time(ms(300));
    cluster.learner(1, 4, PacketKind::FollowerInfo);
    cluster.advance_time(ms(100));
    assert!(cluster.connected(3, early), "{:?}", cluster.lost(4));
    assert_eq!(cluster.received(3, early), [(PacketKind::LeaderInfo, super::at(1, 0))]);
}
