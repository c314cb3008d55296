//! Helpers shared by the replica tests.

use super::harness::{Cluster, ClusterHarness, ms};

/// An ensemble that has applied these items. Member 1 proposed them and holds the token.
pub(super) fn with_items(size: u64, texts: &[&str]) -> Cluster {
    let mut cluster = Cluster::with_voters(size);
    cluster.wait_for_agreed_primary();
    cluster.propose(1, texts);
    cluster.assert_all_applied(texts);
    cluster
}

/// Three members that have applied "a". Member 2 has proposed "b", and no step has run since.
pub(super) fn with_a_write_begun() -> Cluster {
    let mut cluster = with_items(3, &["a"]);
    cluster.submit_texts(2, &["b"]);
    cluster
}

/// Waits until all running members are in one epoch, proposes an item on member `id`, and asserts
/// that all apply it.
pub(super) fn decide(cluster: &mut Cluster, id: u64, text: &str) {
    cluster.run_until("all are in one ring", |cluster| {
        cluster.members.keys().all(|id| cluster.status(*id).members.len() == cluster.members.len())
    });
    cluster.wait_for_agreed_primary();
    cluster.propose(id, &[text]);
    cluster.advance_time(ms(100));
    for id in cluster.members.keys() {
        assert_eq!(
            cluster.applied_items(*id).last().map(String::as_str),
            Some(text),
            "member {id}"
        );
    }
}

/// Calls `strike` once for each step of a scenario. The first call gets the ensemble that `begin`
/// returns. Each later call gets a fresh ensemble that has run one more step, until the ensemble is
/// idle.
pub(super) fn at_each_step(begin: impl Fn() -> Cluster, mut strike: impl FnMut(Cluster)) {
    for steps in 0.. {
        let mut cluster = begin();
        if !(0..steps).all(|_| cluster.step()) {
            return;
        }
        println!("after {steps} steps"); // shown if the test fails
        strike(cluster);
    }
}
