//! The replicated data model: nodes, service instances and checks.
//!
//! The structures follow Consul's, because its clients expect them. Fields are numbered on the
//! wire: a new field gets a new number, and older agents skip it.

use minicbor::{Decode, Encode};
use std::collections::BTreeMap;
use std::fmt;

/// The key of a record. Names are unique across all agents of a datacenter.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub enum RecordKey {
    /// A host.
    #[n(0)]
    Node(#[n(0)] String),
    /// A service instance, by host and instance ID.
    #[n(1)]
    Service(#[n(0)] String, #[n(1)] String),
    /// A check of a host or of an instance, by host and check ID.
    #[n(2)]
    Check(#[n(0)] String, #[n(1)] String),
}

impl RecordKey {
    /// The host.
    #[must_use]
    pub fn node(&self) -> &str {
        match self {
            RecordKey::Node(node) | RecordKey::Service(node, _) | RecordKey::Check(node, _) => node,
        }
    }

    /// The same key on another host.
    #[must_use]
    pub fn on_node(self, node: &str) -> RecordKey {
        match self {
            RecordKey::Node(_) => RecordKey::Node(node.to_owned()),
            RecordKey::Service(_, id) => RecordKey::Service(node.to_owned(), id),
            RecordKey::Check(_, id) => RecordKey::Check(node.to_owned(), id),
        }
    }
}

impl fmt::Display for RecordKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RecordKey::Node(node) => write!(f, "node {node:?}"),
            RecordKey::Service(node, id) => write!(f, "instance {id:?} on node {node:?}"),
            RecordKey::Check(node, id) => write!(f, "check {id:?} on node {node:?}"),
        }
    }
}

/// The value of a record.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub enum RecordValue {
    /// Belongs to [`RecordKey::Node`].
    #[n(0)]
    Node(#[n(0)] Node),
    /// Belongs to [`RecordKey::Service`].
    #[n(1)]
    Service(#[n(0)] ServiceInstance),
    /// Belongs to [`RecordKey::Check`].
    #[n(2)]
    Check(#[n(0)] Check),
}

/// A host. It either runs its own agent or is registered through another host's agent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Node {
    /// A stable ID that survives a rename of the host.
    #[n(0)]
    pub id: String,
    /// The default address of its services: an IP address or a host name.
    #[n(1)]
    pub address: String,
    /// Additional addresses by tag, such as `lan` and `wan`.
    #[n(2)]
    pub tagged_addresses: BTreeMap<String, String>,
    /// Metadata set by the operator.
    #[n(3)]
    pub meta: BTreeMap<String, String>,
    /// The HTTP API of the host's agent. `None` if there is none, and in records that 1.0 saved.
    #[n(4)]
    pub api: Option<AgentApi>,
}

/// What an agent announces about its HTTP API. The service [`API_SERVICE`] is derived from it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct AgentApi {
    /// Its port.
    #[n(0)]
    pub port: u16,
    /// Whether it listens on the host's address, and not only on others such as loopback.
    #[n(1)]
    pub is_reachable: bool,
    /// Whether the agent's configuration is that of a Consul server.
    #[n(2)]
    pub is_server: bool,
}

/// The name of the service under which clients find an HTTP API, and the ID of its instances.
pub const API_SERVICE: &str = "consul";
/// The owner that queries report for the instances that each agent derives for [`API_SERVICE`].
pub const API_OWNER: &str = "(api)";

/// One instance of a service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct ServiceInstance {
    /// The service that this is an instance of.
    #[n(0)]
    pub name: String,
    /// Tags by which callers filter instances.
    #[n(1)]
    pub tags: Vec<String>,
    /// The instance's address; empty to use the host's.
    #[n(2)]
    pub address: String,
    /// The instance's port; 0 if it has none.
    #[n(3)]
    pub port: u16,
    /// Additional addresses by tag.
    #[n(4)]
    pub tagged_addresses: BTreeMap<String, Endpoint>,
    /// Metadata set by the provider.
    #[n(5)]
    pub meta: BTreeMap<String, String>,
    /// Its load-balancing weights.
    #[n(6)]
    pub weights: Weights,
    /// Whether clients other than its provider may change its tags.
    #[n(7)]
    pub enable_tag_override: bool,
    /// A Unix socket path used instead of address and port; empty if there is none.
    #[n(8)]
    pub socket_path: String,
    /// The service kind, using Consul's names; empty for an ordinary service.
    #[n(9)]
    pub kind: String,
    /// Its ports by name, if it has named them. `port` is then the default one, which is all that
    /// older agents read.
    #[n(10)]
    pub named_ports: Option<Vec<NamedPort>>,
}

/// One of several ports of an instance.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct NamedPort {
    /// The name, which is unique within the instance.
    #[n(0)]
    pub name: String,
    /// The port's number.
    #[n(1)]
    pub port: u16,
    /// Whether clients that name no port get this one.
    #[n(2)]
    pub is_default: bool,
}

/// An address with a port.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Endpoint {
    /// An IP address or a host name.
    #[n(0)]
    pub address: String,
    /// The port; 0 if there is none.
    #[n(1)]
    pub port: u16,
}

/// An instance's share of the traffic, relative to the other instances of its service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Weights {
    /// The weight while all of its checks pass.
    #[n(0)]
    pub passing: u16,
    /// The weight while a check is in the warning state.
    #[n(1)]
    pub warning: u16,
}

impl Default for Weights {
    fn default() -> Self {
        Weights { passing: 1, warning: 1 }
    }
}

/// A health check and its latest result.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Encode, Decode)]
pub struct Check {
    /// A human-readable name.
    #[n(0)]
    pub name: String,
    /// The instance that is checked; `None` for a check of the whole host.
    #[n(1)]
    pub service: Option<String>,
    /// The current status.
    #[n(2)]
    pub status: Status,
    /// Free-form notes from the provider.
    #[n(3)]
    pub notes: String,
    /// The output of the last run, truncated to [`OUTPUT_MAX`].
    #[n(4)]
    pub output: String,
    /// The check type: `http`, `tcp`, `ttl` and so on.
    #[n(5)]
    pub kind: String,
    /// When the status last changed, in milliseconds since 1970 by the owner's clock. For display
    /// only.
    #[n(6)]
    pub since_ms: u64,
    /// Time between runs, in milliseconds; 0 if the check does not run periodically.
    #[n(7)]
    pub interval_ms: u64,
    /// Timeout of one run, in milliseconds; 0 if there is none.
    #[n(8)]
    pub timeout_ms: u64,
    /// How another program runs an external check, as JSON. Agents only store it.
    #[n(9)]
    pub definition: Option<String>,
}

/// Maximum stored length of a check's output, in bytes.
pub const OUTPUT_MAX: usize = 4096;

/// Truncates a check's output to [`OUTPUT_MAX`], at a character boundary.
#[must_use]
pub fn truncate_output(output: &str) -> &str {
    &output[..output.floor_char_boundary(OUTPUT_MAX)]
}

/// A health status. An instance has the worst status of its checks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
#[cbor(index_only)]
pub enum Status {
    /// Healthy.
    #[n(0)]
    Passing,
    /// Working, but needs attention.
    #[n(1)]
    Warning,
    /// Not working. This is also a check's initial status, before any result is known.
    #[default]
    #[n(2)]
    Critical,
}

impl Status {
    /// The name used in Consul's API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Status::Passing => "passing",
            Status::Warning => "warning",
            Status::Critical => "critical",
        }
    }

    /// Parses a status from its name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Status> {
        [Status::Passing, Status::Warning, Status::Critical]
            .into_iter()
            .find(|status| status.name() == name)
    }
}

impl fmt::Display for Status {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Whether a check ID denotes maintenance mode. A host or instance in maintenance was withdrawn
/// deliberately, so the registry never overrides the status of such a check.
#[must_use]
pub fn is_maintenance(check: &str) -> bool {
    check == NODE_MAINTENANCE || check.starts_with(SERVICE_MAINTENANCE)
}

/// The ID of the check that puts a host into maintenance mode. Clients rely on this value.
pub const NODE_MAINTENANCE: &str = "_node_maintenance";
/// The ID prefix of the check that puts an instance into maintenance mode. The instance's ID
/// follows it.
pub const SERVICE_MAINTENANCE: &str = "_service_maintenance:";

#[cfg(test)]
mod tests {
    use super::{Check, RecordKey, RecordValue, ServiceInstance, Status, Weights};

    #[test]
    fn records_round_trip() {
        let key = RecordKey::Service("web-1".into(), "shop-1".into());
        let service = ServiceInstance {
            name: "shop".into(),
            port: 80,
            tags: vec!["v2".into()],
            weights: Weights { passing: 10, warning: 1 },
            ..ServiceInstance::default()
        };
        let record = (key, RecordValue::Service(service));
        let bytes = minicbor::to_vec(&record).expect("memory never fails");
        assert_eq!(
            minicbor::decode::<(RecordKey, RecordValue)>(&bytes).expect("it was encoded"),
            record
        );
    }

    #[test]
    fn a_field_from_the_future_is_skipped() {
        let check = Check { definition: Some("{}".to_owned()), ..Check::default() };
        let mut bytes = minicbor::to_vec(&check).expect("memory never fails");
        assert_eq!(bytes[0], 0x8a, "an array of ten");
        bytes[0] += 1;
        bytes.push(0x07);
        assert_eq!(minicbor::decode::<Check>(&bytes).expect("one more"), check);
    }

    #[test]
    fn an_instance_without_named_ports_is_encoded_as_before_they_existed() {
        let bytes = minicbor::to_vec(ServiceInstance::default()).expect("memory never fails");
        assert_eq!(bytes[0], 0x8a, "an array of ten");
    }

    #[test]
    fn the_worst_status_is_the_greatest() {
        assert_eq!([Status::Warning, Status::Passing].into_iter().max(), Some(Status::Warning));
        assert_eq!(Status::from_name("critical"), Some(Status::Critical));
        assert_eq!(Status::from_name("maintenance"), None);
    }
}
