//! The service registry: whole agents, with clients that call their local agent.

use super::{
    CLIENT, CLIENT_NAMES, CommandError, REQUESTS_HEADING, ROUND_TRIP, SERVER, SettingValues,
    SimulatedSystem, SystemDefinition, define_command, define_setting, faults, gossip,
    simulated_by,
};
use crate::api::SystemSummary;
use crate::command::ResolvedCommand;
use crate::recorder::{self, SharedRecorder};
use crate::recording::{ArgumentType, ClientOutcome, CommandDefinition};
use base::Time;
use protocol_sim::agents::{AgentProcess, TRACED_SERVICE, send_http_request, write_service_note};
use protocol_sim::gossip::GossipCluster;
use protocol_sim::gossip::host::GossipProgram;
use registry::Note;
use registry::model::Weights;
use serde_json::{Value, json};
use sim_kit::Simulation;
use sim_kit::view::MemberView;
use std::collections::BTreeMap;
use trace::view::{RoleCategory, RoleDescription, comma_separated};

pub(super) const REGISTRY: SystemDefinition = SystemDefinition {
    summary: SystemSummary {
        id: "registry",
        title: "Service registry",
        about: "Every agent accepts writes and answers from its own copy, without a quorum.",
        family: "registry",
        is_model: false,
        settings: &[define_setting("size", "Agents", [3, 3, 7])],
        commands: &["3001000 register A 1", "3500000 discover B 3"],
        until: 10_000_000,
    },
    origin: Time::from_millis(1_000),
    ready: super::ensemble::READY_TIME_MICROS,
    round_trip: ROUND_TRIP,
    invariants: &[],
    replicated_fields: &["instances", "overrides", "version vector", "suspect", "dead"],
    start,
};

/// The service discovery commands. The ensemble systems accept them too.
pub(super) const DISCOVERY_COMMANDS: [CommandDefinition; 3] = [
    define_command(
        ("Discovery", "register", "Register"),
        &[CLIENT, SERVER],
        "The client registers itself as an instance of the service “shop”.",
    ),
    define_command(
        ("Discovery", "discover", "Discover"),
        &[CLIENT, SERVER],
        "The client asks for the instances of “shop”.",
    ),
    define_command(
        ("Discovery", "sicken", "Fall sick"),
        &[CLIENT],
        "The client's service stops working, but its process keeps running.",
    ),
];

struct RegistrySystem {
    cluster: GossipCluster<AgentProcess>,
    recorder: SharedRecorder,
    /// The agent at which each client has registered.
    agent_by_client: BTreeMap<usize, usize>,
}

fn start(
    settings: &SettingValues,
    seed: u64,
    recorder: &SharedRecorder,
) -> Result<Box<dyn SimulatedSystem>, String> {
    let mut cluster = gossip::create_hosts(settings["size"], seed);
    *cluster.trace() = recorder::recording_trace(recorder);
    cluster.trace_member_states();
    let size = cluster.hosts.len();
    (0..size).for_each(|host| AgentProcess::start(&mut cluster, host));
    let mut system =
        RegistrySystem { cluster, recorder: recorder.clone(), agent_by_client: BTreeMap::new() };
    (size..size + CLIENT_NAMES.len()).for_each(|client| system.trace_client_state(client, true));
    Ok(Box::new(system))
}

impl RegistrySystem {
    fn client_name(&self, client: usize) -> &'static str {
        CLIENT_NAMES[client - self.cluster.hosts.len()]
    }

    fn trace_client_state(&mut self, client: usize, is_healthy: bool) {
        let role = match is_healthy {
            true => RoleDescription::new(
                RoleCategory::Normal,
                "running",
                "It calls an agent on its own host.",
            ),
            false => RoleDescription::new(
                RoleCategory::Failed,
                "sick",
                "Its process runs, but its health check fails.",
            ),
        };
        let role = role.with(&[(
            "registered at",
            &comma_separated(self.agent_by_client.get(&client).map(|home| home + 1)),
        )]);
        let (now, view) =
            (self.cluster.now, MemberView::new("client", self.client_name(client), Some(role)));
        self.cluster.trace().record_state(now, client, MemberView { is_client: true, ..view });
    }

    /// Calls Consul's API. `None` unless the agent responds with success.
    fn call_consul_api(
        &mut self,
        agent: usize,
        method: &str,
        target: &str,
        body: &str,
    ) -> Option<Value> {
        let answer = send_http_request(&mut self.cluster, agent, method, target, body)
            .filter(|it| it.status == 200)?;
        Some(serde_json::from_slice(&answer.body).unwrap_or_default())
    }

    fn register(&mut self, client: usize, agent: usize) -> Option<String> {
        let id = self.client_name(client);
        let check = json!({"CheckID": id, "TTL": "1h", "Status": "passing"});
        let body = json!({"ID": id, "Name": TRACED_SERVICE, "Check": check}).to_string();
        self.call_consul_api(agent, "PUT", "/v1/agent/service/register", &body)?;
        self.agent_by_client.insert(client, agent);
        self.trace_client_state(client, true);
        Some("ok".to_owned())
    }

    fn discover(&mut self, agent: usize) -> Option<String> {
        let found = self.call_consul_api(
            agent,
            "GET",
            &format!("/v1/health/service/{TRACED_SERVICE}?passing"),
            "",
        )?;
        let mut ids: Vec<_> =
            found.as_array()?.iter().filter_map(|it| it["Service"]["ID"].as_str()).collect();
        ids.sort();
        Some(comma_separated(ids))
    }

    fn set_weight(&mut self, agent: usize, weight: u16) -> Option<String> {
        let weights = Some(Weights { passing: weight, warning: 1 });
        let note = Note { weights, text: format!("weight {weight}"), ..Note::default() };
        write_service_note(&mut self.cluster, agent, note).map(|()| "ok".to_owned())
    }
}

impl SimulatedSystem for RegistrySystem {
    simulated_by!(cluster);

    fn can_write_at(&self, server: usize) -> Option<bool> {
        Some(self.cluster.hosts[server].is_running())
    }

    fn supported_commands(&self) -> Vec<CommandDefinition> {
        const WEIGHT: CommandDefinition = define_command(
            (REQUESTS_HEADING, "weight", "Override weight"),
            &[CLIENT, SERVER, ("Weight", ArgumentType::Number)],
            "Sets the weight of “shop”, in place of the overrides that this agent knows.",
        );
        faults::with_fault_commands(&[&DISCOVERY_COMMANDS[..], &[WEIGHT]].concat(), &["slow"])
    }

    fn execute_custom_command(&mut self, command: &ResolvedCommand) -> Result<bool, CommandError> {
        let (request, result) = match (command.verb, &command.members[..]) {
            ("register", &[client, agent]) => ("register".to_owned(), self.register(client, agent)),
            ("discover", &[_, agent]) => ("discover".to_owned(), self.discover(agent)),
            ("weight", &[_, agent]) => (
                format!("weight {}", command.number),
                self.set_weight(agent, command.number as u16),
            ),
            ("sicken", &[client]) => {
                let home =
                    *self.agent_by_client.get(&client).ok_or("the client has not registered")?;
                let target = format!("/v1/agent/check/fail/{}", self.client_name(client));
                self.call_consul_api(home, "PUT", &target, "")
                    .ok_or("the client's agent is down, or does not know it")?;
                self.trace_client_state(client, false);
                return Ok(true);
            }
            _ => return Ok(false),
        };
        let (now, mut recorder) = (self.cluster.now, self.recorder.borrow_mut());
        let operation = recorder.begin_operation(
            now,
            command.members[0],
            format!("{request} at agent {}", command.members[1] + 1),
        );
        match result {
            Some(result) => {
                recorder.complete_operation(now, operation, ClientOutcome::Succeeded, &result)
            }
            None => {
                recorder.complete_operation(now, operation, ClientOutcome::Failed, "no response")
            }
        }
        Ok(true)
    }
}
