//! Admission tells apart members whose ids are equal modulo 24, 64 or 256.

use super::admission::{founded, prepared, votes};
use super::harness::{ClusterHarness, ms};
use trace::RefusalReason;

#[test]
fn founders_stop_when_a_voter_with_a_large_id_has_another_history() {
    for late in [65, 257, 1 + (3 << 60)] {
        let voters = [1, 2, late];
        let mut older = founded(&voters);
        older.crash(late);
        let mut cluster = prepared(&voters).with_seed(99);
        [1, 2].into_iter().for_each(|id| cluster.start(id));
        cluster.wait_for_agreed_primary();
        [1, 2].into_iter().for_each(|id| cluster.restart(id));
        cluster.wait_for_agreed_primary();
        cluster.disks.insert(late, older.disks[&late].clone());
        cluster.start(late);
        cluster.advance_time(ms(10_000));
        assert_eq!(cluster.primary(), None, "{late}");
        for id in voters {
            assert!(cluster.has_refusal(id, RefusalReason::TwoHistories), "{id}");
        }
    }
}

#[test]
fn the_restarts_of_one_member_do_not_hide_the_old_copy_of_another() {
    for large in [25, 385] {
        let mut cluster = founded(&[1, 2, large]);
        cluster.crash(large);
        let copy = cluster.disks[&large].clone();
        cluster.start(large);
        for _ in 0..3 {
            cluster.advance_time(ms(500));
            cluster.restart(1);
        }
        cluster.wait_for_agreed_primary();
        assert!(!cluster.take_events(large).concat().contains("does not vote"), "{large}");
        cluster.crash(1);
        cluster.lose_disk(large);
        cluster.restart(2);
        cluster.disks.insert(large, copy);
        cluster.start(large);
        cluster.advance_time(ms(10_000));
        assert!(!votes(&cluster, large) && cluster.primary().is_none(), "{large}");
    }
}
