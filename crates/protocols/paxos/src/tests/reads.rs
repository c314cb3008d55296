//! Reads that must see earlier chosen or proposed values.

use super::harness::{Cluster, ClusterHarness, Setup, ms};
use super::{alone, ballot, preparing, successor_of_1, value};
use crate::message::Message;
use crate::run::VoteRun;
use base::{NodeId, Zxid};
use broadcast::{Input, ReadLevel, RejectionReason, UndeliveredOutcome};
use replication::ReadIndexMessage;
use sim_kit::cluster::scenarios::{self, leaders};

#[test]
fn reads_at_the_leader_a_follower_and_a_learner_see_what_was_chosen() {
    scenarios::reads_at_all_members::<Setup>();
}

#[test]
fn scenario_33_a_new_leader_reads_after_its_inherited_values() {
    let (mut cluster, own) = preparing();
    let first = ballot(3, 3);
    let run = VoteRun::from_values(first, 1, vec![super::no_op(first), value(first, 1, "a")]);
    cluster.reply_as(2, 1, &Message::Report { ballot: own, run });
    cluster.reply_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    let read = cluster.read(1, ReadLevel::Linearizable);
    cluster.reply_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    cluster.advance_time(ms(150));
    (1..4).for_each(|round| cluster.reply_as(2, 1, &Message::Led { ballot: own, round }));
    assert_eq!(cluster.read_position(1, read), None, "whatever rounds are answered");
    (2..=3).for_each(|upto| cluster.reply_as(2, 1, &Message::Accepted { ballot: own, upto }));
    cluster.advance_time(ms(150));
    cluster.reply_as(2, 1, &Message::Led { ballot: own, round: 9 });
    assert_eq!(cluster.read_position(1, read), Some(1));
}

#[test]
fn scenario_34_a_partitioned_or_paused_leader_answers_no_read() {
    for is_paused in [false, true] {
        let mut cluster = Cluster::led_by_1(3);
        if is_paused {
            cluster.pause(1)
        } else {
            cluster.isolate(1)
        }
        let early = cluster.read(1, ReadLevel::Linearizable);
        let leader = successor_of_1(&mut cluster);
        cluster.propose(leader, &["b"]);
        let late = cluster.request_read(1, ReadLevel::Linearizable);
        assert_eq!((cluster.read_position(1, early), cluster.read_position(1, late)), (None, None));
        cluster.resume(1);
        cluster.advance_time(ms(3_000));
        assert_eq!(cluster.read_position(1, late), None);
    }
}

#[test]
fn scenario_35_a_lease_answers_without_a_round_until_it_is_over() {
    leaders::lease_answers_until_it_expires::<Setup>();
}

#[test]
#[should_panic(expected = "a read at 0x1, decided was 0x2")]
fn scenario_35_clock_drift_beyond_the_bound_is_detected_as_a_stale_lease_read() {
    leaders::read_with_a_stopped_clock::<Setup>();
}

#[test]
fn scenario_36_a_voter_honours_the_lease_across_a_restart() {
    let mut cluster = leaders::led_by_1_with_leases::<Setup>();
    cluster.isolate(1);
    [2, 3].into_iter().for_each(|id| cluster.restart(id));
    cluster.advance_time(ms(700));
    assert_eq!(cluster.status(2).promised, cluster.status(1).promised, "no member leads meanwhile");
    let read = cluster.read(1, ReadLevel::Linearizable);
    assert_eq!(cluster.read_position(1, read), Some(1));
    cluster
        .run_until("then another one leads", |cluster| cluster.primary().is_some_and(|id| id != 1));
}

#[test]
fn a_leader_that_sent_a_hand_over_has_no_lease() {
    let mut cluster = leaders::led_by_1_with_leases::<Setup>();
    cluster.pause(3);
    cluster.feed_input(1, Input::TransferRequested { to: NodeId(3) });
    cluster.run_until_idle();
    // The `HandOver` has been sent, and member 3 may act on it at any time.
    let read = cluster.read(1, ReadLevel::Linearizable);
    cluster.net.block(2, 1);
    assert_eq!(cluster.read_position(1, read), Some(1), "2 has answered a round");
    let read = cluster.read(1, ReadLevel::Linearizable);
    assert_eq!(cluster.read_position(1, read), None);
}

#[test]
fn a_member_without_a_leader_refuses_reads() {
    let mut cluster = Cluster::led_by_1(3);
    [1, 2].into_iter().for_each(|id| cluster.crash(id));
    cluster.run_until_idle();
    let read = cluster.read(3, ReadLevel::Linearizable);
    let refused = Some(Some(UndeliveredOutcome::Rejected(RejectionReason::NotPrimary)));
    assert_eq!((cluster.read_position(3, read), cluster.refused_read(3, read)), (None, refused));
}

#[test]
fn a_proposed_read_waits_for_what_was_proposed_before_it() {
    scenarios::read_waits_for_proposals::<Setup>();
}

#[test]
fn a_late_read_response_of_an_earlier_leader_is_ignored() {
    let mut cluster = alone();
    let follow = |cluster: &mut Cluster, round, id| {
        let (link, leader) = (cluster.dial_as(id, 1), ballot(round, id));
        let last = cluster.status(1).chosen;
        let run = VoteRun::from_values(leader, last + 1, vec![super::no_op(leader)]);
        cluster.send_as_fake_peer(id, link, &Message::Accept { chosen: last + 1, run });
        link
    };
    let old = follow(&mut cluster, 3, 2);
    let first = cluster.read(1, ReadLevel::Linearizable);
    let new = follow(&mut cluster, 4, 3);
    let second = cluster.read(1, ReadLevel::Linearizable);
    let answer = |number| Message::Read(ReadIndexMessage::Response { number, at: Some(Zxid(0)) });
    (1..=2).for_each(|number| cluster.send_as_fake_peer(2, old, &answer(number)));
    cluster.send_as_fake_peer(3, new, &answer(1));
    assert_eq!((cluster.read_position(1, first), cluster.read_position(1, second)), (None, None));
    cluster.send_as_fake_peer(3, new, &answer(2));
    assert_eq!(
        (cluster.read_position(1, first), cluster.read_position(1, second)),
        (None, Some(0))
    );
}

#[test]
fn a_follower_that_cannot_send_stops_serving() {
    scenarios::follower_that_cannot_send_stops_serving::<Setup>();
}
