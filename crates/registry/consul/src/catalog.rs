//! `/v1/catalog`: the registered hosts and services, regardless of their health.

use crate::acl::ResourceKind;
use crate::api::{ApiContext, RoutedRequest};
use crate::contract::ResponseOrWait;
use crate::filter::{self, Filter, filter_items};
use crate::json_types::{NodeJson, ServiceJson, ServiceNodeJson};
use crate::rejection::HttpRejection;
use registry::view::NodeWithInstances;
use registry::{TagsByService, WatchTopic};
use serde::Serialize;
use std::collections::BTreeMap;

/// The instances of a service.
pub(crate) fn list_instances(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let name = request.name_from_path("service name")?;
    let filter = request.parse_filter(filter::SERVICE_NODE)?;
    let view = api.registry.service(name);
    if let Some(wait) =
        api.block_if_unchanged(request, view.index, || vec![WatchTopic::Service(name.to_owned())])
    {
        return Ok(wait);
    }
    let response = api.cached_reply(request, view.index, |api| {
        let options = &request.options;
        let instances = view.instances.iter().map(|listed| &*listed.instance);
        let instances = instances.filter(|instance| {
            options.matches_node_meta(&instance.node)
                && options.has_tags(&instance.service.tags)
                && request.can_see(&instance.node, Some(instance))
        });
        let shapes =
            instances.map(|instance| ServiceNodeJson::new(instance, &api.agent_info.datacenter));
        let mut shapes = filter_items(shapes, filter.as_ref(), &request.scan_budget);
        options.sort_by_distance(&mut shapes, |shape| shape.node);
        Ok(request.render_json(&shapes))
    })?;
    Ok(ResponseOrWait::Now(response))
}

/// The names of all services, with their tags.
pub(crate) fn list_services(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let filter = request.parse_filter(filter::SERVICE_NODE)?;
    if filter.is_some() || !request.options.node_meta.is_empty() {
        return Ok(selected_services(api, request, filter.as_ref()));
    }
    let (index, names) = api.registry.services();
    if let Some(wait) = api.block_if_unchanged(request, index, || vec![WatchTopic::Services]) {
        return Ok(wait);
    }
    let response = api.cached_reply(request, index, |_| {
        let names = names.iter().filter(|(name, _)| request.can_read(ResourceKind::Service, name));
        Ok(request.render_json(&names.collect::<BTreeMap<_, _>>()))
    })?;
    Ok(ResponseOrWait::Now(response))
}

/// Lists the services of the selected instances, with those instances' tags. The selection can also
/// depend on their hosts.
fn selected_services(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
    filter: Option<&Filter>,
) -> ResponseOrWait {
    let (index, names) = api.registry.services();
    let index = index.max(api.registry.nodes_index());
    let topics = || vec![WatchTopic::Services, WatchTopic::Nodes];
    if let Some(wait) = api.block_if_unchanged(request, index, topics) {
        return wait;
    }
    let mut selected = TagsByService::new();
    for name in names.keys().filter(|name| request.can_read(ResourceKind::Service, name)) {
        let view = api.registry.service(name);
        let instances = view.instances.iter().map(|listed| &*listed.instance);
        let instances = instances.filter(|instance| {
            instance.service.name == *name
                && request.options.matches_node_meta(&instance.node)
                && request.can_see(&instance.node, None)
        });
        let shapes =
            instances.map(|instance| ServiceNodeJson::new(instance, &api.agent_info.datacenter));
        for shape in filter_items(shapes, filter, &request.scan_budget) {
            let tags = selected.entry(name.clone()).or_default();
            tags.extend(shape.service_tags.iter().cloned());
        }
    }
    ResponseOrWait::Now(api.indexed_reply(request, index, request.render_json(&selected)))
}

/// All hosts.
pub(crate) fn list_nodes(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let filter = request.parse_filter(filter::NODE)?;
    let (index, nodes) = api.registry.nodes();
    if let Some(wait) = api.block_if_unchanged(request, index, || vec![WatchTopic::Nodes]) {
        return Ok(wait);
    }
    let response = api.cached_reply(request, index, |api| {
        let nodes = nodes
            .iter()
            .filter(|node| request.options.matches_node_meta(node) && request.can_see(node, None));
        let shapes = nodes.map(|node| NodeJson::new(node, &api.agent_info.datacenter));
        let mut shapes = filter_items(shapes, filter.as_ref(), &request.scan_budget);
        request.options.sort_by_distance(&mut shapes, |shape| shape.node);
        Ok(request.render_json(&shapes))
    })?;
    Ok(ResponseOrWait::Now(response))
}

/// Returns a host with its instances by id, or `null` if the host is unknown.
pub(crate) fn read_node(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct NodeServicesJson<'a> {
        node: NodeJson<'a>,
        services: BTreeMap<&'a str, ServiceJson<'a>>,
    }
    let filter = request.parse_filter(filter::SERVICE)?;
    host_reply(api, request, |host, datacenter| {
        let json = host.map(|host| {
            let services = host.instances.iter().map(|instance| ServiceJson::new(instance));
            let services =
                filter_items(services, filter.as_ref(), &request.scan_budget).into_iter();
            let services = services.map(|shape| (shape.id, shape)).collect();
            NodeServicesJson { node: NodeJson::new(&host.node, datacenter), services }
        });
        request.render_json(&json)
    })
}

/// Returns a host with a list of its instances. The host is `null` if it is unknown.
pub(crate) fn node_services(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    #[derive(Serialize)]
    #[serde(rename_all = "PascalCase")]
    struct NodeServicesJson<'a> {
        node: Option<NodeJson<'a>>,
        services: Vec<ServiceJson<'a>>,
    }
    let filter = request.parse_filter(filter::SERVICE)?;
    host_reply(api, request, |host, datacenter| {
        let instances = host.into_iter().flat_map(|host| &host.instances);
        let services = instances.map(|instance| ServiceJson::new(instance));
        let services = filter_items(services, filter.as_ref(), &request.scan_budget);
        let node = host.map(|host| NodeJson::new(&host.node, datacenter));
        request.render_json(&NodeServicesJson { node, services })
    })
}

fn host_reply(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
    body: impl FnOnce(Option<&NodeWithInstances>, &str) -> bytes::Bytes,
) -> Result<ResponseOrWait, HttpRejection> {
    let name = request.name_from_path("node name")?;
    let (index, host) = api.registry.node(name);
    if let Some(wait) =
        api.block_if_unchanged(request, index, || vec![WatchTopic::Node(name.to_owned())])
    {
        return Ok(wait);
    }
    let mut host = host.filter(|host| request.can_see(&host.node, None));
    if let Some(NodeWithInstances { node, instances }) = &mut host {
        instances.retain(|instance| request.can_see(node, Some(instance)));
    }
    let body = body(host.as_ref(), &api.agent_info.datacenter);
    Ok(ResponseOrWait::Now(api.indexed_reply(request, index, body)))
}

/// Lists all datacenters, the local one first.
pub(crate) fn list_datacenters(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let all = std::iter::once(&api.agent_info.datacenter).chain(&api.agent_info.other_datacenters);
    request.unindexed_reply(&all.collect::<Vec<_>>())
}
