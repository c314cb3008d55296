//! The routing table of the endpoints that are served from the registry: it maps a method and a
//! path to a handler.
//!
//! Other endpoints are routed elsewhere. The module `ensemble_request` routes the KV, session and
//! transaction endpoints, `acl` routes those for stored ACLs, and `unsupported` lists the endpoints
//! that agents lack. The `agent` crate itself serves `/v1/agent/metrics`,
//! `/v1/operator/keyring` and the paths under `/v1/quorate/`.

use crate::api::{ApiContext, RoutedRequest};
use crate::contract::ResponseOrWait;
use crate::rejection::HttpRejection;
use crate::{
    acl, agent, catalog, check_endpoints, coordinates, external, health, maintenance, membership,
    registration,
};

/// The handler of one endpoint.
pub(crate) type EndpointHandler =
    fn(&mut ApiContext<'_>, &RoutedRequest<'_>) -> Result<ResponseOrWait, HttpRejection>;

/// One entry of the routing table.
pub(crate) struct Route {
    pub(crate) method: &'static str,
    /// The path. If it ends with `/`, it is a prefix, and the rest of the request's path is a name.
    pub(crate) path: &'static str,
    pub(crate) endpoint: EndpointHandler,
}

/// The result of routing a request.
pub(crate) enum RouteMatch<'p> {
    /// The handler, with the rest of the path.
    Endpoint(EndpointHandler, &'p str),
    /// The path exists, but supports only this method.
    OtherMethod(&'static str),
    Nothing,
}

/// Routes a request. The first route whose path matches wins.
pub(crate) fn find_route<'p>(method: &str, path: &'p str) -> RouteMatch<'p> {
    let fits = |route: &'static Route| {
        let rest = path.strip_prefix(route.path)?;
        (rest.is_empty() || route.path.ends_with('/')).then_some((route, rest))
    };
    match ROUTES.iter().find_map(fits) {
        Some((route, rest)) if route.method == method => RouteMatch::Endpoint(route.endpoint, rest),
        Some((route, _)) => RouteMatch::OtherMethod(route.method),
        None => RouteMatch::Nothing,
    }
}

const fn get(path: &'static str, endpoint: EndpointHandler) -> Route {
    Route { method: "GET", path, endpoint }
}

const fn put(path: &'static str, endpoint: EndpointHandler) -> Route {
    Route { method: "PUT", path, endpoint }
}

/// The routes, with the most frequently used ones first. If one path is a prefix of another, the
/// longer path must come first.
pub(crate) const ROUTES: &[Route] = &[
    get("/v1/health/service/", health::service_health),
    get("/v1/catalog/service/", catalog::list_instances),
    get("/v1/catalog/services", catalog::list_services),
    get("/v1/catalog/nodes", catalog::list_nodes),
    get("/v1/catalog/node/", catalog::read_node),
    get("/v1/catalog/node-services/", catalog::node_services),
    get("/v1/catalog/datacenters", catalog::list_datacenters),
    get("/v1/health/node/", health::node_checks),
    get("/v1/health/checks/", health::service_checks),
    get("/v1/health/state/", health::checks_in_state),
    get("/v1/agent/services", agent::list_services),
    get("/v1/agent/checks", agent::list_checks),
    put("/v1/agent/service/register", registration::register_service),
    put("/v1/agent/service/deregister/", registration::deregister_service),
    put("/v1/agent/service/maintenance/", maintenance::set_service_maintenance),
    get("/v1/agent/service/", agent::read_instance),
    get("/v1/agent/health/service/id/", agent::health_by_id),
    get("/v1/agent/health/service/name/", agent::health_by_name),
    put("/v1/agent/check/register", check_endpoints::register_check),
    put("/v1/agent/check/deregister/", check_endpoints::deregister_check),
    put("/v1/agent/check/pass/", check_endpoints::report_passing),
    put("/v1/agent/check/warn/", check_endpoints::report_warning),
    put("/v1/agent/check/fail/", check_endpoints::report_critical),
    put("/v1/agent/check/update/", check_endpoints::update_ttl_check),
    put("/v1/agent/maintenance", maintenance::set_node_maintenance),
    get("/v1/agent/self", membership::describe_self),
    get("/v1/agent/members", membership::list_members),
    put("/v1/agent/join/", membership::join),
    put("/v1/agent/leave", membership::leave),
    put("/v1/agent/force-leave/", membership::force_leave),
    put("/v1/agent/reload", membership::reload),
    put("/v1/catalog/register", external::register),
    put("/v1/catalog/deregister", external::deregister),
    get("/v1/acl/token/self", acl::describe_own_token),
    put("/v1/agent/token/", acl::set_agent_token),
    get("/v1/status/leader", membership::status_leader),
    get("/v1/status/peers", membership::status_peers),
    get("/v1/coordinate/datacenters", coordinates::list_wan_coordinates),
    get("/v1/coordinate/nodes", coordinates::list_coordinates),
    get("/v1/coordinate/node/", coordinates::node_coordinate),
];

#[cfg(test)]
mod tests {
    use super::ROUTES;
    use crate::ensemble_request;
    use crate::unsupported::UNSUPPORTED_ENDPOINTS;

    #[test]
    fn the_manual_lists_every_route_of_this_crate() {
        let manual = include_str!("../../../../docs/registry/consul.md");
        let absent = UNSUPPORTED_ENDPOINTS.iter().flat_map(|(paths, ..)| *paths).copied();
        let stored = ensemble_request::ROUTES.iter().map(|route| route.path);
        for path in ROUTES.iter().map(|route| route.path).chain(stored).chain(absent) {
            let start = format!("{path}{}", if path.ends_with('/') { "" } else { "`" });
            assert!(manual.contains(&start), "{path}");
        }
    }
}
