//! A small, seeded model of ZooKeeper for testing recipes. It simulates lagging servers,
//! connections that are lost with writes in flight, sessions that expire while their client is
//! paused, callers that cancel at any moment, and operators who delete znodes.
//!
//! A [`Scenario`] defines which recipes run, and which invariants must hold.

mod client;
pub(super) mod server;
mod tree;

use super::{LossReason, Recipe, RecipeInput, RecipeOutput, RecipeUpdate};
use crate::{ANY_VERSION, Error, MultiWriteOp, Request};
use base::Rng;
use client::{Client, ServerMessage};
use std::rc::Rc;
pub(super) use tree::{Node, children};
use tree::{Tree, apply_op};

/// A test scenario: the recipes to run, and the checks on them.
pub(super) trait Scenario: Sized {
    /// The number of clients.
    const CLIENTS: usize = 4;
    /// When the harness picks a client to cancel its recipe and that client holds no resource, the
    /// client cancels only with probability `1 / CANCEL_ODDS`.
    const CANCEL_ODDS: u64 = 1;

    /// When the harness picks a client to pause or to cancel its recipe, the client does so with
    /// probability `1 / CALM`.
    const CALM: u64 = 1;
    /// When the harness picks a connection to break, the connection breaks with probability
    /// `1 / STEADY`.
    const STEADY: u64 = 1;
    /// Whether `meddle` deletes znodes whose name another client then takes. A delete cannot
    /// depend on the owner, so a recipe that has just checked its znode may delete the new one.
    const REPLACES_ZNODES: bool = false;

    /// Makes the next recipe of a client.
    fn begin(harness: &mut Harness<Self>, at: usize) -> Box<dyn Recipe>;

    /// Checks an update that a recipe reports to its client. `client.held` does not reflect the
    /// update yet.
    fn handle_update(_harness: &mut Harness<Self>, _at: usize, _news: &RecipeUpdate) {}

    /// Checks the invariants after each step.
    fn check(_: &Harness<Self>) {}

    /// Makes external changes to the znodes, as an operator would.
    fn meddle(_: &mut Harness<Self>) {}

    /// Whether the client should now stop its recipe. Called in the final, fault-free phase of a
    /// run.
    fn is_done(harness: &Harness<Self>, at: usize) -> bool {
        harness.clients[at].held.is_some()
    }
}

pub(super) struct Harness<S> {
    pub(super) scenario: S,
    pub(super) rng: Rng,
    /// The tree after each transaction.
    history: Vec<Rc<Tree>>,
    step: usize,
    pub(super) clients: Vec<Client>,
    pub(super) coverage: CoverageCounters,
    /// Whether the servers are older than ZooKeeper 3.6, and so have no persistent watches.
    pub(super) is_old: bool,
    /// Whether events carry the zxid of their transaction, as they do from ZooKeeper 3.9 on.
    pub(super) sends_zxids: bool,
}

/// Coverage counters: how often each situation that a test relies on occurred.
#[derive(Debug, Default)]
pub(super) struct CoverageCounters {
    pub(super) held: usize,
    pub(super) done: usize,
    pub(super) doubtful: usize,
    pub(super) stopped: usize,
    pub(super) unknown: usize,
}

/// All sessions of a client can use the same id: a client has one session at a time, and the
/// ephemeral znodes of its previous session are deleted.
fn session_id(at: usize) -> i64 {
    i64::try_from(at + 1).unwrap()
}

/// Runs one simulation for each seed, and returns the summed coverage counters.
pub(super) fn run_seeds<S: Scenario>(
    seeds: u64,
    steps: usize,
    scenario: impl Fn() -> S,
) -> CoverageCounters {
    let mut coverage = CoverageCounters::default();
    sim_kit::seeds::for_each(0..seeds, |seed| {
        let mut harness = Harness::new(seed, scenario());
        (0..steps).for_each(|_| harness.step());
        let reached = harness.run_to_completion();
        sim_kit::add_fields!(coverage, reached: held done doubtful stopped unknown);
    });
    coverage
}

impl<S: Scenario> Harness<S> {
    fn new(seed: u64, scenario: S) -> Harness<S> {
        Harness {
            scenario,
            rng: Rng::new(seed),
            history: vec![Rc::default()],
            step: 0,
            clients: (0..S::CLIENTS).map(|_| Client::new()).collect(),
            coverage: CoverageCounters::default(),
            is_old: false,
            sends_zxids: true,
        }
    }

    /// The newest tree.
    pub(super) fn latest_tree(&self) -> &Tree {
        self.history.last().unwrap()
    }

    /// The tree that a client's server had when the client connected, followed by all later trees.
    pub(super) fn trees_since_connect(&self, at: usize) -> &[Rc<Tree>] {
        &self.history[self.clients[at].connected..]
    }

    /// The children of a znode in the newest tree.
    pub(super) fn child_names(&self, parent: &str) -> Vec<String> {
        children(self.latest_tree(), parent)
    }

    /// Every tree since the client's recipe started.
    pub(super) fn trees_since_start(&self, at: usize) -> impl Iterator<Item = &Tree> {
        self.history[self.clients[at].begun..].iter().map(|tree| &**tree)
    }

    /// The tree before the latest transaction.
    pub(super) fn previous_tree(&self) -> &Tree {
        &self.history[self.history.len().saturating_sub(2)]
    }

    pub(super) fn random(&mut self) -> u128 {
        u128::from(self.rng.next_u64()) << 64 | u128::from(self.rng.next_u64())
    }

    /// The resource that a client holds, if the client may rely on it.
    pub(super) fn held_resource(&self, at: usize) -> Option<&RecipeUpdate> {
        self.clients[at].held.as_ref().filter(|_| !self.clients[at].is_overdue)
    }

    fn start_recipe(&mut self, at: usize) {
        let recipe = S::begin(self, at);
        let client = &mut self.clients[at];
        client.recipe = Some(recipe);
        client.begun = self.history.len() - 1;
        client.is_new_session = false;
        (client.held, client.is_stopped, client.has_lost) = (None, false, false);
        if client.is_overdue {
            client.was_told = true;
            self.feed_recipe(at, RecipeInput::Doubtful);
        }
        self.feed_recipe(at, RecipeInput::Connected(session_id(at)));
        self.feed_recipe(at, RecipeInput::Begun);
    }

    /// Passes a fact to the recipe. Like the real host, the harness first passes
    /// `RecipeInput::Doubtful` if the session may have expired.
    fn feed_recipe(&mut self, at: usize, input: RecipeInput) {
        let client = &mut self.clients[at];
        let mut inputs = vec![input];
        if client.is_overdue && !std::mem::replace(&mut client.was_told, true) {
            inputs.insert(0, RecipeInput::Doubtful);
        }
        for input in inputs {
            let mut outputs = Vec::new();
            let Some(recipe) = &mut self.clients[at].recipe else { return };
            recipe.handle(input, &mut outputs);
            outputs.into_iter().for_each(|output| self.perform_output(at, output));
        }
    }

    fn perform_output(&mut self, at: usize, output: RecipeOutput) {
        let client = &mut self.clients[at];
        match output {
            RecipeOutput::Ask(n, mut request) => {
                let is_answer = |message: &ServerMessage| matches!(message.input, RecipeInput::Answered(other, _) if other == n);
                let is_in_flight = client.asked.iter().any(|(other, ..)| *other == n)
                    || client.socket.iter().any(is_answer);
                assert!(!is_in_flight, "{n} is already in flight");
                if request.watcher_mut().is_some() {
                    // The host removes the watch that an earlier request with this id has set.
                    client.watches.retain(|watch| watch.n != n);
                    client.socket.retain(|message| message.input != RecipeInput::Changed(n));
                }
                client.asked.push_back((n, request, client.is_overdue));
            }
            RecipeOutput::Tell(update) => {
                S::handle_update(self, at, &update);
                self.record_update(at, update);
            }
            RecipeOutput::Over => {
                client.recipe = None;
                client.asked.clear();
                client.socket.clear();
                client.watches.clear();
            }
        }
    }

    #[allow(clippy::wildcard_enum_match_arm)] // other updates do not affect holding
    fn record_update(&mut self, at: usize, update: RecipeUpdate) {
        let client = &mut self.clients[at];
        match update {
            RecipeUpdate::Held { .. }
            | RecipeUpdate::HeldAll { .. }
            | RecipeUpdate::Taken { .. } => {
                assert!(!client.was_told, "it is held by a session that may be over");
                self.coverage.held += 1;
                // A caller that has stopped the recipe does not use the resource.
                client.held = (!client.is_stopped).then_some(update);
            }
            RecipeUpdate::Lost(loss) => {
                assert!(client.held.take().is_some(), "{loss} without being held");
                self.coverage.doubtful += usize::from(loss == LossReason::Doubtful);
                client.has_lost = true;
            }
            RecipeUpdate::Left | RecipeUpdate::Failed(_) => client.held = None,
            RecipeUpdate::Stuck(error) => panic!("stuck: {error}"),
            _ => {}
        }
    }

    /// The server responds to the next request.
    fn serve_next_request(&mut self, at: usize) {
        if !self.clients[at].has_session {
            return;
        }
        let Some((n, request, was_overdue)) = self.clients[at].asked.pop_front() else { return };
        let outcome = self.execute_request(at, n, &request);
        let client = &mut self.clients[at];
        client.socket.push_back(ServerMessage {
            input: RecipeInput::Answered(n, outcome),
            view: client.view,
            request: Some((request, was_overdue)),
            watch: None,
        });
    }

    /// The client reads the next message from its socket.
    fn deliver_next_message(&mut self, at: usize) {
        let client = &mut self.clients[at];
        let Some(ServerMessage { input, view, request, .. }) = client.socket.pop_front() else {
            return;
        };
        client.seen = client.seen.max(view);
        // One transaction may cause several events.
        let proven = if request.is_some() { view } else { view.saturating_sub(1) };
        client.proven = client.proven.max(proven);
        // If the client sent a request while its session was in doubt, the response proves that the
        // session is alive. The exception is a session that expired while the client was paused and
        // had not yet read the response.
        let is_recent = client.has_session && request.is_some_and(|(_, was_overdue)| was_overdue);
        if client.is_overdue && is_recent {
            client.is_overdue = false;
            if std::mem::replace(&mut client.was_told, false) {
                self.feed_recipe(at, RecipeInput::Certain);
            }
        }
        self.feed_recipe(at, input);
    }

    /// Breaks the connection after the server has executed some of the requests in flight. Messages
    /// that the client has not read are lost. Reads are retried on another server, which may lag.
    /// The client's watches are registered again there, and fire for missed changes.
    fn cut_connection(&mut self, at: usize) {
        for _ in 0..self.rng.below(3) {
            self.serve_next_request(at);
        }
        let client = &mut self.clients[at];
        let mut lost = Vec::new();
        for message in std::mem::take(&mut client.socket) {
            match (message.input, message.request, message.watch) {
                (RecipeInput::Answered(n, _), Some((request, was_overdue)), _) => {
                    lost.push((n, request, was_overdue));
                }
                (_, _, Some(watch)) => client.watches.push(watch),
                // An event of a persistent watch is not redelivered.
                (RecipeInput::Event(..), ..) => {}
                // An outcome from an earlier connection, which the client already knows.
                (input, ..) => {
                    client.socket.push_back(ServerMessage::from_input(input, message.view))
                }
            }
        }
        client.watches.retain(|watch| !lost.iter().any(|(n, ..)| *n == watch.n));
        lost.extend(client.asked.drain(..));
        for (n, request, was_overdue) in lost {
            if matches!(request, Request::Write(_) | Request::Multi(_)) {
                self.coverage.unknown += 1;
                let input = RecipeInput::Answered(n, Err(Error::Unknown));
                client.socket.push_back(ServerMessage::from_input(input, client.seen));
            } else {
                client.asked.push_back((n, request, was_overdue));
            }
        }
        let newest = u64::try_from(self.history.len() - 1).unwrap();
        let view = self.rng.between(u64::try_from(client.seen).unwrap(), newest);
        client.view = usize::try_from(view).unwrap();
        client.connected = client.view;
        for input in [RecipeInput::Disconnected, RecipeInput::Connected(session_id(at))] {
            client.socket.push_back(ServerMessage::from_input(input, client.seen));
        }
        client.fire_one_time_watches(&self.history[client.proven], &self.history[client.view], 0);
    }

    /// The servers expire a session that was in doubt.
    fn expire_session(&mut self, at: usize) {
        if self.clients[at].is_overdue && self.clients[at].has_session {
            self.clients[at].has_session = false;
            let mut tree = self.latest_tree().clone();
            let zxid = i64::try_from(self.history.len()).unwrap();
            let own = tree.iter().filter(|(_, znode)| znode.owner == Some(at));
            for path in own.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
                let op = MultiWriteOp::Delete { path, version: ANY_VERSION };
                apply_op(&mut tree, at, zxid, &op).unwrap();
            }
            self.commit_tree(tree);
        }
    }

    /// The client learns that its session has expired, and opens a new one.
    fn open_new_session(&mut self, at: usize) {
        if !self.clients[at].has_session {
            self.clients[at].asked.clear();
            self.clients[at].socket.clear();
            self.feed_recipe(at, RecipeInput::Ended(Error::SessionExpired));
            assert!(self.clients[at].recipe.is_none(), "a recipe outlives its session");
            let client = &mut self.clients[at];
            (client.has_session, client.is_overdue, client.was_told) = (true, false, false);
            client.is_new_session = true;
            client.view = self.history.len() - 1;
            (client.seen, client.proven, client.connected) =
                (client.view, client.view, client.view);
        }
    }

    fn step(&mut self) {
        self.step += 1;
        let at = usize::try_from(self.rng.below(S::CLIENTS as u64)).unwrap();
        let client = &self.clients[at];
        if client.wakes > self.step {
            return if self.rng.one_in(8) {
                self.expire_session(at)
            } else {
                self.serve_next_request(at)
            };
        }
        let (is_idle, has_session) = (client.recipe.is_none(), client.has_session);
        match self.rng.below(40) {
            0 if self.rng.one_in(S::CALM) => {
                self.clients[at].is_overdue = true;
                self.clients[at].wakes = self.step + usize::try_from(self.rng.below(100)).unwrap();
            }
            1 => self.expire_session(at),
            2 | 3 => self.open_new_session(at),
            4 | 5 if has_session && self.rng.one_in(S::STEADY) => self.cut_connection(at),
            6..=8 if !is_idle && !client.is_stopped && self.rng.one_in(S::CALM) => {
                if client.held.is_some() || self.rng.one_in(S::CANCEL_ODDS) {
                    self.coverage.stopped += 1;
                    self.stop_recipe(at);
                }
            }
            9 if self.rng.one_in(10) => S::meddle(self),
            10..=15 => {
                let steps = usize::try_from(self.rng.below(3)).unwrap();
                self.advance_server(at, steps);
            }
            16..=20 if is_idle && has_session => self.start_recipe(at),
            21..=30 => self.serve_next_request(at),
            _ => self.deliver_next_message(at),
        }
        S::check(self);
    }

    fn stop_recipe(&mut self, at: usize) {
        self.clients[at].is_stopped = true;
        self.feed_recipe(at, RecipeInput::Stopped);
        // From now on the caller does not rely on the resource.
        self.clients[at].held = None;
    }

    /// Runs without faults, and checks that every recipe finishes and no ephemeral znode is left
    /// behind.
    fn run_to_completion(mut self) -> CoverageCounters {
        for at in 0..self.clients.len() {
            self.expire_session(at);
            self.open_new_session(at);
        }
        for _ in 0..2000 {
            for at in 0..self.clients.len() {
                self.advance_server(at, 1);
                self.serve_next_request(at);
                self.deliver_next_message(at);
                let client = &self.clients[at];
                let is_running = client.recipe.is_some() && !client.is_stopped;
                if is_running && (S::is_done(&self, at) || client.is_overdue || client.has_lost) {
                    self.stop_recipe(at);
                }
                S::check(&self);
            }
            if self.clients.iter().all(|client| client.recipe.is_none()) {
                break;
            }
        }
        let waiting = self.clients.iter().filter(|client| client.recipe.is_some()).count();
        assert_eq!(waiting, 0, "a client waits forever: {:?}", self.latest_tree().keys());
        // Mark znodes (see `once`) are not leaks: they are kept for the lifetime of their session.
        let is_left = |path: &str, znode: &Node| znode.owner.is_some() && !path.contains("/mark-");
        let left = self.latest_tree().iter().filter(|(path, znode)| is_left(path, znode));
        assert_eq!(left.count(), 0, "nodes stay behind: {:?}", self.latest_tree());
        self.coverage
    }
}
