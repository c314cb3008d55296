//! The settings that an operator provides.

mod from_consul;

use crate::api::datacenters::DATACENTER_TAG;
use crate::config::{Config, DefaultPolicy, PortSetting, Secret};
use crate::host::start::StartError;
use crate::servers::MemberRunner;
use keyring::Keyring;
use quorate_client::{Builder, Client, Properties};
use registry::model::AgentApi;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

/// The settings of an agent.
#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// The agent's name, unique in the datacenter.
    pub name: String,
    /// The datacenter. Only agents of the same datacenter gossip in one LAN pool.
    pub datacenter: String,
    /// The gossip pool that the agent joins.
    pub pool: GossipPool,
    /// If set, the agent also joins the WAN pool. The agents of this datacenter can then use it as
    /// a gateway to other datacenters.
    pub wan: Option<WanOptions>,
    /// The gossip address to bind, for both UDP and TCP.
    pub bind: SocketAddr,
    /// The address that other agents use to reach this one, if it differs from `bind`.
    pub advertise: Option<IpAddr>,
    /// The agents to join, as `HOST` or `HOST:PORT`.
    pub join: Vec<String>,
    /// The operator's metadata for this host.
    pub meta: BTreeMap<String, String>,
    /// The directory for persistent state. `None` persists nothing.
    pub data: Option<PathBuf>,
    /// The cluster's encryption keys.
    pub keys: Keyring,
    /// Whether `keys` come from Consul's keyring, and the start must save them.
    pub has_unsaved_keys: bool,
    /// The tags that this agent advertises to other agents along with its address.
    pub tags: BTreeMap<String, String>,
    /// The addresses of the HTTP API.
    pub http: Vec<SocketAddr>,
    /// Further addresses of the HTTP API, with the TLS settings in `config`.
    pub https: Vec<SocketAddr>,
    /// Whether the HTTP API uses TLS on its `http` addresses, and who may call it.
    pub protection: web::PortSecurityFlags,
    /// The addresses of the DNS server.
    pub dns: Vec<SocketAddr>,
    /// The DNS domain under which all names are served.
    pub domain: String,
    /// Files that define services and checks of this host.
    pub services: Vec<PathBuf>,
    /// Whether the files in `services` may define script checks. API clients may never define them.
    pub runs_programs: bool,
    /// The base paths in the ensemble whose service discovery znodes are bridged to and from the
    /// registry.
    pub bridges: Vec<crate::bridges::zookeeper::BridgeTarget>,
    /// The ensemble for features that need a quorum, as a ZooKeeper connect string:
    /// `HOST:PORT,…/PATH`.
    pub ensemble: Option<String>,
    /// How the agent authenticates to the ensemble.
    pub login: EnsembleCredentials,
    /// Whether a [server](AgentOptions::is_server) lets the leader remove dead ones.
    pub cleanup_dead_servers: bool,
    /// Runs the Raft member of a [server](AgentOptions::is_server).
    pub member_runner: Option<Arc<dyn MemberRunner>>,
    /// Whether the process may take this many more bytes for a response.
    pub has_spare_memory: fn(usize) -> bool,
    /// The settings from Consul's configuration files and flags. If a setting also has its own
    /// field in `AgentOptions`, the agent uses only that field: see [`AgentOptions::from_consul`].
    pub config: Config,
}

/// An agent's TLS settings and credentials for the ensemble.
#[derive(Clone, Debug, Default)]
pub struct EnsembleCredentials {
    /// ZooKeeper client properties, for TLS and SASL.
    pub properties: Option<Properties>,
    /// Further identities, each as a scheme and credentials.
    pub identities: Vec<(String, Secret)>,
}

impl EnsembleCredentials {
    /// A builder for a client that connects to these servers.
    pub(crate) fn builder(&self, servers: &str) -> Builder {
        let builder = self.properties.iter().fold(Client::builder(servers), Builder::properties);
        let builder = builder.on_outage(|line| tracing::warn!("ensemble: {line}"));
        let identities = self.identities.iter();
        identities.fold(builder, |builder, (scheme, secret)| builder.auth(scheme, secret.0.clone()))
    }
}

impl AgentOptions {
    /// The settings of an agent that gossips on `bind`, with HTTP and DNS disabled.
    #[must_use]
    pub fn new(name: &str, bind: SocketAddr) -> AgentOptions {
        AgentOptions {
            name: name.to_owned(),
            datacenter: "dc1".to_owned(),
            pool: GossipPool::Lan,
            wan: None,
            bind,
            advertise: None,
            join: Vec::new(),
            meta: BTreeMap::new(),
            data: None,
            keys: Keyring::default(),
            has_unsaved_keys: false,
            tags: BTreeMap::new(),
            http: Vec::new(),
            https: Vec::new(),
            protection: web::PortSecurityFlags::default(),
            dns: Vec::new(),
            domain: "consul".to_owned(),
            services: Vec::new(),
            runs_programs: false,
            bridges: Vec::new(),
            ensemble: None,
            login: EnsembleCredentials::default(),
            cleanup_dead_servers: true,
            member_runner: None,
            has_spare_memory: |_| true,
            config: Config::default(),
        }
    }
}

/// A gossip pool.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GossipPool {
    /// The LAN pool: the agents of one datacenter.
    #[default]
    Lan,
    /// The WAN pool: one or a few agents of each datacenter.
    Wan,
}

/// An agent's settings for the WAN pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WanOptions {
    /// The WAN gossip port. 0 picks any free port.
    pub port: u16,
    /// The WAN pool members to join, as `HOST` or `HOST:PORT`.
    pub join: Vec<String>,
}

impl GossipPool {
    /// The default gossip port of this pool, the same as in Consul.
    #[must_use]
    pub const fn port(self) -> u16 {
        match self {
            GossipPool::Lan => 8301,
            GossipPool::Wan => 8302,
        }
    }
}

impl AgentOptions {
    /// Whether the agent has an ensemble, and a way to keep its other clients out of the agents'
    /// znodes. Only such an agent stores ACLs there.
    pub(crate) fn protects_znodes(&self) -> bool {
        let acl = self.ensemble_acl().unwrap_or_default();
        let schemes = self.login.identities.iter().map(|(scheme, _)| scheme.as_str());
        let can_protect = znode_acls::can_protect(&acl, self.login.properties.as_ref(), schemes);
        self.is_server() || (self.ensemble.is_some() && can_protect)
    }

    /// The setting by which the API refuses clients that have no credentials, if there is one.
    #[must_use]
    pub fn api_restriction(&self) -> Option<&'static str> {
        let acl = &self.config.acl;
        if acl.enabled == Some(true) && acl.default_policy == Some(DefaultPolicy::Deny) {
            return Some("the default ACL policy `deny`");
        }
        if !self.https.is_empty() && self.config.https.verify_incoming == Some(true) {
            return Some("verify_incoming");
        }
        self.protection.credentials_flag()
    }

    /// Refuses an external ensemble whose other clients could bypass `restriction`.
    pub(crate) fn require_login(&self, restriction: &'static str) -> Result<(), StartError> {
        self.ensemble_acl()?;
        if self.ensemble.is_some() && !self.protects_znodes() {
            return Err(StartError::OpenEnsemble(restriction));
        }
        Ok(())
    }

    /// Whether the agent runs a Raft member.
    #[must_use]
    pub fn is_server(&self) -> bool {
        self.config.server && self.config.quorate.embedded_ensemble
    }

    pub(crate) fn raft_port(&self) -> u16 {
        match self.config.ports.server {
            Some(PortSetting::Number(port)) => port,
            Some(PortSetting::Disabled) | None => RAFT_PORT,
        }
    }

    /// How long sessions outlive their agent.
    pub(crate) fn session_grace(&self) -> Duration {
        self.config.quorate.session_grace.unwrap_or(SESSION_GRACE)
    }

    /// Whether the agent has no ensemble, and is in a cluster that may have servers.
    pub(crate) fn may_forward(&self) -> bool {
        let may_have_servers = self.config.quorate.embedded_ensemble || !self.join.is_empty();
        self.ensemble.is_none() && !self.is_server() && may_have_servers
    }

    /// How many servers or agents begin a new cluster.
    pub(crate) fn expected_founders(&self) -> Option<usize> {
        let count = self.config.bootstrap_expect.filter(|count| *count > 0);
        count.or(self.config.bootstrap.then_some(1)).map(|count| count as usize)
    }

    /// Whether the bridge to Consul forwards keys. `None` if the operator has not decided.
    pub(crate) fn forwards_keys_to_consul(&self) -> Option<bool> {
        let bridge = &self.config.quorate.consul_bridge;
        bridge.url.as_ref()?;
        bridge.forward_keys.or(self.is_server().then_some(true))
    }

    /// Whether an agent has ever started with the data directory.
    #[must_use]
    pub fn has_run_before(&self) -> bool {
        self.data.as_deref().is_some_and(crate::host::state_files::was_used)
    }

    /// The directory in which Consul may have left its files.
    #[must_use]
    pub fn consul_data_dir(&self) -> Option<&Path> {
        self.config.data_dir.as_deref().or(self.data.as_deref())
    }

    /// The port that an agent with this advertised address offers for the service `consul`: the
    /// first that other hosts can reach, and otherwise the first.
    pub(crate) fn announced_api(&self, advertised: IpAddr) -> Option<AgentApi> {
        let ports = self.http.iter().chain(&self.https).filter(|address| address.port() != 0);
        let apis = ports.map(|address| {
            let ip = address.ip();
            let is_reachable = match ip.is_unspecified() {
                true => ip.is_ipv6() || advertised.is_ipv4(),
                false => ip == advertised || ip == self.bind.ip(),
            };
            AgentApi { port: address.port(), is_reachable, is_server: self.config.server }
        });
        apis.min_by_key(|api| !api.is_reachable)
    }

    /// The settings of the same agent as a member of the WAN pool.
    pub(crate) fn for_wan_pool(&self, options: &WanOptions) -> AgentOptions {
        let name = format!("{}.{}", self.name, self.datacenter);
        let tags = [(DATACENTER_TAG.to_owned(), self.datacenter.clone())];
        AgentOptions {
            pool: GossipPool::Wan,
            advertise: self.config.advertise_addr_wan.or(self.advertise),
            join: options.join.clone(),
            tags: tags.into(),
            keys: self.keys.clone(),
            ..AgentOptions::new(
                &name,
                SocketAddr::new(self.config.serf_wan.unwrap_or(self.bind.ip()), options.port),
            )
        }
    }
}

/// As in Consul.
pub(crate) const RAFT_PORT: u16 = 8300;
/// The default ZooKeeper session timeout. Consul sessions that depend on `serfHealth` survive this
/// long while the agent is down or disconnected. A restart or a leader election takes less time.
const SESSION_GRACE: Duration = Duration::from_secs(20);

#[cfg(test)]
mod tests {
    use super::AgentOptions;

    #[test]
    fn an_agent_announces_a_port_that_other_hosts_can_reach() {
        let announced = |http: &[&str], https: &[&str]| {
            let parse = |all: &[&str]| all.iter().map(|it| it.parse().unwrap()).collect();
            let defaults = AgentOptions::new("a", ([0; 4], 8301).into());
            let options = AgentOptions { http: parse(http), https: parse(https), ..defaults };
            options.announced_api([10, 0, 0, 1].into()).map(|api| (api.port, api.is_reachable))
        };
        assert_eq!(announced(&[], &[]), None);
        assert_eq!(announced(&["127.0.0.1:1", "172.17.0.1:2"], &[]), Some((1, false)));
        assert_eq!(announced(&["127.0.0.1:1"], &["10.0.0.1:2"]), Some((2, true)));
        assert_eq!(announced(&["0.0.0.0:1"], &["0.0.0.0:2"]), Some((1, true)));
    }
}
