//! Tracks client activity on this member, and reports it to the member that expires sessions.

use super::timeout_ms;
use crate::ClientConnections;
use crate::session::SessionTracker;
use base::{SessionId, Time};
use bytes::Bytes;
use std::time::Duration;
use wire::quorum::put_touch;

/// The sessions that were active since the last report.
#[derive(Debug, Default)]
pub(super) struct SessionActivity {
    /// The time of the last report. The next report lists the sessions that were active since then.
    last_report: Time,
    /// Sessions that were active since the last report and have lost their connection, with their
    /// timeouts.
    disconnected: Vec<(SessionId, Duration)>,
}

impl SessionActivity {
    /// Records that the session has lost its connection. `last_heard` is when the client was last
    /// active on that connection.
    pub(super) fn record_disconnect(
        &mut self,
        session: SessionId,
        timeout: Duration,
        last_heard: Time,
    ) {
        if last_heard >= self.last_report {
            self.disconnected.push((session, timeout));
        }
    }

    /// The sessions that were active since the last call, with their timeouts. Local sessions are
    /// omitted, since no other member knows them.
    pub(super) fn take_active_sessions(
        &mut self,
        locals: &SessionTracker,
        clients: &mut dyn ClientConnections,
        now: Time,
    ) -> Bytes {
        let mut touches = Vec::new();
        for (session, timeout) in self.disconnected.drain(..) {
            put_touch(&mut touches, session.0, timeout_ms(timeout));
        }
        // A client that is active at exactly this time may be reported twice, but is never omitted.
        let since = std::mem::replace(&mut self.last_report, now);
        clients.look_at_all(&mut |connection| {
            let session = connection.session();
            if connection.is_open()
                && connection.last_heard() >= since
                && locals.get(session).is_none()
            {
                put_touch(&mut touches, session.0, timeout_ms(connection.timeout()));
            }
        });
        Bytes::from(touches)
    }
}
