//! Reads that must see earlier commits or proposals.

use super::harness::{Cluster, ClusterHarness, Setup, ms, text_item};
use super::{append, elected_in, follower, noop, successor_of_1};
use crate::frames::Message;
use crate::{LeaseConfig, Role};
use base::{Machine, NodeId, Zxid};
use broadcast::{Input, Output, ReadLevel, RejectionReason, RequestTag, UndeliveredOutcome};
use replication::ReadIndexMessage;
use sim_kit::cluster::scenarios::{self, leaders};

#[test]
fn scenarios_73_74_reads_at_the_leader_a_follower_and_a_learner() {
    scenarios::reads_at_all_members::<Setup>();
}

#[test]
fn a_read_takes_a_round_that_a_quorum_answers_and_many_share_it() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    [2, 3].into_iter().for_each(|id| cluster.net.block(id, 1));
    let reads: Vec<_> = (0..50).map(|_| cluster.read(1, ReadLevel::Linearizable)).collect();
    assert!(reads.iter().all(|read| cluster.read_position(1, *read).is_none()));
    let waiting = cluster.net.in_flight_count(1);
    assert!(waiting <= 4, "fifty reads are one round: {waiting} pieces");
    cluster.heal();
    assert!(reads.iter().all(|read| cluster.read_position(1, *read) == Some(1)));
}

#[test]
fn scenario_82_a_leader_that_is_cut_off_answers_no_safe_read() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.isolate(1);
    let read = cluster.read(1, ReadLevel::Linearizable);
    let leader = successor_of_1(&mut cluster);
    cluster.propose(leader, &["b"]);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.read_position(1, read), None);
}

/// A paused leader does not know that it was replaced, so it must confirm its leadership with a
/// heartbeat round before it answers a read.
#[test]
fn a_paused_leader_serves_no_stale_read() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.pause(1);
    let leader = successor_of_1(&mut cluster);
    cluster.propose(leader, &["b"]);
    let read = cluster.request_read(1, ReadLevel::Linearizable);
    assert_eq!(cluster.read_position(1, read), None, "before the read reaches other members");
    cluster.resume(1);
    cluster.advance_time(ms(3_000));
    assert_eq!(cluster.read_position(1, read), None);
}

#[test]
fn scenario_75_a_new_leader_waits_for_an_entry_of_its_own_term() {
    let mut cluster = elected_in(5);
    assert_eq!(cluster.status(1).role, Role::Leader);
    let read = cluster.read(1, ReadLevel::Linearizable);
    cluster.advance_time(ms(150));
    for round in 1..4 {
        cluster.reply_as(2, 1, &Message::HeartbeatResponse { term: 5, round });
    }
    assert_eq!(cluster.read_position(1, read), None, "whatever rounds are answered");
    cluster.reply_as(2, 1, &Message::AppendResponse { term: 5, index: 1, hint: None });
    cluster.advance_time(ms(150));
    cluster.reply_as(2, 1, &Message::HeartbeatResponse { term: 5, round: 9 });
    assert_eq!(cluster.read_position(1, read), Some(0));
}

#[test]
fn a_round_that_began_before_the_read_does_not_confirm_it() {
    let mut cluster = Cluster::led_by_1(3);
    [2, 3].into_iter().for_each(|id| cluster.net.block(id, 1));
    let first = cluster.read(1, ReadLevel::Linearizable);
    let second = cluster.read(1, ReadLevel::Linearizable);
    // The responses in flight confirm only the first round; no later message reaches the followers.
    [2, 3].into_iter().for_each(|id| cluster.net.block(1, id));
    cluster.net.unblock(2, 1);
    cluster.net.unblock(3, 1);
    cluster.run_until_idle();
    assert_eq!(cluster.read_position(1, first), Some(0));
    assert_eq!(cluster.read_position(1, second), None);
}

#[test]
fn scenario_76_a_lease_answers_without_a_round_until_it_is_over() {
    leaders::lease_answers_until_it_expires::<Setup>();
}

#[test]
#[should_panic(expected = "a read at 0x1, decided was 0x2")]
fn scenario_83_clock_drift_beyond_the_bound_is_detected_as_a_stale_lease_read() {
    leaders::read_with_a_stopped_clock::<Setup>();
}

#[test]
fn scenario_77_every_read_is_answered_even_with_the_same_context() {
    let mut cluster = Cluster::with_voters(1);
    cluster.wait_for_agreed_primary();
    let mut out = Vec::new();
    for _ in 0..2 {
        let (tag, level) = (RequestTag(7), ReadLevel::Linearizable);
        let engine = &mut cluster.members.get_mut(&1).expect("it runs").engine;
        engine.handle(cluster.now, Input::ReadRequested { context: tag, level }, &mut out);
    }
    let answer = Output::ReadReady { context: RequestTag(7), at_least: Zxid(0) };
    assert_eq!(out, [answer.clone(), answer]);
}

#[test]
fn scenario_79_reads_sent_to_a_lost_leader_are_dropped() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 1, vec![noop(1, 0)]));
    let first = cluster.read(1, ReadLevel::Linearizable);
    let request =
        Message::Read(ReadIndexMessage::Request { number: 1, level: ReadLevel::Linearizable });
    assert!(cluster.take_received(2, link).is_some_and(|heard| heard.contains(&request)));
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &append(2, (1, 1), 2, vec![noop(2, 0)]));
    let second = cluster.read(1, ReadLevel::Linearizable);
    let answer = |number| Message::Read(ReadIndexMessage::Response { number, at: Some(Zxid(0)) });
    cluster.send_as_fake_peer(2, link, &answer(1));
    assert_eq!((cluster.read_position(1, first), cluster.read_position(1, second)), (None, None));
    cluster.send_as_fake_peer(2, link, &answer(2));
    assert_eq!(
        (cluster.read_position(1, first), cluster.read_position(1, second)),
        (None, Some(0))
    );
    // Another member leads, and the previous leader's response arrives late.
    let other = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, other, &append(3, (2, 2), 3, vec![noop(3, 0)]));
    let third = cluster.read(1, ReadLevel::Linearizable);
    cluster.send_as_fake_peer(2, link, &answer(3));
    cluster.send_as_fake_peer(
        2,
        link,
        &Message::Answer { term: 2, after: 1, message: text_item("late") },
    );
    assert_eq!((cluster.read_position(1, third), cluster.members[&1].messages.len()), (None, 0));
    cluster.send_as_fake_peer(3, other, &answer(3));
    assert_eq!(cluster.read_position(1, third), Some(0));
}

#[test]
fn scenario_80_a_read_is_answered_by_the_quorum_that_is_left() {
    let mut cluster = elected_in(2);
    let accept = |cluster: &mut Cluster, index| {
        cluster.reply_as(2, 1, &Message::AppendResponse { term: 2, index, hint: None });
    };
    accept(&mut cluster, 1);
    cluster.propose(1, &["members 1 "]);
    let read = cluster.read(1, ReadLevel::Linearizable);
    assert_eq!(cluster.read_position(1, read), None, "no follower has acknowledged its round");
    accept(&mut cluster, 2);
    assert_eq!(cluster.read_position(1, read), Some(0), "it is alone");
}

#[test]
fn a_leader_that_sent_timeout_now_has_no_lease_in_that_term() {
    let mut cluster =
        Cluster::led_by_1_with(3, |setup| setup.lease = Some(LeaseConfig { drift_percent: 10 }));
    cluster.propose(1, &["a"]);
    cluster.pause(3);
    cluster.feed_input(1, Input::TransferRequested { to: NodeId(3) });
    cluster.advance_time(ms(2_500));
    assert_eq!(cluster.primary(), Some(1), "the transfer failed");
    cluster.block_between(1, 2);
    cluster.net.block(3, 1);
    cluster.resume(3);
    cluster.run_until_idle();
    assert_eq!(cluster.status(3).role, Role::Leader, "the transfer message arrives now");
    cluster.propose(3, &["b"]);
    let read = cluster.read(1, ReadLevel::Linearizable);
    assert_eq!(cluster.read_position(1, read), None, "b is decided");
}

#[test]
fn a_voter_honours_the_lease_across_a_restart() {
    let mut cluster =
        Cluster::led_by_1_with(3, |setup| setup.lease = Some(LeaseConfig { drift_percent: 10 }));
    cluster.advance_time(ms(200));
    cluster.isolate(1);
    [2, 3].into_iter().for_each(|id| cluster.restart(id));
    cluster.advance_time(ms(700));
    assert!(cluster.status(2).term == cluster.status(1).term, "no leader is elected meanwhile");
    let read = cluster.read(1, ReadLevel::Linearizable);
    assert_eq!(cluster.read_position(1, read), Some(0));
}

#[test]
fn scenario_78_a_member_without_a_leader_refuses_reads() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.crash(1);
    cluster.run_until_idle();
    let read = cluster.read(2, ReadLevel::Linearizable);
    let refused = Some(Some(UndeliveredOutcome::Rejected(RejectionReason::NotPrimary)));
    assert_eq!(cluster.read_position(2, read), None);
    assert_eq!(cluster.refused_read(2, read), refused);
}

#[test]
fn a_proposed_read_waits_for_what_was_proposed_before_it() {
    scenarios::read_waits_for_proposals::<Setup>();
}

#[test]
fn a_sync_is_a_barrier_a_leader_that_is_cut_off_answers_none() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    let read = cluster.read(1, ReadLevel::Proposed);
    cluster.advance_time(ms(150));
    assert_eq!(cluster.read_position(1, read), Some(1));
    cluster.isolate(1);
    let read = cluster.read(1, ReadLevel::Proposed);
    cluster.advance_time(ms(500));
    assert_eq!(
        cluster.read_position(1, read),
        None,
        "nothing is in flight, and another member may lead by now"
    );
    cluster.heal();
    cluster.advance_time(ms(3_000));
    let (leader, read) = (cluster.wait_for_primary(), cluster.read(1, ReadLevel::Proposed));
    cluster.propose(leader, &["b"]);
    cluster.advance_time(ms(500));
    assert!(cluster.read_position(1, read).is_some_and(|at| at >= 1));
}

#[test]
fn a_follower_that_cannot_send_stops_serving() {
    scenarios::follower_that_cannot_send_stops_serving::<Setup>();
}
