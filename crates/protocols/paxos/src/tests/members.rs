//! Reconfiguration.

use super::harness::{Cluster, ClusterHarness, Setup, ms};
use super::{accept, alone, ballot, hand_over, no_op, preparing, proposed, successor_of_1, value};
use crate::message::Message;
use crate::run::VoteRun;
use crate::status::Role;
use sim_kit::cluster::scenarios::leaders::{self, voters};

/// Member 1 has voted in ballot 3.2 to make member 3 the only member, and now leads with the
/// promise of member 2. Also returns its ballot.
fn elected_by_the_old_members() -> (Cluster, crate::Ballot) {
    let mut cluster = alone();
    let (link, first) = (cluster.dial_as(2, 1), ballot(3, 2));
    let change = value(first, 1, "members 3 ");
    cluster.send_as_fake_peer(2, link, &accept(0, first, 1, vec![no_op(first), change]));
    hand_over(&mut cluster, ballot(4, 2));
    let own = ballot(5, 1);
    cluster.reply_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    (cluster, own)
}

/// Member 3 has become the only member and has chosen a later value. Member 1 still leads in the
/// old configuration, and receives the report of member 3's vote before it needs that report.
#[test]
fn a_promise_by_the_old_members_does_not_cover_the_new_ones() {
    let (mut cluster, own) = elected_by_the_old_members();
    let first = ballot(3, 2);
    let promise = |cluster: &mut Cluster| {
        let run = VoteRun::from_values(first, 3, vec![no_op(first)]);
        cluster.reply_as(3, 1, &Message::Report { ballot: own, run });
        cluster.reply_as(3, 1, &Message::Promise { ballot: own, chosen: 2 });
    };
    promise(&mut cluster);
    cluster.take_requests_from(3, 1);
    cluster.reply_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    cluster.reply_as(2, 1, &Message::Accepted { ballot: own, upto: 2 });
    cluster.reply_as(3, 1, &Message::Follow { ballot: own, upto: 2, votes: true });
    assert_eq!(cluster.status(1).chosen, 2);
    let asked = cluster.take_requests_from(3, 1);
    let again = Message::Prepare { ballot: own, founds: false, wanted: true };
    assert!(asked.contains(&again), "{asked:?}");
    assert_eq!(cluster.status(1).last_slot, 2, "nothing is proposed to the new one yet");
    promise(&mut cluster);
    assert_eq!(proposed(&mut cluster, 3), [(3, no_op(first))]);
    cluster.reply_as(3, 1, &Message::Accepted { ballot: own, upto: 3 });
    assert_eq!(
        (cluster.status(1).chosen, cluster.status(1).role),
        (3, Role::Follower),
        "it is done"
    );
}

#[test]
fn scenario_38_members_are_added_and_removed_under_load() {
    let mut cluster = Cluster::led_by_1(3);
    [4, 5].into_iter().for_each(|id| cluster.start(id));
    cluster.propose(1, &["a", "members 1,2,3,4,5 ", "b", "c"]);
    cluster.advance_time(ms(1_000));
    for id in 1..=5 {
        assert_eq!(voters(&cluster, id), [1, 2, 3, 4, 5], "as {id} knows");
    }
    cluster.assert_all_applied(&["a", "members 1,2,3,4,5 ", "b", "c"]);
    [1, 2].into_iter().for_each(|id| cluster.crash(id));
    let leader = cluster.wait_for_agreed_primary();
    cluster.propose(leader, &["d"]);
    assert_eq!(cluster.applied_items(5).len(), 5, "3, 4 and 5 are a quorum");
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    cluster.advance_time(ms(500));
    cluster.propose(leader, &["e", "members 3,4,5 ", "f"]);
    cluster.advance_time(ms(500));
    assert_eq!(voters(&cluster, leader), [3, 4, 5]);
    assert_eq!(cluster.applied_items(leader).len(), 8);
}

#[test]
fn scenario_38_nothing_is_chosen_after_a_change_without_the_new_members() {
    let mut cluster = Cluster::led_by_1(3);
    // Members 4 and 5 are not running.
    let contexts = cluster.propose(1, &["members 1,4,5 ", "b"]);
    cluster.advance_time(ms(500));
    assert_eq!(cluster.status(1).chosen, 3, "the change itself, by the old ones");
    assert_eq!(cluster.proposal_outcome(1, contexts[0]), None, "it is not delivered yet");
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.primary(), None, "no quorum of the new members is running");
    [4, 5].into_iter().for_each(|id| cluster.start(id));
    let leader = cluster.wait_for_primary();
    cluster.advance_time(ms(1_000));
    assert_eq!(voters(&cluster, leader), [1, 4, 5]);
    assert_eq!(
        cluster.applied_items(4),
        ["members 1,4,5 "],
        "and the proposals queued after it are lost"
    );
}

#[test]
fn a_voter_that_missed_a_change_elects_a_leader_with_the_new_voter() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.start(4);
    cluster.crash(2);
    cluster.propose(1, &["members 1,2,4 ", "a"]);
    cluster.advance_time(ms(1_000));
    [1, 3].into_iter().for_each(|id| cluster.crash(id));
    cluster.start(2);
    assert_eq!((voters(&cluster, 2), voters(&cluster, 4)), (vec![1, 2, 3], vec![1, 2, 4]));
    let leader = cluster.wait_for_primary();
    cluster.propose(leader, &["b"]);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.applied_items(2), ["members 1,2,4 ", "a", "b"]);
}

#[test]
fn scenario_39_a_leader_that_is_removed_hands_over() {
    let mut cluster = Cluster::led_by_1(3);
    let began = cluster.now;
    cluster.propose(1, &["members 2,3 "]);
    let leader = cluster.primary().expect("it took no time-out");
    assert!(leader != 1 && cluster.now == began);
    cluster.propose(leader, &["b"]);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.applied_items(leader), ["members 2,3 ", "b"]);
    assert_eq!(cluster.primary(), Some(leader), "the old leader causes no disruption");
    assert_eq!(cluster.applied_items(1).len(), 1, "and receives no more messages");
}

#[test]
fn scenario_40_a_new_leader_ends_the_change_that_it_finds() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.suspend_syncs(1);
    cluster.net.block(2, 1);
    cluster.net.block(3, 1);
    cluster.propose(1, &["members 2,3 ", "b"]);
    assert_eq!(cluster.status(2).last_slot, 3, "nothing is proposed after it");
    cluster.crash(1);
    cluster.heal_and_reset_links();
    let leader = cluster.wait_for_agreed_primary();
    assert_eq!(voters(&cluster, leader), [2, 3]);
    cluster.propose(leader, &["c"]);
    cluster.assert_all_applied(&["members 2,3 ", "c"]);
}

#[test]
fn scenarios_41_45_a_member_removed_while_down_gets_nothing_chosen_and_causes_no_disruption() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    cluster.pause(1);
    let leader = successor_of_1(&mut cluster);
    cluster.propose(leader, &["members 2,3 "]);
    cluster.advance_time(ms(500));
    let period = cluster.status(leader).promised;
    // Member 1 still considers itself the leader of three members.
    let late = cluster.submit_texts(1, &["late"])[0];
    cluster.resume(1);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.proposal_outcome(1, late), None);
    cluster.restart(1);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.status(leader).promised, period, "no new ballot was needed");
    assert_eq!(cluster.applied_items(leader), ["a", "members 2,3 "]);
}

#[test]
fn scenario_42_a_new_voter_counts_once_it_has_the_state() {
    let mut cluster = Cluster::with_voters_tuned(1, |setup| setup.limits.recent_entries = 1);
    cluster.wait_for_agreed_primary();
    (0..5).for_each(|n| drop(cluster.propose(1, &[&n.to_string()])));
    cluster.start(4);
    cluster.suspend_syncs(4);
    cluster.propose(1, &["members 1,4 "]);
    cluster.advance_time(ms(5_000));
    assert_eq!(
        cluster.applied_items(1).len(),
        5,
        "both are needed to choose a value after the change"
    );
    cluster.resume_syncs(4);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.installed_snapshot_count(), 1);
    assert_eq!((cluster.applied_items(1).len(), cluster.applied_items(4).len()), (6, 6));
}

/// Runs the same reconfiguration many times. Each run breaks all connections one step later than
/// the previous run.
#[test]
fn scenario_43_a_change_ends_wherever_the_connections_break() {
    for steps in 0..80 {
        let mut cluster = Cluster::led_by_1(3);
        cluster.start(4);
        cluster.run_until_idle();
        cluster.submit_texts(1, &["members 2,3,4 "]);
        for _ in 0..steps {
            let pending = (1..=4).find(|id| cluster.disks[id].pending_write_count() > 0);
            match (pending, cluster.net.deliverable_sides().first().copied()) {
                (Some(id), _) => cluster.sync_disk(id, 1),
                (None, Some((conn, side))) => drop(cluster.deliver_packet(conn, side)),
                (None, None) => break,
            }
        }
        cluster.heal_and_reset_links();
        cluster.run_until("the new members serve", |cluster| {
            let is_done = |id| voters(cluster, id) == [2, 3, 4] && cluster.status(id).serving;
            (2..=4).all(is_done)
        });
        let leader = cluster.primary().expect("they serve");
        cluster.propose(leader, &["b"]);
        assert_eq!(cluster.applied_items(4), ["members 2,3,4 ", "b"], "after {steps} steps");
    }
}

#[test]
fn scenario_44_there_is_one_change_at_a_time() {
    leaders::one_reconfiguration_at_a_time::<Setup>();
}

#[test]
fn a_learner_follows_and_neither_votes_nor_leads() {
    let mut cluster = Cluster::empty(&[1, 2], &[3]);
    (1..=3).for_each(|id| cluster.start(id));
    cluster.make_primary(1);
    cluster.propose(1, &["a"]);
    cluster.assert_all_applied(&["a"]);
    cluster.suspend_syncs(2);
    cluster.propose(1, &["b"]);
    assert_eq!(cluster.applied_items(1).len(), 1, "2 is needed");
    cluster.resume_syncs(2);
    cluster.crash(1);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.primary(), None, "2 and a learner are no quorum");
}

#[test]
fn scenario_46_small_write_quorums_need_large_election_quorums() {
    let mut cluster = Cluster::with_voters_tuned(7, |setup| setup.accept = 3);
    cluster.advance_time(ms(300));
    cluster.make_primary(1);
    (4..=7).for_each(|id| cluster.crash(id));
    cluster.propose(1, &["a"]);
    cluster.advance_time(ms(5_000));
    cluster.propose(1, &["b"]);
    cluster.assert_all_applied(&["a", "b"]);
    cluster.crash(1);
    cluster.start(4);
    cluster.start(5);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.primary(), None, "four of seven may have missed what was chosen");
    cluster.start(6);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn the_size_of_quorums_changes_by_an_entry_of_the_order() {
    let mut cluster = Cluster::with_voters(5);
    cluster.advance_time(ms(300));
    cluster.make_primary(1);
    cluster.propose(1, &["a"]);
    assert_eq!(cluster.status(2).accept, 3);
    cluster.setup.accept = 2;
    (1..=5).for_each(|id| cluster.restart(id));
    let leader = cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    assert!((1..=5).all(|id| cluster.status(id).accept == 2));
    (1..=5).filter(|id| *id != leader).take(3).for_each(|id| cluster.crash(id));
    cluster.propose(leader, &["b"]);
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn scenario_40_votes_after_a_change_wait_until_the_change_is_chosen_again() {
    let (mut cluster, own) = preparing();
    let first = ballot(3, 2);
    let votes = vec![no_op(first), value(first, 1, "members 1,2 "), no_op(first)];
    let run = VoteRun::from_values(first, 1, votes.clone());
    cluster.reply_as(2, 1, &Message::Report { ballot: own, run });
    cluster.reply_as(2, 1, &Message::Promise { ballot: own, chosen: 0 });
    cluster.reply_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    let (before, behind) = votes.split_at(2);
    assert_eq!(proposed(&mut cluster, 2), [(1, before[0].clone()), (2, before[1].clone())]);
    cluster.reply_as(2, 1, &Message::Accepted { ballot: own, upto: 2 });
    assert_eq!(proposed(&mut cluster, 2), [(3, behind[0].clone())]);
}

/// The new members have chosen slots that a leader elected by the old members cannot know about.
#[test]
fn a_leader_of_the_old_members_yields_to_values_chosen_by_the_new_ones() {
    let (mut cluster, own) = elected_by_the_old_members();
    cluster.reply_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    cluster.reply_as(2, 1, &Message::Accepted { ballot: own, upto: 2 });
    assert_eq!((cluster.status(1).chosen, cluster.status(1).role), (2, Role::Leader));
    cluster.reply_as(3, 1, &Message::Promise { ballot: own, chosen: 7 });
    assert_eq!((cluster.status(1).last_slot, cluster.status(1).role), (2, Role::Follower));
}
