//! An agent as a single state machine with three layers. From the bottom up, they are gossip, the
//! registry and the health checks.
//!
//! The outputs of each layer are inputs to its neighbours. The remaining outputs are commands for
//! the host.

use crate::access::LocalAclState;
use crate::checks::LocalChecks;
use crate::saved_state::SavedAgentState;
use crate::startup::{ExpectedPeers, StartupStage};
use base::{Machine, Rng, Time, WallTime};
use bytes::Bytes;
use consul::{AgentInfo, ResponseBodyCache};
use health::{RunId, ValidDefinition};
use registry::model::AgentApi;
use registry::{MembershipState, Registry, WatchTopic};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use swim::{CallId, MemberEvent, OutgoingRequest, Swim};

/// An agent without its sockets, files and clocks.
#[derive(Clone, Debug)]
pub struct AgentCore {
    pub(crate) swim: Swim,
    pub(crate) registry: Registry,
    pub(crate) local_checks: LocalChecks,
    pub(crate) access: LocalAclState,
    pub(crate) startup: StartupStage,
    pub(crate) expected_peers: ExpectedPeers,
    /// Whether [`AgentCore::configure`] has been called.
    pub(crate) is_configured: bool,
    pub(crate) agent_info: AgentInfo,
    pub(crate) cache: ResponseBodyCache,
    /// When the member list in `agent_info` was last refreshed. A membership change resets this to
    /// `None`.
    pub(crate) members_refreshed_at: Option<Time>,
    /// When the round-trip times are next published as coordinates.
    coordinates_due: Time,
    /// The wall-clock time at [`Time::ZERO`].
    origin: WallTime,
}

/// The settings of an agent that only a restart can change.
#[derive(Clone, Debug)]
pub struct StartupSettings {
    /// The gossip settings.
    pub swim: swim::Config,
    /// The registry's settings, which include the agent's name and generation.
    pub registry: registry::Config,
    /// The gossip address at which other agents reach this agent.
    pub address: SocketAddr,
    /// The tags that this agent advertises along with its address.
    pub tags: BTreeMap<String, String>,
    /// The agent's datacenter.
    pub datacenter: String,
    /// The host's node ID.
    pub id: String,
    /// The agents from which this one gets the catalog.
    pub expected_peers: ExpectedPeers,
}

/// Commands for the host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Output {
    /// Sends a datagram.
    Datagram {
        /// The destination address.
        to: SocketAddr,
        /// The complete payload.
        bytes: Bytes,
    },
    /// Connects, sends a request, and reports the result with [`swim::Input::Answered`].
    Ask(OutgoingRequest),
    /// Responds to a request and closes its connection.
    Answer(CallId, Bytes),
    /// The membership has changed.
    Event(MemberEvent),
    /// The results of clients' queries about these topics may have changed.
    Changed(Vec<WatchTopic>),
    /// Runs a check, and reports the result with [`AgentCore::finish_check_run`].
    Run(RunId, ValidDefinition),
    /// Aborts a run.
    Cancel(RunId),
    /// The instance with this id was deregistered, because it was critical for too long.
    Deregistered(String),
    /// [`AgentCore::own_state_to_save`] has something to write.
    Save,
    /// This agent has left, or has lost a name conflict: see [`Swim::refused_by`].
    Gone,
}

/// The outputs of all layers while one input is handled. [`AgentCore::drain_layer_outputs`]
/// performs them.
pub(crate) struct PendingOutputs<'a> {
    pub(crate) now: Time,
    pub(crate) gossip: Vec<swim::Output>,
    pub(crate) commands: Vec<registry::Output>,
    pub(crate) out: &'a mut Vec<Output>,
    /// Whether a host or its membership state has changed.
    has_node_change: bool,
}

impl PendingOutputs<'_> {
    pub(crate) fn new(now: Time, out: &mut Vec<Output>) -> PendingOutputs<'_> {
        PendingOutputs {
            now,
            gossip: Vec::new(),
            commands: Vec::new(),
            out,
            has_node_change: false,
        }
    }
}

impl AgentCore {
    /// Creates an agent that has not joined any other yet. Its clock starts at [`Time::ZERO`].
    #[must_use]
    pub fn new(
        settings: StartupSettings,
        mut saved: SavedAgentState,
        wall: WallTime,
        mut rng: Rng,
    ) -> AgentCore {
        let StartupSettings { swim, registry, address, tags, datacenter, id, expected_peers } =
            settings;
        let former_name = saved.move_to_name(&registry.name);
        let SavedAgentState { state, has_catalog, checks, local: unreplicated_state, .. } = saved;
        let is_recent = state.as_ref().is_some_and(|it| it.age(wall) < registry.dead_max);
        let has_catalog = (has_catalog && is_recent) || expected_peers.is_empty();
        let (name, now) = (registry.name.clone(), Time::ZERO);
        let me = swim::MemberDescriptor {
            name: name.as_str().into(),
            address,
            generation: registry.generation,
            incarnation: 0,
            meta: minicbor::to_vec(&tags).expect("memory never fails").into(),
        };
        let mut registry = match state {
            Some(state) => Registry::from_snapshot(registry, now, rng.fork(), state, wall),
            None => Registry::new(registry, now, rng.fork()),
        };
        registry.set_has_catalog(has_catalog);
        let local_checks = LocalChecks::new(&registry, checks, unreplicated_state, rng.fork());
        let (port, address) = (address.port(), address.ip().to_string());
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let agent_info =
            AgentInfo { datacenter, name, id, address, port, version, ..AgentInfo::default() };
        let (swim, cache) = (Swim::new(swim, me, rng, now), ResponseBodyCache::default());
        let acl_state = LocalAclState::new(tags);
        let mut core = AgentCore {
            swim,
            registry,
            local_checks,
            access: acl_state,
            startup: if has_catalog { StartupStage::HasCatalog } else { StartupStage::Joining },
            expected_peers,
            is_configured: false,
            agent_info,
            cache,
            members_refreshed_at: None,
            coordinates_due: now,
            origin: wall,
        };
        core.restore_dead_hosts(now);
        if let Some(former_name) = former_name {
            core.prune_former_name(now, &former_name);
        }
        core.publish_coordinates(now, &mut Vec::new());
        core
    }

    /// Tells the agent the wall-clock time, which may have been adjusted since the start.
    pub fn set_wall_time(&mut self, now: Time, wall: WallTime) {
        self.origin = WallTime(wall.0 - now.as_millis().cast_signed());
        self.advance_acl_clock(now);
    }

    pub(crate) fn wall_time(&self, now: Time) -> WallTime {
        WallTime(self.origin.0 + now.as_millis().cast_signed())
    }

    /// What the API knows about this agent, including the tokens.
    #[must_use]
    pub fn agent_info(&self) -> &AgentInfo {
        &self.agent_info
    }

    /// Sets what this agent announces about its HTTP API. Call it before [`AgentCore::configure`].
    pub fn set_api(&mut self, api: Option<AgentApi>) {
        self.agent_info.api = api;
    }

    /// The gossip layer, which tracks the membership.
    #[must_use]
    pub fn swim(&self) -> &Swim {
        &self.swim
    }

    /// Stops contacting an address that was given to join the cluster.
    pub fn forget_seed(&mut self, address: SocketAddr) {
        self.swim.forget_seed(address);
    }

    /// The registry, for reads that change nothing.
    #[must_use]
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Runs a closure that reads or modifies the registry. Changes are gossiped at once.
    pub fn with_registry<T>(
        &mut self,
        now: Time,
        out: &mut Vec<Output>,
        act: impl FnOnce(&mut Registry, &mut Vec<registry::Output>) -> T,
    ) -> T {
        let mut pending = PendingOutputs::new(now, out);
        let result = act(&mut self.registry, &mut pending.commands);
        self.drain_layer_outputs(pending);
        result
    }

    /// The round-trip time to each member for which it has been measured.
    pub(crate) fn round_trips(&self) -> BTreeMap<String, Duration> {
        let measured = self.swim.members().filter_map(|view| {
            let is_me = view.record.name == self.swim.me().name;
            let time = if is_me { Duration::ZERO } else { view.round_trip? };
            Some((view.record.name.to_string(), time))
        });
        measured.collect()
    }

    /// Gives the current round-trip times a new index, if they have changed.
    fn publish_coordinates(&mut self, now: Time, out: &mut Vec<Output>) {
        self.coordinates_due = now + COORDINATES_INTERVAL;
        let coordinates = self.round_trips();
        if coordinates != self.agent_info.coordinates {
            self.agent_info.coordinates = coordinates;
            self.agent_info.coordinates_index = self.registry.next_index();
            out.push(Output::Changed(vec![WatchTopic::Coordinates]));
        }
    }

    /// Passes outputs between the layers until only commands for the host remain.
    pub(crate) fn drain_layer_outputs(&mut self, mut pending: PendingOutputs<'_>) {
        self.update_alias_checks(&mut pending);
        while !pending.gossip.is_empty() || !pending.commands.is_empty() {
            for output in std::mem::take(&mut pending.gossip) {
                if let swim::Output::Event(event) = &output {
                    self.members_refreshed_at = None;
                    self.learn_policy_from_tags(event_member(event), &mut pending);
                }
                if let swim::Output::Event(MemberEvent::Failed(name)) = &output {
                    self.weigh_failure(name);
                }
                if let Some(mut fact) = route_gossip_output(output, pending.out) {
                    self.receive_policy_epoch(&mut fact, &mut pending);
                    self.registry.handle(pending.now, fact, &mut pending.commands);
                }
            }
            for command in std::mem::take(&mut pending.commands) {
                self.perform_registry_output(command, &mut pending);
            }
            self.update_alias_checks(&mut pending);
            self.advance_startup(&mut pending);
        }
        if pending.has_node_change {
            self.record_dead_hosts(pending.out);
        }
    }

    /// Performs a command of the registry.
    fn perform_registry_output(
        &mut self,
        command: registry::Output,
        pending: &mut PendingOutputs<'_>,
    ) {
        let input = match command {
            registry::Output::Spread { subject, bytes } => {
                swim::Input::Spread { subject, bytes: self.append_policy_epoch(bytes) }
            }
            registry::Output::AdvertiseHash(hash) => swim::Input::Knows(hash),
            registry::Output::Answer { call, bytes } => {
                swim::Input::Answer(call, self.append_policy_epoch(bytes))
            }
            registry::Output::Changed(topics) => {
                self.local_checks.record_changed_topics(&topics);
                pending.has_node_change |= topics.contains(&WatchTopic::Nodes);
                return pending.out.push(Output::Changed(topics));
            }
            registry::Output::Ask { call, to, bytes } => match self.swim.member(&to) {
                Some(member) => {
                    let (to, bytes) = (member.record.address, self.append_policy_epoch(bytes));
                    swim::Input::Ask(OutgoingRequest { id: call, to, bytes, within: ANSWER_MAX })
                }
                // The registry wants to contact a member whose hash it has seen, but gossip has
                // since removed that member.
                None => {
                    let answer = Err(swim::RequestFailure::Unreachable);
                    return pending.gossip.push(swim::Output::Answered { call, answer });
                }
            },
        };
        self.swim.handle(pending.now, input, &mut pending.gossip);
    }
}

/// Converts a gossip output into an input for the registry, or appends it to the host's commands.
fn route_gossip_output(output: swim::Output, out: &mut Vec<Output>) -> Option<registry::Input> {
    match output {
        swim::Output::Datagram { to, bytes } => out.push(Output::Datagram { to, bytes }),
        swim::Output::Ask(request) => out.push(Output::Ask(request)),
        swim::Output::Answer(call, bytes) => out.push(Output::Answer(call, bytes)),
        swim::Output::Gone => out.push(Output::Gone),
        swim::Output::Heard(bytes) => return Some(registry::Input::RumourReceived(bytes)),
        swim::Output::Knows { name, hash } => {
            return Some(registry::Input::PeerHash { name: name.to_string(), hash });
        }
        swim::Output::Asked { call, bytes } => {
            return Some(registry::Input::Asked { call, bytes });
        }
        swim::Output::Answered { call, answer } => {
            return Some(registry::Input::Answered { call, answer: answer.ok() });
        }
        swim::Output::Event(event) => {
            let presence = membership_input(&event);
            out.push(Output::Event(event));
            return presence;
        }
    }
    None
}

/// The member that an event is about.
fn event_member(event: &MemberEvent) -> &str {
    let (MemberEvent::Joined(name)
    | MemberEvent::Updated(name)
    | MemberEvent::Suspected { name, .. }
    | MemberEvent::Refuted(name)
    | MemberEvent::Failed(name)
    | MemberEvent::Left(name)
    | MemberEvent::Conflict { name, .. }) = event;
    name
}

fn membership_input(event: &MemberEvent) -> Option<registry::Input> {
    let (name, state) = match event {
        MemberEvent::Joined(name) | MemberEvent::Refuted(name) => (name, MembershipState::Alive),
        MemberEvent::Suspected { name, by, .. } => {
            (name, MembershipState::Suspect { by: by.to_string() })
        }
        MemberEvent::Failed(name) => (name, MembershipState::Failed),
        MemberEvent::Left(name) => (name, MembershipState::Left),
        MemberEvent::Updated(_) | MemberEvent::Conflict { .. } => return None,
    };
    Some(registry::Input::Member { name: name.to_string(), presence: state })
}

impl Machine for AgentCore {
    type Input = swim::Input;
    type Output = Output;

    fn handle(&mut self, now: Time, input: swim::Input, out: &mut Vec<Output>) {
        let mut pending = PendingOutputs::new(now, out);
        self.advance_acl_clock(now);
        let is_due = |deadline: Option<Time>| deadline.is_some_and(|deadline| deadline <= now);
        let is_exchange = matches!(input, swim::Input::Asked { .. } | swim::Input::Answered { .. });
        if input != swim::Input::TimerExpired || is_due(self.swim.deadline()) {
            self.swim.handle(now, input, &mut pending.gossip);
        }
        if is_due(self.registry.deadline()) {
            self.registry.handle(now, registry::Input::TimerExpired, &mut pending.commands);
        }
        if is_due(self.local_checks.deadline()) {
            self.feed_checks(health::Input::TimerExpired, &mut pending);
        }
        // This needs no timer of its own, because gossip has one in every protocol period.
        if self.coordinates_due <= now {
            self.publish_coordinates(now, pending.out);
        }
        self.check_policy_sources(&mut pending);
        self.advance_startup(&mut pending);
        self.confirm_failures_on_ack(&mut pending);
        self.drain_layer_outputs(pending);
        // Anti-entropy brings both the records of a dead host and its membership state.
        if is_exchange {
            self.report_earlier_failures(now, out);
        }
    }

    fn deadline(&self) -> Option<Time> {
        let all = [self.swim.deadline(), self.registry.deadline(), self.local_checks.deadline()];
        all.into_iter().flatten().min()
    }
}

/// The tags that a member advertises.
#[must_use]
pub fn member_tags(view: &swim::MemberView) -> BTreeMap<String, String> {
    minicbor::decode(&view.record.meta).unwrap_or_default()
}

/// How long the registry waits for a response, which may be large and may cross a slow link.
const ANSWER_MAX: Duration = Duration::from_secs(10);
/// How often coordinates change at most. Every ping changes a round-trip time, which would wake
/// the blocking queries on them several times a second.
const COORDINATES_INTERVAL: Duration = Duration::from_secs(10);
