//! `/v1/txn`.

use super::{
    EnsembleAction, EnsembleRequest, ResponseFormat, VALUE_MAX, check_key_limits,
    too_large_response, with_leader_headers,
};
use crate::agent_info::AgentInfo;
use crate::api::to_json_bytes;
use crate::body::BodyFields;
use crate::contract::{ApiRequest, ApiResponse};
use crate::ensemble_request::json_types::KeyJson;
use crate::kv::{Operation, TxnOutcome};
use crate::rejection::HttpRejection;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Serialize;

/// The response body of a transaction. One of the two fields is null.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct TxnResponseJson<'a> {
    results: Option<Vec<TxnResultJson<'a>>>,
    errors: Option<Vec<TxnErrorJson>>,
}

#[derive(Clone, Debug, Serialize)]
struct TxnResultJson<'a> {
    #[serde(rename = "KV")]
    key: KeyJson<'a>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct TxnErrorJson {
    op_index: usize,
    what: String,
}

pub(crate) fn parse_txn_request(
    request: &ApiRequest<'_>,
    _rest: &str,
    _site: &AgentInfo,
) -> Result<(EnsembleAction, ResponseFormat), ApiResponse> {
    if request.body.len() > VALUE_MAX {
        return Err(too_large_response(VALUE_MAX));
    }
    let operations = parse_operations(request.body)?;
    Ok((EnsembleAction::Operations(operations), ResponseFormat::Transaction))
}

fn parse_operations(body: &[u8]) -> Result<Vec<Operation>, ApiResponse> {
    let list = BodyFields::parse_list(body).map_err(|rejection| rejection.to_response())?;
    if list.len() > OPERATIONS_MAX {
        let count = list.len();
        let text = format!("Transaction contains too many operations ({count} > {OPERATIONS_MAX})");
        return Err(ApiResponse::text(413, &text));
    }
    let read = |(place, fields)| {
        let (verb, key, rest) =
            split_operation(fields).map_err(|rejection| rejection.to_response())?;
        parse_operation(&verb, check_key_limits(&key)?, rest).map_err(|rejection| {
            match rejection.status {
                CONFLICT => invalid_operation_response(place, rejection.text),
                _ => rejection.to_response(),
            }
        })
    };
    list.into_iter().enumerate().map(read).collect()
}

/// Reports an invalid operation in the same format as an operation that failed.
pub(super) fn invalid_operation_response(op_index: usize, what: String) -> ApiResponse {
    let response_json =
        TxnResponseJson { results: None, errors: Some(vec![TxnErrorJson { op_index, what }]) };
    ApiResponse::json(CONFLICT, to_json_bytes(&response_json, false))
}

/// Splits an operation into its verb, its key, and its remaining fields.
fn split_operation(mut fields: BodyFields) -> Result<(String, String, BodyFields), HttpRejection> {
    let Some(mut about) = fields.take_object("KV")? else {
        let text = "transactions support only KV operations: register nodes, services and checks \
                    with /v1/catalog/register";
        return Err(HttpRejection::new(501, text));
    };
    fields.reject_unknown()?;
    Ok((about.take_string("Verb")?, about.take_string("Key")?, about))
}

fn parse_operation(
    verb: &str,
    key: String,
    mut rest: BodyFields,
) -> Result<Operation, HttpRejection> {
    let value = STANDARD.decode(rest.take_string("Value")?);
    let value = value
        .map_err(|error| HttpRejection::bad_request(format!("failed to decode value: {error}")))?;
    let (flags, index) = (rest.take_number("Flags")?, rest.take_number("Index")?);
    let session = rest.take_string("Session")?;
    rest.ignore(&["Namespace", "Partition"]);
    rest.reject_unknown()?;
    if key.is_empty() && !matches!(verb, "delete-tree" | "get-tree") {
        return Err(HttpRejection::new(CONFLICT, "Must provide key"));
    }
    let value = Bytes::from(value);
    Ok(match verb {
        "set" => Operation::Set { key, value, flags, index: None },
        "cas" => Operation::Set { key, value, flags, index: Some(index) },
        "lock" => Operation::Lock { key, value, flags, session },
        "unlock" => Operation::Unlock { key, value, flags, session },
        "get" => Operation::Get(key),
        "get-or-empty" => Operation::GetOrEmpty(key),
        "get-tree" => Operation::List(key),
        "check-index" => Operation::CheckIndex(key, index),
        "check-session" => Operation::CheckSession(key, session),
        "check-not-exists" => Operation::CheckAbsent(key),
        "delete" => Operation::Delete { key, index: None },
        "delete-cas" => Operation::Delete { key, index: Some(index) },
        "delete-tree" => Operation::DeleteAll { prefix: key, is_stepwise: false },
        _ => return Err(HttpRejection::new(CONFLICT, format!("unknown KV verb {verb:?}"))),
    })
}

impl EnsembleRequest {
    /// Builds the response to a transaction.
    pub(super) fn transaction_response(&self, outcome: &TxnOutcome) -> ApiResponse {
        let json = |(place, error): &(usize, crate::kv::OperationError)| TxnErrorJson {
            op_index: *place,
            what: error.to_string(),
        };
        let response_json = if outcome.failures.is_empty() {
            let result_json =
                outcome.entries.iter().map(|entry| TxnResultJson { key: entry.into() });
            TxnResponseJson { results: Some(result_json.collect()), errors: None }
        } else {
            TxnResponseJson {
                results: None,
                errors: Some(outcome.failures.iter().map(json).collect()),
            }
        };
        let status = if response_json.errors.is_some() { CONFLICT } else { 200 };
        with_leader_headers(self.keys_response(status, &response_json, &outcome.entries))
    }
}

/// The HTTP status of a transaction that was not applied.
const CONFLICT: u16 = 409;
/// The maximum number of operations in a transaction, as in Consul.
const OPERATIONS_MAX: usize = 128;
