//! Formats Paxos's records and messages for transcripts.

use crate::message::Message;
use crate::run::VoteRun;
use crate::value::{BorrowedValue, SlotPayload};
use broadcast::{LogSlot, Record, SlotKind};
use replication::ReadIndexMessage;
use sim_kit::cluster::quoted;

pub(super) fn recorded(record: &Record) -> String {
    match record {
        Record::Register { name, value } => format!("{name} = {value}"),
        Record::Slot(LogSlot { kind: SlotKind::Control, body, .. }) => {
            format!("votes in {}", shown(&VoteRun::read(body).expect("it was just written")))
        }
        Record::Slot(_) => "nothing".to_owned(),
        Record::Announced(base) => {
            format!("with the state the log begins behind record {} at {}", base.index, base.at)
        }
        Record::Base(base) => format!("the log begins behind record {} at {}", base.index, base.at),
        other => panic!("Paxos does not write {other:?}"),
    }
}

/// The transcript line of a message; `None` if it is omitted.
pub(super) fn describe_message(message: &Message) -> Option<String> {
    Some(match message {
        Message::ReachBack(_) | Message::Led { .. } | Message::Touch { .. } => return None,
        // The first `Lead` is shown; periodic heartbeats only repeat it.
        Message::Lead { beat: true, .. } => return None,
        Message::Reach(report) if !report.is_free => return None,
        Message::Reach(report) => {
            let receives_from: Vec<String> =
                report.receives_from.iter().map(|node| node.0.to_string()).collect();
            format!("Reach: it is free, and hears [{}]", receives_from.join(" "))
        }
        Message::Prepare { ballot, wanted, .. } => {
            format!("Prepare {ballot}{}", if *wanted { ", the leader wants it" } else { "" })
        }
        Message::Report { ballot, run } => format!("Report to {ballot}: ballot {}", shown(run)),
        Message::Promise { ballot, chosen } => format!("Promise {ballot}, chosen={chosen}"),
        Message::Nack { ballot, promised } => format!("Nack {ballot}, promised {promised}"),
        Message::Learn { chosen, .. } => format!("Learn what is behind {chosen}"),
        Message::Learned { run } => format!("Learned {}", shown(run)),
        Message::LearnedState(base) => format!("LearnedState of slot {}", base.mark.slot),
        Message::Lead { ballot, chosen, .. } => format!("Lead {ballot}, chosen={chosen}"),
        Message::Follow { ballot, upto, .. } => format!("Follow {ballot}, has all up to {upto}"),
        Message::Accept { chosen, run } => format!("Accept {}; chosen={chosen}", shown(run)),
        Message::Accepted { ballot, upto } => format!("Accepted {ballot} up to {upto}"),
        Message::Chosen { chosen, .. } => format!("Chosen {chosen}"),
        Message::State { begin: base, .. } => format!("State of slot {}", base.mark.slot),
        Message::HandOver { ballot } => format!("HandOver {ballot}"),
        Message::Read(ReadIndexMessage::Request { number, .. }) => format!("Read {number}"),
        Message::Read(ReadIndexMessage::Response { number, at: Some(at) }) => {
            format!("ReadAnswer {number} at {at}")
        }
        Message::Read(ReadIndexMessage::Response { number, at: None }) => {
            format!("ReadAnswer {number} not here")
        }
        Message::Forward { .. } => "Forward".to_owned(),
        Message::Answer { .. } => "Answer".to_owned(),
    })
}

fn shown(run: &VoteRun) -> String {
    let value = |(slot, value): (u64, BorrowedValue<'_>)| match value.payload {
        SlotPayload::NoOp => format!("{slot} no-op"),
        SlotPayload::Quorum(size) => format!("{slot} quorums of {size}"),
        SlotPayload::Item(item) => format!("{slot} {} {}", value.at, quoted(item)),
    };
    let values: Vec<String> = run.borrowed_values().map(value).collect();
    format!("{}: {}", run.ballot, values.join(", "))
}
