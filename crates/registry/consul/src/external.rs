//! `/v1/catalog/register` and `deregister`: external hosts without an agent, and their services.
//!
//! This agent owns the records that are registered through it. Other agents cannot deregister them,
//! and they remain after the program that registered them exits.

use crate::api::{Api, Call};
use crate::body::Fields;
use crate::contract::{Act, Reply};
use crate::definition;
use crate::options::check_datacenter;
use crate::provider::{check_meta, checks_of, service_fields};
use crate::refusal::Refusal;
use registry::model::{Check, Key, Node, Service, Value};

/// Registers a host, optionally with an instance and checks.
pub(crate) fn register(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    allow(api)?;
    let mut fields = Fields::parse(call.request.body)?;
    let name = fields.text("Node")?;
    let node = Node {
        id: fields.text("ID")?,
        address: fields.text("Address")?,
        tagged_addresses: fields.pairs("TaggedAddresses")?,
        meta: fields.pairs("NodeMeta")?,
    };
    let keeps_node = fields.flag("SkipNodeUpdate")?;
    let (service, check) = (fields.object("Service")?, fields.object("Check")?);
    let checks = fields.objects("Checks")?.into_iter().chain(check);
    end(api, fields)?;
    if name.is_empty() {
        return Err(Refusal::bad("Must provide node"));
    }
    if node.address.is_empty() && !keeps_node {
        return Err(Refusal::bad("Must provide address if SkipNodeUpdate is not set"));
    }
    check_meta(&node.meta)?;

    let mut records = Vec::new();
    // Leave the host's record unchanged if the host runs an agent. That agent owns the record and
    // would revert the update.
    let has_agent = api.site.members.iter().any(|member| member.name == name);
    if keeps_node && api.registry.node(&name).1.is_none() {
        return Err(Refusal::new(500, format!("node {name:?} is not registered")));
    }
    if !keeps_node && !has_agent && name != api.site.name {
        records.push((Key::Node(name.clone()), Value::Node(node)));
    }
    if let Some(service) = service {
        let (id, service) = read_service(service)?;
        records.push((Key::Service(name.clone(), id), Value::Service(service)));
    }
    for check in checks {
        let (id, check) = read_check(api, check, &name)?;
        records.push((Key::Check(name.clone(), id), Value::Check(check)));
    }
    api.registry.register(api.now, &records, api.out)?;
    call.plain(&true)
}

fn read_service(mut fields: Fields) -> Result<(String, Service), Refusal> {
    let (id, name) = (fields.text("ID")?, fields.text("Service")?);
    let service = Service { name, ..service_fields(&mut fields)? };
    fields.ignore(&["CreateIndex", "ModifyIndex", "ContentHash", "Datacenter"]);
    fields.ignore(&["Namespace", "Partition", "PeerName", "Locality"]);
    fields.end()?;
    if service.name.is_empty() {
        return Err(Refusal::bad("Must provide service name (Service.Service)"));
    }
    Ok((if id.is_empty() { service.name.clone() } else { id }, service))
}

/// Parses an external check. No agent runs it: the client updates its status by registering it
/// again.
fn read_check(api: &Api<'_>, mut fields: Fields, node: &str) -> Result<(String, Check), Refusal> {
    let (id, of) = (fields.text("CheckID")?, fields.text("Node")?);
    if !of.is_empty() && of != node {
        let text = format!(
            "node {of:?} of check {id:?} does not match the node being registered, {node:?}"
        );
        return Err(Refusal::bad(text));
    }
    let service = fields.text("ServiceID")?;
    let check = Check {
        name: fields.text("Name")?,
        service: Some(service).filter(|service| !service.is_empty()),
        status: definition::status(&fields.text("Status")?)?,
        notes: fields.text("Notes")?,
        output: fields.text("Output")?,
        kind: fields.text("Type")?,
        since_ms: u64::try_from(api.wall.0).unwrap_or(0),
        interval_ms: 0,
        timeout_ms: 0,
    };
    fields.ignore(&["ServiceName", "ServiceTags", "Definition", "Interval", "Timeout"]);
    fields.ignore(&["ExposedPort", "CreateIndex", "ModifyIndex"]);
    fields.ignore(&["Namespace", "Partition", "PeerName"]);
    fields.end()?;
    Ok((if id.is_empty() { check.name.clone() } else { id }, check))
}

/// Deregisters an instance, a check, or a host with everything on it.
pub(crate) fn deregister(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    allow(api)?;
    let mut fields = Fields::parse(call.request.body)?;
    let node = fields.text("Node")?;
    let (service, check) = (fields.text("ServiceID")?, fields.text("CheckID")?);
    fields.ignore(&["Address"]);
    end(api, fields)?;
    if node.is_empty() {
        return Err(Refusal::bad("Must provide node"));
    }
    let is_here = node == api.site.name;
    let (key, stopped) = if !service.is_empty() {
        let checks = if is_here { checks_of(api, &service) } else { Vec::new() };
        (Key::Service(node, service), checks)
    } else if !check.is_empty() {
        let checks = if is_here { vec![check.clone()] } else { Vec::new() };
        (Key::Check(node, check), checks)
    } else if is_here {
        return Err(Refusal::bad("this is the agent's own node: use /v1/agent/leave to remove it"));
    } else {
        (Key::Node(node), Vec::new())
    };
    if api.registry.own(&key).is_some() {
        api.registry.deregister(api.now, &key, api.out)?;
        api.acts.extend(stopped.into_iter().map(Act::Stop));
    } else if is_known(api, &key) {
        let text = format!("{key} was registered by another agent: deregister it there");
        return Err(Refusal::new(500, text));
    }
    call.plain(&true)
}

fn is_known(api: &mut Api<'_>, key: &Key) -> bool {
    let (_, Some(host)) = api.registry.node(key.node()) else { return false };
    match key {
        Key::Node(_) => true,
        Key::Service(_, id) => host.instances.iter().any(|instance| instance.id == *id),
        Key::Check(_, id) => {
            let own = host.instances.iter().flat_map(|instance| &instance.checks);
            own.chain(&host.node.checks).any(|check| check.id == *id)
        }
    }
}

/// Consumes the fields that both requests share, and rejects unknown fields.
fn end(api: &Api<'_>, mut fields: Fields) -> Result<(), Refusal> {
    check_datacenter(&fields.text("Datacenter")?, api.site)?;
    fields.ignore(&["WriteRequest", "Token", "Namespace", "Partition", "PeerName", "Locality"]);
    fields.end()
}

fn allow(api: &Api<'_>) -> Result<(), Refusal> {
    if api.site.allowed.catalog {
        return Ok(());
    }
    Err(Refusal::new(
        403,
        "Permission denied: this agent does not let clients register other nodes",
    ))
}
