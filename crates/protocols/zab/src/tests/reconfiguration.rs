//! Dynamic reconfiguration.

use super::harness::{Cluster, ClusterHarness, ensemble_text, members_text as members};
use super::{at, changeable, follower_info, ms, z};
use crate::{ELECTION, QUORUM};
use broadcast::LinkId;
use trace::SyncMethod;
use wire::quorum::PeerState;
use wire::quorum::{PacketKind, ServerState};

#[test]
fn the_first_epoch_gives_the_configuration_its_first_version() {
    let cluster = changeable(3);
    for id in 1..=3 {
        assert_eq!(cluster.version(id), z(1, 0), "member {id}");
    }
}

#[test]
fn member_is_added() {
    let mut cluster = changeable(3);
    cluster.propose(3, &["a"]);
    cluster.join(4, &[1, 2, 3]);
    assert!(cluster.status(4).serving, "as one whose acknowledgements do not count");
    cluster.reconfigure(3, &members(&[1, 2, 3, 4]));
    cluster.advance_time(ms(100));
    assert_eq!(cluster.leader(), Some(3), "the leader stays");
    (1..=4).for_each(|id| assert_eq!(cluster.version(id), z(1, 2), "member {id}"));
    cluster.crash(1);
    cluster.crash(2);
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None, "two of four are no quorum");
}

#[test]
fn removed_member_keeps_following_without_a_vote() {
    let mut cluster = changeable(3);
    cluster.reconfigure(3, &members(&[2, 3]));
    cluster.propose(3, &["a"]);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.leader(), Some(3));
    assert!(cluster.status(1).serving, "it still follows");
    cluster.crash(2);
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), None, "1 is no voter");
}

#[test]
fn former_voters_answer_a_voter_that_has_missed_their_removal() {
    let mut cluster = changeable(3);
    [4, 5].into_iter().for_each(|id| cluster.join(id, &[1, 2, 3]));
    cluster.crash(1);
    cluster.reconfigure(3, &members(&[1, 4, 5]));
    cluster.advance_time(ms(5_000));
    cluster.restart(1);
    cluster.advance_time(ms(5_000));
    assert!(cluster.status(1).serving);
    assert_eq!(cluster.version(1), cluster.version(5));
}

/// The member with the larger id opens the connection, but its configuration no longer has the
/// removed member's address.
#[test]
fn removed_member_sends_its_address_so_that_peers_can_connect_back() {
    let mut cluster = changeable(3);
    cluster.reconfigure(3, &members(&[2, 3]));
    cluster.advance_time(ms(1_000));
    cluster.isolate(1);
    for id in [2, 3] {
        cluster.crash(id);
        cluster.restart(id);
    }
    cluster.run_until("3 leads", |cluster| cluster.leader() == Some(3));
    cluster.heal();
    cluster.run_until("1 follows again", |cluster| cluster.follows(1, Some(3)));
}

#[test]
fn removed_leader_hands_over_without_an_election() {
    let mut cluster = changeable(3);
    cluster.propose(3, &["a"]);
    let rounds = [1, 2].map(|id| cluster.count(id, "looking for a leader"));
    cluster.reconfigure(3, &members(&[1, 2]));
    cluster.advance_time(ms(1_000));
    let leader = cluster.leader().expect("the designated one");
    assert_ne!(leader, 3);
    assert_eq!([1, 2].map(|id| cluster.count(id, "looking for a leader")), rounds, "no election");
    cluster.propose(leader, &["b"]);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.applied_items(1).len(), 3);
    assert!(cluster.follows(3, Some(leader)), "it follows, and has no vote");
}

#[test]
fn entries_after_a_handover_are_committed_by_the_next_leader() {
    let mut cluster = changeable(3);
    [1, 2].into_iter().for_each(|id| cluster.hold(id, 3, QUORUM));
    cluster.reconfigure(3, &members(&[1, 2]));
    cluster.propose(3, &["behind"]);
    cluster.heal();
    cluster.advance_time(ms(3_000));
    let leader = cluster.leader().expect("the designated one");
    assert_ne!(leader, 3);
    assert_eq!(cluster.applied_items(leader)[1..], ["behind"]);
}

#[test]
fn unreplicated_reconfiguration_is_lost_with_its_leader() {
    let mut cluster = changeable(3);
    [1, 2].into_iter().for_each(|id| cluster.hold(3, id, QUORUM));
    cluster.reconfigure(3, &members(&[2, 3]));
    cluster.crash(3);
    cluster.heal();
    let leader = cluster.elect();
    cluster.start_and_elect(&[3]);
    cluster.propose(leader, &["a"]);
    (1..=3).for_each(|id| assert_eq!(cluster.applied_items(id), ["a"], "member {id}"));
    (1..=3).for_each(|id| assert_eq!(cluster.version(id), cluster.version(leader), "member {id}"));
    assert_eq!(cluster.status(1).role, PeerState::Following, "still a voter");
}

#[test]
fn reconfiguration_that_a_quorum_has_is_completed() {
    let mut cluster = changeable(3);
    [1, 2].into_iter().for_each(|id| cluster.hold(id, 3, QUORUM));
    cluster.reconfigure(3, &members(&[1, 2]));
    cluster.crash(3);
    cluster.heal();
    cluster.advance_time(ms(5_000));
    let leader = cluster.leader().expect("one of the new configuration");
    for id in [1, 2] {
        assert_eq!(cluster.version(id), z(1, 1), "member {id}");
        assert_eq!(cluster.applied_items(id).len(), 1, "member {id}");
    }
    assert_eq!(leader, 2);
}

#[test]
fn reconfiguration_needs_both_quorums() {
    let mut cluster = changeable(3);
    for id in [4, 5] {
        cluster.join(id, &[1, 2, 3]);
    }
    [4, 5].into_iter().for_each(|id| cluster.hold_disk(id));
    cluster.reconfigure(3, &members(&[3, 4, 5]));
    cluster.propose(3, &["behind"]);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.status(3).committed, at(1, 0), "the old quorum is not enough");
    cluster.release_disk(4);
    assert_eq!(cluster.status(3).committed, at(1, 2));
    assert_eq!(cluster.version(3), z(1, 1));
}

#[test]
fn second_reconfiguration_is_rejected_while_the_first_is_pending() {
    let mut cluster = changeable(3);
    [1, 2].into_iter().for_each(|id| cluster.hold(id, 3, QUORUM));
    cluster.reconfigure(3, &members(&[2, 3]));
    let second = cluster.reconfigure(3, &members(&[1, 3]));
    cluster.heal();
    cluster.advance_time(ms(1_000));
    let refused = broadcast::UndeliveredOutcome::Rejected(broadcast::RejectionReason::OutOfOrder);
    assert_eq!(cluster.outcome(3, second), Some(refused));
    assert_eq!(cluster.version(3), z(1, 1));
}

#[test]
fn learner_with_a_later_configuration_is_rejected() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.setup.reconfig = true;
    cluster.play(1);
    cluster.start_and_elect(&[2, 3]);
    let link = cluster.call(1, 3, QUORUM);
    cluster.send(1, link, &follower_info(1, 0, z(9, 9)));
    assert!(!cluster.connected(1, link));
    assert_eq!(
        cluster.refusals(3),
        ["the learner's configuration 900000009 is newer than 100000000"]
    );
}

#[test]
fn an_observer_becomes_a_participant() {
    let mut cluster = Cluster::elected_with(2, 1, |setup| setup.reconfig = true);
    assert_eq!(cluster.status(3).role, PeerState::Observing);
    cluster.reconfigure(2, &members(&[1, 2, 3]));
    cluster.advance_time(ms(3_000));
    assert_eq!(cluster.leader(), Some(2));
    assert_eq!((cluster.status(3).role, cluster.status(3).serving), (PeerState::Following, true));
    cluster.crash(1);
    cluster.propose(2, &["a"]);
    assert_eq!(cluster.applied_items(3)[1..], ["a"], "2 and 3 are a quorum");
}

/// Participants 1 and 3 have logged a reconfiguration in which observer 2 replaces member 1. No
/// member knows that the reconfiguration is committed.
fn promoting_observer_2() -> Cluster {
    let mut cluster = Cluster::empty(&format!("{}{}", members(&[1, 3]), observer(2)));
    cluster.setup.reconfig = true;
    cluster.start_all();
    assert_eq!(cluster.elect(), 3);
    cluster.propose(3, &["a"]);
    cluster.hold(1, 3, QUORUM);
    cluster.reconfigure(3, &members(&[2, 3]));
    cluster
}

/// Members 1 and 3 restart, so member 2 is in a later election round than they are.
#[test]
fn observer_unaware_of_its_promotion_votes_when_needed() {
    let mut cluster = promoting_observer_2();
    [1, 3].into_iter().for_each(|id| cluster.crash(id));
    cluster.advance_time(ms(1_000));
    let rounds = cluster.marks(2).round;
    cluster.heal();
    [1, 3].into_iter().for_each(|id| cluster.restart(id));
    assert!([1, 3].iter().all(|id| cluster.knows_next(*id) && cluster.marks(*id).round < rounds));
    let leader = cluster.elect();
    assert_eq!((leader, cluster.epochs(3)), (3, (2, 2)), "it is in both, and leads once");
    (1..=3).for_each(|id| assert_eq!(cluster.version(id), z(1, 2), "member {id}"));
    cluster.crash(1);
    cluster.propose(3, &["b"]);
    assert_eq!(cluster.applied_items(2)[2..], ["b"], "2 and 3 are a quorum");
}

/// Leader 3 has logged a reconfiguration that promotes an observer. That observer voted for member
/// 3, but does not know about the reconfiguration.
fn led_by_3_with_an_observer() -> (Cluster, LinkId) {
    let mut cluster = promoting_observer_2();
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.heal();
    cluster.play(2);
    cluster.restart(3);
    cluster.run_until_idle();
    cluster.support(2, 3);
    cluster.restart(1);
    let link = cluster.open(2, 1);
    cluster.vote(2, link, ServerState::Looking, (3, 1, z(1, 2), 1));
    cluster.run_until("it leads", |cluster| cluster.status(3).role == PeerState::Leading);
    let link = cluster.learner(2, 3, PacketKind::ObserverInfo);
    (cluster, link)
}

#[test]
fn lagging_observer_is_sent_a_snapshot_before_it_counts() {
    let (mut cluster, link) = led_by_3_with_an_observer();
    cluster.promise(2, link, 1, z(1, 1));
    let snap = Some(SyncMethod::Snap);
    assert_eq!(cluster.method(3, 2), snap, "one of the reference logs a difference later");
    assert_eq!(cluster.leaders(), [0; 0], "1 alone is no quorum of the next configuration");
    cluster.ack(2, link, z(2, 0));
    assert_eq!(cluster.leaders(), [3]);
}

#[test]
fn an_observer_that_has_everything_is_sent_nothing_and_counts() {
    let (mut cluster, link) = led_by_3_with_an_observer();
    cluster.promise(2, link, 1, z(1, 2));
    let heard: Vec<PacketKind> = cluster.received(2, link).iter().map(|(kind, _)| *kind).collect();
    assert_eq!(heard, [PacketKind::LeaderInfo, PacketKind::Diff, PacketKind::NewLeader]);
    cluster.ack(2, link, z(2, 0));
    assert_eq!(cluster.leaders(), [3]);
    cluster.hang_up(2, link);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.leaders(), [3], "it comes again as what it is");
    cluster.advance_time(ms(20_000));
    assert_eq!(cluster.leaders(), [0; 0], "or it does not");
}

/// All voters have logged the removal of member 3, but none knows that the removal is committed.
/// Then member 3 is elected again.
#[test]
fn a_leader_that_completes_its_own_removal_hands_over() {
    let mut cluster = Cluster::empty(&format!("{}{}", members(&[1, 2, 3]), observer(4)));
    cluster.setup.reconfig = true;
    cluster.start_all();
    assert_eq!(cluster.elect(), 3);
    [1, 2].into_iter().for_each(|id| cluster.hold(id, 3, QUORUM));
    cluster.reconfigure(3, &format!("{}{}", members(&[1, 2]), observer(4)));
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.heal();
    cluster.restart(3);
    [1, 2].into_iter().for_each(|id| cluster.restart(id));
    cluster.run_until("one of the others leads", |cluster| matches!(cluster.leader(), Some(1 | 2)));
    assert_eq!(cluster.count(3, "leading: a quorum"), 1, "it was the best one");
    let reason = "stopped leading epoch=0x2 reason=\"the completed reconfiguration makes";
    assert_eq!(cluster.count(3, reason), 1, "it steps down before its followers leave");
    let leader = cluster.elect();
    assert!(leader != 3 && cluster.follows(4, Some(leader)), "who observes finds it");
    cluster.propose(leader, &["a"]);
    (1..=4).for_each(|id| assert_eq!(cluster.applied_items(id)[1..], ["a"], "member {id}"));
}

fn observer(id: u64) -> String {
    format!("server.{id}=m{id}:2888:3888:observer\n")
}

#[test]
fn member_that_joins_early_activates_a_reconfiguration_only_on_commit() {
    let mut cluster = changeable(3);
    cluster.propose(3, &["a"]);
    [1, 2].into_iter().for_each(|id| cluster.hold_disk(id));
    cluster.reconfigure(3, &members(&[2, 3, 4]));
    cluster.join(4, &[1, 2, 3]);
    assert!(cluster.status(4).serving);
    assert_eq!(cluster.version(4), z(1, 0), "3 and 4 are no quorum of the old one");
    [1, 2].into_iter().for_each(|id| cluster.release_disk(id));
    (1..=4).for_each(|id| assert_eq!(cluster.version(id), z(1, 2), "member {id}"));
}

#[test]
fn configuration_without_its_log_entry_is_discarded() {
    let mut cluster = changeable(3);
    cluster.propose(3, &["a"]);
    cluster.crash(2);
    cluster.hold_disk(1);
    cluster.reconfigure(3, &members(&[1, 2]));
    // Member 2 learns of the configuration from NEWLEADER, and its disk stores nothing after that.
    cluster.hold_disk(2);
    cluster.restart(2);
    cluster.advance_time(ms(1_000));
    while !cluster.knows_next(2) {
        cluster.sync_disk(2, 1);
    }
    [1, 2, 3].into_iter().for_each(|id| cluster.crash(id));
    [1, 2].into_iter().for_each(|id| cluster.restart(id));
    let leader = cluster.elect();
    assert_eq!(leader, 2, "it is one of both configurations");
    cluster.restart(3);
    cluster.run_until_stable();
    cluster.propose(leader, &["b"]);
    (1..=3).for_each(|id| assert_eq!(cluster.version(id), z(1, 0), "member {id}"));
    (1..=3).for_each(|id| assert_eq!(cluster.applied_items(id), ["a", "b"], "member {id}"));
}

#[test]
fn new_voters_that_alone_have_the_entry_do_not_block_their_leader() {
    let mut cluster = changeable(2);
    cluster.propose(2, &["a"]);
    [3, 4].into_iter().for_each(|id| cluster.join(id, &[1, 2]));
    [1, 2].into_iter().for_each(|id| cluster.hold_disk(id));
    cluster.reconfigure(2, &members(&[2, 3, 4]));
    cluster.advance_time(ms(100));
    while !cluster.knows_next(2) {
        cluster.sync_disk(2, 1);
    }
    [1, 2].into_iter().for_each(|id| cluster.crash(id));
    assert_eq!(cluster.on_disk(2), ["a"]);
    let leader = cluster.start_and_elect(&[1, 2]);
    cluster.propose(leader, &["b"]);
    cluster.run_until_stable();
    (1..=3).for_each(|id| assert_eq!(cluster.version(id), z(1, 0), "member {id}"));
    (1..=3).for_each(|id| assert_eq!(cluster.applied_items(id), ["a", "b"], "member {id}"));
}

#[test]
fn added_member_opens_its_election_port() {
    let mut cluster = changeable(3);
    cluster.join(4, &[1, 2, 3]);
    cluster.crash(4);
    cluster.restart(4);
    cluster.advance_time(ms(2_000));
    assert!(!cluster.listens(4, ELECTION), "a non-member does not listen for elections");
    cluster.reconfigure(3, &members(&[1, 2, 3, 4]));
    cluster.advance_time(ms(1_000));
    assert!(cluster.listens(4, ELECTION), "it listens before an election starts");
    cluster.crash(3);
    assert_eq!(cluster.elect(), 4, "it calls those with smaller ids");
    cluster.crash(1);
    cluster.restart(1);
    cluster.run_until_stable();
    assert!(cluster.follows(1, Some(4)), "and is called by them");
}

/// One member missed a reconfiguration. A second member was removed by that reconfiguration, and
/// restarts with a configuration file of version 0. The two are a quorum of the old configuration,
/// but lack the entries committed after the reconfiguration. Found by seed 530 of the whole-member
/// simulation.
#[test]
fn removed_member_ignores_an_outdated_configuration() {
    let mut cluster = changeable(3);
    cluster.join(4, &[1, 2, 3]);
    cluster.crash(1);
    cluster.reconfigure(3, &members(&[3, 4]));
    cluster.advance_time(ms(1_000));
    let shown = cluster.version(2);
    assert_eq!(shown, cluster.version(3));
    cluster.crash(2);
    let leader = cluster.elect_among(&[3, 4]);
    cluster.propose(leader, &["decided"]);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.applied_items(3)[1..], ["decided"]);
    cluster.crash(3);
    cluster.crash(4);
    cluster.restart(1);
    let text = format!("server.2=m2:2888:3888:observer\n{}", members(&[3, 4]));
    cluster.restart_with_file(2, &text, shown);
    cluster.advance_time(ms(60_000));
    assert_eq!(cluster.leader(), None, "they are no quorum of what is in force");
    // It is not enough to check that there is no leader. An election under the old configuration
    // would also end without one, because the winner activates the newer configuration from its
    // log. So check that no such election took place.
    assert_eq!(cluster.version(2), 0, "member 2 keeps the configuration from its file");
    assert!(cluster.version(1) < shown, "member 1 was not synchronized");
    cluster.restart(3);
    cluster.restart(4);
    cluster.elect_among(&[3, 4]);
    assert_eq!(cluster.applied_items(3)[1..], ["decided"]);
}

#[test]
fn member_demoted_while_down_rejoins_as_an_observer() {
    let mut cluster = changeable(3);
    cluster.crash(1);
    cluster.reconfigure(3, &format!("server.1=m1:2888:3888:observer\n{}", members(&[2, 3])));
    cluster.hold_disk(2);
    cluster.propose(3, &["a"]);
    cluster.restart(1);
    cluster.advance_time(ms(1_000));
    cluster.release_disk(2);
    cluster.advance_time(ms(1_000));
    assert_eq!((cluster.status(1).role, cluster.status(1).serving), (PeerState::Observing, true));
    assert_eq!(cluster.applied_items(1)[1..], ["a"]);
}

/// The two observers are a quorum of the next configuration, so discovery cannot do without them.
#[test]
fn observers_unaware_of_their_promotion_count_in_discovery() {
    let mut cluster = Cluster::elected_with(2, 2, |setup| setup.reconfig = true);
    cluster.hold(1, 2, QUORUM);
    cluster.reconfigure(2, &members(&[2, 3, 4]));
    [1, 2].into_iter().for_each(|id| cluster.crash(id));
    cluster.heal();
    cluster.start_and_elect(&[1, 2]);
    assert_eq!(cluster.count(2, "leading: a quorum has this member's history epoch=0x2"), 1);
    (1..=4).for_each(|id| assert_eq!(cluster.version(id), z(1, 1), "member {id}"));
}
