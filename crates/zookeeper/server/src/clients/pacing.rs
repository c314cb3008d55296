//! Applies rate limits to one connection. While a request waits for its slot, the connection's
//! socket is not read.
//!
//! Invariant: no request waits longer than a quarter of its session's timeout. The server and the
//! client therefore keep receiving frames from each other, and the session stays alive even though
//! its pings are queued behind other requests.

use crate::service::SharedServerState;
use crate::state::rate_limits::ClientRateLimit;
use crate::status::limit_log::LimitReached;
use crate::status::usage::names;
use base::Time;
use jute::{Decode, Reader};
use keeper::{ClientIdentities, Connection};
use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep_until};
use wire::{ConnectRequest, OpCode, RequestHeader};

/// A connection's view of the rate limits. It is empty unless the server has had a limit.
#[derive(Debug, Default)]
pub(crate) struct ConnectionRateLimiter(Option<Box<RateLimiterState>>);

#[derive(Debug, Default)]
struct RateLimiterState {
    /// The limits that apply, as of `version` and `ids`.
    limits: Vec<Arc<ClientRateLimit>>,
    version: u64,
    ids: ClientIdentities,
    /// When the next request may run, if it has reserved a slot.
    due: Option<Time>,
    sleep: Option<Pin<Box<Sleep>>>,
    /// From this time on, one ping needs no slot.
    free_ping: Time,
    next_log: Time,
}

impl ConnectionRateLimiter {
    /// Whether the next frame may run now. If not, offer it again when
    /// [`ConnectionRateLimiter::poll_slot`] is ready.
    #[cold]
    pub(crate) fn admit_frame(
        &mut self,
        server_state: &SharedServerState,
        connection: &Connection,
        frame: &[u8],
        now: Time,
    ) -> bool {
        let state = self.0.get_or_insert_default();
        state.refresh_limits(server_state, connection);
        if state.limits.is_empty() {
            return true;
        }
        if state.due.is_none() && state.is_exempt(connection, frame, now) {
            return true;
        }
        let due = state.due.unwrap_or_else(|| state.reserve_slot(server_state, connection, now));
        state.due = Some(due).filter(|due| *due > now);
        state.due.is_none()
    }

    /// Pending while a request waits for its slot, unless the limits have changed.
    #[inline]
    pub(crate) fn poll_slot(
        &mut self,
        cx: &mut Context<'_>,
        server_state: &SharedServerState,
    ) -> Poll<()> {
        self.0.as_mut().map_or(Poll::Ready(()), |state| state.poll_slot(cx, server_state))
    }
}

impl RateLimiterState {
    fn refresh_limits(&mut self, state: &SharedServerState, connection: &Connection) {
        let (version, ids) = (state.rate_limits.version(), connection.identities());
        if version == self.version && Arc::ptr_eq(ids, &self.ids) {
            return;
        }
        let address = connection.remote().ip().to_canonical().to_string();
        let identities = names::identity_names(&state.settings.keeper.auth, ids);
        let names = BTreeSet::from_iter(identities.chain([address]));
        self.limits = names.iter().filter_map(|name| state.rate_limits.get(name)).collect();
        self.version = version;
        self.ids = ClientIdentities::clone(ids);
        self.due = None;
    }

    /// Whether the frame resumes a session, keeps it alive or closes it.
    fn is_exempt(&mut self, connection: &Connection, frame: &[u8], now: Time) -> bool {
        let mut reader = Reader::new(frame);
        if connection.is_fresh() {
            return ConnectRequest::decode(&mut reader).is_ok_and(|it| it.session_id != 0);
        }
        let op = RequestHeader::decode(&mut reader).ok().and_then(|it| OpCode::from_number(it.op));
        if op == Some(OpCode::Ping) && now >= self.free_ping {
            self.free_ping = now + connection.timeout() / 8;
            return true;
        }
        op == Some(OpCode::CloseSession)
    }

    fn reserve_slot(
        &mut self,
        state: &SharedServerState,
        connection: &Connection,
        now: Time,
    ) -> Time {
        let wait_max =
            if connection.is_fresh() { CONNECT_WAIT_MAX } else { connection.timeout() / 4 };
        let slots = self.limits.iter().map(|it| (it.reserve_slot(now, wait_max), it.per_second));
        let Some((due, per_second)) = slots.max() else { return now };
        if due > now && now >= self.next_log {
            self.next_log = now + LOG_INTERVAL;
            state.published.limit_log.log(LimitReached {
                limit: "limit_rate",
                max: per_second.get().into(),
                action: "delayed a request",
                session: connection.session(),
                address: Some(connection.remote().ip()),
            });
        }
        due
    }

    fn poll_slot(&mut self, cx: &mut Context<'_>, state: &SharedServerState) -> Poll<()> {
        let is_current = self.version == state.rate_limits.version();
        let Some(due) = self.due.filter(|due| is_current && *due > state.clock.now()) else {
            return Poll::Ready(());
        };
        let at = Instant::from_std(state.clock.instant_of(due));
        let sleep = self.sleep.get_or_insert_with(|| Box::pin(sleep_until(at)));
        if sleep.deadline() != at {
            sleep.as_mut().reset(at);
        }
        sleep.as_mut().poll(cx)
    }
}

/// The longest delay of a request for a new session. Clients give up on a server after a few
/// seconds.
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(1);
/// How often a delayed connection reports to the log of limits.
const LOG_INTERVAL: Duration = Duration::from_secs(1);
