//! Flow control: how members share the network's capacity.

use super::cluster::Cluster;
use super::ms;

/// The largest number of bytes that all members together have sent in one rotation.
fn most(cluster: &Cluster, members: usize) -> usize {
    cluster.visits.windows(members).map(|visits| visits.iter().sum()).max().unwrap_or(0)
}

#[test]
fn flooding_member_respects_the_window_and_does_not_starve_others() {
    for (flooding, other) in [(0, 1), (1, 0), (2, 1)] {
        let mut cluster = Cluster::together(3);
        cluster.visits.clear();
        cluster.send(flooding, 30_000, 1000);
        cluster.run(ms(5));
        for size in [0, 10, 1000, 100_000] {
            let message_ids = cluster.send(other, 1, size);
            cluster.run(ms(3));
            assert!(cluster.checker.has(other, &message_ids), "{size} bytes wait at {other}");
        }
        assert!(cluster.member(flooding).backlog() > 1_000_000, "it still floods the ring");
        let limit = cluster.limits.window + 3 * cluster.limits.datagram;
        let most = most(&cluster, 3);
        assert!((limit / 2..=limit).contains(&most), "{most} bytes in a rotation");
    }
}

#[test]
fn busy_members_share_the_whole_window_equally() {
    let mut cluster = Cluster::together(3);
    cluster.visits.clear();
    let message_ids: Vec<_> = [0, 2].map(|node| cluster.send(node, 20_000, 1000)).into();
    cluster.run(ms(20));
    let [first, second] = [0, 1].map(|at: usize| cluster.checker.count(1, &message_ids[at]));
    assert!(first > 1000 && first.abs_diff(second) * 10 < first, "{first} and {second}");
    let rotations = cluster.visits.len() / 3;
    let sent = cluster.visits.iter().sum::<usize>() / rotations;
    assert!(sent > cluster.limits.window * 8 / 10, "{sent} bytes in a rotation of {rotations}");
}
