//! Hosts that start again after another host has taken over their id.

use super::harness::{Cluster, ClusterHarness, ensemble_text};
use super::{ORDERS, guarded, ms};

const REFUSED: &str = "a replaced host runs as member";

/// Starts a member whose own line has this host. The other members list it at `m<id>`.
fn start_on(cluster: &mut Cluster, id: u64, host: &str) {
    let lines = ensemble_text(3, 0).replace(&format!("=m{id}:"), &format!("={host}:"));
    cluster.restart_with_members(id, &lines);
    cluster.advance_time(ms(5_000));
}

/// Three members that have "a". The own line of `id` has this host.
fn serving_with(id: u64, host: &str) -> Cluster {
    let mut cluster = guarded(3);
    start_on(&mut cluster, id, host);
    cluster.start_all();
    let leader = cluster.elect();
    cluster.propose(leader, &["a"]);
    cluster.advance_time(ms(3_000));
    cluster
}

#[test]
fn a_replaced_host_does_not_take_the_place_of_its_stopped_successor() {
    for [id, other, third] in ORDERS {
        let mut cluster = serving_with(id, "old");
        let old = cluster.copy_disk(id);
        cluster.replace_disk(id);
        cluster.start_and_elect(&[id]);
        cluster.advance_time(ms(3_000));
        let successor = cluster.copy_disk(id);
        // The other members must remember the successor across a restart.
        (1..=3).for_each(|member| cluster.crash(member));
        cluster.start_and_elect(&[other, third]);

        cluster.restore_disk(id, old);
        start_on(&mut cluster, id, "old");
        assert_eq!(cluster.serving(), [other.min(third), other.max(third)]);
        assert!(cluster.refusals(other).iter().any(|reason| reason.starts_with(REFUSED)));

        [id, third].into_iter().for_each(|member| cluster.crash(member));
        cluster.restore_disk(id, successor);
        cluster.start_and_elect(&[id]);
    }
}

#[test]
fn a_member_with_another_own_line_returns_on_an_earlier_disk() {
    for hosts @ [first, latest, restored] in [
        ["private", "private", "private"],
        ["private", "private", "other-private"],
        ["private", "other-private", "private"],
        ["0.0.0.0", "0.0.0.0", "0.0.0.0"],
        ["m3", "m3", "0.0.0.0"],
        ["m3", "m3", "M3"],
        ["old", "m3", "m3"],
    ] {
        let mut cluster = serving_with(3, first);
        let earlier = cluster.copy_disk(3);
        cluster.crash(3);
        start_on(&mut cluster, 3, latest);
        cluster.crash(3);
        cluster.restore_disk(3, earlier);
        start_on(&mut cluster, 3, restored);
        assert_eq!(cluster.serving(), [1, 2, 3], "{hosts:?}");
    }
}

#[test]
fn a_member_may_change_the_spelling_of_its_own_line() {
    let mut cluster = serving_with(3, "m3");
    for host in ["alias", "m3", "0.0.0.0"] {
        cluster.crash(3);
        start_on(&mut cluster, 3, host);
        assert_eq!(cluster.serving(), [1, 2, 3], "{host}");
    }
}

#[test]
fn a_refused_member_joins_once_its_own_line_is_corrected() {
    let mut cluster = serving_with(3, "old");
    let earlier = cluster.copy_disk(3);
    cluster.crash(3);
    start_on(&mut cluster, 3, "m3");
    cluster.crash(3);
    cluster.restore_disk(3, earlier);
    for (host, serving) in [("old", &[1, 2][..]), ("m3", &[1, 2, 3])] {
        start_on(&mut cluster, 3, host);
        assert_eq!(cluster.serving(), serving, "{host}");
        cluster.crash(3);
    }
}
