//! Decides when to tell operators that a search for a leader is taking long. The first report comes
//! after a quiet period, and another one each time the duration of the search has doubled.

use base::Time;
use std::time::Duration;

/// A search for a leader.
#[derive(Clone, Copy, Debug, Hash)]
pub struct LeaderSearchTimer {
    since: Time,
    /// The duration at which the search is next reported.
    reports_at: Duration,
}

impl LeaderSearchTimer {
    /// A search that begins now, and is reported for the first time after `quiet`.
    #[must_use]
    pub fn new(now: Time, quiet: Duration) -> LeaderSearchTimer {
        LeaderSearchTimer { since: now, reports_at: quiet }
    }

    /// The duration of the search, if a report is due.
    pub fn take_due_report(&mut self, now: Time) -> Option<Duration> {
        let lasts = now.since(self.since);
        if lasts < self.reports_at {
            return None;
        }
        self.reports_at = lasts * 2;
        Some(lasts)
    }

    /// Starts or continues a search. Returns its duration in milliseconds if a report is due.
    pub fn poll(
        search: &mut Option<LeaderSearchTimer>,
        now: Time,
        election_timeout: Duration,
    ) -> Option<u64> {
        let search =
            search.get_or_insert(LeaderSearchTimer::new(now, election_timeout * QUIET_TIMEOUTS));
        Some(u64::try_from(search.take_due_report(now)?.as_millis()).unwrap_or(u64::MAX))
    }
}

/// This many election timeouts without a leader are not unusual, and are not reported.
const QUIET_TIMEOUTS: u32 = 4;
