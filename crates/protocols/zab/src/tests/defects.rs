//! Regression tests for ZooKeeper bugs, named by their number in ZooKeeper's issue tracker. The
//! comment on each test describes the bug.

use super::harness::{Cluster, ClusterHarness, ensemble_text, packet, text_item};
use super::{at, ms, z};
use crate::QUORUM;
use broadcast::Input;
use trace::SyncMethod;
use wire::quorum::PacketKind;

/// A server kept its in-memory state across an election, and so overlooked entries that it had
/// logged but not applied.
#[test]
fn zk_2845_logged_but_uncommitted_entries_are_not_hidden() {
    let mut cluster = Cluster::elected(3);
    cluster.hold(3, 1, QUORUM);
    cluster.hold(3, 2, QUORUM);
    cluster.propose(3, &["void"]);
    cluster.isolate(3);
    cluster.run_until("2 leads", |cluster| cluster.leaders() == [2]);
    assert_eq!(cluster.marks(3).last, at(1, 1), "the log's end, not the state's");
    cluster.heal();
    cluster.elect();
    cluster.propose(2, &["a"]);
    cluster.crash(3);
    cluster.start_and_elect(&[3]);
    cluster.assert_all_applied(&["a"]);
    assert_eq!(cluster.on_disk(3), ["a"]);
}

/// A learner got a plain DIFF because its last zxid was within the range of the leader's entries,
/// although no entry of the leader had that zxid.
#[test]
fn zk_1154_a_zxid_in_range_is_looked_up() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    for id in [1, 2] {
        cluster.prepare_disk(id, (2, 2), &[(z(1, 1), "a"), (z(2, 1), "b"), (z(2, 2), "c")]);
    }
    cluster.prepare_disk(3, (1, 1), &[(z(1, 1), "a"), (z(1, 2), "void"), (z(1, 3), "void too")]);
    cluster.start_and_elect(&[1, 2]);
    cluster.start_and_elect(&[3]);
    assert_eq!(cluster.method(2, 3), Some(SyncMethod::Snap));
    cluster.assert_all_applied(&["a", "b", "c"]);
}

/// NEWLEADER was acknowledged before the DIFF was on disk.
#[test]
fn zk_3911_newleader_is_acknowledged_when_the_history_is_durable() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.prepare_disk(1, (1, 1), &[]);
    cluster.prepare_disk(3, (1, 1), &[(z(1, 1), "a")]);
    cluster.hold_disk(1);
    cluster.restart(1);
    cluster.restart(3);
    cluster.advance_time(ms(500));
    cluster.sync_disk(1, 1); // the promise
    assert_eq!(cluster.leader(), None, "no leader serves while only one disk has the history");
    cluster.sync_disk(1, 1); // the entry, but not the epoch
    assert_eq!(cluster.leader(), None);
    cluster.sync_disk(1, 1);
    assert_eq!(cluster.leader(), Some(3));
    cluster.crash(1);
    cluster.isolate(3);
    cluster.restart(1);
    cluster.restart(2);
    cluster.elect_among(&[1, 2]);
    assert_eq!([1, 2].map(|id| cluster.applied_items(id)), [["a"], ["a"]]);
}

/// The epoch was written before the history.
#[test]
fn zk_4643_the_epoch_is_written_after_the_history() {
    for durable in 0..4 {
        let mut cluster = Cluster::with_logs([&[], &["a"], &["a"]]);
        cluster.start_and_elect(&[2, 3]);
        cluster.restart(1);
        cluster.hold_disk(1);
        for _ in 0..durable {
            cluster.advance_time(ms(50));
            cluster.sync_disk(1, 1);
        }
        cluster.crash(1);
        cluster.crash(3);
        cluster.start_and_elect(&[1]);
        cluster.assert_all_applied(&["a"]);
    }
}

/// A follower handed the history to its log thread, and acknowledged the history before the fsync.
#[test]
fn zk_4646_zk_4785_an_acknowledgement_waits_for_fsync() {
    let mut cluster = Cluster::with_logs([&[], &["a"], &["a"]]);
    cluster.hold_disk(1);
    cluster.hold_disk(2);
    cluster.start_all();
    cluster.advance_time(ms(500));
    for id in [1, 2] {
        cluster.sync_disk(id, 1);
    }
    cluster.advance_time(ms(500));
    assert_eq!(cluster.leader(), None, "all is written, and nothing synced");
    cluster.crash(1);
    cluster.crash(2);
    assert_eq!(cluster.epochs(1), (2, 1));
}

/// The ACK of a proposal overtook the ACK of NEWLEADER, so all followers kept rejoining.
#[test]
fn zk_4685_joining_under_load_succeeds() {
    let mut cluster = Cluster::elected(3);
    cluster.crash(1);
    cluster.restart(1);
    cluster.hold_disk(1);
    for n in 0..20 {
        cluster.propose(3, &[&format!("{n}")]);
        cluster.sync_disk(1, 1);
        cluster.advance_time(ms(10));
    }
    cluster.release_disk(1);
    cluster.elect();
    assert_eq!(cluster.applied_items(1).len(), 20);
    assert_eq!(cluster.lost(3).len(), 1, "only its crash: {:?}", cluster.lost(3));
}

/// A COMMIT between NEWLEADER and UPTODATE found an empty queue.
#[test]
fn zk_4394_a_commit_after_newleader_finds_its_proposal() {
    let mut cluster = Cluster::elected(3);
    cluster.crash(1);
    cluster.hold_disk(2);
    cluster.propose(3, &["a"]); // uncommitted: only 3 has it
    cluster.hold(1, 3, QUORUM);
    cluster.restart(1);
    for _ in 0..2 {
        cluster.advance_time(ms(50));
        cluster.release_some(1, 3, 1);
    }
    cluster.release_disk(2); // committed while 1 is between NEWLEADER and UPTODATE
    cluster.heal();
    cluster.elect();
    cluster.assert_all_applied(&["a"]);
}

/// The synchronized entries were not yet applied when the follower began to serve.
#[test]
fn zk_3023_follower_applies_synchronized_entries_before_serving() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    cluster.crash(1);
    cluster.propose(3, &["b"]);
    cluster.restart(1);
    cluster.run_until("1 serves", |cluster| cluster.status(1).serving);
    assert_eq!(cluster.applied_items(1), ["a", "b"]);
}

/// A snapshot that existed only in memory counted as history.
#[test]
fn zk_3642_a_snapshot_counts_only_once_durable() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.setup.limits.force_snapshot = true;
    cluster.start_and_elect(&[2, 3]);
    cluster.propose(3, &["a", "b"]);
    cluster.restart(1);
    cluster.hold_disk(1);
    cluster.advance_time(ms(100));
    cluster.sync_disk(1, 1); // the promise; the snapshot is in memory, but not on disk
    cluster.advance_time(ms(100));
    cluster.crash(3);
    cluster.advance_time(ms(1_000));
    assert_eq!(cluster.marks(1).last, at(0, 0), "it claims nothing of that state");
    cluster.crash(1);
    cluster.setup.limits.force_snapshot = false;
    cluster.start_and_elect(&[1]);
    cluster.crash(1);
    cluster.start_and_elect(&[1]);
    cluster.assert_all_applied(&["a", "b"]);
}

/// NEWLEADER was queued before the proposals that were made during a snapshot transfer.
#[test]
fn zk_3104_proposals_during_a_snapshot_transfer_are_not_missed() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.setup.limits.force_snapshot = true;
    cluster.start_and_elect(&[2, 3]);
    cluster.propose(3, &["a"]);
    cluster.hold_states(3);
    cluster.restart(1);
    cluster.propose(3, &["b", "c"]);
    cluster.crash(2);
    cluster.advance_time(ms(100));
    cluster.release_states(3);
    cluster.start_and_elect(&[2]);
    cluster.crash(1);
    cluster.start_and_elect(&[1]);
    cluster.assert_all_applied(&["a", "b", "c"]);
}

/// A follower's cache of recent entries had a gap. When the follower became leader, it passed the
/// gap on to its learners.
#[test]
fn zk_4925_leader_restored_from_a_snapshot_serves_no_gap() {
    let mut cluster = Cluster::elected(3);
    cluster.propose(3, &["a"]);
    cluster.crash(2);
    cluster.propose(3, &["b"]);
    cluster.crash(1);
    cluster.run_until_stable();
    cluster.setup.limits.force_snapshot = true;
    cluster.crash(3);
    cluster.restart(3);
    cluster.restart(2); // receives a snapshot
    assert_eq!(cluster.elect(), 3);
    cluster.setup.limits.force_snapshot = false;
    cluster.propose(3, &["c"]);
    cluster.crash(3);
    cluster.restart(1); // has a and b
    assert_eq!(cluster.elect(), 2);
    cluster.assert_all_applied(&["a", "b", "c"]);
}

/// A leader's DIFF has a gap, which must not reach the follower's log.
#[test]
fn zk_4925_follower_rejects_a_diff_with_a_gap() {
    let mut cluster = Cluster::empty(&ensemble_text(3, 0));
    cluster.play(2);
    cluster.play(3);
    cluster.prepare_disk(1, (1, 1), &[(z(1, 1), "a")]);
    cluster.restart(1);
    cluster.run_until_idle();
    let link = cluster.lead(3, 1, 1, z(1, 3));
    cluster.offer(3, link, 2);
    cluster.send(3, link, &packet(PacketKind::Diff, z(1, 3), None));
    cluster.send(3, link, &packet(PacketKind::Proposal, z(1, 3), Some(b"c")));
    assert_eq!(cluster.refusals(1), ["proposal 0x100000003 does not follow 0x100000001"]);
    assert_eq!(cluster.on_disk(1), ["a"]);
}

/// A DIFF that was read from the log skipped over a gap.
#[test]
fn zk_2846_zk_2418_a_log_with_a_gap_is_not_served() {
    let gaps: [&[(i64, &str)]; 3] = [
        &[(1, "a"), (2, "b"), (3, "c")], // ends before the entries in memory
        &[(1, "a"), (3, "c"), (4, "d"), (5, "e")], // a gap in the middle
        &[(3, "c"), (4, "d"), (5, "e")], // a gap at the start
    ];
    for log in gaps {
        let mut cluster = Cluster::empty(&ensemble_text(3, 0));
        cluster.setup.limits.recent_entries = 1;
        cluster.start_and_elect(&[2, 3]);
        cluster.propose(3, &["a", "b", "c", "d", "e"]);
        cluster.play(1);
        let link = cluster.learner(1, 3, PacketKind::FollowerInfo);
        cluster.answer_log_by_hand(3);
        cluster.promise(1, link, 0, 0);
        let log = log.iter().map(|(counter, text)| (at(1, *counter), text_item(text))).collect();
        let link_there = cluster.asked_for_log(3);
        cluster.input(3, Input::LogRead { link: link_there, entries: log });
        assert_eq!(cluster.method(3, 1), Some(SyncMethod::Snap));
    }
}

/// The bounds of the entries in memory were wrong after a start.
#[test]
fn zk_3526_zk_4352_learner_behind_the_cached_entries_catches_up() {
    let mut cluster = Cluster::with_logs([&["a"], &["a", "b", "c"], &["a", "b", "c"]]);
    cluster.setup.limits.recent_entries = 1;
    cluster.start_and_elect(&[2, 3]);
    cluster.start_and_elect(&[1]);
    cluster.assert_all_applied(&["a", "b", "c"]);
}

/// Crashes after each step of writing the epochs. The vote must match the epochs on disk.
#[test]
fn zk_4269_zk_1653_zk_335_zk_582_epochs_match_the_disk_after_a_crash() {
    for records in 0..3 {
        let mut cluster = Cluster::elected(3);
        cluster.propose(3, &["a"]);
        cluster.crash(3);
        for id in [1, 2] {
            cluster.crash(id);
        }
        cluster.restart(1);
        cluster.restart(2);
        cluster.hold_disk(1);
        cluster.hold_disk(2);
        cluster.advance_time(ms(500));
        for id in [1, 2] {
            cluster.sync_disk(id, records);
        }
        for id in [1, 2] {
            cluster.crash(id);
            let (accepted, current) = cluster.epochs(id);
            cluster.restart(id);
            let status = cluster.marks(id);
            assert_eq!((status.accepted_epoch, status.current_epoch), (accepted, current));
        }
        cluster.start_all();
        cluster.elect();
        cluster.assert_all_applied(&["a"]);
    }
}

/// A member without a usable state must not vote as if it had one.
#[test]
fn zk_2678_a_member_that_needs_a_snapshot_has_no_vote() {
    let mut cluster = Cluster::with_logs([&["a"], &["a"], &["a", "void"]]);
    cluster.purge(3, z(1, 2));
    cluster.start_and_elect(&[1, 2]);
    cluster.restart(3);
    cluster.hold_states(2);
    cluster.advance_time(ms(1_000));
    cluster.crash(2);
    assert_eq!(cluster.elect(), 1, "3 has a log that leads nowhere");
    cluster.start_and_elect(&[2]);
    cluster.assert_all_applied(&["a"]);
}
