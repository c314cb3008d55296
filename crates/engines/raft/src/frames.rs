//! The messages between members as bytes.
//!
//! [`replication::frames`] says how a frame looks. Items are slices of it. What each [`Message`] means
//! stands at its declaration.

mod message;

pub(crate) use message::Message;

use crate::log::{ENTRY_OVERHEAD, Entry, Payload};
use base::{Lsn, NodeId, Zxid};
use broadcast::ReadLevel;
use bytes::{BufMut, Bytes};
pub(crate) use replication::frames::HEADER;
use replication::frames::{
    body, byte, bytes, flags, frame, frames, put_bytes, put_words, short_word, words,
};
use replication::{Configuration, Greeting, Message as _};

impl replication::Message for Message {
    const VERSION: u16 = VERSION;

    fn put(&self, out: &mut Vec<u8>) {
        frame(out, |out| self.put_body(out));
    }

    fn decode(frame: &Bytes) -> Result<Message, &'static str> {
        let mut body = body(frame)?;
        let message = read(frame, &mut body)?;
        if body.is_empty() { Ok(message) } else { Err("it is longer than its fields") }
    }

    fn is_asked(&self) -> bool {
        self.comes_from_dialler()
    }

    fn hello(greeting: Greeting, to: NodeId) -> Message {
        let Greeting { version, cluster, history, from } = greeting;
        Message::Hello { version, cluster, history, from, to }
    }

    fn welcome(greeting: Greeting) -> Message {
        let Greeting { version, cluster, history, from } = greeting;
        Message::Welcome { version, cluster, history, from }
    }

    #[allow(clippy::wildcard_enum_match_arm)] // nothing else greets
    fn greeting(&self) -> Option<(Greeting, Option<NodeId>)> {
        let (version, cluster, history, from, to) = match *self {
            Message::Hello { version, cluster, history, from, to } => {
                (version, cluster, history, from, Some(to))
            }
            Message::Welcome { version, cluster, history, from } => {
                (version, cluster, history, from, None)
            }
            _ => return None,
        };
        Some((Greeting { version, cluster, history, from }, to))
    }
}

impl Message {
    fn put_body(&self, out: &mut Vec<u8>) {
        match self {
            Message::Hello { version, cluster, history, from, to } => {
                out.put_slice(&[HELLO, b'Q', b'R', b'A', b'F']);
                out.put_u16_le(*version);
                put_words(out, &[*cluster, *history, from.0, to.0]);
            }
            Message::Welcome { version, cluster, history, from } => {
                out.put_u8(WELCOME);
                out.put_u16_le(*version);
                put_words(out, &[*cluster, *history, from.0]);
            }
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
            Message::Read { number, level } => {
                out.put_slice(&[READ, u8::from(*level == ReadLevel::Linearizable)]);
                put_words(out, &[*number]);
            }
            Message::ReadResponse { number, at } => {
                out.put_slice(&[READ_RESPONSE, u8::from(at.is_some())]);
                put_words(out, &[*number, at.unwrap_or_default().0.cast_unsigned()]);
            }
            Message::Forward { term, letter } => put_letter(out, FORWARD, *term, letter),
            Message::Answer { term, behind, letter } => {
                out.put_u8(ANSWER);
                put_words(out, &[*term, *behind]);
                out.put_slice(letter);
            }
            Message::Touch { term, letter } => put_letter(out, TOUCH, *term, letter),
        }
    }
}

/// Appends an append of these entries: `words` are the term, the index and the term before, and
/// the commit index.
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
            Payload::NoOp => out.put_u32_le(0),
            Payload::Item(item) => put_bytes(out, item),
            Payload::Items(items) => put_bytes(out, items.bytes()),
            Payload::Configuration(configuration) => {
                let mut bytes = Vec::new();
                configuration.encode(&mut bytes);
                put_bytes(out, &bytes);
            }
        }
    }
}

/// The messages that these bytes hold, as far as they can be read.
pub(crate) fn messages(bytes: &Bytes) -> Vec<Message> {
    frames(bytes).filter_map(|frame| Message::decode(&frame).ok()).collect()
}

/// What frames say, for people.
#[must_use]
pub fn show(bytes: &Bytes) -> String {
    let show = |message: Message| {
        let Message::Append { term, prev_index, prev_term, commit, entries } = message else {
            return format!("{message:?}; ");
        };
        let count = entries.len();
        format!("Append {term}: {count} behind {prev_index}/{prev_term}, commit {commit}; ")
    };
    messages(bytes).into_iter().map(show).collect()
}

/// What a frame says of the disk of its sender: it must be so by then.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Promise {
    /// A vote in this term is durable.
    Vote(u64),
    /// The log up to this index is durable.
    Log(u64),
}

/// The promises in these frames. Tests compare them with the sender's disk when the frames leave.
#[must_use]
pub fn promises(bytes: &Bytes) -> Vec<Promise> {
    let promise = |message| match message {
        Message::VoteResponse { term, pre: false, granted: true } => Some(Promise::Vote(term)),
        Message::AppendResponse { index, hint: None, .. } => Some(Promise::Log(index)),
        Message::VoteResponse { .. }
        | Message::AppendResponse { .. }
        | Message::Hello { .. }
        | Message::Welcome { .. }
        | Message::Vote { .. }
        | Message::Append { .. }
        | Message::Heartbeat { .. }
        | Message::HeartbeatResponse { .. }
        | Message::Commit { .. }
        | Message::Snapshot { .. }
        | Message::TimeoutNow { .. }
        | Message::Read { .. }
        | Message::ReadResponse { .. }
        | Message::Forward { .. }
        | Message::Answer { .. }
        | Message::Touch { .. } => None,
    };
    messages(bytes).into_iter().filter_map(promise).collect()
}

fn put_letter(out: &mut Vec<u8>, kind: u8, term: u64, letter: &[u8]) {
    out.put_u8(kind);
    put_words(out, &[term]);
    out.put_slice(letter);
}

/// Reads the body of a frame. Items and the services' messages are slices of it, not copies.
fn read(frame: &Bytes, body: &mut &[u8]) -> Result<Message, &'static str> {
    let kind = byte(body)?;
    Ok(match kind {
        HELLO => {
            *body = body.strip_prefix(b"QRAF").ok_or("it does not begin as Raft's peers do")?;
            let version = short_word(body)?;
            let [cluster, history, from, to] = words(body)?;
            let (from, to) = (NodeId(from), NodeId(to));
            Message::Hello { version, cluster, history, from, to }
        }
        WELCOME => {
            let version = short_word(body)?;
            let [cluster, history, from] = words(body)?;
            Message::Welcome { version, cluster, history, from: NodeId(from) }
        }
        VOTE => {
            let flags = flags(body, 2)?;
            let [term, last_index, last_term] = words(body)?;
            let (pre, transfer) = (flags & 1 == 1, flags & 2 == 2);
            Message::Vote { term, last_index, last_term, pre, transfer }
        }
        VOTE_RESPONSE => {
            let flags = flags(body, 2)?;
            let [term] = words(body)?;
            Message::VoteResponse { term, pre: flags & 1 == 1, granted: flags & 2 == 2 }
        }
        APPEND => {
            let [term, prev_index, prev_term, commit] = words(body)?;
            let entries = entries(frame, body)?;
            Message::Append { term, prev_index, prev_term, commit, entries }
        }
        APPEND_RESPONSE => {
            let rejected = flags(body, 1)? == 1;
            let [term, index, hint, hint_term] = words(body)?;
            Message::AppendResponse { term, index, hint: rejected.then_some((hint, hint_term)) }
        }
        HEARTBEAT => {
            let beat = flags(body, 1)? == 1;
            let [term, commit, round] = words(body)?;
            Message::Heartbeat { term, commit, round, beat }
        }
        HEARTBEAT_RESPONSE => {
            let [term, round] = words(body)?;
            Message::HeartbeatResponse { term, round }
        }
        COMMIT => {
            let [term, commit] = words(body)?;
            Message::Commit { term, commit }
        }
        SNAPSHOT => {
            let [term, history, index, index_term, at] = words(body)?;
            let configuration = configuration(std::mem::take(body))?;
            let at = Zxid(at.cast_signed());
            Message::Snapshot { term, history, index, index_term, at, configuration }
        }
        TIMEOUT_NOW => {
            let [term] = words(body)?;
            Message::TimeoutNow { term }
        }
        READ => {
            let linearizable = flags(body, 1)? == 1;
            let [number] = words(body)?;
            let level = if linearizable { ReadLevel::Linearizable } else { ReadLevel::Proposed };
            Message::Read { number, level }
        }
        READ_RESPONSE => {
            let may = flags(body, 1)? == 1;
            let [number, at] = words(body)?;
            Message::ReadResponse { number, at: may.then_some(Zxid(at.cast_signed())) }
        }
        FORWARD => {
            let [term] = words(body)?;
            Message::Forward { term, letter: frame.slice_ref(std::mem::take(body)) }
        }
        ANSWER => {
            let [term, behind] = words(body)?;
            Message::Answer { term, behind, letter: frame.slice_ref(std::mem::take(body)) }
        }
        TOUCH => {
            let [term] = words(body)?;
            Message::Touch { term, letter: frame.slice_ref(std::mem::take(body)) }
        }
        _ => return Err("it is of no kind that there is"),
    })
}

fn entries(frame: &Bytes, body: &mut &[u8]) -> Result<Vec<Entry>, &'static str> {
    let mut entries = Vec::new();
    while !body.is_empty() {
        let [term, at] = words(body)?;
        let kind = byte(body)?;
        let item = bytes(body)?;
        if entries.is_empty() {
            // Most often all are as long as the first one.
            let size = ENTRY_OVERHEAD + item.len();
            entries.reserve(1 + (body.len() / size).min(ENTRIES_AT_ONCE));
        }
        let payload = Payload::read(kind, frame.slice_ref(item))?;
        let at = Zxid(at.cast_signed());
        entries.push(Entry { term, at, payload, lsn: Lsn::ZERO, context: None });
    }
    Ok(entries)
}

fn configuration(bytes: &[u8]) -> Result<Configuration, &'static str> {
    Configuration::decode(bytes).map_err(|_| "it names no good configuration")
}

/// The version of all that is here.
pub(crate) const VERSION: u16 = 1;
/// What an append takes beside its first item, in bytes.
pub(crate) const APPEND_OVERHEAD: usize = 1 + 4 * 8 + 2 * 8 + 1 + 4;
/// Entries for which a decoder takes memory before it has seen them.
const ENTRIES_AT_ONCE: usize = 1024;

const HELLO: u8 = 1;
const WELCOME: u8 = 2;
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
