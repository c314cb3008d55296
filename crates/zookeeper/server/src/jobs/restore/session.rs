//! An internal session, through which the server writes like any client but without a socket.
//!
//! The session's connection is in the same table as the connections of clients, so the leader sees
//! an ordinary client, and responses arrive in the usual way. The session has super user
//! permissions.

use super::RestoreError;
use crate::process::sync::lock;
use crate::service::SharedServerState;
use crate::state::connection_table::ConnectionEntry;
use crate::worker::WorkerSharedState;
use base::SessionId;
use jute::{Decode, Encode, Reader};
use keeper::auth::RESTORER;
use keeper::{Connection, ConnectionContext, SubmissionQueue};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::task::{Wake, Waker};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};
use wire::{AuthId, ConnectRequest, ConnectResponse, OpCode, ReplyHeader, RequestHeader, xid};

/// The session, open until this is dropped.
pub(crate) struct InternalSession {
    service: Arc<SharedServerState>,
    worker: Arc<WorkerSharedState>,
    entry: Arc<ConnectionEntry>,
    waker: Waker,
    /// Unread output of the connection: the frames from `read_offset` onward.
    unread_output: Vec<u8>,
    read_offset: usize,
    id: SessionId,
    xid: i32,
    last_activity: Instant,
}

/// The session has ended, or a response timed out. The outcome of the last request is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionLost;

/// The operator on whose behalf the session acts, for the audit log.
#[derive(Clone, Debug)]
pub(crate) struct OperatorIdentity {
    pub(crate) address: IpAddr,
    /// The operator's authenticated identities.
    pub(crate) ids: Vec<AuthId>,
}

impl InternalSession {
    /// Opens a session on behalf of the operator, as soon as this server has a leader.
    ///
    /// # Errors
    /// If the server has no leader for [`RESTORE_WAIT_MAX`], or is stopping.
    pub(super) fn open(
        state: &Arc<SharedServerState>,
        operator: &OperatorIdentity,
    ) -> Result<InternalSession, RestoreError> {
        let until = Instant::now() + RESTORE_WAIT_MAX;
        while !state.is_stopping() && Instant::now() < until {
            if state.serving_mode().is_some()
                && let Some(worker) = state.workers.first()
                && let Ok(Some(session)) =
                    InternalSession::open_or_resume(state, worker, operator, SessionId::NONE)
            {
                return Ok(session);
            }
            thread::sleep(POLL_INTERVAL);
        }
        let reason =
            if state.is_stopping() { "this server is stopping" } else { "there is no leader" };
        Err(RestoreError::Incomplete(reason.to_owned()))
    }

    /// Takes over a client's session; `None` if there is no such session.
    pub(crate) fn resume(
        state: &Arc<SharedServerState>,
        operator: &OperatorIdentity,
        id: SessionId,
    ) -> Result<Option<InternalSession>, SessionLost> {
        InternalSession::open_or_resume(
            state,
            state.workers.first().ok_or(SessionLost)?,
            operator,
            id,
        )
    }

    /// Returns once this member has applied every write that was acknowledged before the call.
    pub(crate) fn catch_up_with_quorum(
        state: &Arc<SharedServerState>,
        operator: &OperatorIdentity,
    ) -> Result<(), SessionLost> {
        let mut session =
            InternalSession::resume(state, operator, SessionId::NONE)?.ok_or(SessionLost)?;
        // Opening the session is not enough, because it may be a local one.
        let (mut level, mut read) = (Vec::new(), Vec::new());
        RequestHeader { xid: xid::AUTH, op: OpCode::Auth.number() }.encode(&mut level);
        jute::put_int(&mut level, 0);
        jute::put_string(&mut level, "reads");
        jute::put_buffer(&mut level, Some(b"linearizable"));
        wire::PathWatchRequest { path: "/".into(), watch: false }.encode(&mut read);
        session.feed_frame(&level)?;
        session.send(OpCode::Exists, &read)?;
        let (error, _) = session.next_response()?;
        session.close();
        if error == 0 { Ok(()) } else { Err(SessionLost) }
    }

    /// Resumes the session `id`, or opens a new one; `None` if the server refuses that.
    fn open_or_resume(
        state: &Arc<SharedServerState>,
        worker: &Arc<WorkerSharedState>,
        operator: &OperatorIdentity,
        id: SessionId,
    ) -> Result<Option<InternalSession>, SessionLost> {
        let (keeper, now) = (&state.settings.keeper, state.clock.now());
        let remote = SocketAddr::new(operator.address, 0);
        let entry = state.shared.table.insert(worker, |id| {
            let mut connection = Connection::new(id, remote, now, keeper);
            let own = [AuthId::new("super", ""), AuthId::new(RESTORER, "")];
            let ids = operator.ids.iter().cloned().chain(own);
            ids.for_each(|id| connection.add_identity(keeper, id));
            connection
        });
        let mut session = InternalSession {
            service: Arc::clone(state),
            worker: Arc::clone(worker),
            entry,
            waker: Waker::from(Arc::new(UnparkWaker(thread::current()))),
            unread_output: Vec::new(),
            read_offset: 0,
            id: SessionId::NONE,
            xid: 0,
            last_activity: Instant::now(),
        };
        let mut request = Vec::new();
        let (session_id, password) = (id.0, &keeper::password(id));
        ConnectRequest { session_id, password, ..ConnectRequest::new_session(TIMEOUT_MS) }
            .encode(&mut request);
        session.feed_frame(&request)?;
        let answer = session.wait_for_frame()?;
        let response =
            ConnectResponse::decode(&mut Reader::new(&answer)).map_err(|_| SessionLost)?;
        session.id = SessionId(response.session_id);
        Ok(Some(session).filter(|session| session.id != SessionId::NONE))
    }

    pub(super) fn id(&self) -> SessionId {
        self.id
    }

    /// Sends a request. Responses arrive in request order.
    pub(crate) fn send(&mut self, op: OpCode, body: &[u8]) -> Result<(), SessionLost> {
        self.xid += 1;
        let mut frame = Vec::with_capacity(REQUEST_HEADER_SIZE + body.len());
        RequestHeader { xid: self.xid, op: op.number() }.encode(&mut frame);
        frame.extend_from_slice(body);
        self.feed_frame(&frame)
    }

    /// Waits for the next response, and returns its error code (0 for success) and its body.
    pub(crate) fn next_response(&mut self) -> Result<(i32, Vec<u8>), SessionLost> {
        loop {
            let mut frame = self.wait_for_frame()?;
            let header = ReplyHeader::decode(&mut Reader::new(&frame)).map_err(|_| SessionLost)?;
            if header.xid > 0 {
                return Ok((header.err, frame.split_off(wire::REPLY_HEADER_SIZE)));
            }
        }
    }

    /// Keeps the session from expiring. The caller must call this regularly while it is neither
    /// sending nor waiting for a response.
    pub(super) fn keep_alive(&mut self) -> Result<(), SessionLost> {
        if self.last_activity.elapsed() < PING_EVERY {
            return Ok(());
        }
        let mut ping = Vec::new();
        RequestHeader { xid: xid::PING, op: OpCode::Ping.number() }.encode(&mut ping);
        self.feed_frame(&ping)
    }

    /// Closes the session, so that other restores do not have to wait for it to expire.
    pub(super) fn close(mut self) {
        if self.send(OpCode::CloseSession, &[]).is_ok() {
            let _ = self.next_response(); // the session expires anyway
        }
    }

    /// Feeds a frame to the connection, as a connection task would.
    fn feed_frame(&mut self, frame: &[u8]) -> Result<(), SessionLost> {
        let server_state = &self.service;
        let tree = server_state.shared.tree();
        let mut state = self.entry.lock();
        if !state.connection.wants_more() {
            return Err(SessionLost);
        }
        let mut submissions = SubmissionQueue::default();
        let mut watches = lock(&server_state.shared.watches);
        let mut context = ConnectionContext {
            now: server_state.clock.now(),
            config: &server_state.settings.keeper,
            tree: &tree,
            watches: &mut *watches,
            submissions: &mut submissions,
        };
        state.connection.receive(frame, &mut context);
        drop(watches);
        if !submissions.is_empty() {
            server_state.inbox.submit(&mut submissions);
            self.worker.drive_requested.notify_one();
        }
        self.last_activity = Instant::now();
        Ok(())
    }

    /// Waits for the next frame of the connection.
    fn wait_for_frame(&mut self) -> Result<Vec<u8>, SessionLost> {
        let until = Instant::now() + RESTORE_WAIT_MAX;
        loop {
            if let Some(frame) = self.next_frame() {
                return Ok(frame);
            }
            {
                let mut state = self.entry.lock();
                if state.connection.has_output() {
                    state.connection.take_output(&mut self.unread_output);
                    self.read_offset = 0;
                    continue;
                }
                if state.connection.is_closed() {
                    return Err(SessionLost);
                }
                state.waker = Some(self.waker.clone());
            }
            if self.service.is_stopping() || Instant::now() >= until {
                return Err(SessionLost);
            }
            thread::park_timeout(POLL_INTERVAL);
            self.keep_alive()?;
        }
    }

    fn next_frame(&mut self) -> Option<Vec<u8>> {
        let length = self.unread_output.get(self.read_offset..)?.first_chunk::<4>()?;
        let start = self.read_offset + length.len();
        let end = start + usize::try_from(u32::from_be_bytes(*length)).ok()?;
        let frame = self.unread_output.get(start..end)?.to_vec();
        self.read_offset = end;
        Some(frame)
    }
}

impl Drop for InternalSession {
    fn drop(&mut self) {
        let (id, session, last_heard) = {
            let connection = &mut self.entry.lock().connection;
            connection.close();
            (connection.id(), connection.session(), connection.last_heard())
        };
        self.service.shared.table.remove(id);
        self.service.report_connection_closed(&self.worker, id, session, last_heard);
    }
}

struct UnparkWaker(Thread);

impl Wake for UnparkWaker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// How long to wait for a leader to be elected, or for a response. An election takes a few seconds.
const RESTORE_WAIT_MAX: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The requested session timeout. If this server dies during a restore, another server can start a
/// restore once this timeout has passed.
const TIMEOUT_MS: i32 = 6_000;
/// The ping interval. It is less than a third of the shortest session timeout that a typically
/// configured server may grant.
const PING_EVERY: Duration = Duration::from_secs(1);
const REQUEST_HEADER_SIZE: usize = 8;
