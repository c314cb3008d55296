//! `/v1/session`.

use super::{
    EnsembleAction, EnsembleRequest, ParsedRequest, ResponseFormat, SessionSelector, bad_request,
    with_index_headers,
};
use crate::acl::{AccessLevel, ResourceKind};
use crate::agent_info::AgentInfo;
use crate::body::BodyFields;
use crate::contract::{ApiRequest, ApiResponse};
use crate::ensemble_request::json_types::SessionJson;
use crate::go_duration;
use crate::kv::SessionRecord;
use crate::rejection::HttpRejection;
use registry::view::MEMBER_CHECK;
use serde_json::json;
use std::time::Duration;

pub(crate) fn parse_create(
    request: &ApiRequest<'_>,
    _rest: &str,
    agent_info: &AgentInfo,
) -> ParsedRequest {
    let owner = request.origin.unwrap_or(&agent_info.name);
    let session = parse_session(request.body, owner, &agent_info.datacenter)
        .map_err(|rejection| rejection.to_response())?;
    Ok((EnsembleAction::CreateSession(session), ResponseFormat::Sessions))
}

pub(crate) fn parse_destroy(
    _request: &ApiRequest<'_>,
    id: &str,
    _site: &AgentInfo,
) -> ParsedRequest {
    Ok((EnsembleAction::EndSession(require_name(id, "session")?), ResponseFormat::Sessions))
}

pub(crate) fn parse_renew(_request: &ApiRequest<'_>, id: &str, _site: &AgentInfo) -> ParsedRequest {
    Ok((EnsembleAction::RenewSession(require_name(id, "session")?), ResponseFormat::Sessions))
}

pub(crate) fn parse_info(_request: &ApiRequest<'_>, id: &str, _site: &AgentInfo) -> ParsedRequest {
    Ok((
        EnsembleAction::Sessions(SessionSelector::Id(require_name(id, "session")?)),
        ResponseFormat::Sessions,
    ))
}

pub(crate) fn parse_list_by_node(
    _request: &ApiRequest<'_>,
    name: &str,
    _site: &AgentInfo,
) -> ParsedRequest {
    Ok((
        EnsembleAction::Sessions(SessionSelector::Node(require_name(name, "node name")?)),
        ResponseFormat::Sessions,
    ))
}

pub(crate) fn parse_list(
    _request: &ApiRequest<'_>,
    _rest: &str,
    _site: &AgentInfo,
) -> ParsedRequest {
    Ok((EnsembleAction::Sessions(SessionSelector::All), ResponseFormat::Sessions))
}

fn require_name(name: &str, what: &str) -> Result<String, ApiResponse> {
    if name.is_empty() { Err(bad_request(&format!("Missing {what}"))) } else { Ok(name.to_owned()) }
}

/// Parses the body of a request to create a session for the agent `owner`. An empty body selects all
/// defaults.
pub(super) fn parse_session(
    body: &[u8],
    owner: &str,
    datacenter: &str,
) -> Result<SessionRecord, HttpRejection> {
    if body.len() > SESSION_MAX_BYTES {
        let text = format!("a session must not exceed {SESSION_MAX_BYTES} bytes");
        return Err(HttpRejection::new(413, text));
    }
    let mut fields = if body.is_empty() { BodyFields::default() } else { BodyFields::parse(body)? };
    fields.ignore(&["ID", "CreateIndex", "ModifyIndex", "Namespace", "Partition"]);
    let delay = if fields.has("LockDelay") {
        fields.take_duration("LockDelay")?
    } else {
        DEFAULT_LOCK_DELAY
    };
    // Consul expects nanoseconds, but some clients send seconds. Treat a value below 1,000 as
    // seconds.
    let is_seconds = delay < Duration::from_nanos(1000);
    let delay = if is_seconds { delay * 1_000_000_000 } else { delay }.min(DELAY_MAX);
    let has_checks = fields.has("Checks") || fields.has("NodeChecks");
    let mut node_checks = fields.take_strings("NodeChecks")?;
    node_checks.extend(fields.take_strings("Checks")?);
    if !has_checks {
        node_checks.push(MEMBER_CHECK.to_owned());
    }
    let (name, node, ttl) =
        (fields.take_string("Name")?, fields.take_string("Node")?, fields.take_string("TTL")?);
    let session = SessionRecord {
        name,
        node: owner.to_owned(),
        agent: SessionRecord::agent_id(owner, datacenter),
        data_id: String::new(),
        has_no_agent: false,
        delay_ms: u64::try_from(delay.as_millis()).unwrap_or(0),
        deletes: parse_delete_behavior(&fields.take_string("Behavior")?)?,
        ttl_ms: parse_ttl_ms(&ttl)?,
        ttl,
        node_checks,
        service_checks: parse_service_checks(&mut fields)?,
    };
    // Unknown fields are not rejected: this is the only request in which Consul accepts them.
    if !node.is_empty() && !node.eq_ignore_ascii_case(owner) {
        let text = "Missing node registration: a session must belong to the agent that creates it";
        return Err(HttpRejection::new(500, format!("{text}, which is {owner:?}")));
    }
    Ok(session)
}

fn parse_service_checks(fields: &mut BodyFields) -> Result<Vec<String>, HttpRejection> {
    let read = |mut check: BodyFields| {
        check.ignore(&["Namespace"]);
        let id = check.take_string("ID")?;
        check.reject_unknown().map(|()| id)
    };
    fields.take_objects("ServiceChecks")?.into_iter().map(read).collect()
}

fn parse_delete_behavior(behavior: &str) -> Result<bool, HttpRejection> {
    match behavior {
        "" | "release" => Ok(false),
        "delete" => Ok(true),
        _ => Err(HttpRejection::new(500, format!("Invalid Behavior setting '{behavior}'"))),
    }
}

/// Parses a TTL into milliseconds, with 0 for a session that needs no renewal. Clients match on the
/// error messages.
fn parse_ttl_ms(ttl: &str) -> Result<u64, HttpRejection> {
    if ttl.is_empty() {
        return Ok(0);
    }
    let Some(nanos) = go_duration::parse(ttl) else {
        let text = format!("Session TTL '{ttl}' invalid: time: invalid duration {ttl:?}");
        return Err(HttpRejection::new(500, text));
    };
    let is_possible = (TTL_MIN_NS..=TTL_MAX_NS).contains(&nanos);
    if nanos != 0 && !is_possible {
        let text = format!("Invalid Session TTL '{nanos}', must be between [10s=24h0m0s]");
        return Err(HttpRejection::new(500, text));
    }
    Ok(u64::try_from(nanos / 1_000_000).unwrap_or(0))
}

impl EnsembleRequest {
    /// Checks that the request's token may renew or end a session.
    ///
    /// # Errors
    /// The response if it may not.
    pub fn authorize_session_change(&self, session: &SessionRecord) -> Result<(), ApiResponse> {
        self.rules.check_access(ResourceKind::Session, AccessLevel::Write, &session.node)
    }

    /// The response with the id of a new session.
    #[must_use]
    pub fn session_created_response(&self, id: &str) -> ApiResponse {
        self.json_response(200, &json!({ "ID": id }))
    }

    /// The response to a request to end a session. The response is the same even if the session had
    /// already ended.
    #[must_use]
    pub fn session_ended_response(&self) -> ApiResponse {
        self.json_response(200, &true)
    }

    /// The response with a list of sessions, each with its id and creation index. `index` is the
    /// index at which a session was last created or ended.
    #[must_use]
    pub fn sessions_response(
        &self,
        index: u64,
        sessions: &[(String, SessionRecord, u64)],
    ) -> ApiResponse {
        if let (EnsembleAction::RenewSession(id), []) = (&self.task, sessions) {
            return ApiResponse::text(404, &format!("Session id '{id}' not found"));
        }
        let sessions = sessions.iter().filter(|(_, session, _)| {
            self.rules.allows(ResourceKind::Session, AccessLevel::Read, &session.node)
        });
        let offset = self.index_offset;
        let shapes = sessions.map(|(id, it, at)| SessionJson::new(id, it, offset.index(*at)));
        let index = offset.index(index);
        with_index_headers(self.json_response(200, &shapes.collect::<Vec<_>>()), index)
    }
}

/// The maximum size of a request to create a session.
const SESSION_MAX_BYTES: usize = 16 << 10;
/// The default lock delay, as in Consul.
const DEFAULT_LOCK_DELAY: Duration = Duration::from_secs(15);
/// The maximum lock delay, as in Consul.
const DELAY_MAX: Duration = Duration::from_secs(60);
/// The minimum and maximum TTL, as in Consul.
const TTL_MIN_NS: i64 = 10_000_000_000;
const TTL_MAX_NS: i64 = 86_400_000_000_000;
