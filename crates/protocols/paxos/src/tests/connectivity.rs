//! Partial connectivity: connections stay open, but some deliver nothing.

use super::assert_reported;
use super::harness::{Cluster, ClusterHarness, ms};
use crate::status::Role;

/// Five members, with member 5 as leader. From now on, each member is connected only to the hub,
/// which is member 1.
fn hub(mut cluster: Cluster) -> Cluster {
    for one in 2..=5 {
        (one + 1..=5).for_each(|other| cluster.block_between(one, other));
    }
    cluster
}

/// Member 1 becomes leader within a few timeouts and stays leader, and all members apply its items.
fn assert_served_by_hub(mut cluster: Cluster, before: usize) {
    let began = cluster.now;
    cluster.run_until("1 leads all", |cluster| {
        let leads =
            |id| cluster.status(id).leader == Some(base::NodeId(1)) && cluster.status(id).serving;
        (1..=5).all(leads)
    });
    assert!(cluster.now.since(began) < ms(3_000), "{:?}", cluster.now.since(began));
    let ballot = cluster.status(1).promised;
    cluster.propose(1, &["served"]);
    cluster.advance_time(ms(10_000));
    assert_eq!(cluster.status(1).promised, ballot, "no other member tries to lead");
    (1..=5).for_each(|id| assert_eq!(cluster.applied_items(id).len(), before + 1, "member {id}"));
}

#[test]
fn scenario_50_quorum_loss_the_only_one_with_a_quorum_leads() {
    let mut cluster = Cluster::with_voters(5);
    cluster.make_primary(5);
    cluster.propose(5, &["a"]);
    assert_served_by_hub(hub(cluster), 1);
}

#[test]
fn scenario_51_constrained_election_the_only_one_with_a_quorum_leads_though_it_is_behind() {
    for recent_entries in [1000, 1] {
        let mut cluster =
            Cluster::with_voters_tuned(5, |setup| setup.limits.recent_entries = recent_entries);
        cluster.make_primary(5);
        cluster.isolate(1);
        (0..20).for_each(|n| drop(cluster.propose(5, &[&n.to_string()])));
        cluster.crash(5);
        cluster.heal_and_reset_links();
        cluster.isolate(1);
        let mut cluster = hub(cluster);
        cluster.start(5);
        (2..=5).for_each(|id| {
            cluster.net.unblock(1, id);
            cluster.net.unblock(id, 1);
        });
        assert_eq!(cluster.applied_items(1).len(), 0);
        assert_served_by_hub(cluster, 20);
    }
}

#[test]
fn scenario_52_chained_the_leader_stays_while_it_has_a_quorum() {
    let mut cluster = Cluster::with_voters(3);
    cluster.make_primary(3);
    cluster.block_between(2, 3);
    let ballot = cluster.status(3).promised;
    cluster.advance_time(ms(10_000));
    cluster.propose(3, &["a"]);
    assert_eq!((cluster.primary(), cluster.status(3).promised), (Some(3), ballot));
    assert_eq!(
        (
            cluster.applied_items(3).len(),
            cluster.applied_items(1).len(),
            cluster.applied_items(2).len()
        ),
        (1, 1, 0)
    );
    cluster.heal();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn scenario_53_a_leader_with_one_way_connectivity_is_replaced() {
    for is_complete in [true, false] {
        let mut cluster = Cluster::led_by_1(3);
        for id in 2..=3 {
            if is_complete { cluster.net.block(id, 1) } else { cluster.net.block(1, id) }
        }
        cluster.advance_time(ms(5_000));
        let leader = cluster.primary().expect("2 and 3 are a quorum");
        assert!(leader != 1 && cluster.status(1).role != Role::Leader);
        cluster.propose(leader, &["a"]);
        assert_eq!((cluster.applied_items(2).len(), cluster.applied_items(3).len()), (1, 1));
        cluster.heal();
        cluster.wait_for_agreed_primary();
        cluster.advance_time(ms(500));
        cluster.assert_all_applied(&["a"]);
    }
}

#[test]
fn scenario_54_answers_arrive_after_the_items_that_the_primary_has_seen() {
    use broadcast::Input;
    let mut cluster = Cluster::led_by_1(3);
    cluster.feed_input(2, Input::Forward { message: super::text_item("a question") });
    cluster.run_until_idle();
    assert!(cluster.members[&1].messages.contains(&super::text_item("a question")));
    let to = cluster.members[&1].forwarder.expect("it came on one");
    cluster.suspend_syncs(2);
    cluster.propose(1, &["a"]);
    cluster.feed_input(1, Input::Answer { to, message: super::text_item("an answer") });
    cluster.run_until_idle();
    let is_answered =
        |cluster: &Cluster| cluster.members[&2].messages.contains(&super::text_item("an answer"));
    assert!(!is_answered(&cluster), "2 has not applied what the answer depends on");
    cluster.resume_syncs(2);
    assert!(is_answered(&cluster));
}

#[test]
fn scenario_55_a_flapping_majority_costs_few_ballots() {
    let mut cluster = Cluster::with_voters(5);
    cluster.wait_for_agreed_primary();
    for round in 0..30 {
        let away = round % 5 + 1;
        cluster.isolate(away);
        cluster.block_between(away % 5 + 1, (away + 1) % 5 + 1);
        cluster.advance_time(ms(400));
        cluster.heal();
        cluster.advance_time(ms(100));
    }
    let leader = cluster.wait_for_agreed_primary();
    assert!(cluster.status(leader).promised.round < 60, "{}", cluster.status(leader).promised);
    cluster.propose(leader, &["a"]);
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn the_voter_with_the_highest_priority_leads_as_soon_as_it_can() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.priorities = [(1, 5), (2, 9)].into();
    [1, 3].into_iter().for_each(|id| cluster.start(id));
    assert_eq!(cluster.wait_for_agreed_primary(), 1);
    cluster.propose(1, &["a"]);
    cluster.start(2);
    cluster.run_until("2 takes over", |cluster| cluster.primary() == Some(2));
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.wait_for_agreed_primary(), 2);
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn no_ballot_starts_without_a_quorum() {
    let mut cluster = Cluster::empty(&[1, 2, 3, 4, 5], &[]);
    [1, 2].into_iter().for_each(|id| cluster.start(id));
    cluster.advance_time(ms(20_000));
    assert_eq!((cluster.primary(), cluster.status(1).promised.round), (None, 0));
    assert_reported(&mut cluster, "voted=1,2 missing=3,4,5");
}
