//! The commands that find a faulty client, end its session and limit its request rate.

use crate::admin::access::RequestCredentials;
use crate::admin::commands::CommandInput;
use crate::admin::json::{Json, JsonObject};
use crate::admin::response::CommandResponse;
use crate::admin::routes::AdminState;
use axum::body::Body;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use member_status::{NOT_SERVING, ServerDataSource};
use serde_json::{Value, json};
use server::{AdminCaller, RateLimitKey, ServerHandle, ServerView};
use std::net::Ipv4Addr;
use std::num::NonZeroU32;
use std::sync::Arc;
use web::{read_body, run_blocking};

/// The fields of the response, or the status and text of an error.
type ActionResult = Result<Value, (StatusCode, String)>;

pub(crate) fn top_clients(view: &mut ServerView) -> JsonObject {
    to_ordered_object(json!(view.top_usage()))
}

pub(crate) fn rate_limits(input: &mut CommandInput<'_>) -> JsonObject {
    let limits = input.server_ref.handle().map(|handle| handle.rate_limits());
    to_ordered_object(json!({ "rate_limits": limits.unwrap_or_default() }))
}

/// Runs an authorized action whose arguments are JSON in the request's body.
pub(crate) async fn run_action(
    state: Arc<AdminState>,
    command: &'static str,
    asker: Option<RequestCredentials>,
    body: Body,
    action: fn(&ServerHandle, AdminCaller<'_>, &Value) -> ActionResult,
) -> Response {
    let body = read_body(body, BODY_SIZE_MAX, state.config.idle_max).await.ok();
    let arguments = body.and_then(|body| serde_json::from_slice::<Value>(&body).ok());
    let outcome = run_blocking(move || {
        let arguments =
            arguments.ok_or_else(|| bad_request("the body must be JSON, up to 4 KiB"))?;
        let (handle, remote) = (
            state.server_ref.handle(),
            asker.as_ref().and_then(RequestCredentials::parse_credentials),
        );
        let (handle, remote) =
            handle.zip(remote).ok_or_else(|| service_unavailable(NOT_SERVING.to_owned()))?;
        action(handle, remote, &arguments)
    });
    match outcome.await {
        Ok(fields) => CommandResponse::new(command, to_ordered_object(fields)).into_response(),
        Err((status, reason)) => CommandResponse::error(command, status, &reason).into_response(),
    }
}

/// Runs `NAME JSON` from the control socket, whose users need no further authorization.
pub(crate) fn run_local_command(handle: &ServerHandle, line: &str) -> Result<String, String> {
    let (name, arguments) = line.split_once(' ').unwrap_or((line, "null"));
    let arguments: Value = serde_json::from_str(arguments).map_err(|error| error.to_string())?;
    let address = Ipv4Addr::LOCALHOST.into();
    let caller = AdminCaller { address, scheme: "ip", credentials: None, subject: None };
    let result = match name {
        "top" => Ok(json!(handle.server_view().ok_or(NOT_SERVING)?.top_usage())),
        "rate_limits" => Ok(json!({ "rate_limits": handle.rate_limits() })),
        "end_session" => end_session(handle, caller, &arguments),
        "limit_rate" => set_rate_limit(handle, caller, &arguments),
        _ => Err(bad_request("this server does not know the command: upgrade it")),
    };
    result.map(|fields| fields.to_string()).map_err(|(_, why)| why)
}

/// Ends a session: `{"session": "0x100004f2a1c0003"}`.
pub(crate) fn end_session(
    handle: &ServerHandle,
    remote: AdminCaller<'_>,
    arguments: &Value,
) -> ActionResult {
    let session = crate::top::parse_session_id(arguments["session"].as_str().unwrap_or_default());
    let session = session.map_err(|error| bad_request(&format!("session: {error}")))?;
    let ended = handle.end_session(session, remote).map_err(service_unavailable)?;
    Ok(json!({ "session": session.to_string(), "ended": ended }))
}

/// Sets a limit: `{"client": "digest:app", "requests_per_second": 100}`. A rate of `null` removes
/// it.
pub(crate) fn set_rate_limit(
    handle: &ServerHandle,
    remote: AdminCaller<'_>,
    arguments: &Value,
) -> ActionResult {
    let key = arguments["client"].as_str().unwrap_or_default().parse::<RateLimitKey>();
    let key = key.map_err(|error| bad_request(&format!("client: {error}")))?;
    let rate = arguments.get("requests_per_second").cloned();
    let rate = rate.and_then(|rate| serde_json::from_value::<Option<NonZeroU32>>(rate).ok());
    let rate = rate.ok_or_else(|| {
        bad_request("requests_per_second: expected a positive integer, or null to remove the limit")
    })?;
    let previous = handle.set_rate_limit(&key, rate, remote).map_err(service_unavailable)?;
    Ok(json!({ "client": key.to_string(), "requests_per_second": rate, "previous": previous }))
}

fn bad_request(reason: &str) -> (StatusCode, String) {
    (StatusCode::BAD_REQUEST, reason.to_owned())
}

fn service_unavailable(reason: String) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, reason)
}

fn to_ordered_object(fields: Value) -> JsonObject {
    let Value::Object(fields) = fields else { return JsonObject::default() };
    fields.into_iter().map(|(key, value)| (key, to_ordered_json(value))).collect()
}

fn to_ordered_json(value: Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => value.into(),
        Value::Number(number) => number.as_i128().map_or(Json::Null, Json::Integer),
        Value::String(text) => text.into(),
        Value::Array(values) => Json::List(values.into_iter().map(to_ordered_json).collect()),
        Value::Object(_) => to_ordered_object(value).into(),
    }
}

const BODY_SIZE_MAX: usize = 4 << 10;
