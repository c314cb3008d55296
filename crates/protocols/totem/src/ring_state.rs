//! One ring as a member sees it: its packets, and the processing of the token.
//!
//! The same rules apply while a ring is starting (`recovery`) and after it is installed
//! (`operational`); only the content of the packets differs. Source: Amir et al., "The Totem
//! Single-Ring Ordering and Membership Protocol", 1995, section 4. Deviations: flow control counts
//! bytes instead of messages. In addition to the packet up to which all members have received
//! everything, the token records the packet up to which each member has stored everything.

use crate::config::SizeLimits;
use crate::frames::WANTED_MAX;
use crate::message::{DataPacket, DataPacketKind, LowWaterMark, Token};
use crate::ring_id::RingId;
use crate::store::{PACKETS_MAX, PacketStore};
use base::{NodeId, Time};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;

/// A ring with its packets.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct RingOrderingState {
    pub(crate) id: RingId,
    /// The members, in the order in which the token visits them.
    pub(crate) members: Vec<NodeId>,
    pub(crate) store: PacketStore,
    /// Every packet up to this sequence number has been delivered, or was skipped because it only
    /// wrapped a packet of an older ring.
    pub(crate) delivered: u64,
    /// The last packet that completed a message.
    pub(crate) last_message: u64,
    /// The host has stored the messages of all packets up to here.
    pub(crate) stored: u64,
    /// The stored marks: for each member, in ring order, the packet up to which it is known to have
    /// stored everything.
    marks: Vec<u64>,
    /// The hop number with which the token last arrived.
    hop: u64,
    /// The token's values when it last left this member.
    forwarded: LastForwardedToken,
    /// The bytes that this member sent during the token's last visit.
    sent: u64,
    /// This member's backlog at the token's last visit, in bytes.
    backlog: u64,
    /// The packets whose most recent retransmission came from this member.
    resent: BTreeSet<u64>,
    retransmit_requests: RetransmitRequestCounter,
}

/// The values of a token when it left this member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct LastForwardedToken {
    hop: u64,
    seq: u64,
    aru: u64,
    safe: u64,
}

/// How often a member has requested retransmissions since its aru last advanced. The aru ("all
/// received up to") is the sequence number up to which the member has every packet.
#[derive(Clone, Copy, Debug, Default, Hash)]
struct RetransmitRequestCounter {
    aru: u64,
    times: u32,
    at: Time,
}

/// The data that a member sends while it holds the token.
pub(crate) trait PacketSource {
    /// The number of bytes waiting to be sent.
    fn backlog(&self) -> u64;

    /// Appends the body of the next packet to its header. Returns whether there was anything to
    /// send.
    fn fill(&mut self, frame: &mut Vec<u8>) -> bool;

    /// The kind of the packets from this source.
    fn kind(&self) -> DataPacketKind;
}

/// The result of one visit of the token.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct TokenVisitOutcome {
    /// All members have stored all packets up to here.
    pub(crate) safe: u64,
    /// Whether the token has completed a rotation since the previous visit.
    pub(crate) has_rotated: bool,
    /// Whether no member has sent anything for a whole rotation, and all members have all packets.
    pub(crate) is_quiet: bool,
    /// Whether all members already know `safe`, because it is unchanged since the previous visit.
    pub(crate) is_safe_known: bool,
    /// The number of retransmitted packets.
    pub(crate) resent: u64,
}

impl RingOrderingState {
    pub(crate) fn new(id: RingId, members: Vec<NodeId>) -> RingOrderingState {
        debug_assert!(members.is_sorted_by(|a, b| a < b), "the token visits members by id, once");
        RingOrderingState {
            id,
            marks: vec![0; members.len()],
            members,
            ..RingOrderingState::default()
        }
    }

    /// The packet up to which this member has stored everything.
    pub(crate) fn stored_seq(&self) -> u64 {
        // Packets after the last complete message hold only fragments, so there is nothing to store
        // yet. They count as stored; otherwise a large message would look like a stall.
        let is_all = self.stored >= self.last_message;
        let upto = if is_all { self.stored.max(self.delivered) } else { self.stored };
        upto.min(self.store.aru())
    }

    /// Records that another member has stored all packets up to `upto`.
    pub(crate) fn record_member_stored(&mut self, node: NodeId, upto: u64) {
        if let Ok(place) = self.members.binary_search(&node) {
            self.marks[place] = self.marks[place].max(upto);
        }
    }

    /// Records another member's report that all members have stored all packets up to `upto`.
    pub(crate) fn record_all_stored(&mut self, upto: u64) {
        self.marks.iter_mut().for_each(|mark| *mark = upto.max(*mark));
    }

    /// The packet up to which all members are known to have stored everything. For its own
    /// progress, this member trusts only its local state.
    pub(crate) fn safe_seq(&mut self, me: NodeId) -> u64 {
        let place = self.members.binary_search(&me).expect("this member is in the ring");
        self.marks[place] = self.stored_seq();
        self.marks.iter().copied().min().unwrap_or(0)
    }

    /// Records that a packet has completed a message, which the host must store.
    pub(crate) fn record_message_end(&mut self, seq: u64) {
        debug_assert!(seq > self.last_message, "messages are delivered in order, once");
        if self.stored >= self.last_message {
            self.stored = self.stored.max(seq - 1);
        }
        self.last_message = seq;
    }

    /// The member that gets the token next.
    pub(crate) fn successor(&self, me: NodeId) -> NodeId {
        successor(&self.members, me)
    }

    /// Accepts a token and returns whether it is new, rather than a duplicate or an older token.
    ///
    /// # Errors
    /// If the token's numbers contradict the local state, so that no member can have sent it.
    pub(crate) fn accept_token_if_new(&mut self, token: &Token) -> Result<bool, &'static str> {
        if token.hop <= self.hop {
            return Ok(false);
        }
        let Token { seq, aru, stored, wanted, .. } = token;
        // Packets get their sequence numbers from the token, so none can be ahead of it.
        let is_good = *seq >= self.forwarded.seq.max(self.store.highest_seq())
            && seq - self.store.released_seq() <= PACKETS_MAX as u64
            && stored.len() == self.members.len()
            && [aru.upto].iter().chain(stored).chain(wanted).all(|number| number <= seq);
        if !is_good {
            return Err("the token's sequence numbers do not match the ring");
        }
        self.hop = token.hop;
        Ok(true)
    }

    /// Whether a packet proves that the next member has received the token from this member. A
    /// packet that got its sequence number before the token left proves nothing, because the packet
    /// may just have been delayed.
    pub(crate) fn proves_token_received(&self, packet: &DataPacket) -> bool {
        packet.seq > self.forwarded.seq
    }

    /// Processes the token: retransmits requested packets, sends new ones, and records this
    /// member's progress on the token. Appends the packets to `packets`.
    pub(crate) fn process_token(
        &mut self,
        (now, me): (Time, NodeId),
        token: &mut Token,
        limits: &SizeLimits,
        source: &mut impl PacketSource,
        packets: &mut Vec<Bytes>,
    ) -> TokenVisitOutcome {
        // A packet is known to be on all members if the token's aru covered it twice: when the
        // token left, and again after a full rotation. If this member has kept the token since its
        // last visit, there was no rotation.
        let has_rotated = token.hop > self.forwarded.hop;
        let received = if has_rotated { self.forwarded.aru.min(token.aru.upto) } else { 0 };
        let safe = self.merge_stored_marks(me, token);
        assert!(self.delivered <= self.store.aru(), "delivery stops at the first missing packet");
        assert!(safe <= self.store.aru(), "a safe packet is on this member too");
        self.store.release_upto(received.min(self.delivered));

        // Each member's backlog is capped at one window. Busy members thus get equal shares of the
        // window, and a member with little to send does not have to wait.
        let counted = |source: &_| PacketSource::backlog(source).min(limits.window as u64);
        let before = self.bytes_sent_in_hold(token);
        // Every member may send at least one packet. Otherwise a member with little to send would
        // starve, because busy members use up the whole window, and even exceed it by part of a
        // packet.
        let mut quota =
            self.send_quota(token, counted(source), limits).saturating_sub(before).max(1);
        let mut sent = self.retransmit_requested(token, received, quota, packets);
        let resent = packets.len() as u64;
        if token.seq - self.store.released_seq() >= limits.unstable.min(PACKETS_MAX as u64 / 2) {
            quota = 0;
        }
        while sent < quota
            && let Some(packet) = self.build_next_packet(me, token.seq + 1, limits, source)
        {
            token.seq += 1;
            token.last_sender = me;
            sent += packet.frame.len() as u64;
            packets.push(packet.frame.clone());
            let is_new = self.store.insert(packet);
            debug_assert!(is_new, "only the holder of the token gives numbers");
        }
        self.request_missing(now, token);
        token.aru.update_at_member(me, self.store.aru(), token.seq);
        sent += before;
        token.sent = (token.sent + sent).saturating_sub(self.sent);
        let waits = counted(source);
        token.backlog = (token.backlog + waits).saturating_sub(self.backlog);
        self.sent = sent;
        self.backlog = waits;
        let forwarded_token =
            LastForwardedToken { hop: token.hop, seq: token.seq, aru: token.aru.upto, safe };
        let was_whole =
            (self.forwarded.seq, self.forwarded.aru) == (forwarded_token.seq, forwarded_token.seq);
        let is_quiet = was_whole && forwarded_token.aru == forwarded_token.seq && token.sent == 0;
        let is_safe_known = safe == self.forwarded.safe;
        debug_assert!(token.seq >= self.forwarded.seq, "the token's sequence number never falls");
        self.forwarded = forwarded_token;
        TokenVisitOutcome { safe, has_rotated, is_quiet, is_safe_known, resent }
    }

    /// The bytes that this member has already sent during its current hold of the token; 0 if the
    /// token has been passed on since this member last sent.
    pub(crate) fn bytes_sent_in_hold(&self, token: &Token) -> u64 {
        if token.hop > self.forwarded.hop { 0 } else { self.sent }
    }

    /// Merges the token's stored marks with the local ones, in both directions.
    fn merge_stored_marks(&mut self, me: NodeId, token: &mut Token) -> u64 {
        for (mark, upto) in self.marks.iter_mut().zip(&mut token.stored) {
            *mark = (*mark).max(*upto).min(token.seq);
        }
        let safe = self.safe_seq(me);
        token.stored.clone_from(&self.marks);
        safe
    }

    /// Whether other members have data waiting to be sent.
    pub(crate) fn others_have_backlog(&self, token: &Token) -> bool {
        token.backlog > self.backlog
    }

    /// The lowest stored mark, and the member that has it.
    pub(crate) fn lowest_stored(&self, token: &Token) -> LowWaterMark {
        let marks = self.members.iter().zip(&token.stored);
        let (node, upto) = marks.min_by_key(|(_, upto)| **upto).expect("a ring has members");
        LowWaterMark { upto: *upto, by: (*upto < token.seq).then_some(*node) }
    }

    /// Retransmits the packets that other members requested. Returns their size in bytes.
    fn retransmit_requested(
        &mut self,
        token: &mut Token,
        received: u64,
        quota: u64,
        packets: &mut Vec<Bytes>,
    ) -> u64 {
        let mut sent = 0;
        self.resent = self.resent.split_off(&(received + 1));
        token.wanted.retain(|seq| {
            // Always retransmit at least one packet, even if the window is full. Otherwise the
            // window would never drain.
            let Some(packet) = self.store.get(*seq).filter(|_| sent == 0 || sent < quota) else {
                return *seq > received;
            };
            // This member retransmitted the packet on the token's previous visit, and the requester
            // still lacks it. The path from this member to the requester may be broken, so let
            // another member retransmit the packet this time.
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

    /// Requests retransmission of missing packets. Packets sent since the token's last visit may
    /// still be in flight, and are not requested yet.
    fn request_missing(&mut self, now: Time, token: &mut Token) {
        let mut missing = self.store.missing(self.forwarded.seq.min(token.seq)).peekable();
        if missing.peek().is_none() {
            return;
        }
        let aru = self.store.aru();
        if self.retransmit_requests.aru != aru {
            self.retransmit_requests =
                RetransmitRequestCounter { aru, ..RetransmitRequestCounter::default() };
        }
        if self.retransmit_requests.times >= ASK_TIMES
            && now.since(self.retransmit_requests.at) < ASK_PAUSE
        {
            return;
        }
        self.retransmit_requests =
            RetransmitRequestCounter { aru, times: self.retransmit_requests.times + 1, at: now };
        for seq in missing.take(WANTED_MAX) {
            if token.wanted.len() < WANTED_MAX && !token.wanted.contains(&seq) {
                token.wanted.push(seq);
            }
        }
    }

    /// The number of bytes that this member may send now. Members share the window in proportion to
    /// their backlogs.
    fn send_quota(&self, token: &Token, backlog: u64, limits: &SizeLimits) -> u64 {
        let window = limits.window as u64;
        let others = token.sent.saturating_sub(self.sent);
        let waiting = token.backlog.saturating_sub(self.backlog) + backlog;
        let share = if waiting > window {
            // The product cannot overflow: `backlog` and `waiting` are far below 2^64 / window.
            (window * backlog / waiting).max(limits.datagram as u64)
        } else {
            window
        };
        window.saturating_sub(others).min(share)
    }

    fn build_next_packet(
        &self,
        me: NodeId,
        seq: u64,
        limits: &SizeLimits,
        source: &mut impl PacketSource,
    ) -> Option<DataPacket> {
        let mut frame = Vec::with_capacity(limits.datagram.min(source.backlog() as usize + 64));
        let kind = source.kind();
        DataPacket::put_header(&mut frame, (self.id, seq), me, kind);
        source.fill(&mut frame).then(|| DataPacket {
            ring: self.id,
            seq,
            sender: me,
            kind,
            frame: frame.into(),
        })
    }
}

/// How many times a member requests the same packets without pausing.
const ASK_TIMES: u32 = 3;
/// The pause between further requests, so that packets that can never arrive do not flood the
/// network.
const ASK_PAUSE: Duration = Duration::from_millis(10);

/// The member that gets the token after `me`. `members` must be sorted by id.
pub(crate) fn successor(members: &[NodeId], me: NodeId) -> NodeId {
    let next = members.iter().find(|node| **node > me);
    *next.or(members.first()).expect("this member is in the ring")
}
