//! Leaders: choosing values, adopting earlier votes and stepping down.

use super::harness::{Cluster, ClusterHarness, ms};
use super::{
    accept, alone, assert_reported, ballot, elected, hand_over, no_op, preparing, proposed,
    successor_of_1, value,
};
use crate::message::Message;
use crate::run::VoteRun;
use crate::status::Role;
use broadcast::{RejectionReason, UndeliveredOutcome};

#[test]
fn scenario_17_a_leader_has_a_value_chosen_with_one_round() {
    let mut cluster = Cluster::led_by_1(3);
    let began = cluster.now;
    cluster.transcript.take_lines();
    cluster.propose(1, &["a"]);
    let lines = cluster.transcript.take_lines();
    let mut sent: Vec<&str> =
        lines.iter().filter(|line| line.contains("->")).map(|s| &**s).collect();
    sent.sort_unstable();
    let expected = [
        "1 -> 2  Accept 2.1: 3 0x1 \"a\"; chosen=2",
        "1 -> 2  Chosen 3",
        "1 -> 3  Accept 2.1: 3 0x1 \"a\"; chosen=2",
        "1 -> 3  Chosen 3",
        "2 -> 1  Accepted 2.1 up to 3",
        "3 -> 1  Accepted 2.1 up to 3",
    ];
    assert_eq!(sent, expected);
    assert_eq!(cluster.now, began, "no timer was needed");
    cluster.assert_all_applied(&["a"]);
}

/// A cluster of three in which leader 1 has proposed three items. Only member 3 has accepted the
/// first item.
fn one_of_three_is_accepted() -> Cluster {
    let mut cluster = Cluster::led_by_1_with(3, |setup| {
        (setup.limits.append_size_max, setup.limits.inflight_max) = (1, 1);
    });
    cluster.suspend_syncs(1);
    cluster.net.block(1, 2);
    cluster.net.block(3, 1);
    cluster.propose(1, &["a", "b", "c"]);
    cluster
}

#[test]
fn scenarios_18_31_a_new_leader_completes_the_surviving_part_of_a_batch() {
    let mut cluster = one_of_three_is_accepted();
    cluster.crash(1);
    cluster.heal_and_reset_links();
    let leader = cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"]);
    cluster.propose(leader, &["d"]);
    cluster.start(1);
    cluster.advance_time(ms(1_000));
    cluster.assert_all_applied(&["a", "d"]);
}

#[test]
fn scenario_23_a_replaced_leader_reports_no_outcome() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.suspend_syncs(1);
    cluster.net.block(1, 2);
    cluster.net.block(3, 1);
    let accepted = cluster.propose(1, &["a"])[0];
    cluster.isolate(1);
    let lost = cluster.propose(1, &["b"])[0];
    cluster.run_until("another one leads", |cluster| cluster.primary().is_some_and(|id| id != 1));
    cluster.resume_syncs(1);
    cluster.heal_and_reset_links();
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"]);
    assert_eq!(
        (cluster.proposal_outcome(1, accepted), cluster.proposal_outcome(1, lost)),
        (None, None)
    );
}

/// No log has a gap, so a vote that is reported for a slot after a gap cannot have been chosen. The
/// new leader may therefore reuse the slots from the gap on.
#[test]
fn scenario_18_a_leader_takes_over_what_is_reported_up_to_the_first_gap() {
    let (mut cluster, own) = preparing();
    let first = ballot(3, 3);
    for (slot, at) in [(1, 1), (3, 3), (1 << 60, 9)] {
        let run = VoteRun::from_values(first, slot, vec![value(first, at, "a")]);
        cluster.reply_as(2, 1, &Message::Report { ballot: own, run });
    }
    assert_eq!(cluster.status(1).role, Role::Proposer, "a report is no promise");
    cluster.reply_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    assert_eq!(cluster.status(1).role, Role::Leader);
    cluster.reply_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    assert_eq!(proposed(&mut cluster, 2), [(1, value(first, 1, "a"))]);
    cluster.reply_as(2, 1, &Message::Accepted { ballot: own, upto: 1 });
    assert_eq!(proposed(&mut cluster, 2), [(2, no_op(own))], "once all before it is chosen");
}

#[test]
fn scenario_9_the_highest_vote_of_each_slot_is_proposed_again() {
    let mut cluster = alone();
    let link = cluster.dial_as(3, 1);
    let (first, second) = (ballot(2, 3), ballot(3, 2));
    let own = vec![no_op(first), value(first, 1, "a")];
    cluster.send_as_fake_peer(3, link, &accept(0, first, 1, own.clone()));
    hand_over(&mut cluster, ballot(4, 2));
    let (next, later) = (ballot(5, 1), no_op(second));
    let run = VoteRun::from_values(second, 1, vec![later.clone()]);
    cluster.reply_as(2, 1, &Message::Report { ballot: next, run });
    cluster.reply_as(2, 1, &Message::Promise { ballot: next, chosen: 0 });
    cluster.reply_as(2, 1, &Message::Follow { ballot: next, upto: 0, votes: true });
    assert_eq!(proposed(&mut cluster, 2)[..2], [(1, later), (2, own[1].clone())]);
}

#[test]
fn scenario_22_a_leader_that_was_replaced_is_refused_and_learns_the_ballot() {
    let mut cluster = alone();
    let (old, new) = (cluster.dial_as(2, 1), cluster.dial_as(3, 1));
    cluster.send_as_fake_peer(
        3,
        new,
        &Message::Prepare { ballot: ballot(7, 3), founds: false, wanted: false },
    );
    cluster.send_as_fake_peer(2, old, &accept(0, ballot(6, 2), 1, vec![no_op(ballot(6, 2))]));
    let nack = Message::Nack { ballot: ballot(6, 2), promised: ballot(7, 3) };
    assert!(cluster.take_received(2, old).is_some_and(|heard| heard.contains(&nack)));
    assert_eq!(cluster.status(1).last_slot, 0, "it has not voted");
    // The opposite direction: member 1 leads and receives the refusal.
    let (mut cluster, own) = elected();
    assert_eq!(cluster.status(1).role, Role::Leader);
    cluster.reply_as(3, 1, &Message::Nack { ballot: own, promised: ballot(9, 3) });
    assert_eq!(cluster.status(1).role, Role::Follower);
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &Message::HandOver { ballot: ballot(6, 2) });
    assert_eq!(cluster.status(1).promised, ballot(10, 1), "the next ballot is above all");
}

#[test]
fn a_paused_leader_gets_nothing_chosen() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.pause(1);
    let leader = successor_of_1(&mut cluster);
    cluster.propose(leader, &["b"]);
    cluster.resume(1);
    let late = cluster.propose(1, &["late"])[0];
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    assert_eq!(cluster.proposal_outcome(1, late), None);
    cluster.assert_all_applied(&["b"]);
}

#[test]
fn scenario_24_a_leader_without_a_quorum_steps_down_and_refuses() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.isolate(1);
    cluster.propose(1, &["a"]);
    cluster.advance_time(ms(900));
    assert_eq!(cluster.status(1).role, Role::Leader);
    cluster.advance_time(ms(300));
    assert_eq!(cluster.status(1).role, Role::Follower);
    assert_reported(&mut cluster, "no response from a quorum for 1000 ms");
    let refused = cluster.propose(1, &["b"])[0];
    assert_eq!(
        cluster.proposal_outcome(1, refused),
        Some(Some(UndeliveredOutcome::Rejected(RejectionReason::NotPrimary)))
    );
}

#[test]
fn scenario_25_proposals_in_flight_stay_within_the_limits() {
    let mut cluster = Cluster::led_by_1_with(3, |setup| {
        (setup.limits.append_size_max, setup.limits.inflight_max) = (1, 2);
        setup.limits.uncommitted_bytes_max = 5;
    });
    (2..=3).for_each(|id| cluster.suspend_syncs(id));
    cluster.transcript.take_lines();
    let contexts = cluster.propose(1, &["a", "b", "c", "d", "e", "f"]);
    let lines = cluster.transcript.take_lines();
    let frames = lines.iter().filter(|line| line.starts_with("1 -> 2  Accept")).count();
    assert_eq!(frames, 2, "{lines:?}");
    let full = Some(Some(UndeliveredOutcome::Rejected(RejectionReason::Full)));
    assert_eq!(cluster.proposal_outcome(1, contexts[5]), full, "its service must wait");
    (2..=3).for_each(|id| cluster.resume_syncs(id));
    cluster.assert_all_applied(&["a", "b", "c", "d", "e"]);
}

#[test]
fn an_oversized_item_is_refused_and_a_single_item_passes_the_byte_limit() {
    let mut cluster = Cluster::with_voters_tuned(1, |setup| {
        setup.limits.uncommitted_bytes_max = 5;
        setup.limits.frame_size_max = 1000;
    });
    cluster.wait_for_agreed_primary();
    let fits = cluster.propose(1, &[&"x".repeat(900)])[0];
    assert_eq!(cluster.proposal_outcome(1, fits), Some(None));
    let too_long = cluster.propose(1, &[&"x".repeat(1000)])[0];
    assert_eq!(
        cluster.proposal_outcome(1, too_long),
        Some(Some(UndeliveredOutcome::Rejected(RejectionReason::Full)))
    );
}
