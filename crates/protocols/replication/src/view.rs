//! Decodes the messages that Raft, Paxos and Totem have in common, for traces and the laboratory.

use crate::frames::split_frames;
use crate::introduction::{AdmissionMessage, ControlFrame};
use crate::log::{Entry, EntryPayload};
use crate::reads::ReadIndexMessage;
use crate::{EngineMessage, HandshakeGreeting};
use base::NodeId;
use bytes::Bytes;
use trace::view::{MessageDescription, comma_separated};

/// Decodes the frames in `bytes`. This function decodes greetings and control frames itself, and
/// passes the engine's messages to `view`.
pub fn decode<M: EngineMessage>(
    bytes: &Bytes,
    view: fn(&M) -> Option<MessageDescription>,
) -> Vec<MessageDescription> {
    split_frames(bytes).filter_map(|frame| frame_view(&frame, view)).collect()
}

fn frame_view<M: EngineMessage>(
    frame: &Bytes,
    view: fn(&M) -> Option<MessageDescription>,
) -> Option<MessageDescription> {
    if ControlFrame::is_control_frame(frame) {
        return Some(control_view(&ControlFrame::decode(frame).ok()?));
    }
    if HandshakeGreeting::is_greeting(frame) {
        HandshakeGreeting::decode(frame, M::MAGIC).ok()?;
        let about = "Opens a connection, and checks that both sides belong to the same ensemble.";
        return Some(MessageDescription::new("Greeting", about).routine());
    }
    view(&M::decode(frame).ok()?)
}

fn control_view(control: &ControlFrame) -> MessageDescription {
    let new = MessageDescription::new;
    match control {
        ControlFrame::Introduction(_) => {
            new("Introduction", "Compares identity, settings and the right to vote with a peer.")
                .routine()
        }
        ControlFrame::Refusal(trace::Refusal { text, .. }) => {
            new("Refusal", "Says why the sender closes the connection.").with(&[("reason", text)])
        }
        ControlFrame::Note(AdmissionMessage::Readmission { .. }) => {
            new("Readmission", "Allows a member that had lost its disk to vote again.")
        }
        ControlFrame::Note(AdmissionMessage::Decided { index, .. }) => {
            new("Decided", "Names a committed entry, so that members can compare their logs.")
                .routine()
                .with(&[("index", index)])
        }
        ControlFrame::Note(AdmissionMessage::Diverged { index }) => {
            new("Diverged", "Says that two logs differ in a committed entry.")
                .with(&[("index", index)])
        }
    }
}

/// A request or response of a linearizable read.
#[must_use]
pub fn read_index_view(read: &ReadIndexMessage) -> MessageDescription {
    match read {
        ReadIndexMessage::Request { .. } => MessageDescription::new(
            "ReadIndex",
            "Asks the leader how much of the log a linearizable read must wait for.",
        ),
        ReadIndexMessage::Response { .. } => MessageDescription::new(
            "ReadIndexResponse",
            "Tells the follower how much of the log to apply before it answers the read.",
        ),
    }
}

/// A client's request on its way to the leader.
#[must_use]
pub fn forward_view() -> MessageDescription {
    MessageDescription::new("Forward", "Passes a client's request to the leader, which orders it.")
}

/// The leader's response to a forwarded request.
#[must_use]
pub fn answer_view() -> MessageDescription {
    MessageDescription::new(
        "Answer",
        "Answers a forwarded request that needs no log entry, such as sync.",
    )
}

/// A report of live sessions.
#[must_use]
pub fn touch_view() -> MessageDescription {
    let about = "Reports which clients were active, so that their sessions do not expire.";
    MessageDescription::new("Touch", about).routine()
}

/// The announcement of a state transfer.
#[must_use]
pub fn snapshot_view() -> MessageDescription {
    let about = "Announces a copy of the whole state, for a member that the log cannot catch up.";
    MessageDescription::new("Snapshot", about)
}

/// Describes these entries, each by its kind.
#[must_use]
pub fn describe_entries(entries: &[Entry]) -> String {
    comma_separated(entries.iter().map(|entry| match entry.payload {
        EntryPayload::NoOp => NO_OP,
        EntryPayload::Configuration(_) => CONFIGURATION,
        EntryPayload::Item(_) => "write",
        EntryPayload::Items(_) => "writes",
    }))
}

/// The text of a log entry without content.
pub const NO_OP: &str = "no-op";
/// The text of a log entry with which an engine completes a reconfiguration.
pub const CONFIGURATION: &str = "configuration";

/// The ids of these members.
#[must_use]
pub fn describe_nodes<'n>(nodes: impl IntoIterator<Item = &'n NodeId>) -> String {
    comma_separated(nodes.into_iter().map(|node| node.0))
}
