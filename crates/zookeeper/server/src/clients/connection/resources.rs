//! A connection task's part in the limits: it counts the connection's buffers, reserves room for a
//! large request, logs refusals, and ends a connection that was aborted.

use super::idle::IoDelayTimer;
use super::read::SCRATCH_SIZE;
use super::{ConnectionTask, TaskLoopAction};
use crate::process::sync::lock;
use crate::state::connection_table::ConnectionEntryState;
use crate::state::limits::buffers::OutputAddedBy;
use crate::status::limit_log::LimitReached;
use base::{ConnectionId, SessionId, Time};
use keeper::{Connection, ConnectionLimitKind};
use std::time::Duration;
use wire::OpCode;

/// Room for the large request that a connection is receiving.
#[derive(Clone, Copy, Debug)]
pub(super) struct LargeRequestReservation {
    /// The size of the input when the server began to wait for the client; `None` if the client
    /// has sent enough since.
    awaited_at: Option<usize>,
}

/// What a connection's connect request has asked for.
#[derive(Clone, Copy, Debug)]
pub(super) enum ConnectRequestKind {
    /// No request was admitted, or the request resumes a session that was not abandoned here.
    Nothing,
    NewSession,
    /// A session that counted as abandoned until this time.
    Abandoned(SessionId, Time),
}

impl ConnectionTask {
    /// Adds the connection's buffers to the sum, and closes connections if that exceeds its limit.
    pub(super) fn update_buffer_usage(&mut self) {
        let losers = self.update_buffer_usage_locked(&mut self.entry.lock());
        self.close_evicted(losers);
    }

    #[inline]
    pub(super) fn update_buffer_usage_locked(
        &self,
        state: &mut ConnectionEntryState,
    ) -> Vec<ConnectionId> {
        if let Some(usage) = &mut state.buffer_usage {
            usage.sending_bytes = self.outgoing.memory_bytes();
            usage.task_bytes = self.input.capacity() + usage.sending_bytes;
            usage.has_progressed = self.has_progressed;
        }
        self.service
            .shared
            .buffers
            .update_usage(state, OutputAddedBy::Task, || self.service.clock.now())
    }

    #[inline]
    pub(super) fn close_evicted(&mut self, losers: Vec<ConnectionId>) {
        self.has_progressed = false;
        losers.into_iter().for_each(|id| {
            self.service.shared.abort_connection(id, ConnectionLimitKind::TotalBuffers)
        });
    }

    /// Whether the rest of a large request may be read. If not, the input is delayed.
    pub(super) fn reserve_request_buffer(&mut self) -> bool {
        if self.reservation.is_some() {
            return true;
        }
        let connections = &self.service.shared;
        let Err(stalled) = connections.buffers.reserve_for_request(
            self.id,
            self.input_bytes_needed,
            self.service.clock.now(),
        ) else {
            self.reservation = Some(LargeRequestReservation { awaited_at: None });
            return true;
        };
        stalled
            .into_iter()
            .for_each(|id| connections.abort_connection(id, ConnectionLimitKind::TotalBuffers));
        self.delay_input();
        false
    }

    /// Records that the client has sent no more of its request.
    #[inline]
    pub(super) fn mark_awaiting_client(&mut self) {
        if let Some(LargeRequestReservation { awaited_at: awaited_at @ None }) =
            &mut self.reservation
        {
            *awaited_at = Some(self.input.len());
            self.service
                .shared
                .buffers
                .set_awaiting_client(self.id, Some(self.service.clock.now()));
        }
    }

    /// Records progress if the request is complete, or has grown by a full read. A few bytes at a
    /// time are not enough to keep a reservation.
    pub(super) fn record_receive_progress(&mut self) {
        if let Some(LargeRequestReservation { awaited_at }) = &mut self.reservation
            && awaited_at.is_some_and(|at| {
                self.input.len() >= self.input_bytes_needed.min(at + SCRATCH_SIZE)
            })
        {
            *awaited_at = None;
            self.has_progressed = true;
            self.service.shared.buffers.set_awaiting_client(self.id, None);
        }
    }

    #[inline]
    pub(super) fn release_request_buffer(&mut self) {
        if self.reservation.take().is_some() {
            self.service.shared.buffers.unreserve(self.id);
        }
    }

    /// Delays the input because the server has no room for it. That is not the client's fault.
    pub(super) fn delay_input(&mut self) {
        self.input_delay.begin(RETRY_DELAY);
        self.has_progressed |= self.outgoing.size() == 0;
    }

    /// Accounts for the work of a batch. A read cannot be interrupted, so after a very long one the
    /// connection rests, and leaves most of the time to other clients.
    #[inline]
    pub(super) fn account_work(&mut self, work: u64) {
        self.work += work;
        if work > WORK_WITHOUT_REST && self.service.limits.open_connections() > 1 {
            self.input_delay.begin(Duration::from_nanos(work * REST_PER_WORK).min(REST_MAX));
            self.pauses_for_replies = false;
        }
    }

    /// Ends a rest whose only purpose was to wait for the connection's earlier requests.
    #[inline]
    pub(super) fn end_pause_for_replies(&mut self) {
        if std::mem::take(&mut self.pauses_for_replies) {
            self.input_delay = IoDelayTimer::default();
        }
    }

    /// Logs the connection's refusals. Returns the next turn if the connection was aborted.
    #[cold]
    pub(super) fn handle_exceeded_limits(&mut self) -> Option<TaskLoopAction> {
        let (aborted, timeout) = {
            let connection = &mut self.entry.lock().connection;
            self.log_exceeded_limits(connection);
            (connection.abort_reason()?, connection.timeout())
        };
        self.input = Vec::new();
        self.discard_output();
        self.leave_reply_queue();
        if !matches!(aborted, ConnectionLimitKind::Watches | ConnectionLimitKind::TotalWatches) {
            return Some(TaskLoopAction::End);
        }
        // The client will reconnect and set the same watches again, so that loop is slowed down.
        self.service.shared.remove_connection_watches(self.id);
        self.penalty.begin(WATCHES_PENALTY.min(timeout / 4));
        Some(TaskLoopAction::Again)
    }

    pub(super) fn log_exceeded_limits(&self, connection: &mut Connection) {
        for exceeded in connection.take_exceeded_limits() {
            let (limit, max) = self.service.shared.current_limits().describe(exceeded);
            let is_fatal = connection.abort_reason() == Some(exceeded);
            self.service.published.limit_log.log(LimitReached {
                limit,
                max: max as u64,
                action: if is_fatal { "closed the connection" } else { "refused a request" },
                session: connection.session(),
                address: Some(self.remote.ip()),
            });
        }
    }

    /// Counts the session of a connection that ends, unless the client has closed the session.
    pub(super) fn count_abandoned_session(&self, connection: &Connection) {
        let deadline = connection.last_heard() + connection.timeout();
        let (session, deadline) = match (connection.session(), self.session_request) {
            _ if connection.stats.last_op == Some(OpCode::CloseSession) => return,
            (SessionId::NONE, ConnectRequestKind::Nothing) => return,
            (SessionId::NONE, ConnectRequestKind::Abandoned(session, deadline)) => {
                (session, deadline)
            }
            (
                session,
                ConnectRequestKind::Nothing
                | ConnectRequestKind::NewSession
                | ConnectRequestKind::Abandoned(..),
            ) => (session, deadline),
        };
        lock(&self.service.limits.abandoned).insert(self.remote.ip(), session, deadline);
    }
}

/// The time after which a connection checks again whether the server has room for its request.
const RETRY_DELAY: Duration = Duration::from_millis(2);
/// The work of a batch above which the connection rests: about 2 ms.
const WORK_WITHOUT_REST: u64 = 2 << 20;
/// The rest in nanoseconds per unit of work.
const REST_PER_WORK: u64 = 3;
/// The longest rest. The connection's pings wait too, so it is far below usual session timeouts.
const REST_MAX: Duration = Duration::from_millis(250);
/// How long a client waits for the end of a connection that was closed because of its watches.
const WATCHES_PENALTY: Duration = Duration::from_secs(1);
