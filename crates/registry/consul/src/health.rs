//! `/v1/health`: the health of hosts and instances.

use crate::acl::ResourceKind;
use crate::api::{ApiContext, RoutedRequest};
use crate::contract::ResponseOrWait;
use crate::filter::{self, filter_items};
use crate::json_types::{CheckJson, HealthEntryJson};
use crate::rejection::HttpRejection;
use registry::WatchTopic;
use registry::model::Status;
use registry::view::{CheckWithTarget, InstanceWithAvailability};

/// Lists the instances of a service with their checks. With `?passing`, lists only the instances
/// that clients should use.
pub(crate) fn service_health(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let name = request.name_from_path("service name")?;
    let filter = request.parse_filter(filter::ENTRY)?;
    let view = api.registry.service(name);
    if let Some(wait) =
        api.block_if_unchanged(request, view.index, || vec![WatchTopic::Service(name.to_owned())])
    {
        return Ok(wait);
    }
    let mut response = api.cached_reply(request, view.index, |api| {
        let options = &request.options;
        let listed = view.instances.iter().filter(|listed| {
            let instance = &listed.instance;
            (!options.passing || is_passing(listed))
                && options.matches_node_meta(&instance.node)
                && options.has_tags(&instance.service.tags)
                && request.can_see(&instance.node, Some(instance))
        });
        let shapes = listed.map(|listed| HealthEntryJson::new(listed, &api.agent_info.datacenter));
        let mut shapes = filter_items(shapes, filter.as_ref(), &request.scan_budget);
        options.sort_by_distance(&mut shapes, |shape| shape.node.node);
        Ok(request.render_json(&shapes))
    })?;
    if let Some(caveat) = &view.caveat
        && request.can_read(ResourceKind::Service, &view.name)
    {
        response.headers.push(("X-Quorate-Guard", caveat.clone().into()));
    }
    Ok(ResponseOrWait::Now(response))
}

/// Whether `?passing` includes an instance. As in Consul, instances with a warning are excluded. If
/// the mass-failure guard offers an instance on an unreachable host, the host's `serfHealth` check
/// is ignored.
fn is_passing(
    InstanceWithAvailability { instance, availability }: &InstanceWithAvailability,
) -> bool {
    availability.is_offered() && instance.passes_own_checks()
}

/// The checks of a host, and of all instances on it.
pub(crate) fn node_checks(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let name = request.name_from_path("node name")?;
    let filter = request.parse_filter(filter::CHECK)?;
    let (index, host) = api.registry.node(name);
    if let Some(wait) =
        api.block_if_unchanged(request, index, || vec![WatchTopic::Node(name.to_owned())])
    {
        return Ok(wait);
    }
    let mut shapes = Vec::new();
    if let Some(host) = host.as_ref().filter(|host| request.can_see(&host.node, None)) {
        shapes.extend(CheckJson::of_host(&host.node));
        for instance in host.instances.iter().filter(|it| request.can_see(&host.node, Some(it))) {
            shapes.extend(CheckJson::of_instance(instance));
        }
    }
    let shapes = filter_items(shapes.into_iter(), filter.as_ref(), &request.scan_budget);
    Ok(ResponseOrWait::Now(api.indexed_reply(request, index, request.render_json(&shapes))))
}

/// The checks of a service's instances, without the checks of their hosts.
pub(crate) fn service_checks(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let name = request.name_from_path("service name")?;
    let filter = request.parse_filter(filter::CHECK)?;
    let view = api.registry.service(name);
    if let Some(wait) =
        api.block_if_unchanged(request, view.index, || vec![WatchTopic::Service(name.to_owned())])
    {
        return Ok(wait);
    }
    let instances = view.instances.iter().map(|listed| &*listed.instance);
    let instances = instances.filter(|instance| request.options.matches_node_meta(&instance.node));
    let instances = instances.filter(|instance| request.can_see(&instance.node, Some(instance)));
    let shapes = instances.flat_map(CheckJson::of_instance);
    let mut shapes = filter_items(shapes, filter.as_ref(), &request.scan_budget);
    request.options.sort_by_distance(&mut shapes, |shape| shape.node);
    Ok(ResponseOrWait::Now(api.indexed_reply(request, view.index, request.render_json(&shapes))))
}

/// All checks with the given status, or all checks for `any`.
pub(crate) fn checks_in_state(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let name = request.name_from_path("check state")?;
    let filter = request.parse_filter(filter::CHECK)?;
    let statuses = match Status::from_name(name) {
        Some(status) => vec![status],
        None if name == "any" => vec![Status::Critical, Status::Warning, Status::Passing],
        None => Vec::new(),
    };
    let index = api.registry.checks_index();
    if let Some(wait) = api.block_if_unchanged(request, index, || vec![WatchTopic::Checks]) {
        return Ok(wait);
    }
    let response = api.cached_reply(request, index, |api| {
        let targets = statuses.into_iter().flat_map(|it| api.registry.checks_with_status(it).1);
        let targets: Vec<CheckWithTarget> = targets.collect();
        // A check may reach this agent before its instance does, and the check's service is then
        // unknown. Show such a check only to tokens that may read everything.
        let targets = targets.iter().filter(|CheckWithTarget { node, instance, check }| {
            let is_known = instance.is_some() || check.check.service.is_none();
            request.options.matches_node_meta(node)
                && request.can_see(node, instance.as_deref())
                && (is_known || request.rules.visibility_hash() == 0)
        });
        let shapes = targets.map(|CheckWithTarget { node, instance, check }| {
            CheckJson::new(node, instance.as_deref(), check)
        });
        let mut shapes = filter_items(shapes, filter.as_ref(), &request.scan_budget);
        request.options.sort_by_distance(&mut shapes, |shape| shape.node);
        Ok(request.render_json(&shapes))
    })?;
    Ok(ResponseOrWait::Now(response))
}
