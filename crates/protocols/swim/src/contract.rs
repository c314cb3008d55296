//! The inputs and outputs of a member.

use crate::id::Name;
use crate::record::MemberDescriptor;
use bytes::Bytes;
use minicbor::{Decode, Encode};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Events and requests that the host passes to a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The deadline has been reached.
    TimerExpired,
    /// A received datagram, already decrypted if the cluster has keys.
    Datagram {
        /// The sender's address.
        from: SocketAddr,
        /// The whole datagram.
        bytes: Bytes,
    },
    /// A request from another member, received over a connection.
    Asked {
        /// The ID to use in the response.
        call: CallId,
        /// The requester's address.
        from: SocketAddr,
        /// The encoded request.
        bytes: Bytes,
    },
    /// The outcome of one of this member's requests.
    Answered {
        /// The request's ID.
        call: CallId,
        /// The response, or how the request failed.
        answer: Result<Bytes, RequestFailure>,
    },
    /// Joins the cluster through these seed addresses. A seed is contacted again periodically for
    /// as long as it is not a live member.
    Join(Vec<SocketAddr>),
    /// Members known before this member restarted. They may no longer exist.
    Remember(Vec<Arc<MemberDescriptor>>),
    /// Leaves the cluster gracefully. [`Output::Gone`] signals completion.
    Leave,
    /// An operator declares that a failed member will not return. Ignored if the member is alive.
    ForceLeave(Name),
    /// Sets this member's metadata, which is gossiped to all members. Panics if it is longer than
    /// [`META_MAX`](crate::META_MAX) bytes.
    Describe(Bytes),
    /// Gossips a rumour from the host to all members that are currently alive. A later rumour with
    /// the same `subject` replaces an earlier one that is still being spread.
    Spread {
        /// A key, chosen by the host, that identifies what the rumour is about.
        subject: u64,
        /// The payload. Panics if it is longer than [`RUMOUR_MAX`](crate::RUMOUR_MAX) bytes.
        bytes: Bytes,
    },
    /// A hash of the host's state, advertised to peers for comparison.
    Knows(u64),
    /// A request from the host to another member's host, over a connection.
    Ask(OutgoingRequest),
    /// The host's response to an [`Output::Asked`].
    Answer(CallId, Bytes),
}

/// Commands and notifications for the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Send a datagram.
    Datagram {
        /// The destination.
        to: SocketAddr,
        /// The whole datagram.
        bytes: Bytes,
    },
    /// Connect, send a request, and report the outcome with [`Input::Answered`].
    Ask(OutgoingRequest),
    /// Send the response to a request, and close its connection.
    Answer(CallId, Bytes),
    /// The membership has changed.
    Event(MemberEvent),
    /// A rumour from another member's host.
    Heard(Bytes),
    /// The hash of a peer host's state, piggybacked on each ping and ack.
    Knows {
        /// The peer's name.
        name: Name,
        /// Its hash.
        hash: u64,
    },
    /// A request from another member's host to this host.
    Asked {
        /// The ID to use in the response.
        call: CallId,
        /// The request.
        bytes: Bytes,
    },
    /// The outcome of one of the host's requests.
    Answered {
        /// The request's ID.
        call: CallId,
        /// The response, or how the request failed.
        answer: Result<Bytes, RequestFailure>,
    },
    /// This member has left: enough peers have acknowledged the leave, or the wait has timed out. A
    /// member also stops if it loses a name conflict: see
    /// [`Swim::refused_by`](crate::Swim::refused_by).
    Gone,
}

/// A request over a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgoingRequest {
    /// The ID to pass back with the outcome.
    pub id: CallId,
    /// The destination.
    pub to: SocketAddr,
    /// The encoded request.
    pub bytes: Bytes,
    /// Timeout for connecting and receiving the response. After it, the outcome is a
    /// [`RequestFailure`].
    pub within: Duration,
}

/// Identifies a request. Each side assigns its own IDs, so an ID is unique only among the IDs from
/// the same side.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CallId(pub u64);

/// Why a request got no response. The variants are ordered from the shortest suspicion timeout to
/// the longest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum RequestFailure {
    /// The connection was refused: the host is up, but no process listens.
    #[n(0)]
    Refused,
    /// The connection attempt timed out.
    #[n(1)]
    Unreachable,
    /// The connection was accepted, but the response timed out.
    #[n(2)]
    Stalled,
}

/// A change of the membership.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberEvent {
    /// A member has joined or rejoined.
    Joined(Name),
    /// A member has changed its metadata or address.
    Updated(Name),
    /// A member is suspected to have failed.
    Suspected {
        /// The suspected member.
        name: Name,
        /// The member that suspects it.
        by: Name,
        /// How the connection to it failed.
        why: RequestFailure,
    },
    /// A suspected member has refuted the suspicion.
    Refuted(Name),
    /// A member has been declared dead.
    Failed(Name),
    /// A member has left gracefully.
    Left(Name),
    /// Two members have the same name. The member that had the name first keeps it.
    Conflict {
        /// The name.
        name: Name,
        /// The address of the second member.
        address: SocketAddr,
    },
}
