//! What a member knows when it is removed. Its service may have a client that is waiting for the
//! reconfiguration.

use super::harness::{Cluster, ClusterHarness};
use super::steps::with_items;
use crate::message::Message;
use crate::replica::message::{LinkMessage, RingCandidates};
use base::{NodeId, Rng};
use broadcast::ServingRole;
use replication::{Configuration, EngineMessage as _};
use sim_kit::cluster::members_item;

/// Executes one randomly chosen pending event. Returns whether there was one.
fn step(cluster: &mut Cluster, rng: &mut Rng) -> bool {
    let mut arrivals = cluster.net.deliverable_sides();
    if arrivals.is_empty() || rng.one_in(4) {
        return cluster.step();
    }
    // Usually deliver on the first connection only. The test is about delayed connections, so the
    // other connections have to stall for long periods.
    arrivals.truncate(if rng.one_in(8) { arrivals.len() } else { 1 });
    let (conn, side) = *rng.pick(&arrivals);
    cluster.deliver_packet(conn, side)
}

#[test]
fn a_member_that_removes_itself_knows_the_outcome_before_it_stops_serving() {
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let mut cluster = with_items(4, &["a"]);
        let leaves = rng.between(1, 4);
        let stay: Vec<u64> = (1..=4).filter(|id| *id != leaves).collect();
        let change = members_item(&stay, &[]);
        cluster.submit_texts(leaves, &[&change]);
        while cluster.members[&leaves].view != ServingRole::WithoutQuorum {
            if !step(&mut cluster, &mut rng) {
                cluster.advance_time(super::ms(1));
            }
        }
        assert_eq!(cluster.applied_items(leaves), ["a", &change], "seed {seed}");
        let engine = &cluster.members[&leaves].engine;
        assert_eq!(engine.log.committed(), engine.log.last_index(), "seed {seed}");
        assert!(engine.has_members(engine.target_configuration.as_ref().unwrap()), "seed {seed}");
    }
}

/// TCP can coalesce separate writes, so both messages may arrive in one read.
#[test]
fn commit_and_removal_in_one_read_are_handled_in_order() {
    let mut cluster = with_items(4, &["a"]);
    cluster.submit_texts(4, &[&members_item(&[1, 2, 3], &[])]);
    let has_stored_the_end = |cluster: &Cluster| {
        let engine = &cluster.members[&4].engine;
        !engine.log.configuration().1.is_member(NodeId(4))
            && engine.journal.durable == engine.journal.lsn
    };
    while !has_stored_the_end(&cluster) {
        assert!(cluster.step());
    }
    let engine = &cluster.members[&4].engine;
    let (index, decided) = engine.log.configuration();
    assert!(engine.log.committed() < index);
    let datagram = Message::Safe(engine.ring.id(), engine.ring.installed_ring.delivered).encode();
    let decided = Configuration::clone(decided);
    let candidates = RingCandidates { index, with_added: decided.clone(), decided };
    let mut bytes = Vec::new();
    LinkMessage::Datagram { datagram, is_back: true }.put(&mut bytes);
    LinkMessage::Members { members: candidates, is_back: true }.put(&mut bytes);
    let (link, mut engine) = (engine.links.link_to(NodeId(1)).unwrap(), engine.clone());
    engine.handle_bytes(link, bytes.into(), cluster.now, &mut Vec::new());
    assert_eq!((engine.view, engine.log.committed()), (ServingRole::WithoutQuorum, index));
}
