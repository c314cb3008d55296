//! The wire format of datagrams and of requests over connections.
//!
//! Everything is CBOR with numbered fields. A datagram is a [`DatagramHeader`] followed by any
//! number of [`GossipUpdate`] items. A member skips unknown fields, updates and message kinds. For
//! any input, decoding neither panics nor allocates memory based on a length field alone.

use crate::fields::{octets, optional};
use crate::id::{MemberId, ShortMemberId};
use crate::record::MemberClaim;
use bytes::Bytes;
use minicbor::{Decode, Encode};

/// The largest datagram that avoids fragmentation on nearly all networks, in bytes.
pub const DATAGRAM_MAX: usize = 1400;
/// Bytes reserved for the host's encryption overhead.
pub const SEAL_MAX: usize = 60;
/// Bytes of a datagram that are available to the protocol.
pub(crate) const DATAGRAM_BUDGET: usize = DATAGRAM_MAX - SEAL_MAX;
/// The longest rumour that a host can gossip, in bytes. It must fit in a datagram.
pub const RUMOUR_MAX: usize = 1200;

/// The header of a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct DatagramHeader {
    /// A hash of the cluster's name. Datagrams from other clusters are dropped.
    #[n(0)]
    pub(crate) cluster: u32,
    /// The [`DatagramKind`], as a number, because later versions may add kinds.
    #[n(1)]
    pub(crate) kind: u8,
    /// The sequence number, echoed in the response.
    #[n(2)]
    pub(crate) number: u16,
    /// The sender.
    #[n(3)]
    pub(crate) from: ShortMemberId,
    /// The intended recipient. It is included because another member may have taken over the
    /// recipient's address.
    #[n(4)]
    pub(crate) to: ShortMemberId,
    /// The digest of the sender's member table.
    #[n(5)]
    pub(crate) digest: u32,
    /// The hash of the state of the sender's host.
    #[n(6)]
    pub(crate) host_state_hash: Option<u64>,
    /// Set in a [`DatagramKind::Relay`] datagram (a ping-req), and in the ack that a helper relays
    /// back.
    #[n(7)]
    pub(crate) relay: Option<PingReqTarget>,
}

/// Asks the receiver to ping a third member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct PingReqTarget {
    /// The member to ping.
    #[n(0)]
    pub(crate) subject: ShortMemberId,
    /// How long the requester waits for a response, in milliseconds.
    #[n(1)]
    pub(crate) within_ms: u16,
}

/// Kinds of datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DatagramKind {
    /// A liveness probe.
    Ping,
    /// The response to a ping, from the target or relayed by a helper.
    Ack,
    /// SWIM's ping-req, sent after an unacknowledged ping.
    Relay,
    /// A helper's response to a ping-req if the target has not responded. It shows the requester
    /// that its own link to the helper works.
    Nack,
    /// Carries only updates.
    Gossip,
}

impl DatagramKind {
    const ALL: [DatagramKind; 5] = [
        DatagramKind::Ping,
        DatagramKind::Ack,
        DatagramKind::Relay,
        DatagramKind::Nack,
        DatagramKind::Gossip,
    ];

    pub(crate) fn from_number(number: u8) -> Option<DatagramKind> {
        DatagramKind::ALL.get(usize::from(number)).copied()
    }
}

/// An update that is gossiped to all members.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum GossipUpdate {
    /// A member's state.
    #[n(0)]
    Claim(#[n(0)] MemberClaim),
    /// A message from a host.
    #[n(1)]
    Rumour(#[n(0)] Rumour),
}

/// A host's message to all other hosts.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Rumour {
    /// The member that originated it.
    #[n(0)]
    pub(crate) origin: MemberId,
    /// The generation of the member that spread it.
    #[n(1)]
    pub(crate) generation: u64,
    /// The sequence number within that generation.
    #[n(2)]
    pub(crate) number: u32,
    /// What the rumour is about. A later rumour with the same value replaces this one.
    #[n(3)]
    pub(crate) subject: u64,
    #[cbor(n(4), with = "octets")]
    pub(crate) bytes: Bytes,
}

/// A request over a connection.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Request {
    #[n(0)]
    pub(crate) cluster: u32,
    /// The intended recipient; 0 if the requester knows only an address.
    #[n(1)]
    pub(crate) to: ShortMemberId,
    #[n(2)]
    pub(crate) body: RequestBody,
}

#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum RequestBody {
    /// A liveness probe, after a ping got no ack.
    #[n(0)]
    Alive,
    /// Starts anti-entropy. Carries the sender's claim about itself, and a hash of each part of the
    /// ring, which is divided into equal parts. The recipient responds with its claims in the parts
    /// that differ.
    #[n(1)]
    Compare(#[n(0)] MemberClaim, #[n(1)] Vec<u32>),
    /// Claims that are newer than the recipient's.
    #[n(2)]
    PushClaims(#[n(0)] Vec<MemberClaim>),
    /// A request of the host.
    #[n(3)]
    Host(#[cbor(n(0), with = "octets")] Bytes),
}

/// The response to a request over a connection.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Response {
    /// The responding member.
    #[n(0)]
    pub(crate) from: MemberId,
    /// The indexes of the parts that differ.
    #[n(1)]
    pub(crate) parts: Vec<u32>,
    /// The responding member's claims in those parts.
    #[n(2)]
    pub(crate) claims: Vec<MemberClaim>,
    /// The host's response, if the request was for the host.
    #[cbor(n(3), with = "optional", has_nil)]
    pub(crate) host: Option<Bytes>,
}

/// Encodes a message.
pub(crate) fn encode<T: Encode<()>>(value: &T) -> Vec<u8> {
    minicbor::to_vec(value).expect("memory takes all bytes")
}

/// Appends an encoded message to `bytes`.
pub(crate) fn encode_into<T: Encode<()>>(value: &T, bytes: &mut Vec<u8>) {
    minicbor::encode(value, bytes).expect("memory takes all bytes");
}

/// Decodes a datagram. Returns `None` if it has no valid header; malformed and unknown updates are
/// skipped.
pub(crate) fn decode_datagram(bytes: &[u8]) -> Option<(DatagramHeader, Vec<GossipUpdate>)> {
    let mut decoder = minicbor::Decoder::new(bytes);
    let header = decoder.decode().ok()?;
    let mut update = Vec::new();
    loop {
        let start = decoder.position();
        if start == bytes.len() || decoder.skip().is_err() {
            return Some((header, update));
        }
        update.extend(minicbor::decode(&bytes[start..decoder.position()]).ok());
    }
}
