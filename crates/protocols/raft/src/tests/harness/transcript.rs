//! Formats Raft's records and messages for transcripts.

use crate::frames::Message;
use crate::log::{Entry, EntryPayload};
use broadcast::{LogSlot, SlotKind};
use replication::ReadIndexMessage;
use sim_kit::cluster::quoted;

pub(super) fn slot_text(LogSlot { index, period, at, kind, body }: &LogSlot) -> String {
    let held = match kind {
        SlotKind::Item => format!("{at} {}", quoted(body)),
        SlotKind::Items => panic!("Raft has an entry for each item"),
        SlotKind::Empty => "no-op".to_owned(),
        SlotKind::Control => "configuration".to_owned(),
    };
    format!("entry {index} of term {period}: {held}")
}

/// The transcript line of a message; `None` if it is omitted.
pub(super) fn describe_message(message: &Message) -> Option<String> {
    Some(match message {
        Message::Heartbeat { .. } | Message::HeartbeatResponse { .. } | Message::Touch { .. } => {
            return None;
        }
        Message::Vote { term, last_index, last_term, pre, transfer } => {
            let kind = if *pre { "PreVote" } else { "Vote" };
            let why = if *transfer { ", the leader wants it" } else { "" };
            format!("{kind} term={term} last={last_index} of term {last_term}{why}")
        }
        Message::VoteResponse { term, pre, granted } => {
            let kind = if *pre { "PreVoteResponse" } else { "VoteResponse" };
            format!("{kind} term={term} {}", if *granted { "granted" } else { "refused" })
        }
        Message::Append { term, prev_index, commit, entries, .. } => {
            let shown: Vec<String> = entries.iter().map(shown).collect();
            let held = if shown.is_empty() { "nothing".to_owned() } else { shown.join(", ") };
            format!("Append term={term} behind {prev_index}: {held}; commit={commit}")
        }
        Message::AppendResponse { term, index, hint: None } => {
            format!("AppendResponse term={term} has all up to {index}")
        }
        Message::AppendResponse { term, index, hint: Some((hint, _)) } => {
            format!("AppendResponse term={term} has not {index}, perhaps {hint}")
        }
        Message::Commit { commit, .. } => format!("Commit {commit}"),
        Message::Snapshot { term, index, at, .. } => {
            format!("Snapshot term={term} of entry {index} at {at}")
        }
        Message::TimeoutNow { term } => format!("TimeoutNow term={term}"),
        Message::Read(ReadIndexMessage::Request { number, .. }) => format!("Read {number}"),
        Message::Read(ReadIndexMessage::Response { number, at: Some(at) }) => {
            format!("ReadResponse {number} at {at}")
        }
        Message::Read(ReadIndexMessage::Response { number, at: None }) => {
            format!("ReadResponse {number} not here")
        }
        Message::Forward { .. } => "Forward".to_owned(),
        Message::Answer { .. } => "Answer".to_owned(),
    })
}

fn shown(entry: &Entry) -> String {
    match &entry.payload {
        EntryPayload::Items(_) => panic!("Raft has an entry for each item"),
        EntryPayload::NoOp => "no-op".to_owned(),
        EntryPayload::Configuration(_) => "configuration".to_owned(),
        EntryPayload::Item(item) => format!("{} {}", entry.at, quoted(item)),
    }
}
