//! Snapshot transfer.

use super::harness::{Cluster, ClusterHarness, Setup, members, ms, text_item};
use super::{accept, alone, assert_reported, ballot, elected, lead, no_op, value};
use crate::ReplicationState;
use crate::log::{DeliveryPosition, SlotPosition};
use crate::members::MembersAndQuorums;
use crate::message::{Message, SnapshotBase};
use crate::status::Role;
use base::{NodeId, Zxid};
use broadcast::ServingRole;
use replication::ReadIndexMessage;
use sim_kit::cluster::scenarios::leaders;

/// A cluster of three members that keep only one delivered entry in memory. Member 3 has missed
/// nine entries.
fn behind() -> Cluster {
    let mut cluster = Cluster::led_by_1_with(3, |setup| setup.limits.recent_entries = 1);
    cluster.propose(1, &["a"]);
    cluster.crash(3);
    (0..9).for_each(|n| drop(cluster.propose(1, &[&n.to_string()])));
    cluster
}

#[test]
fn scenario_26_a_lagging_member_gets_a_snapshot_and_then_the_tail() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    assert_eq!((cluster.installed_snapshot_count(), cluster.applied_items(3).len()), (1, 10));
    cluster.propose(1, &["z"]);
    assert_eq!(cluster.applied_items(3).len(), 11);
    assert_eq!(cluster.status(1).followers[&NodeId(3)].1, ReplicationState::Streaming);
}

#[test]
fn nothing_is_sent_or_delivered_during_a_snapshot_transfer() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.suspend_syncs(3);
    cluster.advance_time(ms(300));
    cluster.crash(2);
    cluster.advance_time(ms(5_000));
    assert_eq!(cluster.status(1).role, Role::Leader, "3 sends keepalives");
    let state = cluster.status(1).followers[&NodeId(3)].1;
    assert!(matches!(state, ReplicationState::State(_)), "{state:?}");
    cluster.propose(1, &["z"]);
    assert_eq!(
        (cluster.applied_items(1).len(), cluster.applied_items(3).len()),
        (10, 0),
        "3 cannot vote yet"
    );
    cluster.resume_syncs(3);
    cluster.advance_time(ms(300));
    assert_eq!((cluster.applied_items(1).len(), cluster.applied_items(3).len()), (11, 11));
}

/// Runs the same snapshot transfer many times. Each run crashes the receiver one journal record
/// later than the previous run.
#[test]
fn scenarios_27_68_a_crash_during_a_transfer_leaves_the_old_log_or_the_snapshot() {
    for kept in 0.. {
        let mut cluster = behind();
        cluster.start(3);
        cluster.suspend_syncs(3);
        cluster.advance_time(ms(500));
        let pending = cluster.disks[&3].pending_write_count();
        cluster.crash_keeping_writes(3, kept);
        cluster.start(3);
        cluster.advance_time(ms(1_000));
        assert_eq!(cluster.applied_items(3).len(), 10, "{kept} records were left");
        cluster.checkpoint(3);
        cluster.checkpoint(3); // a checkpoint is idempotent
        cluster.restart(3);
        assert_eq!(cluster.applied_items(3).len(), 10, "from its own state alone");
        cluster.propose(1, &["z"]);
        cluster.advance_time(ms(1_000));
        assert_eq!(cluster.applied_items(3).len(), 11);
        if kept == pending {
            return;
        }
    }
}

#[test]
fn a_checkpoint_after_a_snapshot_never_moves_the_base_before_that_snapshot() {
    let mut cluster = behind();
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    let base_index = |cluster: &Cluster| cluster.disks[&3].log_bases()[0].index;
    let installed = base_index(&cluster);
    for n in 0..40 {
        cluster.propose(1, &[&n.to_string()]);
        cluster.checkpoint(3);
        assert!(base_index(&cluster) >= installed, "after {n} items");
    }
    assert!(base_index(&cluster) > installed, "a checkpoint has moved the base");
    cluster.restart(3);
    assert_eq!(cluster.applied_items(3).len(), 50);
}

fn state(ballot: crate::Ballot, slot: u64) -> Message {
    let (accept, configuration) = (0, members(&[1, 2, 3], &[]));
    let at = Zxid(slot.cast_signed() - 1);
    let position = SlotPosition { slot, delivery: DeliveryPosition { at, origin: Some(ballot) } };
    let base = SnapshotBase {
        history: 1,
        mark: position,
        members: MembersAndQuorums { configuration, accept },
    };
    Message::State { ballot, begin: Box::new(base) }
}

fn items(count: i64) -> Vec<(Zxid, broadcast::ItemBytes)> {
    (1..=count).map(|at| (Zxid(at), text_item("x"))).collect()
}

#[test]
fn scenario_28_a_snapshot_keeps_the_promise_and_later_votes() {
    let mut cluster = alone();
    let (link, leader) = (cluster.dial_as(2, 1), ballot(3, 2));
    let tail = (1..=11).map(|at| value(leader, at, "x"));
    let values = [no_op(leader)].into_iter().chain(tail).collect();
    cluster.send_as_fake_peer(2, link, &accept(0, leader, 1, values));
    cluster.send_as_fake_peer(2, link, &state(leader, 10));
    let (other, later) = (cluster.dial_as(3, 1), ballot(9, 3));
    cluster.send_as_fake_peer(
        3,
        other,
        &Message::Prepare { ballot: later, founds: false, wanted: true },
    );
    cluster.send_snapshot(2, link, items(9));
    let status = cluster.status(1);
    assert_eq!((status.promised, status.chosen, status.last_slot), (later, 10, 12));
    assert_eq!(cluster.applied_items(1).len(), 9);
    cluster.restart(1);
    let status = cluster.status(1);
    assert_eq!((status.promised, status.chosen, status.last_slot), (later, 10, 12));
}

#[test]
fn an_unneeded_or_late_snapshot_closes_the_connection() {
    let mut cluster = alone();
    let (link, leader) = (cluster.dial_as(2, 1), ballot(3, 2));
    cluster.send_as_fake_peer(
        2,
        link,
        &accept(2, leader, 1, vec![no_op(leader), value(leader, 1, "a")]),
    );
    cluster.send_as_fake_peer(2, link, &state(leader, 2));
    assert_eq!(cluster.take_received(2, link), None, "it does not need the snapshot");
    let (other, link) = (cluster.dial_as(3, 1), cluster.dial_as(2, 1));
    cluster.send_as_fake_peer(
        3,
        other,
        &Message::Prepare { ballot: ballot(4, 3), founds: false, wanted: true },
    );
    cluster.send_as_fake_peer(2, link, &state(leader, 9));
    assert_eq!(cluster.take_received(2, link), None, "that ballot is over");
    assert_eq!((cluster.status(1).chosen, cluster.applied_items(1).len()), (2, 1));
}

#[test]
fn a_leader_elected_during_a_transfer_gets_the_position_afterwards() {
    for is_lost in [false, true] {
        let mut cluster = alone();
        let (link, first) = (cluster.dial_as(2, 1), ballot(3, 2));
        cluster.send_as_fake_peer(2, link, &state(first, 10));
        let (other, second) = (cluster.dial_as(3, 1), ballot(4, 3));
        cluster.send_as_fake_peer(3, other, &lead(second, 12));
        let follows = |cluster: &mut Cluster| {
            let heard = cluster.take_received(3, other).expect("the connection exists");
            heard.iter().find_map(|message| {
                let Message::Follow { upto, .. } = message else { return None };
                Some(*upto)
            })
        };
        assert_eq!(follows(&mut cluster), None);
        if is_lost {
            cluster.dial_as(2, 1); // the earlier connection ends
        } else {
            cluster.send_snapshot(2, link, items(9));
        }
        assert_eq!(follows(&mut cluster), Some(if is_lost { 0 } else { 10 }));
    }
}

#[test]
fn a_leader_refuses_a_snapshot_that_it_requested_as_a_proposer() {
    let (mut cluster, own) = elected();
    assert_eq!(cluster.status(1).role, Role::Leader);
    let Message::State { begin: base, .. } = state(ballot(3, 2), 10) else { unreachable!() };
    cluster.reply_as(3, 1, &Message::LearnedState(base));
    assert_reported(&mut cluster, "the snapshot at 10 is no longer expected");
    cluster.reply_as(2, 1, &Message::Follow { ballot: own, upto: 0, votes: true });
    cluster.reply_as(2, 1, &Message::Accepted { ballot: own, upto: 1 });
    assert!(cluster.status(1).serving);
}

/// A snapshot is fuzzy: it may contain some of the values after its base.
#[test]
fn a_snapshot_is_served_once_all_that_it_may_contain_is_chosen() {
    let mut cluster = alone();
    let (link, leader) = (cluster.dial_as(2, 1), ballot(3, 2));
    cluster.send_as_fake_peer(2, link, &state(leader, 10));
    cluster.send_snapshot(2, link, items(11));
    let asked = |cluster: &mut Cluster| {
        let heard = cluster.take_received(2, link).expect("the connection exists");
        heard.iter().find_map(|message| {
            let Message::Read(ReadIndexMessage::Request { number, .. }) = message else {
                return None;
            };
            Some(*number)
        })
    };
    let number = asked(&mut cluster).expect("it requests the current chosen position");
    cluster.send_as_fake_peer(
        2,
        link,
        &Message::Read(ReadIndexMessage::Response { number, at: None }),
    );
    assert_eq!(asked(&mut cluster), None);
    let beat = Message::Lead { ballot: leader, chosen: 10, round: 1, beat: true };
    cluster.send_as_fake_peer(2, link, &beat);
    let number = asked(&mut cluster).expect("it asks again");
    cluster.send_as_fake_peer(
        2,
        link,
        &Message::Read(ReadIndexMessage::Response { number, at: Some(Zxid(11)) }),
    );
    cluster.send_as_fake_peer(2, link, &accept(11, leader, 11, vec![value(leader, 10, "x")]));
    assert_eq!(
        cluster.members[&1].view,
        ServingRole::WithoutQuorum,
        "the snapshot may contain part of 11"
    );
    cluster.send_as_fake_peer(2, link, &accept(12, leader, 12, vec![value(leader, 11, "x")]));
    assert_eq!(cluster.members[&1].view, ServingRole::Replica { primary: NodeId(2) });
}

#[test]
fn scenario_20_a_proposer_that_is_behind_learns_what_is_chosen_before_it_leads() {
    for (recent_entries, states) in [(1, 1), (1000, 0)] {
        let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
        (cluster.setup.limits.recent_entries, cluster.setup.limits.append_size_max) =
            (recent_entries, 1);
        cluster.setup.priorities = [(3, 9)].into();
        [1, 2].into_iter().for_each(|id| cluster.start(id));
        cluster.make_primary(1);
        (0..9).for_each(|n| drop(cluster.propose(1, &[&n.to_string()])));
        cluster.crash(1);
        cluster.start(3);
        cluster.run_until("3 leads", |cluster| cluster.primary() == Some(3));
        assert_eq!(
            (cluster.applied_items(3).len(), cluster.installed_snapshot_count()),
            (9, states)
        );
        cluster.propose(3, &["z"]);
        cluster.advance_time(ms(500));
        assert_eq!(cluster.applied_items(2).len(), 10);
    }
}

#[test]
fn scenarios_29_67_the_log_on_disk_is_compacted_after_a_checkpoint_or_kept() {
    for kept in [0, 1] {
        let mut cluster = Cluster::with_voters_tuned(1, |setup| setup.limits.recent_entries = 10);
        cluster.wait_for_agreed_primary();
        (0..100).for_each(|n| drop(cluster.propose(1, &[&n.to_string()])));
        assert_eq!(cluster.disks[&1].slots().len(), 101);
        cluster.suspend_syncs(1);
        cluster.checkpoint(1);
        cluster.crash_keeping_writes(1, kept);
        let left = cluster.disks[&1].slots().len();
        assert!(if kept == 0 { left == 101 } else { left < 40 }, "{left} records are left");
        cluster.start(1);
        cluster.wait_for_agreed_primary();
        assert_eq!(cluster.applied_items(1).len(), 100);
        cluster.propose(1, &["z"]);
        assert_eq!(cluster.applied_items(1).len(), 101);
    }
}

#[test]
fn one_snapshot_is_enough_under_write_load() {
    leaders::one_snapshot_is_enough::<Setup>();
}
