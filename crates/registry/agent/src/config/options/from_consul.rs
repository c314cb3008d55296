//! Derives an agent's options from Consul's configuration, with Consul's defaults.

use super::{AgentOptions, GossipPool, WanOptions};
use crate::config::{Config, PortSetting};
use crate::host::state_files::dir_in_consul_data_dir;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};

impl AgentOptions {
    /// The options for a configuration. `host_name` is the default node name. The caller fills in
    /// [`keys`](AgentOptions::keys) and [`login`](AgentOptions::login), because their values come
    /// from separate files.
    ///
    /// # Errors
    /// If a bridge is invalid.
    pub fn from_consul(config: Config, host_name: &str) -> Result<AgentOptions, String> {
        let loopback = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let listeners = |own: &Option<Vec<IpAddr>>, port, default| -> Vec<SocketAddr> {
            let ips = own.as_ref().or(config.client_addr.as_ref()).cloned();
            let at =
                |port| ips.unwrap_or(vec![loopback]).into_iter().map(move |ip| (ip, port).into());
            port_or_default(port, default).map(at).into_iter().flatten().collect()
        };
        let any = if config.dev { loopback } else { Ipv4Addr::UNSPECIFIED.into() };
        let ip = config.serf_lan.or(config.bind_addr).unwrap_or(any);
        let port = port_or_default(config.ports.serf_lan, Some(GossipPool::Lan.port()))
            .unwrap_or_default();
        let is_gateway =
            config.quorate.wan.unwrap_or(config.server || !config.retry_join_wan.is_empty());
        let wide_port = port_or_default(config.ports.serf_wan, Some(GossipPool::Wan.port()))
            .filter(|_| is_gateway);
        let bridge =
            |text: &String| text.parse().map_err(|error| format!("quorate.bridges: {error}"));
        let name = config.node_name.as_deref().unwrap_or(host_name);
        let defaults = AgentOptions::new(name, SocketAddr::new(ip, port));
        Ok(AgentOptions {
            datacenter: config.datacenter.clone().unwrap_or(defaults.datacenter.clone()),
            wan: wide_port.map(|port| WanOptions { port, join: config.retry_join_wan.clone() }),
            advertise: config.advertise_addr,
            join: config.retry_join.clone(),
            meta: config.node_meta.clone(),
            data: config.data_dir.as_deref().filter(|_| !config.dev).map(dir_in_consul_data_dir),
            http: listeners(&config.addresses.http, config.ports.http, Some(8500)),
            https: listeners(&config.addresses.https, config.ports.https, None),
            dns: listeners(&config.addresses.dns, config.ports.dns, Some(8600)),
            domain: config.domain.clone().unwrap_or(defaults.domain.clone()),
            runs_programs: config.allows_script_checks(),
            bridges: config.quorate.bridges.iter().map(bridge).collect::<Result<_, _>>()?,
            ensemble: config.quorate.ensemble.clone(),
            cleanup_dead_servers: config
                .cleanup_dead_servers
                .unwrap_or(defaults.cleanup_dead_servers),
            config,
            ..defaults
        })
    }
}

fn port_or_default(port: Option<PortSetting>, default: Option<u16>) -> Option<u16> {
    match port {
        Some(PortSetting::Number(port)) => Some(port),
        Some(PortSetting::Disabled) => None,
        None => default,
    }
}
