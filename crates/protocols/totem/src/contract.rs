//! The inputs and outputs of a ring.

use crate::packing::DeliveryGuarantee;
use crate::ring_id::RingId;
use base::NodeId;
use bytes::Bytes;
use std::collections::BTreeSet;
use std::time::Duration;

/// Events that the host reports to a ring.
#[derive(Clone, Debug)]
pub enum Input {
    /// The ring's deadline has been reached.
    TimerExpired,
    /// A datagram has arrived from another node. The host must pass datagrams in arrival order, and
    /// must have verified the sender.
    Received {
        /// Its sender.
        from: NodeId,
        /// The datagram.
        datagram: Bytes,
    },
    /// Another node's port is closed, so its process has exited. Without this input, the failure is
    /// detected only after [`RingTimeouts::token`](crate::RingTimeouts).
    Closed {
        /// The node.
        node: NodeId,
    },
    /// Another node has become reachable. That node has missed this member's earlier announcements.
    Opened,
    /// Only these nodes may be in a ring with this member. Until the host gives this input, any
    /// node may join.
    Allowed(BTreeSet<NodeId>),
    /// The nodes to prefer: if some nodes cannot reach each other, nodes outside this set are
    /// excluded first.
    Preferred(BTreeSet<NodeId>),
    /// Messages to broadcast to all members, in this order. None may be larger than
    /// [`SizeLimits::message`](crate::SizeLimits).
    Submitted(Vec<(Bytes, DeliveryGuarantee)>),
    /// The messages of the ring's packets up to `seq` are durable on this member.
    Stored {
        /// The ring.
        ring: RingId,
        /// The packet's sequence number, from [`Output::Deliver`].
        seq: u64,
    },
    /// The ring number from [`Output::Reserve`] is durable.
    Reserved {
        /// The number.
        number: u64,
    },
    /// Asks the ring to confirm that it is still intact. The ring responds with
    /// [`Output::Confirmed`], unless the membership changes first.
    Confirm {
        /// The host's id for this request.
        number: u64,
    },
    /// This member is about to stop.
    Leave,
}

/// Commands from a ring. The host performs them in order, before the next input.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a datagram to all other members of the ring.
    /// [`Ring::broadcast_recipients`](crate::Ring::broadcast_recipients) names them.
    Cast {
        /// The datagram.
        datagram: Bytes,
    },
    /// Send a datagram to all potential members, including those outside the ring.
    Announce {
        /// The datagram.
        datagram: Bytes,
    },
    /// Send a datagram to one node.
    Send {
        /// The node.
        to: NodeId,
        /// The datagram.
        datagram: Bytes,
    },
    /// Persist this ring number in place of the previous one, then report [`Input::Reserved`].
    /// After a restart, the member needs the number to avoid reusing a ring id.
    Reserve {
        /// The number.
        number: u64,
    },
    /// Deliver the next message in the total order.
    Deliver(DeliveredMessage),
    /// All members have the messages of the packets up to `seq`. If the members are configured to
    /// store messages, all of them have these messages on disk.
    Safe {
        /// The last packet.
        seq: u64,
    },
    /// The token has made a full rotation since [`Input::Confirm`], so all members are still in
    /// this ring. Every message that was sent before the request has reached all members, and this
    /// member has delivered it.
    Confirmed {
        /// The host's id for this request.
        number: u64,
    },
    /// The transitional configuration: the ring has broken, and only these members continue
    /// together. The old ring's other members may lack the messages that are delivered next. Some
    /// earlier messages may have been lost by all members.
    Transitional {
        /// The members of the old ring that also belong to the next one.
        members: Vec<NodeId>,
    },
    /// The regular configuration: a new ring has been installed. All messages that follow belong to
    /// it.
    Regular {
        /// The ring.
        ring: RingId,
        /// Its members.
        members: Vec<NodeId>,
    },
    /// An event to report to operators.
    Event(DiagnosticEvent),
}

/// A delivered message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveredMessage {
    /// The sequence number of the packet that completed the message. Several messages may share it.
    pub seq: u64,
    /// The member that sent the message.
    pub sender: NodeId,
    /// The message.
    pub message: Bytes,
    /// The delivery guarantee that the sender requested. To provide [`DeliveryGuarantee::Safe`],
    /// the host holds the message back until [`Output::Safe`] covers it.
    pub guarantee: DeliveryGuarantee,
}

/// An event to report to operators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiagnosticEvent {
    /// The token was lost.
    TokenLost,
    /// This member has entered the gather state to form a new ring.
    Gathering {
        /// The reason.
        why: &'static str,
    },
    /// A member was stalling the ring, and the others continue without it.
    Expelled {
        /// The member.
        node: NodeId,
    },
    /// A reachable node was excluded, because it does not agree on the next ring's members or
    /// cannot reach all other nodes. The other nodes continue without it until they try again.
    PutOff {
        /// The node.
        node: NodeId,
        /// The time until the other nodes try again to include this node.
        time: Duration,
    },
    /// This process was paused or starved of CPU time.
    Paused,
    /// An invalid datagram was rejected.
    Refused {
        /// Its sender.
        from: NodeId,
        /// The reason.
        why: &'static str,
    },
}
