//! Members that are slow, but never slow enough for the token to time out.

use super::harness::{Cluster, ClusterHarness, ms};
use super::steps::{decide, with_items};
use base::NodeId;

/// Runs this many fsyncs, each of which takes 300 ms on the `slow` members.
fn sync_slowly(cluster: &mut Cluster, slow: &[u64], syncs: u32) {
    for _ in 0..syncs {
        slow.iter().for_each(|id| cluster.suspend_syncs(*id));
        cluster.advance_time(ms(300));
        slow.iter().for_each(|id| cluster.resume_syncs(*id));
        cluster.run_until_idle();
    }
}

/// Like [`sync_slowly`], with a write by `writer` during each fsync.
fn write_slowly(cluster: &mut Cluster, writer: u64, slow: &[u64], syncs: u32) {
    for _ in 0..syncs {
        slow.iter().for_each(|id| cluster.suspend_syncs(*id));
        cluster.propose(writer, &["w"]);
        sync_slowly(cluster, slow, 1);
    }
}

fn ring_of(cluster: &Cluster, id: u64) -> Vec<u64> {
    cluster.status(id).members.iter().map(|NodeId(id)| *id).collect()
}

fn take_warning(cluster: &mut Cluster, id: u64) -> String {
    cluster.members.get_mut(&id).unwrap().engine.take_warning().unwrap_or_default()
}

fn calm(size: u64) -> Cluster {
    let mut cluster = with_items(size, &["a"]);
    cluster.advance_time(ms(200));
    cluster
}

#[test]
fn a_member_with_a_slow_disk_stays_out_until_the_disk_has_recovered() {
    for (slow, others) in [(1, [2, 3]), (3, [1, 2])] {
        let mut cluster = calm(3);
        write_slowly(&mut cluster, 2, &[slow], 1);
        sync_slowly(&mut cluster, &[slow], 15);
        assert_eq!(ring_of(&cluster, 2), others, "one slow write is enough to start measuring");
        assert!(take_warning(&mut cluster, slow).contains("its disk is slow"));
        let epoch = cluster.status(2).epoch;
        sync_slowly(&mut cluster, &[slow], 200);
        assert_eq!(cluster.status(2).epoch, epoch, "it does not disturb the others");
        decide(&mut cluster, slow, "b");
    }
}

#[test]
fn a_member_that_is_paused_again_and_again_stays_out() {
    for pause in [320, 800] {
        let mut cluster = calm(3);
        let stutter = |cluster: &mut Cluster, times| {
            for _ in 0..times {
                cluster.pause(3);
                cluster.advance_time(ms(pause));
                cluster.resume(3);
                cluster.advance_time(ms(pause / 4));
            }
        };
        stutter(&mut cluster, 20);
        assert!(take_warning(&mut cluster, 3).contains("often paused"), "pauses of {pause} ms");
        let epoch = cluster.status(1).epoch;
        stutter(&mut cluster, 100);
        assert_eq!((ring_of(&cluster, 1), cluster.status(1).epoch), (vec![1, 2], epoch));
        decide(&mut cluster, 3, "b");
    }
}

#[test]
fn one_long_pause_does_not_keep_a_member_out() {
    let mut cluster = calm(3);
    cluster.pause(3);
    cluster.advance_time(ms(30_000));
    cluster.resume(3);
    decide(&mut cluster, 3, "b");
    assert_eq!(take_warning(&mut cluster, 3), "");
}

#[test]
fn slow_members_stay_if_the_others_are_not_a_quorum() {
    for slow in [&[2, 3][..], &[1, 2, 3]] {
        let mut cluster = calm(3);
        let epoch = cluster.status(1).epoch;
        write_slowly(&mut cluster, 1, slow, 100);
        assert_eq!((cluster.status(1).epoch, cluster.applied_items(1).len()), (epoch, 101));
    }
}

#[test]
fn a_slow_member_returns_at_once_when_the_quorum_needs_it() {
    let mut cluster = calm(3);
    write_slowly(&mut cluster, 1, &[3], 15);
    assert_eq!(ring_of(&cluster, 1), [1, 2]);
    cluster.crash(2);
    sync_slowly(&mut cluster, &[3], 5);
    assert_eq!(ring_of(&cluster, 1), [1, 3], "long before its stalls are forgotten");
    write_slowly(&mut cluster, 1, &[3], 30);
    assert_eq!(ring_of(&cluster, 1), [1, 3]);
    assert_eq!(cluster.applied_items(3), cluster.applied_items(1));
}

#[test]
fn a_slow_member_does_not_withdraw_in_favour_of_a_silent_one() {
    let mut cluster = calm(3);
    cluster.pause(2);
    cluster.advance_time(ms(3000));
    assert_eq!(ring_of(&cluster, 1), [1, 3]);
    let epoch = cluster.status(1).epoch;
    write_slowly(&mut cluster, 1, &[3], 30);
    assert_eq!((take_warning(&mut cluster, 3), cluster.status(1).epoch), (String::new(), epoch));
}
