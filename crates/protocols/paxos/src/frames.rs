//! The wire encoding of [`Message`]. [`replication::frames`] describes the framing.

use crate::ballot::Ballot;
use crate::election::ConnectivityReport;
use crate::log::SlotPosition;
use crate::members::MembersAndQuorums;
use crate::message::{Message, SnapshotBase};
use crate::run::{RUN_OVERHEAD, VoteRun, VoteRunWriter};
use crate::value::{read_ballot as ballot, read_bounded_numbers};
use base::{NodeId, Zxid};
use bytes::{BufMut, Bytes};
use replication::frames::{
    HEADER, decode, put_frame, put_words, read_flags, read_u8, read_words, take_rest,
};
use replication::{EngineMessage as _, ReadIndexMessage};

impl replication::EngineMessage for Message {
    const MAGIC: [u8; 4] = *b"QPAX";
    const VERSION: u16 = 1;

    fn put(&self, out: &mut Vec<u8>) {
        put_frame(out, |out| self.put_body(out));
    }

    fn decode(frame: &Bytes) -> Result<Message, &'static str> {
        decode(frame, read_message)
    }

    fn is_sent_by_dialler(&self) -> bool {
        match self {
            Message::Reach(_)
            | Message::Prepare { .. }
            | Message::Learn { .. }
            | Message::Lead { .. }
            | Message::Accept { .. }
            | Message::Chosen { .. }
            | Message::State { .. }
            | Message::HandOver { .. }
            | Message::Read(ReadIndexMessage::Response { .. })
            | Message::Answer { .. } => true,
            Message::ReachBack(_)
            | Message::Report { .. }
            | Message::Promise { .. }
            | Message::Nack { .. }
            | Message::Learned { .. }
            | Message::LearnedState(_)
            | Message::Led { .. }
            | Message::Follow { .. }
            | Message::Accepted { .. }
            | Message::Read(ReadIndexMessage::Request { .. })
            | Message::Forward { .. }
            | Message::Touch { .. } => false,
        }
    }
}

impl Message {
    fn put_body(&self, out: &mut Vec<u8>) {
        match self {
            Message::Reach(report) => put_connectivity(out, REACH, report),
            Message::ReachBack(report) => put_connectivity(out, REACH_BACK, report),
            Message::Prepare { ballot, founds, wanted } => {
                out.put_slice(&[PREPARE, u8::from(*founds) | u8::from(*wanted) << 1]);
                put_ballot(out, *ballot);
            }
            Message::Report { ballot, run } => {
                out.put_u8(REPORT);
                put_ballot(out, *ballot);
                out.put_slice(&run.bytes);
            }
            Message::Promise { ballot, chosen } => {
                put_ballot_and_numbers(out, PROMISE, *ballot, &[*chosen])
            }
            Message::Nack { ballot, promised } => {
                put_ballot_and_numbers(out, NACK, *ballot, &[promised.round, promised.node.0]);
            }
            Message::Learn { ballot, chosen } => {
                put_ballot_and_numbers(out, LEARN, *ballot, &[*chosen])
            }
            Message::Learned { run } => {
                out.put_u8(LEARNED);
                out.put_slice(&run.bytes);
            }
            Message::LearnedState(base) => {
                out.put_u8(LEARNED_STATE);
                put_snapshot_base(out, base);
            }
            Message::Lead { ballot, chosen, round, beat } => {
                out.put_slice(&[LEAD, u8::from(*beat)]);
                put_ballot(out, *ballot);
                put_words(out, &[*chosen, *round]);
            }
            Message::Led { ballot, round } => put_ballot_and_numbers(out, LED, *ballot, &[*round]),
            Message::Follow { ballot, upto, votes } => {
                out.put_slice(&[FOLLOW, u8::from(*votes)]);
                put_ballot(out, *ballot);
                put_words(out, &[*upto]);
            }
            Message::Accept { chosen, run } => {
                out.put_u8(ACCEPT);
                put_words(out, &[*chosen]);
                out.put_slice(&run.bytes);
            }
            Message::Accepted { ballot, upto } => {
                put_ballot_and_numbers(out, ACCEPTED, *ballot, &[*upto])
            }
            Message::Chosen { ballot, chosen } => {
                put_ballot_and_numbers(out, CHOSEN, *ballot, &[*chosen])
            }
            Message::State { ballot, begin: base } => {
                put_ballot_and_numbers(out, STATE, *ballot, &[]);
                put_snapshot_base(out, base);
            }
            Message::HandOver { ballot } => put_ballot_and_numbers(out, HAND_OVER, *ballot, &[]),
            Message::Read(read) => read.put([READ, READ_ANSWER], out),
            Message::Forward { ballot, message } => {
                put_service_message(out, FORWARD, *ballot, message)
            }
            Message::Answer { ballot, after, message } => {
                put_ballot_and_numbers(out, ANSWER, *ballot, &[*after]);
                out.put_slice(message);
            }
            Message::Touch { ballot, message } => put_service_message(out, TOUCH, *ballot, message),
        }
    }
}

/// Encodes an `Accept`. Returns the frame, and the `VoteRun` of values within the frame. The
/// leader's journal and the messages to all acceptors share these bytes. `size` is an estimate of
/// the size of the values.
pub(crate) fn encode_accept_frame(
    chosen: u64,
    (ballot, first): (Ballot, u64),
    size: usize,
    put: impl FnOnce(&mut VoteRunWriter<'_>),
) -> (Bytes, VoteRun) {
    let mut out = Vec::with_capacity(ACCEPT_OVERHEAD + size);
    let mut layout = None;
    put_frame(&mut out, |out| {
        out.put_u8(ACCEPT);
        put_words(out, &[chosen]);
        let mut run = VoteRunWriter::new(out, ballot, first);
        put(&mut run);
        layout = Some(run.finish());
    });
    let frame = Bytes::from(out);
    let run = frame.slice(ACCEPT_OVERHEAD - RUN_OVERHEAD..);
    (frame, layout.expect("`frame` calls the closure").into_run(run))
}

/// A claim about the sender's disk, which must be true when the frame is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurabilityClaim {
    /// The sender has promised this ballot.
    Promised(Ballot),
    /// For every slot up to this one, the sender has either voted in this ballot or knows the
    /// chosen value.
    Accepted(Ballot, u64),
}

/// The claims in these frames. Tests check them against the sender's disk at the time of sending.
#[must_use]
#[allow(clippy::wildcard_enum_match_arm)] // no other message depends on the disk
pub fn durability_claims(bytes: &Bytes) -> Vec<DurabilityClaim> {
    let claim = |message| match message {
        Message::Promise { ballot, .. } | Message::Led { ballot, .. } => {
            Some(DurabilityClaim::Promised(ballot))
        }
        Message::Accepted { ballot, upto } | Message::Follow { ballot, upto, votes: true } => {
            Some(DurabilityClaim::Accepted(ballot, upto))
        }
        _ => None,
    };
    Message::decode_all(bytes).into_iter().filter_map(claim).collect()
}

fn put_ballot(out: &mut Vec<u8>, ballot: Ballot) {
    put_words(out, &[ballot.round, ballot.node.0]);
}

fn put_ballot_and_numbers(out: &mut Vec<u8>, kind: u8, ballot: Ballot, numbers: &[u64]) {
    out.put_u8(kind);
    put_ballot(out, ballot);
    put_words(out, numbers);
}

fn put_service_message(out: &mut Vec<u8>, kind: u8, ballot: Ballot, message: &[u8]) {
    put_ballot_and_numbers(out, kind, ballot, &[]);
    out.put_slice(message);
}

fn put_connectivity(out: &mut Vec<u8>, kind: u8, report: &ConnectivityReport) {
    out.put_slice(&[kind, u8::from(report.is_free)]);
    out.put_u32_le(report.priority);
    put_words(out, &[report.round, report.chosen]);
    report.receives_from.iter().for_each(|node| out.put_u64_le(node.0));
}

fn put_snapshot_base(out: &mut Vec<u8>, base: &SnapshotBase) {
    put_words(out, &[base.history, base.mark.delivery.at.0.cast_unsigned()]);
    base.mark.put(out);
    base.members.encode(out);
}

fn read_ballot_and_numbers<const N: usize>(
    body: &mut &[u8],
) -> Result<(Ballot, [u64; N]), &'static str> {
    Ok((ballot(body)?, read_bounded_numbers(body)?))
}

fn read_message(frame: &Bytes, body: &mut &[u8]) -> Result<Message, &'static str> {
    let kind = read_u8(body)?;
    Ok(match kind {
        REACH => Message::Reach(read_connectivity(body)?),
        REACH_BACK => Message::ReachBack(read_connectivity(body)?),
        PREPARE => {
            let flags = read_flags(body, 2)?;
            let ballot = ballot(body)?;
            Message::Prepare { ballot, founds: flags & 1 == 1, wanted: flags & 2 == 2 }
        }
        REPORT => {
            let ballot = ballot(body)?;
            Message::Report { ballot, run: VoteRun::read(&take_rest(frame, body))? }
        }
        PROMISE => {
            let (ballot, [chosen]) = read_ballot_and_numbers(body)?;
            Message::Promise { ballot, chosen }
        }
        NACK => Message::Nack { ballot: ballot(body)?, promised: ballot(body)? },
        LEARN => {
            let (ballot, [chosen]) = read_ballot_and_numbers(body)?;
            Message::Learn { ballot, chosen }
        }
        LEARNED => Message::Learned { run: VoteRun::read(&take_rest(frame, body))? },
        LEARNED_STATE => Message::LearnedState(Box::new(read_snapshot_base(body)?)),
        LEAD => {
            let beat = read_flags(body, 1)? == 1;
            let (ballot, [chosen, round]) = read_ballot_and_numbers(body)?;
            Message::Lead { ballot, chosen, round, beat }
        }
        LED => {
            let (ballot, [round]) = read_ballot_and_numbers(body)?;
            Message::Led { ballot, round }
        }
        FOLLOW => {
            let votes = read_flags(body, 1)? == 1;
            let (ballot, [upto]) = read_ballot_and_numbers(body)?;
            Message::Follow { ballot, upto, votes }
        }
        ACCEPT => {
            let [chosen] = read_bounded_numbers(body)?;
            Message::Accept { chosen, run: VoteRun::read(&take_rest(frame, body))? }
        }
        ACCEPTED => {
            let (ballot, [upto]) = read_ballot_and_numbers(body)?;
            Message::Accepted { ballot, upto }
        }
        CHOSEN => {
            let (ballot, [chosen]) = read_ballot_and_numbers(body)?;
            Message::Chosen { ballot, chosen }
        }
        STATE => {
            Message::State { ballot: ballot(body)?, begin: Box::new(read_snapshot_base(body)?) }
        }
        HAND_OVER => Message::HandOver { ballot: ballot(body)? },
        READ => Message::Read(ReadIndexMessage::read_request(body)?),
        READ_ANSWER => Message::Read(ReadIndexMessage::read_response(body)?),
        FORWARD => Message::Forward { ballot: ballot(body)?, message: take_rest(frame, body) },
        ANSWER => {
            let (ballot, [after]) = read_ballot_and_numbers(body)?;
            Message::Answer { ballot, after, message: take_rest(frame, body) }
        }
        TOUCH => Message::Touch { ballot: ballot(body)?, message: take_rest(frame, body) },
        _ => return Err("unknown message kind"),
    })
}

fn read_connectivity(body: &mut &[u8]) -> Result<ConnectivityReport, &'static str> {
    let is_free = read_flags(body, 1)? == 1;
    let (priority, rest) = body.split_first_chunk().ok_or(replication::frames::SHORT)?;
    *body = rest;
    let [round, chosen] = read_bounded_numbers(body)?;
    let mut receives_from = Vec::new();
    while !body.is_empty() && receives_from.len() < replication::MEMBERS_MAX {
        let [node] = read_words(body)?;
        receives_from.push(NodeId(node));
    }
    Ok(ConnectivityReport {
        round,
        chosen,
        priority: u32::from_le_bytes(*priority),
        is_free,
        receives_from,
    })
}

fn read_snapshot_base(body: &mut &[u8]) -> Result<SnapshotBase, &'static str> {
    let [history] = read_words(body)?;
    let [at] = read_bounded_numbers(body)?;
    let position = SlotPosition::read(body, Zxid(at.cast_signed()))?;
    let members = MembersAndQuorums::decode(std::mem::take(body))
        .map_err(|_| "its configuration is invalid")?;
    Ok(SnapshotBase { history, mark: position, members })
}

/// The size of an `Accept` frame in bytes, with its header but without its values.
pub(crate) const ACCEPT_OVERHEAD: usize = HEADER + 1 + 8 + RUN_OVERHEAD;

const REACH: u8 = 3;
const PREPARE: u8 = 4;
const REPORT: u8 = 5;
const PROMISE: u8 = 6;
const NACK: u8 = 7;
const LEARN: u8 = 8;
const LEARNED: u8 = 9;
const LEARNED_STATE: u8 = 10;
const LEAD: u8 = 11;
const LED: u8 = 12;
const FOLLOW: u8 = 13;
const ACCEPT: u8 = 14;
const ACCEPTED: u8 = 15;
const CHOSEN: u8 = 16;
const STATE: u8 = 17;
const HAND_OVER: u8 = 18;
const READ: u8 = 19;
const READ_ANSWER: u8 = 20;
const FORWARD: u8 = 21;
const ANSWER: u8 = 22;
const TOUCH: u8 = 23;
const REACH_BACK: u8 = 24;

#[cfg(test)]
mod tests;
