//! Which UDP datagrams a member accepts. These tests act as the UDP port of member 1. Whole rings
//! over UDP are tested in the simulator.

use super::harness::ms;
use super::steps::with_items;
use crate::message::Message;
use crate::replica::DATAGRAMS;
use base::{Machine, NodeId};
use broadcast::{Input, LinkId};

const INLET: LinkId = LinkId::accepted(1000);

/// Whether member 1 accepts a Leave datagram from member 2, if the datagram arrives `later_ms`
/// milliseconds after member 2's UDP offer.
fn note_received_from(offer: &str, later_ms: u64) -> bool {
    let mut cluster = with_items(3, &["a"]);
    let engine = &mut cluster.members.get_mut(&1).unwrap().engine;
    let (mut now, out) = (cluster.now, &mut Vec::new());
    engine.config.use_udp(None);
    engine.handle(now, Input::LinkUp { link: INLET, channel: DATAGRAMS }, out);
    engine.handle_udp_offer(NodeId(2), &[offer.to_owned()], now, out);
    now += ms(later_ms);
    let leave = [&2_u64.to_le_bytes(), &Message::Leave(engine.ring.id()).encode()[..]].concat();
    for length in 0..=leave.len() {
        assert!(engine.ring.is_operational(), "a part of a datagram says nothing");
        let bytes = leave[..length].to_vec().into();
        engine.handle(now, Input::Received { link: INLET, bytes }, out);
    }
    !engine.ring.is_operational()
}

#[test]
fn datagram_is_accepted_only_soon_after_a_matching_offer() {
    assert!(note_received_from("udp=", 800));
    assert!(!note_received_from("udp=", 801));
    assert!(!note_received_from("udp=239.192.0.1:2889", 0));
}
