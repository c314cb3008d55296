//! Leadership transfer.

use super::harness::{Cluster, ClusterHarness, ms};
use crate::Role;
use base::NodeId;
use broadcast::{Input, ServingRole};

fn transfer(cluster: &mut Cluster, from: u64, to: u64) {
    cluster.feed_input(from, Input::TransferRequested { to: NodeId(to) });
    cluster.run_until_idle();
}

#[test]
fn scenario_98_an_up_to_date_member_takes_over_at_once() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a"]);
    let began = cluster.now;
    transfer(&mut cluster, 1, 3);
    assert_eq!((cluster.primary(), cluster.now), (Some(3), began), "no time-out was needed");
    transfer(&mut cluster, 3, 1);
    assert_eq!(cluster.primary(), Some(1), "scenario 105: and back");
}

#[test]
fn scenarios_99_102_a_slow_member_is_brought_up_to_date_first() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.suspend_syncs(3);
    cluster.propose(1, &["a", "b"]);
    transfer(&mut cluster, 1, 3);
    assert_eq!(cluster.status(1).role, Role::Leader);
    assert_eq!(
        cluster.members[&1].view,
        ServingRole::WithoutQuorum,
        "nothing is proposed meanwhile"
    );
    cluster.resume_syncs(3);
    assert_eq!(cluster.primary(), Some(3));
    assert_eq!(cluster.applied_items(3), ["a", "b"]);
}

#[test]
fn scenario_100_a_transfer_to_the_leader_a_non_member_or_a_learner_is_ignored() {
    let mut cluster = Cluster::empty(&[1, 2], &[3]);
    (1..=3).for_each(|id| cluster.start(id));
    cluster.make_primary(1);
    for to in [1, 3, 9] {
        transfer(&mut cluster, 1, to);
        assert_eq!(cluster.primary(), Some(1));
    }
}

#[test]
fn scenario_101_a_transfer_times_out() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.isolate(3);
    transfer(&mut cluster, 1, 3);
    assert_eq!(cluster.primary(), None);
    cluster.advance_time(ms(1_100));
    assert_eq!(cluster.primary(), Some(1), "after an election timeout");
    cluster.advance_time(ms(500)); // the failed transfer closed the connections
    cluster.propose(1, &["a"]);
    assert_eq!(cluster.applied_items(2), ["a"]);
    transfer(&mut cluster, 1, 3);
    transfer(&mut cluster, 1, 2);
    assert_eq!(cluster.primary(), Some(2), "scenario 105: another target replaces the first");
}

#[test]
fn scenario_103_a_later_term_ends_a_transfer() {
    let mut cluster =
        Cluster::led_by_1_with(3, |setup| (setup.pre_vote, setup.check_quorum) = (false, false));
    cluster.suspend_syncs(3);
    cluster.propose(1, &["a"]);
    transfer(&mut cluster, 1, 3);
    cluster.expire_election_timeout(2);
    cluster.run_until_idle();
    assert_eq!(cluster.primary(), Some(2));
    cluster.resume_syncs(3);
    cluster.advance_time(ms(3_000));
    assert_eq!(cluster.applied_items(3), ["a"]);
}

#[test]
fn scenario_104_a_voter_that_is_being_removed_is_not_a_target() {
    let mut cluster = Cluster::led_by_1(3);
    [2, 3].into_iter().for_each(|id| cluster.suspend_syncs(id));
    cluster.propose(1, &["members 1,2 "]);
    assert!(cluster.status(1).configuration.is_voter(NodeId(3)), "until the change ends");
    transfer(&mut cluster, 1, 3);
    assert_eq!(cluster.primary(), Some(1));
    cluster.resume_syncs(2);
    transfer(&mut cluster, 1, 2);
    assert_eq!(cluster.primary(), Some(2));
}

#[test]
fn scenario_106_a_non_member_does_not_campaign() {
    use crate::frames::Message;
    let mut cluster = Cluster::empty(&[2, 3], &[]);
    [2, 3].into_iter().for_each(|id| cluster.make_fake_peer(id));
    cluster.start(1);
    let link = cluster.dial_as(2, 1);
    cluster.send_as_fake_peer(2, link, &Message::TimeoutNow { term: 1 });
    assert_eq!(cluster.status(1).role, Role::Follower);
}
