//! Formats records and datagrams for transcripts, in Totem's terminology.

use crate::message::{DataPacket, DataPacketKind, Message};
use crate::packing::Reassembler;
use crate::replica::message::{LinkMessage, LogSummary, OrderedMessage};
use base::{NodeId, Zxid};
use broadcast::{LogSlot, SlotKind};
use sim_kit::cluster::quoted;
use std::collections::BTreeSet;

pub(crate) fn format_slot(slot: &LogSlot) -> String {
    let held = match slot.kind {
        SlotKind::Item | SlotKind::Items => {
            let items = slot.entries().map(|(at, item)| format!("{at} {}", quoted(item)));
            items.collect::<Vec<_>>().join(", ")
        }
        SlotKind::Empty => "nothing".to_owned(),
        SlotKind::Control => "configuration".to_owned(),
    };
    format!("entry {} of epoch {}: {held}", slot.index, slot.period)
}

/// Formats a message on a connection. `None` if transcripts omit it.
pub(crate) fn format_link_message(message: &LinkMessage) -> Option<String> {
    match message {
        LinkMessage::Announcement { .. }
        | LinkMessage::Members { .. }
        | LinkMessage::Touch { .. } => None,
        LinkMessage::Reversed(message) => format_link_message(message),
        LinkMessage::Fetch => Some("Fetch".to_owned()),
        LinkMessage::Subscribe { .. } => Some("Subscribe".to_owned()),
        LinkMessage::Probe { .. } => Some("Probe".to_owned()),
        LinkMessage::Echo { .. } => Some("Echo".to_owned()),
        LinkMessage::Entries { first, entries } => {
            Some(format!("{} entries from {first}", entries.len()))
        }
        LinkMessage::State(base) => Some(format!("State of entry {} at {}", base.index, base.at)),
        LinkMessage::Datagram { datagram, .. } => format_datagram(&Message::decode(datagram).ok()?),
    }
}

/// Formats a datagram of the ring. `None` if transcripts omit it.
pub(crate) fn format_datagram(message: &Message) -> Option<String> {
    Some(match message {
        Message::Packet(packet) => {
            format!("Packet {}: {}", packet.seq, format_packet_contents(packet))
        }
        Message::Token(token) => {
            let stored = token.stored.iter().min().expect("a ring has members");
            let marks = format!(" received={} stored={}", token.aru.upto, stored);
            let wanted = if token.wanted.is_empty() {
                String::new()
            } else {
                format!(" wanted={:?}", token.wanted)
            };
            format!("Token hop={} seq={}{marks}{wanted}", token.hop, token.seq)
        }
        Message::Join(join) => {
            let failed = if join.failed.is_empty() {
                String::new()
            } else {
                format!(" without {}", format_ids(&join.failed))
            };
            format!("Join {}{failed}", format_ids(&join.nodes))
        }
        Message::Commit(commit) => {
            let filled = commit.entries.iter().filter(|entry| entry.old_ring.is_some()).count();
            let members = commit.members().into_iter().collect();
            format!("Commit ring {} of {}, {filled} have agreed", commit.ring, format_ids(&members))
        }
        Message::Presence(ring) => format!("Presence of ring {ring}"),
        Message::Release(_) => "Release".to_owned(),
        Message::Stored(_, upto) => format!("Stored {upto}"),
        Message::Safe(_, upto) => format!("Safe {upto}"),
        Message::Leave(_) => "Leave".to_owned(),
    })
}

fn format_ids(nodes: &BTreeSet<NodeId>) -> String {
    nodes.iter().map(|node| node.0.to_string()).collect::<Vec<_>>().join(",")
}

/// The messages in a packet.
fn format_packet_contents(packet: &DataPacket) -> String {
    if packet.kind == DataPacketKind::Recovered {
        return match DataPacket::decode(&packet.body()) {
            Ok(old) => {
                format!("packet {} of ring {}: {}", old.seq, old.ring, format_packet_contents(&old))
            }
            Err(error) => error.to_owned(),
        };
    }
    let mut texts = Vec::new();
    let take = |message, _| {
        texts.push(match OrderedMessage::decode(&message) {
            Ok(said) => format_ring_message(&said),
            Err(_) => quoted(&message),
        });
    };
    let _ = Reassembler::default().unpack(packet.sender, packet.body(), usize::MAX, take);
    texts.join("; ")
}

fn format_ring_message(said: &OrderedMessage) -> String {
    match said {
        OrderedMessage::Proposed { items, .. } => {
            let items: Vec<String> =
                items.iter_ending_at(Zxid::ZERO).map(|(_, item)| quoted(item)).collect();
            format!("Proposed {}", items.join(", "))
        }
        OrderedMessage::Report(report) => {
            let LogSummary { epoch, .. } = report;
            format!("Report: the history of epoch {epoch}, up to entry {}", report.last_index())
        }
        OrderedMessage::Fill { first, entries, .. } => {
            format!("Fill: entries {first} to {}", first + entries.len() as u64 - 1)
        }
        OrderedMessage::Ready { epoch } => format!("Ready for epoch {epoch}"),
        OrderedMessage::ReportAgain => "Again".to_owned(),
        OrderedMessage::Touch { .. } => "Touch".to_owned(),
        OrderedMessage::Members { configuration, .. } => {
            let members = configuration.members().collect();
            let how = if configuration.is_joint() { "joint, " } else { "" };
            format!("Members: {how}{}", format_ids(&members))
        }
    }
}
