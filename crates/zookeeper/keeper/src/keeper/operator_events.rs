//! Events for operators about the requests that this member executes.

use base::Time;
use std::time::Duration;
use trace::Event;

/// Forwards the events that requests produce, with rate limiting.
#[derive(Debug, Default)]
pub(super) struct OperatorEventLimiter {
    /// When an exhausted sequence counter was last reported.
    exhausted_at: Option<Time>,
}

impl OperatorEventLimiter {
    /// Forwards the events. Clients keep retrying when a parent's sequence numbers are exhausted,
    /// so that event is rate-limited to keep the log from filling the disk.
    #[cold]
    pub(super) fn forward(&mut self, mut events: Vec<Event>, now: Time, into: &mut Vec<Event>) {
        let is_quiet = self.exhausted_at.is_some_and(|at| now.since(at) < EXHAUSTED_QUIET);
        events.retain(|event| {
            let is_exhausted = matches!(event, Event::SequenceExhausted { .. });
            if is_exhausted && !is_quiet {
                self.exhausted_at = Some(now);
            }
            !(is_exhausted && is_quiet)
        });
        into.append(&mut events);
    }
}

/// The minimum interval between two reports of exhausted sequence numbers.
const EXHAUSTED_QUIET: Duration = Duration::from_secs(10);
