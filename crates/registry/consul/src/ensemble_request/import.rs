//! `/v1/quorate/import`, which takes over the keys, sessions and locks of a stopped Consul.

use super::sessions::parse_session;
use super::{VALUE_MAX, bad_request, check_key_limits, too_large_response};
use crate::acl::{AccessLevel, ResourceKind, TokenPermissions};
use crate::contract::ApiResponse;
use crate::kv::{Operation, SessionRecord};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use registry::view::MEMBER_CHECK;
use serde::{Deserialize, Serialize};
use serde_json::json;

/// The body of one request of an import.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase", deny_unknown_fields)]
pub struct ImportBatch {
    /// The sessions to create.
    pub sessions: Vec<ConsulSession>,
    /// The keys to write. The sessions that hold them must exist.
    pub keys: Vec<ConsulKey>,
    /// Whether the agents serve keys from now on.
    pub is_last: bool,
}

/// A key as Consul lists it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ConsulKey {
    /// The key's name.
    pub key: String,
    flags: u64,
    /// In Base64.
    pub value: Option<String>,
    /// The session that holds the key.
    pub session: Option<String>,
}

/// A session as Consul lists it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ConsulSession {
    /// The session's id, with which its client renews it.
    #[serde(rename = "ID")]
    pub id: String,
    /// The name that its client has given it.
    pub name: String,
    /// The node to which it belongs.
    pub node: String,
    lock_delay: u64,
    behavior: String,
    #[serde(rename = "TTL")]
    ttl: String,
    node_checks: Option<Vec<String>>,
    /// The name of `node_checks` before Consul 1.7.
    checks: Option<Vec<String>>,
}

impl ImportBatch {
    /// Parses and authorizes a request's body.
    ///
    /// # Errors
    /// The response that rejects it.
    pub fn parse(body: &[u8], permissions: &TokenPermissions) -> Result<ImportBatch, ApiResponse> {
        permissions.check_access(ResourceKind::Operator, AccessLevel::Write, "")?;
        let batch: ImportBatch = serde_json::from_slice(body)
            .map_err(|error| bad_request(&format!("Request decode failed: {error}")))?;
        for key in &batch.keys {
            permissions.check_access(ResourceKind::Key, AccessLevel::Write, &key.key)?;
        }
        for session in &batch.sessions {
            permissions.check_access(ResourceKind::Session, AccessLevel::Write, &session.node)?;
        }
        Ok(batch)
    }
}

impl ConsulKey {
    /// The operation that writes this key.
    ///
    /// # Errors
    /// The response if the key exceeds a limit.
    pub fn to_operation(&self) -> Result<Operation, ApiResponse> {
        let key = check_key_limits(&self.key)?;
        if key.is_empty() {
            return Err(bad_request("Missing key name"));
        }
        let value = STANDARD.decode(self.value.as_deref().unwrap_or_default());
        let value =
            value.map_err(|error| bad_request(&format!("the value of {key:?}: {error}")))?;
        if value.len() > VALUE_MAX {
            return Err(too_large_response(VALUE_MAX));
        }
        let value = value.into();
        Ok(match self.session.clone().filter(|session| !session.is_empty()) {
            Some(session) => Operation::Lock { key, value, flags: self.flags, session },
            None => Operation::Set { key, value, flags: self.flags, index: None },
        })
    }
}

impl ConsulSession {
    /// The session to store. It keeps no check but `serfHealth`, because the other checks of an
    /// agent that has just started are critical or missing, which would free the locks.
    ///
    /// # Errors
    /// The response if the session is invalid.
    pub fn to_record(&self, datacenter: &str) -> Result<SessionRecord, ApiResponse> {
        if !crate::acl::is_uuid(&self.id) {
            return Err(bad_request("a session's ID is not a valid UUID"));
        }
        let checks = self.node_checks.iter().chain(&self.checks).flatten();
        let kept: Vec<&String> = checks.filter(|check| *check == MEMBER_CHECK).collect();
        let body = json!({
            "Name": self.name,
            "LockDelay": format!("{}ns", self.lock_delay),
            "Behavior": self.behavior,
            "TTL": self.ttl,
            "NodeChecks": kept,
        });
        parse_session(body.to_string().as_bytes(), &self.node, datacenter)
            .map_err(|rejection| rejection.to_response())
    }
}
