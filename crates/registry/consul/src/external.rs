//! `/v1/catalog/register` and `deregister`: external hosts without an agent, and their services.
//!
//! An external record stays until a client deregisters it. The client can do that through any
//! agent. This agent owns a record only if the record is on the agent's own node.

use crate::acl::ResourceKind;
use crate::api::{ApiContext, RoutedRequest};
use crate::body::BodyFields;
use crate::check_definition;
use crate::contract::{ApiRequest, ResponseOrWait, SideEffect};
use crate::go_duration;
use crate::options::check_datacenter;
use crate::registration::{
    instance_check_ids, parse_service_fields, require_change_access, require_service_write,
    validate_meta,
};
use crate::rejection::HttpRejection;
use registry::model::{Check, Node, RecordKey, RecordValue, ServiceInstance, truncate_output};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;

/// The datacenter that a write to the catalog names in its body, as Consul's Go client does.
#[must_use]
pub fn datacenter_in_body(request: &ApiRequest<'_>) -> Option<String> {
    if !matches!(&*request.path, "/v1/catalog/register" | "/v1/catalog/deregister") {
        return None;
    }
    BodyFields::parse(request.body).ok()?.take_string("Datacenter").ok()
}

/// Registers a host, optionally with an instance and checks.
pub(crate) fn register(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let mut fields = BodyFields::parse(request.request.body)?;
    let name = registered_node_name(api, fields.take_string("Node")?);
    let node = Node {
        api: None,
        id: fields.take_string("ID")?,
        address: fields.take_string("Address")?,
        tagged_addresses: fields.take_string_map("TaggedAddresses")?,
        meta: fields.take_string_map("NodeMeta")?,
    };
    let keeps_node = fields.take_bool("SkipNodeUpdate")?;
    let (service, check) = (fields.take_object("Service")?, fields.take_object("Check")?);
    let checks = fields.take_objects("Checks")?.into_iter().chain(check);
    finish_common_fields(api, fields)?;
    if name.is_empty() {
        return Err(HttpRejection::bad_request("Must provide node"));
    }
    if node.address.is_empty() && !keeps_node {
        return Err(HttpRejection::bad_request(
            "Must provide address if SkipNodeUpdate is not set",
        ));
    }
    validate_meta(&node.meta)?;

    let mut records = Vec::new();
    // Leave the host's record unchanged if the host runs an agent. That agent owns the record and
    // would revert the update.
    let has_agent = api.registry.has_agent(&name);
    if keeps_node && api.registry.node(&name).1.is_none() {
        return Err(HttpRejection::new(500, format!("node {name:?} is not registered")));
    }
    if !keeps_node && !has_agent {
        let (key, node) = (RecordKey::Node(name.clone()), RecordValue::Node(node));
        // Clients repeat the node's description with each service that they register. If the
        // description is unchanged, the client needs no write access to the node. For a client
        // without that access, the node's record is not written again, because that could undo a
        // concurrent change.
        match request.require_write(ResourceKind::Node, &name) {
            Ok(()) => records.push((key, node)),
            Err(_) if api.registry.winning_record(&key) == Some(node) => {}
            Err(denied) => return Err(denied),
        }
    }
    let mut instance = None;
    if let Some(service) = service {
        let (id, service) = parse_service(service)?;
        let key = RecordKey::Service(name.clone(), id.clone());
        request.require_write(ResourceKind::Service, &service.name)?;
        require_change_access(api, request, &key)?;
        records.push((key, RecordValue::Service(service)));
        instance = Some(id);
    }
    for check in checks {
        let (id, mut check) = parse_external_check(api, check, &name)?;
        let key = RecordKey::Check(name.clone(), id);
        // Otherwise every repeated registration would be a change, and wake blocking queries.
        if let Some(RecordValue::Check(old)) = api.registry.winning_record(&key)
            && old.status == check.status
        {
            check.since_ms = old.since_ms;
        }
        if check.service.is_none() || check.service != instance {
            require_service_write(api, request, &name, check.service.as_deref())?;
        }
        require_change_access(api, request, &key)?;
        records.push((key, RecordValue::Check(check)));
    }
    if name == api.agent_info.name {
        api.registry.register(api.now, &records, api.out)?;
    } else {
        api.registry.register_on_other_node(api.now, records, api.out)?;
    }
    request.unindexed_reply(&true)
}

/// The spelling under which a node is already registered. It may differ from `name`, because node
/// names are case-insensitive.
fn registered_node_name(api: &mut ApiContext<'_>, name: String) -> String {
    api.registry.node_name(&name).map_or(name, str::to_owned)
}

fn parse_service(mut fields: BodyFields) -> Result<(String, ServiceInstance), HttpRejection> {
    let (id, name) = (fields.take_string("ID")?, fields.take_string("Service")?);
    let service = ServiceInstance { name, ..parse_service_fields(&mut fields)? };
    fields.ignore(&["Namespace", "Partition", "PeerName", "Locality"]);
    fields.reject_unknown()?;
    if service.name.is_empty() {
        return Err(HttpRejection::bad_request("Must provide service name (Service.Service)"));
    }
    Ok((if id.is_empty() { service.name.clone() } else { id }, service))
}

/// Parses an external check. No agent runs it: the client updates its status by registering it
/// again.
fn parse_external_check(
    api: &ApiContext<'_>,
    mut fields: BodyFields,
    node: &str,
) -> Result<(String, Check), HttpRejection> {
    let (id, of) = (fields.take_string("CheckID")?, fields.take_string("Node")?);
    if !of.is_empty() && !of.eq_ignore_ascii_case(node) {
        let text = format!(
            "node {of:?} of check {id:?} does not match the node being registered, {node:?}"
        );
        return Err(HttpRejection::bad_request(text));
    }
    let service = fields.take_string("ServiceID")?;
    let check = Check {
        name: fields.take_string("Name")?,
        service: Some(service).filter(|service| !service.is_empty()),
        status: check_definition::parse_status(&fields.take_string("Status")?)?,
        notes: fields.take_string("Notes")?,
        output: truncate_output(&fields.take_string("Output")?).to_owned(),
        kind: fields.take_string("Type")?,
        since_ms: u64::try_from(api.wall.0).unwrap_or(0),
        interval_ms: 0,
        timeout_ms: 0,
        definition: fields.take_object("Definition")?.map(parse_definition).transpose()?.flatten(),
    };
    fields.ignore(&["ServiceName", "ServiceTags", "Interval", "Timeout"]);
    fields.ignore(&["ExposedPort", "CreateIndex", "ModifyIndex"]);
    fields.ignore(&["Namespace", "Partition", "PeerName"]);
    fields.reject_unknown()?;
    Ok((if id.is_empty() { check.name.clone() } else { id }, check))
}

/// Normalizes the `Definition` of an external check, or returns `None` if it is empty. Terraform
/// reads it back and compares it, and consul-esm runs the check from it.
fn parse_definition(mut fields: BodyFields) -> Result<Option<String>, HttpRejection> {
    let mut definition = Map::new();
    for name in ["Interval", "Timeout", "DeregisterCriticalServiceAfter", "TTL"] {
        // Go's client sends each of them under two names.
        let other = fields.take_duration(&format!("{name}Duration"))?;
        let duration = fields.take_duration(name)?.max(other);
        if !duration.is_zero() {
            definition.insert(name.to_owned(), go_duration::format(duration).into());
        }
    }
    for name in DEFINITION_TEXTS.split(' ') {
        let text = fields.take_string(name)?;
        definition.extend((!text.is_empty()).then(|| (name.to_owned(), text.into())));
    }
    for name in ["TLSSkipVerify", "DisableRedirects", "TCPUseTLS", "GRPCUseTLS", "H2PingUseTLS"] {
        definition.extend(fields.take_bool(name)?.then(|| (name.to_owned(), true.into())));
    }
    let mut headers: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (name, value) in fields.take_multimap("Header")? {
        headers.entry(name).or_default().push(value);
    }
    definition.extend((!headers.is_empty()).then(|| ("Header".to_owned(), json!(headers))));
    let args = fields.take_strings("ScriptArgs")?;
    definition.extend((!args.is_empty()).then(|| ("ScriptArgs".to_owned(), json!(args))));
    // Consul accepts unknown fields here.
    Ok((!definition.is_empty()).then(|| Value::Object(definition).to_string()))
}

const DEFINITION_TEXTS: &str = "HTTP Method Body TCP UDP GRPC H2PING OSService TLSServerName \
    AliasNode AliasService DockerContainerID Shell SessionName";

/// Deregisters an instance, a check, or a host with everything on it.
pub(crate) fn deregister(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let mut fields = BodyFields::parse(request.request.body)?;
    let node = registered_node_name(api, fields.take_string("Node")?);
    let (service, check) = (fields.take_string("ServiceID")?, fields.take_string("CheckID")?);
    fields.ignore(&["Address"]);
    finish_common_fields(api, fields)?;
    if node.is_empty() {
        return Err(HttpRejection::bad_request("Must provide node"));
    }
    let is_here = node == api.agent_info.name;
    let (key, stopped) = if !service.is_empty() {
        let checks = if is_here { instance_check_ids(api, &service) } else { Vec::new() };
        (RecordKey::Service(node, service), checks)
    } else if !check.is_empty() {
        let checks = if is_here { vec![check.clone()] } else { Vec::new() };
        (RecordKey::Check(node, check), checks)
    } else if is_here {
        return Err(HttpRejection::bad_request(
            "this is the agent's own node: use /v1/agent/leave to remove it",
        ));
    } else {
        (RecordKey::Node(node), Vec::new())
    };
    // As in Consul, write access to a node covers the removal of everything on it.
    if let Err(denied) = request.require_write(ResourceKind::Node, key.node()) {
        if matches!(key, RecordKey::Node(_)) {
            return Err(denied);
        }
        for key in api.registry.with_dependents(&key) {
            require_change_access(api, request, &key)?;
        }
    }
    if let RecordKey::Node(name) = &key
        && api.registry.has_agent(name)
    {
        if !api.registry.prune_agent(api.now, name, false, api.out) {
            return Err(foreign_owner_error(&key));
        }
        api.side_effects.push(SideEffect::ForceLeave(name.clone()));
    }
    if !is_here && api.registry.winning_record(&key).is_some() && !api.registry.is_external(&key) {
        return Err(foreign_owner_error(&key));
    }
    api.registry.deregister_external(api.now, &key, api.out);
    if api.registry.own_record(&key).is_some() {
        api.registry.deregister(api.now, &key, api.out)?;
        api.side_effects.extend(stopped.into_iter().map(SideEffect::Stop));
    }
    request.unindexed_reply(&true)
}

fn foreign_owner_error(key: &RecordKey) -> HttpRejection {
    let advice = "deregister it there, or deregister that agent's node after it has failed";
    HttpRejection::new(500, format!("{key} belongs to another agent: {advice}"))
}

/// Consumes the fields that registration and deregistration have in common, and rejects unknown
/// fields.
fn finish_common_fields(api: &ApiContext<'_>, mut fields: BodyFields) -> Result<(), HttpRejection> {
    check_datacenter(&fields.take_string("Datacenter")?, api.agent_info)?;
    fields.ignore(&["WriteRequest", "Token", "Namespace", "Partition", "PeerName", "Locality"]);
    fields.reject_unknown()
}
