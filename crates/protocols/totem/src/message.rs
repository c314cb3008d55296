//! The datagrams of a ring: their senders, timing and purpose.

use crate::ring_id::RingId;
use base::NodeId;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// A datagram.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Message {
    Packet(DataPacket),
    Token(Token),
    Join(JoinMessage),
    Commit(CommitToken),
    /// The representative announces its ring to all nodes, so that rings merge after a partition
    /// heals.
    Presence(RingId),
    /// A member that has something to send requests the token from the member that holds it.
    Release(RingId),
    /// The sender has stored all packets up to this sequence number. This datagram spreads that
    /// information faster than the token does.
    Stored(RingId, u64),
    /// The member that holds the token reports that all members have stored all packets up to here.
    Safe(RingId, u64),
    /// The sender is leaving its ring. With this notice the other members need not wait for the
    /// token timeout.
    Leave(RingId),
}

impl Message {
    /// The ring number that a receiver would record from this datagram.
    pub(crate) fn ring_number(&self) -> u64 {
        match self {
            Message::Join(join) => join.highest,
            Message::Commit(CommitToken { ring, .. }) | Message::Presence(ring) => ring.seq,
            Message::Packet(_)
            | Message::Token(_)
            | Message::Release(_)
            | Message::Stored(..)
            | Message::Safe(..)
            | Message::Leave(_) => 0,
        }
    }
}

/// One member's messages, broadcast to all members. Only the token holder may send new packets, and
/// it gives them the next sequence numbers. All members therefore put the packets in the same
/// order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DataPacket {
    pub(crate) ring: RingId,
    /// The sequence number within the ring, starting at 1.
    pub(crate) seq: u64,
    /// The original sender. Other members may retransmit the packet.
    pub(crate) sender: NodeId,
    pub(crate) kind: DataPacketKind,
    /// The encoded datagram, which is retransmitted unchanged.
    pub(crate) frame: Bytes,
}

/// The content of a packet, and what happens to the token after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum DataPacketKind {
    /// New messages. The token is passed on.
    New,
    /// New messages from a sole sender. The sender keeps the token, or at least gets it back before
    /// any other member sends.
    Lone,
    /// A packet of an older ring. It is retransmitted during recovery, so that the members of the
    /// older ring reach the same state before the new ring starts.
    Recovered,
}

/// The token, which grants the right to send and carries the progress of all members. It passes
/// from member to member in order of their ids.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Token {
    pub(crate) ring: RingId,
    /// Incremented each time the token is passed on. A duplicate token has a stale hop number.
    pub(crate) hop: u64,
    /// The sequence number of the last packet that any member has sent.
    pub(crate) seq: u64,
    /// The sender of the packet `seq`, or the representative if no packet has been sent yet.
    pub(crate) last_sender: NodeId,
    /// The aru (all received up to): the packet up to which all members have received everything.
    pub(crate) aru: LowWaterMark,
    /// For each member, in order of ids, the packet up to which it has stored everything. A member
    /// that receives the token thus knows immediately what is stored everywhere.
    pub(crate) stored: Vec<u64>,
    /// The bytes sent in the last rotation.
    pub(crate) sent: u64,
    /// The total backlog of all members, in bytes. Each member contributes at most one window.
    pub(crate) backlog: u64,
    /// During recovery: the number of members that still have old packets to retransmit.
    pub(crate) recovering: u64,
    /// The retransmission list: packets that some member lacks. Any member that has a listed packet
    /// retransmits it.
    pub(crate) wanted: Vec<u64>,
}

/// A low-water mark across all members: the smallest number that any member has reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct LowWaterMark {
    pub(crate) upto: u64,
    /// The member that last lowered the mark. Only that member may raise it.
    pub(crate) by: Option<NodeId>,
}

impl LowWaterMark {
    /// Updates the mark as the token passes a member. The member has all packets up to `mine`, and
    /// `seq` is the last packet sent on the ring.
    pub(crate) fn update_at_member(&mut self, me: NodeId, mine: u64, seq: u64) {
        if mine < self.upto || self.by.is_none_or(|by| by == me) {
            self.upto = mine;
            self.by = (mine < seq).then_some(me);
        }
    }
}

/// A node's request for a new ring, sent because it has started, its ring has broken, or it has
/// discovered other nodes. It is repeated until all nodes agree.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct JoinMessage {
    /// The nodes that the sender knows of, including itself.
    pub(crate) nodes: BTreeSet<NodeId>,
    /// The subset of `nodes` to exclude from the new ring.
    pub(crate) failed: BTreeSet<NodeId>,
    /// The nodes from which the sender has received messages during this gather, including itself.
    pub(crate) receives_from: BTreeSet<NodeId>,
    /// The failed nodes that are banned, each with the remaining time in milliseconds.
    pub(crate) expelled: BTreeMap<NodeId, u64>,
    /// The largest ring number that the sender knows.
    pub(crate) highest: u64,
}

/// The commit token, which creates a new ring once all members agree. In its first rotation, each
/// member adds the state of its old ring. In the second, each member learns that all members have
/// agreed, and receives their states.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct CommitToken {
    pub(crate) ring: RingId,
    pub(crate) hop: u64,
    /// The members, in order of their ids.
    pub(crate) entries: Vec<CommitTokenMember>,
}

/// A member of a new ring.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct CommitTokenMember {
    pub(crate) node: NodeId,
    /// The state of the member's old ring, once the token has visited it.
    pub(crate) old_ring: Option<OldRingState>,
}

/// A member's state in its old ring.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct OldRingState {
    pub(crate) ring: RingId,
    /// The member has all packets up to here.
    pub(crate) aru: u64,
    /// The last packet that it has.
    pub(crate) high: u64,
    /// All members of the old ring have stored all packets up to here, as far as this member knows.
    pub(crate) safe: u64,
    /// The senders whose messages must be delivered even if they follow a missing packet, because
    /// some member may already have delivered them. See `recovery`.
    pub(crate) obligation_set: BTreeSet<NodeId>,
}

impl CommitToken {
    pub(crate) fn members(&self) -> Vec<NodeId> {
        self.entries.iter().map(|entry| entry.node).collect()
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.entries.iter().all(|entry| entry.old_ring.is_some())
    }
}
