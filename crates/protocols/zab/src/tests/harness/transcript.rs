//! The lines of a transcript that are specific to ZAB.

use super::decode;
use crate::{ELECTION, OBSERVERS};
use base::Time;
use broadcast::{Input, Output, PortId, Record, UndeliveredOutcome};
use trace::Event;

#[derive(Default)]
pub(in crate::tests) struct Transcript {
    pub(super) lines: sim_kit::cluster::Transcript,
    /// Whether votes and pings are recorded.
    pub(in crate::tests) votes: bool,
    pub(in crate::tests) pings: bool,
}

impl Transcript {
    /// Records an action of the test.
    pub(super) fn note(&mut self, now: Time, note: &str) {
        self.lines.add_line(now, format!("* {note}"));
    }

    /// Takes all lines.
    pub(in crate::tests) fn take(&mut self) -> Vec<String> {
        self.lines.take_lines()
    }

    pub(super) fn sent(&mut self, now: Time, from: u64, to: u64, port_id: PortId, piece: &[u8]) {
        let words = decode::words(port_id, piece);
        let is_quiet = (port_id == ELECTION && !self.votes) || words.starts_with("PING");
        if !is_quiet || (self.pings && words.starts_with("PING")) {
            self.lines.add_line(now, format!("{from} -> {to}  {words}"));
        }
    }

    pub(super) fn connected(&mut self, now: Time, from: u64, to: u64, port_id: PortId) {
        if port_id != ELECTION || self.votes {
            self.lines
                .add_line(now, format!("{from} -> {to}  connects to the {} port", port(port_id)));
        }
    }

    pub(super) fn refused(&mut self, now: Time, from: u64, to: u64, port_id: PortId) {
        if port_id != ELECTION || self.votes {
            self.lines.add_line(
                now,
                format!("{from} -> {to}  cannot connect to the {} port", port(port_id)),
            );
        }
    }

    pub(super) fn closed(&mut self, now: Time, from: u64, to: u64) {
        self.lines.add_line(now, format!("{from} -> {to}  closes"));
    }

    pub(super) fn state_sent(&mut self, now: Time, id: u64, entries: usize) {
        self.lines.add_line(now, format!("{id} sends its state of {entries} entries"));
    }

    pub(super) fn fact(&mut self, now: Time, id: u64, fact: &Input) {
        let words = match fact {
            Input::SnapshotInstalled { at, .. } => return self.lines.record_install(now, id, *at),
            Input::ResetDone { .. } => "the state went back".to_owned(),
            Input::ResetFailed { reason } => format!("the state cannot go back: {reason}"),
            _ => return,
        };
        self.lines.add_line(now, format!("{id} disk: {words}"));
    }

    pub(super) fn output(&mut self, now: Time, id: u64, output: &Output) {
        let words = match output {
            Output::Persist { lsn, record } => format!("disk: #{} {}", lsn.0, recorded(record)),
            Output::Trace(Event::Ensemble(trace::EnsembleEvent::VoteChanged { .. }))
                if !self.votes =>
            {
                return;
            }
            Output::Trace(event) => format!("says: {event}"),
            Output::Outcome { context, decision: outcome } => {
                let decision = match outcome {
                    UndeliveredOutcome::Rejected(why) => format!("rejected ({why:?})"),
                    UndeliveredOutcome::Unknown => "unknown".to_owned(),
                };
                format!("answers proposal {}: {decision}", context.0)
            }
            Output::ResetTo { at } => format!("goes back to the state at {at}"),
            Output::FetchSnapshot { at, .. } => format!("takes the state at {at}"),
            Output::ReadLog { from, .. } => format!("reads its log from {from} on"),
            Output::Fatal { reason } => format!("ends: {reason}"),
            _ => return self.lines.record_output(now, id, output),
        };
        self.lines.add_line(now, format!("{id} {words}"));
    }
}

fn recorded(record: &Record) -> String {
    match record {
        Record::Entry { at, item } => format!("entry {at} {}", decode::text(item)),
        Record::Truncate { to } => format!("cut behind {to}"),
        Record::Register { name, value } => format!("{name} = {value:#x}"),
        Record::Text { name, text: None } => format!("{name} removed"),
        Record::Text { name, text: Some(text) } => {
            let version = text.lines().find(|line| line.starts_with("version="));
            format!("{name} {}", version.unwrap_or_default())
        }
        Record::Slot(_) | Record::Cut { .. } | Record::Base(_) | Record::Announced(_) => {
            panic!("ZAB has no slots")
        }
    }
}

fn port(port_id: PortId) -> &'static str {
    match port_id {
        ELECTION => "election",
        OBSERVERS => "observer master",
        _ => "quorum",
    }
}
