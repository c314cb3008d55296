//! The external nodes of a move from Consul. They have no agent that would register them again.

use crate::bridges::zookeeper::ORIGIN_META_KEY;
use crate::from_consul::acl_import::{SendRequest, get_json, items, text};
use crate::from_consul::registrations::SERVICE_FIELDS;
use registry::view::MEMBER_CHECK;
use serde_json::{Map, Value};
use std::collections::BTreeSet;
use web::http::Method;
use web::percent_encode;

/// What the registrations take from Consul's list of checks.
#[derive(Default, PartialEq)]
pub(super) struct ExternalChecks {
    /// The nodes that are not external.
    agents: BTreeSet<String>,
    /// The checks of all other nodes.
    checks: Vec<Value>,
}

impl ExternalChecks {
    pub(super) fn read(consul: SendRequest<'_>) -> Result<ExternalChecks, String> {
        let all = get_json(consul, CHECK_LIST)?;
        let member_checks = items(&all).filter(|check| check["CheckID"] == MEMBER_CHECK);
        let agents: BTreeSet<String> =
            member_checks.map(|check| text(&check["Node"]).to_owned()).collect();
        let is_external = |check: &&Value| !agents.contains(text(&check["Node"]));
        let checks = items(&all).filter(is_external).cloned().collect();
        Ok(ExternalChecks { agents, checks })
    }
}

/// The bodies for `/v1/catalog/register` that rebuild Consul's external nodes, in order.
pub(super) fn read_registrations(
    consul: SendRequest<'_>,
    ExternalChecks { agents, checks }: &ExternalChecks,
) -> Result<Vec<Value>, String> {
    let mut registrations = Vec::new();
    for node in items(&get_json(consul, NODE_LIST)?) {
        let name = text(&node["Node"]);
        if agents.contains(name) || !node["Meta"][ORIGIN_META_KEY].is_null() {
            continue;
        }
        let mut bare = copy_fields(node, &["ID", "Node", "Address", "TaggedAddresses"]);
        bare["NodeMeta"] = node["Meta"].clone();
        let with = |field: &str, value: Value| {
            let mut body = bare.clone();
            body[field] = value;
            body
        };
        registrations.push(bare.clone());
        let listing = get_json(consul, &format!("/v1/catalog/node/{}", percent_encode(name)))?;
        for service in listing["Services"].as_object().into_iter().flat_map(Map::values) {
            registrations.push(with("Service", copy_fields(service, SERVICE_FIELDS)));
        }
        for check in checks.iter().filter(|check| check["Node"] == name) {
            registrations.push(with("Check", copy_fields(check, CHECK_FIELDS)));
        }
    }
    Ok(registrations)
}

/// Returns why the agent has refused some of them.
pub(super) fn write_registrations(
    agent: SendRequest<'_>,
    registrations: &[Value],
) -> Result<Vec<String>, String> {
    let mut problems = Vec::new();
    for body in registrations {
        match agent(Method::PUT, "/v1/catalog/register", &body.to_string())? {
            (200, _) => {}
            (400, why) => problems.push(format!("a record of the node {}: {why}", body["Node"])),
            (_, why) => return Err(format!("the agent: {why}")),
        }
    }
    Ok(problems)
}

fn copy_fields(record: &Value, names: &[&str]) -> Value {
    let fields = names.iter().filter_map(|name| Some((*name, record.get(name)?.clone())));
    fields.collect()
}

/// The paths of lists, one of which gets a new index when a registration changes.
pub(super) const LISTS: [&str; 3] = [NODE_LIST, "/v1/catalog/services", CHECK_LIST];
const NODE_LIST: &str = "/v1/catalog/nodes";
pub(super) const CHECK_LIST: &str = "/v1/health/state/any";
const CHECK_FIELDS: &[&str] =
    &["CheckID", "Name", "Status", "Notes", "Output", "ServiceID", "Definition"];
