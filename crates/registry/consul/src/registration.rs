//! `/v1/agent/service` and `/v1/agent/check`: the endpoints with which providers on this host
//! register their services.

use crate::acl::ResourceKind;
use crate::agent::{own_host_view, own_instances};
use crate::api::{ApiContext, RoutedRequest};
use crate::body::BodyFields;
use crate::check_definition;
use crate::contract::{ApiResponse, ResponseOrWait, SideEffect};
use crate::options::parse_bool_parameter;
use crate::rejection::HttpRejection;
use crate::service_ports::take_ports;
use bytes::Bytes;
use health::{CheckDefinition, CheckKind};
use registry::model::{
    RecordKey, RecordValue, SERVICE_MAINTENANCE, ServiceInstance, Weights, is_maintenance,
};
use std::collections::BTreeMap;

/// Registers an instance with its checks.
pub(crate) fn register_service(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let (id, service, mut checks) = parse_service(BodyFields::parse(request.request.body)?)?;
    let key = RecordKey::Service(api.agent_info.name.clone(), id.clone());
    request.require_write(ResourceKind::Service, &service.name)?;
    require_change_access(api, request, &key)?;
    reject_api_script_checks(request, &checks)?;
    let is_alone = checks.len() == 1;
    for (at, check) in checks.iter_mut().enumerate() {
        check.service = Some(id.clone());
        if check.id.is_empty() {
            let place = if is_alone { String::new() } else { format!(":{}", at + 1) };
            check.id = format!("service:{id}{place}");
        }
        if check.name.is_empty() {
            check.name = format!("Service '{}' check", service.name);
        }
        require_change_access(
            api,
            request,
            &RecordKey::Check(api.agent_info.name.clone(), check.id.clone()),
        )?;
    }
    let stale = match request.parameter("replace-existing-checks") {
        Some(value) if parse_bool_parameter("replace-existing-checks", value)? => {
            let ids = instance_check_ids(api, &id).into_iter();
            ids.filter(|id| checks.iter().all(|check| check.id != *id)).collect()
        }
        Some(_) | None => Vec::new(),
    };
    register_records(api, vec![(key, RecordValue::Service(service))], checks)?;
    for check in stale {
        remove_check(api, check)?;
    }
    empty_ok_reply()
}

/// Rejects script checks unless the request was read from the operator's configuration files. This
/// way, access to the agent's port never gives a shell on the host.
pub(crate) fn reject_api_script_checks(
    request: &RoutedRequest<'_>,
    checks: &[CheckDefinition],
) -> Result<(), HttpRejection> {
    let is_program = |check: &CheckDefinition| matches!(check.kind, CheckKind::Script { .. });
    if request.request.is_from_config || !checks.iter().any(is_program) {
        return Ok(());
    }
    let text = "Invalid check: Args runs a command, which is only allowed in the agent's \
                configuration files: use a TTL check and update it";
    Err(HttpRejection::new(500, text))
}

/// Registers records on this host, and starts their checks.
pub(crate) fn register_records(
    api: &mut ApiContext<'_>,
    mut records: Vec<(RecordKey, RecordValue)>,
    checks: Vec<CheckDefinition>,
) -> Result<(), HttpRejection> {
    let since_ms = u64::try_from(api.wall.0).unwrap_or(0);
    for check in &checks {
        let key = RecordKey::Check(api.agent_info.name.clone(), check.id.clone());
        let before = match api.registry.own_record(&key) {
            Some(RecordValue::Check(before)) => Some(before),
            Some(RecordValue::Node(_) | RecordValue::Service(_)) | None => None,
        };
        records.push((
            key,
            RecordValue::Check(check_definition::initial_check_record(check, before, since_ms)),
        ));
    }
    api.registry.register(api.now, &records, api.out)?;
    api.side_effects.extend(checks.into_iter().map(|check| SideEffect::Start(Box::new(check))));
    Ok(())
}

/// Deregisters an instance and its checks.
pub(crate) fn deregister_service(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let id = request.name_from_path("service ID")?;
    let key = RecordKey::Service(api.agent_info.name.clone(), id.to_owned());
    if api.registry.own_record(&key).is_none() {
        return Err(unknown_id_error("service", id));
    }
    require_change_access(api, request, &key)?;
    let checks = instance_check_ids(api, id);
    api.registry.deregister(api.now, &key, api.out)?;
    api.side_effects.extend(checks.into_iter().map(SideEffect::Stop));
    empty_ok_reply()
}

/// The ids of an instance's checks.
pub(crate) fn instance_check_ids(api: &mut ApiContext<'_>, id: &str) -> Vec<String> {
    let (_, host) = own_host_view(api);
    let mut instances = own_instances(&host, &api.agent_info.name);
    let instance = instances.find(|instance| instance.id == id);
    let checks = instance.into_iter().flat_map(|instance| &instance.checks);
    checks.map(|check| check.id.clone()).collect()
}

/// Deregisters a check on this host and stops it.
pub(crate) fn remove_check(api: &mut ApiContext<'_>, id: String) -> Result<(), HttpRejection> {
    let key = RecordKey::Check(api.agent_info.name.clone(), id.clone());
    if api.registry.own_record(&key).is_none() {
        return Err(unknown_id_error("check", &id));
    }
    api.registry.deregister(api.now, &key, api.out)?;
    api.side_effects.push(SideEffect::Stop(id));
    Ok(())
}

/// Parses an instance from a request: its id, its definition and its checks.
fn parse_service(
    mut fields: BodyFields,
) -> Result<(String, ServiceInstance, Vec<CheckDefinition>), HttpRejection> {
    let name = fields.take_string("Name")?;
    let id = fields.take_string("ID")?;
    let (check, checks) = (fields.take_object("Check")?, fields.take_objects("Checks")?);
    let service = ServiceInstance { name, ..parse_service_fields(&mut fields)? };
    fields.ignore(&["Token", "Namespace", "Partition", "Locality"]);
    fields.reject_unknown()?;
    if service.name.is_empty() {
        return Err(HttpRejection::bad_request("Missing service name"));
    }
    let check = check.filter(|check| !check.is_empty());
    let checks = check.into_iter().chain(checks).map(check_definition::parse_check);
    let id = if id.is_empty() { service.name.clone() } else { id };
    Ok((id, service, checks.collect::<Result<_, _>>()?))
}

/// Parses the fields of an instance that are common to the `/v1/agent` and `/v1/catalog` endpoints.
/// The name is left empty.
pub(crate) fn parse_service_fields(
    fields: &mut BodyFields,
) -> Result<ServiceInstance, HttpRejection> {
    // A client may write back what it has read.
    fields.ignore(&["CreateIndex", "ModifyIndex", "ContentHash", "Datacenter"]);
    for name in ["Proxy", "Connect"] {
        if fields.take_is_set(name) {
            let text = format!("{name} is not supported: Quorate has no service mesh");
            return Err(HttpRejection::bad_request(text));
        }
    }
    let (port, named_ports) = take_ports(fields)?;
    let service = ServiceInstance {
        name: String::new(),
        tags: fields.take_strings("Tags")?,
        address: fields.take_string("Address")?,
        port,
        named_ports,
        tagged_addresses: fields.take_endpoints("TaggedAddresses")?,
        meta: fields.take_string_map("Meta")?,
        weights: parse_weights(fields)?,
        enable_tag_override: fields.take_bool("EnableTagOverride")?,
        socket_path: fields.take_string("SocketPath")?,
        kind: fields.take_string("Kind")?,
    };
    if ["0.0.0.0", "::", "[::]"].contains(&&*service.address) {
        return Err(HttpRejection::bad_request(
            "Invalid service address: clients cannot connect to a wildcard address",
        ));
    }
    validate_meta(&service.meta)?;
    Ok(service)
}

fn parse_weights(fields: &mut BodyFields) -> Result<Weights, HttpRejection> {
    let Some(mut fields) = fields.take_object("Weights")? else { return Ok(Weights::default()) };
    let weights = Weights {
        passing: fields.take_number("Passing")?,
        warning: fields.take_number("Warning")?,
    };
    fields.reject_unknown()?;
    if weights == (Weights { passing: 0, warning: 0 }) {
        // When the Go client registers a host without an agent, it sends unset weights as zeros.
        // Use the defaults instead.
        return Ok(Weights::default());
    }
    if weights.passing == 0 {
        return Err(HttpRejection::bad_request("Invalid Weights: Passing must be greater than 0"));
    }
    Ok(weights)
}

/// Validates metadata keys. They appear in URLs and filters, so Consul allows only a few
/// characters.
pub(crate) fn validate_meta(meta: &BTreeMap<String, String>) -> Result<(), HttpRejection> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
    match meta.keys().find(|key| key.is_empty() || !key.chars().all(is_plain)) {
        Some(key) => {
            let text =
                format!("Invalid Meta: key {key:?} may only contain letters, digits, _ and -");
            Err(HttpRejection::bad_request(text))
        }
        None => Ok(()),
    }
}

/// Requires write access to the service of the instance with this `id`. If `id` is `None` or there
/// is no such instance, requires write access to the node instead.
pub(crate) fn require_service_write(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
    node: &str,
    id: Option<&str>,
) -> Result<(), HttpRejection> {
    match id.and_then(|id| {
        api.registry.winning_record(&RecordKey::Service(node.to_owned(), id.to_owned()))
    }) {
        Some(RecordValue::Service(service)) => {
            request.require_write(ResourceKind::Service, &service.name)
        }
        Some(RecordValue::Node(_) | RecordValue::Check(_)) | None => {
            request.require_write(ResourceKind::Node, node)
        }
    }
}

/// If a record with this key exists, requires the access that is needed to change it.
pub(crate) fn require_change_access(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
    key: &RecordKey,
) -> Result<(), HttpRejection> {
    // If the check has an ID that maintenance mode uses, require the same access as for enabling
    // that mode. Otherwise a client could register such a check and keep an operator from enabling
    // the mode.
    if let RecordKey::Check(node, id) = key
        && is_maintenance(id)
    {
        require_service_write(api, request, node, id.strip_prefix(SERVICE_MAINTENANCE))?;
    }
    match api.registry.own_record(key).or_else(|| api.registry.winning_record(key)) {
        Some(RecordValue::Node(_)) => request.require_write(ResourceKind::Node, key.node()),
        Some(RecordValue::Service(service)) => {
            request.require_write(ResourceKind::Service, &service.name)
        }
        Some(RecordValue::Check(check)) => {
            require_service_write(api, request, key.node(), check.service.as_deref())
        }
        None => Ok(()),
    }
}

/// The error for an unknown id. It uses Consul's wording, because some clients match on the text.
pub(crate) fn unknown_id_error(what: &str, id: &str) -> HttpRejection {
    let text = format!(
        "Unknown {what} ID {id:?}. Ensure that the {what} ID is passed, not the {what} name."
    );
    HttpRejection::new(404, text)
}

/// The response to a successful write, which has an empty body as in Consul.
pub(crate) fn empty_ok_reply() -> Result<ResponseOrWait, HttpRejection> {
    Ok(ResponseOrWait::Now(ApiResponse { status: 200, headers: Vec::new(), body: Bytes::new() }))
}
