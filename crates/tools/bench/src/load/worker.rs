//! A load generator thread: drives many connections on one epoll, from opening their sessions to
//! closing them.
//!
//! When a socket is ready, the thread reads all available data, timestamps the replies with a
//! single clock reading, and sends all new requests that the window allows in one batch. It does
//! not allocate per request, and copies only the start of a long reply.
//!
//! Invariant: each request is counted exactly once: in a latency histogram, under an error code, or
//! as lost with its connection.

use crate::load::connection::{Connection, InFlightRequest, LoadConnectionState};
use crate::load::pace::RateSchedule;
use crate::load::plan::{LoadSettings, WorkloadKind};
use crate::load::tally::{IntervalCounters, MeasurementWindow, WorkerMessage};
use crate::load::traffic::RequestGenerator;
use crate::target::BenchmarkTarget;
use anyhow::{Context, Result, bail};
use platform::{StreamEvent, StreamPoller};
use std::collections::VecDeque;
use std::mem;
use std::sync::mpsc::{Receiver, Sender};
use std::time::Instant;

/// The phase of the worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WorkerPhase {
    /// Sessions are opening. Only a workload that needs all its sessions before it starts has this
    /// phase.
    Opening,
    /// Requests are sent and counted.
    Running,
    /// The worker waits for the last replies.
    Draining,
    /// Sessions are being closed.
    Closing,
}

pub(crate) struct Worker<'a> {
    pub(crate) load: &'a LoadSettings,
    pub(crate) target: &'a BenchmarkTarget,
    /// The instant from which all times are measured.
    pub(crate) origin: Instant,
    pub(crate) connections: Vec<Connection>,
    pub(crate) traffic: RequestGenerator,
    pub(crate) tally: IntervalCounters,
    pub(crate) phase: WorkerPhase,
    /// Connections to open, each not before the given time.
    pub(crate) to_open: VecDeque<(u64, usize)>,
    /// How many connections are opening and have no session yet.
    pub(crate) opening: usize,
    /// The schedule of an open-loop load; `None` for a closed loop.
    pub(crate) schedule: Option<RateSchedule>,
    /// For `watch`: the number of watches set for the next write to the watched node, the number of
    /// writes so far, and the time of the last write.
    pub(crate) armed: usize,
    pub(crate) fired: u64,
    pub(crate) fired_at: u64,
    pub(crate) last_error: Option<String>,
    pub(crate) poll: StreamPoller,
    ready: Vec<StreamEvent>,
    buffer: Vec<u8>,
    /// How many bytes are read from a socket at a time.
    read_size: usize,
    next_timeout_check: u64,
    /// In an open-loop load, the connection at which the next round-robin search for a free window
    /// starts.
    next_connection: usize,
}

impl<'a> Worker<'a> {
    /// Creates a worker with one connection for each connection number in `numbers`.
    pub(crate) fn new(
        load: &'a LoadSettings,
        target: &'a BenchmarkTarget,
        root: &str,
        numbers: impl Iterator<Item = u64>,
        origin: Instant,
    ) -> Result<Worker<'a>> {
        let connections: Vec<_> = numbers.map(Connection::new).collect();
        let seed = connections.first().map_or(0, |c| c.generator_state.number) + 1;
        Ok(Worker {
            load,
            target,
            origin,
            traffic: RequestGenerator::new(load, root, seed),
            tally: IntervalCounters::new(load.kind.request_type_names().len()),
            phase: WorkerPhase::Opening,
            to_open: (0..connections.len()).map(|index| (0, index)).collect(),
            connections,
            opening: 0,
            schedule: None,
            armed: 0,
            fired: 0,
            fired_at: 0,
            last_error: None,
            poll: StreamPoller::new()?,
            ready: Vec::new(),
            buffer: vec![0; BUFFER_SIZE],
            read_size: if load.has_long_replies() { READ_SIZE_OF_LONG } else { READ_SIZE },
            next_timeout_check: 0,
            next_connection: 0,
        })
    }

    /// Runs the load from start to finish.
    pub(crate) fn run(
        mut self,
        tell: &Sender<WorkerMessage>,
        window: &Receiver<MeasurementWindow>,
    ) -> Result<()> {
        if !self.load.kind.measures_session_opening() {
            self.open_all()?;
        }
        tell.send(WorkerMessage::Ready)?;
        let window = window.recv().context("the measurement was aborted")?;
        self.run_load(tell, window)?;
        self.phase = WorkerPhase::Draining;
        self.drain_replies();
        let limit = self.now() + DRAIN_TIME_MAX;
        while self.connections.iter().any(|c| !c.pending.is_empty()) && self.now() < limit {
            self.poll_once(limit)?;
        }
        self.close_all()
    }

    fn open_all(&mut self) -> Result<()> {
        let limit = self.now() + OPEN_TIME_MAX;
        while self.connections.iter().any(|c| c.state != LoadConnectionState::Ready) {
            if self.now() > limit {
                let open = self
                    .connections
                    .iter()
                    .filter(|c| c.state == LoadConnectionState::Ready)
                    .count();
                let why = self.last_error.take().unwrap_or_else(|| "no response".to_owned());
                bail!("only {open} of {} sessions could be opened: {why}", self.connections.len());
            }
            self.poll_once(limit)?;
        }
        Ok(())
    }

    fn run_load(&mut self, tell: &Sender<WorkerMessage>, window: MeasurementWindow) -> Result<()> {
        self.phase = WorkerPhase::Running;
        let threads = self.load.threads_in_use() as f64;
        self.schedule = self.load.rate.map(|rate| RateSchedule::new(self.now(), rate / threads));
        self.start_load();
        // Without a warm-up everything is counted from the beginning.
        let mut number = (window.from <= self.now()).then_some(0);
        let mut interval_end = window.from + number.map_or(0, |_| window.interval);
        loop {
            self.poll_once(interval_end.min(window.until))?;
            let now = self.now();
            let is_over = now >= window.until || self.is_done();
            if now >= interval_end || is_over {
                let fresh = IntervalCounters::new(self.tally.slots.len());
                let counters = mem::replace(&mut self.tally, fresh);
                tell.send(WorkerMessage::Interval { number, tally: counters })?;
                let next = now.saturating_sub(window.from) / window.interval;
                number = Some(usize::try_from(next).unwrap_or(usize::MAX));
                interval_end = window.from + (next + 1) * window.interval;
            }
            if is_over {
                let last_error = self.last_error.clone();
                tell.send(WorkerMessage::Ended { at: now.min(window.until), last_error })?;
                return Ok(());
            }
        }
    }

    /// Waits for events, until `limit` at most, and handles all of them.
    pub(crate) fn poll_once(&mut self, limit: u64) -> Result<()> {
        self.send_due_requests();
        let now = self.now();
        self.open_due_connections(now);
        let mut wake = limit.min(self.next_timeout_check);
        if let Some((not_before, _)) = self.to_open.front()
            && self.opening < self.opening_max()
        {
            wake = wake.min(*not_before);
        }
        if self.phase == WorkerPhase::Running
            && let Some(schedule) = &self.schedule
        {
            let due = schedule.next_due();
            // Set no timer for an overdue request. It is waiting for room in a window, and only a
            // socket event can make room.
            if due > now {
                wake = wake.min(due);
            }
        }
        if self.is_single_request_mode() && self.connections[0].state == LoadConnectionState::Ready
        {
            self.read_connection(0);
        } else {
            let mut ready = mem::take(&mut self.ready);
            self.poll.wait(wake, now, &mut ready)?;
            for event in ready.drain(..) {
                self.handle_readiness(event);
            }
            self.ready = ready;
        }
        if self.now() >= self.next_timeout_check {
            self.check_timeouts();
        }
        Ok(())
    }

    /// Whether the worker has a single connection with one request in flight. It can then use
    /// blocking reads, which cost less than epoll.
    pub(crate) fn is_single_request_mode(&self) -> bool {
        let LoadSettings { kind, window, rate, .. } = self.load;
        // A TLS read continues until the socket has no more data, so it needs a non-blocking
        // socket.
        self.target.access.tls.is_none()
            && self.connections.len() == 1
            && kind.sends_continuously()
            && *window == 1
            && rate.is_none()
    }

    /// The token of a connection's socket. The generation tells it from earlier sockets.
    pub(crate) fn poll_token(index: usize, generation: u32) -> u64 {
        (u64::from(generation) << 32) | index as u64
    }

    fn handle_readiness(&mut self, event: StreamEvent) {
        let (index, generation) = (event.token as u32 as usize, (event.token >> 32) as u32);
        let connection = &mut self.connections[index];
        if connection.generation != generation || connection.state == LoadConnectionState::Closed {
            return;
        }
        if event.writable && connection.has_unsent_bytes() {
            let now = self.now();
            self.flush(index, now);
        }
        if event.readable && self.connections[index].state != LoadConnectionState::Closed {
            if self.is_watcher(index) && !event.is_closed {
                self.read_watcher_socket(index);
            } else {
                self.read_connection(index);
            }
        }
    }

    /// Reads all available data. Only the start of a long reply is copied.
    pub(crate) fn read_connection(&mut self, index: usize) {
        let mut buffer = mem::take(&mut self.buffer);
        loop {
            let connection = &mut self.connections[index];
            let rest = connection.scanner.skippable_bytes().min(buffer.len());
            let is_discarded = rest >= DISCARD_MIN;
            let asked = if is_discarded { rest } else { self.read_size };
            let part = &mut buffer[..asked];
            let taken = if is_discarded { connection.discard(part) } else { connection.read(part) };
            match taken {
                Ok(None) => break,
                Ok(Some(0)) => {
                    self.handle_closed(index);
                    break;
                }
                Ok(Some(n)) => {
                    let now = self.now();
                    if is_discarded {
                        self.skip_bytes(index, n, now);
                    } else {
                        self.handle_bytes(index, &buffer[..n], now);
                    }
                    // A short read has drained the socket. epoll reports any later data.
                    if n < asked || self.connections[index].state == LoadConnectionState::Closed {
                        break;
                    }
                }
                Err(error) => {
                    self.handle_connection_loss(index, &error.to_string());
                    break;
                }
            }
        }
        self.buffer = buffer;
    }

    fn handle_bytes(&mut self, index: usize, mut bytes: &[u8], now: u64) {
        if self.connections[index].state == LoadConnectionState::LoggingIn {
            return self.handle_sasl_bytes(index, bytes, now);
        }
        loop {
            match self.connections[index].scanner.next_frame(&mut bytes) {
                Ok(Some(frame)) => self.handle_frame(index, &frame, now),
                Ok(None) => break,
                Err(_) => return self.handle_connection_loss(index, "a frame of negative length"),
            }
            if self.connections[index].state == LoadConnectionState::Closed {
                return;
            }
        }
        self.fill_window(index, now);
    }

    /// Accounts for `count` discarded bytes of the current frame.
    fn skip_bytes(&mut self, index: usize, count: usize, now: u64) {
        if let Some(frame) = self.connections[index].scanner.skip(count) {
            self.handle_frame(index, &frame, now);
            self.fill_window(index, now);
        }
    }

    /// Sends as many requests as the window allows. With an open-loop load it creates no new
    /// requests.
    pub(crate) fn fill_window(&mut self, index: usize, now: u64) {
        let connection = &self.connections[index];
        if self.phase == WorkerPhase::Running
            && connection.state == LoadConnectionState::Ready
            && self.load.kind.sends_continuously()
            && self.schedule.is_none()
        {
            for _ in connection.pending.len()..self.load.window {
                self.queue_request(index, now);
            }
        }
        if !self.connections[index].out.is_empty() {
            self.flush(index, now);
        }
    }

    /// Queues the next request of a connection. Its latency is measured from `since`.
    fn queue_request(&mut self, index: usize, since: u64) {
        let connection = &mut self.connections[index];
        let next = connection.next_xid();
        let (xid, slot) = self.traffic.append_next_request(
            &mut connection.generator_state,
            next,
            &mut connection.out,
        );
        connection.pending.push_back(InFlightRequest { since, xid, slot });
    }

    /// Sends the requests that are due, round-robin over the connections whose window is not full.
    fn send_due_requests(&mut self) {
        if self.phase != WorkerPhase::Running {
            return;
        }
        let now = self.now();
        if self.load.kind == WorkloadKind::Watch {
            return self.trigger_watches(now);
        }
        if !self.load.kind.sends_continuously() {
            return;
        }
        while self.schedule.as_ref().is_some_and(|schedule| schedule.next_due() <= now) {
            let Some(index) = self.find_free_connection() else { return };
            if let Some(due) = self.schedule.as_mut().and_then(|schedule| schedule.take_due(now)) {
                self.queue_request(index, due);
                self.flush(index, now);
            }
        }
    }

    fn find_free_connection(&mut self) -> Option<usize> {
        let count = self.connections.len();
        let has_room = |connection: &Connection| {
            connection.state == LoadConnectionState::Ready
                && connection.pending.len() < self.load.window
        };
        let index = (self.next_connection..self.next_connection + count)
            .map(|at| at % count)
            .find(|index| has_room(&self.connections[*index]))?;
        self.next_connection = (index + 1) % count;
        Some(index)
    }

    pub(crate) fn flush(&mut self, index: usize, now: u64) {
        if let Err(error) = self.connections[index].flush(now) {
            self.handle_connection_loss(index, &error.to_string());
        }
    }

    /// Sends pings on idle sessions, and closes connections that have waited too long for a reply.
    fn check_timeouts(&mut self) {
        self.drain_replies();
        let now = self.now();
        let timeout = u64::from(self.load.session_timeout_ms) * NS_PER_MS;
        self.next_timeout_check = now + (timeout / 12).clamp(NS_PER_MS, 1000 * NS_PER_MS);
        for index in 0..self.connections.len() {
            let connection = &mut self.connections[index];
            let waiting_since = match connection.state {
                LoadConnectionState::Closed | LoadConnectionState::Closing => continue,
                LoadConnectionState::Opening | LoadConnectionState::LoggingIn => {
                    connection.opened_at
                }
                LoadConnectionState::Ready => {
                    // In an open loop, `since` is when the request was due, which may be long
                    // before it was sent. So count the timeout from the send time, if that is
                    // later.
                    let front = connection.pending.front().map(|p| p.since.max(connection.sent_at));
                    connection.pinged_at.or(front).unwrap_or(now)
                }
            };
            if now.saturating_sub(waiting_since) > timeout {
                self.handle_connection_loss(index, "no response within the session timeout");
            } else if connection.state == LoadConnectionState::Ready
                && connection.pending.is_empty()
                && connection.pinged_at.is_none()
                && now.saturating_sub(connection.sent_at) > timeout / 3
            {
                connection.pinged_at = Some(now);
                self.traffic.ping.append_request(wire::xid::PING, &mut connection.out, || 0);
                self.flush(index, now);
            }
        }
    }

    #[inline]
    pub(crate) fn now(&self) -> u64 {
        self.origin.elapsed().as_nanos() as u64
    }
}

/// How many bytes are read from a socket at a time. A buffer of this size stays in the CPU cache.
const READ_SIZE: usize = 64 * 1024;
/// The read size for long replies. It covers the start of a reply, and the rest is discarded.
const READ_SIZE_OF_LONG: usize = 512;
/// The size of the read buffer. It is also the maximum number of bytes that are discarded at a
/// time. Without TLS, discarding copies nothing into the buffer, so only the part that is used for
/// reads is ever written.
const BUFFER_SIZE: usize = 1024 * 1024;
/// The remainder of a frame is discarded only if it has at least this many bytes. A shorter
/// remainder is read together with the data that follows it.
const DISCARD_MIN: usize = 4 * 1024;
const NS_PER_MS: u64 = 1_000_000;
/// The time limit for opening all sessions.
const OPEN_TIME_MAX: u64 = 120_000 * NS_PER_MS;
/// The time limit for the last replies.
const DRAIN_TIME_MAX: u64 = 5_000 * NS_PER_MS;
