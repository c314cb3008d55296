//! Disk faults: crashes at every record, corruption, failures and slow writes.

use super::harness::{Cluster, ClusterHarness, Setup, durable, members, ms};
use super::successor_of_1;
use crate::status::Role;
use crate::{Config, CorruptLogError, Paxos, PersistedState};
use base::{Lsn, NodeId, Rng, Time, Zxid};
use broadcast::{Input, RejectionReason, ServingRole, UndeliveredOutcome};
use sim_kit::cluster::scenarios::leaders;

#[test]
fn a_whole_ensemble_that_is_restarted_has_all_that_was_acknowledged() {
    leaders::restart_of_all_members_loses_nothing::<Setup>();
}

/// All members lose power at once, during an election and during a batch, and each keeps part of
/// its pending writes.
#[test]
fn scenarios_56_59_68_a_power_loss_at_every_record_loses_nothing_that_was_acknowledged() {
    for kept in 0..6_usize.pow(3) {
        let mut cluster = Cluster::led_by_1(3);
        cluster.propose(1, &["a"]);
        (1..=3).for_each(|id| cluster.suspend_syncs(id));
        cluster.propose(1, &["b", "c"]);
        cluster.advance_time(ms(300));
        cluster.feed_input(1, Input::TransferRequested { to: NodeId(2) });
        cluster.crash_keeping_writes(1, kept % 6);
        cluster.run_until_idle();
        cluster.crash_keeping_writes(2, kept / 6 % 6);
        cluster.crash_keeping_writes(3, kept / 36);
        (1..=3).for_each(|id| cluster.start(id));
        let leader = cluster.wait_for_agreed_primary();
        cluster.advance_time(ms(300));
        assert_eq!(cluster.applied_items(leader)[0], "a");
        assert_eq!(cluster.applied_items(1), cluster.applied_items(3));
    }
}

/// An acceptor must not report an unreadable vote as absent, so it refuses to start.
#[test]
fn scenario_57_a_corrupt_vote_is_refused_with_its_reason_and_the_member_starts_over() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.propose(1, &["a", "b"]);
    let recover = |state: PersistedState| {
        let config = Config::new(NodeId(3), 1, members(&[1, 2, 3], &[]));
        Paxos::recover(config, state, Rng::new(1), Time::ZERO, &mut Vec::new()).err()
    };
    let good = || durable(&cluster.disks[&3]);
    assert_eq!(recover(good()), None);
    let mut cut = good();
    cut.slots[1].body.truncate(20);
    assert_eq!(
        recover(cut),
        Some(CorruptLogError("record 2: it is shorter than its fields".to_owned()))
    );
    let mut gap = good();
    gap.slots.remove(0);
    assert_eq!(
        recover(gap),
        Some(CorruptLogError("record 2: the one before it is missing".to_owned()))
    );
    let mut short = good();
    short.applied = Zxid(9);
    let reason = "the state is at 0x9, the log ends at 0x2";
    assert_eq!(recover(short), Some(CorruptLogError(reason.to_owned())));
    cluster.lose_disk(3);
    cluster.start(3);
    cluster.advance_time(ms(1_000));
    cluster.assert_all_applied(&["a", "b"]);
}

#[test]
fn scenario_58_a_member_stays_silent_after_a_disk_failure() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.feed_input(1, Input::DiskFailed { at: Lsn(9) });
    assert_eq!(
        (cluster.status(1).role, cluster.members[&1].view),
        (Role::Silent, ServingRole::Silent)
    );
    let refused = cluster.propose(1, &["a"])[0];
    assert_eq!(
        cluster.proposal_outcome(1, refused),
        Some(Some(UndeliveredOutcome::Rejected(RejectionReason::DiskFailed)))
    );
    let leader = successor_of_1(&mut cluster);
    cluster.propose(leader, &["b"]);
    cluster.restart(1);
    cluster.wait_for_agreed_primary();
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["b"]);
}

#[test]
fn scenario_60_two_fast_disks_choose_without_that_of_the_leader() {
    let mut cluster = Cluster::led_by_1(3);
    cluster.suspend_syncs(1);
    cluster.propose(1, &["a"]);
    assert_eq!(
        (cluster.applied_items(2), cluster.applied_items(3)),
        (vec!["a".to_owned()], vec!["a".to_owned()])
    );
    assert!(cluster.applied_items(1).is_empty(), "it applies only durable values");
    cluster.net.block(3, 1);
    cluster.propose(1, &["b"]);
    assert_eq!(cluster.applied_items(2).len(), 1, "its own vote does not count yet");
    cluster.resume_syncs(1);
    assert_eq!(cluster.applied_items(1).len(), 2);
}

#[test]
fn scenario_61_completions_of_an_earlier_run_mean_nothing() {
    leaders::completions_of_an_earlier_run_mean_nothing::<Setup>();
}
