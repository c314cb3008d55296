//! The messages and the durable record, with their encodings.
//!
//! [`replication::frames`] describes the framing. A body starts with the kind of the message or
//! record. A ballot is encoded as round and proposer, and a value has a length prefix.

use crate::Ballot;
use base::NodeId;
use bytes::{BufMut, Bytes};
use replication::frames::{
    body, frame_len, put_bytes, put_frame, put_words, read_bytes, read_flags, read_u8, read_words,
};

/// The vote of an acceptor: the last one that it has cast.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Vote {
    /// The ballot in which it has voted.
    pub ballot: Ballot,
    /// The value that was proposed in this ballot.
    pub value: Bytes,
}

/// A message between members. It may be lost, duplicated or delayed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// Phase 1, from a proposer to all acceptors: starts a ballot and requests their votes.
    Prepare {
        /// A ballot of the sender.
        ballot: Ballot,
    },
    /// The answer to `Prepare`: the sender will not vote in any lower ballot.
    Promise {
        /// The ballot of the proposer.
        ballot: Ballot,
        /// The sender's last vote, which the proposer must respect.
        vote: Option<Vote>,
    },
    /// Phase 2, from a proposer to all acceptors, when a quorum has promised: vote for this value.
    Accept {
        /// A ballot of the sender. The sender never proposes a second value in this ballot.
        ballot: Ballot,
        /// The value.
        value: Bytes,
    },
    /// From an acceptor to all members: it has voted. The value is chosen when a quorum has voted
    /// in the same ballot.
    Accepted(Vote),
    /// The response to a `Prepare` or `Accept` in a ballot below the sender's promise. It only
    /// saves time and is not needed for safety.
    Nack {
        /// The ballot that the proposer has to outbid.
        promised: Ballot,
    },
    /// From a member that wants to learn the chosen value without proposing.
    Ask,
    /// The response to `Prepare`, `Accept` and `Ask` from a member that knows the chosen value.
    Chosen {
        /// The chosen value.
        value: Bytes,
    },
}

impl Message {
    /// The message as one frame.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        put_frame(&mut out, |out| match self {
            Message::Prepare { ballot } => put_ballot(out, PREPARE, *ballot),
            Message::Promise { ballot, vote } => {
                put_acceptor_state(out, PROMISE, *ballot, vote.as_ref())
            }
            Message::Accept { ballot, value } => {
                put_ballot(out, ACCEPT, *ballot);
                put_bytes(out, value);
            }
            Message::Accepted(Vote { ballot, value }) => {
                put_ballot(out, ACCEPTED, *ballot);
                put_bytes(out, value);
            }
            Message::Nack { promised } => put_ballot(out, NACK, *promised),
            Message::Ask => out.put_u8(ASK),
            Message::Chosen { value } => {
                out.put_u8(CHOSEN);
                put_bytes(out, value);
            }
        });
        out.into()
    }

    /// Decodes one frame. The value is a slice of it, not a copy. To split a stream into frames,
    /// use [`replication::frames::frame_len`] with [`BODY_SIZE_MAX`].
    ///
    /// # Errors
    /// If the bytes are not exactly one message: they are corrupt, or were not sent by a member.
    pub fn decode(frame: &Bytes) -> Result<Message, &'static str> {
        let mut body = exact_frame_body(frame)?;
        let rest = &mut body;
        let message = match read_u8(rest)? {
            PREPARE => Message::Prepare { ballot: decode_ballot(rest)? },
            PROMISE => {
                let (ballot, vote) = decode_acceptor_state(frame, rest)?;
                Message::Promise { ballot, vote }
            }
            ACCEPT => {
                Message::Accept { ballot: decode_ballot(rest)?, value: decode_value(frame, rest)? }
            }
            ACCEPTED => Message::Accepted(decode_vote(frame, rest)?),
            NACK => Message::Nack { promised: decode_ballot(rest)? },
            ASK => Message::Ask,
            CHOSEN => Message::Chosen { value: decode_value(frame, rest)? },
            _ => return Err("it is of no kind that there is"),
        };
        if body.is_empty() { Ok(message) } else { Err("it has trailing bytes") }
    }

    /// The highest ballot that this message mentions.
    pub(super) fn ballot(&self) -> Option<Ballot> {
        match self {
            Message::Prepare { ballot }
            | Message::Promise { ballot, .. }
            | Message::Accept { ballot, .. }
            | Message::Accepted(Vote { ballot, .. })
            | Message::Nack { promised: ballot } => Some(*ballot),
            Message::Ask | Message::Chosen { .. } => None,
        }
    }
}

/// A member's durable state. Each record replaces the previous one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum DurableRecord {
    /// The acceptor's promise and last vote.
    Acceptor {
        /// It votes in no lower ballot.
        promised: Ballot,
        /// Its last vote, if it has voted.
        vote: Option<Vote>,
    },
    /// This member has lost an earlier record, and with it any promises and votes that it has made.
    /// It never promises, votes or proposes again, and only learns.
    Lost,
}

impl DurableRecord {
    /// The record to write once, before a new member's first start. After that a missing record
    /// means [`DurableRecord::Lost`].
    pub const FIRST: DurableRecord = DurableRecord::Acceptor { promised: Ballot::ZERO, vote: None };

    /// The record as bytes with a checksum.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::new();
        put_frame(&mut out, |out| match self {
            DurableRecord::Acceptor { promised, vote } => {
                put_acceptor_state(out, ACCEPTOR, *promised, vote.as_ref());
            }
            DurableRecord::Lost => out.put_u8(LOST),
        });
        out.into()
    }

    /// Decodes a record.
    ///
    /// # Errors
    /// If the bytes are not exactly one record. If the unreadable record had been reported as
    /// durable, the member must be treated as having lost its disk; falling back to an older record
    /// is unsafe.
    pub fn decode(frame: &Bytes) -> Result<DurableRecord, &'static str> {
        let mut body = exact_frame_body(frame)?;
        let record = match read_u8(&mut body)? {
            ACCEPTOR => {
                let (promised, vote) = decode_acceptor_state(frame, &mut body)?;
                DurableRecord::Acceptor { promised, vote }
            }
            LOST => DurableRecord::Lost,
            _ => return Err("it is of no kind that there is"),
        };
        if body.is_empty() { Ok(record) } else { Err("it has trailing bytes") }
    }
}

fn put_ballot(out: &mut Vec<u8>, kind: u8, ballot: Ballot) {
    out.put_u8(kind);
    put_words(out, &[ballot.round, ballot.node.0]);
}

fn put_acceptor_state(out: &mut Vec<u8>, kind: u8, promised: Ballot, vote: Option<&Vote>) {
    put_ballot(out, kind, promised);
    out.put_u8(u8::from(vote.is_some()));
    if let Some(Vote { ballot, value }) = vote {
        put_words(out, &[ballot.round, ballot.node.0]);
        put_bytes(out, value);
    }
}

/// The body of a frame without trailing bytes.
fn exact_frame_body(frame: &Bytes) -> Result<&[u8], &'static str> {
    match frame_len(frame, BODY_SIZE_MAX)? {
        Some(len) if len == frame.len() => body(frame),
        Some(_) => Err("it has trailing bytes"),
        None => Err("it is incomplete"),
    }
}

fn decode_ballot(rest: &mut &[u8]) -> Result<Ballot, &'static str> {
    let [round, node] = read_words(rest)?;
    if round > ROUND_MAX {
        return Err("its round is higher than any may be");
    }
    Ok(Ballot { round, node: NodeId(node) })
}

fn decode_value(frame: &Bytes, rest: &mut &[u8]) -> Result<Bytes, &'static str> {
    let value = read_bytes(rest)?;
    if value.len() > VALUE_SIZE_MAX {
        return Err("its value is longer than any may be");
    }
    Ok(frame.slice_ref(value))
}

fn decode_vote(frame: &Bytes, rest: &mut &[u8]) -> Result<Vote, &'static str> {
    Ok(Vote { ballot: decode_ballot(rest)?, value: decode_value(frame, rest)? })
}

fn decode_acceptor_state(
    frame: &Bytes,
    rest: &mut &[u8],
) -> Result<(Ballot, Option<Vote>), &'static str> {
    let promised = decode_ballot(rest)?;
    let vote = if read_flags(rest, 1)? == 1 { Some(decode_vote(frame, rest)?) } else { None };
    if vote.as_ref().is_some_and(|vote| vote.ballot > promised) {
        return Err("its vote is in a higher ballot than its promise");
    }
    Ok((promised, vote))
}

/// The maximum size of a value, in bytes. Each vote is sent to all members together with its value,
/// so to agree on larger data, propose a digest of the data.
pub const VALUE_SIZE_MAX: usize = 1 << 20;
/// The longest body of a frame, in bytes: a promise with a vote.
pub const BODY_SIZE_MAX: usize = 1 + 2 * 8 + 1 + 2 * 8 + 4 + VALUE_SIZE_MAX;
/// The highest round accepted from a peer. No proposer reaches this round in practice, and
/// incrementing it cannot overflow.
const ROUND_MAX: u64 = 1 << 62;

const PREPARE: u8 = 1;
const PROMISE: u8 = 2;
const ACCEPT: u8 = 3;
const ACCEPTED: u8 = 4;
const NACK: u8 = 5;
const ASK: u8 = 6;
const CHOSEN: u8 = 7;
/// The kind bytes of records. They differ from those of messages, so a record is never mistaken for
/// a message or vice versa.
const ACCEPTOR: u8 = 65;
const LOST: u8 = 66;
