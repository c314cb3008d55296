//! Routes a request: finds the row of the `table` that has its method and its path.
//!
//! The first pattern that matches the path decides the endpoint. If no row with that pattern has
//! the request's method, the response is 405, and later patterns are not tried.

mod table;

#[cfg(test)]
mod tests;

pub(crate) use table::ROUTES;
pub use table::{IMPORT_PATH, KEYRING_PATH, SNAPSHOT_PATH};

use crate::acl::{AclAction, RecordKind};
use crate::api::{ApiContext, RoutedRequest};
use crate::contract::{ApiRequest, ApiResponse, ResponseOrWait};
use crate::ensemble_request::RequestParser;
use crate::rejection::HttpRejection;
use crate::unsupported::MissingFeature;

/// Where the host must pass a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestDestination<'r> {
    /// To [`ApiContext::handle_request`], which also rejects unknown paths.
    Registry,
    /// To [`EnsembleRequest::parse`](crate::EnsembleRequest::parse). A host without an ensemble
    /// passes it to [`ApiContext::handle_request`], which explains that one is needed.
    Ensemble,
    /// To [`AclRequest::parse`](crate::acl::AclRequest::parse).
    Acls,
    /// To the host's own code, with the name in the path if the endpoint has one.
    Agent(AgentEndpoint, &'r str),
}

/// An endpoint that the host implements. The host also interprets the method, because it checks the
/// token before it rejects one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentEndpoint {
    /// The cluster's encryption keys.
    Keyring,
    /// The agent's metrics.
    Metrics,
    /// The notes on a service or an instance.
    Notes,
    /// The instance counts of all services, which saves a client one request per service.
    ServiceSummary,
    /// Why each instance of the named service is or is not offered to clients.
    ExplainService,
    /// The import of Consul's keys and sessions.
    Import,
    /// Saving and restoring snapshots.
    Snapshot,
}

/// An endpoint that servers answer from their Raft member. Without servers, a host passes the
/// request to its [destination](ApiRequest::destination).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuorumEndpoint {
    /// The leader's address.
    Leader,
    /// The voters' addresses.
    Peers,
    /// `consul operator raft list-peers`.
    Configuration,
    /// `consul operator raft remove-peer`.
    RemovePeer,
    /// Whether all servers are in sync, and how many may fail.
    AutopilotHealth,
    /// `consul operator autopilot get-config`.
    AutopilotConfiguration,
}

/// One row of the routing table.
pub(crate) struct Route {
    /// `None` for any method.
    method: Option<&'static str>,
    pub(crate) path: PathPattern,
    pub(crate) handler: Handler,
}

/// The paths of an endpoint. The variable part of a path is a name, such as a service or a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PathPattern {
    Exact(&'static str),
    /// This path, with or without a slash at its end.
    OptionalSlash(&'static str),
    /// This text, followed by a name.
    Prefix(&'static str),
    /// A name between these two texts.
    Between(&'static str, &'static str),
    /// This path, alone or followed by a slash and a name.
    Subtree(&'static str),
}

/// What handles the requests of a route.
#[derive(Clone, Copy)]
pub(crate) enum Handler {
    /// This function responds from the registry.
    Registry(EndpointHandler),
    /// This function translates the request into work for the ensemble.
    Ensemble(RequestParser),
    /// An [`AclRequest`](crate::acl::AclRequest) performs this action.
    Acls(RecordKind, AclAction),
    Agent(AgentEndpoint),
    /// A fixed text, which needs no token.
    Greeting,
    Unsupported(MissingFeature),
}

/// A function that responds from the registry.
pub(crate) type EndpointHandler =
    fn(&mut ApiContext<'_>, &RoutedRequest<'_>) -> Result<ResponseOrWait, HttpRejection>;

/// The result of routing a request.
pub(crate) struct RouteMatch<'p> {
    /// The row with the request's method. If the endpoint lacks that method, this is its first row,
    /// whose kind of handler says who must respond.
    pub(crate) route: &'static Route,
    /// The name in the path. It may be empty.
    pub(crate) name: &'p str,
}

impl ApiRequest<'_> {
    /// What the request asks of the servers' quorum, if anything.
    #[must_use]
    pub fn quorum_endpoint(&self) -> Option<QuorumEndpoint> {
        match (self.method, &*self.path) {
            ("GET", "/v1/status/leader") => Some(QuorumEndpoint::Leader),
            ("GET", "/v1/status/peers") => Some(QuorumEndpoint::Peers),
            ("GET", "/v1/operator/raft/configuration") => Some(QuorumEndpoint::Configuration),
            ("DELETE", "/v1/operator/raft/peer") => Some(QuorumEndpoint::RemovePeer),
            ("GET", "/v1/operator/autopilot/health") => Some(QuorumEndpoint::AutopilotHealth),
            ("GET", "/v1/operator/autopilot/configuration") => {
                Some(QuorumEndpoint::AutopilotConfiguration)
            }
            _ => None,
        }
    }

    /// Where the host must pass this request.
    #[must_use]
    pub fn destination(&self) -> RequestDestination<'_> {
        let Some(found) = find_route(self.method, &self.path) else {
            return RequestDestination::Registry;
        };
        match found.route.handler {
            Handler::Registry(_) | Handler::Greeting | Handler::Unsupported(_) => {
                RequestDestination::Registry
            }
            Handler::Ensemble(_) => RequestDestination::Ensemble,
            Handler::Acls(..) => RequestDestination::Acls,
            Handler::Agent(endpoint) => RequestDestination::Agent(endpoint, found.name),
        }
    }
}

/// Routes a request. Callers must use [`RouteMatch::require_method`] before they run the handler.
pub(crate) fn find_route<'p>(method: &str, path: &'p str) -> Option<RouteMatch<'p>> {
    for first in ROUTES {
        let Some(name) = first.path.name_in(path) else { continue };
        if first.accepts(method) {
            return Some(RouteMatch { route: first, name });
        }
        let with_method = rows_of(first.path).find(|route| route.accepts(method));
        return Some(RouteMatch { route: with_method.unwrap_or(first), name });
    }
    None
}

/// What the agent lacks to serve a path of Consul's API.
pub(crate) fn find_missing_feature(path: &str) -> Option<MissingFeature> {
    for route in ROUTES {
        if let Handler::Unsupported(feature) = route.handler
            && route.path.name_in(path).is_some()
        {
            return Some(feature);
        }
    }
    None
}

/// The rows of one endpoint, one for each of its methods.
fn rows_of(path: PathPattern) -> impl Iterator<Item = &'static Route> {
    ROUTES.iter().filter(move |route| route.path == path && route.method.is_some())
}

impl RouteMatch<'_> {
    /// Fails with the response that lists the endpoint's methods, if it lacks this one.
    pub(crate) fn require_method(&self, method: &str) -> Result<(), ApiResponse> {
        if self.route.accepts(method) {
            return Ok(());
        }
        let methods: Vec<&str> =
            rows_of(self.route.path).filter_map(|route| route.method).collect();
        Err(ApiResponse::method_not_allowed(method, &methods))
    }
}

impl Route {
    fn accepts(&self, method: &str) -> bool {
        self.method.is_none_or(|own| own == method)
    }
}

impl PathPattern {
    /// The name in a path, if the path matches. It is empty if the pattern has none.
    fn name_in(self, path: &str) -> Option<&str> {
        match self {
            PathPattern::Exact(exact) if path == exact => Some(""),
            PathPattern::Exact(_) => None,
            PathPattern::OptionalSlash(exact) => match path.strip_prefix(exact)? {
                "" | "/" => Some(""),
                _ => None,
            },
            PathPattern::Prefix(prefix) => path.strip_prefix(prefix),
            PathPattern::Between(prefix, suffix) => path.strip_circumfix(prefix, suffix),
            PathPattern::Subtree(root) => match path.strip_prefix(root)? {
                "" => Some(""),
                rest => rest.strip_prefix('/'),
            },
        }
    }
}
