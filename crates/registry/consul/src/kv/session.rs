//! What the node of a session holds.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A session, as its client has asked for it. It is kept as JSON, so that people can read it, and an
/// older agent leaves out what it does not know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Session {
    /// For people.
    pub name: String,
    /// The host whose agent the session ends with.
    pub node: String,
    /// For how long nobody may lock what it held when it has ended, in ms.
    pub delay_ms: u64,
    /// Whether the keys that it holds are deleted with it.
    pub deletes: bool,
    /// How long it lives without being renewed, as the client has written it; empty for ever.
    pub ttl: String,
    /// The same in ms; 0 for ever.
    pub ttl_ms: u64,
    /// The checks of its host that it ends with.
    pub node_checks: Vec<String>,
    /// The checks of services that it ends with.
    pub service_checks: Vec<String>,
}

impl Session {
    /// When it ends without being renewed. Consul gives it twice the time as well.
    #[must_use]
    pub fn patience(&self) -> Option<Duration> {
        (self.ttl_ms > 0).then(|| Duration::from_millis(self.ttl_ms) * 2)
    }
}
