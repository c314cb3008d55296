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

    /// Starts or continues a search. Returns its duration in milliseconds if a report is due.
    pub fn poll(search: &mut Option<Search>, now: Time, election_timeout: Duration) -> Option<u64> {
        let search = search.get_or_insert(Search::new(now, election_timeout * QUIET_TIMEOUTS));
        Some(u64::try_from(search.is_due(now)?.as_millis()).unwrap_or(u64::MAX))
    }
}

/// This many election timeouts without a leader are not unusual, and are not reported.
const QUIET_TIMEOUTS: u32 = 4;
