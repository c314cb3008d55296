//! Snapshot transfer.

use super::harness::{Cluster, ClusterHarness, Setup, is_state, ms};
use super::{append, entry, follower, snapshot};
use crate::{ReplicationState, Role};
use base::NodeId;
use sim_kit::cluster::scenarios::leaders;

/// A cluster of three members that keep only one delivered entry in memory. Member 3 has missed
/// nine entries.
fn behind() -> Cluster {
    let mut cluster = Cluster::led_by_1_with(3, |setup| setup.limits.recent_entries = 1);
    cluster.propose(1, &["a"]);
    cluster.crash(3);
    for n in 0..9 {
        cluster.propose(1, &[&format!("{n}")]);
    }
    cluster
}

fn states_sent(cluster: &Cluster, id: u64) -> usize {
    cluster.members[&id].events.iter().filter(|event| is_state(event)).count()
}

#[test]
fn scenarios_61_68_a_lagging_member_gets_a_snapshot_and_then_the_tail() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    assert_eq!(states_sent(&cluster, 1), 1);
    assert_eq!(cluster.applied_items(3).len(), 10);
    cluster.propose(1, &["z"]);
    assert_eq!(cluster.applied_items(3).len(), 11);
    assert_eq!(cluster.status(1).followers[&NodeId(3)].1, ReplicationState::Replicate);
}

#[test]
fn a_leader_reports_how_and_when_a_follower_catches_up() {
    let mut cluster = behind();
    let events = |cluster: &mut Cluster| -> Vec<String> {
        let is_of_3 = |line: &String| line.contains("a learner") && line.contains("peer=3");
        cluster.take_events(1).into_iter().filter(is_of_3).collect()
    };
    events(&mut cluster);
    cluster.start(3);
    cluster.suspend_syncs(3);
    cluster.advance_time(ms(500));
    assert_eq!(
        events(&mut cluster),
        ["synchronizing a learner peer=3 method=SNAP from=0x0 upto=0xa"]
    );
    cluster.resume_syncs(3);
    cluster.advance_time(ms(500));
    assert_eq!(events(&mut cluster), ["a learner has joined peer=3"]);
    cluster.restart(3);
    cluster.advance_time(ms(500));
    let [lost, synced, joined] = &events(&mut cluster)[..] else { panic!("three things happen") };
    assert!(lost.starts_with("lost a learner peer=3"), "{lost}");
    assert_eq!(synced, "synchronizing a learner peer=3 method=DIFF from=0xa upto=0xa");
    assert_eq!(joined, "a learner has joined peer=3");
}

#[test]
fn scenario_63_nothing_is_sent_during_a_snapshot_transfer() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.suspend_syncs(3);
    cluster.advance_time(ms(5_000));
    let state = |cluster: &Cluster| cluster.status(1).followers[&NodeId(3)].1;
    assert!(matches!(state(&cluster), ReplicationState::Snapshot(_)), "{:?}", state(&cluster));
    cluster.propose(1, &["z"]);
    assert_eq!(cluster.status(3).role, Role::Follower, "it does not stand for election meanwhile");
    cluster.resume_syncs(3);
    cluster.advance_time(ms(300));
    assert_eq!(cluster.applied_items(3).len(), 11);
}

#[test]
fn a_leader_keeps_leading_while_its_only_follower_receives_a_snapshot() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.suspend_syncs(3);
    cluster.run_until_idle();
    cluster.advance_time(ms(300));
    cluster.crash(2);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.status(1).role, Role::Leader, "3 sends keepalives");
    cluster.resume_syncs(3);
    cluster.propose(1, &["z"]);
    cluster.advance_time(ms(300));
    assert_eq!(cluster.applied_items(3).len(), 11);
}

#[test]
fn scenarios_69_72_a_crash_before_the_snapshot_is_durable_leaves_the_old_log() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.suspend_syncs(3);
    cluster.advance_time(ms(500));
    let pending = cluster.disks[&3].pending_write_count();
    assert!(pending > 0);
    cluster.crash_keeping_writes(3, pending);
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.applied_items(3).len(), 10);
    cluster.checkpoint(3);
    cluster.restart(3);
    assert_eq!(cluster.applied_items(3).len(), 10, "scenario 69: from the snapshot alone");
    cluster.advance_time(ms(1_000));
    cluster.propose(1, &["z"]);
    assert_eq!(cluster.applied_items(3).len(), 11);
}

#[test]
fn scenario_66_an_unneeded_snapshot_is_refused() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 1, vec![entry(1, 1), entry(1, 2)]));
    cluster.send_as_fake_peer(2, link, &snapshot(2, 1));
    assert_eq!(cluster.take_received(2, link), None, "the unread snapshot blocks the connection");
    assert_eq!(cluster.status(1).committed, 2, "what is in the log is committed");
    assert_eq!(cluster.applied_items(1).len(), 2);
}

#[test]
fn scenario_67_a_snapshot_can_demote_a_voter_to_a_learner() {
    let mut cluster = behind();
    cluster.propose(1, &["members 1,2 3"]);
    cluster.advance_time(ms(300));
    cluster.propose(1, &["y"]);
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    assert_eq!(states_sent(&cluster, 1), 1);
    assert_eq!(cluster.applied_items(3).len(), 12);
    let learners: Vec<NodeId> = cluster.status(3).configuration.learners().collect();
    assert_eq!(learners, [NodeId(3)]);
    cluster.expire_election_timeout(3);
    assert_eq!(cluster.status(3).role, Role::Follower, "it does not stand for election");
}

#[test]
fn scenario_67_a_removed_member_gets_no_snapshot() {
    let mut cluster = behind();
    cluster.propose(1, &["members 1,2 "]);
    cluster.advance_time(ms(300));
    cluster.start(3);
    cluster.advance_time(ms(5_000));
    assert_eq!((states_sent(&cluster, 1), cluster.applied_items(3).len()), (0, 0));
    assert_eq!(cluster.primary(), Some(1), "and causes no disruption");
}

#[test]
fn scenario_70_nothing_is_delivered_during_a_snapshot_transfer() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.suspend_syncs(3);
    cluster.advance_time(ms(300));
    for n in 0..5 {
        cluster.propose(1, &[&format!("later {n}")]);
    }
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.applied_items(3).len(), 0);
    cluster.resume_syncs(3);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.applied_items(3).len(), 15);
}

/// Another member may lead by now, and its entries would be mistaken for part of the snapshot.
#[test]
fn nothing_is_appended_during_a_snapshot_transfer() {
    let (mut cluster, link) = follower();
    cluster.send_as_fake_peer(2, link, &append(1, (0, 0), 0, vec![entry(1, 1)]));
    cluster.send_as_fake_peer(2, link, &snapshot(9, 0));
    let other = cluster.dial_as(3, 1);
    cluster.send_as_fake_peer(3, other, &append(2, (1, 1), 0, vec![entry(2, 2)]));
    assert_eq!((cluster.status(1).term, cluster.status(1).last_index), (2, 1));
}

#[test]
fn the_log_on_disk_is_compacted_after_a_checkpoint() {
    let mut cluster = Cluster::with_voters_tuned(1, |setup| setup.limits.recent_entries = 10);
    cluster.wait_for_agreed_primary();
    for n in 0..100 {
        cluster.propose(1, &[&format!("{n}")]);
    }
    assert_eq!(cluster.disks[&1].slots().len(), 101);
    cluster.checkpoint(1);
    assert!(cluster.disks[&1].slots().len() < 25, "{}", cluster.disks[&1].slots().len());
    cluster.restart(1);
    cluster.wait_for_agreed_primary();
    assert_eq!(cluster.applied_items(1).len(), 100);
    cluster.propose(1, &["z"]);
    assert_eq!(cluster.applied_items(1).len(), 101);
}

#[test]
fn one_snapshot_is_enough_under_write_load() {
    leaders::one_snapshot_is_enough::<Setup>();
}

#[test]
fn entries_ignored_during_an_old_leaders_snapshot_are_retransmitted() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.suspend_syncs(3);
    cluster.advance_time(ms(500));
    // The test proposes nothing after the no-op that begins the new term, because a further entry
    // would reveal the gap in member 3's log.
    cluster.feed_input(1, broadcast::Input::TransferRequested { to: NodeId(2) });
    cluster.run_until("2 leads", |cluster| cluster.primary() == Some(2));
    cluster.advance_time(ms(300));
    cluster.resume_syncs(3);
    cluster.advance_time(ms(2_000));
    assert_eq!(cluster.status(3).committed, cluster.status(2).committed);
}
