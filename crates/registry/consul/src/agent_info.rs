//! The information that the API reports about this agent and the other members.

use crate::acl::TokenStore;
use registry::MembershipState;
use registry::model::AgentApi;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// This agent and the members that it knows. The host program keeps this information up to date.
#[derive(Clone, Debug, Default)]
pub struct AgentInfo {
    /// The datacenter of this agent.
    pub datacenter: String,
    /// This agent's name, which is also the name of its host.
    pub name: String,
    /// The host's node ID, in UUID format.
    pub id: String,
    /// The address at which other agents reach this host.
    pub address: String,
    /// The gossip port.
    pub port: u16,
    /// This agent's HTTP API, if it has one on a fixed port.
    pub api: Option<AgentApi>,
    /// The version of Quorate.
    pub version: String,
    /// The tokens of clients.
    pub acl: Arc<TokenStore>,
    /// All agents that the gossip layer knows, including this one.
    pub members: Vec<GossipMember>,
    /// The members of the WAN pool. Empty if this agent is not in that pool.
    pub wan_members: Vec<GossipMember>,
    /// The names of the other datacenters.
    pub other_datacenters: Vec<String>,
    /// The round-trip time to each LAN and WAN member, by name. It is zero for this agent.
    pub distances: BTreeMap<String, Duration>,
    /// The round-trip times to LAN members that `/v1/coordinate` reports.
    pub coordinates: BTreeMap<String, Duration>,
    /// The index at which `coordinates` last changed.
    pub coordinates_index: u64,
    /// What `consul info` shows beyond the fields above. The host sets it for each such request.
    pub stats: AgentStats,
}

/// The values that `consul info` shows, by their section and their name.
pub type AgentStats = BTreeMap<(&'static str, &'static str), String>;

/// An agent in a gossip pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GossipMember {
    /// Its name.
    pub name: String,
    /// Its IP address.
    pub address: String,
    /// Its gossip port.
    pub port: u16,
    /// Whether it is alive, suspect, failed or has left.
    pub presence: MembershipState,
    /// The tags that it advertises.
    pub tags: BTreeMap<String, String>,
}

impl GossipMember {
    pub(crate) fn is_server(&self) -> bool {
        self.tags.get(SERVER_ROLE.0).is_some_and(|role| role == SERVER_ROLE.1)
    }
}

/// The tag and the value by which Consul's clients recognize a server.
pub const SERVER_ROLE: (&str, &str) = ("role", "consul");
