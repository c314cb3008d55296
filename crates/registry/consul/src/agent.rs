//! `/v1/agent`: the services and checks that were registered with this agent.

use crate::acl::{AccessLevel, ResourceKind};
use crate::api::{ApiContext, RoutedRequest};
use crate::contract::{ApiResponse, ResponseOrWait};
use crate::filter::{self, filter_items};
use crate::json_types::{CheckJson, ServiceJson, checks_of};
use crate::rejection::HttpRejection;
use registry::WatchTopic;
use registry::model::{RecordKey, RecordValue, is_maintenance};
use registry::view::{InstanceView, MEMBER_CHECK, NodeWithInstances};
use serde::Serialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Lists the instances on this host, by id.
pub(crate) fn list_services(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let filter = request.parse_filter(filter::SERVICE)?;
    let (_, host) = own_host_view(api);
    let shapes = own_instances(&host, &api.agent_info.name)
        .filter(|instance| request.can_read(ResourceKind::Service, &instance.service.name))
        .map(|instance| ServiceJson::for_agent_endpoint(instance, &api.agent_info.datacenter));
    let shapes = filter_items(shapes, filter.as_ref(), &request.scan_budget).into_iter();
    request.unindexed_reply(&shapes.map(|shape| (shape.id, shape)).collect::<BTreeMap<_, _>>())
}

/// Lists the checks on this host, by id.
pub(crate) fn list_checks(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let filter = request.parse_filter(filter::CHECK)?;
    let (_, host) = own_host_view(api);
    let mut shapes = Vec::new();
    if let Some(host) = host.as_ref().filter(|host| request.can_see(&host.node, None)) {
        shapes.extend(CheckJson::of_host(&host.node).filter(|it| it.check_id != MEMBER_CHECK));
    }
    let instances = own_instances(&host, &api.agent_info.name);
    for instance in instances.filter(|it| request.can_read(ResourceKind::Service, &it.service.name))
    {
        // A note's check is not registered here, so a client could not deregister it.
        let checks = instance.checks.iter();
        shapes.extend(checks.map(|check| CheckJson::new(&instance.node, Some(instance), check)));
    }
    fill_latest_outputs(api, &mut shapes);
    let shapes =
        filter_items(shapes.into_iter(), filter.as_ref(), &request.scan_budget).into_iter();
    request
        .unindexed_reply(&shapes.map(|shape| (shape.check_id, shape)).collect::<BTreeMap<_, _>>())
}

/// Returns one instance on this host. Blocking queries use a content hash here, not an index.
pub(crate) fn read_instance(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let id = request.name_from_path("service ID")?;
    let (_, host) = own_host_view(api);
    let Some(instance) =
        own_instances(&host, &api.agent_info.name).find(|instance| instance.id == id)
    else {
        return Err(HttpRejection::new(404, format!("unknown service ID: {id}")));
    };
    request.rules.require_access(
        ResourceKind::Service,
        AccessLevel::Read,
        &instance.service.name,
    )?;
    let hash = format!("{:x}", instance.modified);
    if request.options.hash == hash {
        let topics = || vec![WatchTopic::Node(api.agent_info.name.clone())];
        if let Some(wait) = api.block_until_timeout(request, topics) {
            return Ok(wait);
        }
    }
    let mut shape = ServiceJson::for_agent_endpoint(instance, &api.agent_info.datacenter);
    shape.content_hash = Some(&hash);
    let mut response = ApiResponse::json(200, request.render_json(&shape));
    response.headers.push(("X-Consul-ContentHash", Cow::Owned(hash)));
    Ok(ResponseOrWait::Now(response))
}

/// Returns the health of one instance on this host. The HTTP status reflects it too, for load
/// balancers.
pub(crate) fn health_by_id(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let id = request.name_from_path("service ID")?;
    let (_, host) = own_host_view(api);
    let instance = own_instances(&host, &api.agent_info.name).find(|instance| instance.id == id);
    let shape = match instance {
        Some(instance) => {
            request.rules.require_access(
                ResourceKind::Service,
                AccessLevel::Read,
                &instance.service.name,
            )?;
            InstanceHealthJson::new(api, instance)
        }
        None => InstanceHealthJson { aggregated_status: "critical", checks: None, service: None },
    };
    let status = instance.map(|_| shape.aggregated_status);
    Ok(health_reply(request, status, &format!("ServiceId {id} not found"), &shape))
}

/// Returns the health of all instances of a service on this host. The least healthy instance
/// determines the HTTP status.
pub(crate) fn health_by_name(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let name = request.name_from_path("service name")?;
    request.rules.require_access(ResourceKind::Service, AccessLevel::Read, name)?;
    let (_, host) = own_host_view(api);
    let instances = own_instances(&host, &api.agent_info.name);
    let instances =
        instances.filter(|instance| instance.service.name.to_lowercase() == name.to_lowercase());
    let shapes = instances.map(|instance| InstanceHealthJson::new(api, instance));
    let shapes: Vec<_> = shapes.collect();
    let worst =
        shapes.iter().map(|shape| shape.aggregated_status).max_by_key(|s| health_status_code(s));
    Ok(health_reply(request, worst, &format!("ServiceName {name} Not Found"), &shapes))
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct InstanceHealthJson<'a> {
    aggregated_status: &'static str,
    service: Option<ServiceJson<'a>>,
    checks: Option<Vec<CheckJson<'a>>>,
}

impl<'a> InstanceHealthJson<'a> {
    fn new(api: &ApiContext<'a>, instance: &'a InstanceView) -> InstanceHealthJson<'a> {
        let mut checks = checks_of(instance);
        checks.retain(|check| check.check_id != MEMBER_CHECK);
        fill_latest_outputs(api, &mut checks);
        let is_in_maintenance = checks.iter().any(|check| is_maintenance(check.check_id));
        let worst =
            checks.iter().map(|check| check.status).max_by_key(|status| health_status_code(status));
        let status = if is_in_maintenance { "maintenance" } else { worst.unwrap_or("passing") };
        let service = Some(ServiceJson::for_agent_endpoint(instance, &api.agent_info.datacenter));
        InstanceHealthJson { aggregated_status: status, service, checks: Some(checks) }
    }
}

/// Fills in the latest output of each local check. Other agents receive a new output only after a
/// delay, unless the check's status changed too.
fn fill_latest_outputs(api: &ApiContext<'_>, checks: &mut [CheckJson<'_>]) {
    for shape in checks {
        let key = RecordKey::Check(api.agent_info.name.clone(), shape.check_id.to_owned());
        if let Some(RecordValue::Check(check)) = api.registry.own_record(&key) {
            shape.output = Cow::Owned(check.output);
        }
    }
}

fn health_status_code(status: &str) -> u16 {
    match status {
        "passing" => 200,
        "warning" => 429,
        _ => 503,
    }
}

fn health_reply<T: Serialize>(
    request: &RoutedRequest<'_>,
    status: Option<&str>,
    missing: &str,
    shape: &T,
) -> ResponseOrWait {
    let (code, reason) = (status.map_or(404, health_status_code), status.unwrap_or(missing));
    let is_text = request.parameter("format") == Some("text");
    let mut response = if is_text {
        ApiResponse::text(code, reason)
    } else {
        ApiResponse::json(code, request.render_json(shape))
    };
    response.headers.push(("X-Consul-Reason", Cow::Owned(reason.to_owned())));
    ResponseOrWait::Now(response)
}

/// The registry's view of this host, with the index of that view.
pub(crate) fn own_host_view(api: &mut ApiContext<'_>) -> (u64, Option<NodeWithInstances>) {
    api.registry.node(&api.agent_info.name)
}

/// The instances on this host that the host's agent owns.
pub(crate) fn own_instances<'a>(
    host: &'a Option<NodeWithInstances>,
    agent: &'a str,
) -> impl Iterator<Item = &'a Arc<InstanceView>> {
    let instances = host.iter().flat_map(|host| &host.instances);
    instances.filter(move |instance| instance.owner == agent)
}
