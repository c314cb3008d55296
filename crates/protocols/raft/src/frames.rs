//! The wire encoding of [`Message`].
//!
//! [`replication::frames`] describes the framing. Decoded items are slices of their frame.

mod message;

pub(crate) use message::Message;

use crate::log::{ENTRY_OVERHEAD, Entry, EntryPayload};
use base::{Lsn, Zxid};
use bytes::{BufMut, Bytes};
pub(crate) use replication::frames::HEADER;
use replication::frames::{
    decode, put_bytes, put_frame, put_words, read_bytes, read_flags, read_u8, read_words, take_rest,
};
use replication::{Configuration, EngineMessage as _, ReadIndexMessage};

impl replication::EngineMessage for Message {
    const MAGIC: [u8; 4] = *b"QRAF";
    const VERSION: u16 = 1;

    fn put(&self, out: &mut Vec<u8>) {
        put_frame(out, |out| self.put_body(out));
    }

    fn decode(frame: &Bytes) -> Result<Message, &'static str> {
        decode(frame, read_message).and_then(check_range)
    }

    fn is_sent_by_dialler(&self) -> bool {
        match self {
            Message::Vote { .. }
            | Message::Append { .. }
            | Message::Heartbeat { .. }
            | Message::Commit { .. }
            | Message::Snapshot { .. }
            | Message::TimeoutNow { .. }
            | Message::Read(ReadIndexMessage::Response { .. })
            | Message::Answer { .. } => true,
            Message::VoteResponse { .. }
            | Message::AppendResponse { .. }
            | Message::HeartbeatResponse { .. }
            | Message::Read(ReadIndexMessage::Request { .. })
            | Message::Forward { .. }
            | Message::Touch { .. } => false,
        }
    }
}

impl Message {
    fn put_body(&self, out: &mut Vec<u8>) {
        match self {
            Message::Vote { term, last_index, last_term, pre, transfer } => {
                out.put_slice(&[VOTE, u8::from(*pre) | u8::from(*transfer) << 1]);
                put_words(out, &[*term, *last_index, *last_term]);
            }
            Message::VoteResponse { term, pre, granted } => {
                out.put_slice(&[VOTE_RESPONSE, u8::from(*pre) | u8::from(*granted) << 1]);
                put_words(out, &[*term]);
            }
            Message::Append { term, prev_index, prev_term, commit, entries } => {
                put_append(out, [*term, *prev_index, *prev_term, *commit], entries.iter());
            }
            Message::AppendResponse { term, index, hint } => {
                out.put_slice(&[APPEND_RESPONSE, u8::from(hint.is_some())]);
                let (hint, hint_term) = hint.unwrap_or_default();
                put_words(out, &[*term, *index, hint, hint_term]);
            }
            Message::Heartbeat { term, commit, round, beat } => {
                out.put_slice(&[HEARTBEAT, u8::from(*beat)]);
                put_words(out, &[*term, *commit, *round]);
            }
            Message::HeartbeatResponse { term, round } => {
                out.put_u8(HEARTBEAT_RESPONSE);
                put_words(out, &[*term, *round]);
            }
            Message::Commit { term, commit } => {
                out.put_u8(COMMIT);
                put_words(out, &[*term, *commit]);
            }
            Message::Snapshot { term, history, index, index_term, at, configuration } => {
                out.put_u8(SNAPSHOT);
                put_words(out, &[*term, *history, *index, *index_term, at.0.cast_unsigned()]);
                configuration.encode(out);
            }
            Message::TimeoutNow { term } => {
                out.put_u8(TIMEOUT_NOW);
                put_words(out, &[*term]);
            }
            Message::Read(read) => read.put([READ, READ_RESPONSE], out),
            Message::Forward { term, message } => put_service_message(out, FORWARD, *term, message),
            Message::Answer { term, after, message } => {
                out.put_u8(ANSWER);
                put_words(out, &[*term, *after]);
                out.put_slice(message);
            }
            Message::Touch { term, message } => put_service_message(out, TOUCH, *term, message),
        }
    }
}

/// Encodes an `Append` of these entries. The array `words` holds the term, the previous index, the
/// previous term and the commit index.
pub(crate) fn put_append<'e>(
    out: &mut Vec<u8>,
    words: [u64; 4],
    entries: impl Iterator<Item = &'e Entry>,
) {
    out.put_u8(APPEND);
    put_words(out, &words);
    for entry in entries {
        put_words(out, &[entry.term, entry.at.0.cast_unsigned()]);
        out.put_u8(entry.payload.kind());
        match &entry.payload {
            EntryPayload::NoOp => out.put_u32_le(0),
            EntryPayload::Item(item) => put_bytes(out, item),
            EntryPayload::Items(items) => put_bytes(out, items.bytes()),
            EntryPayload::Configuration(configuration) => {
                let mut bytes = Vec::new();
                configuration.encode(&mut bytes);
                put_bytes(out, &bytes);
            }
        }
    }
}

/// A frame's claim that some data is durable on the sender's disk. The claim must be true when the
/// frame is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurabilityClaim {
    /// A vote in this term is durable.
    Vote(u64),
    /// The log up to this index is durable.
    Log(u64),
}

/// The promises in these frames. Tests check them against the sender's disk at the time of sending.
#[must_use]
#[allow(clippy::wildcard_enum_match_arm)] // no other message depends on the disk
pub fn durability_claims(bytes: &Bytes) -> Vec<DurabilityClaim> {
    let claim = |message| match message {
        Message::VoteResponse { term, pre: false, granted: true } => {
            Some(DurabilityClaim::Vote(term))
        }
        Message::AppendResponse { index, hint: None, .. } => Some(DurabilityClaim::Log(index)),
        _ => None,
    };
    Message::decode_all(bytes).into_iter().filter_map(claim).collect()
}

fn put_service_message(out: &mut Vec<u8>, kind: u8, term: u64, message: &[u8]) {
    out.put_u8(kind);
    put_words(out, &[term]);
    out.put_slice(message);
}

/// Reads the body of a frame. Items and the services' messages are slices of it, not copies.
fn read_message(frame: &Bytes, body: &mut &[u8]) -> Result<Message, &'static str> {
    let kind = read_u8(body)?;
    Ok(match kind {
        VOTE => {
            let flags = read_flags(body, 2)?;
            let [term, last_index, last_term] = read_words(body)?;
            let (pre, transfer) = (flags & 1 == 1, flags & 2 == 2);
            Message::Vote { term, last_index, last_term, pre, transfer }
        }
        VOTE_RESPONSE => {
            let flags = read_flags(body, 2)?;
            let [term] = read_words(body)?;
            Message::VoteResponse { term, pre: flags & 1 == 1, granted: flags & 2 == 2 }
        }
        APPEND => {
            let [term, prev_index, prev_term, commit] = read_words(body)?;
            let entries = read_entries(frame, body)?;
            Message::Append { term, prev_index, prev_term, commit, entries }
        }
        APPEND_RESPONSE => {
            let rejected = read_flags(body, 1)? == 1;
            let [term, index, hint, hint_term] = read_words(body)?;
            Message::AppendResponse { term, index, hint: rejected.then_some((hint, hint_term)) }
        }
        HEARTBEAT => {
            let beat = read_flags(body, 1)? == 1;
            let [term, commit, round] = read_words(body)?;
            Message::Heartbeat { term, commit, round, beat }
        }
        HEARTBEAT_RESPONSE => {
            let [term, round] = read_words(body)?;
            Message::HeartbeatResponse { term, round }
        }
        COMMIT => {
            let [term, commit] = read_words(body)?;
            Message::Commit { term, commit }
        }
        SNAPSHOT => {
            let [term, history, index, index_term, at] = read_words(body)?;
            let configuration = read_configuration(std::mem::take(body))?;
            let at = Zxid(at.cast_signed());
            Message::Snapshot { term, history, index, index_term, at, configuration }
        }
        TIMEOUT_NOW => {
            let [term] = read_words(body)?;
            Message::TimeoutNow { term }
        }
        READ => Message::Read(ReadIndexMessage::read_request(body)?),
        READ_RESPONSE => Message::Read(ReadIndexMessage::read_response(body)?),
        FORWARD => {
            let [term] = read_words(body)?;
            Message::Forward { term, message: take_rest(frame, body) }
        }
        ANSWER => {
            let [term, after] = read_words(body)?;
            Message::Answer { term, after, message: take_rest(frame, body) }
        }
        TOUCH => {
            let [term] = read_words(body)?;
            Message::Touch { term, message: take_rest(frame, body) }
        }
        _ => return Err("unknown message kind"),
    })
}

/// Refuses a term or index that no ensemble reaches. Incrementing it would overflow, and because
/// terms are stored, it would do so again after each restart.
fn check_range(message: Message) -> Result<Message, &'static str> {
    let index = if let Message::Snapshot { index, .. } = message { index } else { 0 };
    let is_in_range = i64::try_from(message.term().unwrap_or(0).max(index)).is_ok();
    if is_in_range { Ok(message) } else { Err("its term or index is out of range") }
}

fn read_entries(frame: &Bytes, body: &mut &[u8]) -> Result<Vec<Entry>, &'static str> {
    let mut entries = Vec::new();
    while !body.is_empty() {
        let [term, at] = read_words(body)?;
        let kind = read_u8(body)?;
        let item = read_bytes(body)?;
        if entries.is_empty() {
            // Entries usually have the same size as the first one.
            let size = ENTRY_OVERHEAD + item.len();
            entries.reserve(1 + (body.len() / size).min(ENTRIES_AT_ONCE));
        }
        let payload = EntryPayload::read(kind, frame.slice_ref(item))?;
        let at = Zxid(at.cast_signed());
        entries.push(Entry { term, at, payload, lsn: Lsn::ZERO, context: None });
    }
    Ok(entries)
}

fn read_configuration(bytes: &[u8]) -> Result<Configuration, &'static str> {
    Configuration::decode(bytes).map_err(|_| "its configuration is invalid")
}

/// The bytes of an `Append` besides its first item.
pub(crate) const APPEND_OVERHEAD: usize = 1 + 4 * 8 + 2 * 8 + 1 + 4;
/// The maximum number of entries for which the decoder preallocates.
const ENTRIES_AT_ONCE: usize = 1024;

const VOTE: u8 = 3;
const VOTE_RESPONSE: u8 = 4;
const APPEND: u8 = 5;
const APPEND_RESPONSE: u8 = 6;
const HEARTBEAT: u8 = 7;
const HEARTBEAT_RESPONSE: u8 = 8;
const COMMIT: u8 = 9;
const SNAPSHOT: u8 = 10;
const TIMEOUT_NOW: u8 = 11;
const READ: u8 = 12;
const READ_RESPONSE: u8 = 13;
const FORWARD: u8 = 14;
const ANSWER: u8 = 15;
const TOUCH: u8 = 16;

#[cfg(test)]
mod tests;
