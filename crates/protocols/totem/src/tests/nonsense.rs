//! A faulty member that violates the protocol. The other members need not interpret its messages
//! meaningfully, but they must not crash, use unbounded memory, or become unavailable to healthy
//! members.

use crate::frames::MEMBERS_MAX;
use crate::message::{CommitToken, DataPacket, LowWaterMark, Message, OldRingState, Token};
use crate::store::PACKETS_MAX;
use crate::{Config, DeliveryGuarantee, Input, Output, Ring};
use base::{Machine, NodeId, Rng, Time};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::time::Duration;

/// The faulty member's response to a received message: usually plausible, occasionally invalid.
fn answer(rng: &mut Rng, me: NodeId, liar: NodeId, heard: Message) -> Bytes {
    let odd = rng.one_in(8);
    let number = |rng: &mut Rng, good: u64| match rng.below(12) {
        0 if odd => *rng.pick(&[0, 1, 1 << 20, 1 << 61, 1 << 62]),
        1 if odd => good.saturating_sub(rng.below(100)),
        2 => good + rng.below(200),
        _ => good,
    };
    let message = match heard {
        Message::Join(mut join) => {
            join.nodes.extend([me, liar]);
            if rng.one_in(10) {
                join.nodes.insert(NodeId(rng.below(1000)));
            }
            if odd {
                join.failed.insert(*rng.pick(&[me, liar, NodeId(3)]));
                join.failed = join.failed.intersection(&join.nodes).copied().collect();
            }
            join.receives_from.clone_from(&join.nodes);
            join.expelled = BTreeMap::new();
            join.highest = number(rng, join.highest);
            Message::Join(join)
        }
        Message::Commit(CommitToken { ring, hop, mut entries }) => {
            for entry in entries.iter_mut().filter(|entry| entry.node != me) {
                if rng.one_in(9) {
                    continue;
                }
                let upto = rng.below(9);
                let (aru, high, safe) = (number(rng, upto), number(rng, upto), number(rng, 0));
                let obligation_set = [liar, NodeId(rng.below(99))].into();
                entry.old_ring.get_or_insert(OldRingState {
                    ring,
                    aru,
                    high,
                    safe,
                    obligation_set,
                });
            }
            Message::Commit(CommitToken { ring, hop: number(rng, hop + 1), entries })
        }
        Message::Token(token) => {
            let seq = number(rng, token.seq);
            let by = rng.one_in(3).then_some(liar);
            let upto = |rng: &mut Rng| number(rng, seq.min(token.aru.upto + 5));
            let count = if rng.one_in(9) { rng.below(4) as usize } else { token.stored.len() };
            let stored = (0..count).map(|_| upto(rng)).collect();
            let (aru, hop) = (LowWaterMark { upto: upto(rng), by }, number(rng, token.hop + 1));
            let recovering = token.recovering.saturating_sub(1);
            let wanted = (0..rng.below(5)).map(|_| number(rng, seq)).collect();
            let (sent, backlog) = (number(rng, token.sent), number(rng, token.backlog));
            let ring = token.ring;
            let last_sender = *rng.pick(&[me, liar, NodeId(9)]);
            Message::Token(Token {
                ring,
                hop,
                seq,
                last_sender,
                aru,
                stored,
                sent,
                backlog,
                recovering,
                wanted,
            })
        }
        Message::Packet(packet) => {
            let mut frame = Vec::new();
            let seq = number(rng, packet.seq + 1);
            let sender = if odd { NodeId(rng.below(9)) } else { liar };
            DataPacket::put_header(&mut frame, (packet.ring, seq), sender, packet.kind);
            let header = rng.below(9) as u32 | (rng.below(8) as u32) << 29;
            frame.extend_from_slice(&header.to_le_bytes());
            frame.extend_from_slice(&[7; 8]);
            return frame.into();
        }
        Message::Stored(ring, upto) => Message::Stored(ring, number(rng, upto + 1)),
        Message::Safe(ring, upto) => Message::Safe(ring, number(rng, upto + 1)),
        Message::Presence(_) | Message::Release(_) | Message::Leave(_) => heard,
    };
    message.encode()
}

fn listens(seed: u64) -> u64 {
    let mut rng = Rng::new(seed);
    let [me, liar] = *rng.pick(&[[1, 2], [2, 1]].map(|ids: [u64; 2]| ids.map(NodeId)));
    let (mut now, mut out) = (Time::from_millis(1), Vec::new());
    let mut ring = Ring::start(Config::new(me, [me, liar]), 0, now, &mut out);
    let mut heard = Vec::new();
    for step in 0..3000 {
        assert!(out.len() < 5000, "one datagram has {} answers", out.len());
        let mut answers = Vec::new();
        for output in out.drain(..) {
            match output {
                Output::Cast { datagram }
                | Output::Announce { datagram }
                | Output::Send { datagram, .. } => heard.extend(Message::decode(&datagram).ok()),
                Output::Reserve { number } => answers.push(Input::Reserved { number }),
                Output::Deliver(_)
                | Output::Safe { .. }
                | Output::Confirmed { .. }
                | Output::Transitional { .. }
                | Output::Regular { .. }
                | Output::Event(_) => {}
            }
        }
        now += Duration::from_micros(40);
        answers.into_iter().for_each(|input| ring.handle(now, input, &mut out));
        let input = match heard.pop() {
            _ if rng.one_in(50) => {
                Input::Submitted(vec![(Bytes::new(), DeliveryGuarantee::Agreed)])
            }
            Some(message) if step < 2000 => {
                let datagram = answer(&mut rng, me, liar, message);
                Input::Received { from: liar, datagram }
            }
            _ => {
                now = ring.deadline().expect("it waits for something").max(now);
                Input::TimerExpired
            }
        };
        ring.handle(now, input, &mut out);
        let store = &ring.installed_ring.store;
        assert!(store.highest_seq() - store.released_seq() <= PACKETS_MAX as u64);
        assert!(ring.bans.len() <= MEMBERS_MAX && ring.members().len() <= MEMBERS_MAX);
    }
    assert!(ring.is_operational() && ring.members() == [me], "it goes on alone");
    ring.metrics().rings
}

#[test]
fn member_survives_arbitrary_messages_from_a_faulty_peer() {
    let mut rings = 0;
    for seed in 0..300 {
        println!("seed {seed}");
        rings += listens(seed);
    }
    assert!(rings > 2000, "the liar was believed {rings} times");
}
