//! The endpoints for KV keys, sessions and locks. Consul stores this data in its servers; Quorate
//! stores it in an ensemble.
//!
//! [`EnsembleRequest::parse`] parses a request into a task, the host program executes the task, and
//! the methods of [`EnsembleRequest`] build the response. The host program owns the connection to
//! the ensemble.

pub(crate) mod import;
mod indexes;
mod json_types;
pub(crate) mod keys;
pub(crate) mod sessions;
pub(crate) mod transactions;

use crate::acl::{AccessLevel, ResourceKind, TokenPermissions};
use crate::agent_info::AgentInfo;
use crate::api::{add_jitter, to_json_bytes, to_json_bytes_with_capacity};
use crate::contract::{ApiRequest, ApiResponse};
use crate::kv::{
    IndexOffset, KEY_MAX_BYTES, KeyValueEntry, Operation, SLASHES_MAX, SessionRecord, ZnodeLayout,
};
use crate::options::QueryOptions;
use crate::rejection::HttpRejection;
use crate::routes::{self, Handler};
use base::Time;
use serde::Serialize;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

/// A request that only an ensemble can serve.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnsembleRequest {
    /// The task to execute.
    pub task: EnsembleAction,
    /// Set if the request is a blocking query.
    pub wait: Option<BlockingQueryParams>,
    /// Whether the client accepts data of any age from a single server.
    pub is_stale: bool,
    /// Set if it accepts such data only up to this age.
    pub max_stale: Option<Duration>,
    /// What the request's token may do.
    pub rules: Arc<TokenPermissions>,
    format: ResponseFormat,
    is_pretty: bool,
    index_offset: IndexOffset,
}

/// The work that a request needs from the ensemble.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EnsembleAction {
    /// Apply these operations atomically. Respond with [`EnsembleRequest::outcome_response`].
    Operations(Vec<Operation>),
    /// Create a session. Respond with [`EnsembleRequest::session_created_response`].
    CreateSession(SessionRecord),
    /// End the session with this id. Call [`EnsembleRequest::authorize_session_change`] first, and
    /// respond with [`EnsembleRequest::session_ended_response`].
    EndSession(String),
    /// Renew the session with this id. Call [`EnsembleRequest::authorize_session_change`] first,
    /// and respond with [`EnsembleRequest::sessions_response`].
    RenewSession(String),
    /// List the selected sessions. Respond with [`EnsembleRequest::sessions_response`].
    Sessions(SessionSelector),
}

/// Which sessions to list.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionSelector {
    /// All sessions.
    All,
    /// The session with this id.
    Id(String),
    /// The sessions of this host.
    Node(String),
}

/// The parameters of a blocking query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockingQueryParams {
    /// The index that the client already has. The query blocks until the result has a higher index.
    pub index: u64,
    /// How long the query may block.
    pub time: Duration,
}

/// How current the server is whose data a response has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaderContact {
    /// Whether the server has a leader.
    pub is_known: bool,
    /// The time since its last contact with one.
    pub age: Duration,
}

impl LeaderContact {
    /// The header that has [`is_known`](LeaderContact::is_known).
    pub const KNOWN_HEADER: &str = "X-Consul-KnownLeader";
    const AGE_HEADER: &str = "X-Consul-LastContact";

    /// Puts this into a response, in place of what the response has said before.
    #[must_use]
    pub fn set_headers(self, mut response: ApiResponse) -> ApiResponse {
        let headers = &mut response.headers;
        headers.retain(|(name, _)| ![Self::KNOWN_HEADER, Self::AGE_HEADER].contains(name));
        headers.push((Self::KNOWN_HEADER, self.is_known.to_string().into()));
        headers.push((Self::AGE_HEADER, self.age.as_millis().to_string().into()));
        response
    }
}

/// The format of a response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ResponseFormat {
    /// Keys in JSON.
    Entries,
    /// The raw value.
    Value,
    /// Key names in JSON. Each name is truncated after its first separator. The search for the
    /// separator begins at the byte offset `start`.
    Names {
        start: usize,
        separator: String,
    },
    /// `true` if the write succeeded, and otherwise `false`.
    Success,
    Transaction,
    Sessions,
}

impl EnsembleRequest {
    /// Parses a request. `None` if its endpoint does not need an ensemble.
    #[must_use]
    pub fn parse(
        request: &ApiRequest<'_>,
        agent_info: &AgentInfo,
        now: Time,
    ) -> Option<Result<EnsembleRequest, ApiResponse>> {
        let found = routes::find_route(request.method, &request.path)?;
        let Handler::Ensemble(parser) = found.route.handler else { return None };
        if let Err(response) = found.require_method(request.method) {
            return Some(Err(response));
        }
        Some(parse_routed_request(request, parser, found.name, agent_info, now))
    }

    /// Whether the client accepts data of this age from a single server.
    #[must_use]
    pub fn accepts_age(&self, age: Duration) -> bool {
        self.is_stale || self.max_stale.is_some_and(|max| age <= max)
    }

    fn json_response<T: Serialize + ?Sized>(&self, status: u16, value: &T) -> ApiResponse {
        ApiResponse::json(status, to_json_bytes(value, self.is_pretty))
    }

    /// The same for JSON that has these keys.
    fn keys_response(
        &self,
        status: u16,
        value: &impl Serialize,
        entries: &[KeyValueEntry],
    ) -> ApiResponse {
        let capacity = json_types::estimate_json_length(entries);
        ApiResponse::json(status, to_json_bytes_with_capacity(value, self.is_pretty, capacity))
    }
}

/// Parses a request. The second argument is the name in its path.
pub(crate) type RequestParser = fn(&ApiRequest<'_>, &str, &AgentInfo) -> ParsedRequest;

/// A request's task and response format, or the response that rejects it.
pub(crate) type ParsedRequest = Result<(EnsembleAction, ResponseFormat), ApiResponse>;

fn parse_routed_request(
    request: &ApiRequest<'_>,
    parser: RequestParser,
    rest: &str,
    agent_info: &AgentInfo,
    now: Time,
) -> Result<EnsembleRequest, ApiResponse> {
    let options =
        QueryOptions::parse(request, agent_info).map_err(|rejection| rejection.to_response())?;
    let (action, format) = parser(request, rest, agent_info)?;
    let permissions = Arc::clone(agent_info.acl.rules_for_stored_data(request.token_secret())?);
    match &action {
        EnsembleAction::Operations(operations) => {
            authorize_operations(operations, &format, &permissions, agent_info)?;
        }
        EnsembleAction::CreateSession(session) => {
            permissions.check_access(ResourceKind::Session, AccessLevel::Write, &session.node)?
        }
        EnsembleAction::EndSession(_)
        | EnsembleAction::RenewSession(_)
        | EnsembleAction::Sessions(_) => {}
    }
    let time = add_jitter(options.wait, now);
    let is_read = request.method == "GET";
    let params = (options.index > 0).then_some(BlockingQueryParams { index: options.index, time });
    Ok(EnsembleRequest {
        task: action,
        wait: params,
        is_stale: is_read && options.stale && options.max_stale.is_none(),
        max_stale: options.max_stale.filter(|_| is_read),
        rules: permissions,
        format,
        is_pretty: options.pretty,
        index_offset: IndexOffset::default(),
    })
}

/// Fails with the response for the first operation that the token may not perform.
fn authorize_operations(
    operations: &[Operation],
    format: &ResponseFormat,
    permissions: &TokenPermissions,
    agent_info: &AgentInfo,
) -> Result<(), ApiResponse> {
    let is_transaction = *format == ResponseFormat::Transaction;
    for (at, operation) in operations.iter().enumerate() {
        // As in Consul, a `get` of a key that the token may not read does not fail the transaction.
        // The result of that `get` is omitted instead.
        if is_transaction && matches!(operation, Operation::Get(_) | Operation::GetOrEmpty(_)) {
            continue;
        }
        let Err(rejection) = authorize(operation, permissions, agent_info) else { continue };
        if is_transaction {
            return Err(transactions::invalid_operation_response(at, rejection.text));
        }
        return Err(rejection.to_response());
    }
    Ok(())
}

/// Requires the access that an operation needs. The results of list operations are filtered by
/// access later.
fn authorize(
    operation: &Operation,
    permissions: &TokenPermissions,
    agent_info: &AgentInfo,
) -> Result<(), HttpRejection> {
    match operation {
        Operation::Set { key, .. }
        | Operation::Lock { key, .. }
        | Operation::Unlock { key, .. }
        | Operation::Delete { key, .. }
        | Operation::Free { key, .. } => {
            permissions.require_access(ResourceKind::Key, AccessLevel::Write, key)
        }
        Operation::Get(key)
        | Operation::GetOrEmpty(key)
        | Operation::CheckIndex(key, _)
        | Operation::CheckSession(key, _)
        | Operation::CheckAbsent(key) => {
            permissions.require_access(ResourceKind::Key, AccessLevel::Read, key)
        }
        Operation::List(prefix) | Operation::Names(prefix) if agent_info.acl.guards_key_lists => {
            permissions.require_access(ResourceKind::Key, AccessLevel::List, prefix)
        }
        Operation::List(_) | Operation::Names(_) => Ok(()),
        Operation::DeleteAll { prefix, .. } => permissions.require_all_keys(prefix),
        Operation::Restore(_) => permissions.require_all_keys(""),
    }
}

/// Adds the index and leader headers that clients expect.
pub(crate) fn with_index_headers(mut response: ApiResponse, index: u64) -> ApiResponse {
    // Report at least 1: a client that passed index 0 back in its next query would never block.
    response.headers.push(("X-Consul-Index", Cow::Owned(index.max(1).to_string())));
    with_leader_headers(response)
}

fn with_leader_headers(response: ApiResponse) -> ApiResponse {
    LeaderContact { is_known: true, age: Duration::ZERO }.set_headers(response)
}

/// The response to a request whose body exceeds the host's limit of `bytes_max`, or the lower limit
/// of the endpoint in `target`.
#[must_use]
pub fn body_too_large_response(target: &str, bytes_max: usize) -> ApiResponse {
    let is_stored = ["/v1/kv", "/v1/txn"].iter().any(|path| target.starts_with(path));
    too_large_response(if is_stored { VALUE_MAX } else { bytes_max })
}

/// Clients match on this text. Terraform splits its state after "too large", and Vault looks for
/// "is too large", or for "Value exceeds" in older versions.
fn too_large_response(bytes_max: usize) -> ApiResponse {
    let text = format!("Request body is too large. Value exceeds {bytes_max} byte limit");
    ApiResponse::text(413, &text)
}

/// Rejects a key or prefix that exceeds the limits.
fn check_key_limits(key: &str) -> Result<String, ApiResponse> {
    if ZnodeLayout::is_within_limits(key) {
        return Ok(key.to_owned());
    }
    let text = format!("a key may have at most {KEY_MAX_BYTES} bytes and {SLASHES_MAX} slashes");
    Err(ApiResponse::text(413, &text))
}

fn bad_request(text: &str) -> ApiResponse {
    HttpRejection::bad_request(text).to_response()
}

/// The maximum size of a value, in bytes, as in Consul.
const VALUE_MAX: usize = 512 << 10;
