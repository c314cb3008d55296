//! What happens in the room, a line each.

use crate::Protocol;
use base::{Lsn, Time, Zxid};
use broadcast::{Output, View};
use bytes::Bytes;
use trace::Event;

/// What happens in the room.
#[derive(Default)]
pub struct Transcript {
    lines: Vec<String>,
    /// When the last line was written.
    at: Time,
}

impl Transcript {
    fn line(&mut self, now: Time, line: String) {
        if now != self.at {
            let ms = now.since(self.at).as_millis();
            self.lines.push(format!("  ... {ms} ms"));
            self.at = now;
        }
        self.lines.push(line);
    }

    /// Takes all lines.
    pub fn take(&mut self) -> Vec<String> {
        std::mem::take(&mut self.lines)
    }

    /// Frames leave, through their gate. Greetings and signs of life are left out.
    pub(crate) fn sent<P: Protocol>(&mut self, now: Time, (from, to): (u64, u64), frames: &Bytes) {
        for message in P::messages(frames) {
            if let Some(words) = P::said(&message) {
                self.line(now, format!("{from} -> {to}  {words}"));
            }
        }
    }

    pub(crate) fn state_sent(&mut self, now: Time, (from, to): (u64, u64), entries: usize) {
        self.line(now, format!("{from} -> {to}  its state of {entries} entries"));
    }

    pub(crate) fn durable(&mut self, now: Time, id: u64, upto: Lsn) {
        self.line(now, format!("{id} disk: durable up to #{}", upto.0));
    }

    pub(crate) fn installed(&mut self, now: Time, id: u64, at: Zxid) {
        self.line(now, format!("{id} disk: the state at {at} is installed"));
    }

    pub(crate) fn delivered(&mut self, now: Time, id: u64, at: Zxid, item: &[u8]) {
        self.line(now, format!("{id} delivers {at} {}", quoted(item)));
    }

    pub(crate) fn output<P: Protocol>(&mut self, now: Time, id: u64, output: &Output) {
        let words = match output {
            Output::Persist { lsn, record } => format!("disk: #{} {}", lsn.0, P::recorded(record)),
            Output::View(View::Primary { last }) => format!("is primary after {last}"),
            Output::View(View::Replica { primary }) => format!("is replica of {}", primary.0),
            Output::View(View::WithoutQuorum) => "has no quorum".to_owned(),
            Output::View(View::Silent) => "is silent for ever".to_owned(),
            Output::Trace(event @ Event::Ensemble(_)) => format!("says: {event}"),
            Output::Outcome { context, decision } => {
                format!("answers {}: {decision:?}", context.0)
            }
            Output::ReadReady { context, at_least } => {
                format!("answers read {}: at {at_least} or later", context.0)
            }
            _ => return,
        };
        self.line(now, format!("{id} {words}"));
    }
}

/// An item as text, in quotes.
#[must_use]
pub fn quoted(item: &[u8]) -> String {
    format!("\"{}\"", String::from_utf8_lossy(item))
}
