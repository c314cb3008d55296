//! Agents that forward to servers, while servers crash, pause and are cut off, and agents stop.
//!
//! The ensemble is a model: it has a quorum while most servers are healthy, and deletes a server's
//! presence znodes when that server's session has timed out. The agents know only a stale view of
//! gossip.

use agent_core::{ForwardedPresence, ServerRotation, heartbeat_interval};
use base::{Rng, Time};
use sim_kit::Violation;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

pub(super) struct ForwardingRun {
    rng: Rng,
    now: Time,
    servers: Vec<Server>,
    clients: Vec<Client>,
    /// The servers' sessions, each with the time of its last ping.
    sessions: BTreeMap<u64, Time>,
    /// The presence znodes, as the agent's name and the session that owns the znode.
    znodes: BTreeSet<(String, u64)>,
    /// Since when the ensemble has had a quorum.
    quorum_since: Time,
    /// How often an agent has moved to another server.
    pub(super) failovers: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ServerState {
    Healthy,
    /// It refuses connections, and forgets everything.
    Crashed,
    /// It neither responds nor runs its timers.
    Paused,
    /// It runs, but does not reach the other servers.
    CutOff,
}

struct Server {
    state: ServerState,
    recovers_at: Time,
    session: Option<u64>,
    next_ping: Time,
    presence: ForwardedPresence,
}

struct Client {
    name: String,
    rotation: ServerRotation,
    /// The servers that the current heartbeat has yet to try.
    untried: VecDeque<usize>,
    next_attempt: Time,
    /// The server that took the last heartbeat since the agent's start.
    server: Option<usize>,
    stopped_at: Option<Time>,
}

impl ForwardingRun {
    pub(super) fn new(seed: u64) -> ForwardingRun {
        let mut rng = Rng::new(seed);
        let servers = (0..*rng.pick(&[1, 3, 5])).map(|_| Server::new()).collect();
        let clients = (0..CLIENT_COUNT).map(Client::new).collect();
        ForwardingRun {
            rng,
            now: Time::ZERO,
            servers,
            clients,
            sessions: BTreeMap::new(),
            znodes: BTreeSet::new(),
            quorum_since: Time::ZERO,
            failovers: 0,
        }
    }

    pub(super) fn run(&mut self) -> Result<(), Violation> {
        let mut next_fault = self.now + GRACE;
        while self.now < Time::ZERO + RUN_LENGTH {
            self.now += TICK;
            // An agent needs a server that stays healthy for one round of its attempts.
            if next_fault <= self.now {
                self.inject_random_fault();
                next_fault = self.now + GRACE + GRACE * self.rng.below(3) as u32 / 2;
            }
            self.run_ensemble();
            (0..self.servers.len()).for_each(|at| self.run_server(at));
            (0..self.clients.len()).for_each(|at| self.run_client(at));
            self.check_presence()?;
        }
        Ok(())
    }

    fn inject_random_fault(&mut self) {
        if self.rng.one_in(4) {
            let at = self.rng.below(CLIENT_COUNT as u64) as usize;
            match self.clients[at].stopped_at {
                Some(_) => self.clients[at] = Client::new(at),
                None => self.clients[at].stopped_at = Some(self.now),
            }
        }
        let state =
            *self.rng.pick(&[ServerState::Crashed, ServerState::Paused, ServerState::CutOff]);
        let recovers_at = self.now + Duration::from_secs(self.rng.between(1, 60));
        let share = self.rng.between(1, 4);
        for server in &mut self.servers {
            if server.state != ServerState::Healthy || !self.rng.one_in(share) {
                continue;
            }
            if state == ServerState::Crashed {
                *server = Server::new();
            }
            server.state = state;
            server.recovers_at = recovers_at;
        }
    }

    fn has_quorum(&self) -> bool {
        let healthy = self.servers.iter().filter(|server| server.state == ServerState::Healthy);
        2 * healthy.count() > self.servers.len()
    }

    fn run_ensemble(&mut self) {
        let now = self.now;
        if !self.has_quorum() {
            // A new leader gives every session its whole timeout again.
            self.sessions.values_mut().for_each(|pinged| *pinged = now);
            self.quorum_since = now;
        }
        self.sessions.retain(|_, pinged| now.since(*pinged) < GRACE);
        self.znodes.retain(|(_, session)| self.sessions.contains_key(session));
    }

    fn run_server(&mut self, at: usize) {
        let (now, has_quorum) = (self.now, self.has_quorum());
        let server = &mut self.servers[at];
        let is_connected = has_quorum && server.state == ServerState::Healthy;
        if is_connected && server.session.is_none_or(|it| !self.sessions.contains_key(&it)) {
            server.session = Some(self.rng.next_u64());
            server.next_ping = now;
        }
        if let Some(session) = server.session
            && is_connected
            && server.next_ping <= now
        {
            self.sessions.insert(session, now);
            server.next_ping = now + GRACE / 3;
        }
        if matches!(server.state, ServerState::Healthy | ServerState::CutOff) {
            for agent in server.presence.take_expired(now, is_connected) {
                self.znodes.remove(&(agent, server.session.unwrap_or(0)));
            }
        }
        if server.recovers_at <= now {
            server.state = ServerState::Healthy;
        }
    }

    fn run_client(&mut self, at: usize) {
        let (now, has_quorum) = (self.now, self.has_quorum());
        let client = &mut self.clients[at];
        if client.stopped_at.is_some() || now < client.next_attempt {
            return;
        }
        if client.untried.is_empty() {
            let mut is_alive = Vec::new();
            for server in &self.servers {
                is_alive.push(server.state == ServerState::Healthy || !self.rng.one_in(4));
            }
            client.untried = client.rotation.order(&is_alive).into();
        }
        let position = client.untried.pop_front().expect("there is a server");
        let server = &mut self.servers[position];
        let session = server.session.filter(|session| self.sessions.contains_key(session));
        let wait = match (server.state, session) {
            (ServerState::Healthy, Some(session)) if has_quorum => {
                server.presence.record_heartbeat(now, &client.name, GRACE);
                self.znodes.insert((client.name.clone(), session));
                client.rotation.prefer(position);
                client.untried.clear();
                self.failovers += u64::from(client.server.is_some_and(|old| old != position));
                client.server = Some(position);
                heartbeat_interval(GRACE)
            }
            (ServerState::Crashed, _) => Duration::ZERO,
            // A server that has not noticed its isolation yet does not respond either.
            (ServerState::Healthy | ServerState::CutOff | ServerState::Paused, _) => {
                heartbeat_interval(GRACE)
            }
        };
        client.next_attempt = now + wait;
    }

    fn check_presence(&self) -> Result<(), Violation> {
        for Client { name, server, stopped_at, .. } in &self.clients {
            let is_present = self.znodes.iter().any(|(agent, _)| agent == name);
            let seconds = self.now.since(Time::ZERO).as_secs_f64();
            if stopped_at.is_none() && server.is_some() && !is_present {
                let what = format!("{name} runs, but has no presence znode at {seconds} s");
                return Err(Violation::new("forward.early", what));
            }
            let gone_for = stopped_at.map(|at| self.now.since(at.max(self.quorum_since)));
            if is_present && gone_for.is_some_and(|time| time > GONE_MAX) {
                let what = format!("{name} has stopped, but has a presence znode at {seconds} s");
                return Err(Violation::new("forward.late", what));
            }
        }
        Ok(())
    }
}

impl Server {
    fn new() -> Server {
        Server {
            state: ServerState::Healthy,
            recovers_at: Time::ZERO,
            session: None,
            next_ping: Time::ZERO,
            presence: ForwardedPresence::default(),
        }
    }
}

impl Client {
    fn new(number: usize) -> Client {
        Client {
            name: format!("c{number}"),
            rotation: ServerRotation::new(number),
            untried: VecDeque::new(),
            next_attempt: Time::ZERO,
            server: None,
            stopped_at: None,
        }
    }
}

const CLIENT_COUNT: usize = 5;
const TICK: Duration = Duration::from_millis(250);
const RUN_LENGTH: Duration = Duration::from_secs(900);
const GRACE: Duration = Duration::from_secs(20);
/// The agent's server may fail just before the grace period ends. It may then return just before its
/// session times out, and begin the period again.
const GONE_MAX: Duration = Duration::from_secs(3 * GRACE.as_secs() + 1);
