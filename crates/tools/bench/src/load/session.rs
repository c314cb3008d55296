//! The protocol half of the worker: handles each frame according to the connection's state and the
//! workload.
//!
//! This module opens and closes sessions, sets and triggers watches, and matches replies to
//! requests. If a reply does not match the oldest request, the worker closes the connection and
//! reports the error, because such a server cannot be measured.

use crate::load::connection::{InFlightRequest, LoadConnectionState, Pipelining, reply_error_code};
use crate::load::login::{SaslLogin, SaslStep};
use crate::load::plan::WorkloadKind;
use crate::load::scan::FrameHead;
use crate::load::traffic::UNCOUNTED_SLOT;
use crate::load::worker::{Worker, WorkerPhase};
use anyhow::Result;
use wire::{ErrorCode, xid};

impl Worker<'_> {
    /// Starts the load on all ready connections. From then on, incoming replies trigger the next
    /// requests.
    pub(crate) fn start_load(&mut self) {
        let now = self.now();
        for index in 0..self.connections.len() {
            if self.connections[index].state == LoadConnectionState::Ready {
                self.start_workload(index, now);
                self.fill_window(index, now);
            }
        }
    }

    /// Whether a finite workload has completed.
    pub(crate) fn is_done(&self) -> bool {
        self.load.kind == WorkloadKind::Storm && self.opening == 0 && self.to_open.is_empty()
    }

    /// How many connections may be opening at a time.
    pub(crate) fn opening_max(&self) -> usize {
        self.load.at_once.div_ceil(self.load.threads_in_use())
    }

    /// Opens the connections that are due.
    pub(crate) fn open_due_connections(&mut self, now: u64) {
        let manner = if self.load.kind.sends_continuously() {
            Pipelining::Pipelined
        } else {
            Pipelining::Sequential
        };
        while self.opening < self.opening_max() {
            match self.to_open.front() {
                Some((not_before, _)) if *not_before <= now => {}
                Some(_) | None => return,
            }
            let Some((_, index)) = self.to_open.pop_front() else { return };
            self.opening += 1;
            let connection = &mut self.connections[index];
            let target = self.target;
            let at = connection.generator_state.number as usize % target.hosts.len();
            let host = (target.hosts[at], &*target.name(at));
            let opened = connection
                .open(host, &target.access, manner, self.load.session_timeout_ms, now)
                .and_then(|()| {
                    self.poll.register(
                        connection.socket()?,
                        Self::poll_token(index, connection.generation),
                    )
                })
                .and_then(|()| connection.flush(now));
            if let Err(error) = opened {
                self.handle_connection_loss(index, &error.to_string());
            }
        }
    }

    /// Handles a complete frame.
    #[inline]
    pub(crate) fn handle_frame(&mut self, index: usize, frame: &FrameHead, now: u64) {
        match self.connections[index].state {
            LoadConnectionState::Ready | LoadConnectionState::Closing => {
                self.handle_reply(index, frame, now)
            }
            LoadConnectionState::Opening => self.handle_connect_response(index, frame, now),
            LoadConnectionState::LoggingIn | LoadConnectionState::Closed => {
                self.handle_connection_loss(index, "unexpected data")
            }
        }
    }

    /// Handles the reply to the handshake: protocol version, timeout and session.
    fn handle_connect_response(&mut self, index: usize, frame: &FrameHead, now: u64) {
        if frame.i32_at(4).is_none_or(|timeout_ms| timeout_ms <= 0) {
            return self.handle_connection_loss(index, "the server refused a session");
        }
        let at = self.connections[index].generator_state.number as usize % self.target.hosts.len();
        match self.target.access.begin_login(&self.target.name(at)) {
            Ok(None) => self.become_ready(index, now),
            Ok(Some(client)) => {
                let connection = &mut self.connections[index];
                let (login, frame) = SaslLogin::begin(client);
                (connection.state, connection.login) =
                    (LoadConnectionState::LoggingIn, Some(login));
                connection.out.extend_from_slice(&frame);
                self.flush(index, now);
            }
            Err(error) => self.handle_connection_loss(index, &error.to_string()),
        }
    }

    /// Handles bytes received during SASL authentication.
    pub(crate) fn handle_sasl_bytes(&mut self, index: usize, bytes: &[u8], now: u64) {
        let connection = &mut self.connections[index];
        let Some(login) = &mut connection.login else { return };
        match login.receive(bytes) {
            Ok(SaslStep::Wait) => {}
            Ok(SaslStep::Send(frame)) => {
                connection.out.extend_from_slice(&frame);
                self.flush(index, now);
            }
            Ok(SaslStep::Done) => {
                connection.login = None;
                self.become_ready(index, now);
                self.fill_window(index, now);
            }
            Err(why) => self.handle_connection_loss(index, &why),
        }
    }

    /// Marks a connection as ready, once it has a session and is authenticated.
    fn become_ready(&mut self, index: usize, now: u64) {
        let connection = &mut self.connections[index];
        connection.state = LoadConnectionState::Ready;
        let opened_at = connection.opened_at;
        // In the `churn` workload, a connection counts as opening until its session is closed
        // again.
        if self.load.kind != WorkloadKind::Churn {
            self.opening -= 1;
        }
        if self.is_single_request_mode()
            && let Err(error) = self.connections[index].set_blocking_reads()
        {
            return self.handle_connection_loss(index, &error.to_string());
        }
        if self.load.kind == WorkloadKind::Storm && self.phase == WorkerPhase::Running {
            self.tally.slots[0].record(now.saturating_sub(opened_at));
        }
        if self.phase == WorkerPhase::Running {
            self.start_workload(index, now);
        } else if self.phase == WorkerPhase::Closing {
            self.close_session(index, now);
        }
    }

    /// Performs the workload's first step on a connection that has just got a session. Workloads
    /// that only send requests have no such step.
    fn start_workload(&mut self, index: usize, now: u64) {
        if self.load.kind == WorkloadKind::Watch && index != WRITER_INDEX {
            self.connections[index].last_notified = self.fired;
            self.arm_watch(index, now);
        } else if self.load.kind == WorkloadKind::Churn {
            self.close_session(index, self.connections[index].opened_at);
        }
    }

    fn handle_reply(&mut self, index: usize, frame: &FrameHead, now: u64) {
        let connection = &mut self.connections[index];
        let Some(reply_xid) = frame.i32_at(0) else {
            return self.handle_connection_loss(index, "a reply without a header");
        };
        if reply_xid == xid::NOTIFICATION {
            return self.record_watch_event(index, now);
        }
        if reply_xid == xid::PING
            && let Some(pinged_at) = connection.pinged_at.take()
        {
            if self.load.kind == WorkloadKind::Idle && self.phase == WorkerPhase::Running {
                self.tally.slots[0].record(now.saturating_sub(pinged_at));
            }
            return;
        }
        let Some(request) = connection.pending.pop_front().filter(|p| p.xid == reply_xid) else {
            return self.handle_connection_loss(index, "a reply out of order");
        };
        let Some(err) = reply_error_code(frame, self.load.kind == WorkloadKind::Multi) else {
            return self.handle_connection_loss(index, "a reply without a header");
        };
        let is_last =
            connection.state == LoadConnectionState::Closing && connection.pending.is_empty();
        if self.phase == WorkerPhase::Running {
            if err != 0 {
                self.tally.record_errors(err, 1);
                self.handle_error_reply(index, now);
            } else if request.slot != UNCOUNTED_SLOT {
                let histogram = &mut self.tally.slots[usize::from(request.slot)];
                histogram.record(now.saturating_sub(request.since));
            } else if connection.pending.is_empty()
                && self.is_watcher(index)
                && !self.is_event_pending(index)
            {
                // This reply confirms a watch. It was read immediately instead of being left in the
                // socket, so mark the watch as set here.
                self.set_armed(index);
            }
        }
        if is_last {
            self.handle_closed(index);
        }
    }

    /// Whether the connection is currently waiting for watch events.
    pub(crate) fn is_watcher(&self, index: usize) -> bool {
        self.load.kind == WorkloadKind::Watch
            && index != WRITER_INDEX
            && self.phase == WorkerPhase::Running
            && self.connections[index].state == LoadConnectionState::Ready
    }

    /// Whether the node was written, and this watcher has not received the event yet.
    fn is_event_pending(&self, index: usize) -> bool {
        self.connections[index].last_notified < self.fired
    }

    fn is_watch_armed(&self, index: usize) -> bool {
        self.connections[index].armed > self.fired
    }

    /// Handles a readable watcher socket, which holds the reply to the watch request or the event
    /// that follows it.
    ///
    /// The reply only confirms that the watch is set, so it stays unread until the event arrives.
    /// The worker requests the next watch before it reads an event. That request then carries the
    /// TCP ACK for the event; if the worker read first, the kernel would send a separate ACK. If
    /// the node has already been written, the worker reads everything immediately. In that case the
    /// event may have arrived together with the reply, and epoll would not report the socket again.
    pub(crate) fn read_watcher_socket(&mut self, index: usize) {
        if self.is_event_pending(index) {
            let now = self.now();
            self.rearm_watch(index, now);
        } else if !self.is_watch_armed(index) && self.connections[index].pending.len() == 1 {
            return self.set_armed(index);
        }
        if self.connections[index].state == LoadConnectionState::Ready {
            self.read_connection(index);
        }
    }

    /// Reads the replies that were left unread, and counts any errors among them.
    pub(crate) fn drain_replies(&mut self) {
        if self.load.kind != WorkloadKind::Watch {
            return;
        }
        for index in 0..self.connections.len() {
            let connection = &self.connections[index];
            if connection.state == LoadConnectionState::Ready && !connection.pending.is_empty() {
                self.read_connection(index);
            }
        }
    }

    /// Records a watch event.
    fn record_watch_event(&mut self, index: usize, now: u64) {
        if self.phase == WorkerPhase::Running {
            self.tally.slots[0].record(now.saturating_sub(self.fired_at));
            self.connections[index].last_notified = self.fired;
            self.rearm_watch(index, now);
        }
    }

    /// Handles a failed request. A failed write to the watched node causes no events, and a failed
    /// watch request is retried.
    fn handle_error_reply(&mut self, index: usize, now: u64) {
        if self.load.kind == WorkloadKind::Watch && index == WRITER_INDEX {
            self.carry_over_watches();
        } else if self.is_watcher(index) {
            self.disarm(index);
            self.connections[index].last_notified = self.fired;
            if self.connections[index].pending.is_empty() {
                self.arm_watch(index, now);
            }
        }
    }

    /// Carries the watches over to the next write, after a write has failed.
    fn carry_over_watches(&mut self) {
        let next = self.fired + 1;
        for connection in &mut self.connections[WRITER_INDEX + 1..] {
            connection.last_notified = self.fired;
            if connection.armed == self.fired && connection.watch_requested == self.fired {
                (connection.watch_requested, connection.armed) = (next, next);
                self.armed += 1;
            }
        }
    }

    fn set_armed(&mut self, index: usize) {
        if !self.is_watch_armed(index) {
            self.connections[index].armed = self.fired + 1;
            self.armed += 1;
        }
    }

    fn disarm(&mut self, index: usize) {
        if self.is_watch_armed(index) {
            self.connections[index].armed = 0;
            self.armed -= 1;
        }
    }

    /// Requests a watch for the next write, unless that was done already.
    fn rearm_watch(&mut self, index: usize, now: u64) {
        if self.connections[index].watch_requested <= self.fired {
            self.arm_watch(index, now);
        }
    }

    /// Requests a watch.
    fn arm_watch(&mut self, index: usize, now: u64) {
        let connection = &mut self.connections[index];
        connection.watch_requested = self.fired + 1;
        let xid = connection.next_xid();
        self.traffic.arm_watch.append_request(xid, &mut connection.out, || 0);
        connection.pending.push_back(InFlightRequest { since: now, xid, slot: UNCOUNTED_SLOT });
        self.flush(index, now);
    }

    /// Writes the watched node, if all watches are set and the schedule allows it.
    pub(crate) fn trigger_watches(&mut self, now: u64) {
        let watchers = self.connections.len() - 1;
        let setter = &mut self.connections[WRITER_INDEX];
        if self.armed < watchers
            || setter.state != LoadConnectionState::Ready
            || !setter.pending.is_empty()
        {
            return;
        }
        if let Some(schedule) = &mut self.schedule
            && schedule.take_due(now).is_none()
        {
            return;
        }
        let xid = setter.next_xid();
        self.traffic.trigger_watch.append_request(xid, &mut setter.out, || 0);
        setter.pending.push_back(InFlightRequest { since: now, xid, slot: 1 });
        self.fired += 1;
        self.armed = 0;
        self.fired_at = now;
        self.flush(WRITER_INDEX, now);
    }

    /// Sends the request to close the session. If the workload counts it, its latency is measured
    /// from `since`.
    fn close_session(&mut self, index: usize, since: u64) {
        let now = self.now();
        let connection = &mut self.connections[index];
        connection.state = LoadConnectionState::Closing;
        let xid = connection.next_xid();
        self.traffic.close.append_request(xid, &mut connection.out, || 0);
        let slot = if self.load.kind == WorkloadKind::Churn { 0 } else { UNCOUNTED_SLOT };
        connection.pending.push_back(InFlightRequest { since, xid, slot });
        self.flush(index, now);
    }

    /// Handles the end of a session, or the server closing the connection.
    pub(crate) fn handle_closed(&mut self, index: usize) {
        let connection = &mut self.connections[index];
        if connection.state != LoadConnectionState::Closing || !connection.pending.is_empty() {
            return self.handle_connection_loss(index, "the server closed the connection");
        }
        connection.close();
        if self.load.kind == WorkloadKind::Churn {
            self.opening -= 1;
            if self.phase == WorkerPhase::Running {
                self.to_open.push_back((0, index));
            }
        }
    }

    /// Handles a lost connection, and fails all its requests in flight.
    pub(crate) fn handle_connection_loss(&mut self, index: usize, why: &str) {
        self.disarm(index);
        let connection = &mut self.connections[index];
        let (state, pending) = (connection.state, connection.pending.len() as u64);
        connection.close();
        match state {
            // `open` failed before there was a socket, or the connection was lost before it had a
            // session.
            LoadConnectionState::Closed
            | LoadConnectionState::Opening
            | LoadConnectionState::LoggingIn => self.opening -= 1,
            LoadConnectionState::Closing if self.load.kind == WorkloadKind::Churn => {
                self.opening -= 1
            }
            LoadConnectionState::Ready | LoadConnectionState::Closing => {}
        }
        if matches!(self.phase, WorkerPhase::Opening | WorkerPhase::Running) {
            self.to_open.push_back((self.now() + REOPEN_DELAY, index));
            self.last_error = Some(why.to_owned());
        }
        if self.phase == WorkerPhase::Running {
            self.tally.lost += 1;
            self.tally.record_errors(ErrorCode::ConnectionLoss.number(), pending);
        }
    }

    /// Closes all sessions, as a well-behaved client does.
    pub(crate) fn close_all(&mut self) -> Result<()> {
        self.phase = WorkerPhase::Closing;
        self.to_open.clear();
        let now = self.now();
        for index in 0..self.connections.len() {
            match self.connections[index].state {
                LoadConnectionState::Ready => self.close_session(index, now),
                // The socket is not connected yet.
                LoadConnectionState::Opening if !self.connections[index].out.is_empty() => {
                    self.connections[index].close();
                }
                LoadConnectionState::LoggingIn => self.connections[index].close(),
                LoadConnectionState::Closed
                | LoadConnectionState::Opening
                | LoadConnectionState::Closing => {}
            }
        }
        let limit = now + CLOSE_TIME_MAX;
        while self.connections.iter().any(|c| c.state != LoadConnectionState::Closed)
            && self.now() < limit
        {
            self.poll_once(limit)?;
        }
        Ok(())
    }
}

/// The index of the connection that writes the watched node.
const WRITER_INDEX: usize = 0;
/// The delay before a lost connection is reopened, in ns, so that a server that is down is not
/// flooded with attempts.
const REOPEN_DELAY: u64 = 100_000_000;
/// The time limit for closing all sessions, in ns. The server expires any that remain.
const CLOSE_TIME_MAX: u64 = 10_000_000_000;
