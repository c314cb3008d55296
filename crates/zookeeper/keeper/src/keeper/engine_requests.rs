//! The service's requests to the engine: order transactions, send messages to other members, and
//! report read indexes.

use broadcast::{LinkId, Proposal, ReadLevel, RequestTag};
use bytes::Bytes;

/// The requests to the engine from one step of the service. The service appends them, and the host
/// passes them to the engine. The host must pass the proposals before the reads, because the reads
/// must see those proposals.
#[derive(Debug, Default)]
pub struct EngineRequests {
    /// Transactions to order.
    pub proposals: Vec<Proposal>,
    /// Messages to the primary's service, as concatenated whole packets.
    pub messages: Vec<u8>,
    /// Messages to the services of replicas, each with the link to send it on.
    pub answers: Vec<(LinkId, Bytes)>,
    /// Session activity, in the format of [`crate::Keeper::take_session_activity`]. It must reach
    /// the member that expires sessions before the requests in `reads` are answered. Used only when
    /// every member executes requests.
    pub touches: Vec<u8>,
    /// Read index requests. The responses go to [`crate::Keeper::handle_read_index`].
    pub reads: Vec<(RequestTag, ReadLevel)>,
    /// Links to close, because the other member has violated the protocol.
    pub refused: Vec<LinkToClose>,
}

impl EngineRequests {
    /// Whether there is nothing to do.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.proposals.is_empty()
            && self.messages.is_empty()
            && self.answers.is_empty()
            && self.touches.is_empty()
            && self.reads.is_empty()
            && self.refused.is_empty()
    }

    /// Rejects a message, and requests that its link be closed.
    pub(super) fn refuse_link(&mut self, link: LinkId, InvalidMessage(reason): InvalidMessage) {
        self.refused.push(LinkToClose { link, reason });
    }

    /// Whether a message from this link was rejected. If so, the remaining messages from the link
    /// are ignored.
    pub(super) fn is_link_refused(&self, link: LinkId) -> bool {
        self.refused.iter().any(|refused| refused.link == link)
    }
}

/// A link to close.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkToClose {
    /// The link to a replica.
    pub link: LinkId,
    /// A human-readable reason.
    pub reason: &'static str,
}

/// Why a message from another member is invalid. A primary closes the link to that replica; a
/// replica ignores the primary's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct InvalidMessage(pub(super) &'static str);

impl From<jute::Error> for InvalidMessage {
    fn from(_: jute::Error) -> InvalidMessage {
        InvalidMessage("a message is malformed")
    }
}
