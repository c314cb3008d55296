//! A member that cannot dial the others, as behind a one-way firewall.

use super::harness::{Cluster, ClusterHarness, ms};
use super::steps::decide;

fn with_third_behind_a_firewall() -> Cluster {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.limits.recent_entries = 1;
    (1..=2).for_each(|id| cluster.net.refuse_dials(3, id));
    (1..=2).for_each(|id| cluster.start(id));
    cluster.wait_for_agreed_primary();
    cluster
}

#[test]
fn a_member_that_cannot_dial_the_first_voter_reports_its_sessions() {
    let mut cluster = with_third_behind_a_firewall();
    cluster.start(3);
    decide(&mut cluster, 3, "a");
    cluster.crash(2);
    decide(&mut cluster, 3, "b");
    cluster.members.get_mut(&1).unwrap().messages.clear();
    cluster.advance_time(ms(1000));
    assert_eq!(cluster.members[&1].messages.len(), 10, "one report with each heartbeat");
}

#[test]
fn sessions_are_reported_while_only_the_ring_reaches_the_first_voter() {
    for stores_identity in [false, true] {
        let mut cluster = Cluster::empty(&[1, 2, 3, 4], &[]);
        cluster.setup.stores_identity = stores_identity;
        cluster.session_report = "sessions".into();
        (1..=4).for_each(|id| cluster.start(id));
        cluster.advance_time(ms(3000));
        decide(&mut cluster, 3, "a");
        // Members 1 and 3 are not neighbours in the ring.
        cluster.block_between(1, 3);
        cluster.members.get_mut(&1).unwrap().messages.clear();
        cluster.advance_time(ms(1000));
        let reports = cluster.members[&1].messages.len();
        assert_eq!(
            reports,
            30 + 20,
            "each heartbeat of three members in the ring, and of two directly"
        );
    }
}

#[test]
fn a_member_that_cannot_dial_anyone_fetches_the_state() {
    let mut cluster = with_third_behind_a_firewall();
    (0..20).for_each(|_| drop(cluster.propose(1, &["a"])));
    cluster.start(3);
    decide(&mut cluster, 3, "b");
    assert_eq!((cluster.installed_snapshot_count(), cluster.applied_items(3).len()), (1, 21));
}
