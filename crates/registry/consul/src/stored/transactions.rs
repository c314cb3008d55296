//! `/v1/txn`.

use super::{Form, Stored, Task, VALUE_MAX, led, usable};
use crate::api::json;
use crate::body::Fields;
use crate::contract::{Answer, Request};
use crate::kv::{Operation, Outcome};
use crate::refusal::Refusal;
use crate::site::Site;
use crate::stored::shapes::KeyShape;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde::Serialize;

/// The response body of a transaction. One of the two fields is null.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Report<'a> {
    results: Option<Vec<Found<'a>>>,
    errors: Option<Vec<Failed>>,
}

#[derive(Clone, Debug, Serialize)]
struct Found<'a> {
    #[serde(rename = "KV")]
    key: KeyShape<'a>,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Failed {
    op_index: usize,
    what: String,
}

pub(super) fn read(
    request: &Request<'_>,
    _rest: &str,
    _site: &Site,
) -> Result<(Task, Form), Answer> {
    if request.body.len() > VALUE_MAX {
        let text = format!("Request body too large, max size: {VALUE_MAX} bytes");
        return Err(Answer::text(413, &text));
    }
    let operations = operations(request.body)?;
    Ok((Task::Operations(operations), Form::Transaction))
}

fn operations(body: &[u8]) -> Result<Vec<Operation>, Answer> {
    let list = Fields::parse_list(body).map_err(|refusal| refusal.answer())?;
    if list.len() > OPERATIONS_MAX {
        let count = list.len();
        let text = format!("Transaction contains too many operations ({count} > {OPERATIONS_MAX})");
        return Err(Answer::text(413, &text));
    }
    let read = |(place, fields)| {
        let (verb, key, rest) = about(fields).map_err(|refusal| refusal.answer())?;
        operation(&verb, usable(&key)?, rest).map_err(|refusal| match refusal.status {
            CONFLICT => impossible(place, refusal.text),
            _ => refusal.answer(),
        })
    };
    list.into_iter().enumerate().map(read).collect()
}

/// Reports an invalid operation in the same format as an operation that failed.
pub(super) fn impossible(op_index: usize, what: String) -> Answer {
    let report = Report { results: None, errors: Some(vec![Failed { op_index, what }]) };
    Answer::json(CONFLICT, json(&report, false))
}

/// Splits an operation into its verb, its key, and its remaining fields.
fn about(mut fields: Fields) -> Result<(String, String, Fields), Refusal> {
    let Some(mut about) = fields.object("KV")? else {
        let text = "transactions support only KV operations: register nodes, services and checks \
                    with /v1/catalog/register";
        return Err(Refusal::new(501, text));
    };
    fields.end()?;
    Ok((about.text("Verb")?, about.text("Key")?, about))
}

fn operation(verb: &str, key: String, mut rest: Fields) -> Result<Operation, Refusal> {
    let value = STANDARD.decode(rest.text("Value")?);
    let value = value.map_err(|error| Refusal::bad(format!("failed to decode value: {error}")))?;
    let (flags, index) = (rest.number("Flags")?, rest.number("Index")?);
    let session = rest.text("Session")?;
    rest.ignore(&["Namespace", "Partition"]);
    rest.end()?;
    if key.is_empty() && !matches!(verb, "delete-tree" | "get-tree") {
        return Err(Refusal::new(CONFLICT, "Must provide key"));
    }
    let value = Bytes::from(value);
    Ok(match verb {
        "set" => Operation::Set { key, value, flags, index: None },
        "cas" => Operation::Set { key, value, flags, index: Some(index) },
        "lock" => Operation::Lock { key, value, flags, session },
        "unlock" => Operation::Unlock { key, value, flags, session },
        "get" => Operation::Get(key),
        "get-tree" => Operation::List(key),
        "check-index" => Operation::CheckIndex(key, index),
        "check-session" => Operation::CheckSession(key, session),
        "check-not-exists" => Operation::CheckAbsent(key),
        "delete" => Operation::Delete { key, index: None },
        "delete-cas" => Operation::Delete { key, index: Some(index) },
        "delete-tree" => Operation::DeleteAll { prefix: key, is_stepwise: false },
        _ => return Err(Refusal::new(CONFLICT, format!("unknown KV verb {verb:?}"))),
    })
}

impl Stored {
    /// Builds the response to a transaction.
    pub(super) fn transaction(&self, outcome: &Outcome) -> Answer {
        let failed = |(place, failure): &(usize, crate::kv::Failure)| Failed {
            op_index: *place,
            what: failure.to_string(),
        };
        let report = if outcome.failures.is_empty() {
            let found = outcome.entries.iter().map(|entry| Found { key: entry.into() });
            Report { results: Some(found.collect()), errors: None }
        } else {
            Report { results: None, errors: Some(outcome.failures.iter().map(failed).collect()) }
        };
        let status = if report.errors.is_some() { CONFLICT } else { 200 };
        led(self.json(status, &report))
    }
}

/// The HTTP status of a transaction that was not applied.
const CONFLICT: u16 = 409;
/// The maximum number of operations in a transaction, as in Consul.
const OPERATIONS_MAX: usize = 64;
