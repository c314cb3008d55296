//! Shows and changes services and hosts through an agent's HTTP API.

pub(crate) mod agent_json;
mod keys;

pub(crate) use keys::{end_session, list_keys, list_sessions, read_key, set_key};

use crate::access::Caller;
use crate::api::access::{EmptyPayload, FailureKind};
use crate::api::registry::{
    AgentSelector, AvailabilityReason, Check, CheckStatus, Host, HostDetail, HostedInstance, Hosts,
    Instance, NameAtAgent, OperatorOverrides, ServiceDetail, Services, SetMaintenance, SetOverride,
};
use crate::failure::{Result, invalid_request};
use crate::lock;
use crate::upstream::UpstreamClient;
use agent_json::{array_items, is_maintenance, parse_checks, string_or_empty, worst_status};
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use web::percent_encode;

/// The host name of each agent, and when the console last asked the agent for that name.
#[derive(Default)]
pub(crate) struct AgentHostNameCache(Mutex<BTreeMap<usize, (Instant, Option<String>)>>);

fn agent_client<'a>(caller: &'a Caller<'_>, index: usize) -> Result<UpstreamClient<'a>> {
    let upstream = caller.console.options.agents.get(index);
    let upstream = upstream.ok_or_else(|| invalid_request("the console has no such agent"))?;
    Ok(UpstreamClient { upstream: &**upstream, token: caller.credentials.agent_token.as_deref() })
}

pub(crate) async fn list_services(caller: &Caller<'_>, at: AgentSelector) -> Result<Services> {
    let all: Value = agent_client(caller, at.agent)?.get("/v1/quorate/services").await?;
    Ok(Services { services: array_items(&all).map(agent_json::parse_service_summary).collect() })
}

pub(crate) async fn service_detail(
    caller: &Caller<'_>,
    wanted: NameAtAgent,
) -> Result<ServiceDetail> {
    let (client, name) = (agent_client(caller, wanted.agent)?, percent_encode(&wanted.name));
    let entries: Value = client.get(&format!("/v1/health/service/{name}")).await?;
    let why: Value = client.get(&format!("/v1/quorate/why/{name}")).await?;
    let why: BTreeMap<_, _> = array_items(&why)
        .map(|it| ((string_or_empty(&it["Node"]), string_or_empty(&it["Id"])), it))
        .collect();
    let (own_agents, mut instances) = (agent_index_by_host(caller).await, Vec::new());
    for entry in array_items(&entries) {
        let (host, id) =
            (string_or_empty(&entry["Node"]["Node"]), string_or_empty(&entry["Service"]["ID"]));
        let Some(why) = why.get(&(host.clone(), id.clone())) else { continue };
        let overrides = match why["Notes"].as_u64() {
            Some(0) => OperatorOverrides::default(),
            Some(_) | None => {
                agent_json::parse_overrides(&client.get(&instance_notes_url(&host, &id)).await?)
            }
        };
        let reason = |it: &Value| AvailabilityReason {
            who: string_or_empty(&it["Who"]),
            says: string_or_empty(&it["Says"]),
            for_seconds: it["ForSeconds"].as_u64(),
        };
        let checks = parse_checks(&entry["Checks"]);
        // An override that disables the instance looks like maintenance, but does not end with it.
        let is_in_maintenance = why["HasNoteCheck"] != true
            && checks.iter().any(|it| is_maintenance(it) && it.instance.is_some());
        instances.push(Instance {
            own_agent: own_agents.get(&host).copied(),
            host,
            id,
            address: string_or_empty(&why["Address"]),
            tags: array_items(&entry["Service"]["Tags"]).map(string_or_empty).collect(),
            meta: agent_json::parse_meta(&entry["Service"]["Meta"]),
            status: worst_status(&checks),
            is_offered: why["Offered"] == true,
            standing: string_or_empty(&why["Standing"]),
            reasons: array_items(&why["Reasons"]).map(reason).collect(),
            is_in_maintenance,
            checks,
            weights: agent_json::parse_weights(&entry["Service"]["Weights"]),
            overrides,
        });
    }
    let overrides =
        agent_json::parse_overrides(&client.get(&service_notes_url(&wanted.name)).await?);
    Ok(ServiceDetail { overrides, instances })
}

pub(crate) async fn list_hosts(caller: &Caller<'_>, at: AgentSelector) -> Result<Hosts> {
    let client = agent_client(caller, at.agent)?;
    let nodes: Value = client.get("/v1/catalog/nodes").await?;
    let mut failing: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for state in ["warning", "critical"] {
        for check in array_items(&client.get(&format!("/v1/health/state/{state}")).await?) {
            failing
                .entry(string_or_empty(&check["Node"]))
                .or_default()
                .push(agent_json::parse_check(check));
        }
    }
    let (states, own_agents) = (gossip_states(client).await?, agent_index_by_host(caller).await);
    let host = |node: &Value| {
        let checks = failing.get(&string_or_empty(&node["Node"])).map_or(&[][..], Vec::as_slice);
        summarize_host(node, checks, &states, &own_agents)
    };
    let mut hosts: Vec<Host> = array_items(&nodes).map(host).collect();
    hosts.sort_by(|a, b| a.name.cmp(&b.name));
    let own = own_agents.into_iter().find(|(_, index)| *index == at.agent);
    Ok(Hosts { own: own.map_or_default(|(name, _)| name), hosts })
}

pub(crate) async fn host_detail(caller: &Caller<'_>, wanted: NameAtAgent) -> Result<HostDetail> {
    let (client, name) = (agent_client(caller, wanted.agent)?, percent_encode(&wanted.name));
    let node: Value = client.get(&format!("/v1/catalog/node/{name}")).await?;
    if node.is_null() {
        return Err(FailureKind::NotFound.with_message(format!("there is no node {}", wanted.name)));
    }
    let checks = parse_checks(&client.get(&format!("/v1/health/node/{name}")).await?);
    let instance = |it: &Value| HostedInstance {
        service: string_or_empty(&it["Service"]),
        id: string_or_empty(&it["ID"]),
        port: agent_json::number_or_default(&it["Port"]),
    };
    let services = node["Services"].as_object().into_iter().flat_map(|all| all.values());
    let host = summarize_host(
        &node["Node"],
        &checks,
        &gossip_states(client).await?,
        &agent_index_by_host(caller).await,
    );
    let meta = agent_json::parse_meta(&node["Node"]["Meta"]);
    Ok(HostDetail { host, meta, instances: services.map(instance).collect(), checks })
}

pub(crate) async fn set_maintenance(
    caller: &Caller<'_>,
    wanted: SetMaintenance,
) -> Result<EmptyPayload> {
    let path = match &wanted.instance {
        Some(id) => format!("service/maintenance/{}", percent_encode(id)),
        None => "maintenance".to_owned(),
    };
    let target = format!(
        "/v1/agent/{path}?enable={}&reason={}",
        wanted.is_on,
        percent_encode(&wanted.reason)
    );
    agent_client(caller, wanted.agent)?.send("PUT", &target, String::new()).await?;
    Ok(EmptyPayload {})
}

pub(crate) async fn set_override(caller: &Caller<'_>, wanted: SetOverride) -> Result<EmptyPayload> {
    let target = match &wanted.instance {
        Some((host, id)) => instance_notes_url(host, id),
        None => service_notes_url(&wanted.service),
    };
    let (client, mut context) = (agent_client(caller, wanted.agent)?, wanted.context);
    // The `service` call does not fetch the context of an instance that has no overrides, so fetch
    // it now.
    if context.is_empty() {
        let current = agent_json::parse_overrides(&client.get(&target).await?);
        if !current.all.is_empty() {
            return Err(
                FailureKind::Conflict.with_message("another operator has just set an override")
            );
        }
        context = current.context;
    }
    client
        .send(
            "PUT",
            &target,
            agent_json::override_body(wanted.value.as_ref(), &context).to_string(),
        )
        .await?;
    Ok(EmptyPayload {})
}

fn summarize_host(
    node: &Value,
    checks: &[Check],
    states: &BTreeMap<String, &'static str>,
    own_agents: &BTreeMap<String, usize>,
) -> Host {
    let name = string_or_empty(&node["Node"]);
    Host {
        address: string_or_empty(&node["Address"]),
        state: states.get(&name).copied().unwrap_or("external").to_owned(),
        status: worst_status(checks),
        failing_checks: checks.iter().filter(|it| it.status != CheckStatus::Passing).count(),
        is_in_maintenance: checks.iter().any(|it| is_maintenance(it) && it.instance.is_none()),
        own_agent: own_agents.get(&name).copied(),
        name,
    }
}

/// The gossip state of each host.
async fn gossip_states(client: UpstreamClient<'_>) -> Result<BTreeMap<String, &'static str>> {
    let state = |member: &Value| match member["Status"].as_u64() {
        Some(1) => "alive",
        Some(2) => "leaving",
        Some(3) => "left",
        Some(_) | None => "failed",
    };
    let members = client.get("/v1/agent/members").await?;
    Ok(array_items(&members)
        .map(|member| (string_or_empty(&member["Name"]), state(member)))
        .collect())
}

/// Maps each host to the index of its agent. An agent that is down keeps its last known host name.
/// The console queries such an agent only once per [`NAME_AGE_MAX`], so that few calls have to wait
/// for it.
async fn agent_index_by_host(caller: &Caller<'_>) -> BTreeMap<String, usize> {
    let names = &caller.console.agent_names.0;
    for index in 0..caller.console.options.agents.len() {
        let known = lock(names).get(&index).cloned();
        let Ok(client) = agent_client(caller, index) else { continue };
        if known.as_ref().is_some_and(|(asked, _)| asked.elapsed() < NAME_AGE_MAX) {
            continue;
        }
        let name = match tokio::time::timeout(NAME_TIME_MAX, client.get("/v1/agent/self")).await {
            Ok(Ok::<Value, _>(own)) => Some(string_or_empty(&own["Config"]["NodeName"])),
            // Do not cache a denial, because the next user may have the right token.
            Ok(Err(failure)) if failure.kind == FailureKind::Denied => continue,
            Ok(Err(_)) | Err(_) => known.and_then(|(_, name)| name),
        };
        lock(names).insert(index, (Instant::now(), name));
    }
    lock(names).iter().filter_map(|(index, (_, name))| Some((name.clone()?, *index))).collect()
}

fn service_notes_url(name: &str) -> String {
    format!("/v1/quorate/notes?service={}", percent_encode(name))
}

fn instance_notes_url(host: &str, id: &str) -> String {
    format!("/v1/quorate/notes?node={}&id={}", percent_encode(host), percent_encode(id))
}

const NAME_AGE_MAX: Duration = Duration::from_secs(10);
const NAME_TIME_MAX: Duration = Duration::from_millis(500);
