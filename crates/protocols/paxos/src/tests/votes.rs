//! Acceptors and followers, message by message: the test plays all others.

use super::harness::{Cluster, ClusterHarness, ms};
use super::{accept, alone, assert_reported, ballot, elected, hand_over, lead, no_op, value};
use crate::message::Message;
use crate::status::Role;
use base::NodeId;
use broadcast::LinkId;

fn prepare(round: u64, node: u64) -> Message {
    Message::Prepare { ballot: ballot(round, node), founds: false, wanted: true }
}

/// The responses of member 1, without keepalives.
fn answers(cluster: &mut Cluster, id: u64, link: LinkId) -> Vec<Message> {
    let mut heard = cluster.take_received(id, link).expect("the connection exists");
    heard.retain(|message| !matches!(message, Message::Led { .. } | Message::Follow { .. }));
    heard
}

#[test]
fn scenarios_3_5_a_promise_is_sent_when_it_is_durable_and_survives_a_crash() {
    let mut cluster = alone();
    let link = cluster.dial_as(2, 1);
    cluster.suspend_syncs(1);
    cluster.send_as_fake_peer(2, link, &prepare(5, 2));
    assert_eq!(answers(&mut cluster, 2, link), []);
    cluster.sync_disk(1, 1); // persists the ballot's round, but not its proposer
    cluster.run_until_idle();
    assert_eq!(answers(&mut cluster, 2, link), []);
    cluster.resume_syncs(1);
    let promise = |round, node| Message::Promise { ballot: ballot(round, node), chosen: 0 };
    assert_eq!(answers(&mut cluster, 2, link), [promise(5, 2)]);
    cluster.send_as_fake_peer(2, link, &prepare(5, 2));
    assert_eq!(answers(&mut cluster, 2, link), [promise(5, 2)], "it is repeated");
    cluster.restart(1);
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &prepare(4, 2));
    let nack = Message::Nack { ballot: ballot(4, 2), promised: ballot(5, 2) };
    assert_eq!(answers(&mut cluster, 2, link), [nack]);
    let other = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, other, &prepare(5, 3));
    assert_eq!(answers(&mut cluster, 3, other), [promise(5, 3)], "it is higher than 5.2");
}

#[test]
fn scenarios_4_7_a_vote_is_sent_when_it_is_durable_and_only_in_the_promised_ballot() {
    let mut cluster = alone();
    let (link, first) = (cluster.dial_as(2, 1), ballot(3, 2));
    cluster.suspend_syncs(1);
    cluster.send_as_fake_peer(2, link, &accept(0, first, 1, vec![no_op(first)]));
    assert_eq!(answers(&mut cluster, 2, link), []);
    cluster.resume_syncs(1);
    assert_eq!(answers(&mut cluster, 2, link), [Message::Accepted { ballot: first, upto: 1 }]);
    let other = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, other, &prepare(4, 3));
    cluster.send_as_fake_peer(2, link, &accept(0, first, 2, vec![value(first, 1, "a")]));
    let nack = Message::Nack { ballot: first, promised: ballot(4, 3) };
    assert_eq!(answers(&mut cluster, 2, link), [nack]);
    assert_eq!(cluster.status(1).last_slot, 1);
}

/// The reconfiguration makes member 1 the only member. Member 1 must still know that after a crash.
#[test]
fn a_vote_after_a_reconfiguration_is_sent_once_that_is_durable() {
    let mut cluster = alone();
    let (link, leader) = (cluster.dial_as(2, 1), ballot(3, 2));
    cluster.send_as_fake_peer(2, link, &lead(leader, 0));
    cluster.suspend_syncs(1);
    let change = value(leader, 1, "members 1 ");
    cluster.send_as_fake_peer(
        2,
        link,
        &accept(2, leader, 1, vec![no_op(leader), change, no_op(leader)]),
    );
    cluster.sync_disk(1, 1); // persists only the votes
    cluster.run_until_idle();
    assert_eq!(answers(&mut cluster, 2, link), []);
    cluster.resume_syncs(1);
    assert_eq!(answers(&mut cluster, 2, link), [Message::Accepted { ballot: leader, upto: 3 }]);
    cluster.restart(1);
    cluster.run_until("it leads", |cluster| cluster.status(1).role == Role::Leader);
}

#[test]
fn scenario_30_reports_are_split_by_size_and_by_ballot() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.limits.append_size_max = 1;
    [2, 3].into_iter().for_each(|id| cluster.make_fake_peer(id));
    cluster.start(1);
    let (link, first) = (cluster.dial_as(2, 1), ballot(3, 2));
    let values = vec![no_op(first), value(first, 1, "a"), value(first, 2, "b")];
    cluster.send_as_fake_peer(2, link, &accept(0, first, 1, values));
    for (round, id) in [(4, 3), (5, 2), (6, 3)] {
        let link = cluster.dial_as(id, 1);
        cluster.send_as_fake_peer(id, link, &prepare(round, id));
        let heard = answers(&mut cluster, id, link);
        let is_report = |message: &&Message| matches!(message, Message::Report { .. });
        assert_eq!(heard.iter().filter(is_report).count(), 3, "{heard:?}");
        let promise = Message::Promise { ballot: ballot(round, id), chosen: 0 };
        assert_eq!(heard.last(), Some(&promise), "the promise follows the reports");
    }
}

#[test]
fn scenario_30_a_proposer_that_was_outbid_does_not_count_late_promises() {
    let mut cluster = alone();
    hand_over(&mut cluster, ballot(4, 2));
    let link = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, link, &prepare(6, 3));
    cluster.reply_as(2, 1, &Message::Promise { ballot: ballot(5, 1), chosen: 0 });
    assert_eq!(cluster.status(1).role, Role::Follower);
    hand_over(&mut cluster, ballot(7, 2));
    cluster.reply_as(2, 1, &Message::Promise { ballot: ballot(5, 1), chosen: 0 });
    assert_eq!(cluster.status(1).role, Role::Proposer, "that was for an earlier ballot");
}

#[test]
fn scenarios_21_64_an_older_vote_is_not_trusted_when_its_slot_is_chosen() {
    let mut cluster = alone();
    let (link, first) = (cluster.dial_as(2, 1), ballot(3, 2));
    let values = vec![no_op(first), value(first, 1, "a"), value(first, 2, "b")];
    cluster.send_as_fake_peer(2, link, &accept(0, first, 1, values));
    let (link, second) = (cluster.dial_as(3, 1), ballot(4, 3));
    cluster.send_as_fake_peer(3, link, &Message::Chosen { ballot: second, chosen: 2 });
    assert_eq!(cluster.status(1).chosen, 0, "its votes are another leader's");
    let values = vec![no_op(second), value(second, 1, "c")];
    cluster.send_as_fake_peer(3, link, &accept(3, second, 1, values));
    assert_eq!((cluster.status(1).chosen, cluster.applied_items(1)), (2, vec!["c".to_owned()]));
    cluster.send_as_fake_peer(3, link, &accept(3, second, 3, vec![no_op(second)]));
    assert_eq!((cluster.status(1).chosen, cluster.applied_items(1)), (3, vec!["c".to_owned()]));
}

#[test]
fn scenarios_19_62_a_gap_closes_the_connection_and_later_values_are_dropped() {
    let mut cluster = alone();
    let (link, leader) = (cluster.dial_as(2, 1), ballot(3, 2));
    cluster.send_as_fake_peer(2, link, &accept(0, leader, 2, vec![no_op(leader)]));
    assert_eq!(cluster.take_received(2, link), None);
    assert_eq!(cluster.status(1).last_slot, 0);
    assert_reported(&mut cluster, "slots 2 to 2 do not follow slot 0");
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &accept(9, leader, 1, vec![no_op(leader)]));
    assert_eq!(cluster.status(1).chosen, 1, "as far as it knows the values");
    let follows = Message::Follow { ballot: leader, upto: 0, votes: true };
    assert!(cluster.take_received(2, link).is_some_and(|heard| heard.contains(&follows)));
}

#[test]
fn scenario_65_a_follower_that_connects_again_keeps_what_it_has_of_the_same_ballot() {
    let mut cluster = alone();
    let (link, leader) = (cluster.dial_as(2, 1), ballot(3, 2));
    cluster.send_as_fake_peer(
        2,
        link,
        &accept(1, leader, 1, vec![no_op(leader), value(leader, 1, "a")]),
    );
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &lead(leader, 1));
    let follows = Message::Follow { ballot: leader, upto: 2, votes: true };
    assert!(cluster.take_received(2, link).is_some_and(|heard| heard.contains(&follows)));
}

#[test]
fn scenario_66_forwarded_requests_wait_until_there_is_a_primary() {
    let (mut cluster, own) = elected();
    let message = |ballot, text| Message::Forward { ballot, message: super::text_item(text) };
    cluster.reply_as(2, 1, &message(own, "early"));
    assert!(cluster.members[&1].messages.is_empty(), "no service may propose yet");
    cluster.reply_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    cluster.reply_as(2, 1, &Message::Accepted { ballot: own, upto: 1 });
    assert_eq!(cluster.members[&1].messages, ["early"]);
    cluster.reply_as(2, 1, &message(ballot(4, 1), "late"));
    cluster.reply_as(2, 1, &message(own, "in time"));
    assert_eq!(cluster.members[&1].messages, ["early", "in time"]);
}

#[test]
fn scenario_63_messages_lost_with_a_connection_are_requested_again() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.crash(1);
    for _ in 0..4 {
        // All messages in flight between members 2 and 3 are lost: Prepare, Report and Promise.
        cluster.run_until("one prepares", |cluster| {
            (2..=3).any(|id| cluster.status(id).role != Role::Follower)
        });
        cluster.heal_and_reset_links();
    }
    cluster.wait_for_agreed_primary();
}

#[test]
fn an_empty_outsider_gets_no_promise() {
    let mut cluster = alone();
    let link = cluster.dial_as(9, 1);
    let ask = |founds| Message::Prepare { ballot: ballot(3, 9), founds, wanted: false };
    cluster.send_as_fake_peer(9, link, &ask(true));
    assert_eq!(answers(&mut cluster, 9, link), []);
    cluster.send_as_fake_peer(9, link, &ask(false));
    let promise = Message::Promise { ballot: ballot(3, 9), chosen: 0 };
    assert_eq!(answers(&mut cluster, 9, link), [promise], "it was perhaps added");
}

#[test]
fn a_follower_with_a_live_leader_promises_only_on_a_hand_over() {
    let mut cluster = alone();
    let (link, other, leader) = (cluster.dial_as(2, 1), cluster.dial_as(3, 1), ballot(3, 2));
    cluster.send_as_fake_peer(
        2,
        link,
        &Message::Lead { ballot: leader, chosen: 0, round: 1, beat: true },
    );
    let ask = |wanted| Message::Prepare { ballot: ballot(4, 3), founds: false, wanted };
    cluster.send_as_fake_peer(3, other, &ask(false));
    let nack = Message::Nack { ballot: ballot(4, 3), promised: leader };
    assert_eq!(answers(&mut cluster, 3, other), [nack]);
    cluster.send_as_fake_peer(3, other, &ask(true));
    assert_eq!(cluster.status(1).promised, ballot(4, 3));
    assert_eq!(cluster.status(1).leader, None::<NodeId>);
    cluster.advance_time(ms(1));
}

#[test]
fn scenario_14_a_lost_member_promises_nothing_and_reports_that_it_does_not_vote() {
    let mut cluster = alone();
    cluster.lose_disk(1);
    cluster.start(1);
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &prepare(5, 2));
    assert_eq!(answers(&mut cluster, 2, link), []);
    cluster.send_as_fake_peer(2, link, &lead(ballot(5, 2), 0));
    let follows = Message::Follow { ballot: ballot(5, 2), upto: 0, votes: false };
    assert!(cluster.take_received(2, link).is_some_and(|heard| heard.contains(&follows)));
}
