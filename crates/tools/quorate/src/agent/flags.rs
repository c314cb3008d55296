//! Combines Quorate's flags with Consul's flags, environment and files into an agent's options.

use super::member::InProcessRunner;
use super::{gossip_keys, interfaces};
use crate::serve::{BAD_CONFIG, EXIT_FAILURE, parse_key_value};
use agent::config::{
    AgentConfigSources, Config, HostEnvironment, LoadedConfig, Secret, flag_takes_next_argument,
};
use agent::{AgentOptions, EnsembleCredentials, GossipPool, WanOptions};
use clap::{Args, Command};
use quorate_client::Properties;
use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

/// Quorate's own flags. They override Consul's flags and files.
#[derive(Debug, Default, Args)]
pub(super) struct AgentFlags {
    /// Node name of this agent, which must be unique in the datacenter [default: the host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Datacenter of this agent; gossip from agents of other datacenters is ignored [default: dc1]
    #[arg(long, value_name = "NAME")]
    datacenter: Option<String>,
    /// Address of an agent to join, through which all others are discovered; may be repeated
    #[arg(long, value_name = "HOST[:PORT]")]
    join: Vec<String>,
    /// Address to listen on for traffic from other agents [default: 0.0.0.0; 127.0.0.1 without a
    /// configuration file, an address, a peer, a gossip key or -server]
    #[arg(long, value_name = "IP")]
    bind: Option<IpAddr>,
    /// Gossip port, for traffic from other agents [default: 8301]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Address at which other agents can reach this agent, if it differs from --bind
    #[arg(long, value_name = "IP")]
    advertise: Option<IpAddr>,
    /// Join the WAN pool that connects datacenters; enable this on a few agents in each datacenter
    #[arg(long)]
    wan: bool,
    /// Address of an agent with --wan in another datacenter; may be repeated, and implies --wan
    #[arg(long, value_name = "HOST[:PORT]")]
    wan_join: Vec<String>,
    /// WAN gossip port, for traffic from agents in other datacenters [default: 8302]
    #[arg(long, value_name = "PORT")]
    wan_port: Option<u16>,
    /// File with the cluster's encryption keys, one per line; the first encrypts, and all are
    /// accepted for decryption
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Directory for persistent state, which is loaded on restart
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Metadata for this node; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    meta: Vec<(String, String)>,
    /// File with service and health check definitions for this node, in Consul's format; may be
    /// repeated
    #[arg(long, value_name = "FILE")]
    service: Vec<PathBuf>,
    /// Allow the --service files to define health checks that run programs
    #[arg(long)]
    allow_programs: bool,
    /// Address on which the HTTP API listens [default: 127.0.0.1:8500]
    #[arg(long, value_name = "IP:PORT")]
    http: Option<SocketAddr>,
    #[command(flatten)]
    protection: web::PortSecurityFlags,
    /// Address on which the DNS server listens [default: 127.0.0.1:8600]
    #[arg(long, value_name = "IP:PORT")]
    dns: Option<SocketAddr>,
    /// DNS domain under which the agent answers queries [default: consul]
    #[arg(long, value_name = "DOMAIN")]
    domain: Option<String>,
    /// Ensemble to use for features that need a quorum, such as Consul's key-value store
    #[arg(long, value_name = "HOST:PORT,…[/PATH]")]
    ensemble: Option<String>,
    /// Synchronize services in both directions between the registry and a znode in the ensemble.
    /// Give the layout (curator or dubbo) and the path, as in curator:/services; may be repeated
    #[arg(long, value_name = "LAYOUT:/PATH")]
    bridge: Vec<agent::Bridge>,
    /// One command-line argument that belongs to Consul's flags, as wrapped by `wrap_consul_flags`.
    #[arg(long, hide = true, allow_hyphen_values = true)]
    consul_flag: Vec<OsString>,
}

/// Why the options cannot be loaded.
#[derive(Debug)]
pub(super) struct LoadError {
    pub(super) text: String,
    /// A service manager does not restart the agent after [`BAD_CONFIG`].
    pub(super) exit_code: u8,
}

impl From<String> for LoadError {
    fn from(text: String) -> LoadError {
        LoadError { text, exit_code: BAD_CONFIG }
    }
}

impl From<agent::config::Error> for LoadError {
    fn from(error: agent::config::Error) -> LoadError {
        let exit_code = if error.is_temporary() { EXIT_FAILURE } else { BAD_CONFIG };
        LoadError { text: error.to_string(), exit_code }
    }
}

impl From<LoadError> for String {
    fn from(error: LoadError) -> String {
        error.text
    }
}

/// Wraps each of Consul's flags in `--consul-flag=`, because clap would read a word with one dash
/// as a group of short flags. If Consul and Quorate have a flag of the same name, the spelling with
/// two dashes means Quorate's flag.
pub(crate) fn wrap_consul_flags(words: Vec<OsString>) -> Vec<OsString> {
    let takes_flags =
        |word: &OsString| word.as_encoded_bytes().starts_with(b"-") || word == "validate";
    if words.get(1).is_none_or(|word| word != "agent") || !words.get(2).is_some_and(takes_flags) {
        return words;
    }
    let own = super::Arguments::augment_args(Command::new(""));
    let is_consuls = |word: &str| match word.strip_prefix("--") {
        Some(rest) => {
            let name = rest.split('=').next();
            agent::config::is_consul_flag(word)
                && own.get_arguments().all(|it| it.get_long() != name)
        }
        None => word.starts_with('-') && word.len() > 2,
    };
    let mut is_value = false;
    let wrap = |word: OsString| {
        let was_value = std::mem::take(&mut is_value);
        if !was_value && !is_consuls(&word.to_string_lossy()) {
            return word;
        }
        is_value = !was_value && flag_takes_next_argument(&word);
        ["--consul-flag=".as_ref(), word.as_os_str()].into_iter().collect()
    };
    words.into_iter().map(wrap).collect()
}

impl AgentFlags {
    /// Consul's flags and environment.
    pub(super) fn consul_sources(&self) -> Result<AgentConfigSources, String> {
        AgentConfigSources::parse(&self.consul_flag, &|name| std::env::var(name).ok())
            .map_err(|error| error.to_string())
    }

    /// Reads all files. Also returns a warning for each setting that has no effect.
    pub(super) fn load_options(
        &self,
        sources: &AgentConfigSources,
    ) -> Result<(AgentOptions, Vec<String>), LoadError> {
        let host = HostEnvironment {
            interfaces: interfaces::list_interfaces(),
            has_gossip_key: self.keys.is_some(),
        };
        let LoadedConfig { config, warnings } = sources.load(&host)?;
        let mut warnings: Vec<String> = warnings.iter().map(ToString::to_string).collect();
        let host_name = platform::host_name();
        let mut options = self.apply_overrides(AgentOptions::from_consul(config, &host_name)?);
        if !self.bridge.is_empty() && options.ensemble.is_none() {
            return Err("--bridge needs --ensemble".to_owned().into());
        }
        gossip_keys::load(&mut options, self.keys.as_deref(), &mut warnings)?;
        if !self.is_for_other_hosts(&options, sources) {
            options.bind.set_ip(Ipv4Addr::LOCALHOST.into());
            warnings.push(LOOPBACK_ONLY.to_owned());
        }
        options.login = ensemble_credentials(&options.config)?;
        options.member_runner = Some(Arc::new(InProcessRunner));
        options.has_spare_memory = server::has_spare_memory;
        warnings.extend(options.warnings().into_iter().map(str::to_owned));
        Ok((options, warnings))
    }

    fn apply_overrides(&self, mut base: AgentOptions) -> AgentOptions {
        if self.wan || !self.wan_join.is_empty() {
            let port = match base.config.ports.serf_wan {
                Some(agent::config::PortSetting::Number(port)) => port,
                Some(agent::config::PortSetting::Disabled) | None => GossipPool::Wan.port(),
            };
            let options = base.wan.get_or_insert(WanOptions { port, join: Vec::new() });
            options.join.extend(self.wan_join.iter().cloned());
        }
        let listeners = |own: Option<SocketAddr>, base| own.map_or(base, |own| vec![own]);
        AgentOptions {
            name: self.name.clone().unwrap_or(base.name),
            datacenter: self.datacenter.clone().unwrap_or(base.datacenter),
            wan: base.wan.map(|options| WanOptions {
                port: self.wan_port.unwrap_or(options.port),
                ..options
            }),
            bind: (self.bind.unwrap_or(base.bind.ip()), self.port.unwrap_or(base.bind.port()))
                .into(),
            advertise: self.advertise.or(base.advertise),
            join: [base.join, self.join.clone()].concat(),
            meta: base.meta.into_iter().chain(self.meta.iter().cloned()).collect(),
            data: self.data_dir.clone().or(base.data),
            http: listeners(self.http, base.http),
            protection: self.protection.clone(),
            dns: listeners(self.dns, base.dns),
            domain: self.domain.clone().unwrap_or(base.domain),
            services: self.service.clone(),
            runs_programs: self.allow_programs || base.runs_programs,
            bridges: [base.bridges, self.bridge.clone()].concat(),
            ensemble: self.ensemble.clone().or(base.ensemble),
            ..base
        }
    }

    /// Whether any setting shows that other hosts are meant to reach this agent. The gossip port of
    /// an agent with a key admits no stranger.
    fn is_for_other_hosts(&self, options: &AgentOptions, sources: &AgentConfigSources) -> bool {
        let config = &options.config;
        let addresses = [self.bind, config.bind_addr, config.serf_lan, options.advertise];
        let mut client_ports = options.http.iter().chain(&options.https).chain(&options.dns);
        let has_address = addresses.iter().any(Option::is_some)
            || client_ports.any(|address| !address.ip().is_loopback());
        // A bridge gives the agent's address to the clients of its services.
        let has_peers = !options.join.is_empty()
            || options.wan.is_some()
            || config.bootstrap_expect.is_some()
            || !options.bridges.is_empty();
        sources.has_files() || has_address || has_peers || config.server || !options.keys.is_empty()
    }
}

fn ensemble_credentials(config: &Config) -> Result<EnsembleCredentials, String> {
    let properties = config.quorate.ensemble_client_config.as_deref().map(Properties::read);
    let identities = config.quorate.ensemble_auth_file.as_deref().map(commands::read_identities);
    let identities = identities.transpose().map_err(|error| format!("{error:#}"))?;
    Ok(EnsembleCredentials {
        properties: properties.transpose().map_err(|error| error.to_string())?,
        identities: identities
            .into_iter()
            .flatten()
            .map(|(scheme, it)| (scheme, Secret(it)))
            .collect(),
    })
}

const LOOPBACK_ONLY: &str = "this agent listens only on loopback: to let other hosts join it, give \
    it a gossip key with --keys, or an address with --bind";

#[cfg(test)]
mod tests {
    use super::wrap_consul_flags;

    #[test]
    fn only_consuls_flags_and_their_values_are_wrapped() {
        let wrapped = |line: &str| {
            let words = wrap_consul_flags(line.split(' ').map(Into::into).collect());
            words.join(" ".as_ref()).to_string_lossy().replace("--consul-flag=", "+")
        };
        assert_eq!(
            wrapped("q agent -dev -node -x --join a --config-dir d -bind=b --name n -typo -h"),
            "q agent +-dev +-node +-x --join a +--config-dir +d +-bind=b --name n +-typo -h"
        );
        for unchanged in ["q agent why -node", "q serve -dev", "q agent"] {
            assert_eq!(wrapped(unchanged), unchanged);
        }
    }
}
