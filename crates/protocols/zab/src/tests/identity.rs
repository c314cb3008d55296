//! The identity of an ensemble, and what happens if a server of another ensemble takes over a
//! member's address.

use super::harness::{Cluster, ClusterHarness};
use super::{guarded, ms, z};
use crate::QUORUM;
use trace::{EnsembleEvent, OperatorNotice, RefusalReason};

/// Three members that have "a" and a confirmed identity.
fn identified() -> Cluster {
    let mut cluster = guarded(3);
    cluster.start_all();
    cluster.elect();
    cluster.propose(3, &["a"]);
    cluster.advance_time(ms(2_000));
    assert!(
        cluster.identity(3) > 0 && (1..=2).all(|id| cluster.identity(id) == cluster.identity(3))
    );
    cluster
}

/// Replaces a member with a server of another ensemble. That server's history would win any
/// election.
fn replace_by_foreign_member(cluster: &mut Cluster, id: u64) {
    cluster.replace_disk(id);
    cluster.prepare_disk(id, (9, 9), &[(z(9, 1), "foreign")]);
    cluster.set_identity(id, 77);
    cluster.restart(id);
}

fn has_refused_a_foreign_member(cluster: &Cluster, id: u64) -> bool {
    cluster.events(id).iter().any(|event| {
        let EnsembleEvent::Notice(OperatorNotice::Refused { refusal, .. }) = event else {
            return false;
        };
        refusal.reason == RefusalReason::OtherEnsemble
    })
}

#[test]
fn an_identity_is_confirmed_only_when_all_voters_have_stored_it() {
    let mut cluster = guarded(3);
    [2, 3].into_iter().for_each(|id| cluster.restart(id));
    cluster.run_until_stable();
    let tentative = cluster.identity(3);
    assert!(tentative < 0 && cluster.identity(2) == tentative);
    cluster.crash(3);
    cluster.restart(3);
    cluster.restart(1);
    cluster.run_until_stable();
    (1..=3).for_each(|id| assert_eq!(cluster.identity(id), -tentative, "member {id}"));
}

#[test]
fn a_voter_that_keeps_no_identity_prevents_the_confirmation() {
    let mut cluster = guarded(3);
    [2, 3].into_iter().for_each(|id| cluster.restart(id));
    cluster.setup.guarded = false;
    cluster.restart(1);
    cluster.run_until_stable();
    assert!(cluster.follows(1, Some(3)) && cluster.identity(3) < 0);
}

#[test]
fn member_of_another_ensemble_wins_no_election_and_both_sides_log_why() {
    for stranger in 1..=3 {
        let mut cluster = identified();
        let others: Vec<u64> = (1..=3).filter(|id| *id != stranger).collect();
        replace_by_foreign_member(&mut cluster, stranger);
        others.iter().for_each(|id| cluster.crash(*id));
        others.iter().for_each(|id| cluster.restart(*id));
        cluster.run_until_stable();
        let leader = cluster.leader().expect("the other two are a quorum");
        cluster.propose(leader, &["b"]);
        others.iter().for_each(|id| assert_eq!(cluster.applied_items(*id), ["a", "b"]));
        assert_eq!(cluster.on_disk(stranger), ["foreign"]);
        assert!(
            (1..=3).all(|id| has_refused_a_foreign_member(&cluster, id) && cluster.fatal(id).is_none())
        );
    }
}

/// Another server takes over the address between the election and the connection to the quorum
/// port.
#[test]
fn a_leader_refuses_a_learner_of_another_ensemble() {
    use jute::Encode;
    use wire::quorum::{LearnerInfo, PacketKind};
    let mut cluster = identified();
    cluster.crash(1);
    cluster.play(1);
    let link = cluster.call(1, 3, QUORUM);
    let mut data = Vec::new();
    LearnerInfo::new(1, 0).encode(&mut data);
    data.extend(b"\xf5QID\0\0\0\0\0\0\0\x4d");
    cluster.send(1, link, &super::harness::packet(PacketKind::FollowerInfo, z(9, 0), Some(&data)));
    assert!(!cluster.connected(1, link) && has_refused_a_foreign_member(&cluster, 3));
    assert_eq!((cluster.leader(), cluster.epochs(3)), (Some(3), (1, 1)));
}

#[test]
fn a_member_with_no_identity_or_a_tentative_one_takes_that_of_its_leader() {
    for value in [0, -77] {
        let mut cluster = identified();
        cluster.crash(1);
        cluster.set_identity(1, value);
        cluster.restart(1);
        cluster.run_until_stable();
        assert!(cluster.follows(1, Some(3)));
        assert_eq!(cluster.identity(1), cluster.identity(3));
    }
}

#[test]
fn a_leader_without_an_identity_takes_that_of_its_followers() {
    let mut cluster = identified();
    let identity = cluster.identity(1);
    (1..=3).for_each(|id| cluster.crash(id));
    cluster.set_identity(3, 0);
    cluster.start_all();
    assert_eq!((cluster.elect(), cluster.identity(3)), (3, identity));
}

/// After a rollback to ZooKeeper, the disk of member 3 was replaced. That member is the first to be
/// migrated again, and leads with a new tentative identity. Returns the earlier, confirmed one too.
fn migrated_again() -> (Cluster, i64) {
    let mut cluster = identified();
    let confirmed = cluster.identity(1);
    (1..=2).for_each(|id| cluster.crash(id));
    cluster.replace_disk(3);
    cluster.setup.guarded = false;
    cluster.start_all();
    cluster.run_until_stable();
    (1..=3).for_each(|id| cluster.crash(id));
    for id in [3, 2, 1] {
        cluster.setup.guarded = id == 3;
        cluster.restart(id);
    }
    cluster.run_until_stable();
    assert_eq!(cluster.leader(), Some(3));
    assert!(cluster.identity(3) < 0 && cluster.identity(3) != -confirmed);
    cluster.setup.guarded = true;
    (cluster, confirmed)
}

#[test]
fn a_second_migration_restores_the_confirmed_identity() {
    let (mut cluster, confirmed) = migrated_again();
    for id in [1, 2, 1] {
        cluster.crash(id);
        cluster.restart(id);
        cluster.run_until_stable();
        assert!(cluster.follows(id, Some(3)), "{:?}", cluster.refusals(id));
    }
    (1..=3).for_each(|id| assert_eq!(cluster.identity(id), confirmed, "member {id}"));
}

#[test]
fn a_confirmed_and_a_tentative_member_elect_a_leader() {
    let (mut cluster, confirmed) = migrated_again();
    (1..=3).for_each(|id| cluster.crash(id));
    [1, 3].into_iter().for_each(|id| cluster.restart(id));
    cluster.run_until_stable();
    assert!(cluster.follows(1, Some(3)) && cluster.identity(3) == confirmed);
}
