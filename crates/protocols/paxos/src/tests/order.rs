//! Primary order: an item is applied only on top of the items that the same leader proposed before
//! it.

use super::harness::{Cluster, ClusterHarness, ms};
use crate::value::SlotPayload;
use base::Zxid;
use broadcast::ItemBytes;

/// Leader 1 has proposed "a", and "b" on top of it. Only "b" survives: a later leader that knew of
/// neither item has put a no-op in the slot of "a".
fn only_the_second_survives() -> Cluster {
    let mut cluster = Cluster::led_by_1(3);
    cluster.isolate(1);
    cluster.propose(1, &["a", "b"]);
    cluster.crash(1);
    cluster.heal_and_reset_links();
    let second = cluster.wait_for_agreed_primary();
    cluster.start(1);
    cluster.run_until("1 has the no-op, and still \"b\" after it", |cluster| {
        (cluster.status(1).chosen, cluster.status(1).last_slot) == (3, 4)
    });
    cluster.crash(second);
    cluster.wait_for_agreed_primary();
    cluster
}

/// The items that a learner would apply if it did not skip void ones.
fn every_chosen_item(cluster: &Cluster, id: u64) -> Vec<(Zxid, ItemBytes)> {
    let log = &cluster.members[&id].engine.core.log;
    let chosen = log.votes_from(1).take(log.last_chosen_slot() as usize);
    let items = chosen.filter_map(|vote| match vote.value.payload {
        SlotPayload::Item(item) => Some((vote.value.at, ItemBytes::copy_from_slice(item))),
        SlotPayload::NoOp | SlotPayload::Quorum(_) => None,
    });
    items.collect()
}

/// Each item must directly follow the previous one by zxid.
fn assert_primary_order(applied: &[(Zxid, ItemBytes)]) {
    let mut last = Zxid::ZERO;
    for (at, item) in applied {
        assert_eq!(*at, last.next(), "{item:?} depends on an item that was never applied");
        last = *at;
    }
}

#[test]
fn scenario_32_an_item_that_outlives_its_predecessor_is_not_applied() {
    let mut cluster = only_the_second_survives();
    let leader = cluster.wait_for_primary();
    assert_eq!(every_chosen_item(&cluster, leader).len(), 1, "it is chosen");
    cluster.assert_all_applied(&[]);
    cluster.propose(leader, &["c"]);
    cluster.advance_time(ms(500));
    cluster.assert_all_applied(&["c"]);
    assert_primary_order(cluster.applied_order());
}

/// Shows why void items are needed: plain Paxos does not preserve primary order.
#[test]
#[should_panic(expected = "b\"b\" depends on an item that was never applied")]
fn scenario_32_a_learner_that_applies_all_that_is_chosen_breaks_the_order() {
    let cluster = only_the_second_survives();
    let leader = cluster.primary().expect("there is one");
    assert_primary_order(&every_chosen_item(&cluster, leader));
}
