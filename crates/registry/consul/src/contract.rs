//! The types that the API exchanges with its host.

use crate::acl::{ANONYMOUS_TOKEN, AgentTokenKind};
use base::Time;
use bytes::Bytes;
use health::CheckDefinition;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC};
use registry::WatchTopic;
use registry::model::Status;
use std::borrow::Cow;
use std::time::Duration;

/// An HTTP request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiRequest<'a> {
    /// The HTTP method, such as `GET`.
    pub method: &'a str,
    /// The decoded path, without the query string.
    pub path: Cow<'a, str>,
    /// The decoded query parameters, in order. A name without `=` has an empty value.
    pub query: Vec<(Cow<'a, str>, Cow<'a, str>)>,
    /// The body, empty if there is none. The host must limit its size.
    pub body: &'a [u8],
    /// The ACL token from the request's headers. A `token` parameter takes precedence.
    pub token: Option<&'a str>,
    /// The deadline from an earlier [`ResponseOrWait::Wait`] for this request, or `None` on the
    /// first call. A time in the past, such as [`Time::ZERO`], ends the wait.
    pub until: Option<Time>,
    /// Whether the request is from one of the operator's definition files. Only such requests may
    /// define script checks, and they need no token.
    pub is_from_config: bool,
    /// The agent that has forwarded the request to this server. New sessions belong to it.
    pub origin: Option<&'a str>,
    /// The id of that agent's data directory. An agent of release 1.2 sends none.
    pub origin_data_id: Option<&'a str>,
}

impl<'a> ApiRequest<'a> {
    /// Parses a request. `target` is the HTTP request target, such as `/v1/agent/self?dc=a`.
    ///
    /// # Errors
    /// The response to send if the target cannot be decoded.
    pub fn new(
        method: &'a str,
        target: &'a str,
        body: &'a [u8],
    ) -> Result<ApiRequest<'a>, ApiResponse> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let read = || {
            let pairs = query.split('&').filter(|pair| !pair.is_empty());
            let query = pairs.map(|pair| {
                let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
                Some((percent_decode(name, true)?, percent_decode(value, true)?))
            });
            Some((percent_decode(path, false)?, query.collect::<Option<Vec<_>>>()?))
        };
        let Some((path, query)) = read() else {
            return Err(ApiResponse::text(400, "the URL is not percent-encoded UTF-8"));
        };
        Ok(ApiRequest {
            method,
            path,
            query,
            body,
            token: None,
            until: None,
            is_from_config: false,
            origin: None,
            origin_data_id: None,
        })
    }

    /// The request as the agent of another datacenter handles it. That agent's default token is for
    /// its own clients, so a forwarded request without a token is anonymous.
    #[must_use]
    pub fn forwarded(self, token: Option<&'a str>) -> ApiRequest<'a> {
        ApiRequest {
            token: token.filter(|token| !token.is_empty()).or(Some(ANONYMOUS_TOKEN)),
            ..self
        }
    }

    /// The encoded path and query, for passing the request on.
    #[must_use]
    pub fn target(&self) -> String {
        let encode = |text| percent_encoding::utf8_percent_encode(text, ENCODED_IN_TARGET);
        let mut target = encode(&self.path).to_string();
        for (at, (name, value)) in self.query.iter().enumerate() {
            let separator = if at == 0 { '?' } else { '&' };
            target.push_str(&format!("{separator}{}={}", encode(name), encode(value)));
        }
        target
    }

    /// The secret of the request's ACL token, if it has one.
    #[must_use]
    pub fn token_secret(&self) -> Option<&str> {
        self.parameter("token").filter(|token| !token.is_empty()).or(self.token)
    }

    /// A query parameter's value, or its first value if it is repeated.
    #[must_use]
    pub fn parameter(&self, name: &str) -> Option<&str> {
        self.query.iter().find(|(other, _)| other == name).map(|(_, value)| &**value)
    }

    /// Whether the request's token is checked. Otherwise even an unknown one is accepted.
    #[must_use]
    pub fn needs_token(&self) -> bool {
        let public = ["/", "/v1/status/leader", "/v1/catalog/datacenters"];
        !self.is_from_config && !public.contains(&&*self.path)
    }

    /// Whether the response would be wrong on an agent that lacks its cluster's catalog. Clients
    /// wait for `/v1/status` before they query the catalog, so it counts too.
    #[must_use]
    pub fn needs_catalog(&self) -> bool {
        let reads =
            ["/v1/health/", "/v1/catalog/", "/v1/coordinate/", "/v1/status/", "/v1/quorate/"];
        (self.method == "GET" && reads.iter().any(|prefix| self.path.starts_with(prefix)))
            || self.path == "/v1/catalog/deregister"
            || self.path == crate::SNAPSHOT_PATH
    }

    /// Whether the request may wait for a change after an index.
    #[must_use]
    pub fn is_blocking_query(&self) -> bool {
        let index = self.parameter("index").and_then(|index| index.parse::<u64>().ok());
        index.is_some_and(|index| index > 0)
    }

    /// Whether the request reads keys, and may accept them from a server without a quorum.
    #[must_use]
    pub fn is_stale_key_read(&self) -> bool {
        let is_stale = self.has_parameter("stale") || self.has_parameter("max_stale");
        is_stale && self.method == "GET" && self.path.starts_with("/v1/kv/")
    }

    /// Shortens the `wait` of a blocking query, so that it ends within `limit` despite its jitter.
    pub fn limit_wait(&mut self, limit: Duration) {
        let limit = limit * 16 / 17;
        let nanos = self.parameter("wait").and_then(crate::go_duration::parse).unwrap_or(0);
        let is_short = nanos > 0 && u128::from(nanos.unsigned_abs()) <= limit.as_nanos();
        if self.has_parameter("index") && !is_short {
            self.query.retain(|(name, _)| name != "wait");
            self.query.push(("wait".into(), format!("{}ms", limit.as_millis()).into()));
        }
    }

    /// Whether a query parameter is present, with any value.
    pub(crate) fn has_parameter(&self, name: &str) -> bool {
        self.parameter(name).is_some()
    }
}

/// The result of handling a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResponseOrWait {
    /// The response is ready.
    Now(ApiResponse),
    /// The request is a blocking query that must wait. The host keeps the request until
    /// [`Output::Changed`](registry::Output::Changed) names one of the topics, or until the
    /// deadline has passed. The host then submits the request again, with the request's `until`
    /// field set to this deadline.
    Wait {
        /// The topics that the query waits for.
        topics: Vec<WatchTopic>,
        /// The deadline at which the query returns even without a change.
        until: Time,
    },
}

/// An HTTP response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApiResponse {
    /// The HTTP status code.
    pub status: u16,
    /// All headers except those for connection handling and content length. A response from
    /// another datacenter keeps only the names in `HEADERS` in the agent's `datacenters.rs`, so add
    /// a new header there too.
    pub headers: Vec<(&'static str, Cow<'static, str>)>,
    /// The body: JSON, or plain text for errors. Many responses may share one buffer.
    pub body: Bytes,
}

impl ApiResponse {
    /// A plain text response.
    #[must_use]
    pub fn text(status: u16, text: &str) -> ApiResponse {
        let kind = ("Content-Type", Cow::Borrowed("text/plain; charset=utf-8"));
        ApiResponse { status, headers: vec![kind], body: Bytes::copy_from_slice(text.as_bytes()) }
    }

    /// The response to a method that the endpoint does not support. It lists the supported
    /// `methods`.
    pub(crate) fn method_not_allowed(method: &str, methods: &[&str]) -> ApiResponse {
        let allow = ("Allow", Cow::Owned(format!("OPTIONS,{}", methods.join(","))));
        if method == "OPTIONS" {
            return ApiResponse { status: 200, headers: vec![allow], body: Bytes::new() };
        }
        let mut response = ApiResponse::text(405, &format!("method {method} not allowed"));
        response.headers.push(allow);
        response
    }

    /// The value of the header with exactly this name.
    #[must_use]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| *other == name).map(|(_, value)| &**value)
    }

    /// A JSON response.
    #[must_use]
    pub fn json(status: u16, body: Bytes) -> ApiResponse {
        ApiResponse {
            status,
            headers: vec![("Content-Type", Cow::Borrowed("application/json"))],
            body,
        }
    }
}

/// A side effect that only the host can perform. The host starts all actions, in order, before it
/// sends the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SideEffect {
    /// Starts running this check, replacing any check with the same id. Its record is already
    /// registered. An unchanged definition has no effect, except that a
    /// [`Ttl`](health::CheckKind::Ttl) restarts.
    Start(Box<CheckDefinition>),
    /// Stops the check with this id. Its record has already been removed.
    Stop(String),
    /// A provider has reported the status of its [`Ttl`](health::CheckKind::Ttl) check.
    Report {
        /// The check's id.
        check: String,
        /// The reported status.
        status: Status,
        /// The reported output.
        output: String,
    },
    /// Joins the agents at this address: a host with an optional port.
    Join(String),
    /// Joins the WAN pool at this address.
    JoinWan(String),
    /// Leaves the cluster and shuts down.
    Leave,
    /// Marks the failed agent with this name as having left, and ends its sessions.
    ForceLeave(String),
    /// Marks the failed member of the WAN pool with this name as having left.
    ForceLeaveWan(String),
    /// Replaces one of the agent's own tokens with this secret.
    SetAgentToken(AgentTokenKind, String),
    /// Reloads the configuration.
    Reload,
}

/// Percent-decodes a part of a URL; in a query, `+` is a space. `None` if an escape is malformed or
/// the result is not UTF-8.
#[must_use]
pub fn percent_decode(text: &str, is_query: bool) -> Option<Cow<'_, str>> {
    // The library would keep a malformed escape as text.
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return None;
    }
    if is_query && text.contains('+') {
        return Some(percent_decode(&text.replace('+', " "), false)?.into_owned().into());
    }
    percent_encoding::percent_decode_str(text).decode_utf8().ok()
}

const ENCODED_IN_TARGET: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_');

#[cfg(test)]
mod tests {
    use super::ApiRequest;

    #[test]
    fn a_request_target_is_decoded() {
        let target = "/v1/health/service/a%2Fb+c?passing&filter=%22x+y%22+in+Service.Tags&&tag=";
        let request = ApiRequest::new("GET", target, b"").unwrap();
        assert_eq!(request.path, "/v1/health/service/a/b+c");
        let pairs = [("passing", ""), ("filter", "\"x y\" in Service.Tags"), ("tag", "")];
        assert_eq!(request.query, pairs.map(|(name, value)| (name.into(), value.into())));
        assert_eq!(ApiRequest::new("GET", &request.target(), b"").unwrap(), request);
    }

    #[test]
    fn a_malformed_request_target_is_rejected() {
        for target in ["/%ff", "/%4", "/%", "/%+1", "/?a=%zz", "/?%80"] {
            assert_eq!(ApiRequest::new("GET", target, b"").unwrap_err().status, 400, "{target}");
        }
    }
}
