//! The data format of a session's znode.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A session as its client requested it. It is stored as JSON, so that operators can read it and
/// older agents can skip unknown fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SessionRecord {
    /// A human-readable name.
    pub name: String,
    /// The host whose agent has created the session.
    pub node: String,
    /// The [id](SessionRecord::agent_id) of the agent that created the session. It is empty if that
    /// agent ran release 0.1. The session's znode is then ephemeral, and disappears with
    /// that agent's process.
    pub agent: String,
    /// The id of that agent's data directory, which tells the agent from a later one with its name.
    /// It is empty if the session was imported, or if release 1.2 had a part in creating it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub data_id: String,
    /// Whether it was imported from a node that will never run an agent. The absence of `agent` then
    /// says nothing about the session's client.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_no_agent: bool,
    /// The lock delay in milliseconds: how long the session's keys cannot be locked after it ends.
    pub delay_ms: u64,
    /// Whether the keys that it holds are deleted with it.
    pub deletes: bool,
    /// The TTL as the client wrote it. Empty if the session never expires.
    pub ttl: String,
    /// The TTL in milliseconds. 0 if the session never expires.
    pub ttl_ms: u64,
    /// The host checks whose failure ends the session.
    pub node_checks: Vec<String>,
    /// The service checks whose failure ends the session.
    pub service_checks: Vec<String>,
}

impl SessionRecord {
    /// Identifies an agent among all that use an ensemble, which may span datacenters.
    #[must_use]
    pub fn agent_id(node: &str, datacenter: &str) -> String {
        format!("{node}.{datacenter}")
    }

    /// The time after which a session expires without a renewal: twice its TTL, as in Consul.
    #[must_use]
    pub fn expiry_timeout(&self) -> Option<Duration> {
        (self.ttl_ms > 0).then(|| Duration::from_millis(self.ttl_ms) * 2)
    }
}
