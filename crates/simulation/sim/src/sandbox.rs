//! An ensemble of complete servers, with production clients that act only on a caller's commands.
//!
//! Latencies and timeouts are round numbers and vary little, so that a reader can follow a run. All
//! engines detect a silent member after about the same time.

mod availability;
mod znodes;

pub use znodes::ZnodeView;

use crate::apps::AppProcess;
use crate::ensemble::{Engine, EnsembleOptions};
use crate::events::{StepResult, World};
use crate::manual::ObservedServerState;
use crate::options::Options;
use crate::programs::{ProgramContext, RecipeProgram};
use crate::reconfigure::{OPERATOR_CREDENTIALS, server_line};
use base::{NodeId, Time};
use broadcast::EngineKind;
use client_core::{Error, Event, Recipe, RecipeId, RecipeUpdate, Reply, Request};
use keeper::LocalSessionMode;
use protocol_sim::engines::InitialMembership;
use sim_kit::checker::Violation;
use sim_kit::{RunContext, Simulation, Trace};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

/// The one-way latency between servers.
pub const LATENCY: Duration = Duration::from_millis(10);
/// The one-way latency between a client and its server.
pub const CLIENT_LATENCY: Duration = Duration::from_millis(3);
/// The session timeout of the clients.
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a client waits for the result of a request.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);
/// The znode whose value on each server is shown to the observer of the trace.
pub const DISPLAYED_ZNODE: &str = "/x";
/// The znode whose children on each server are shown to the observer of the trace.
pub const DISPLAYED_SERVICE: &str = "/shop";
/// How long a member may be silent before the others act.
const FAILURE_TIMEOUT: Duration = Duration::from_millis(600);
const TICK: Duration = Duration::from_millis(200);

/// The members and the clients of a sandbox.
#[derive(Clone, Debug)]
pub struct SandboxLayout {
    /// The engine.
    pub engine: EngineKind,
    /// The initial members.
    pub setup: InitialMembership,
    /// The number of additional servers. They stay down until the caller starts them.
    pub spares: u64,
    /// The number of clients. Client N first connects to server N.
    pub clients: usize,
    /// How many recent entries a leader can send to a member that lags.
    pub recent_entries: usize,
    /// Whether a Raft leader sends each entry in a message of its own.
    pub sends_single_entries: bool,
}

/// Something that a client has learned.
#[derive(Debug)]
pub enum ClientEvent {
    /// Its process has started a new session, and has forgotten all earlier requests.
    NewSession,
    /// The result of the request with this number.
    Result(u64, Result<Reply, Error>),
    /// An event of one of its recipes.
    Recipe(RecipeId, RecipeUpdate),
    /// A watch has fired.
    Watch(Event),
}

/// The ensemble and its clients.
#[expect(missing_debug_implementations, reason = "the world is too large to print")]
pub struct Sandbox {
    world: World,
    client_events: Rc<RefCell<Vec<(usize, ClientEvent)>>>,
    /// The client of each session, past or present.
    session_clients: BTreeMap<i64, usize>,
    /// What the last result of [`Sandbox::changed_znodes`] was computed from.
    znodes_version: Option<znodes::ZnodesVersion>,
}

impl Sandbox {
    /// Creates the servers and the clients. They start during the first steps.
    #[must_use]
    pub fn new(layout: &SandboxLayout, seed: u64, trace: Trace) -> Sandbox {
        let mut world = World::new(RunContext::with_trace(seed, None, trace), layout.options());
        (world.is_manual, world.net.is_steady) = (true, true);
        let members = layout.setup.members().len();
        world.machines[members..].iter_mut().for_each(|spare| spare.is_kept_down = true);
        let event = Rc::default();
        let program = ManualProgram { client_events: Rc::clone(&event), holders: BTreeSet::new() };
        world.program = Some(Box::new(program));
        world.apps.resize_with(layout.clients, AppProcess::default);
        world.show_processes(None);
        let session_clients = BTreeMap::new();
        Sandbox { world, client_events: event, session_clients, znodes_version: None }
    }

    /// The servers.
    pub fn servers(&mut self) -> &mut dyn Simulation<State = ObservedServerState> {
        &mut self.world
    }

    /// Allows a spare server to start.
    pub fn enable_spare(&mut self, server: usize) {
        self.world.machines[server].is_kept_down = false;
    }

    /// What the clients have learned since the last call.
    pub fn take_client_events(&mut self) -> Vec<(usize, ClientEvent)> {
        self.client_events.take()
    }

    /// Whether a client's process runs.
    #[must_use]
    pub fn is_running(&self, client: usize) -> bool {
        self.world.apps[client].recipes.is_some()
    }

    /// When a client's pause ends; in the past if it is not paused.
    #[must_use]
    pub fn paused_until(&self, client: usize) -> Time {
        self.world.apps[client].paused_until
    }

    /// Starts a client's process, which opens a new session.
    pub fn start_client(&mut self, client: usize) {
        self.world.start_app(client, Duration::ZERO);
        let server = client % self.world.machines.len();
        self.world.apps[client].wanted_member =
            self.world.machines[server].serves().then(|| self.target_server(server));
    }

    /// Kills a client's process. Its session stays until it expires.
    pub fn kill_client(&mut self, client: usize) {
        self.world.start_app(client, Duration::ZERO);
        let process = &mut self.world.apps[client];
        // Increment `life`, so that the start that `start_app` has just scheduled is dropped as
        // stale.
        (process.session_generation, process.paused_until) =
            (process.session_generation + 1, Time::ZERO);
        self.world.show_processes(None);
    }

    /// Pauses a client's process.
    pub fn pause_client(&mut self, client: usize, lasts: Duration) {
        self.world.pause_app(client, lasts);
        self.world.show_processes(None);
    }

    /// Moves a client to a server, with its session. If the server does not accept the client
    /// before a request would time out, the client tries the other servers, as it does whenever it
    /// loses its connection.
    pub fn move_client(&mut self, client: usize, server: usize) {
        let process = &self.world.apps[client];
        let state = process.recipes.as_ref().map(|recipes| recipes.session().state());
        let is_there = self.server_of(client) == Some(server);
        if !is_there || state != Some(client_core::State::Connected) {
            self.world.apps[client].wanted_member = Some(self.target_server(server));
        }
        if !is_there {
            self.disconnect_client(client);
        }
    }

    fn target_server(&self, server: usize) -> (usize, Time) {
        // The margin covers the delay before a client executes a command.
        (server, self.world.now + REQUEST_TIMEOUT + CLIENT_LATENCY)
    }

    /// The server that a client uses, or is connecting to.
    #[must_use]
    pub fn server_of(&self, client: usize) -> Option<usize> {
        let link = self.world.links.get(&self.world.apps[client].link()?)?;
        (!link.is_deaf).then_some(link.member)
    }

    /// Breaks a client's connection, and loses the replies in flight.
    pub fn disconnect_client(&mut self, client: usize) {
        let Some(link) = self.world.apps[client].link() else { return };
        self.world.links.entry(link).and_modify(|link| link.is_deaf = true);
        self.world.close_client_end(link);
        // The client must notice the disconnection before it gets its next command. Otherwise that
        // command would fail needlessly.
        self.world.schedule(Duration::ZERO, crate::events::Event::ClientLost { link });
    }

    /// Delays one direction of a client's connection. If `is_to_client` is set, the data from the
    /// server is delayed. Otherwise the data that the client sends from now on is delayed.
    pub fn delay_connection(&mut self, client: usize, is_to_client: bool, lasts: Duration) {
        let (link, until) = (self.world.apps[client].link(), self.world.now + lasts);
        match link.and_then(|link| self.world.links.get_mut(&link)) {
            Some(link) if is_to_client => link.held_until = until,
            Some(link) => link.partitioned_until = until,
            None => {}
        }
    }

    /// Makes a client send a request. Returns the number of its [`ClientEvent::Result`].
    pub fn send_request(&mut self, client: usize, request: Request) -> Result<u64, Violation> {
        self.with_client_context(client, |cx| cx.send_request(request))
    }

    /// Makes a client start a recipe.
    pub fn start_recipe(
        &mut self,
        client: usize,
        recipe: impl Recipe + 'static,
    ) -> Result<RecipeId, Violation> {
        self.with_client_context(client, |cx| cx.start_recipe(recipe))
    }

    /// Makes a client stop a recipe.
    pub fn stop_recipe(&mut self, client: usize, recipe: RecipeId) -> StepResult {
        self.with_client_context(client, |cx| cx.stop_recipe(recipe))
    }

    /// Makes a client log in as the super user and change one server's membership. `votes` is
    /// `None` to remove the server. Returns the number of the [`ClientEvent::Result`].
    pub fn reconfigure(
        &mut self,
        client: usize,
        member: usize,
        votes: Option<bool>,
    ) -> Result<u64, Violation> {
        let credentials = OPERATOR_CREDENTIALS.into();
        self.send_request(client, Request::Auth { scheme: "digest".to_owned(), credentials })?;
        let id = self.world.machines[member].node.0.cast_signed();
        let joining = votes.map(|votes| format!("server.{id}={}", server_line(id, votes).1));
        let leaving = votes.is_none().then(|| id.to_string());
        self.send_request(
            client,
            Request::Reconfig { joining, leaving, members: None, config_id: -1 },
        )
    }

    fn with_client_context<T>(
        &mut self,
        client: usize,
        order: impl FnOnce(&mut ProgramContext<'_>) -> T,
    ) -> Result<T, Violation> {
        let mut result = None;
        self.world.call_program(client, |_, cx| {
            result = Some(order(cx));
            Ok(())
        })?;
        Ok(result.expect("a sandbox has a program"))
    }

    /// Whether at least one server runs, and all that run serve clients.
    #[must_use]
    pub fn all_serve(&self) -> bool {
        let mut running =
            self.world.machines.iter().filter(|machine| machine.host.is_some()).peekable();
        running.peek().is_some() && running.all(|machine| machine.serves())
    }
}

impl SandboxLayout {
    fn options(&self) -> Options {
        let (recent_entries, timeouts) =
            (self.recent_entries, |election_timeout| raft::ReplicationLimits {
                election_timeout,
                connect_retry: TICK / 2,
                opening: FAILURE_TIMEOUT * 2,
                recent_entries: self.recent_entries,
                ..raft::ReplicationLimits::default()
            });
        let engine = match self.engine {
            EngineKind::Zab => Engine::Zab,
            EngineKind::Raft => {
                let limits = timeouts(FAILURE_TIMEOUT);
                let size = if self.sends_single_entries { 1 } else { limits.append_size_max };
                Engine::Raft(raft::ReplicationLimits { append_size_max: size, ..limits })
            }
            EngineKind::Paxos => Engine::Paxos(timeouts(FAILURE_TIMEOUT)),
            // The simulator derives Totem's token timeout by multiplying the election timeout by
            // five, so divide by five here.
            EngineKind::Totem => Engine::Totem(raft::ReplicationLimits {
                heartbeat: TICK / 4,
                ..timeouts(FAILURE_TIMEOUT / 5)
            }),
        };
        let limits = zab::ZabLimits {
            tick: TICK,
            init: 6,
            sync: 3,
            notify_max: FAILURE_TIMEOUT,
            recent_entries,
            read_log: zab::DiskLogSyncLimit::Never,
            ..zab::ZabLimits::default()
        };
        let first_spare = self.setup.members().len() as u64 + 1;
        let ensemble = EnsembleOptions {
            setup: self.setup.clone(),
            limits,
            engine,
            scheduled_faults: Vec::new(),
            latency: LATENCY,
            partial_read_percent: 0,
            transfer_chunk_size: 64 << 10,
            has_slow_transfers: false,
            has_proxies: false,
            heals_only_quorum: false,
            joiners: (first_spare..first_spare + self.spares)
                .map(|id| (NodeId(id), false))
                .collect(),
            reconfig: true,
            local_sessions: LocalSessionMode::Off,
            read_only_after: None,
            linearizable_percent: 0,
            has_logless_observers: false,
            udp: None,
            preferred_leader: None,
            has_random_operator: false,
            bootstrap: broadcast::BootstrapPolicy::default(),
            has_restores: false,
        };
        Options {
            fault_every: Duration::MAX,
            duration: Duration::MAX,
            window: 1,
            think: TICK / 4,
            tick: TICK,
            snap_count: 10_000,
            overlap: true,
            ttl_nodes: true,
            ensemble: Some(ensemble),
            ..Options::default()
        }
    }
}

/// The program of clients that only follow the caller's commands. It reports what the clients
/// learn.
struct ManualProgram {
    client_events: Rc<RefCell<Vec<(usize, ClientEvent)>>>,
    /// The clients that believe that they hold a lock.
    holders: BTreeSet<usize>,
}

impl ManualProgram {
    fn push_client_event(&self, client: usize, event: ClientEvent) -> StepResult {
        self.client_events.borrow_mut().push((client, event));
        Ok(())
    }
}

impl RecipeProgram for ManualProgram {
    fn on_session_start(&mut self, at: usize, _: &mut ProgramContext<'_>) -> StepResult {
        self.holders.remove(&at);
        self.push_client_event(at, ClientEvent::NewSession)
    }

    fn on_recipe_event(
        &mut self,
        at: usize,
        id: RecipeId,
        update: RecipeUpdate,
        _: &mut ProgramContext<'_>,
    ) -> StepResult {
        self.holders.remove(&at);
        self.holders.extend(matches!(update, RecipeUpdate::Held { .. }).then_some(at));
        self.push_client_event(at, ClientEvent::Recipe(id, update))
    }

    fn on_recipe_end(&mut self, at: usize, _: RecipeId, _: &mut ProgramContext<'_>) -> StepResult {
        self.holders.remove(&at);
        Ok(())
    }

    fn on_reply(
        &mut self,
        at: usize,
        ask: u64,
        outcome: Result<Reply, Error>,
        _: &mut ProgramContext<'_>,
    ) -> StepResult {
        self.push_client_event(at, ClientEvent::Result(ask, outcome))
    }

    fn on_watch_event(&mut self, at: usize, event: Event) -> StepResult {
        self.push_client_event(at, ClientEvent::Watch(event))
    }

    fn on_alarm(&mut self, _: usize, _: u64, _: &mut ProgramContext<'_>) -> StepResult {
        Ok(())
    }

    fn holds_resource(&self, at: usize) -> bool {
        self.holders.contains(&at)
    }

    fn is_done(&self, _: usize) -> bool {
        true
    }

    fn describe_client(&self, _: usize) -> String {
        "waits for an order".to_owned()
    }
}
