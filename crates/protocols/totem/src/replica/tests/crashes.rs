//! Members crash at each step of a write, of the start of an epoch, and of a state transfer.

use super::harness::{Cluster, ClusterHarness, ms};
use super::steps::{at_each_step, decide, with_a_write_begun, with_items};

#[test]
fn after_a_power_loss_any_majority_has_all_applied_items() {
    for absent in 1..=3 {
        let mut lengths = Vec::new();
        at_each_step(with_a_write_begun, |mut cluster| {
            let applied = cluster.applied_order().len();
            (1..=3).for_each(|id| cluster.crash(id));
            (1..=3).filter(|id| *id != absent).for_each(|id| cluster.start(id));
            let id = cluster.wait_for_agreed_primary();
            assert_eq!(cluster.applied_items(id)[..applied], ["a", "b"][..applied]);
            lengths.push((applied, cluster.applied_items(id).len()));
            cluster.start(absent);
            decide(&mut cluster, absent, "c");
        });
        lengths.dedup();
        assert_eq!(lengths, [(1, 1), (1, 2), (2, 2)], "void, kept without an answer, and answered");
    }
}

#[test]
fn no_member_applies_an_item_before_all_disks_have_it() {
    let mut cluster = with_items(3, &["a"]);
    cluster.suspend_syncs(3);
    cluster.propose(1, &["b"]);
    cluster.advance_time(ms(100));
    cluster.assert_all_applied(&["a"]);
    cluster.resume_syncs(3);
    cluster.advance_time(ms(100));
    cluster.assert_all_applied(&["a", "b"]);
}

/// Member 3 gets the history from member 1. Member 1 then crashes, which leaves members 2 and 3. If
/// member 3 had stored the new epoch without the whole history, its shorter log would win.
#[test]
fn member_may_crash_between_writing_history_writing_epoch_and_sending_ready() {
    let returns = || {
        let mut cluster = with_items(3, &["a"]);
        cluster.crash(3);
        decide(&mut cluster, 1, "b");
        decide(&mut cluster, 2, "c");
        cluster.crash(2);
        cluster.advance_time(ms(1000));
        cluster.start(3);
        cluster
    };
    let mut disks = Vec::new();
    at_each_step(returns, |mut cluster| {
        cluster.crash(1);
        cluster.restart(3);
        let epoch = |id| cluster.disks[&id].register_value(crate::replica::EPOCH);
        disks.push((cluster.disks[&3].last_index(), epoch(3) > epoch(2)));
        cluster.start(2);
        decide(&mut cluster, 3, "d");
        cluster.assert_all_applied(&["a", "b", "c", "d"]);
    });
    disks.dedup();
    assert_eq!(disks, [(1, false), (2, false), (3, false), (3, true)]);
}

/// Member 3 starts after the other members have already compacted away the entries that it lacks.
fn far_behind() -> Cluster {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.limits.recent_entries = 1;
    (1..=2).for_each(|id| cluster.start(id));
    ["a", "b", "c"].into_iter().for_each(|text| decide(&mut cluster, 1, text));
    (1..=2).for_each(|id| cluster.checkpoint(id));
    cluster.start(3);
    cluster
}

#[test]
fn snapshot_sender_or_receiver_may_crash_at_any_step() {
    for (lost, left) in [(1, [2, 3]), (3, [1, 2])] {
        let mut while_fetching = 0;
        at_each_step(far_behind, |mut cluster| {
            while_fetching += usize::from(cluster.members[&3].engine.incoming_snapshot.is_some());
            cluster.crash(lost);
            decide(&mut cluster, 2, "d");
            assert_eq!(
                cluster.status(2).members,
                left.map(base::NodeId),
                "no ghost is in the ring"
            );
            cluster.start(lost);
            decide(&mut cluster, 3, "e");
            cluster.assert_all_applied(&["a", "b", "c", "d", "e"]);
        });
        assert!(while_fetching > 0);
    }
}

#[test]
fn one_snapshot_suffices_despite_concurrent_writes() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    (cluster.setup.limits.recent_entries, cluster.setup.limits.append_size_max) = (1, 100);
    sim_kit::cluster::scenarios::catches_up_with_one_snapshot(cluster);
}

/// Members 1 and 2 are restored from copies. Member 3 no longer has an entry in common with them.
#[test]
fn a_member_far_ahead_of_restored_members_stops() {
    let mut cluster = Cluster::with_voters_tuned(3, |setup| setup.limits.recent_entries = 1);
    decide(&mut cluster, 1, "a");
    let copies = [1, 2].map(|id| (id, cluster.disks[&id].clone()));
    ["b", "c", "d", "e"].into_iter().for_each(|text| decide(&mut cluster, 1, text));
    cluster.isolate(3);
    (1..=2).for_each(|id| cluster.crash(id));
    cluster.disks.extend(copies);
    (1..=2).for_each(|id| cluster.start(id));
    cluster.advance_time(ms(5000));
    cluster.foreign.insert(3);
    cluster.heal();
    cluster.run_until("member 3 stops", |cluster| {
        cluster.members[&3].fatal.as_ref().is_some_and(|reason| reason.contains("has diverged"))
    });
}

/// Member 3 starts twice from the same files: once beside member 1, and once beside member 2.
#[test]
fn histories_that_continue_the_same_copy_are_not_merged() {
    let mut cluster = with_items(3, &["a"]);
    (2..=3).for_each(|id| cluster.crash(id));
    let copy = cluster.disks[&3].clone();
    cluster.crash(1);
    cluster.foreign.extend(1..=3);
    for (partner, text) in [(1, "b"), (2, "c")] {
        cluster.disks.insert(3, copy.clone());
        cluster.forget_applied_order();
        [partner, 3].into_iter().for_each(|id| cluster.start(id));
        cluster.advance_time(ms(5000));
        cluster.propose(3, &[text]);
        cluster.advance_time(ms(1000));
        assert_eq!(cluster.applied_items(partner), ["a", text]);
        cluster.isolate(partner);
        cluster.crash(3);
    }
    cluster.heal();
    cluster.run_until("a member stops", |cluster| {
        let mut reasons = cluster.members.values().filter_map(|member| member.fatal.as_ref());
        reasons.any(|reason| reason.contains("has diverged"))
    });
}

/// A member that loses its disk also loses its ring numbers.
#[test]
fn voter_with_lost_disk_catches_up_but_does_not_complete_a_quorum() {
    let mut cluster = with_items(3, &["a"]);
    cluster.crash(3);
    decide(&mut cluster, 1, "b");
    let ring = cluster.status(2).ring;
    cluster.lose_disk(1);
    cluster.crash(2);
    cluster.start(1);
    cluster.start(3);
    cluster.advance_time(ms(5000));
    assert_eq!(
        (cluster.status(1).members.len(), cluster.primary()),
        (2, None),
        "both lack an item"
    );
    cluster.start(2);
    decide(&mut cluster, 1, "c");
    cluster.assert_all_applied(&["a", "b", "c"]);
    assert!(cluster.status(1).ring > ring);
}

/// The journal drops a torn tail when it opens, so the engine finds a shorter log.
#[test]
fn members_that_start_with_logs_of_different_lengths_adopt_the_longest() {
    for kept in [[0, 1, 2], [2, 0, 1], [1, 2, 0]] {
        let mut cluster = with_items(3, &["a"]);
        (1..=3).for_each(|id| cluster.suspend_syncs(id));
        for text in ["b", "c", "d"] {
            cluster.propose(1, &[text]);
        }
        (1..).zip(kept).for_each(|(id, kept)| cluster.crash_keeping_writes(id, kept));
        (1..=3).for_each(|id| cluster.start(id));
        decide(&mut cluster, 2, "e");
        cluster.assert_all_applied(&["a", "b", "c", "e"]);
    }
}

#[test]
fn member_catches_up_outside_the_ring_with_a_backlog_that_no_member_keeps() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    (cluster.setup.limits.recent_entries, cluster.setup.limits.recent_bytes) = (1, 1);
    sim_kit::cluster::scenarios::write_during_a_transfer(&mut cluster);
    assert_eq!(cluster.status(1).members, [1, 2].map(base::NodeId));
    cluster.resume_syncs(3);
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["a"; 40]);
    assert_eq!((cluster.installed_snapshot_count(), cluster.status(3).members.len()), (1, 3));
}

/// The subscriber takes the entries that it misses on its way back into the ring from that memory.
#[test]
fn a_member_keeps_its_entries_while_it_feeds_another() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.limits.recent_entries = 1;
    sim_kit::cluster::scenarios::write_during_a_transfer(&mut cluster);
    let [source, other] = [1, 2].map(|id| {
        let log = &cluster.members[&id].engine.log;
        log.last_index() - log.base().0
    });
    assert!(source >= 20 && other < 20, "they keep {source} and {other} entries");
}
