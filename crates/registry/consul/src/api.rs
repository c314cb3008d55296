//! Handles one request: routes it to its endpoint, implements blocking queries, and renders the
//! JSON.

use crate::acl::{ANONYMOUS_TOKEN, AccessLevel, ResourceKind, TokenPermissions};
use crate::agent_info::AgentInfo;
use crate::cache::ResponseBodyCache;
use crate::contract::{ApiRequest, ApiResponse, ResponseOrWait, SideEffect};
use crate::filter::{FieldSchema, Filter, RegexScanBudget};
use crate::options::QueryOptions;
use crate::rejection::HttpRejection;
use crate::routes::{self, EndpointHandler, Handler};
use base::{Time, WallTime};
use bytes::Bytes;
use registry::view::{InstanceView, NodeView};
use registry::{Registry, WatchTopic};
use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};
use std::borrow::Cow;
use std::cell::Cell;
use std::time::Duration;

/// The API context for one request. The API never blocks, so a single lock around all of its state
/// is enough.
///
/// # Duties of the host
///
/// 1. Convert each HTTP request into an [`ApiRequest`]. If its
///    [`destination`](ApiRequest::destination) is the registry, call
///    [`handle_request`](ApiContext::handle_request).
/// 2. Perform the registry's outputs, then the [`SideEffect`]s.
/// 3. Send a [`ResponseOrWait::Now`] to the client. After a [`ResponseOrWait::Wait`], keep the
///    request and submit it again as that variant describes.
#[derive(Debug)]
pub struct ApiContext<'a> {
    /// This agent's registry.
    pub registry: &'a mut Registry,
    /// The response cache, shared by all requests.
    pub cache: &'a mut ResponseBodyCache,
    /// Information about this agent and the other members.
    pub agent_info: &'a AgentInfo,
    /// The current time on the host's monotonic clock.
    pub now: Time,
    /// The wall-clock time, used only for display.
    pub wall: WallTime,
    /// Receives the registry's outputs.
    pub out: &'a mut Vec<registry::Output>,
    /// Receives the actions that the host must perform.
    pub side_effects: &'a mut Vec<SideEffect>,
}

/// A routed request with its parsed options.
#[derive(Clone, Debug)]
pub(crate) struct RoutedRequest<'r> {
    pub(crate) request: &'r ApiRequest<'r>,
    /// The part of the path after the endpoint, such as the name of a service.
    pub(crate) rest: &'r str,
    pub(crate) options: QueryOptions<'r>,
    pub(crate) scan_budget: RegexScanBudget,
    /// What the request's token may do.
    pub(crate) rules: &'r TokenPermissions,
    /// Whether anything was removed from the result because the token may not read it.
    is_filtered: Cell<bool>,
}

impl ApiContext<'_> {
    /// Returns the response to a request, or the topics that a blocking query waits for.
    pub fn handle_request(&mut self, request: &ApiRequest<'_>) -> ResponseOrWait {
        let wait = self.dispatch(request);
        wait.unwrap_or_else(|rejection| ResponseOrWait::Now(rejection.to_response()))
    }

    fn dispatch(&mut self, request: &ApiRequest<'_>) -> Result<ResponseOrWait, HttpRejection> {
        let Some(found) = routes::find_route(request.method, &request.path) else {
            return Err(self.not_served_error(&request.path));
        };
        match found.route.handler {
            Handler::Registry(endpoint) => match found.require_method(request.method) {
                Ok(()) => self.run_endpoint(endpoint, request, found.name),
                Err(response) => Ok(ResponseOrWait::Now(response)),
            },
            Handler::Greeting => Ok(ResponseOrWait::Now(ApiResponse::text(200, "Quorate agent"))),
            // The host passes on the requests of its own routes only if it cannot serve them.
            Handler::Ensemble(_)
            | Handler::Acls(..)
            | Handler::Agent(_)
            | Handler::Unsupported(_) => Err(self.not_served_error(&request.path)),
        }
    }

    fn not_served_error(&self, path: &str) -> HttpRejection {
        match routes::find_missing_feature(path) {
            Some(feature) => feature.rejection(&self.agent_info.acl),
            None => HttpRejection::new(404, format!("no such endpoint: {path}")),
        }
    }

    fn run_endpoint(
        &mut self,
        endpoint: EndpointHandler,
        request: &ApiRequest<'_>,
        rest: &str,
    ) -> Result<ResponseOrWait, HttpRejection> {
        let options = QueryOptions::parse(request, self.agent_info)?;
        let permissions = match self.agent_info.acl.rules_for_secret(request.token_secret()) {
            _ if !request.needs_token() => TokenPermissions::unrestricted(),
            Ok(permissions) => permissions,
            Err(response) => return Ok(ResponseOrWait::Now(response)),
        };
        let routed_request = RoutedRequest {
            request,
            rest,
            options,
            scan_budget: RegexScanBudget::default(),
            rules: permissions,
            is_filtered: Cell::new(false),
        };
        let wait = endpoint(self, &routed_request)?;
        routed_request.check_scan_budget()?;
        Ok(wait)
    }

    /// Returns a [`ResponseOrWait::Wait`] if the client already has the result at `index` and must
    /// block.
    pub(crate) fn block_if_unchanged(
        &self,
        request: &RoutedRequest<'_>,
        index: u64,
        topics: impl FnOnce() -> Vec<WatchTopic>,
    ) -> Option<ResponseOrWait> {
        let has = request.options.index;
        // Do not block on an index that this agent has not reached yet: the client got that index
        // from another agent.
        if has == 0 || has < index || has > self.registry.index() {
            return None;
        }
        self.block_until_timeout(request, topics)
    }

    /// Returns a [`ResponseOrWait::Wait`] if the client's wait time has not expired.
    pub(crate) fn block_until_timeout(
        &self,
        request: &RoutedRequest<'_>,
        topics: impl FnOnce() -> Vec<WatchTopic>,
    ) -> Option<ResponseOrWait> {
        let until = request
            .request
            .until
            .unwrap_or_else(|| self.now + add_jitter(request.options.wait, self.now));
        (until > self.now).then(|| ResponseOrWait::Wait { topics: topics(), until })
    }

    /// Responds with a cached body. Clients share the body if they have the same query, the same
    /// ACL rules and the same index.
    pub(crate) fn cached_reply(
        &mut self,
        request: &RoutedRequest<'_>,
        index: u64,
        body: impl FnOnce(&mut Self) -> Result<Bytes, HttpRejection>,
    ) -> Result<ApiResponse, HttpRejection> {
        let query = request.request.query.iter().map(|(name, value)| (&**name, &**value));
        let query = query.filter(|(name, _)| !WITHOUT_EFFECT.contains(name));
        // Round-trip times change without a new index, so results sorted by them are not cached.
        let is_shared = request.options.distances.is_none();
        let key = (request.rules.visibility_hash(), &*request.request.path);
        if is_shared && let Some((body, is_filtered)) = self.cache.find(key, query, index) {
            request.is_filtered.set(is_filtered);
            return Ok(self.indexed_reply(request, index, body));
        }
        let body = body(self)?;
        request.check_scan_budget()?;
        if is_shared {
            self.cache.store_for_last_lookup(index, &body, request.is_filtered.get());
        }
        Ok(self.indexed_reply(request, index, body))
    }

    /// A response with the headers that clients expect from endpoints that support blocking
    /// queries.
    pub(crate) fn indexed_reply(
        &self,
        request: &RoutedRequest<'_>,
        index: u64,
        body: Bytes,
    ) -> ApiResponse {
        let mut response = ApiResponse::json(200, body);
        // Report at least 1: a client that passed index 0 back in its next query would never block.
        let index = Cow::Owned(index.max(1).to_string());
        let mut set = |name, value| response.headers.push((name, value));
        set("X-Consul-Index", index);
        set("X-Consul-KnownLeader", Cow::Borrowed("true"));
        set("X-Consul-LastContact", Cow::Borrowed("0"));
        set("X-Consul-Effective-Consistency", Cow::Borrowed("stale"));
        set("X-Consul-Default-ACL-Policy", Cow::Borrowed(self.agent_info.acl.default_policy()));
        set("X-Consul-Query-Backend", Cow::Borrowed("blocking-query"));
        // As in Consul, an anonymous client is not told that ACLs have filtered the result.
        if request.is_filtered.get()
            && request.request.token_secret().is_some_and(|it| it != ANONYMOUS_TOKEN)
        {
            set("X-Consul-Results-Filtered-By-ACLs", Cow::Borrowed("true"));
        }
        if request.options.cached {
            set("X-Cache", Cow::Borrowed("HIT"));
            set("Age", Cow::Borrowed("0"));
        }
        if self.registry.is_partial() {
            set("X-Quorate-Partial", Cow::Borrowed("true"));
        }
        if let Some(saved) = self.registry.saved_at() {
            let seconds = (self.wall.0 - saved.0).max(0) / 1000;
            set("X-Quorate-Age", Cow::Owned(seconds.to_string()));
        }
        response
    }
}

impl RoutedRequest<'_> {
    /// Whether a list may include the resource with this name.
    pub(crate) fn can_read(&self, resource: ResourceKind, name: &str) -> bool {
        let is_allowed = self.rules.allows(resource, AccessLevel::Read, name);
        self.is_filtered.set(self.is_filtered.get() || !is_allowed);
        is_allowed
    }

    /// Whether the token may see an instance in a list. The same test applies to the checks of the
    /// instance and of its host.
    pub(crate) fn can_see(&self, node: &NodeView, instance: Option<&InstanceView>) -> bool {
        self.can_read(ResourceKind::Node, &node.name)
            && instance.is_none_or(|it| self.can_read(ResourceKind::Service, &it.service.name))
    }

    /// Requires write access to the resource with this name.
    pub(crate) fn require_write(
        &self,
        resource: ResourceKind,
        name: &str,
    ) -> Result<(), HttpRejection> {
        self.rules.require_access(resource, AccessLevel::Write, name)
    }

    /// The rest of the path as a name. An empty name is an error.
    pub(crate) fn name_from_path(&self, what: &str) -> Result<&str, HttpRejection> {
        if self.rest.is_empty() {
            return Err(HttpRejection::bad_request(format!("Missing {what}")));
        }
        Ok(self.rest)
    }

    /// Parses the client's filter expression for objects with these fields.
    pub(crate) fn parse_filter(
        &self,
        fields: &'static [FieldSchema],
    ) -> Result<Option<Filter>, HttpRejection> {
        let text = self.options.filter;
        if text.trim().is_empty() {
            return Ok(None);
        }
        let error = |error| HttpRejection::bad_request(format!("Invalid filter, {error}"));
        Filter::parse(text, fields).map(Some).map_err(error)
    }

    fn check_scan_budget(&self) -> Result<(), HttpRejection> {
        if !self.scan_budget.is_exceeded() {
            return Ok(());
        }
        let text = "Invalid filter: `matches` would scan too much text; filter by a tag first";
        Err(HttpRejection::bad_request(text))
    }

    /// A query parameter that is specific to this endpoint.
    pub(crate) fn parameter(&self, name: &str) -> Option<&str> {
        self.request.parameter(name)
    }

    /// Renders JSON, pretty-printed if the client asked for that.
    pub(crate) fn render_json<T: Serialize + ?Sized>(&self, value: &T) -> Bytes {
        to_json_bytes(value, self.options.pretty)
    }

    /// A JSON response without an index.
    pub(crate) fn unindexed_reply<T: Serialize + ?Sized>(
        &self,
        value: &T,
    ) -> Result<ResponseOrWait, HttpRejection> {
        Ok(ResponseOrWait::Now(ApiResponse::json(200, self.render_json(value))))
    }
}

/// Adds jitter of up to a sixteenth to a wait time, as Consul does, so that clients that started
/// together do not return together.
pub(crate) fn add_jitter(wait: Duration, now: Time) -> Duration {
    let part = now.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 48;
    wait + wait / 16 * u32::try_from(part).unwrap_or(0) / (1 << 16)
}

/// Renders JSON, optionally pretty-printed.
pub(crate) fn to_json_bytes<T: Serialize + ?Sized>(value: &T, is_pretty: bool) -> Bytes {
    to_json_bytes_with_capacity(value, is_pretty, 0)
}

/// The same for a long value. A buffer that doubles as it fills would take up to twice the memory.
pub(crate) fn to_json_bytes_with_capacity<T: Serialize + ?Sized>(
    value: &T,
    is_pretty: bool,
    capacity: usize,
) -> Bytes {
    let mut bytes = Vec::with_capacity(capacity);
    let written = if is_pretty {
        let form = PrettyFormatter::with_indent(b"    ");
        value.serialize(&mut Serializer::with_formatter(&mut bytes, form))
    } else {
        value.serialize(&mut Serializer::new(&mut bytes))
    };
    written.expect("all keys are strings, and writing to memory never fails");
    if is_pretty {
        bytes.push(b'\n');
    }
    bytes.into()
}

/// Query parameters that do not affect the response body.
const WITHOUT_EFFECT: &[&str] = &[
    "index",
    "wait",
    "stale",
    "consistent",
    "cached",
    "max_stale",
    "dc",
    "ns",
    "partition",
    "token",
    "hash",
];
