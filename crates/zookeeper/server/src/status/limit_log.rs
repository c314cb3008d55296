//! Logs that a client has reached a limit, at a bounded rate.
//!
//! Each pair of a limit and a client address gets at most one line per second, so that a client
//! that is refused all the time does not hide the refusals of other clients.

use crate::process::log_limiter::LogLimiter;
use crate::process::sync::lock;
use base::SessionId;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Mutex;
use trace::{EnsembleEvent, Event, OperatorNotice};

/// A request or connection that the server has refused or closed because of a limit.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LimitReached {
    /// The configuration key of the limit.
    pub(crate) limit: &'static str,
    /// The value of the limit.
    pub(crate) max: u64,
    /// What the server did, such as "refused a write".
    pub(crate) action: &'static str,
    /// [`SessionId::NONE`] if the client has no session yet.
    pub(crate) session: SessionId,
    pub(crate) address: Option<IpAddr>,
}

impl LimitReached {
    /// The refusal that an event of the member reports, if any.
    pub(crate) fn from_event(event: &Event) -> Option<LimitReached> {
        let Event::Ensemble(EnsembleEvent::Notice(notice)) = event else { return None };
        let OperatorNotice::WriteRefused { session, address, limit, max } = *notice else {
            return None;
        };
        Some(LimitReached { limit, max, action: "refused a write", session, address })
    }
}

/// The log of reached limits.
#[derive(Debug, Default)]
pub(crate) struct LimitReachedLog(Mutex<LimitLogState>);

#[derive(Debug, Default)]
struct LimitLogState {
    limiters: BTreeMap<(&'static str, Option<IpAddr>), LogLimiter>,
    total: u64,
}

impl LimitReachedLog {
    /// Counts a refusal, and logs it unless a similar line was logged in the last second.
    pub(crate) fn log(&self, reached: LimitReached) {
        let LimitReached { limit, max, action, session, address } = reached;
        let Some(more) = lock(&self.0).should_log(limit, address) else { return };
        let remote = address.map_or_else(|| "unknown".to_owned(), |address| address.to_string());
        tracing::warn!(%remote, %session, limit, max, action, more, "a client has reached a limit");
    }

    /// The number of refusals since the server started.
    pub(crate) fn total(&self) -> u64 {
        lock(&self.0).total
    }
}

impl LimitLogState {
    /// Whether to log now. If so, returns the number of similar lines that were suppressed.
    fn should_log(&mut self, limit: &'static str, address: Option<IpAddr>) -> Option<u64> {
        self.total += 1;
        let has_room = |limiters: &BTreeMap<_, _>| {
            limiters.len() < LIMITERS_MAX || limiters.contains_key(&(limit, address))
        };
        if !has_room(&self.limiters) {
            self.limiters.retain(|_, limiter| limiter.is_suppressing());
        }
        // Addresses for which there is no room share one limiter.
        let address = address.filter(|_| has_room(&self.limiters));
        self.limiters.entry((limit, address)).or_default().try_log()
    }
}

/// The number of limits and addresses that are limited separately.
const LIMITERS_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::{LIMITERS_MAX, LimitLogState};
    use std::net::IpAddr;

    #[test]
    fn one_client_does_not_hide_another_and_many_clients_cannot_flood_the_log() {
        let mut state = LimitLogState::default();
        let mut admit = |host: u8| state.should_log("limit", Some(IpAddr::from([10, 0, 0, host])));
        assert_eq!([admit(1), admit(1), admit(2)], [Some(0), None, Some(0)]);
        let lines = (3..=255).filter_map(admit).count();
        assert_eq!(lines + 2, LIMITERS_MAX + 1);
    }
}
