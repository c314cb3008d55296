//! The inputs and outputs of a registry.
//!
//! All messages travel over the gossip layer. Crate `swim` has a matching input or output for each
//! message. However, `swim` identifies peers by address, whereas this crate identifies them by
//! member name.

use crate::notes::NoteSubject;
use bytes::Bytes;
use swim::CallId;

/// Events that the host passes to the registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// The deadline has been reached.
    TimerExpired,
    /// A rumour gossiped by another agent.
    RumourReceived(Bytes),
    /// A peer has advertised the hash of its state.
    PeerHash {
        /// The peer's name.
        name: String,
        /// Its hash.
        hash: u64,
    },
    /// A request from another agent.
    Asked {
        /// The ID to use in the response.
        call: CallId,
        /// The encoded request.
        bytes: Bytes,
    },
    /// The outcome of one of this agent's requests.
    Answered {
        /// The request's ID.
        call: CallId,
        /// The encoded response; `None` if none arrived.
        answer: Option<Bytes>,
    },
    /// The membership has changed.
    Member {
        /// The member's name.
        name: String,
        /// Its new state.
        presence: MembershipState,
    },
}

/// Commands for the host to perform.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Gossip a rumour to all agents. A later rumour with the same `subject` may replace this one.
    Spread {
        /// A key that identifies which records the rumour is about.
        subject: u64,
        /// The encoded rumour, at most
        /// [`Config::rumour_max_bytes`](crate::Config::rumour_max_bytes) long.
        bytes: Bytes,
    },
    /// Advertise this hash of the agent's state, for peers to compare with theirs.
    AdvertiseHash(u64),
    /// Send a request to a peer, and report the outcome with [`Input::Answered`].
    Ask {
        /// The ID to pass back with the outcome.
        call: CallId,
        /// The peer's name.
        to: String,
        /// The encoded request.
        bytes: Bytes,
    },
    /// Send the response to an [`Input::Asked`].
    Answer {
        /// The request's ID.
        call: CallId,
        /// The encoded response.
        bytes: Bytes,
    },
    /// Query results for these topics may have changed. Blocking queries on them should be
    /// re-evaluated.
    Changed(Vec<WatchTopic>),
}

/// A topic that a blocking query can wait on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WatchTopic {
    /// The instances of a service, and their health.
    Service(String),
    /// A host, and everything registered on it.
    Node(String),
    /// The list of services, and the registration of any instance.
    Services,
    /// The list of hosts.
    Nodes,
    /// Any check, and any instance.
    Checks,
    /// The round-trip times to other agents. The registry does not report this topic; its host does.
    Coordinates,
    /// The operators' notes on a service or an instance.
    Notes(NoteSubject),
}

impl WatchTopic {
    /// The topic with its name in lowercase. Compare topics in this form, because the names of
    /// services and hosts are case-insensitive.
    #[must_use]
    pub fn lowercased(self) -> WatchTopic {
        match self {
            WatchTopic::Service(name) => WatchTopic::Service(name.to_lowercase()),
            WatchTopic::Node(name) => WatchTopic::Node(name.to_lowercase()),
            WatchTopic::Services
            | WatchTopic::Nodes
            | WatchTopic::Checks
            | WatchTopic::Coordinates
            | WatchTopic::Notes(_) => self,
        }
    }
}

/// The membership state of an agent, and therefore of its host.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum MembershipState {
    /// It responds to probes.
    Alive,
    /// Another member's probes of this agent got no response. The agent counts as alive until the
    /// failure is confirmed.
    Suspect {
        /// The member that suspects it.
        by: String,
    },
    /// It has been declared dead.
    Failed,
    /// It has left gracefully.
    Left,
}
