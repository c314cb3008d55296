//! Messages and states as data, for traces and the laboratory.

use super::message::{LinkMessage, OrderedMessage};
use super::{Replica, Role};
use crate::message::{DataPacket, DataPacketKind, Message};
use crate::packing::Reassembler;
use crate::ring::ProtocolState;
use bytes::Bytes;
use replication::view;
use trace::view::{MessageDescription, RoleCategory, RoleDescription, comma_separated};

/// Decodes the messages in these frames of a connection.
#[must_use]
pub fn decode(bytes: &Bytes) -> Vec<MessageDescription> {
    view::decode(bytes, link_message_view)
}

fn link_message_view(message: &LinkMessage) -> Option<MessageDescription> {
    let new = MessageDescription::new;
    Some(match message {
        LinkMessage::Announcement { .. } | LinkMessage::Members { .. } => {
            new("Announcement", "Compares settings and membership with a peer.").routine()
        }
        LinkMessage::Datagram { datagram, .. } => datagram_view(&Message::decode(datagram).ok()?),
        LinkMessage::Fetch => new("Fetch", "Asks for the history that the sender lacks."),
        LinkMessage::Subscribe { .. } => {
            new("Subscribe", "Asks for the history that the sender lacks, and for all new entries.")
        }
        LinkMessage::Probe { .. } | LinkMessage::Echo { .. } => {
            new("Probe", "Measures the backlog of a member that is catching up.").routine()
        }
        LinkMessage::Entries { first, entries } => {
            new("Entries", "Carries committed entries to a member that is catching up.")
                .with(&[("entries", &view::describe_entries(entries)), ("first index", first)])
        }
        LinkMessage::State(base) => view::snapshot_view().with(&[("index", &base.index)]),
        LinkMessage::Touch { .. } => view::touch_view(),
        LinkMessage::Reversed(message) => return link_message_view(message),
    })
}

fn datagram_view(message: &Message) -> MessageDescription {
    let new = MessageDescription::new;
    match message {
        Message::Packet(packet) => {
            packet_view(packet).with(&[("seq", &packet.seq), ("ring", &packet.ring)])
        }
        Message::Token(token) => {
            new("Token", "Passes the right to send, and the next sequence number, along the ring.")
                .routine()
                .with(&[
                    ("seq", &token.seq),
                    ("aru", &token.aru.upto),
                    ("stored", &comma_separated(&token.stored)),
                    ("retransmit", &comma_separated(&token.wanted)),
                    ("ring", &token.ring),
                ])
        }
        Message::Join(join) => {
            new("Join", "Proposes the members of the next ring, until all proposals are equal.")
                .with(&[
                    ("nodes", &view::describe_nodes(&join.nodes)),
                    ("failed", &view::describe_nodes(&join.failed)),
                ])
        }
        Message::Commit(commit) => {
            new("CommitToken", "Circles twice, so that all members know all states of old rings.")
                .with(&[
                    ("members", &view::describe_nodes(&commit.members())),
                    ("ring", &commit.ring),
                ])
        }
        Message::Presence(ring) => {
            new("Presence", "Announces a ring, so that rings merge when a partition heals.")
                .routine()
                .with(&[("ring", ring)])
        }
        Message::Release(_) => {
            new("Release", "Asks the holder of an idle token to pass it on.").routine()
        }
        Message::Stored(_, upto) => {
            new("Stored", "Reports packets that are on disk, sooner than the token would.")
                .with(&[("up to seq", upto)])
        }
        Message::Safe(_, upto) => {
            new("Safe", "Says that all members have stored the packets, so they may be applied.")
                .with(&[("up to seq", upto)])
        }
        Message::Leave(_) => {
            new("Leave", "Leaves the ring, so that it need not wait for a timeout.")
        }
    }
}

fn packet_view(packet: &DataPacket) -> MessageDescription {
    if packet.kind == DataPacketKind::Recovered {
        let about = "Retransmits a packet of the old ring, so that its members end in one state.";
        return MessageDescription::new("Recovered", about);
    }
    let mut contents = Vec::new();
    let take = |message, _| {
        contents.push(match OrderedMessage::decode(&message) {
            Ok(OrderedMessage::Proposed { .. }) => "requests",
            Ok(OrderedMessage::Report(_)) => "log report",
            Ok(OrderedMessage::Fill { .. }) => "missing entries",
            Ok(OrderedMessage::Ready { .. }) => "ready",
            Ok(OrderedMessage::ReportAgain) => "caught up",
            Ok(OrderedMessage::Members { .. }) => "configuration",
            Ok(OrderedMessage::Touch { .. }) => SESSIONS_LABEL,
            Err(_) => "fragment",
        });
    };
    let _malformed = Reassembler::default().unpack(packet.sender, packet.body(), usize::MAX, take);
    if contents == [SESSIONS_LABEL] {
        return view::touch_view();
    }
    MessageDescription::new("Packet", "A broadcast, which the token's holder has numbered.")
        .with(&[("holds", &comma_separated(contents))])
}

const SESSIONS_LABEL: &str = "live sessions";

impl Replica {
    /// The state of this member's ring, and whether that ring may order requests.
    #[must_use]
    pub fn view(&self) -> RoleDescription {
        let (status, new) = (self.status(), RoleDescription::new);
        match (&self.ring.state, status.role) {
            (_, Role::Silent) => RoleDescription::silent(),
            (ProtocolState::Gather(_), _) => new(
                RoleCategory::Unsettled,
                "gather",
                "It seeks agreement on the next ring's members.",
            ),
            (ProtocolState::Commit(_), _) => new(
                RoleCategory::Unsettled,
                "commit",
                "The commit token is confirming the new ring.",
            ),
            (ProtocolState::Recovery(_), _) => new(
                RoleCategory::Unsettled,
                "recovery",
                "It exchanges the packets of its old ring.",
            ),
            (ProtocolState::Operational, Role::Minority) => new(
                RoleCategory::Failed,
                "minority",
                "Its ring is operational, but has no quorum and therefore orders nothing.",
            ),
            (ProtocolState::Operational, Role::Primary | Role::Looking) => new(
                if self.ring.held_token.is_some() {
                    RoleCategory::Leading
                } else {
                    RoleCategory::Normal
                },
                "operational",
                "It is in a ring, and may send while it holds the token.",
            ),
        }
        .with(&[
            ("ring", &status.ring),
            ("members", &view::describe_nodes(&status.members)),
            ("holds token", &self.ring.held_token.is_some()),
        ])
    }
}
