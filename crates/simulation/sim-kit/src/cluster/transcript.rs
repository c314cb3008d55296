//! The events of a cluster as text, one per line.

use super::ClusterProtocol;
use base::{Lsn, Time, Zxid};
use broadcast::{LogSlot, Output, Record, ServingRole};
use bytes::Bytes;
use replication::EngineMessage as _;
use trace::Event;

/// The events of a cluster as text.
#[derive(Default)]
pub struct Transcript {
    lines: Vec<String>,
    /// When the last line was written.
    at: Time,
}

impl Transcript {
    /// Adds a line, preceded by the time that has passed since the last one.
    pub fn add_line(&mut self, now: Time, line: String) {
        if now != self.at {
            let ms = now.since(self.at).as_millis();
            self.lines.push(format!("  ... {ms} ms"));
            self.at = now;
        }
        self.lines.push(line);
    }

    /// Takes all lines.
    pub fn take_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.lines)
    }

    /// Records frames as they are sent, after any wait for the disk. Greetings and heartbeats are
    /// omitted.
    pub(super) fn record_sent<P: ClusterProtocol>(
        &mut self,
        now: Time,
        (from, to): (u64, u64),
        frames: &Bytes,
    ) {
        for message in P::Message::decode_all(frames) {
            if let Some(words) = P::message_text(&message) {
                self.add_line(now, format!("{from} -> {to}  {words}"));
            }
        }
    }

    pub(super) fn record_state_sent(&mut self, now: Time, (from, to): (u64, u64), entries: usize) {
        self.add_line(now, format!("{from} -> {to}  its state of {entries} entries"));
    }

    /// Records a sync.
    pub fn record_sync(&mut self, now: Time, id: u64, upto: Lsn) {
        self.add_line(now, format!("{id} disk: durable up to #{}", upto.0));
    }

    /// Records the installation of a snapshot.
    pub fn record_install(&mut self, now: Time, id: u64, at: Zxid) {
        self.add_line(now, format!("{id} disk: the state at {at} is installed"));
    }

    /// Records a delivery.
    pub fn record_delivery(&mut self, now: Time, id: u64, at: Zxid, item: &str) {
        self.add_line(now, format!("{id} delivers {at} {item}"));
    }

    pub(super) fn record_engine_output<P: ClusterProtocol>(
        &mut self,
        now: Time,
        id: u64,
        output: &Output,
    ) {
        let words = match output {
            Output::Persist { lsn, record } => {
                format!("disk: #{} {}", lsn.0, P::record_text(record))
            }
            Output::Outcome { context, decision } => format!("answers {}: {decision:?}", context.0),
            _ => return self.record_output(now, id, output),
        };
        self.add_line(now, format!("{id} {words}"));
    }

    /// Records an output that has the same text form for all engines: a view, an event or a read.
    /// Other outputs are ignored.
    pub fn record_output(&mut self, now: Time, id: u64, output: &Output) {
        let words = match output {
            Output::View(ServingRole::Primary { last }) => format!("is primary after {last}"),
            Output::View(ServingRole::Replica { primary }) => {
                format!("is replica of {}", primary.0)
            }
            Output::View(ServingRole::WithoutQuorum) => "has no quorum".to_owned(),
            Output::View(ServingRole::Silent) => "is silent forever".to_owned(),
            Output::Trace(event @ Event::Ensemble(_)) => format!("says: {event}"),
            Output::ReadReady { context, at_least } => {
                format!("answers read {}: at {at_least} or later", context.0)
            }
            _ => return,
        };
        self.add_line(now, format!("{id} {words}"));
    }
}

/// A record of an engine that keeps a [`replication::log::Log`], as text. `slot_text` describes an
/// entry in the engine's words.
///
/// # Panics
/// If it is a record of ZooKeeper's log.
pub fn log_record_text(record: &Record, slot_text: fn(&LogSlot) -> String) -> String {
    match record {
        Record::Register { name, value } => format!("{name} = {value}"),
        Record::Slot(slot) => slot_text(slot),
        Record::Cut { from } => format!("cut from entry {from} on"),
        Record::Announced(base) => {
            format!("with the state the log begins behind entry {} at {}", base.index, base.at)
        }
        Record::Base(base) => format!("the log begins behind entry {} at {}", base.index, base.at),
        Record::Text { name, .. } => format!("text {name}"),
        Record::Entry { .. } | Record::Truncate { .. } => panic!("the log has slots"),
    }
}

/// An item as text, in quotes.
#[must_use]
pub fn quoted(item: &[u8]) -> String {
    format!("\"{}\"", String::from_utf8_lossy(item))
}
