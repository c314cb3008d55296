//! Tests of how a member relays rumours while many arrive.

use super::{TestMember, header};
use crate::id::MemberId;
use crate::wire::{DatagramKind, GossipUpdate, Rumour};
use std::ops::Range;

/// Delivers rumours of which two fit in a datagram.
fn receive_rumours(member: &mut TestMember, numbers: Range<u32>) {
    for number in numbers {
        let rumour = Rumour {
            origin: MemberId::of("a"),
            generation: 1,
            number,
            subject: number.into(),
            bytes: vec![0; 600].into(),
        };
        member.datagram(header("a", DatagramKind::Gossip, 0), &[GossipUpdate::Rumour(rumour)]);
    }
}

/// The number of the first rumour in each datagram that was sent.
fn relayed(member: &mut TestMember) -> Vec<u32> {
    let mut numbers = Vec::new();
    for (_, _, updates) in member.sent(DatagramKind::Gossip) {
        if let Some(GossipUpdate::Rumour(rumour)) = updates.first() {
            numbers.push(rumour.number);
        }
    }
    numbers
}

#[test]
fn a_full_batch_is_relayed_at_once_unless_another_was_just_sent() {
    let mut member = TestMember::new(&["a", "b", "c", "d"]);
    // The first burst is not held.
    receive_rumours(&mut member, 0..32);
    receive_rumours(&mut member, 32..34);
    assert!(relayed(&mut member).is_empty());
    receive_rumours(&mut member, 34..35);
    assert_eq!(relayed(&mut member), [32; 4]);
    receive_rumours(&mut member, 35..37);
    assert!(relayed(&mut member).is_empty());
    member.pass(5);
    assert!(relayed(&mut member).contains(&34));
    member.pass(100);
    assert!(relayed(&mut member).contains(&36));
}
