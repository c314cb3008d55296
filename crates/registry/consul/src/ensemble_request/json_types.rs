//! The JSON of keys and sessions. Fields and their order are Consul's.

use crate::kv::{KeyValueEntry, SessionRecord};
use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use serde::{Serialize, Serializer};

/// A key.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct KeyJson<'a> {
    lock_index: u64,
    key: &'a str,
    flags: u64,
    #[serde(serialize_with = "serialize_value")]
    value: &'a [u8],
    #[serde(skip_serializing_if = "str::is_empty")]
    session: &'a str,
    create_index: u64,
    modify_index: u64,
}

impl<'a> From<&'a KeyValueEntry> for KeyJson<'a> {
    fn from(entry: &'a KeyValueEntry) -> KeyJson<'a> {
        KeyJson {
            lock_index: entry.locks,
            key: &entry.key,
            flags: entry.flags,
            value: &entry.value,
            session: &entry.session,
            create_index: entry.created,
            modify_index: entry.modified,
        }
    }
}

/// Writes Base64 without a copy of the value, or null if the value is empty.
fn serialize_value<S: Serializer>(value: &&[u8], serializer: S) -> Result<S::Ok, S::Error> {
    if value.is_empty() {
        return serializer.serialize_none();
    }
    serializer.collect_str(&Base64Display::new(value, &STANDARD))
}

/// The length of these keys in JSON, or a little more. It is too short if many characters of their
/// names need an escape.
pub(super) fn estimate_json_length(entries: &[KeyValueEntry]) -> usize {
    let length = |entry: &KeyValueEntry| {
        KEY_FIELDS_BYTES + entry.key.len() + entry.session.len() + entry.value.len() / 3 * 4
    };
    entries.iter().map(length).sum()
}

/// The names of a key's fields, their numbers, and the indentation of `?pretty`.
const KEY_FIELDS_BYTES: usize = 250;

/// A session.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct SessionJson<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    name: &'a str,
    node: &'a str,
    /// The lock delay, in nanoseconds.
    lock_delay: u64,
    behavior: &'static str,
    #[serde(rename = "TTL")]
    ttl: &'a str,
    node_checks: &'a [String],
    service_checks: Option<Vec<SessionCheckJson<'a>>>,
    create_index: u64,
    modify_index: u64,
}

#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "PascalCase")]
struct SessionCheckJson<'a> {
    #[serde(rename = "ID")]
    id: &'a str,
    namespace: &'static str,
}

impl<'a> SessionJson<'a> {
    pub(super) fn new(id: &'a str, session: &'a SessionRecord, created: u64) -> SessionJson<'a> {
        let checks = session.service_checks.iter().map(|id| SessionCheckJson { id, namespace: "" });
        let checks: Vec<SessionCheckJson<'_>> = checks.collect();
        SessionJson {
            id,
            name: &session.name,
            node: &session.node,
            lock_delay: session.delay_ms.saturating_mul(1_000_000),
            behavior: if session.deletes { "delete" } else { "release" },
            ttl: &session.ttl,
            node_checks: &session.node_checks,
            service_checks: (!checks.is_empty()).then_some(checks),
            create_index: created,
            modify_index: created,
        }
    }
}
