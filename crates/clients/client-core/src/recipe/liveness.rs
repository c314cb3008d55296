//! Tracks the time until which the session is certainly alive, whichever server the client is
//! connected to.
//!
//! Sessions are expired by the leader. A server that has lost contact with the leader still
//! responds to pings and reads for a few ticks, but the leader learns nothing about that server's
//! clients during that time. Therefore, only a response that involved the leader proves that the
//! session is alive. The creation of the session is the first such proof. After that, the client
//! sends `sync` requests in place of pings. A resumption proves nothing, because a leader that has
//! been replaced still accepts it.
//!
//! In addition, the leader learns of a client's activity only with the next heartbeat. A client
//! that was silent until its session had nearly expired can therefore get a response and still lose
//! the session. After such a silence, responses do not count as proof until the leader has
//! certainly learned of the client's new activity.

use crate::session::Session;
use base::Time;

/// What the client knows about when the leader last saw its activity.
#[derive(Debug)]
pub(super) struct SessionLiveness {
    until: Time,
    /// The `sync` request in flight: when it was sent, and whether its response will prove that the
    /// session is alive.
    sync_in_flight: Option<(Time, bool)>,
    next: Time,
    /// Whether the session exists, so that the next connection resumes it.
    is_created: bool,
}

impl SessionLiveness {
    pub(super) fn new(session: &Session) -> SessionLiveness {
        let is_created = session.identity().session_id != 0;
        SessionLiveness { until: Time::ZERO, sync_in_flight: None, next: Time::ZERO, is_created }
    }

    /// The time until which the session is certainly alive.
    pub(super) fn alive_until(&self) -> Time {
        self.until
    }

    /// When the next sync is due; `None` while one is in flight.
    pub(super) fn next_sync_at(&self) -> Option<Time> {
        self.sync_in_flight.is_none().then_some(self.next)
    }

    /// Records that a server has created or resumed the session.
    pub(super) fn on_connected(&mut self, session: &Session) {
        if std::mem::replace(&mut self.is_created, true) {
            self.next = Time::ZERO;
        } else {
            self.until = session.certain_until();
        }
    }

    /// Records that a sync is being sent.
    pub(super) fn on_sync_sent(&mut self, now: Time, session: &Session) {
        let quarter = session.timeout() / 4;
        let is_proof = now + quarter < session.certain_until();
        (self.sync_in_flight, self.next) = (Some((now, is_proof)), now + quarter);
    }

    /// Records that the sync has succeeded or failed.
    pub(super) fn on_sync_reply(&mut self, is_answer: bool, session: &Session) {
        if let Some((asked, true)) = self.sync_in_flight.take()
            && is_answer
        {
            let timeout = session.timeout();
            self.until = self.until.max(asked + (timeout - timeout / 50));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Session, SessionLiveness};
    use crate::{Config, ConnectString};
    use base::Time;
    use std::time::Duration;

    fn at(ms: u64) -> Time {
        Time::from_millis(ms)
    }

    /// A session that last heard from a server at `now`.
    fn session_at(now: Time, session_id: i64) -> Session {
        let mut config = Config::new("a".parse::<ConnectString>().unwrap());
        config.session_timeout = Duration::from_secs(4);
        config.resume.session_id = session_id;
        Session::new(config, now)
    }

    #[test]
    fn a_resumption_is_no_proof_and_makes_a_sync_due() {
        let (created, resumed) = (session_at(at(0), 0), session_at(at(1500), 7));
        let mut liveness = SessionLiveness::new(&created);
        liveness.on_connected(&created);
        liveness.on_sync_sent(at(1000), &created);
        liveness.on_sync_reply(false, &created);
        liveness.on_connected(&resumed);
        assert_eq!((liveness.alive_until(), liveness.next_sync_at()), (at(3920), Some(at(0))));

        let mut in_another_process = SessionLiveness::new(&resumed);
        in_another_process.on_connected(&resumed);
        assert_eq!(in_another_process.alive_until(), at(0));
    }

    #[test]
    fn a_sync_is_proof_only_if_sent_well_before_expiry() {
        let session = session_at(at(0), 0);
        let mut liveness = SessionLiveness::new(&session);
        liveness.on_connected(&session);
        assert_eq!(liveness.alive_until(), at(3920));
        liveness.on_sync_sent(at(1000), &session);
        assert_eq!(liveness.next_sync_at(), None);
        liveness.on_sync_reply(true, &session);
        assert_eq!((liveness.alive_until(), liveness.next_sync_at()), (at(4920), Some(at(2000))));
        liveness.on_sync_sent(at(2000), &session);
        liveness.on_sync_reply(false, &session);
        assert_eq!(liveness.alive_until(), at(4920), "the server has not responded");
        liveness.on_sync_sent(at(3500), &session);
        liveness.on_sync_reply(true, &session);
        assert_eq!(liveness.alive_until(), at(4920), "it was silent for too long");
    }
}
