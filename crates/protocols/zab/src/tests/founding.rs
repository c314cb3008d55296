//! Who may found an ensemble, and what happens if a voter with data was late.

use super::harness::{Cluster, ClusterHarness, members_text};
use super::{ORDERS, guarded, ms, z};
use crate::QUORUM;
use base::NodeId;
use broadcast::BootstrapPolicy;
use trace::{EnsembleEvent, OperatorNotice};

/// A survivor's current epoch and identity: of a standalone server, of ZooKeeper's first epoch, of
/// a later epoch, and with a tentative and a confirmed identity.
const SURVIVORS: [(i64, i64); 5] = [(0, 0), (1, 0), (7, 0), (1, -77), (7, 77)];

const STOPPED: &str = "this ensemble was founded without a voter";

/// The first of these members has "kept" and is down. The others have founded an ensemble, and
/// written `written`.
fn founded_without(order: [u64; 3], (epoch, identity): (i64, i64), written: &[&str]) -> Cluster {
    let mut cluster = guarded(3);
    cluster.prepare_disk(order[0], (epoch, epoch), &[(z(epoch, 1), "kept")]);
    cluster.set_identity(order[0], identity);
    let leader = cluster.start_and_elect(&order[1..]);
    cluster.propose(leader, written);
    cluster
}

/// Starts a member that acts like a ZooKeeper server.
fn start_unguarded(cluster: &mut Cluster, id: u64) {
    cluster.setup.guarded = false;
    cluster.restart(id);
    cluster.setup.guarded = true;
}

fn start_with(cluster: &mut Cluster, ids: &[u64], bootstrap: BootstrapPolicy) {
    for id in ids {
        cluster.restart(*id);
        cluster.set_bootstrap(*id, bootstrap);
    }
    cluster.run_until_stable();
}

#[test]
fn founders_stop_serving_when_a_late_voter_has_another_history() {
    for (order, survivor) in ORDERS.into_iter().flat_map(|order| SURVIVORS.map(|it| (order, it))) {
        for written in [&[][..], &["x", "y"]] {
            let mut cluster = founded_without(order, survivor, written);
            cluster.restart(order[0]);
            cluster.run_until_stable();
            assert_eq!(cluster.serving(), [], "{order:?} {survivor:?} {written:?}");
            assert_eq!(cluster.on_disk(order[0]), ["kept"]);
            assert!(cluster.refusals(order[0]).iter().any(|it| it.contains("the only copy")));
            for founder in &order[1..] {
                assert_eq!(cluster.on_disk(*founder), written);
                assert!(cluster.count(*founder, STOPPED) > 0);
            }
        }
    }
}

#[test]
fn founders_stay_stopped_after_a_restart_until_the_voter_is_empty() {
    for order in ORDERS {
        let mut cluster = founded_without(order, (1, 0), &["x"]);
        cluster.restart(order[0]);
        cluster.run_until_stable();
        order.into_iter().for_each(|id| cluster.crash(id));
        order[1..].iter().for_each(|id| cluster.restart(*id));
        cluster.run_until_stable();
        assert_eq!(cluster.serving(), []);
        cluster.restart(order[0]);
        cluster.replace_disk(order[0]);
        cluster.start_and_elect(&order[..1]);
        cluster.assert_all_applied(&["x"]);
        assert!(order.iter().all(|id| !cluster.is_provisional(*id)));
    }
}

#[test]
fn the_late_voter_leads_once_the_founders_are_empty_again() {
    for (order, survivor) in ORDERS.into_iter().flat_map(|order| SURVIVORS.map(|it| (order, it))) {
        let mut cluster = founded_without(order, survivor, &["x"]);
        cluster.restart(order[0]);
        cluster.run_until_stable();
        cluster.forget_order();
        for founder in &order[1..] {
            cluster.replace_disk(*founder);
            cluster.restart(*founder);
            cluster.run_until_stable();
        }
        cluster.elect();
        cluster.assert_all_applied(&["kept"]);
    }
}

#[test]
fn founders_do_not_overwrite_a_late_zookeeper_server() {
    for order in ORDERS {
        let mut cluster = founded_without(order, (1, 0), &["x", "y"]);
        start_unguarded(&mut cluster, order[0]);
        cluster.run_until_stable();
        assert_eq!((cluster.serving(), cluster.on_disk(order[0])), (vec![], vec!["kept".into()]));
    }
}

#[test]
fn a_provisional_leader_stops_for_a_learner_with_another_history() {
    let mut cluster = founded_without([1, 2, 3], (0, 0), &["x"]);
    cluster.play(1);
    let link = cluster.learner(1, 3, wire::quorum::PacketKind::FollowerInfo);
    cluster.promised_before(1, link, z(1, 9));
    cluster.run_until_stable();
    assert_eq!((cluster.serving(), cluster.received(1, link).len()), (vec![], 1));
    assert!(!cluster.listens(3, QUORUM));
}

#[test]
fn a_zookeeper_server_that_has_joined_is_no_late_voter() {
    let mut cluster = guarded(5);
    cluster.start_and_elect(&[3, 4, 5]);
    start_unguarded(&mut cluster, 1);
    cluster.start_and_elect(&[2]);
    cluster.propose(5, &["a"]);
    cluster.crash(5);
    cluster.elect();
    cluster.assert_all_applied(&["a"]);
}

#[test]
fn a_founder_of_a_provisional_ensemble_can_go_back_to_zookeeper() {
    let mut cluster = founded_without([1, 2, 3], (0, 0), &["x"]);
    cluster.crash(2);
    start_unguarded(&mut cluster, 2);
    cluster.elect();
    assert!(!cluster.is_provisional(3));
}

#[test]
fn an_ensemble_is_provisional_until_every_voter_has_joined() {
    let mut cluster = guarded(5);
    cluster.start_and_elect(&[3, 4, 5]);
    cluster.propose(5, &["a"]);
    cluster.start_and_elect(&[2]);
    cluster.crash(5);
    cluster.elect();
    assert!((2..=5).all(|id| cluster.is_provisional(id)));
    cluster.start_and_elect(&[1]);
    assert!((1..=4).all(|id| !cluster.is_provisional(id)));
}

#[test]
fn a_crash_while_a_voter_joins_a_provisional_ensemble_stops_no_member() {
    for records in 0..8 {
        let mut cluster = guarded(5);
        cluster.setup.limits.force_snapshot = true;
        cluster.start_and_elect(&[3, 4, 5]);
        cluster.propose(5, &["a"]);
        cluster.hold_disk(2);
        cluster.restart(2);
        cluster.advance_time(ms(500));
        (0..records).for_each(|_| cluster.sync_disk(2, 1));
        cluster.crash(2);
        cluster.start_and_elect(&[2]);
        cluster.assert_all_applied(&["a"]);
    }
}

#[test]
fn a_leader_whose_founding_failed_joins_the_ensemble_of_the_others() {
    for is_guarded in [true, false] {
        let mut cluster = guarded(3);
        cluster.hold_disk(2);
        [2, 3].into_iter().for_each(|id| cluster.restart(id));
        cluster.advance_time(ms(1_000));
        assert!(cluster.is_provisional(3));
        [2, 3].into_iter().for_each(|id| cluster.crash(id));
        cluster.setup.guarded = is_guarded;
        let leader = cluster.start_and_elect(&[1, 2]);
        cluster.propose(leader, &["a"]);
        cluster.setup.guarded = true;
        cluster.start_and_elect(&[3]);
        cluster.assert_all_applied(&["a"]);
    }
}

#[test]
fn with_all_empty_members_wait_for_the_last_voter() {
    for order in ORDERS {
        for kept in [&[][..], &["kept"]] {
            let mut cluster = guarded(3);
            if let [text] = kept {
                cluster.prepare_disk(order[2], (1, 1), &[(z(1, 1), text)]);
            }
            start_with(&mut cluster, &order[..2], BootstrapPolicy::All);
            assert_eq!(cluster.count(order[0], "the election is decided"), 0);
            let missing = vec![NodeId(order[2])];
            let advice = EnsembleEvent::Notice(OperatorNotice::FoundingAwaitsVoters { missing });
            assert!(cluster.events(order[0]).contains(&advice));
            start_with(&mut cluster, &order[2..], BootstrapPolicy::All);
            cluster.elect();
            cluster.assert_all_applied(kept);
            assert!(order.iter().all(|id| !cluster.is_provisional(*id)));
        }
    }
}

#[test]
fn with_all_a_member_whose_weight_is_a_quorum_founds_alone() {
    let weights = "group.1=1:2:3\nweight.1=3\nweight.2=1\nweight.3=1\n";
    let mut cluster = Cluster::empty(&(members_text(&[1, 2, 3]) + weights));
    cluster.setup.guarded = true;
    start_with(&mut cluster, &[1], BootstrapPolicy::All);
    assert_eq!(cluster.serving(), [1]);
    start_with(&mut cluster, &[2, 3], BootstrapPolicy::All);
    assert_eq!(cluster.serving(), [1, 2, 3]);
}

#[test]
fn with_all_a_leader_needs_the_promise_of_every_voter() {
    let mut cluster = guarded(3);
    cluster.hold_disk(1);
    start_with(&mut cluster, &[1, 2, 3], BootstrapPolicy::All);
    assert_eq!((cluster.leader(), cluster.epochs(3).1), (None, 0));
}

#[test]
fn with_never_the_permission_of_one_member_founds_the_ensemble() {
    for order in ORDERS {
        for early in 1..=3 {
            let mut cluster = guarded(3);
            start_with(&mut cluster, &order[..early], BootstrapPolicy::Never);
            assert_eq!(cluster.serving(), []);
            cluster.set_bootstrap(order[0], BootstrapPolicy::All);
            cluster.run_until_stable();
            assert_eq!(cluster.leader().is_some(), early == 3);
            start_with(&mut cluster, &order[early..], BootstrapPolicy::Never);
            assert_eq!(cluster.elect(), order[0]);
        }
    }
}

#[test]
fn with_never_empty_members_join_a_survivor() {
    for order in ORDERS {
        let mut cluster = guarded(3);
        cluster.prepare_disk(order[2], (1, 1), &[(z(1, 1), "kept")]);
        start_with(&mut cluster, &order[..2], BootstrapPolicy::Never);
        start_with(&mut cluster, &order[2..], BootstrapPolicy::Never);
        cluster.elect();
        cluster.replace_disk(order[0]);
        start_with(&mut cluster, &order[..1], BootstrapPolicy::Never);
        cluster.assert_all_applied(&["kept"]);
    }
}

#[test]
fn with_never_a_member_completes_no_quorum_of_empty_members() {
    for order in ORDERS {
        let mut cluster = guarded(3);
        cluster.restart(order[0]);
        start_with(&mut cluster, &order[1..2], BootstrapPolicy::Never);
        assert_eq!((cluster.serving(), cluster.epochs(order[1])), (vec![], (0, 0)));
    }
}

#[test]
fn with_never_a_single_voter_waits_for_the_permission() {
    let mut cluster = guarded(1);
    cluster.restart(1);
    cluster.set_bootstrap(1, BootstrapPolicy::Never);
    cluster.run_until_stable();
    assert_eq!((cluster.leader(), cluster.epochs(1).1), (None, 0));
    cluster.set_bootstrap(1, BootstrapPolicy::All);
    assert_eq!(cluster.elect(), 1);
}

#[test]
fn removing_the_missing_voter_completes_the_founding() {
    let mut cluster = guarded(3);
    cluster.setup.reconfig = true;
    let leader = cluster.start_and_elect(&[2, 3]);
    cluster.advance_time(ms(2_000));
    assert!(cluster.is_provisional(2) && cluster.is_provisional(3));
    cluster.reconfigure(leader, &members_text(&[2, 3]));
    cluster.advance_time(ms(5_000));
    assert!(!cluster.is_provisional(2) && !cluster.is_provisional(3));
}
