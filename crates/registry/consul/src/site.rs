//! The information that the API reports about this agent and the other members.

use registry::Presence;
use std::collections::BTreeMap;
use std::time::Duration;

/// This agent and the members that it knows. The host program keeps this information up to date.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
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
    /// The version of Quorate.
    pub version: String,
    /// The permissions of clients.
    pub allowed: Allowed,
    /// All agents that the gossip layer knows, including this one.
    pub members: Vec<GossipMember>,
    /// The members of the WAN pool. Empty if this agent is not in that pool.
    pub wide: Vec<GossipMember>,
    /// The names of the other datacenters.
    pub others: Vec<String>,
    /// The round-trip time to each LAN and WAN member, by name. It is zero for this agent.
    pub distances: BTreeMap<String, Duration>,
}

/// What clients may do besides reading. Clients can never define script checks, so access to the
/// agent's port never gives a shell on the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Allowed {
    /// Register services and checks on this host, report their status, and put them into
    /// maintenance mode.
    pub providers: bool,
    /// Register other hosts and their services in the catalog.
    pub catalog: bool,
    /// Make agents join or leave the cluster, and reload the configuration.
    pub membership: bool,
}

impl Default for Allowed {
    /// Allows everything, as Consul does.
    fn default() -> Allowed {
        Allowed { providers: true, catalog: true, membership: true }
    }
}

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
    pub presence: Presence,
    /// The tags that it advertises.
    pub tags: BTreeMap<String, String>,
}
