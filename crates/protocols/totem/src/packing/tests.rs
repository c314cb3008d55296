//! Tests for packing, fragmentation and reassembly.

use super::{DeliveryGuarantee, Reassembler, SendQueue};
use base::{NodeId, Rng};
use bytes::Bytes;

fn message(rng: &mut Rng, size_max: usize) -> (Bytes, DeliveryGuarantee) {
    let sizes = [0, 1, 10, size_max - 5, size_max - 4, size_max, 3 * size_max];
    let guarantee = *rng.pick(&[DeliveryGuarantee::Agreed, DeliveryGuarantee::Safe]);
    (vec![rng.next_u64() as u8; *rng.pick(&sizes)].into(), guarantee)
}

#[test]
fn messages_round_trip_in_order_and_no_packet_is_too_large() {
    let mut rng = Rng::new(1);
    for _ in 0..2000 {
        let size_max = rng.between(40, 1500) as usize;
        let (mut queue, mut reassembler) = (SendQueue::default(), Reassembler::default());
        let messages: Vec<_> = (0..rng.below(500)).map(|_| message(&mut rng, size_max)).collect();
        messages.iter().for_each(|(text, guarantee)| queue.push(text.clone(), *guarantee));
        let mut taken = Vec::new();
        while !queue.is_empty() {
            let mut out = vec![0; 33];
            queue.fill_datagram(&mut out, size_max);
            assert!(out.len() > 33 && out.len() <= size_max, "{} of {size_max}", out.len());
            let body = Bytes::from(out).slice(33..);
            let give = |text, guarantee| taken.push((text, guarantee));
            reassembler.unpack(NodeId(1), body, 1 << 20, give).expect("it is good");
        }
        assert_eq!((taken, queue.backlog_bytes()), (messages, 0));
    }
}

#[test]
fn partly_sent_message_is_resent_in_full_in_the_next_ring() {
    let (mut queue, mut reassembler) = (SendQueue::default(), Reassembler::default());
    let text = Bytes::from(vec![7; 1000]);
    queue.push(text.clone(), DeliveryGuarantee::Agreed);
    let mut first = Vec::new();
    queue.fill_datagram(&mut first, 300);
    let nothing = |_, _| panic!("it is not whole");
    reassembler.unpack(NodeId(1), first.into(), 1000, nothing).expect("it is good");
    let waits = queue.backlog_bytes();
    queue.reset_for_new_ring();
    assert_eq!((queue.backlog_bytes(), waits < 1004), (1004, true));
    reassembler.reset_for_new_ring();
    let (mut all, mut taken) = (Vec::new(), None);
    queue.fill_datagram(&mut all, 2000);
    reassembler
        .unpack(NodeId(1), all.into(), 1000, |text, _| taken = Some(text))
        .expect("it is good");
    assert_eq!(taken, Some(text));
}

#[test]
fn malformed_messages_are_rejected_and_retain_no_memory() {
    let mut reassembler = Reassembler::default();
    let mut take = |bytes: &[u8]| {
        let body = Bytes::copy_from_slice(bytes);
        reassembler.unpack(NodeId(1), body, 10, |_, _| panic!("it is no message"))
    };
    assert_eq!(take(&[1, 0]), Err("a message has no length"));
    assert_eq!(take(&[2, 0, 0, 0, 9]), Err("a message is longer than its packet"));
    let part = |flags| [[8, 0, 0, flags].as_slice(), &[9; 8]].concat();
    assert_eq!(take(&part(0xc0)), Ok(()), "a rest from another ring");
    assert_eq!(take(&part(0x80)), Ok(()));
    assert_eq!(take(&part(0xc0)), Err("a message exceeds the size limit"));
    assert!(reassembler.parts.is_empty());
}
