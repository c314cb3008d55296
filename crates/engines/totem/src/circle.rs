//! One ring as a member sees it: its packets, and what happens when the token is here.
//!
//! The same rules hold while a ring begins (`recovery`) and when it is installed (`operational`);
//! only what is sent differs. Source: Amir et al., "The Totem Single-Ring Ordering and Membership
//! Protocol", 1995, section 4. Deviations: sizes are in bytes, and beside what all have received the
//! token says what each has stored.

use crate::config::Limits;
use crate::frames::WANTED_MAX;
use crate::message::{Kind, Mark, Packet, Token};
use crate::ring_id::RingId;
use crate::store::{PACKETS_MAX, Store};
use base::{NodeId, Time};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;

/// A ring with its packets.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Circle {
    pub(crate) id: RingId,
    /// In the order in which the token visits them.
    pub(crate) members: Vec<NodeId>,
    pub(crate) store: Store,
    /// The messages of all packets up to here are delivered, or the packets were those of older rings.
    pub(crate) delivered: u64,
    /// The last packet that has ended a message.
    pub(crate) last_message: u64,
    /// The host has stored the messages of all packets up to here.
    pub(crate) stored: u64,
    /// Up to where each member has stored all, in their order, as far as it is known here.
    marks: Vec<u64>,
    /// The hop that has brought the token here last.
    hop: u64,
    /// What the token said when it left here last.
    left: Left,
    /// What this member had sent then, in bytes.
    sent: u64,
    /// What waited here then, in bytes.
    backlog: u64,
    /// Packets that this member was the last to send again.
    resent: BTreeSet<u64>,
    asked: Asked,
}

/// What a token said when it left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Left {
    hop: u64,
    seq: u64,
    aru: u64,
    safe: u64,
}

/// How often a member has asked for what it lacks since it got the last of it.
#[derive(Clone, Copy, Debug, Default, Hash)]
struct Asked {
    aru: u64,
    times: u32,
    at: Time,
}

/// What a member has to send when the token is there.
pub(crate) trait Source {
    /// How many bytes wait.
    fn backlog(&self) -> u64;

    /// Appends the body of the next packet to its header; returns whether there was anything.
    fn fill(&mut self, frame: &mut Vec<u8>) -> bool;

    /// What its packets are.
    fn kind(&self) -> Kind;
}

/// What a visit of the token has shown.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Visit {
    /// All members have stored all packets up to here.
    pub(crate) safe: u64,
    /// Whether the token has gone round since the last one.
    pub(crate) is_back: bool,
    /// Whether nobody has sent anything for a whole rotation, and all have all packets.
    pub(crate) is_quiet: bool,
    /// Whether what is safe was known a rotation before, and so to all.
    pub(crate) is_told: bool,
    /// How many packets were sent again.
    pub(crate) resent: u64,
}

impl Circle {
    pub(crate) fn new(id: RingId, members: Vec<NodeId>) -> Circle {
        Circle { id, marks: vec![0; members.len()], members, ..Circle::default() }
    }

    /// Up to where this member has stored all packets.
    pub(crate) fn stored(&self) -> u64 {
        // Those behind the last message have parts of the next one, and nothing to be stored yet. If
        // they did not count, a large message would seem to stand still.
        let is_all = self.stored >= self.last_message;
        let upto = if is_all { self.stored.max(self.delivered) } else { self.stored };
        upto.min(self.store.aru())
    }

    /// Another member has stored all packets up to here.
    pub(crate) fn has_stored(&mut self, node: NodeId, upto: u64) {
        if let Ok(place) = self.members.binary_search(&node) {
            self.marks[place] = self.marks[place].max(upto);
        }
    }

    /// All members have stored all packets up to here, says one that knows.
    pub(crate) fn have_stored(&mut self, upto: u64) {
        self.marks.iter_mut().for_each(|mark| *mark = upto.max(*mark));
    }

    /// All members have stored all packets up to here, as far as it is known. Of itself this member
    /// believes nobody else.
    pub(crate) fn safe(&mut self, me: NodeId) -> u64 {
        let place = self.members.binary_search(&me).expect("this member is in the ring");
        self.marks[place] = self.stored();
        self.marks.iter().copied().min().unwrap_or(0)
    }

    /// A packet has ended a message, which the host has to store.
    pub(crate) fn message_ends(&mut self, seq: u64) {
        if self.stored >= self.last_message {
            self.stored = self.stored.max(seq - 1);
        }
        self.last_message = seq;
    }

    /// The member that gets the token next.
    pub(crate) fn successor(&self, me: NodeId) -> NodeId {
        successor(&self.members, me)
    }

    /// Whether a token is new here. Another copy of the last one is not, nor is an older one.
    ///
    /// # Errors
    /// If no member can have sent it: its numbers do not go with what is here.
    pub(crate) fn arrives(&mut self, token: &Token) -> Result<bool, &'static str> {
        if token.hop <= self.hop {
            return Ok(false);
        }
        let Token { seq, aru, stored, wanted, .. } = token;
        // Packets get their numbers from the token, so none is ahead of it.
        let is_good = *seq >= self.left.seq.max(self.store.high())
            && seq - self.store.released() <= PACKETS_MAX as u64
            && stored.len() == self.members.len()
            && [aru.upto].iter().chain(stored).chain(wanted).all(|number| number <= seq);
        if !is_good {
            return Err("the token's sequence numbers do not match the ring");
        }
        self.hop = token.hop;
        Ok(true)
    }

    /// Whether a packet shows that the token has gone on since it was here. An older one may have been
    /// on its way for long.
    pub(crate) fn is_news(&self, packet: &Packet) -> bool {
        packet.seq > self.left.seq
    }

    /// Sends what others lack and what waits here, and notes on the token what this member has.
    /// Appends the packets to `packets`.
    pub(crate) fn visit(
        &mut self,
        (now, me): (Time, NodeId),
        token: &mut Token,
        limits: &Limits,
        source: &mut impl Source,
        packets: &mut Vec<Bytes>,
    ) -> Visit {
        // What the token said when it left, it still says after a whole rotation: so everybody has it. A
        // token that was kept here has not been anywhere.
        let is_back = token.hop > self.left.hop;
        let received = if is_back { self.left.aru.min(token.aru.upto) } else { 0 };
        let safe = self.safe_by(me, token);
        self.store.release(received.min(self.delivered));

        // However much waits at one member, it does not count for more than a full window: so all busy
        // ones get the same, and one with little to send need not wait.
        let counted = |source: &_| Source::backlog(source).min(limits.window as u64);
        let before = self.sent_meanwhile(token);
        // Each may send one packet in any case. The others fill the window up to its end, and more than
        // that by a part of a packet, so one with little to send would wait for as long as they are busy.
        let mut quota = self.quota(token, counted(source), limits).saturating_sub(before).max(1);
        let mut sent = self.resend(token, received, quota, packets);
        let resent = packets.len() as u64;
        if token.seq - self.store.released() >= limits.unstable.min(PACKETS_MAX as u64 / 2) {
            quota = 0;
        }
        while sent < quota
            && let Some(packet) = self.next(me, token.seq + 1, limits, source)
        {
            (token.seq, token.speaker) = (token.seq + 1, me);
            sent += packet.frame.len() as u64;
            packets.push(packet.frame.clone());
            let is_new = self.store.insert(packet);
            debug_assert!(is_new, "only the holder of the token gives numbers");
        }
        self.ask(now, token);
        token.aru.pass(me, self.store.aru(), token.seq);
        sent += before;
        token.sent = (token.sent + sent).saturating_sub(self.sent);
        let waits = counted(source);
        token.backlog = (token.backlog + waits).saturating_sub(self.backlog);
        (self.sent, self.backlog) = (sent, waits);
        let left = Left { hop: token.hop, seq: token.seq, aru: token.aru.upto, safe };
        let was_whole = (self.left.seq, self.left.aru) == (left.seq, left.seq);
        let is_quiet = was_whole && left.aru == left.seq && token.sent == 0;
        let is_told = safe == self.left.safe;
        self.left = left;
        Visit { safe, is_back, is_quiet, is_told, resent }
    }

    /// How many bytes this member has sent since the token has left it last, if it did not go on.
    pub(crate) fn sent_meanwhile(&self, token: &Token) -> u64 {
        if token.hop > self.left.hop { 0 } else { self.sent }
    }

    /// Adds what the token knows of stored packets to what is known here, and the other way round.
    fn safe_by(&mut self, me: NodeId, token: &mut Token) -> u64 {
        for (mark, upto) in self.marks.iter_mut().zip(&mut token.stored) {
            *mark = (*mark).max(*upto).min(token.seq);
        }
        let safe = self.safe(me);
        token.stored.clone_from(&self.marks);
        safe
    }

    /// Whether something waits at other members.
    pub(crate) fn others_wait(&self, token: &Token) -> bool {
        token.backlog > self.backlog
    }

    /// Who has stored the least.
    pub(crate) fn lowest_stored(&self, token: &Token) -> Mark {
        let marks = self.members.iter().zip(&token.stored);
        let (node, upto) = marks.min_by_key(|(_, upto)| **upto).expect("a ring has members");
        Mark { upto: *upto, by: (*upto < token.seq).then_some(*node) }
    }

    /// Sends packets that others lack; returns how many bytes these are.
    fn resend(
        &mut self,
        token: &mut Token,
        received: u64,
        quota: u64,
        packets: &mut Vec<Bytes>,
    ) -> u64 {
        let mut sent = 0;
        self.resent = self.resent.split_off(&(received + 1));
        token.wanted.retain(|seq| {
            // One is sent in any case, or a full window would never drain.
            let Some(packet) = self.store.get(*seq).filter(|_| sent == 0 || sent < quota) else {
                return *seq > received;
            };
            // It was of no use last time: perhaps this member cannot reach the one that lacks it, and
            // another one can.
            if self.resent.remove(seq) {
                return true;
            }
            self.resent.insert(*seq);
            sent += packet.frame.len() as u64;
            packets.push(packet.frame.clone());
            false
        });
        sent
    }

    /// Asks for what is missing. What was sent since the token was here last may still be on its way.
    fn ask(&mut self, now: Time, token: &mut Token) {
        let mut missing = self.store.missing(self.left.seq.min(token.seq)).peekable();
        if missing.peek().is_none() {
            return;
        }
        let aru = self.store.aru();
        if self.asked.aru != aru {
            self.asked = Asked { aru, ..Asked::default() };
        }
        if self.asked.times >= ASK_TIMES && now.since(self.asked.at) < ASK_PAUSE {
            return;
        }
        self.asked = Asked { aru, times: self.asked.times + 1, at: now };
        for seq in missing.take(WANTED_MAX) {
            if token.wanted.len() < WANTED_MAX && !token.wanted.contains(&seq) {
                token.wanted.push(seq);
            }
        }
    }

    /// How many bytes this member may send now. All members share the window by what they have to send.
    fn quota(&self, token: &Token, backlog: u64, limits: &Limits) -> u64 {
        let window = limits.window as u64;
        let others = token.sent.saturating_sub(self.sent);
        let waiting = token.backlog.saturating_sub(self.backlog) + backlog;
        let share = if waiting > window {
            // Both are far below 2^64 / window.
            (window * backlog / waiting).max(limits.datagram as u64)
        } else {
            window
        };
        window.saturating_sub(others).min(share)
    }

    fn next(
        &self,
        me: NodeId,
        seq: u64,
        limits: &Limits,
        source: &mut impl Source,
    ) -> Option<Packet> {
        let mut frame = Vec::with_capacity(limits.datagram.min(source.backlog() as usize + 64));
        let kind = source.kind();
        Packet::begin(&mut frame, (self.id, seq), me, kind);
        source.fill(&mut frame).then(|| Packet {
            ring: self.id,
            seq,
            sender: me,
            kind,
            frame: frame.into(),
        })
    }
}

/// So often a member asks for the same packets without a pause.
const ASK_TIMES: u32 = 3;
/// After that it waits so long each time: what can never arrive must not fill the network.
const ASK_PAUSE: Duration = Duration::from_millis(10);

/// The member that gets a token next, of those in the order of their ids.
pub(crate) fn successor(members: &[NodeId], me: NodeId) -> NodeId {
    let next = members.iter().find(|node| **node > me);
    *next.or(members.first()).expect("this member is in the ring")
}
