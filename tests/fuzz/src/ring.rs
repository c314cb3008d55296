//! The messages between the members of a Totem ring, as input to a running member.

use base::{Machine, NodeId, Time};
use bytes::Bytes;
use std::time::Duration;
use totem::{Config, DeliveryGuarantee, Input, Output, Ring, RingId};

/// Member 1 or member 3 of a ring of three receives a sequence of datagrams. Each datagram has
/// three prefix bytes: the first selects the sender or another event, and the other two are the
/// length. The member may reject datagrams, but must not panic.
pub(crate) fn member(data: &[u8]) {
    let Some((first, mut data)) = data.split_first() else { return };
    let mut member = RingHost::new(if first & 1 == 0 { 1 } else { 3 });
    while let Some(([what, low, high], rest)) = data.split_first_chunk() {
        let len = usize::from(u16::from_le_bytes([*low, *high])).min(rest.len());
        let (body, rest) = rest.split_at(len);
        member.step(*what, Bytes::copy_from_slice(body));
        data = rest;
    }
}

/// A member whose disk completes writes immediately.
struct RingHost {
    ring: Ring,
    now: Time,
    /// The member's last ring, and the highest safe sequence number in it.
    last: (RingId, u64),
    others: [NodeId; 2],
}

impl RingHost {
    fn new(me: u64) -> RingHost {
        let mut config = Config::new(NodeId(me), [1, 2, 3].map(NodeId));
        config.stores = true;
        let (now, mut out) = (Time::from_millis(1), Vec::new());
        let ring = Ring::start(config, 0, now, &mut out);
        let others = if me == 1 { [2, 3] } else { [1, 2] }.map(NodeId);
        let mut member = RingHost { ring, now, last: Default::default(), others };
        member.perform(out);
        member
    }

    fn step(&mut self, what: u8, body: Bytes) {
        let node = self.others[usize::from(what & 1)];
        self.now += Duration::from_micros(40);
        match what >> 1 & 7 {
            0 => self.feed_ring(Input::Received { from: node, datagram: body }),
            1 => {
                self.now = self.ring.deadline().map_or(self.now, |deadline| deadline.max(self.now));
                self.feed_ring(Input::TimerExpired);
            }
            2 => self.feed_ring(Input::Submitted(vec![(body, DeliveryGuarantee::Safe)])),
            3 => self.feed_ring(Input::Closed { node }),
            4 => self.feed_ring(Input::Confirm { number: 1 }),
            // The member was busy or paused.
            _ => self.now += Duration::from_millis(100 * u64::from(what >> 4)),
        }
    }

    /// Gives the ring an input, and performs all resulting outputs.
    fn feed_ring(&mut self, input: Input) {
        let mut out = Vec::new();
        self.ring.handle(self.now, input, &mut out);
        self.perform(out);
    }

    fn perform(&mut self, out: Vec<Output>) {
        let mut answers = Vec::new();
        for output in out {
            match output {
                Output::Reserve { number } => answers.push(Input::Reserved { number }),
                Output::Deliver(delivery) => {
                    let (ring, seq) = (self.last.0, delivery.seq);
                    answers.push(Input::Stored { ring, seq });
                }
                Output::Safe { seq } => {
                    assert!(self.last.1 <= seq, "what was safe is so no more");
                    self.last.1 = seq;
                }
                Output::Regular { ring, members } => {
                    assert!(self.last.0 < ring, "ring {ring} comes after {}", self.last.0);
                    assert!(members.is_sorted() && !members.is_empty());
                    self.last = (ring, 0);
                }
                Output::Cast { .. }
                | Output::Announce { .. }
                | Output::Send { .. }
                | Output::Confirmed { .. }
                | Output::Transitional { .. }
                | Output::Event(_) => {}
            }
        }
        answers.into_iter().for_each(|answer| self.feed_ring(answer));
    }
}
