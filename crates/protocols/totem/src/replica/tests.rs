//! Tests that run whole ensembles of replicas.

mod crashes;
mod dialling;
mod harness;
mod pace;
mod partitions;
mod releases;
mod removal;
mod settings;
mod steps;
mod udp;

use base::NodeId;
use broadcast::ItemBatch;
use harness::{Cluster, ClusterHarness, Setup, ms};
use sim_kit::cluster::text_item;

#[test]
fn an_item_of_any_member_is_applied_by_all() {
    let mut cluster = Cluster::with_voters(3);
    cluster.wait_for_agreed_primary();
    for id in 1..=3 {
        cluster.propose(id, &["a", "b"]);
        cluster.advance_time(ms(100));
    }
    cluster.assert_all_applied(&["a", "b", "a", "b", "a", "b"]);
}

#[test]
fn an_item_as_large_as_a_frame_is_applied_in_order_with_small_ones() {
    let mut cluster = Cluster::empty(&[1, 2, 3], &[]);
    cluster.setup.limits.frame_size_max = 100_000;
    let large = "x".repeat(cluster.setup.limits.frame_size_max);
    (1..=3).for_each(|id| cluster.start(id));
    cluster.wait_for_agreed_primary();
    cluster.propose(2, &["a", &large, "b"]);
    cluster.advance_time(ms(1000));
    cluster.assert_all_applied(&["a", &large, "b"]);
}

/// Member 2 lacks a packet from member 3, so member 2 does not deliver its own item before the ring
/// breaks. Member 1 does deliver that item, and brings it into the next ring.
#[test]
fn an_item_that_only_others_had_when_the_ring_broke_counts_once() {
    let mut cluster = Cluster::with_voters(3);
    cluster.wait_for_agreed_primary();
    cluster.propose(3, &["0"]); // member 3 now holds the token
    cluster.net.block(3, 2);
    cluster.propose(3, &["a"]);
    let contexts = cluster.submit_texts(2, &["b", "c"]);
    let last = |cluster: &Cluster, id| cluster.members[&id].engine.log.last_index();
    while last(&cluster, 1) < 3 {
        for (conn, side) in cluster.net.deliverable_sides() {
            cluster.deliver_packet(conn, side);
        }
    }
    cluster.net.block(1, 2); // member 1 would retransmit the packet
    cluster.run_until_idle();
    assert_eq!(last(&cluster, 2), 1);
    cluster.crash(3);
    cluster.heal_and_reset_links();
    cluster.advance_time(ms(1000));
    assert_eq!(cluster.applied_items(2), ["0", "a", "b", "c"]);
    for context in contexts {
        assert_eq!(cluster.proposal_outcome(2, context), Some(None), "its client gets the answer");
    }
}

/// The sender's service proposes such an item again, so the item would be applied twice.
#[test]
fn a_proposal_of_an_earlier_epoch_is_not_appended() {
    let mut cluster = steps::with_items(3, &["a"]);
    let earlier = cluster.status(1).epoch;
    cluster.crash(3);
    steps::decide(&mut cluster, 1, "b");
    let replica = &mut cluster.members.get_mut(&1).expect("it runs").engine;
    let current = replica.status().epoch;
    assert!(current > earlier);
    let mut bytes = Vec::new();
    ItemBatch::put([text_item("c")].iter(), &mut bytes);
    let items = ItemBatch::read(bytes.into()).expect("it was written just now");
    for (epoch, added) in [(earlier, 0), (current, 1)] {
        let before = replica.log.last_index();
        replica.append_delivered_proposal(NodeId(2), epoch, items.clone(), &mut Vec::new());
        assert_eq!(replica.log.last_index(), before + added, "epoch {epoch}");
    }
}

#[test]
fn reconfiguration_succeeds_during_writes() {
    let mut cluster = Cluster::with_voters(5);
    cluster.wait_for_agreed_primary();
    cluster.propose(2, &["a", &sim_kit::cluster::members_item(&[1, 2, 3], &[]), "b"]);
    cluster.run_until("two are left out", |cluster| {
        let configuration = cluster.status(1).configuration;
        !configuration.is_joint() && configuration.members().count() == 3
    });
    cluster.propose(3, &["c"]);
    cluster.advance_time(ms(100));
    cluster.crash(4);
    cluster.crash(5);
    cluster.propose(1, &["d"]);
    cluster.advance_time(ms(100));
    assert_eq!(cluster.applied_items(2).last().map(String::as_str), Some("d"), "three are enough");
}

#[test]
fn random_simulations_uphold_the_engine_contract() {
    if let Some(reached) = sim_kit::cluster::chaos::run_seeds::<Setup>("REPLICA", 150) {
        assert!(reached.applied > 60 && reached.led > 60 && reached.reads > 60, "{reached:?}");
        assert!(reached.states > 0 && reached.changes > 5, "{reached:?}");
    }
}

/// Golden transcripts. `docs/protocols/engines.md` explains how to read them.
#[test]
fn scripts_match_their_golden_transcripts() {
    let scripts = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    sim_kit::cluster::scripts::check_scripts::<Setup>(&scripts);
}
