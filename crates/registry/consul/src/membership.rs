//! The membership endpoints: this agent, the known members, joining and leaving.

use crate::acl::{AccessLevel, ResourceKind};
use crate::agent::{own_host_view, own_instances};
use crate::agent_info::{AgentInfo, GossipMember};
use crate::api::{ApiContext, RoutedRequest};
use crate::contract::{ResponseOrWait, SideEffect};
use crate::registration::empty_ok_reply;
use crate::rejection::HttpRejection;
use registry::MembershipState;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;

/// Describes this agent. Clients read the datacenter, the name and the version from the response.
pub(crate) fn describe_self(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    request.rules.require_access(ResourceKind::Agent, AccessLevel::Read, &api.agent_info.name)?;
    let (_, host) = own_host_view(api);
    let meta = host.as_ref().map(|host| &host.node.node.meta);
    let services = own_instances(&host, &api.agent_info.name).count();
    let checks = host.as_ref().map_or(0, |host| {
        let own = host.instances.iter().map(|instance| instance.checks.len());
        own.sum::<usize>() + host.node.checks.len()
    });
    let agent_info = api.agent_info;
    let member = agent_info.members.iter().find(|member| member.name == agent_info.name);
    request.unindexed_reply(&json!({
        "Config": {
            "Datacenter": agent_info.datacenter,
            "PrimaryDatacenter": agent_info.datacenter,
            "NodeName": agent_info.name,
            "NodeID": agent_info.id,
            "Revision": "",
            "Server": member.is_some_and(GossipMember::is_server),
            "Version": reported_version(&agent_info.version),
            "BuildDate": "1970-01-01T00:00:00Z",
        },
        "DebugConfig": { "ACLsEnabled": agent_info.acl.is_enabled() },
        "Coord": null,
        "Member": member.map(|member| MemberJson::new(member, &agent_info.datacenter)),
        "Stats": stats_by_section(agent_info, services, checks),
        "Meta": meta,
    }))
}

/// What `consul info` prints. Its values must be strings.
fn stats_by_section(
    agent_info: &AgentInfo,
    services: usize,
    checks: usize,
) -> BTreeMap<&'static str, BTreeMap<&'static str, String>> {
    let members = &agent_info.members;
    let count = |state| members.iter().filter(|member| member.presence == state).count();
    let acl = if agent_info.acl.is_enabled() { "enabled" } else { "disabled" };
    let own = [
        (("agent", "services"), services.to_string()),
        (("agent", "checks"), checks.to_string()),
        (("build", "version"), REPORTED_CONSUL_VERSION.to_owned()),
        (("consul", "acl"), acl.to_owned()),
        (("consul", "known_datacenters"), (agent_info.other_datacenters.len() + 1).to_string()),
        (("serf_lan", "members"), members.len().to_string()),
        (("serf_lan", "failed"), count(MembershipState::Failed).to_string()),
        (("serf_lan", "left"), count(MembershipState::Left).to_string()),
    ];
    let mut sections: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
    for ((section, name), value) in own.into_iter().chain(agent_info.stats.clone()) {
        sections.entry(section).or_default().insert(name, value);
    }
    sections
}

/// The version that Consul's clients see for this release of Quorate.
#[must_use]
pub fn reported_version(release: &str) -> String {
    format!("{REPORTED_CONSUL_VERSION}+quorate.{release}")
}

/// Lists the known members of the LAN pool, or of the WAN pool with `?wan`.
pub(crate) fn list_members(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let members =
        if is_wan(request) { &api.agent_info.wan_members } else { &api.agent_info.members };
    let members = members.iter().filter(|member| {
        !api.registry.is_hidden_from_members(&member.name)
            && request.can_read(ResourceKind::Node, &member.name)
    });
    let shapes = members.map(|member| MemberJson::new(member, &api.agent_info.datacenter));
    request.unindexed_reply(&shapes.collect::<Vec<_>>())
}

/// Returns this agent's own address. Without servers there is no leader, but clients use this endpoint to test
/// whether the service is available.
pub(crate) fn status_leader(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    request.unindexed_reply(&format_address(&api.agent_info.address, api.agent_info.port))
}

/// Lists the addresses of all agents that are alive or suspect.
pub(crate) fn status_peers(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let alive = |member: &&GossipMember| {
        matches!(member.presence, MembershipState::Alive | MembershipState::Suspect { .. })
    };
    let alive = api.agent_info.members.iter().filter(alive);
    // Consul lists only its servers here. This agent lists all nodes, so it must leave out the
    // nodes that the token may not read.
    let is_visible = |member: &&GossipMember| {
        member.name == api.agent_info.name || request.can_read(ResourceKind::Node, &member.name)
    };
    let alive = alive.filter(is_visible);
    request.unindexed_reply(
        &alive.map(|member| format_address(&member.address, member.port)).collect::<Vec<_>>(),
    )
}

pub(crate) fn join(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    request.require_write(ResourceKind::Agent, &api.agent_info.name)?;
    let address = request.name_from_path("address")?.to_owned();
    api.side_effects.push(match (is_wan(request), api.agent_info.wan_members.is_empty()) {
        (false, _) => SideEffect::Join(address),
        (true, false) => SideEffect::JoinWan(address),
        (true, true) => {
            let text = "this agent knows no other datacenters: start it with `--wan`";
            return Err(HttpRejection::new(500, text));
        }
    });
    empty_ok_reply()
}

pub(crate) fn leave(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    request.require_write(ResourceKind::Agent, &api.agent_info.name)?;
    api.side_effects.push(SideEffect::Leave);
    empty_ok_reply()
}

/// Removes a failed agent from the catalog, and with `?prune` also from the list of members. It has
/// no effect on an agent that is alive.
pub(crate) fn force_leave(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    request.require_write(ResourceKind::Operator, "")?;
    let name = request.name_from_path("node name")?;
    let name = &*api.registry.node_name(name).unwrap_or(name).to_owned();
    let is_member = |members: &[GossipMember]| members.iter().any(|member| member.name == name);
    if is_member(&api.agent_info.members) || api.registry.has_agent(name) {
        if api.registry.prune_agent(api.now, name, request.request.has_parameter("prune"), api.out)
        {
            api.side_effects.push(SideEffect::ForceLeave(name.to_owned()));
        }
    } else if is_member(&api.agent_info.wan_members) {
        api.side_effects.push(SideEffect::ForceLeaveWan(name.to_owned()));
    } else {
        return Err(HttpRejection::new(500, format!("No node found with name {name:?}")));
    }
    empty_ok_reply()
}

pub(crate) fn reload(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    request.require_write(ResourceKind::Agent, &api.agent_info.name)?;
    api.side_effects.push(SideEffect::Reload);
    empty_ok_reply()
}

fn is_wan(request: &RoutedRequest<'_>) -> bool {
    request.parameter("wan").is_some_and(|wan| !wan.is_empty())
}

fn format_address(host: &str, port: u16) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct MemberJson<'a> {
    name: &'a str,
    addr: &'a str,
    port: u16,
    tags: BTreeMap<&'a str, &'a str>,
    status: u8,
    protocol_min: u8,
    protocol_max: u8,
    protocol_cur: u8,
    delegate_min: u8,
    delegate_max: u8,
    delegate_cur: u8,
}

impl<'a> MemberJson<'a> {
    fn new(member: &'a GossipMember, datacenter: &'a str) -> MemberJson<'a> {
        let mut tags = BTreeMap::from([("dc", datacenter), ("role", "node")]);
        tags.extend(member.tags.iter().map(|(key, value)| (&**key, &**value)));
        MemberJson {
            name: &member.name,
            addr: &member.address,
            port: member.port,
            tags,
            // The status codes of Serf, Consul's gossip library. 2 means leaving.
            status: match member.presence {
                MembershipState::Alive | MembershipState::Suspect { .. } => 1,
                MembershipState::Left => 3,
                MembershipState::Failed => 4,
            },
            protocol_min: 1,
            protocol_max: 5,
            protocol_cur: 2,
            delegate_min: 2,
            delegate_max: 5,
            delegate_cur: 4,
        }
    }
}

/// The Consul version that the agent reports. The features that clients use with this Consul
/// version work with this agent. Some clients, such as Nomad, reject older versions.
const REPORTED_CONSUL_VERSION: &str = "1.20.0";
