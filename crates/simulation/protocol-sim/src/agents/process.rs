//! The process of an agent. It performs the agent's commands, except those that concern gossip.

use super::blocking_queries::BlockingQueries;
use crate::gossip::GossipCluster;
use crate::gossip::host::{GossipProgram, address};
use agent_core::{
    AgentCore, ExpectedPeers, FileRegistration, Output, ReloadableConfig, SavedAgentState,
    SavedStateVersions, SessionExpiryTracker, StartupSettings,
};
use base::{Machine, Time, WallTime};
use consul::acl::TokenStore;
use consul::{ApiRequest, ApiResponse, ResponseOrWait};
use health::{CheckResult, RunId};
use registry::model::Status;
use registry::{Note, NoteSubject, Registry, RegistrySnapshot, SubjectNotes};
use std::collections::BTreeMap;
use std::sync::Arc;
use swim::{Input, Swim};
use trace::view::{Fields, comma_separated};

/// A running agent.
#[derive(Debug)]
pub struct AgentProcess {
    pub(super) core: AgentCore,
    pub(super) keeper: SessionExpiryTracker,
    pub(super) queries: BlockingQueries,
    /// The time on the host's clock when the agent started. The agent's own clock counts from here.
    started_at: Time,
    /// Gossip commands that wait to be sent. They result from calls other than gossip inputs.
    pending_gossip: Vec<swim::Output>,
    /// The checks that are running.
    running_checks: Vec<RunId>,
    /// What the files contain now.
    disk: AgentFiles,
    saved_versions: SavedStateVersions,
}

/// The files of an agent.
#[derive(Clone, Debug, Default)]
pub struct AgentFiles {
    local_state: SavedAgentState,
    /// The whole registry, which is saved less often.
    registry_state: Option<RegistrySnapshot>,
    /// The access control in the agent's configuration.
    pub(super) acl: Arc<TokenStore>,
    /// Whether the agent's configuration turns on the mass-failure guard.
    pub(super) has_guard: bool,
}

impl AgentFiles {
    /// An empty data directory, and a configuration with this access control.
    pub(super) fn with_acl(store: Arc<TokenStore>) -> AgentFiles {
        AgentFiles { acl: store, ..AgentFiles::default() }
    }
}

impl GossipProgram for AgentProcess {
    type PersistentState = AgentFiles;

    fn swim(&self) -> &Swim {
        self.core.swim()
    }

    fn save_on_exit(self, stored: &mut AgentFiles) {
        *stored = self.disk;
    }

    fn start(cluster: &mut GossipCluster<AgentProcess>, at: usize) {
        cluster.trace.record(cluster.now, || sim_kit::Event::Started { member: at });
        let (wall, host) = (cluster.now.as_millis(), &mut cluster.hosts[at]);
        let (name, files) = (&host.name, host.stored.clone());
        let mut saved = files.local_state.clone();
        if let Some(mut all) = files.registry_state.clone() {
            saved.state.inspect(|own| all.merge_newer_records(name, own));
            saved.state = Some(all);
            saved.has_catalog = true;
        }
        let settings = StartupSettings {
            swim: cluster.config.clone(),
            registry: registry::Config::new(name, wall + u64::from(host.start_count)),
            address: address(at),
            tags: BTreeMap::new(),
            datacenter: cluster.config.cluster.to_string(),
            id: String::new(),
            expected_peers: ExpectedPeers { unresolved: SEEDS.len(), founders: None },
        };
        let core =
            AgentCore::new(settings, saved, WallTime(wall.cast_signed()), cluster.rng.fork());
        let (keeper, started_at) =
            (SessionExpiryTracker::new(name.clone()), host.clock.local_time(cluster.now));
        let (pending_gossip, running_checks, saved_versions) =
            (Vec::new(), Vec::new(), SavedStateVersions::default());
        host.start_process(AgentProcess {
            core,
            keeper,
            queries: BlockingQueries::default(),
            started_at,
            pending_gossip,
            running_checks,
            disk: files,
            saved_versions,
        });
        with_agent(cluster, at, |agent, now, out| {
            agent.apply_config(now, Arc::clone(&agent.disk.acl), out)
        });
        cluster.feed_input(at, Input::Join(SEEDS.map(address).into()));
        with_agent(cluster, at, |agent, now, out| agent.core.set_unresolved_seeds(now, 0, out));
    }

    fn perform_client_request(cluster: &mut GossipCluster<AgentProcess>, host: usize) {
        send_http_request(cluster, host, "PUT", "/v1/agent/check/pass/alive", "");
    }

    fn trace_fields(&self, cluster: &GossipCluster<AgentProcess>) -> Fields {
        // A query fills the registry's caches, and observing must not change a run.
        let mut registry = self.core.registry().clone();
        let service = registry.service(TRACED_SERVICE);
        let healthy = service.offered_instances().filter(|it| it.passes_own_checks());
        let mut instances: Vec<_> = healthy.map(|it| &it.id).collect();
        instances.sort();
        let mut fields = vec![("instances", comma_separated(instances))];
        let SubjectNotes { notes, context, .. } =
            registry.notes(&NoteSubject::Service(TRACED_SERVICE.to_owned()));
        if notes.is_empty() {
            return fields;
        }
        let mut texts: Vec<_> = notes.into_iter().map(|note| note.text).collect();
        texts.sort();
        let count_of = |(writer, count)| {
            let is_writer = |agent: &AgentProcess| agent.core.registry().writer_id() == writer;
            let host = cluster.hosts.iter().find(|host| host.swim.as_ref().is_some_and(is_writer));
            host.map_or(format!("ended run: {count}"), |it| format!("agent {}: {count}", it.name))
        };
        let mut vector: Vec<_> = context.vector.iter().map(count_of).collect();
        vector.sort();
        fields.push(("overrides", comma_separated(texts)));
        fields.push(("version vector", comma_separated(vector)));
        fields
    }
}

impl Machine for AgentProcess {
    type Input = Input;
    type Output = swim::Output;

    fn handle(&mut self, now: Time, input: Input, out: &mut Vec<swim::Output>) {
        let mut outputs = Vec::new();
        self.core.handle(Time::ZERO + now.since(self.started_at), input, &mut outputs);
        self.perform_outputs(outputs);
        out.append(&mut self.pending_gossip);
    }

    fn deadline(&self) -> Option<Time> {
        self.core.deadline().map(|deadline| self.started_at + deadline.since(Time::ZERO))
    }
}

impl AgentProcess {
    /// Applies the configuration files, which have this access control.
    pub(super) fn apply_config(
        &mut self,
        now: Time,
        store: Arc<TokenStore>,
        out: &mut Vec<Output>,
    ) {
        let web = FileRegistration {
            origin: String::new(),
            is_service: true,
            body: WEB_SERVICE_JSON.to_owned(),
        };
        self.disk.acl = Arc::clone(&store);
        let mut files =
            ReloadableConfig { definitions: vec![web], acl: store, ..ReloadableConfig::default() };
        files.health.has_guard = self.disk.has_guard;
        self.core.configure(now, &files, out).expect("the definition is valid");
        self.save_local_state(now);
    }

    fn perform_outputs(&mut self, outputs: Vec<Output>) {
        for output in outputs {
            match output {
                Output::Datagram { to, bytes } => {
                    self.pending_gossip.push(swim::Output::Datagram { to, bytes })
                }
                Output::Ask(call) => self.pending_gossip.push(swim::Output::Ask(call)),
                Output::Answer(call, bytes) => {
                    self.pending_gossip.push(swim::Output::Answer(call, bytes))
                }
                Output::Event(event) => self.pending_gossip.push(swim::Output::Event(event)),
                Output::Gone => self.pending_gossip.push(swim::Output::Gone),
                Output::Run(run, _) => self.running_checks.push(run),
                Output::Cancel(run) => self.running_checks.retain(|other| *other != run),
                Output::Changed(topics) => self.queries.wake(topics),
                Output::Deregistered(_) | Output::Save => {}
            }
        }
    }

    /// Ends the running checks, and saves what the real host saves in the background.
    pub(super) fn tick(
        &mut self,
        now: Time,
        status: Status,
        saves_all: bool,
        out: &mut Vec<Output>,
    ) {
        for run in std::mem::take(&mut self.running_checks) {
            self.core.finish_check_run(
                now,
                run,
                CheckResult { status, output: String::new() },
                out,
            );
        }
        self.save_local_state(now);
        if saves_all && self.core.registry().has_catalog() {
            let wall =
                self.disk.local_state.state.as_ref().map_or(WallTime(0), |snapshot| snapshot.at);
            self.disk.registry_state =
                Some(self.query_registry(now, |registry| registry.snapshot(wall)));
        }
    }

    fn save_local_state(&mut self, now: Time) {
        if std::mem::replace(&mut self.saved_versions, self.core.saved_state_versions())
            != self.saved_versions
        {
            self.disk.local_state = self.core.own_state_to_save(now);
        }
    }

    /// Queries the registry.
    pub(super) fn query_registry<T>(
        &mut self,
        now: Time,
        query: impl FnOnce(&mut Registry) -> T,
    ) -> T {
        self.core.with_registry(now, &mut Vec::new(), |registry, _| query(registry))
    }

    /// The requests to the ensemble that the agent's session keeper must send now.
    pub(super) fn due_session_requests(
        &mut self,
        now: Time,
    ) -> Vec<agent_core::SessionExpiryRequest> {
        self.core.with_registry(now, &mut Vec::new(), |registry, _| {
            self.keeper.due_requests(now, registry)
        })
    }
}

/// Runs a closure on an agent, passing the time on the agent's clock. Returns `None` if the agent
/// is down or paused.
pub(super) fn with_agent<T>(
    cluster: &mut GossipCluster<AgentProcess>,
    at: usize,
    act: impl FnOnce(&mut AgentProcess, Time, &mut Vec<Output>) -> T,
) -> Option<T> {
    let host = Some(&mut cluster.hosts[at]).filter(|host| host.is_running())?;
    let (local, agent, mut out) =
        (host.clock.local_time(cluster.now), host.swim.as_mut()?, Vec::new());
    let result = act(agent, Time::ZERO + local.since(agent.started_at), &mut out);
    agent.perform_outputs(out);
    // This sends the pending commands, and schedules the next wake-up.
    cluster.feed_input(at, Input::TimerExpired);
    Some(result)
}

/// Sends an HTTP request to an agent. As on a real host, changed records are saved before the
/// response, and the renewal of a TTL is saved later. `None` if the agent is down or paused.
pub fn send_http_request(
    cluster: &mut GossipCluster<AgentProcess>,
    at: usize,
    method: &str,
    target: &str,
    body: &str,
) -> Option<ApiResponse> {
    let request = ApiRequest::new(method, target, body.as_bytes()).expect("the target is valid");
    send_parsed_request(cluster, at, &request)
}

pub(super) fn send_parsed_request(
    cluster: &mut GossipCluster<AgentProcess>,
    at: usize,
    request: &ApiRequest<'_>,
) -> Option<ApiResponse> {
    with_agent(cluster, at, |agent, now, out| {
        let wait = agent.core.handle_api_request(now, request, &mut Vec::new(), out);
        if agent.saved_versions
            != (SavedStateVersions {
                local: agent.saved_versions.local,
                ..agent.core.saved_state_versions()
            })
        {
            agent.save_local_state(now);
        }
        match wait {
            ResponseOrWait::Now(response) => response,
            ResponseOrWait::Wait { .. } => unreachable!("no request has an index"),
        }
    })
}

/// Writes a note about the service [`TRACED_SERVICE`] at an agent. The new note replaces all notes
/// that this agent has seen for the service. Returns `None` if the agent is down or paused, or
/// refuses the note.
pub fn write_service_note(
    cluster: &mut GossipCluster<AgentProcess>,
    at: usize,
    note: Note,
) -> Option<()> {
    let subject = NoteSubject::Service(TRACED_SERVICE.to_owned());
    with_agent(cluster, at, |agent, now, out| {
        agent.core.with_registry(now, out, |registry, out| {
            let (seen, mut session) = (registry.notes(&subject).context, Default::default());
            registry.write_service_note(now, &subject, note, &seen, &mut session, out).ok()
        })
    })?
}

/// The service whose notes are shown to an observer of the trace.
pub const TRACED_SERVICE: &str = "shop";
/// The hosts that every agent joins.
const SEEDS: [usize; 2] = [0, 1];
/// The service in every agent's configuration file.
const WEB_SERVICE_JSON: &str = r#"{"Name":"web","Check":{"CheckID":"alive","TTL":"15s"}}"#;
