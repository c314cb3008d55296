//! Session expiry: deadlines in buckets of one tick.
//!
//! ```text
//! tick        10          11      12          13
//! sessions    7, 9        -       3           12
//!             ^ due: 7 was recently active and moves to tick 13; 9 was not, and expires
//! ```
//! Client activity does not move a session to another bucket; the connection only records the time
//! of the activity. When a bucket is due, the member looks up that time for each session in the
//! bucket. Individual requests therefore cause no expiry work for the member. Replicas report their
//! clients' activity to the primary. Invariant: every open session that is not closing is in
//! exactly one bucket.

use base::{ConnectionId, SessionId, Time};
use broadcast::LinkId;
use rustc_hash::FxHashMap;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wire::ErrorCode;

/// The member that a session's requests must arrive from. Requests from any other member are
/// rejected, because they are left over from before the client moved. If they were accepted, they
/// could be ordered after the requests that the client sends through its new member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SessionOwner {
    /// A connection of this member.
    Here,
    /// A replica, for as long as this link to it lasts.
    Link(LinkId),
}

/// This member's record of a session: its timeout, its connection, and its last activity.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionLiveness {
    /// The session timeout, as negotiated on the current connection.
    pub timeout: Duration,
    /// The session's connection on this member, if any.
    pub connection: Option<ConnectionId>,
    /// The source of the session's requests, once known. Only the primary uses it.
    pub owner: Option<SessionOwner>,
    /// When the client was last active, as far as this member knows.
    pub last_heard: Time,
    /// Whether the session is being closed. It can make no more requests.
    pub closing: bool,
    /// The bucket of its deadline.
    bucket: u64,
    /// Whether expiry was postponed because the session's connection has closed but has not yet
    /// reported the client's last activity.
    awaits_last_activity: bool,
}

/// Where a session is connected, as this member sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SessionLocation {
    /// The session's connection on this member, if any.
    pub connection: Option<ConnectionId>,
    /// The source of the session's requests, if known.
    pub owner: Option<SessionOwner>,
}

impl SessionLocation {
    /// On a connection of this member.
    #[must_use]
    pub fn on(connection: ConnectionId) -> SessionLocation {
        SessionLocation { connection: Some(connection), owner: Some(SessionOwner::Here) }
    }

    /// On a connection of a replica.
    #[must_use]
    pub fn on_replica(link: LinkId) -> SessionLocation {
        SessionLocation { connection: None, owner: Some(SessionOwner::Link(link)) }
    }
}

/// All sessions by their deadlines.
#[derive(Debug)]
pub struct SessionTracker {
    tick_ms: u64,
    sessions: FxHashMap<SessionId, SessionLiveness>,
    /// The sessions whose deadlines fall into the same tick, by tick number.
    buckets: BTreeMap<u64, BTreeSet<SessionId>>,
}

impl SessionTracker {
    /// Creates an empty tracker. Deadlines are rounded up to multiples of `tick`.
    #[must_use]
    pub fn new(tick: Duration) -> SessionTracker {
        let tick_ms = u64::try_from(tick.as_millis()).unwrap_or(u64::MAX).max(1);
        SessionTracker { tick_ms, sessions: FxHashMap::default(), buckets: BTreeMap::new() }
    }

    /// The session's record; `None` if this member does not know the session.
    #[must_use]
    pub fn get(&self, session: SessionId) -> Option<&SessionLiveness> {
        self.sessions.get(&session)
    }

    /// Whether the session can still make requests.
    #[must_use]
    pub fn is_open(&self, session: SessionId) -> bool {
        self.sessions.get(&session).is_some_and(|s| !s.closing)
    }

    /// Checks that `owner` may send the session's requests. If the session has no owner yet,
    /// `owner` becomes its owner.
    ///
    /// # Errors
    /// [`ErrorCode::SessionExpired`] or [`ErrorCode::SessionMoved`].
    pub fn check_owner(
        &mut self,
        session: SessionId,
        owner: SessionOwner,
    ) -> Result<(), ErrorCode> {
        match self.sessions.get_mut(&session) {
            Some(liveness) if !liveness.closing => {
                if *liveness.owner.get_or_insert(owner) == owner {
                    Ok(())
                } else {
                    Err(ErrorCode::SessionMoved)
                }
            }
            Some(_) | None => Err(ErrorCode::SessionExpired),
        }
    }

    /// The number of sessions.
    #[must_use]
    pub fn len(&self) -> usize {
        self.sessions.len()
    }

    /// Whether there are no sessions.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.sessions.is_empty()
    }

    /// Adds a session, or moves it to `place`. Its client counts as active at `now`.
    pub fn track(
        &mut self,
        session: SessionId,
        timeout: Duration,
        place: SessionLocation,
        now: Time,
    ) {
        self.remove(session);
        let bucket = bucket_of(now, timeout, self.tick_ms);
        let SessionLocation { connection, owner } = place;
        let closing = false;
        let (last_heard, awaits_last_activity) = (now, false);
        let liveness = SessionLiveness {
            timeout,
            connection,
            owner,
            last_heard,
            closing,
            bucket,
            awaits_last_activity,
        };
        self.sessions.insert(session, liveness);
        self.buckets.entry(bucket).or_default().insert(session);
    }

    /// Records client activity that another member has reported: the session lives for `timeout`
    /// from `now`. Ignored if the session is closed or closing.
    pub fn touch(&mut self, session: SessionId, timeout: Duration, now: Time) {
        let Some(liveness) = self.sessions.get_mut(&session).filter(|s| !s.closing) else { return };
        liveness.last_heard = liveness.last_heard.max(now);
        if liveness.timeout == timeout {
            return; // rescheduled when its bucket is due
        }
        liveness.timeout = timeout;
        let (before, bucket) = (liveness.bucket, bucket_of(now, timeout, self.tick_ms));
        if bucket < before {
            liveness.bucket = bucket;
            self.leave_bucket(session, before);
            self.buckets.entry(bucket).or_default().insert(session);
        }
    }

    /// Like [`Self::touch`], with the session's current timeout.
    pub(crate) fn record_activity(&mut self, session: SessionId, now: Time) {
        if let Some(timeout) = self.sessions.get(&session).map(|liveness| liveness.timeout) {
            self.touch(session, timeout, now);
        }
    }

    /// Restarts every session's timeout at `now`, without changing its connection or owner.
    /// Sessions that were closing are open again.
    pub(crate) fn restart_timeouts(&mut self, now: Time) {
        self.buckets.clear();
        for (session, liveness) in &mut self.sessions {
            (liveness.last_heard, liveness.closing, liveness.awaits_last_activity) =
                (now, false, false);
            liveness.bucket = bucket_of(now, liveness.timeout, self.tick_ms);
            self.buckets.entry(liveness.bucket).or_default().insert(*session);
        }
    }

    /// Records that the session's connection has closed, and returns the session's record.
    /// `last_heard` is when the client was last active. Does nothing if the session is already on
    /// another connection.
    pub fn detach(
        &mut self,
        session: SessionId,
        connection: ConnectionId,
        last_heard: Time,
    ) -> Option<&SessionLiveness> {
        let liveness = self.sessions.get_mut(&session)?;
        if liveness.connection != Some(connection) {
            return None;
        }
        liveness.connection = None;
        liveness.last_heard = liveness.last_heard.max(last_heard);
        Some(liveness)
    }

    /// Marks the session as closing. Returns whether it was open until now.
    pub fn set_closing(&mut self, session: SessionId) -> bool {
        let Some(liveness) = self.sessions.get_mut(&session) else { return false };
        if std::mem::replace(&mut liveness.closing, true) {
            return false;
        }
        let bucket = liveness.bucket;
        self.leave_bucket(session, bucket);
        true
    }

    /// Removes the session, and returns its record.
    pub fn remove(&mut self, session: SessionId) -> Option<SessionLiveness> {
        let liveness = self.sessions.remove(&session)?;
        self.leave_bucket(session, liveness.bucket);
        Some(liveness)
    }

    /// The next time at which sessions may expire. All sessions of a bucket are checked at once.
    #[must_use]
    pub fn deadline(&self) -> Option<Time> {
        self.buckets.keys().next().map(|&bucket| Time::from_millis(bucket * self.tick_ms))
    }

    /// Takes the sessions that have expired by `now`. `last_heard` returns when a connection last
    /// received data from its client, or `None` if the connection has closed; in that case the
    /// caller reports the time later, with [`SessionTracker::detach`].
    pub fn expired(
        &mut self,
        now: Time,
        last_heard: impl FnMut(ConnectionId) -> Option<Time>,
    ) -> Vec<(SessionId, Duration)> {
        self.expired_while(now, last_heard, |_| true)
    }

    /// Like [`SessionTracker::expired`], but stops after a session for which `wants_more` returns
    /// false. The remaining sessions stay due.
    pub(crate) fn expired_while(
        &mut self,
        now: Time,
        mut last_heard: impl FnMut(ConnectionId) -> Option<Time>,
        mut wants_more: impl FnMut(SessionId) -> bool,
    ) -> Vec<(SessionId, Duration)> {
        let mut expired = Vec::new();
        while let Some(entry) = self.buckets.first_entry()
            && Time::from_millis(entry.key() * self.tick_ms) <= now
        {
            let due = *entry.key();
            let mut sessions = entry.remove();
            while let Some(session) = sessions.pop_first() {
                let Some(liveness) = self.sessions.get_mut(&session) else { continue };
                let heard = liveness.connection.map(&mut last_heard);
                if let Some(Some(heard)) = heard {
                    liveness.last_heard = liveness.last_heard.max(heard);
                }
                // The session's connection has closed and is about to report the client's last
                // activity, so postpone expiry by one tick. Postpone it only once, because the
                // report may never arrive: the connection may have sent it before this tracker knew
                // the session.
                let awaits_word = heard == Some(None) && !liveness.awaits_last_activity;
                liveness.awaits_last_activity = awaits_word;
                let bucket = if awaits_word {
                    bucket_of(now, Duration::ZERO, self.tick_ms)
                } else {
                    bucket_of(liveness.last_heard, liveness.timeout, self.tick_ms)
                };
                if bucket > due {
                    liveness.bucket = bucket;
                    self.buckets.entry(bucket).or_default().insert(session);
                } else {
                    liveness.closing = true;
                    expired.push((session, liveness.timeout));
                    if !wants_more(session) {
                        self.buckets.extend((!sessions.is_empty()).then_some((due, sessions)));
                        return expired;
                    }
                }
            }
        }
        expired
    }

    /// The sessions by deadline, for `dump`.
    pub fn buckets(&self) -> impl Iterator<Item = (Time, &BTreeSet<SessionId>)> {
        self.buckets.iter().map(|(bucket, set)| (Time::from_millis(bucket * self.tick_ms), set))
    }

    fn leave_bucket(&mut self, session: SessionId, bucket: u64) {
        if let Some(set) = self.buckets.get_mut(&bucket) {
            set.remove(&session);
            if set.is_empty() {
                self.buckets.remove(&bucket);
            }
        }
    }
}

/// The number of the first tick after the session's timeout has elapsed.
fn bucket_of(heard: Time, timeout: Duration, tick_ms: u64) -> u64 {
    (heard + timeout).as_millis() / tick_ms + 1
}

#[cfg(test)]
mod tests {
    use super::{SessionLocation, SessionOwner, SessionTracker};
    use base::{ConnectionId, SessionId, Time};
    use broadcast::LinkId;
    use std::time::Duration;
    use wire::ErrorCode;

    const TICK: Duration = Duration::from_secs(1);
    const TIMEOUT: Duration = Duration::from_millis(2500);
    const ON: ConnectionId = ConnectionId { slot: 1, generation: 1 };

    #[test]
    fn a_session_expires_at_the_first_tick_after_its_timeout() {
        let mut tracker = SessionTracker::new(TICK);
        tracker.track(SessionId(7), TIMEOUT, SessionLocation::default(), Time::from_millis(600));
        assert_eq!(tracker.deadline(), Some(Time::from_millis(4000)));
        assert_eq!(tracker.expired(Time::from_millis(3999), |_| None), []);
        let expired = tracker.expired(Time::from_millis(4000), |_| None);
        assert_eq!(expired, [(SessionId(7), TIMEOUT)]);
        assert!(!tracker.is_open(SessionId(7)));
        assert_eq!(tracker.deadline(), None);
    }

    #[test]
    fn client_activity_restarts_the_timeout() {
        let mut tracker = SessionTracker::new(TICK);
        tracker.track(SessionId(7), TIMEOUT, SessionLocation::on(ON), Time::from_millis(600));
        let heard = Time::from_millis(3900);
        assert_eq!(tracker.expired(Time::from_millis(4000), |_| Some(heard)), []);
        assert_eq!(tracker.deadline(), Some(Time::from_millis(7000)));
        tracker.detach(SessionId(7), ON, Time::from_millis(4500));
        assert_eq!(tracker.expired(Time::from_millis(7000), |_| None), []);
        let expired = tracker.expired(Time::from_millis(8000), |_| None);
        assert_eq!(expired, [(SessionId(7), TIMEOUT)]);
    }

    #[test]
    fn expiry_waits_for_the_last_activity_of_a_closed_connection() {
        let mut tracker = SessionTracker::new(TICK);
        tracker.track(SessionId(7), TIMEOUT, SessionLocation::on(ON), Time::from_millis(600));
        assert_eq!(
            tracker.expired(Time::from_millis(4000), |_| None),
            [],
            "the word is on its way"
        );
        assert_eq!(tracker.deadline(), Some(Time::from_millis(5000)));
        tracker.detach(SessionId(7), ON, Time::from_millis(3900));
        assert_eq!(tracker.expired(Time::from_millis(6000), |_| None), []);
        let expired = tracker.expired(Time::from_millis(7000), |_| None);
        assert_eq!(expired, [(SessionId(7), TIMEOUT)]);
        // The connection closed before the session was tracked on it.
        tracker.track(SessionId(8), TIMEOUT, SessionLocation::on(ON), Time::from_millis(600));
        assert_eq!(tracker.expired(Time::from_millis(4000), |_| None), []);
        let expired = tracker.expired(Time::from_millis(5000), |_| None);
        assert_eq!(expired, [(SessionId(8), TIMEOUT)]);
    }

    #[test]
    fn a_closing_session_neither_expires_nor_takes_requests() {
        let mut tracker = SessionTracker::new(TICK);
        tracker.track(SessionId(7), TIMEOUT, SessionLocation::default(), Time::ZERO);
        assert!(tracker.set_closing(SessionId(7)));
        assert!(!tracker.set_closing(SessionId(7)));
        assert!(!tracker.is_open(SessionId(7)));
        assert_eq!(tracker.deadline(), None);
        assert!(tracker.remove(SessionId(7)).is_some());
        assert!(tracker.is_empty());
    }
    #[test]
    fn a_request_from_another_owner_is_refused_until_the_session_moves() {
        let mut tracker = SessionTracker::new(TICK);
        let (here, there) = (SessionOwner::Here, SessionOwner::Link(LinkId(3)));
        assert_eq!(tracker.check_owner(SessionId(7), here), Err(ErrorCode::SessionExpired));
        tracker.track(SessionId(7), TIMEOUT, SessionLocation::default(), Time::ZERO);
        assert_eq!(tracker.check_owner(SessionId(7), there), Ok(()), "the session had no owner");
        assert_eq!(tracker.check_owner(SessionId(7), there), Ok(()));
        assert_eq!(tracker.check_owner(SessionId(7), here), Err(ErrorCode::SessionMoved));
        tracker.track(SessionId(7), TIMEOUT, SessionLocation::on(ON), Time::ZERO);
        assert_eq!(tracker.check_owner(SessionId(7), here), Ok(()));
        tracker.set_closing(SessionId(7));
        assert_eq!(tracker.check_owner(SessionId(7), here), Err(ErrorCode::SessionExpired));
    }

    #[test]
    fn touch_applies_its_timeout() {
        let mut tracker = SessionTracker::new(TICK);
        tracker.track(SessionId(7), TIMEOUT, SessionLocation::on_replica(LinkId(3)), Time::ZERO);
        tracker.touch(SessionId(7), TIMEOUT, Time::from_millis(2000));
        assert_eq!(tracker.expired(Time::from_millis(3000), |_| None), []);
        assert_eq!(tracker.deadline(), Some(Time::from_millis(5000)));
        tracker.touch(SessionId(7), TIMEOUT / 5, Time::from_millis(3000));
        assert_eq!(
            tracker.deadline(),
            Some(Time::from_millis(4000)),
            "a shorter one counts at once"
        );
        tracker.touch(SessionId(8), TIMEOUT, Time::from_millis(3000));
        let expired = tracker.expired(Time::from_millis(4000), |_| None);
        assert_eq!(expired, [(SessionId(7), TIMEOUT / 5)]);
        tracker.touch(SessionId(7), TIMEOUT, Time::from_millis(4000));
        assert_eq!(tracker.deadline(), None, "one that is closing is not brought back");
    }
}
