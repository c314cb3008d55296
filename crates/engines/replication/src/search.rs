//! Says when a search for a leader has lasted long enough to be reported to operators: at first after
//! a while, then each time it has lasted twice as long.

use base::Time;
use std::time::Duration;

/// A search for a leader.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Search {
    since: Time,
    /// How long it must have lasted before it is reported again.
    says_at: Duration,
}

impl Search {
    /// A search that begins now, and is reported for the first time after `quiet`.
    #[must_use]
    pub fn new(now: Time, quiet: Duration) -> Search {
        Search { since: now, says_at: quiet }
    }

    /// How long it has lasted, if that is to be reported now.
    pub fn is_due(&mut self, now: Time) -> Option<Duration> {
        let lasts = now.since(self.since);
        if lasts < self.says_at {
            return None;
        }
        self.says_at = lasts * 2;
        Some(lasts)
    }
}
