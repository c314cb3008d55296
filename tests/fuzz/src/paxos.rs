//! The messages between Paxos members: as bytes to decode, and as input to a running member.

use base::{Lsn, Machine, NodeId, Rng, Time};
use broadcast::{Input, LinkId, Output, Proposal, ReadLevel, ServingRole};
use bytes::Bytes;
use paxos::synod::{DurableRecord, Message};
use paxos::{Config, Configuration, PEERS, Paxos, PersistedState, ReplicationLimits};
use replication::frames::{put_frame, put_words};
use std::time::Duration;

/// A message or record of single-decree Paxos, with and without a valid checksum.
pub(crate) fn synod(data: &[u8]) {
    let mut sealed = Vec::new();
    put_frame(&mut sealed, |out| out.extend_from_slice(data));
    for bytes in [Bytes::copy_from_slice(data), sealed.into()] {
        let message = Message::decode(&bytes);
        let record = DurableRecord::decode(&bytes);
        assert!(message.is_err() || record.is_err(), "a record passes for a message");
        message.iter().for_each(|message| assert_eq!(message.encode(), bytes));
        record.iter().for_each(|record| assert_eq!(record.encode(), bytes));
    }
}

/// One of three members receives a sequence of message bodies. Each body has two prefix bytes: the
/// first selects the sender and the link, and the second is the length. The member may reject
/// messages, but must not panic.
pub(crate) fn member(mut data: &[u8]) {
    let mut member = PaxosHost::new();
    while let Some(([what, len], rest)) = data.split_first_chunk() {
        let (body, rest) = rest.split_at(usize::from(*len).min(rest.len()));
        member.step(*what, body);
        data = rest;
    }
}

/// Member 1, with a host whose operations all succeed immediately.
struct PaxosHost {
    engine: Paxos,
    now: Time,
    durable: Lsn,
    /// `asks` holds the links that members 2 and 3 have opened to this member. `answers` holds the
    /// links that this member has opened to them.
    asks: [Option<LinkId>; 2],
    answers: [Option<LinkId>; 2],
    links: u64,
    view: ServingRole,
    chosen: u64,
}

impl PaxosHost {
    fn new() -> PaxosHost {
        let member = |id| (NodeId(id), [id.to_string()].into());
        let initial = Configuration::new([1, 2, 3].map(member), []).expect("good members");
        let mut config = Config::new(NodeId(1), 7, initial);
        config.limits = ReplicationLimits {
            recent_entries: 2,
            append_size_max: 100,
            ..ReplicationLimits::default()
        };
        let (mut out, now) = (Vec::new(), Time::ZERO);
        let engine = Paxos::recover(config, PersistedState::default(), Rng::new(1), now, &mut out);
        let (engine, role) = (engine.expect("nothing is there"), ServingRole::WithoutQuorum);
        let (asks, answers) = Default::default();
        let (durable, links, chosen) = (Lsn::ZERO, 0, 0);
        let mut member =
            PaxosHost { engine, now, durable, asks, answers, links, view: role, chosen };
        member.perform(out);
        member
    }

    fn step(&mut self, what: u8, body: &[u8]) {
        let peer = usize::from(what & 1);
        match what >> 1 & 7 {
            // Control frames have their own target, and one of them rightly stops the member.
            0..6 if body.first().is_some_and(|kind| *kind >= FIRST_CONTROL_KIND) => {}
            0..3 => {
                let link = self.asks[peer].unwrap_or_else(|| self.accept_peer(peer));
                self.receive_frame(link, |out| out.extend_from_slice(body));
            }
            3..6 => {
                if let Some(link) = self.answers[peer] {
                    self.receive_frame(link, |out| out.extend_from_slice(body));
                }
            }
            6 => {
                self.now += Duration::from_millis(u64::from(what >> 4) * 100);
                self.feed_engine(Input::TimerExpired);
            }
            _ => {
                let (tag, item) = (broadcast::RequestTag(1), Bytes::copy_from_slice(body));
                let last = if let ServingRole::Primary { last } = self.view {
                    last
                } else {
                    base::Zxid::ZERO
                };
                self.feed_engine(Input::Proposed(vec![Proposal {
                    context: tag,
                    at: last.next(),
                    item,
                }]));
                let level = ReadLevel::Linearizable;
                self.feed_engine(Input::ReadRequested { context: tag, level });
            }
        }
    }

    /// A peer connects and sends its greeting.
    fn accept_peer(&mut self, peer: usize) -> LinkId {
        self.links += 1;
        let link = LinkId::accepted(self.links);
        self.asks[peer] = Some(link);
        self.feed_engine(Input::LinkUp { link, channel: PEERS });
        self.greet(link, peer, true);
        link
    }

    fn greet(&mut self, link: LinkId, peer: usize, is_first: bool) {
        let mut introduction = Vec::new();
        replication::put_anonymous_introduction(NodeId(peer as u64 + 2), &mut introduction);
        self.feed_engine(Input::Received { link, bytes: introduction.into() });
        self.receive_frame(link, |out| {
            out.extend_from_slice(if is_first { b"\x01QPAX\x01\0" } else { b"\x02\x01\0" });
            put_words(out, &[7, 0, peer as u64 + 2]);
            put_words(out, if is_first { &[1] } else { &[] });
        });
    }

    /// Delivers a message with a valid checksum.
    fn receive_frame(&mut self, link: LinkId, put: impl FnOnce(&mut Vec<u8>)) {
        let mut bytes = Vec::new();
        put_frame(&mut bytes, put);
        self.feed_engine(Input::Received { link, bytes: bytes.into() });
    }

    /// Gives the engine an input, and performs all resulting outputs.
    fn feed_engine(&mut self, input: Input) {
        let mut out = Vec::new();
        self.engine.handle(self.now, input, &mut out);
        let status = self.engine.status();
        assert!(self.chosen <= status.chosen && status.chosen <= status.last_slot);
        self.chosen = status.chosen;
        self.perform(out);
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others need no host")]
    fn perform(&mut self, out: Vec<Output>) {
        let mut written = self.durable;
        let (mut dialled, mut fetched) = (Vec::new(), None);
        for output in out {
            match output {
                Output::Persist { lsn, .. } => {
                    assert!(lsn > written, "records are numbered in their order");
                    written = lsn;
                }
                Output::Dial { link, addresses, .. } => {
                    dialled.push((link, usize::from(addresses[0] != "2")));
                }
                Output::Close { link } => {
                    let all = self.asks.iter_mut().chain(&mut self.answers);
                    all.filter(|open| **open == Some(link)).for_each(|open| *open = None);
                }
                Output::FetchSnapshot { link, at, .. } => fetched = Some((link, at)),
                Output::View(role) => self.view = role,
                Output::Fatal { reason } => panic!("{reason}"),
                _ => {}
            }
        }
        if written > self.durable {
            self.durable = written;
            self.feed_engine(Input::Durable { upto: written });
        }
        if let Some((link, at)) = fetched {
            self.feed_engine(Input::SnapshotReceived { link });
            self.feed_engine(Input::SnapshotInstalled { link, at, rest: Bytes::new() });
        }
        for (link, peer) in dialled {
            self.answers[peer] = Some(link);
            self.feed_engine(Input::LinkUp { link, channel: PEERS });
            self.greet(link, peer, false);
        }
    }
}

const FIRST_CONTROL_KIND: u8 = 0xf0;
