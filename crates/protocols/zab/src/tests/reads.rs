//! Reads that must see all earlier proposals, or all earlier commits on any member.

use super::harness::{Cluster, ClusterHarness, packet};
use super::{at, following, ms, z};
use crate::QUORUM;
use broadcast::{ReadLevel, RejectionReason, UndeliveredOutcome};
use wire::quorum::PacketKind;

#[test]
fn sync_waits_for_earlier_proposals() {
    let mut cluster = Cluster::elected(3);
    [1, 2].into_iter().for_each(|id| cluster.hold_disk(id));
    cluster.propose(3, &["a"]);
    let read = cluster.read(3, ReadLevel::Proposed);
    assert_eq!(cluster.read_at(3, read), None);
    cluster.release_disk(1);
    assert_eq!(cluster.read_at(3, read), Some(at(1, 1)));
}

#[test]
fn linearizable_read_takes_a_round_trip_to_a_quorum() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    [1, 2].into_iter().for_each(|id| cluster.hold(id, 3, QUORUM));
    let read = cluster.read(3, ReadLevel::Linearizable);
    assert_eq!(cluster.read_at(3, read), None);
    cluster.release(1, 3, QUORUM);
    assert_eq!(cluster.read_at(3, read), Some(at(1, 1)), "3 and 1 are a quorum");
}

#[test]
fn zk_2136_deposed_leader_serves_no_linearizable_read_and_no_sync() {
    for level in [ReadLevel::Linearizable, ReadLevel::Proposed] {
        let mut cluster = Cluster::elected(3);
        for follower in [1, 2] {
            cluster.hold(3, follower, QUORUM);
            cluster.hold(follower, 3, QUORUM);
        }
        let read = cluster.read(3, level);
        cluster.advance_time(ms(30_000));
        assert_eq!(cluster.read_at(3, read), None, "{level:?}");
    }
}

#[test]
fn read_returns_a_zxid_that_the_reader_must_wait_for() {
    let mut cluster = Cluster::elected(3);
    cluster.hold_disk(3);
    cluster.propose(3, &["a"]);
    let read = cluster.read(3, ReadLevel::Proposed);
    assert_eq!(cluster.read_at(3, read), Some(at(1, 1)), "decided by 1 and 2");
    assert!(cluster.applied_items(3).is_empty(), "the reader has to wait until it is applied");
}

#[test]
fn reads_are_answered_in_order_and_share_rounds() {
    let mut cluster = Cluster::elected(3);
    let reads: Vec<_> = (0..10).map(|_| cluster.read(3, ReadLevel::Linearizable)).collect();
    for read in reads {
        assert_eq!(cluster.read_at(3, read), Some(at(1, 0)));
    }
    let refused = cluster.read(1, ReadLevel::Linearizable);
    let not_primary = UndeliveredOutcome::Rejected(RejectionReason::NotPrimary);
    assert_eq!(cluster.outcome(1, refused), Some(not_primary));
}

/// A learner ignores pings until it serves clients. The leader must not later wait for responses to
/// those ignored pings.
#[test]
fn a_read_is_quick_after_a_learner_was_pinged_while_it_joined() {
    let mut cluster = Cluster::elected(3);
    cluster.crash(1);
    cluster.restart(1);
    cluster.hold_disk(1); // it cannot acknowledge NEWLEADER, but is still pinged
    cluster.advance_time(ms(5_000));
    cluster.release_disk(1);
    cluster.elect();
    cluster.crash(2);
    let read = cluster.read(3, ReadLevel::Linearizable);
    assert!(cluster.read_at(3, read).is_some(), "one round");
}

#[test]
fn pings_of_a_leader_are_answered_in_order() {
    let (mut cluster, link) = following(&[
        (PacketKind::Diff, 0, None),
        (PacketKind::NewLeader, z(1, 0), None),
        (PacketKind::Ping, z(1, 0), None),
        (PacketKind::UpToDate, -1, None),
    ]);
    assert_eq!(cluster.pings(3, link), 0, "before it serves, like the reference");
    cluster.send(3, link, &packet(PacketKind::Ping, z(1, 0), None));
    assert_eq!(cluster.pings(3, link), 1);
}
