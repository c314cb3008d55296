//! Reads all keys from Consul.

use crate::from_consul::acl_import::SendRequest;
use consul::ConsulKey;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use web::http::Method;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TxnResponse {
    results: Option<Vec<TxnResult>>,
    errors: Option<Vec<TxnError>>,
}

#[derive(Deserialize)]
struct TxnResult {
    #[serde(rename = "KV")]
    key: ConsulKey,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TxnError {
    op_index: usize,
    what: String,
}

/// Reads a few keys at a time. For a single response, Consul needs several times their size, and a
/// server with a memory limit would be killed.
pub(super) fn read_keys_in_batches(consul: SendRequest<'_>) -> Result<Vec<ConsulKey>, String> {
    let names: Vec<String> = parse_list(consul(Method::GET, "/v1/kv/?keys", "")?)?;
    let mut keys = Vec::new();
    for batch in names.chunks(BATCH_MAX) {
        keys.extend(read_batch(consul, batch.to_vec())?);
    }
    Ok(keys)
}

/// Leaves out the keys that have been deleted since they were listed.
fn read_batch(consul: SendRequest<'_>, mut names: Vec<String>) -> Result<Vec<ConsulKey>, String> {
    while !names.is_empty() {
        let gets = names.iter().map(|name| json!({ "KV": { "Verb": "get", "Key": name } }));
        let body = serde_json::Value::from_iter(gets).to_string();
        let (status, body) = consul(Method::PUT, "/v1/txn", &body)?;
        if !matches!(status, 200 | 409) {
            return Err(body);
        }
        let response: TxnResponse = parse_json(&body)?;
        let Some(error) = response.errors.into_iter().flatten().next() else {
            let keys = Vec::from_iter(response.results.into_iter().flatten().map(|it| it.key));
            if keys.len() != names.len() {
                return Err(format!("Consul has left out a key at or after {:?}", names[0]));
            }
            return Ok(keys);
        };
        if !error.what.ends_with("doesn't exist") || error.op_index >= names.len() {
            return Err(error.what);
        }
        let name = names.remove(error.op_index);
        // Consul lists such a name with a replacement for each invalid byte.
        if name.contains(char::REPLACEMENT_CHARACTER) {
            return Err(format!("agents cannot store the key {name:?}: its name is not UTF-8"));
        }
    }
    Ok(Vec::new())
}

/// The keys or names in a response from `/v1/kv`.
pub(super) fn parse_list<T: DeserializeOwned>(response: (u16, String)) -> Result<Vec<T>, String> {
    match response {
        (200, body) => parse_json(&body),
        (404, _) => Ok(Vec::new()),
        (_, why) => Err(why),
    }
}

fn parse_json<T: DeserializeOwned>(body: &str) -> Result<T, String> {
    serde_json::from_str(body).map_err(|error| format!("the keys: {error}"))
}

/// Keys in one request. Consul allows 64.
const BATCH_MAX: usize = 32;

#[cfg(test)]
mod tests {
    use super::{BATCH_MAX, read_keys_in_batches};
    use serde_json::{Value, json};

    /// The names that are read from a Consul which lists these names, and then lacks `missing`.
    fn read_without(names: &[String], missing: &str) -> Result<Vec<String>, String> {
        let respond = |_, path: &str, body: &str| {
            if path == "/v1/kv/?keys" {
                return Ok((200, json!(names).to_string()));
            }
            let gets: Vec<Value> = serde_json::from_str(body).unwrap();
            assert!(path == "/v1/txn" && gets.len() <= BATCH_MAX, "{path}: {body}");
            if let Some(at) = gets.iter().position(|get| get["KV"]["Key"] == missing) {
                let error = json!({ "OpIndex": at, "What": "key \"x\" doesn't exist" });
                return Ok((409, json!({ "Results": null, "Errors": [error] }).to_string()));
            }
            let result = |get: &Value| json!({ "KV": { "Key": get["KV"]["Key"], "Flags": 0 } });
            let results = Vec::from_iter(gets.iter().map(result));
            Ok((200, json!({ "Results": results, "Errors": null }).to_string()))
        };
        Ok(read_keys_in_batches(&respond)?.into_iter().map(|it| it.key).collect())
    }

    #[test]
    fn a_key_that_is_deleted_during_the_read_is_left_out() {
        let mut names = Vec::from_iter((0..100).map(|number| format!("k{number:02}")));
        let read = read_without(&names, "k40").unwrap();
        names.remove(40);
        assert_eq!(read, names);
    }

    #[test]
    fn a_name_that_json_cannot_carry_is_refused() {
        let error = read_without(&["caf\u{fffd}".to_owned()], "caf\u{fffd}").unwrap_err();
        assert!(error.contains("not UTF-8"), "{error}");
    }
}
