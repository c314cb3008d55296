//! Finds the ports of all members, from the flags or from one member's `zoo.cfg`.

use crate::config_sources;
use clap::Args;
use config::{Config, HttpTlsMode, TlsMode};
use ensemble_status::{EnsembleEndpoints, EnsembleStatus, StatusPorts};
use quorate_client::{Client, Properties, Reconfig};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::runtime::{Builder, Runtime};
use web::ClientFlags;
use wire::quorum::{Address, ServerSpec};

/// The flags that say where the members are.
#[derive(Debug, Args)]
pub(super) struct MemberAddressFlags {
    /// Client ports of all members; needs qsts in 4lw.commands.whitelist [default: 127.0.0.1:2181]
    #[arg(long, value_name = "HOSTS", group = "members")]
    server: Option<String>,
    /// Admin servers of all members, to use instead of the client ports
    #[arg(long, value_name = "URLS", value_delimiter = ',', group = "members")]
    admin: Vec<String>,
    /// A member's zoo.cfg, from which to take the hosts, the ports and the token file; or the
    /// configuration of an agent that is a server [default: $ZOO_CONF_DIR/zoo.cfg, if that variable is set]
    #[arg(long, value_name = "ZOO_CFG", group = "members")]
    config: Option<PathBuf>,
    /// ZooKeeper client properties file, for TLS to the client ports
    #[arg(long, value_name = "FILE", conflicts_with = "admin")]
    client_configuration: Option<PathBuf>,
    #[command(flatten)]
    http: ClientFlags,
}

/// The members of an ensemble.
pub(super) struct EnsembleStatusClient {
    ports: StatusPorts,
    runtime: Runtime,
    properties: Properties,
    /// The id of the member whose `zoo.cfg` was read.
    pub(super) own_id: Option<i64>,
}

pub(super) type CliResult<T> = Result<T, Box<dyn Error>>;

impl EnsembleStatusClient {
    pub(super) fn status(&self) -> EnsembleStatus {
        self.runtime.block_on(self.ports.poll_status())
    }

    pub(super) fn status_of_running(&self) -> EnsembleStatus {
        self.runtime.block_on(self.ports.poll_running())
    }

    /// Sends a reconfiguration to a voter that is in sync. The inner result is the ensemble's.
    pub(super) fn reconfigure(
        &self,
        status: &EnsembleStatus,
        auth_file: Option<&Path>,
        change: Reconfig,
    ) -> CliResult<Result<(), quorate_client::Error>> {
        if matches!(self.ports, StatusPorts::Agents(_)) {
            return Err("Agents add a server when it starts, and remove it when it leaves.".into());
        }
        if matches!(self.ports, StatusPorts::Admin(_)) {
            return Err("A reconfiguration needs the client ports: pass --server.".into());
        }
        let hosts = status
            .members
            .iter()
            .filter(|it| it.in_sync == Some(true))
            .filter_map(|it| it.address.clone());
        let mut builder =
            Client::builder(&Vec::from_iter(hosts).join(",")).properties(&self.properties);
        for (scheme, credentials) in auth_file.map_or(Ok(Vec::new()), commands::read_identities)? {
            builder = builder.auth(&scheme, credentials);
        }
        Ok(self.runtime.block_on(async {
            let client = builder.connect().await?;
            let outcome = client.reconfig(change).await;
            let _ = client.close().await; // otherwise the session expires
            outcome.map(drop)
        }))
    }
}

impl MemberAddressFlags {
    /// `more` are servers to ask besides those that the flags name, unless these name admin servers.
    pub(super) fn status_client(&self, more: &[ServerSpec]) -> CliResult<EnsembleStatusClient> {
        let usual =
            || Some(Path::new(&config_sources::env_variable("ZOO_CONF_DIR")?).join("zoo.cfg"));
        let (ports, own_id) = match (&self.server, self.config.clone().or_else(usual)) {
            _ if !self.admin.is_empty() => (admin_ports(&self.admin, &self.http, None)?, None),
            (Some(hosts), _) => (self.client_ports(hosts, more)?, None),
            (None, None) => (self.client_ports("127.0.0.1:2181", more)?, None),
            (None, Some(file)) => {
                let config = config_sources::load_config(&file)?;
                let ports = match agent_ports(&file)? {
                    Some(ports) => ports,
                    None => self.ports_from_config(&config, more)?,
                };
                (ports, config.ensemble.map(|it| it.me.0.cast_signed()))
            }
        };
        let runtime = Builder::new_current_thread().enable_all().build()?;
        Ok(EnsembleStatusClient { ports, runtime, own_id, properties: self.properties()? })
    }

    /// Assumes that the other members use the same ports as this one, unless the server lines name
    /// their client ports.
    fn ports_from_config(&self, config: &Config, more: &[ServerSpec]) -> CliResult<StatusPorts> {
        let ensemble = config.ensemble.as_ref().ok_or("this server is not part of an ensemble")?;
        let own = config.tls.listen.as_ref().filter(|_| self.client_configuration.is_some());
        let own = own.unwrap_or(&config.listen);
        // A member that lists itself with a wildcard may accept clients on one address only.
        let own_host = |host: &str| match &own.address {
            Some(address) if Address::new(host, own.port).is_wildcard() => address.clone(),
            Some(_) | None => host.to_owned(),
        };
        let lines = ensemble.committed.servers().map(|it| it.clone().with_peer_hosts(own_host));
        let lines = Vec::from_iter(lines);
        let servers = lines.iter().chain(more);
        let host = |server: &ServerSpec| server.addresses()[0].host.clone();
        let is_tls = self.client_configuration.is_some();
        let has_words = config.words.allow("qsts") && config.listen.tls_mode != TlsMode::Tls;
        if let Some(admin) = config.web.admin.as_ref().filter(|_| !has_words && !is_tls) {
            let scheme = if admin.encryption == HttpTlsMode::Required { "https://" } else { "" };
            let url = |server| format!("{scheme}{}", Address::new(&host(server), admin.port));
            let flags = self.http.clone().or_token_file(config.web.access.token_file.clone());
            let tls = Some(&config.tls.servers.options);
            return admin_ports(&Vec::from_iter(servers.map(url)), &flags, tls);
        }
        let addresses = servers.map(|server| self.client_address(server, own.port));
        self.client_ports(&Vec::from_iter(addresses).join(","), &[])
    }

    fn client_address(&self, server: &ServerSpec, usual_port: u16) -> String {
        let is_tls = self.client_configuration.is_some();
        match server.secure_client().filter(|_| is_tls).or(server.client()) {
            Some(client) if !client.is_wildcard() => client.to_string(),
            client => {
                Address::new(&server.addresses()[0].host, client.map_or(usual_port, |it| it.port))
                    .to_string()
            }
        }
    }

    fn properties(&self) -> CliResult<Properties> {
        let Some(file) = &self.client_configuration else { return Ok(Properties::default()) };
        let properties = Properties::read(file)?;
        properties.prepare_kerberos(); // before a poll starts threads to look up hosts
        Ok(properties)
    }

    fn client_ports(&self, hosts: &str, more: &[ServerSpec]) -> CliResult<StatusPorts> {
        let (hosts, chroot) = hosts.split_at(hosts.find('/').unwrap_or(hosts.len()));
        let port = hosts.rsplit(':').next().and_then(|port| port.parse().ok()).unwrap_or(2181);
        let more = more.iter().filter(|it| !server::member_change::has_wildcard(it));
        let more = String::from_iter(more.map(|it| format!(",{}", self.client_address(it, port))));
        let endpoints =
            EnsembleEndpoints::new(&format!("{hosts}{more}{chroot}"), &self.properties()?);
        Ok(StatusPorts::Client(Box::new(endpoints.map_err(|error| format!("--server: {error}"))?)))
    }
}

/// The registry's servers, if `file` is the configuration of one.
fn agent_ports(file: &Path) -> CliResult<Option<StatusPorts>> {
    #[cfg(feature = "registry")]
    if let Some(ports) = crate::agent::server_status_ports(file)? {
        return Ok(Some(ports));
    }
    if config_sources::member_config_file(file)? != file {
        return Err("--config needs the agent's configuration, which has its gossip key".into());
    }
    Ok(None)
}

fn admin_ports(
    urls: &[String],
    flags: &ClientFlags,
    tls: Option<&tls::Options>,
) -> CliResult<StatusPorts> {
    let mut clients: Vec<Arc<web::Client>> = Vec::new();
    for url in urls {
        let client = flags.build_client(url, tls.cloned())?;
        if clients.iter().all(|known| known.address() != client.address()) {
            clients.push(Arc::new(client));
        }
    }
    Ok(StatusPorts::Admin(clients))
}
