//! The merged configuration, as plain data.
//!
//! A value that no source gives is `None` or empty; the caller supplies the defaults. Paths are as
//! the operator wrote them, relative to the working directory. `Debug` prints no secrets.

use crate::config::definitions::ServiceOrCheckDefinition;
use crate::config::network::IpNetwork;
use crate::config::watches::WatchConfig;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

/// The settings of an agent. Each field is named after its configuration key, unless the field's
/// comment names a different key.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Config {
    /// Whether `-dev` was given. Such an agent keeps no state on disk.
    pub dev: bool,
    /// Whether the agent takes the place of a Consul server, which other datacenters may join.
    pub server: bool,
    /// Means the same as `bootstrap_expect = 1`.
    pub bootstrap: bool,
    /// How many agents are enough to begin a new cluster; 0 for the default.
    pub bootstrap_expect: Option<u32>,
    /// `autopilot.cleanup_dead_servers`.
    pub cleanup_dead_servers: Option<bool>,
    /// `autopilot.min_quorum`: the fewest voters that the removal of a dead server leaves.
    pub min_quorum: Option<u32>,
    /// The node's name, unique in the datacenter.
    pub node_name: Option<String>,
    /// A UUID in lower case.
    pub node_id: Option<String>,
    /// The datacenter's name in lower case.
    pub datacenter: Option<String>,
    /// The directory for persistent state.
    pub data_dir: Option<PathBuf>,
    /// The address for gossip.
    pub bind_addr: Option<IpAddr>,
    /// Overrides `bind_addr` within the datacenter.
    pub serf_lan: Option<IpAddr>,
    /// Overrides `bind_addr` between datacenters.
    pub serf_wan: Option<IpAddr>,
    /// The address at which other agents reach this agent. Never a wildcard.
    pub advertise_addr: Option<IpAddr>,
    /// The address at which agents in other datacenters reach this agent. Never a wildcard.
    pub advertise_addr_wan: Option<IpAddr>,
    /// The addresses for HTTP, HTTPS and DNS. An empty list means that nothing listens.
    pub client_addr: Option<Vec<IpAddr>>,
    /// Overrides `client_addr` by protocol.
    pub addresses: ListenAddresses,
    /// The ports.
    pub ports: Ports,
    /// `retry_join` and `start_join`, each as `HOST[:PORT]`.
    pub retry_join: Vec<String>,
    /// `retry_join_wan` and `start_join_wan`.
    pub retry_join_wan: Vec<String>,
    /// The gossip key: 16, 24 or 32 bytes as Base64 text.
    pub encrypt: Option<Secret>,
    /// Whether Consul has used `encrypt` instead of the keys in its data directory.
    pub disable_keyring_file: bool,
    /// The node's metadata.
    pub node_meta: BTreeMap<String, String>,
    /// Further addresses of the node, by tag.
    pub tagged_addresses: BTreeMap<String, String>,
    /// The DNS domain, as written; it may end with a dot.
    pub domain: Option<String>,
    /// A second DNS domain.
    pub alt_domain: Option<String>,
    /// The upstream DNS servers, each as `HOST[:PORT]`, without duplicates.
    pub recursors: Vec<String>,
    /// `dns_config`.
    pub dns: DnsConfig,
    /// The least severe level that is logged.
    pub log_level: Option<LogLevel>,
    /// Whether log lines are JSON.
    pub log_json: Option<bool>,
    /// The log file. In Consul, a path that ends with `/` names a directory.
    pub log_file: Option<PathBuf>,
    /// The size at which the log file is rotated; 0 for no limit. Never negative.
    pub log_rotate_bytes: Option<i64>,
    /// The number of rotated files to keep; 0 for all, and -1 for none.
    pub log_rotate_max_files: Option<i64>,
    /// The file for the process ID.
    pub pid_file: Option<PathBuf>,
    /// Means the same as `enable_local_script_checks`; see [`Config::allows_script_checks`].
    pub enable_script_checks: Option<bool>,
    /// Whether checks in configuration files may run programs.
    pub enable_local_script_checks: Option<bool>,
    /// Whether the agent leaves gracefully on SIGTERM.
    pub leave_on_terminate: Option<bool>,
    /// Whether the agent exits on SIGINT without leaving.
    pub skip_leave_on_interrupt: Option<bool>,
    /// How long a failed node is remembered.
    pub reconnect_timeout: Option<Duration>,
    /// How long an update may be delayed if only a check's output has changed.
    pub check_update_interval: Option<Duration>,
    /// `http_config`.
    pub http: HttpApiConfig,
    /// The TLS settings of the HTTPS port, from all their spellings.
    pub https: HttpsConfig,
    /// The TLS settings of connections to and between servers.
    pub rpc: RpcTlsConfig,
    /// Access control.
    pub acl: AclConfig,
    /// Whether a web interface was requested.
    pub ui: bool,
    /// All services, followed by all standalone checks. Both are in the order of their sources.
    pub definitions: Vec<ServiceOrCheckDefinition>,
    /// The watches, in the order of their sources.
    pub watches: Vec<WatchConfig>,
    /// The settings for which Consul has no key.
    pub quorate: QuorateSettings,
}

impl Config {
    /// Whether checks in configuration files may run programs.
    pub fn allows_script_checks(&self) -> bool {
        self.enable_script_checks == Some(true) || self.enable_local_script_checks == Some(true)
    }

    /// The keys whose values differ from those in `old`, and which a reload cannot apply.
    pub fn keys_needing_restart(&self, old: &Config) -> Vec<&'static str> {
        crate::config::keys::keys_needing_restart(self, old)
    }
}

/// The addresses of the client ports. Where one is `None`, `client_addr` applies.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ListenAddresses {
    /// For HTTP.
    pub http: Option<Vec<IpAddr>>,
    /// For HTTPS.
    pub https: Option<Vec<IpAddr>>,
    /// For DNS.
    pub dns: Option<Vec<IpAddr>>,
}

/// The block `ports`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Ports {
    /// The HTTP API.
    pub http: Option<PortSetting>,
    /// The HTTP API over TLS. If it is enabled, [`HttpsConfig`] has a certificate and a key.
    pub https: Option<PortSetting>,
    /// DNS, over UDP and TCP.
    pub dns: Option<PortSetting>,
    /// Gossip within the datacenter. Never disabled.
    pub serf_lan: Option<PortSetting>,
    /// Gossip between datacenters.
    pub serf_wan: Option<PortSetting>,
    /// Raft between servers.
    pub server: Option<PortSetting>,
}

/// A port setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PortSetting {
    /// The value is 0 or negative: nothing listens.
    Disabled,
    /// A port from 1 to 65535.
    Number(u16),
}

/// The block `dns_config`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct DnsConfig {
    /// The TTL by service name; a name may end with `*`.
    pub service_ttl: BTreeMap<String, Duration>,
    /// The TTL of node records.
    pub node_ttl: Option<Duration>,
    /// The maximum number of records in a UDP response without EDNS.
    pub udp_answer_limit: Option<u32>,
    /// The maximum number of address records in any response; 0 for no limit.
    pub a_record_limit: Option<u32>,
    /// Whether a shortened UDP response is marked as truncated.
    pub enable_truncate: Option<bool>,
    /// Whether instances with a warning are excluded.
    pub only_passing: Option<bool>,
    /// `soa.min_ttl`: the TTL of negative responses, in seconds.
    pub soa_min_ttl: Option<u32>,
    /// How long to wait for one recursor.
    pub recursor_timeout: Option<Duration>,
    /// The order in which recursors are tried.
    pub recursor_strategy: Option<RecursorStrategy>,
}

/// The order in which recursors are tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecursorStrategy {
    /// The configured order.
    Sequential,
    /// A new random order for each query.
    Random,
}

/// The severity of a log line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogLevel {
    /// Each message.
    Trace,
    /// Decisions.
    Debug,
    /// Changes of membership and lifecycle.
    Info,
    /// Unusual events.
    Warn,
    /// Events on which an operator must act.
    Error,
}

/// The block `http_config`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HttpApiConfig {
    /// Headers for every response. Names and values are valid in HTTP.
    pub response_headers: BTreeMap<String, String>,
    /// The agent must refuse requests whose path starts with one of these.
    pub block_endpoints: Vec<String>,
    /// The networks that may send writes. If the list is not empty, the agent must refuse writes
    /// from all other networks.
    pub allow_write_http_from: Vec<IpNetwork>,
}

/// The TLS settings of the HTTPS port.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct HttpsConfig {
    /// The certificate chain, as PEM.
    pub cert_file: Option<PathBuf>,
    /// The private key, as PEM.
    pub key_file: Option<PathBuf>,
    /// The CAs of client certificates, as PEM.
    pub ca_file: Option<PathBuf>,
    /// A directory of files with the CAs of client certificates.
    pub ca_path: Option<PathBuf>,
    /// Whether clients must present a certificate. If this is true and the port is enabled, the
    /// configuration is guaranteed to have a CA.
    pub verify_incoming: Option<bool>,
    /// `tls_min_version`: the agent must refuse older versions.
    pub min_version: Option<TlsVersion>,
}

/// The block `tls.internal_rpc`, with the values that it inherits.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RpcTlsConfig {
    /// The files and rules that the HTTPS port has too.
    pub endpoint: HttpsConfig,
    /// Whether the agent connects to servers only with TLS.
    pub verify_outgoing: Option<bool>,
    /// Whether a server's certificate must have the name `server.DATACENTER.DOMAIN`.
    pub verify_server_hostname: Option<bool>,
    /// `auto_encrypt.allow_tls`: the server's clients have no certificates of their own.
    pub allows_auto_encrypt: Option<bool>,
    /// `auto_encrypt.tls`: this agent is such a client.
    pub uses_auto_encrypt: Option<bool>,
}

impl RpcTlsConfig {
    /// Whether the agent connects to servers with TLS.
    pub fn is_required(&self) -> bool {
        let Self { endpoint, verify_outgoing, verify_server_hostname, uses_auto_encrypt, .. } =
            self;
        [endpoint.verify_incoming, *verify_outgoing, *verify_server_hostname, *uses_auto_encrypt]
            .contains(&Some(true))
    }
}

/// A version of TLS that the agent supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2.
    Tls12,
    /// TLS 1.3.
    Tls13,
}

/// The block `acl`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AclConfig {
    /// Whether requests are checked against ACLs.
    pub enabled: Option<bool>,
    /// The decision if no rule matches.
    pub default_policy: Option<DefaultPolicy>,
    /// What stored tokens may do while the agent cannot reach the ensemble.
    pub down_policy: Option<consul::acl::DownPolicy>,
    /// How long after the last contact with the ensemble that policy applies.
    pub token_ttl: Option<Duration>,
    /// Whether the agent saves the tokens that clients set for it.
    pub enable_token_persistence: Option<bool>,
    /// Whether listing keys needs the `list` permission.
    pub enable_key_list_policy: Option<bool>,
    /// `tokens.initial_management`: a token with all permissions.
    pub initial_management_token: Option<Secret>,
    /// `tokens.agent_recovery`: a token that may operate this agent and read nodes.
    pub agent_recovery_token: Option<Secret>,
    /// `tokens.default`: the token of requests that have none.
    pub default_token: Option<Secret>,
    /// `tokens.dns`: the token of DNS queries.
    pub dns_token: Option<Secret>,
}

/// The decision if no ACL rule matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefaultPolicy {
    /// The request is allowed.
    Allow,
    /// The request is denied.
    Deny,
}

/// The block `quorate`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct QuorateSettings {
    /// Whether the agents with `server` store the keys, sessions and ACLs themselves.
    pub embedded_ensemble: bool,
    /// The ensemble for keys and sessions, as `HOST:PORT,...[/PATH]`.
    pub ensemble: Option<String>,
    /// A client properties file with TLS and SASL settings for the ensemble.
    pub ensemble_client_config: Option<PathBuf>,
    /// A file with identities for the ensemble.
    pub ensemble_auth_file: Option<PathBuf>,
    /// The ACL entries for the agents' znodes, as `SCHEME:ID:PERMS`. The caller parses them.
    pub ensemble_acl: Vec<String>,
    /// The token that limits what the bridges copy.
    pub bridge_token: Option<Secret>,
    /// A file with the gossip keys.
    pub keys_file: Option<PathBuf>,
    /// Whether the agent gossips with other datacenters.
    pub wan: Option<bool>,
    /// Bridges to service discovery in the ensemble, as `LAYOUT:/PATH`. The caller parses them.
    pub bridges: Vec<String>,
    /// The bridge to a running Consul.
    pub consul_bridge: ConsulBridgeConfig,
    /// Files and directories with tokens and policies.
    pub acl_files: Vec<PathBuf>,
    /// The guard against mass failures.
    pub guard: MassFailureGuardConfig,
    /// The limit of flap damping; 0 disables it.
    pub flap_limit: Option<u32>,
    /// How long sessions outlive a crashed agent.
    pub session_grace: Option<Duration>,
    /// The size of the largest UDP response, from 512 to 65535.
    pub dns_udp_bytes_max: Option<u32>,
    /// Further host names that HTTP requests may address.
    pub allow_hosts: Vec<String>,
}

/// The block `quorate.consul_bridge`. If any field is set, `url` is set too.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ConsulBridgeConfig {
    /// The URL of Consul's HTTP API, without credentials.
    pub url: Option<String>,
    /// A file with the ACL token for Consul.
    pub token_file: Option<PathBuf>,
    /// The CAs of Consul's certificate.
    pub ca_file: Option<PathBuf>,
    /// The client certificate.
    pub cert_file: Option<PathBuf>,
    /// The client certificate's private key.
    pub key_file: Option<PathBuf>,
    /// Whether agents use Consul's keys and sessions until those are imported.
    pub forward_keys: Option<bool>,
}

/// The block `quorate.guard`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MassFailureGuardConfig {
    /// Whether the guard is on.
    pub enabled: Option<bool>,
    /// The percentage of a service's instances that must be lost to trigger the guard, from 0 to
    /// 100.
    pub percent: Option<u32>,
    /// The minimum number of instances that must be lost to trigger the guard.
    pub min_instances: Option<u32>,
    /// The period within which the losses count.
    pub window: Option<Duration>,
    /// How long the guard may keep offering lost instances.
    pub max_duration: Option<Duration>,
}

/// A text that `Debug` does not print.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub String);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("<hidden>")
    }
}
