//! The sessions that clients have left without closing them. Each stays on all members until its
//! timeout, so a client that opens sessions in a loop holds many, although it has one connection.
//!
//! This server does not learn that a session has moved to another member, and counts it until its
//! timeout. Resuming a session is never refused.

use base::{SessionId, Time};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The abandoned sessions by the address of their last connection.
#[derive(Debug, Default)]
pub(crate) struct AbandonedSessions {
    deadlines: BTreeMap<(IpAddr, AbandonedSessionKey), Time>,
    by_deadline: BTreeSet<(Time, IpAddr, AbandonedSessionKey)>,
    counts: BTreeMap<IpAddr, usize>,
    unnamed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum AbandonedSessionKey {
    Session(SessionId),
    /// A session whose client left before the session had an id.
    Unnamed(u64),
}

impl AbandonedSessions {
    /// Counts a session until `deadline`. Its id may be [`SessionId::NONE`].
    pub(crate) fn insert(&mut self, address: IpAddr, session: SessionId, deadline: Time) {
        self.unnamed += 1;
        let is_named = session != SessionId::NONE;
        let key = if is_named {
            AbandonedSessionKey::Session(session)
        } else {
            AbandonedSessionKey::Unnamed(self.unnamed)
        };
        self.remove(address, key);
        self.deadlines.insert((address, key), deadline);
        self.by_deadline.insert((deadline, address, key));
        *self.counts.entry(address).or_default() += 1;
    }

    /// Stops counting a session that its client asks to resume. Returns its deadline if it counted.
    pub(crate) fn resume(&mut self, address: IpAddr, session: SessionId) -> Option<Time> {
        self.remove(address, AbandonedSessionKey::Session(session))
    }

    /// The number of sessions of an address. Each call forgets some that have timed out.
    pub(crate) fn count(&mut self, address: IpAddr, now: Time) -> usize {
        for _ in 0..FORGOTTEN_PER_CALL {
            let first = self.by_deadline.first().filter(|(deadline, ..)| *deadline <= now);
            let Some(&(_, address, key)) = first else { break };
            self.remove(address, key);
        }
        self.counts.get(&address).copied().unwrap_or(0)
    }

    fn remove(&mut self, address: IpAddr, key: AbandonedSessionKey) -> Option<Time> {
        let deadline = self.deadlines.remove(&(address, key))?;
        self.by_deadline.remove(&(deadline, address, key));
        let count = self.counts.get_mut(&address)?;
        *count -= 1;
        if *count == 0 {
            self.counts.remove(&address);
        }
        Some(deadline)
    }
}

/// Bounds the time of one call. A connection adds at most one session, so this keeps up.
const FORGOTTEN_PER_CALL: usize = 256;

#[cfg(test)]
mod tests {
    use super::AbandonedSessions;
    use base::{SessionId, Time};
    use std::net::IpAddr;

    #[test]
    fn session_counts_once_for_its_address_until_it_resumes_or_times_out() {
        let (here, there) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
        let (mut abandoned, deadline) = (AbandonedSessions::default(), Time::from_millis(10));
        for session in [1, 1, 2, 0, 0] {
            abandoned.insert(here, SessionId(session), deadline);
        }
        assert_eq!([here, there].map(|address| abandoned.count(address, Time::ZERO)), [4, 0]);
        assert_eq!(abandoned.resume(here, SessionId(1)), Some(deadline));
        assert_eq!(abandoned.count(here, Time::ZERO), 3);
        assert_eq!(abandoned.count(here, deadline), 0);
    }
}
