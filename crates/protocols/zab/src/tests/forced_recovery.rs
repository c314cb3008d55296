//! Members that return to an ensemble that was recovered without them.

use super::harness::{Cluster, ClusterHarness, packet};
use super::{ORDERS, guarded, z};
use crate::{QUORUM, StoredEnsembleState};
use broadcast::BootstrapPolicy;
use jute::Encode;
use wire::quorum::{LearnerInfo, PacketKind};

const RECOVERY_EPOCH: i64 = 1002;

/// Member 3 was recovered, and the others are empty. None is running yet.
fn with_survivor() -> Cluster {
    let mut cluster = guarded(3);
    cluster.prepare_disk(3, (RECOVERY_EPOCH, RECOVERY_EPOCH), &[(z(RECOVERY_EPOCH, 1), "a")]);
    cluster.set_identity(3, 55);
    cluster.set_ensemble_state(3, &StoredEnsembleState::recovered_in_epoch(RECOVERY_EPOCH));
    cluster
}

fn recovered() -> Cluster {
    let mut cluster = with_survivor();
    cluster.start_and_elect(&[1, 2, 3]);
    cluster.run_until_stable();
    cluster.assert_all_applied(&["a"]);
    cluster
}

fn has_refused(cluster: &Cluster, id: u64, whom: &str) -> bool {
    cluster.refusals(id).iter().any(|it| it.starts_with(&format!("{whom} has data from before")))
}

#[test]
fn a_member_from_before_a_recovery_keeps_its_data_under_any_leader() {
    // An unguarded member acts like a ZooKeeper server.
    for (identity, is_guarded) in [(0, false), (0, true), (-77, true)] {
        for old in 1..=3 {
            let mut cluster = recovered();
            let others: Vec<u64> = (1..=3).filter(|id| *id != old).collect();
            cluster.replace_disk(old);
            others.iter().for_each(|id| cluster.crash(*id));
            let leader = cluster.start_and_elect(&others);
            cluster.prepare_disk(old, (3, 3), &[(z(3, 1), "lost")]);
            cluster.set_identity(old, identity);
            cluster.setup.guarded = is_guarded;
            cluster.restart(old);
            cluster.run_until_stable();
            assert_eq!(cluster.on_disk(old), ["lost"]);
            assert_eq!((cluster.epochs(old), cluster.serving()), ((3, 3), others));
            assert!(has_refused(&cluster, leader, "the peer"));
            assert!(!is_guarded || has_refused(&cluster, old, "this member"));
            cluster.replace_disk(old);
            cluster.start_and_elect(&[old]);
            cluster.assert_all_applied(&["a"]);
        }
    }
}

#[test]
fn a_learner_that_sends_no_report_is_refused_by_its_accepted_epoch() {
    for (accepted, is_served) in [(0, true), (1, false), (RECOVERY_EPOCH, true)] {
        let mut cluster = recovered();
        cluster.crash(1);
        cluster.play(1);
        let (link, mut data) = (cluster.call(1, 3, QUORUM), Vec::new());
        LearnerInfo::new(1, 0).encode(&mut data);
        cluster.send(1, link, &packet(PacketKind::FollowerInfo, z(accepted, 0), Some(&data)));
        assert_eq!(cluster.connected(1, link), is_served, "epoch {accepted}");
    }
}

#[test]
fn a_new_member_that_crashed_before_it_stored_the_epoch_rejoins() {
    for (epoch, identity) in [(0, 0), (1, 55)] {
        let mut cluster = recovered();
        cluster.crash(1);
        cluster.set_current_epoch(1, epoch);
        cluster.set_identity(1, identity);
        cluster.restart(1);
        cluster.run_until_stable();
        assert!(cluster.follows(1, Some(3)), "epoch {epoch}");
    }
}

/// After a migration or a rollback, the leader does not report the recovery.
#[test]
fn a_member_keeps_a_copy_if_its_leader_may_have_been_recovered() {
    for (epoch, identity, copy) in
        [(3, 0, &["lost"][..]), (3, -77, &["lost"]), (3, 55, &["lost"]), (900, 0, &[])]
    {
        let mut cluster = recovered();
        cluster.replace_disk(1);
        for id in [2, 3] {
            cluster.take_snapshot(id);
            cluster.crash(id);
            cluster.purge(id, z(RECOVERY_EPOCH, 1));
            cluster.set_ensemble_state(id, &StoredEnsembleState::default());
        }
        cluster.start_and_elect(&[2, 3]);
        cluster.prepare_disk(1, (epoch, epoch), &[(z(epoch, 1), "lost")]);
        cluster.set_identity(1, identity);
        cluster.start_and_elect(&[1]);
        cluster.assert_all_applied(&["a"]);
        assert_eq!(cluster.dropped(1), copy, "epoch {epoch}, identity {identity}");
    }
}

#[test]
fn an_empty_member_does_not_wait_for_its_disk_from_before_a_recovery() {
    for order in ORDERS {
        let mut cluster = with_survivor();
        cluster.prepare_disk(2, (3, 3), &[(z(3, 1), "lost")]);
        cluster.set_identity(2, 77);
        let state = StoredEnsembleState::parse("voters=1,2,3\ngeneration=2,4\nseen=1,4\n");
        cluster.set_ensemble_state(2, &state.expect("a good text"));
        for id in order {
            cluster.restart(id);
            cluster.set_bootstrap(id, BootstrapPolicy::Never);
            cluster.run_until_stable();
        }
        assert_eq!(cluster.on_disk(2), ["lost"]);
        cluster.replace_disk(2);
        cluster.restart(2);
        cluster.set_bootstrap(2, BootstrapPolicy::Never);
        cluster.run_until_stable();
        assert_eq!(cluster.serving(), [1, 2, 3], "{order:?}");
        cluster.assert_all_applied(&["a"]);
    }
}

/// Three of five members meet an old disk before the survivor, so the quorum needs their votes.
#[test]
fn empty_members_stop_waiting_once_they_learn_of_a_recovery() {
    let mut cluster = guarded(5);
    cluster.prepare_disk(4, (3, 3), &[(z(3, 1), "lost")]);
    cluster.set_identity(4, 77);
    let state = StoredEnsembleState::parse(
        "voters=1,2,3,4,5\ngeneration=4,4\nseen=1,4\nseen=2,4\nseen=3,4\n",
    );
    cluster.set_ensemble_state(4, &state.expect("a good text"));
    cluster.prepare_disk(5, (RECOVERY_EPOCH, RECOVERY_EPOCH), &[(z(RECOVERY_EPOCH, 1), "a")]);
    cluster.set_identity(5, 55);
    cluster.set_ensemble_state(5, &StoredEnsembleState::recovered_in_epoch(RECOVERY_EPOCH));
    for id in [4, 1, 2, 3, 5] {
        cluster.restart(id);
        cluster.set_bootstrap(id, BootstrapPolicy::Never);
        cluster.run_until_stable();
    }
    assert_eq!(cluster.serving(), []);

    cluster.replace_disk(4);
    cluster.restart(4);
    cluster.set_bootstrap(4, BootstrapPolicy::Never);
    cluster.run_until_stable();
    assert_eq!(cluster.serving(), [1, 2, 3, 4, 5]);
    cluster.assert_all_applied(&["a"]);
}
