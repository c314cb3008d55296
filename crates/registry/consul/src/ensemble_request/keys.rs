//! `/v1/kv`.

use super::{
    EnsembleAction, EnsembleRequest, ParsedRequest, ResponseFormat, VALUE_MAX, bad_request,
    check_key_limits, too_large_response, with_index_headers,
};
use crate::acl::{AccessLevel, ResourceKind};
use crate::agent_info::AgentInfo;
use crate::contract::{ApiRequest, ApiResponse};
use crate::ensemble_request::json_types::KeyJson;
use crate::kv::{Operation, OperationError, TxnOutcome};
use bytes::Bytes;
use std::borrow::Cow;

pub(crate) fn parse_get_request(
    request: &ApiRequest<'_>,
    key: &str,
    _site: &AgentInfo,
) -> ParsedRequest {
    let (operation, format) = parse_get(request, &check_key_limits(key)?)?;
    Ok((EnsembleAction::Operations(vec![operation]), format))
}

pub(crate) fn parse_put_request(
    request: &ApiRequest<'_>,
    key: &str,
    _site: &AgentInfo,
) -> ParsedRequest {
    let operation = parse_put(request, &check_key_limits(key)?)?;
    Ok((EnsembleAction::Operations(vec![operation]), ResponseFormat::Success))
}

pub(crate) fn parse_delete_request(
    request: &ApiRequest<'_>,
    key: &str,
    _site: &AgentInfo,
) -> ParsedRequest {
    let operation = parse_delete(request, &check_key_limits(key)?)?;
    Ok((EnsembleAction::Operations(vec![operation]), ResponseFormat::Success))
}

fn parse_get(
    request: &ApiRequest<'_>,
    key: &str,
) -> Result<(Operation, ResponseFormat), ApiResponse> {
    if request.has_parameter("keys") {
        // Consul once misspelled this parameter, and some clients still do.
        let separator = request.parameter("separator").or(request.parameter("seperator"));
        let separator = separator.unwrap_or_default().to_owned();
        return Ok((
            Operation::Names(key.to_owned()),
            ResponseFormat::Names { start: key.len(), separator },
        ));
    }
    if request.has_parameter("recurse") {
        return Ok((Operation::List(key.to_owned()), ResponseFormat::Entries));
    }
    let format =
        if request.has_parameter("raw") { ResponseFormat::Value } else { ResponseFormat::Entries };
    Ok((Operation::Get(require_key_name(key)?), format))
}

fn parse_put(request: &ApiRequest<'_>, key: &str) -> Result<Operation, ApiResponse> {
    let key = require_key_name(key)?;
    reject_conflicting_params(request, &["cas", "acquire", "release"])?;
    let flags = number_parameter(request, "flags")?.unwrap_or(0);
    if request.body.len() > VALUE_MAX {
        return Err(too_large_response(VALUE_MAX));
    }
    let value = Bytes::copy_from_slice(request.body);
    Ok(if let Some(session) = request.parameter("acquire") {
        Operation::Lock { key, value, flags, session: session.to_owned() }
    } else if let Some(session) = request.parameter("release") {
        Operation::Unlock { key, value, flags, session: session.to_owned() }
    } else {
        Operation::Set { key, value, flags, index: number_parameter(request, "cas")? }
    })
}

fn parse_delete(request: &ApiRequest<'_>, key: &str) -> Result<Operation, ApiResponse> {
    reject_conflicting_params(request, &["recurse", "cas"])?;
    if request.has_parameter("recurse") {
        return Ok(Operation::DeleteAll { prefix: key.to_owned(), is_stepwise: true });
    }
    Ok(Operation::Delete { key: require_key_name(key)?, index: number_parameter(request, "cas")? })
}

fn require_key_name(key: &str) -> Result<String, ApiResponse> {
    if key.is_empty() { Err(bad_request("Missing key name")) } else { Ok(key.to_owned()) }
}

/// Rejects a combination of mutually exclusive parameters.
fn reject_conflicting_params(request: &ApiRequest<'_>, names: &[&str]) -> Result<(), ApiResponse> {
    let found: Vec<&str> =
        names.iter().copied().filter(|name| request.has_parameter(name)).collect();
    if found.len() < 2 {
        return Ok(());
    }
    Err(bad_request(&format!("Conflicting flags: {}", found.join(", "))))
}

fn number_parameter(request: &ApiRequest<'_>, name: &str) -> Result<Option<u64>, ApiResponse> {
    let parse =
        |text: &str| text.parse().map_err(|_| bad_request(&format!("Invalid {name}: {text:?}")));
    request.parameter(name).map(parse).transpose()
}

impl EnsembleRequest {
    /// Builds the response from the outcome of the operations.
    #[must_use]
    pub fn outcome_response(&self, mut outcome: TxnOutcome) -> ApiResponse {
        if outcome.is_half_restored() {
            return ApiResponse::text(500, &OperationError::HalfRestored.to_string());
        }
        self.add_index_offset(&mut outcome);
        let is_visible = |key: &str| self.rules.allows(ResourceKind::Key, AccessLevel::Read, key);
        outcome.entries.retain(|entry| is_visible(&entry.key));
        outcome.names.retain(|name| is_visible(name));
        let outcome = &outcome;
        let not_found = || ApiResponse { status: 404, headers: Vec::new(), body: Bytes::new() };
        let missing = || with_index_headers(not_found(), outcome.index);
        match &self.format {
            ResponseFormat::Entries if outcome.entries.is_empty() => missing(),
            ResponseFormat::Entries => {
                let shapes: Vec<KeyJson<'_>> = outcome.entries.iter().map(KeyJson::from).collect();
                with_index_headers(
                    self.keys_response(200, &shapes, &outcome.entries),
                    outcome.index,
                )
            }
            ResponseFormat::Value => match outcome.entries.first() {
                Some(entry) => {
                    with_index_headers(raw_value_response(entry.value.clone()), outcome.index)
                }
                None => missing(),
            },
            ResponseFormat::Names { start, separator } => {
                let names = truncate_at_separator(&outcome.names, *start, separator);
                // The root prefix always exists, so listing it in an empty store returns an empty
                // list instead of 404.
                if names.is_empty() && *start > 0 {
                    return missing();
                }
                with_index_headers(self.json_response(200, &names), outcome.index)
            }
            ResponseFormat::Success => match outcome.failures.first() {
                None => self.json_response(200, &true),
                Some((_, OperationError::Refused(_))) => self.json_response(200, &false),
                Some((_, error)) => ApiResponse::text(500, &error.to_string()),
            },
            ResponseFormat::Transaction | ResponseFormat::Sessions => {
                self.transaction_response(outcome)
            }
        }
    }
}

/// A response with a raw value. The headers keep browsers from executing it.
fn raw_value_response(body: Bytes) -> ApiResponse {
    let headers = vec![
        ("Content-Type", Cow::Borrowed("text/plain")),
        ("X-Content-Type-Options", Cow::Borrowed("nosniff")),
        ("Content-Security-Policy", Cow::Borrowed("sandbox")),
    ];
    ApiResponse { status: 200, headers, body }
}

/// Truncates each name after its first separator, and removes duplicates. The search for the
/// separator begins at the byte offset `start`. `names` must be sorted.
fn truncate_at_separator<'n>(names: &'n [String], start: usize, separator: &str) -> Vec<&'n str> {
    let cut = |name: &'n String| {
        let found = if separator.is_empty() { None } else { name[start..].find(separator) };
        found.map_or(&name[..], |at| &name[..start + at + separator.len()])
    };
    let mut found: Vec<&str> = names.iter().map(cut).collect();
    found.dedup();
    found
}
