//! The task that owns the session and its socket.
//!
//! It passes inputs to the session one at a time, and executes the outputs. Requests that callers
//! queue while the task is busy are batched into one socket write. The task uses no locks.

use crate::Error;
use crate::clock;
use crate::handle::{DriverCommand, SecurityFailure, SharedClientState};
use crate::login;
use crate::recipe::RecipeListener;
use crate::secure::{MaybeTlsStream, tls_failure};
use crate::socket::{
    self, BufferedWriter, FrameReader, OptionalTlsClient, ProbeResult, RecentAddresses,
    ServerConnection,
};
use crate::status::ClientSessionStatus;
use crate::watch::WatchEventSender;
use base::Time;
use client_core::{
    Config, FrameError, Host, Input, LinkId, Output, RecipeId, RecipeRunner, RecipeUpdate, Reply,
    RequestId, Session, State, WatcherId,
};
use futures_core::future::BoxFuture;
use sasl::{Credentials, Initiator};
use std::collections::{BTreeMap, HashMap};
use std::future::pending;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;

/// The maximum number of commands that are taken from the queue at once.
const BATCH_MAX: usize = 1024;
/// While more than this many bytes are waiting to be written, the task takes no commands. The
/// command queue then fills up to its limit, which passes the backpressure on to the callers.
const OUTGOING_MAX_BYTES: usize = 4 * 1024 * 1024;

/// The maximum interval between clock checks while recipes are running.
const NAP_MAX: Duration = Duration::from_secs(1);

/// A new connection, and the SASL exchange that it starts with.
type NewConnection = (MaybeTlsStream, Option<(String, Box<dyn Initiator>)>);
/// The task that owns the session.
pub(crate) struct Driver {
    session: RecipeRunner,
    frame_size_max: usize,
    status: watch::Sender<ClientSessionStatus>,
    shared: Arc<SharedClientState>,
    /// The response channel of each outstanding request.
    replies: HashMap<RequestId, oneshot::Sender<Result<Reply, client_core::Error>>>,
    /// The event stream of each watcher.
    watchers: HashMap<WatcherId, WatchEventSender>,
    /// The listener for each recipe's updates.
    listeners: HashMap<RecipeId, RecipeListener>,
    /// The stopped recipes that are still cleaning up. They can end without another update.
    stopping: Vec<RecipeId>,
    /// The connection attempt in progress.
    dial: Option<(LinkId, BoxFuture<'static, io::Result<NewConnection>>)>,
    /// The connection in use.
    link: Option<ServerConnection>,
    /// The probe in progress, which checks whether another server accepts writes.
    probe: Option<BoxFuture<'static, ProbeResult>>,
    /// The addresses that were already used, so that the next attempt prefers a different one.
    recent_addresses: RecentAddresses,
    tls: OptionalTlsClient,
    /// The SASL credentials; `None` if the client does not use SASL.
    credentials: Option<Arc<dyn Credentials>>,
    /// The server of the last dial.
    host: Option<Host>,
    /// The servers on which TLS or SASL has failed since the client was last connected, each with
    /// the cause.
    security_errors: BTreeMap<String, String>,
    /// The number of servers.
    host_count: usize,
    /// Publishes TLS and SASL failures to callers.
    security_failure: watch::Sender<Option<SecurityFailure>>,
    /// Empty between inputs; kept to reuse the allocation.
    out: Vec<Output>,
    recipe_updates: Vec<(RecipeId, RecipeUpdate)>,
}

/// The event that woke the task.
enum WakeReason {
    /// This many commands were taken from the queue; 0 if all handles were dropped.
    Commands(usize),
    Dialed(io::Result<NewConnection>),
    Read(io::Result<()>),
    Wrote(io::Result<()>),
    Probed(ProbeResult),
    Expired,
}

impl Driver {
    pub(crate) fn new(
        config: Config,
        frame_size_max: usize,
        status: watch::Sender<ClientSessionStatus>,
        failure: watch::Sender<Option<SecurityFailure>>,
        shared: Arc<SharedClientState>,
        tls: OptionalTlsClient,
        credentials: Option<Arc<dyn Credentials>>,
    ) -> Driver {
        Driver {
            tls,
            credentials,
            host: None,
            security_errors: BTreeMap::new(),
            host_count: config.servers.hosts.len(),
            security_failure: failure,
            session: RecipeRunner::new(Session::new(config, clock::now())),
            frame_size_max,
            status,
            shared,
            replies: HashMap::new(),
            watchers: HashMap::new(),
            listeners: HashMap::new(),
            dial: None,
            link: None,
            probe: None,
            recent_addresses: RecentAddresses::default(),
            out: Vec::new(),
            recipe_updates: Vec::new(),
            stopping: Vec::new(),
        }
    }

    /// Drives the session until it ends.
    pub(crate) async fn run(mut self, mut queue: mpsc::UnboundedReceiver<DriverCommand>) {
        let mut batch = Vec::new();
        let mut is_closing = false;
        while !self.session.session().state().is_final() {
            match self.wait_for_event(&mut queue, &mut batch, is_closing).await {
                // All handles were dropped.
                WakeReason::Commands(0) => {
                    is_closing = true;
                    self.feed_session(Input::CloseRequested);
                }
                WakeReason::Commands(_) => {
                    batch.drain(..).for_each(|command| self.handle_command(command))
                }
                WakeReason::Dialed(outcome) => self.on_dialed(outcome),
                WakeReason::Read(outcome) => self.on_socket_read(outcome),
                WakeReason::Wrote(Ok(())) => {}
                WakeReason::Wrote(Err(_)) => self.handle_connection_loss(),
                WakeReason::Probed(result) => self.on_probed(result),
                WakeReason::Expired => self.feed_session(Input::TimerExpired),
            }
            self.flush_outgoing();
        }
        // The session has ended. Pass the remaining queued commands to the session, which fails
        // them.
        queue.close();
        while let Ok(command) = queue.try_recv() {
            self.handle_command(command);
        }
    }

    async fn wait_for_event(
        &mut self,
        queue: &mut mpsc::UnboundedReceiver<DriverCommand>,
        batch: &mut Vec<DriverCommand>,
        is_closing: bool,
    ) -> WakeReason {
        let mut deadline = self.session.deadline().map(clock::to_instant);
        if !self.session.is_idle() {
            // Timers stop while the machine is suspended. Wake up periodically, so that a lost lock
            // is detected soon after the machine resumes.
            deadline = deadline.into_iter().chain([Instant::now() + NAP_MAX]).min();
        }
        let Driver { dial, link: connection, probe, .. } = self;
        let (reader, writer) = match connection {
            Some(connection) => (Some(&mut connection.incoming), Some(&mut connection.outgoing)),
            None => (None, None),
        };
        let is_full = writer.as_ref().is_some_and(|o| o.buffer.len() > OUTGOING_MAX_BYTES);
        tokio::select! {
            taken = queue.recv_many(batch, BATCH_MAX), if !is_closing && !is_full => {
                WakeReason::Commands(taken)
            }
            outcome = await_if_some(dial.as_mut().map(|(_, dial)| dial)) => WakeReason::Dialed(outcome),
            outcome = await_if_some(reader.map(FrameReader::read)) => WakeReason::Read(outcome),
            outcome = await_if_some(writer.map(BufferedWriter::write)) => WakeReason::Wrote(outcome),
            result = await_if_some(probe.as_mut()) => WakeReason::Probed(result),
            () = await_if_some(deadline.map(tokio::time::sleep_until)) => WakeReason::Expired,
        }
    }

    /// Passes one input to the session, and executes all resulting outputs.
    fn feed_session(&mut self, input: Input) {
        self.step_session(|session, now, out, update| session.handle(now, input, out, update));
    }

    fn step_session(
        &mut self,
        turn: impl FnOnce(&mut RecipeRunner, Time, &mut Vec<Output>, &mut Vec<(RecipeId, RecipeUpdate)>),
    ) {
        let mut out = std::mem::take(&mut self.out);
        turn(&mut self.session, clock::now(), &mut out, &mut self.recipe_updates);
        if !self.session.is_idle() {
            self.shared.set_certain_until(self.session.certain_until());
        }
        out.drain(..).for_each(|output| self.perform_output(output));
        self.out = out;
        for (id, update) in self.recipe_updates.drain(..) {
            if let Some(listener) = self.listeners.get_mut(&id) {
                (listener.0)(update);
            }
            // Dropping the listener signals that no more updates follow.
            if !self.session.is_running(id) {
                self.listeners.remove(&id);
            }
        }
        for id in self.stopping.extract_if(.., |id| !self.session.is_running(*id)) {
            self.listeners.remove(&id);
        }
    }

    fn perform_output(&mut self, output: Output) {
        match output {
            Output::Dial { link, host } => {
                self.host = Some(host.clone());
                let (credentials, name) = (self.credentials.clone(), host.name.clone());
                let dial = socket::dial(host, self.recent_addresses.clone(), self.tls.clone());
                let open = async {
                    let socket = dial.await?;
                    let login = login::begin_sasl(credentials, name, socket.peer_addr());
                    Ok((socket, login.await?))
                };
                self.dial = Some((link, Box::pin(open)));
            }
            Output::Hangup { link } => {
                self.dial.take_if(|(dialed, _)| *dialed == link);
                self.link.take_if(|up| up.id == link);
            }
            Output::Send { link, bytes } => {
                if let Some(up) = self.link.as_mut().filter(|up| up.id == link) {
                    up.outgoing.buffer.extend_from_slice(&bytes);
                }
            }
            Output::Probe { host } => {
                self.probe = Some(Box::pin(socket::probe_read_write(
                    host,
                    self.recent_addresses.clone(),
                    self.tls.clone(),
                )));
            }
            Output::Completed { ctx: request_id, outcome } => {
                if let Some(reply) = self.replies.remove(&request_id) {
                    // The caller may have dropped its call.
                    let _ = reply.send(outcome);
                }
            }
            Output::Event { watcher, event } => {
                if self.watchers.get(&watcher).is_some_and(|sender| !sender.notify(event)) {
                    self.watchers.remove(&watcher);
                }
            }
            Output::State(state) => {
                if let Some(error) = self.session.session().ending() {
                    // Store the cause before publishing the final status, so that every caller that
                    // sees the status also finds the cause.
                    let _ = self.shared.end_reason.set(error.clone().into());
                }
                if matches!(state, State::Connected | State::ReadOnly) {
                    self.security_errors.clear();
                    self.security_failure.send_replace(None);
                }
                self.status.send_replace(ClientSessionStatus {
                    state,
                    identity: self.session.session().identity(),
                    session_timeout: self.session.session().timeout(),
                });
            }
        }
    }

    fn handle_command(&mut self, command: DriverCommand) {
        match command {
            DriverCommand::Submit { ctx: request_id, request, deadline, reply, watcher } => {
                self.shared.queued.fetch_sub(1, Ordering::Relaxed);
                self.replies.insert(request_id, reply);
                self.watchers.extend(watcher);
                let deadline = deadline.map(clock::to_session_time);
                self.feed_session(Input::Submitted { ctx: request_id, request, deadline });
            }
            DriverCommand::Cancel(request_id) => {
                self.replies.remove(&request_id);
                self.feed_session(Input::Cancelled { ctx: request_id });
            }
            DriverCommand::Unwatch(watcher) => {
                self.watchers.remove(&watcher);
                self.feed_session(Input::Unwatched { watcher });
            }
            DriverCommand::Begin { id, recipe, listener } => {
                self.listeners.insert(id, listener);
                self.step_session(|session, now, out, update| {
                    session.begin(now, id, recipe, out, update)
                });
            }
            DriverCommand::Stop(id) => {
                self.stopping.push(id);
                self.step_session(|session, now, out, update| session.stop(now, id, out, update));
            }
            DriverCommand::DefaultAcl(acl) => self.session.set_default_acl(acl),
            DriverCommand::Close => self.feed_session(Input::CloseRequested),
        }
    }

    fn on_dialed(&mut self, outcome: io::Result<NewConnection>) {
        let Some((link, _)) = self.dial.take() else { return };
        match outcome {
            Ok((socket, login)) => {
                if let Some((user, login)) = login {
                    self.feed_session(Input::Login { user, login });
                }
                socket
                    .peer_addr()
                    .into_iter()
                    .for_each(|address| self.recent_addresses.record(address));
                self.link = Some(ServerConnection::new(link, socket, self.frame_size_max));
                self.feed_session(Input::Connected { link });
            }
            Err(error) => {
                self.record_security_failure(&error);
                self.feed_session(Input::ConnectFailed { link });
            }
        }
    }

    /// Records the cause if TLS or SASL made the connection fail, so that callers can see it.
    fn record_security_failure(&mut self, error: &io::Error) {
        let Some(host) = &self.host else { return };
        let by_tls = || tls_failure(error).map(|cause| Error::Tls(format!("{host}: {cause}")));
        let Some(error) = login::to_login_error(error).or_else(by_tls) else { return };
        self.security_errors.insert(host.to_string(), error.to_string());
        let is_everywhere = self.security_errors.len() >= self.host_count;
        self.security_failure.send_replace(Some(SecurityFailure { error, is_everywhere }));
    }

    fn on_probed(&mut self, result: ProbeResult) {
        self.probe = None;
        let ProbeResult { host, read_write, address } = result;
        // If the probed address accepts writes, the client connects to it next. Otherwise, mark it
        // as used so that later attempts try it last.
        if let Some(address) = address.filter(|_| !read_write) {
            self.recent_addresses.record(address);
        }
        self.feed_session(Input::Probed { host, read_write });
    }

    fn on_socket_read(&mut self, outcome: io::Result<()>) {
        if let Err(error) = &outcome {
            self.record_security_failure(error);
        }
        // The session may close the connection after any frame; the remaining frames are then
        // ignored.
        while let Some(connection) = &mut self.link {
            let id = connection.id;
            match connection.incoming.frames.next_frame() {
                Ok(Some(frame)) => self.feed_session(Input::Received { link: id, frame }),
                Ok(None) if outcome.is_ok() => return,
                Ok(None) => return self.handle_connection_loss(),
                Err(FrameError { length, limit }) => {
                    let Ok(size) = usize::try_from(length) else {
                        return self.handle_connection_loss();
                    };
                    self.link = None;
                    self.feed_session(Input::Oversized { link: id, size, limit });
                }
            }
        }
    }

    fn handle_connection_loss(&mut self) {
        if let Some(connection) = self.link.take() {
            self.feed_session(Input::Disconnected { link: connection.id });
        }
    }

    /// Writes as much as the socket accepts now. The rest is written when it becomes writable.
    fn flush_outgoing(&mut self) {
        if let Some(connection) = &mut self.link
            && connection.outgoing.write_now().is_err()
        {
            self.handle_connection_loss();
        }
    }
}

/// Awaits the future. Never completes if there is none.
async fn await_if_some<F: Future>(future: Option<F>) -> F::Output {
    match future {
        Some(future) => future.await,
        None => pending().await,
    }
}
