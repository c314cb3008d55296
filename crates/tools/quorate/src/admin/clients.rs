//! The commands that find a faulty client, end its session and limit its request rate.

use crate::admin::access::Requester;
use crate::admin::answer::Answer;
use crate::admin::commands::CommandInput;
use crate::admin::json::{Json, Object};
use crate::admin::routes::Site;
use axum::body::Body;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use four_letter_words::{NOT_SERVING, Source};
use serde_json::{Value, json};
use server::{Client, Facts, Handle, Remote};
use std::num::NonZeroU32;
use std::sync::Arc;
use web::{blocking, collect};

/// The fields of the response, or the status and text of an error.
type Outcome = Result<Value, (StatusCode, String)>;

pub(crate) fn top(facts: &mut Facts) -> Object {
    object(json!(facts.top()))
}

pub(crate) fn rate_limits(input: &mut CommandInput<'_>) -> Object {
    let limits = input.subject.handle().map(|handle| handle.rate_limits());
    object(json!({ "rate_limits": limits.unwrap_or_default() }))
}

/// Runs an authorized action whose arguments are JSON in the request's body.
pub(crate) async fn act(
    site: Arc<Site>,
    command: &'static str,
    asker: Option<Requester>,
    body: Body,
    action: fn(&Handle, Remote<'_>, &Value) -> Outcome,
) -> Response {
    let body = collect(body, BODY_SIZE_MAX, site.config.idle_max).await.ok();
    let arguments = body.and_then(|body| serde_json::from_slice::<Value>(&body).ok());
    let outcome = blocking(move || {
        let arguments = arguments.ok_or_else(|| invalid("the body must be JSON, up to 4 KiB"))?;
        let (handle, remote) = (site.subject.handle(), asker.as_ref().and_then(Requester::remote));
        let (handle, remote) = handle.zip(remote).ok_or_else(|| failed(NOT_SERVING.to_owned()))?;
        action(handle, remote, &arguments)
    });
    match outcome.await {
        Ok(fields) => Answer::new(command, object(fields)).into_response(),
        Err((status, reason)) => Answer::error(command, status, &reason).into_response(),
    }
}

/// Ends a session: `{"session": "0x100004f2a1c0003"}`.
pub(crate) fn end(handle: &Handle, remote: Remote<'_>, arguments: &Value) -> Outcome {
    let session = crate::top::session_id(arguments["session"].as_str().unwrap_or_default());
    let session = session.map_err(|error| invalid(&format!("session: {error}")))?;
    let ended = handle.end_session(session, remote).map_err(failed)?;
    Ok(json!({ "session": session.to_string(), "ended": ended }))
}

/// Sets a limit: `{"client": "digest:app", "requests_per_second": 100}`. A rate of `null` removes it.
pub(crate) fn limit(handle: &Handle, remote: Remote<'_>, arguments: &Value) -> Outcome {
    let client = arguments["client"].as_str().unwrap_or_default().parse::<Client>();
    let client = client.map_err(|error| invalid(&format!("client: {error}")))?;
    let rate = arguments.get("requests_per_second").cloned();
    let rate = rate.and_then(|rate| serde_json::from_value::<Option<NonZeroU32>>(rate).ok());
    let rate = rate.ok_or_else(|| {
        invalid("requests_per_second: expected a positive integer, or null to remove the limit")
    })?;
    let previous = handle.limit_rate(&client, rate, remote).map_err(failed)?;
    Ok(json!({ "client": client.to_string(), "requests_per_second": rate, "previous": previous }))
}

fn invalid(reason: &str) -> (StatusCode, String) {
    (StatusCode::BAD_REQUEST, reason.to_owned())
}

fn failed(reason: String) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, reason)
}

fn object(fields: Value) -> Object {
    let Value::Object(fields) = fields else { return Object::default() };
    fields.into_iter().map(|(key, value)| (key, converted(value))).collect()
}

fn converted(value: Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Bool(value) => value.into(),
        Value::Number(number) => number.as_i128().map_or(Json::Null, Json::Integer),
        Value::String(text) => text.into(),
        Value::Array(values) => Json::List(values.into_iter().map(converted).collect()),
        Value::Object(_) => object(value).into(),
    }
}

const BODY_SIZE_MAX: usize = 4 << 10;
