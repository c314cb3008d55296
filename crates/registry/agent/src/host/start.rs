//! Prepares the start of an agent: its identity, its advertised address, and its saved state.

use crate::config::options::{AgentOptions, GossipPool};
use crate::host::clock::wall_time;
use crate::host::state_files::{self, DataDir};
use agent_core::{AgentCore, ExpectedPeers, SavedAgentState, StartupSettings};
use base::Rng;
use fnv::FnvHasher;
use std::fs::File;
use std::hash::Hasher;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use uuid::Uuid;

/// Why an agent failed to start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A file with certificates or tokens cannot be used.
    #[error(transparent)]
    Protection(#[from] web::PortSecurityError),
    /// The gossip port is in use, or the address does not belong to this host.
    #[error("cannot bind the gossip port {0}: {1}")]
    Bind(SocketAddr, io::Error),
    /// The agent binds all interfaces and cannot determine which address to advertise.
    #[error(
        "cannot determine an address of this host that other agents can reach: specify one to \
         advertise"
    )]
    Advertise,
    /// The DNS port is in use, or the address does not belong to this host.
    #[error("cannot bind the DNS port {0}: {1}")]
    Names(SocketAddr, io::Error),
    /// The domain or the datacenter is not valid in a DNS name.
    #[error("{0}")]
    Unusable(#[from] dns::InvalidSetting),
    /// The port of the HTTP API cannot be used.
    #[error("{0}")]
    Http(#[from] web::OpenPortError),
    /// The operating system cannot start a thread.
    #[error("cannot start a thread: {0}")]
    Threads(io::Error),
    /// A file of service or check definitions is unreadable or invalid.
    #[error("{0}: {1}")]
    Definition(String, String),
    /// A bridge is configured without an ensemble.
    #[error("the bridge to {0} needs an ensemble: specify one")]
    Bridge(crate::bridges::zookeeper::BridgeTarget),
    /// The data directory cannot be used.
    #[error("cannot store data in {0}: {1}")]
    Data(String, io::Error),
    /// A file or directory of Consul exists, but cannot be read.
    #[error(
        "cannot take over what Consul has saved in {0}: {1}. Run the agent as a user that may read \
         it, such as Consul's. To start without it, move it out of the data directory"
    )]
    Takeover(PathBuf, io::Error),
    /// A file with this agent's registrations, checks or tokens exists, but cannot be read.
    #[error(
        "cannot load {0}: {1}. To start without the registrations or tokens in it, move it out of \
         the data directory"
    )]
    SavedState(PathBuf, io::Error),
    /// The ensemble's connect string is invalid.
    #[error("the ensemble {0:?}: {1}")]
    Ensemble(String, quorate_client::ConnectStringError),
    /// An agent that has used an external ensemble is to become a server. Has the file that says so.
    #[error(
        "this agent has kept its keys, sessions and tokens in an external ensemble, and servers \
         start without them: keep --ensemble, or save the keys with `consul kv export` and then \
         remove {0}"
    )]
    ExternalKeys(String),
    /// A setting is invalid. The text names its file and line, or its key.
    #[error("{0}")]
    Invalid(String),
    /// The API has this protection, but any host could bypass it.
    #[error(
        "{0} cannot be enforced without gossip encryption, because any host that reaches the gossip port can read and change the catalog: set `encrypt` or --keys"
    )]
    OpenGossip(&'static str),
    /// The API has this protection, but any client of the ensemble could bypass it.
    #[error(
        "{0} cannot be enforced without a login to the ensemble, because any of its clients can read and change the keys: put a line such as `digest agent:PASSWORD` into a file, and name it in quorate.ensemble_auth_file on all agents"
    )]
    OpenEnsemble(&'static str),
}

impl AgentOptions {
    /// Locks the data directory, if there is one, until the file is closed. Two agents would
    /// overwrite each other's registrations.
    ///
    /// # Errors
    /// If another process has the lock, or the directory cannot be written.
    pub fn lock_data_dir(&self) -> Result<Option<File>, StartError> {
        let Some(directory) = &self.data else { return Ok(None) };
        let lock = DataDir::open(directory).and_then(|opened| opened.lock());
        lock.map(Some).map_err(|error| StartError::Data(directory.display().to_string(), error))
    }
}

/// Builds the state machine of a starting agent, and opens its data directory.
pub(crate) fn build_core(
    options: &AgentOptions,
    address: SocketAddr,
) -> Result<(AgentCore, Option<DataDir>), StartError> {
    let wall = wall_time();
    let (mut generation, mut dir, mut saved) =
        (state_files::generation_from_clock(wall), None, SavedAgentState::default());
    if let Some(directory) = &options.data {
        let failed = |error| StartError::Data(directory.display().to_string(), error);
        let opened = DataDir::open(directory).map_err(failed)?;
        if options.has_unsaved_keys {
            // Once the directory has a generation, a start no longer prefers Consul's keyring.
            options.keys.save().map_err(failed)?;
        }
        generation = opened.next_generation(wall).map_err(failed)?;
        saved = opened.load_saved()?;
        dir = Some(opened);
    }
    let mut registry = registry::Config::new(&options.name, generation);
    registry.dead_max = options.config.reconnect_timeout.unwrap_or(registry.dead_max);
    registry.output_delay_max =
        options.config.check_update_interval.unwrap_or(registry.output_delay_max);
    let swim = match options.pool {
        GossipPool::Lan => swim::Config::lan(&options.datacenter),
        // The WAN pool uses the name `*`, which no datacenter can have.
        GossipPool::Wan => swim::Config::wan("*"),
    };
    let id = options.config.node_id.clone().unwrap_or_else(|| node_id(&options.name));
    let (tags, datacenter) = (options.tags.clone(), options.datacenter.clone());
    let founders = options.expected_founders();
    let expected_peers = match options.pool {
        GossipPool::Lan => ExpectedPeers { unresolved: options.join.len(), founders },
        // No client queries the registry of the WAN pool.
        GossipPool::Wan => ExpectedPeers::default(),
    };
    let settings =
        StartupSettings { swim, registry, address, tags, datacenter, id, expected_peers };
    Ok((AgentCore::new(settings, saved, wall, random_seeded_rng()), dir))
}

/// A random number generator with an unpredictable seed.
pub(crate) fn random_seeded_rng() -> Rng {
    let mut seed = [0; 8];
    getrandom::fill(&mut seed).expect("the system has random numbers");
    Rng::new(u64::from_le_bytes(seed))
}

/// The source address that this host would use to reach other hosts. No packet is sent.
pub(crate) fn own_address(of: IpAddr) -> Option<IpAddr> {
    let (any, far) = if of.is_ipv4() {
        ("0.0.0.0:0", "192.0.2.1:9") // reserved for documentation
    } else {
        ("[::]:0", "[2001:db8::1]:9")
    };
    let socket = std::net::UdpSocket::bind(any).ok()?;
    socket.connect(far).ok()?;
    let address = socket.local_addr().ok()?.ip();
    (!address.is_unspecified()).then_some(address)
}

/// A unique id, which is unpredictable enough to be a secret.
#[must_use]
pub fn new_id() -> String {
    let random = || getrandom::u64().expect("the system has random numbers");
    format_uuid(random(), random())
}

/// An id in UUID format. It is derived from the name, so the same name always gives the same id.
fn node_id(name: &str) -> String {
    let mut hasher = FnvHasher::default();
    hasher.write(name.as_bytes());
    let mut rng = Rng::new(hasher.finish());
    format_uuid(rng.next_u64(), rng.next_u64())
}

/// A UUID of version 8, which RFC 9562 leaves to applications.
fn format_uuid(high: u64, low: u64) -> String {
    let bytes = Uuid::from_u64_pair(high, low).into_bytes();
    uuid::Builder::from_custom_bytes(bytes).into_uuid().to_string()
}

#[cfg(test)]
mod tests {
    use super::node_id;

    #[test]
    fn ids_look_like_uuids_and_are_stable() {
        let id = node_id("web-1");
        assert_eq!((id.len(), id.matches('-').count()), (36, 4));
        assert_eq!(id, "24f83ecf-18b6-8e93-b720-819666f568ef");
        assert_ne!(id, node_id("web-2"));
    }
}
