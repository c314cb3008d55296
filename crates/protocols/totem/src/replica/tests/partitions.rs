//! Network partitions and healing: only a quorum commits, and committed entries are never lost.

use super::harness::{Cluster, ClusterHarness, ms};
use super::steps::{at_each_step, decide, with_a_write_begun, with_items};
use crate::replica::Role;
use crate::replica::message::OrderedMessage;
use broadcast::{Input, ReadLevel, ServingRole};

#[test]
fn minority_ring_commits_nothing() {
    let mut cluster = with_items(5, &["a"]);
    for one in 1..=2 {
        (3..=5).for_each(|other| cluster.block_between(one, other));
    }
    cluster.advance_time(ms(3000));
    let status = cluster.status(1);
    assert_eq!((status.role, status.members.len()), (Role::Minority, 2));
    assert_eq!(cluster.members[&1].view, ServingRole::WithoutQuorum);
    cluster.propose(1, &["void"]);
    cluster.propose(4, &["b"]);
    cluster.heal();
    decide(&mut cluster, 1, "c");
    cluster.assert_all_applied(&["a", "b", "c"]);
}

#[test]
fn a_member_that_finds_no_ring_stops_serving() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.timing.consensus = ms(10_000);
    (1..=3).for_each(|id| cluster.start(id));
    cluster.wait_for_agreed_primary();
    let ring = cluster.status(3).ring;
    cluster.isolate(3);
    cluster.advance_time(cluster.setup.timing.token * 2);
    assert_eq!(cluster.status(3).role, Role::Primary, "its clients need not notice a short pause");
    cluster.advance_time(cluster.setup.limits.election_timeout);
    assert_eq!((cluster.status(3).ring, cluster.status(3).role), (ring, Role::Looking));
    assert_eq!(cluster.members[&3].view, ServingRole::WithoutQuorum);
    cluster.heal();
    decide(&mut cluster, 3, "a");
}

/// Member 1 holds the token when it is isolated, and logs three entries. The other members commit
/// one entry.
fn with_void_tail() -> (Cluster, Vec<broadcast::RequestTag>) {
    let mut cluster = with_items(3, &["a"]);
    cluster.isolate(1);
    let tags = ["x", "y", "z"].map(|text| cluster.propose(1, &[text])).concat();
    cluster.advance_time(ms(3000));
    cluster.propose(2, &["b"]);
    assert_eq!([1, 3].map(|id| cluster.disks[&id].last_index()), [4, 2]);
    (cluster, tags)
}

#[test]
fn tail_of_a_minority_is_truncated_and_never_acknowledged() {
    let (mut cluster, tags) = with_void_tail();
    cluster.heal();
    decide(&mut cluster, 1, "c");
    cluster.assert_all_applied(&["a", "b", "c"]);
    assert_eq!(cluster.disks[&1].last_index(), 3);
    assert!(tags.iter().all(|tag| cluster.proposal_outcome(1, *tag).is_none()));
}

#[test]
fn history_of_the_later_epoch_wins_over_a_longer_one() {
    let (mut cluster, _) = with_void_tail();
    cluster.crash(2);
    cluster.restart(3); // it forgets its commit index
    cluster.heal_and_reset_links();
    decide(&mut cluster, 1, "c");
    cluster.assert_all_applied(&["a", "b", "c"]);
}

/// Members 1 and 2 are a quorum of the three-voter configuration, and the other members are a
/// quorum of the five-voter configuration.
#[test]
#[ignore = "long"]
fn partition_during_reconfiguration_lets_at_most_one_side_commit() {
    let (three, five): ((&[u64], &[u64]), _) =
        ((&[1, 2, 3], &[4, 5]), (&[1, 2, 3, 4, 5][..], &[][..]));
    for (from, to) in [(three, five), (five, three)] {
        let change = || {
            let mut cluster = Cluster::empty(from.0, from.1);
            (1..=5).for_each(|id| cluster.start(id));
            cluster.wait_for_agreed_primary();
            cluster.submit_texts(3, &[&sim_kit::cluster::members_item(to.0, to.1)]);
            cluster
        };
        let mut sides = Vec::new();
        at_each_step(change, |mut cluster| {
            for one in 1..=2 {
                (3..=5).for_each(|other| cluster.block_between(one, other));
            }
            cluster.advance_time(ms(1500));
            sides.push([1, 5].map(|id| {
                let tag = cluster.propose(id, &["apart"])[0];
                cluster.proposal_outcome(id, tag).is_some()
            }));
            cluster.heal_and_reset_links();
            decide(&mut cluster, 2, "together");
        });
        sides.dedup();
        let is_growing = from == three;
        assert_eq!(sides, [[is_growing, !is_growing], [false; 2], [!is_growing, is_growing]]);
    }
}

#[test]
fn member_unaware_of_its_exclusion_serves_no_read() {
    for id in 1..=3 {
        let mut cluster = with_items(3, &["a"]);
        cluster.pause(id);
        cluster.isolate(id);
        cluster.advance_time(ms(3000));
        cluster.propose(id % 3 + 1, &["b"]);
        assert_eq!((cluster.applied_order().len(), cluster.status(id).role), (2, Role::Primary));
        cluster.resume(id);
        let read = cluster.read(id, ReadLevel::Linearizable);
        cluster.advance_time(ms(3000));
        assert_eq!(cluster.read_position(id, read), None);
    }
}

/// When a member has caught up, a new epoch starts in the same ring. Between the two epochs, the
/// ring keeps confirming reads.
#[test]
#[ignore = "long"]
fn a_read_between_two_epochs_of_one_ring_sees_all_that_is_decided() {
    for (writer, reader) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        for (before, after) in (0..16).flat_map(|before| (0..16).map(move |after| (before, after)))
        {
            let mut cluster = with_items(3, &["a"]);
            cluster.submit_texts(writer, &["b"]);
            (0..before).for_each(|_| _ = cluster.step());
            let (now, third) = (cluster.now, 6 - writer - reader);
            cluster
                .members
                .get_mut(&third)
                .expect("it runs")
                .engine
                .submit_to_ring(now, &OrderedMessage::ReportAgain);
            cluster.feed_input(third, Input::TimerExpired);
            (0..after).for_each(|_| _ = cluster.step());
            let decided = cluster.applied_order().last().map(|(at, _)| at.0);
            let read = cluster.read(reader, ReadLevel::Linearizable);
            cluster.advance_time(ms(100));
            assert!(
                cluster.read_position(reader, read) >= decided,
                "{writer} {reader} {before} {after}"
            );
        }
    }
}

/// Like the service, the test proposes an item again if the new epoch has not delivered it.
#[test]
fn item_is_applied_once_at_whichever_step_the_ring_breaks() {
    let mut again = 0;
    for lost in [1, 3] {
        at_each_step(with_a_write_begun, |mut cluster| {
            cluster.isolate(lost);
            cluster.advance_time(ms(1000));
            if cluster.members[&2].outcomes.is_empty() {
                again += 1;
                cluster.propose(2, &["b"]);
            }
            cluster.heal();
            decide(&mut cluster, lost, "c");
            cluster.assert_all_applied(&["a", "b", "c"]);
        });
    }
    assert!(again > 0);
}
