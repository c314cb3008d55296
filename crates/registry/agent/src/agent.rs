//! A complete agent: gossip, registry, health checks, bridges, watches, the HTTP API and DNS.

use crate::api::acl_warnings;
use crate::api::datacenters::{DatacenterRouter, WAN_GATEWAY_TAG};
use crate::api::dns_server::DnsServer;
use crate::api::http::HttpApi;
use crate::api::watches::WatchRunner;
use crate::bridges;
use crate::bridges::zookeeper_runner;
use crate::config::options::AgentOptions;
use crate::config::settings::ReloadableSettings;
use crate::connection_limits::ConnectionLimits;
use crate::from_consul::key_move::ConsulKeyProxy;
use crate::host::GossipHost;
use crate::host::dispatcher::PeerRequestDispatcher;
use crate::host::start::StartError;
use crate::servers::{MemberFailure, ServerAcceptor, ServerEndpoint};
use crate::store::cluster_view;
use crate::store::{self, KeyStore};
use registry::model::{RecordKey, RecordValue};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use web::{HttpServer, PortConfig, TlsMode};

/// A running agent. It runs until [`Agent::leave`] or [`Agent::stop`] is called.
#[derive(Debug)]
pub struct Agent {
    lan_host: GossipHost,
    /// This agent's member of the WAN pool, if it joins that pool.
    wan_host: Option<GossipHost>,
    web: HttpServer,
    http_api: HttpApi,
    dns_server: DnsServer,
    control_requests: mpsc::UnboundedReceiver<ControlRequest>,
    bridges: JoinSet<()>,
    watches: WatchRunner,
    store: KeyStore,
    /// The options at the start.
    options: AgentOptions,
    /// The addresses of the HTTP API, followed by those for HTTPS.
    pub http: Vec<SocketAddr>,
    /// The addresses of the DNS server.
    pub dns: Vec<SocketAddr>,
}

/// What an agent needs from the program that runs it.
#[derive(Debug)]
pub enum ControlRequest {
    /// A client has asked the agent to leave: call [`Agent::leave`].
    Leave,
    /// A client has asked for a reload: call [`Agent::reload`], and send the result.
    Reload(oneshot::Sender<Result<(), String>>),
    /// Another agent, at this address, uses the same name as this agent and has won the name
    /// conflict. Gossip has stopped, so call [`Agent::stop`].
    NameConflict(SocketAddr),
    /// The Raft member of this server cannot go on: call [`Agent::stop`].
    MemberFailed(MemberFailure),
}

impl Agent {
    /// Starts all components. Call it inside the runtime that will run them.
    ///
    /// # Errors
    /// If a setting, a port, an address, a name or a directory cannot be used.
    pub async fn start(mut options: AgentOptions) -> Result<Agent, StartError> {
        options.validate()?;
        store::require_no_external_keys(&options)?;
        let ReloadableSettings { core, name_server, recursors } = options.reloadable_settings()?;
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let server =
            HttpServer::with_threads(cores.min(HTTP_THREADS_MAX)).map_err(StartError::Threads)?;
        let consul = bridges::consul::build_consul_client(&options.config.quorate.consul_bridge)?;
        options.tags.extend(cluster_view::initial_tags(&options));
        let wan_host = join_wan_pool(&options).await?;
        options.tags.extend(wan_host.as_ref().map(|_| (WAN_GATEWAY_TAG.to_owned(), String::new())));
        let lan_host = GossipHost::start_with(&options, &core).await?;
        if lan_host.acl().denies_by_default() {
            // While an agent without a login is connected, the others leave the znodes open.
            options.require_login("the cluster's default ACL policy `deny`")?;
        }
        migrate_external_records(&lan_host);
        warn_of_forgetful_options(&options, &lan_host);
        let datacenters =
            DatacenterRouter::new(&options.datacenter, lan_host.clone(), wan_host.clone());
        let dns_server = DnsServer::new(datacenters.clone(), name_server, recursors);
        let (sender, control_requests) = mpsc::unbounded_channel();
        let cluster = cluster_view::watch_cluster(lan_host.clone());
        let store = KeyStore::start(&options, &lan_host, &cluster, sender.clone())?;
        tokio::spawn(acl_warnings::log_access_changes(
            lan_host.clone(),
            acl_warnings::AclBypasses::from_options(&options),
        ));
        let http_api = HttpApi::new(datacenters.clone(), store.clone(), cluster, sender, &options);
        http_api.configure(&options.config.http);
        if let KeyStore::Embedded(member) = &store {
            let acceptor = ServerAcceptor::new(&options).map_err(StartError::Invalid)?;
            let (api, member) = (http_api.clone(), member.clone());
            let limit = connection_limits(&options).from_agents;
            let server = ServerEndpoint::new(acceptor, &options.datacenter, api, member, limit);
            lan_host.attach_server(server);
        }
        store.refresh_saved_acls(&lan_host).await;
        let mut consul_keys = None;
        if options.forwards_keys_to_consul() == Some(true) {
            consul_keys = ConsulKeyProxy::new(&options.config.quorate.consul_bridge)?.map(Arc::new);
        }
        PeerRequestDispatcher {
            datacenters,
            http_api: http_api.clone(),
            dns_server: dns_server.clone(),
            consul_keys,
        }
        .start();
        let mut bridges = zookeeper_runner::start_bridges(&lan_host, &options);
        if let Some(client) = consul {
            bridges.spawn(bridges::consul::run(lan_host.clone(), client));
        }
        let runner = WatchRunner::new(http_api.clone(), lan_host.clone(), &options);
        let (http, dns) = (Vec::new(), Vec::new());
        let mut agent = Agent {
            lan_host,
            wan_host,
            web: server,
            http_api,
            dns_server,
            control_requests,
            bridges,
            watches: runner,
            store,
            options,
            http,
            dns,
        };
        agent.open_ports(core.acl.is_enabled()).await?;
        agent.watches.reconcile(&agent.options.config.watches);
        Ok(agent)
    }

    async fn open_ports(&mut self, has_acl: bool) -> Result<(), StartError> {
        let options = &self.options;
        let (mode, mut access) = options.protection.load_tls_and_access()?;
        access.hosts.extend(options.config.quorate.allow_hosts.iter().cloned());
        (access.hosts_setting, access.has_acl) = ("--allow-host or quorate.allow_hosts", has_acl);
        let secure = options.https_server()?.map(|server| TlsMode::Tls(Arc::new(server)));
        let https = options.https.iter().zip(secure.iter().cycle());
        for (address, mode) in options.http.iter().map(|address| (address, &mode)).chain(https) {
            let port = PortConfig {
                name: "HTTP API",
                address: address.ip().to_string(),
                port: address.port(),
                idle_max: IDLE_MAX,
                connections_max: connection_limits(options).per_http_port,
                tls_mode: mode.clone(),
                access: access.clone(),
            };
            self.http.push(self.web.open_lenient(port, self.http_api.routes())?);
        }
        for address in &options.dns {
            self.dns.push(self.dns_server.bind_and_serve(*address).await?);
        }
        Ok(())
    }

    /// Applies the services, checks, watches, metadata, tokens and DNS settings from new options.
    /// The agent keeps serving requests and keeps its check statuses during the reload. Changes to
    /// other options need a restart.
    ///
    /// # Errors
    /// If the options are invalid. The agent then keeps all of its old settings.
    pub async fn reload(&mut self, options: AgentOptions) -> Result<(), StartError> {
        let AgentOptions { meta, services, runs_programs, config, .. } = options;
        let options =
            AgentOptions { meta, services, runs_programs, config, ..self.options.clone() };
        let ReloadableSettings { core, name_server, recursors } = options.reloadable_settings()?;
        crate::api::watches::validate_filter(&options.config.watches)?;
        let old = self.lan_host.with_core(|core, _, _| Arc::clone(core.configured_acl()));
        self.lan_host.configure(&core).await?;
        acl_warnings::warn_if_reload_weakens(&old, &core.acl, &self.lan_host.acl());
        self.dns_server.configure(name_server, recursors);
        self.http_api.configure(&options.config.http);
        self.watches.reconcile(&options.config.watches);
        Ok(())
    }

    /// The component that talks to the other agents of this datacenter.
    #[must_use]
    pub fn lan_host(&self) -> &GossipHost {
        &self.lan_host
    }

    /// The component that talks to other datacenters, if this agent is in the WAN pool.
    #[must_use]
    pub fn wan_host(&self) -> Option<&GossipHost> {
        self.wan_host.as_ref()
    }

    /// Completes when the agent needs something from the program that runs it.
    pub async fn next_control_request(&mut self) -> ControlRequest {
        let refused = async |pool: Option<&GossipHost>| {
            if let Some(pool) = pool {
                pool.wait_until_stopped().await;
                if let Some(winner) = pool.with_members(swim::Swim::refused_by) {
                    return ControlRequest::NameConflict(winner);
                }
            }
            std::future::pending().await
        };
        tokio::select! {
            Some(request) = self.control_requests.recv() => request,
            request = refused(Some(&self.lan_host)) => request,
            request = refused(self.wan_host.as_ref()) => request,
        }
    }

    /// Saves the agent's state and closes its HTTP ports, without leaving. The other agents see a
    /// failure once the process has exited, and sessions survive as after a crash.
    pub async fn stop(self) {
        self.lan_host.stop().await;
        if let KeyStore::Embedded(member) = &self.store {
            member.stop().await;
        }
        // Stopping the web thread can take a second, which must not block the runtime.
        let _ = tokio::task::spawn_blocking(|| self.web.stop()).await;
    }

    /// Leaves the cluster gracefully and closes all ports.
    pub async fn leave(mut self) {
        // Stop the bridges first, so that another agent can take them over at once.
        self.bridges.shutdown().await;
        self.watches.reconcile(&[]);
        if let Some(wide) = &self.wan_host {
            wide.leave().await;
        }
        self.lan_host.leave().await;
        self.store.leave().await;
        self.stop().await;
    }
}

/// Warns of the options with which a restart loses the catalog or the registrations.
fn warn_of_forgetful_options(options: &AgentOptions, lan_host: &GossipHost) {
    if options.join.is_empty() && options.config.bootstrap_expect.unwrap_or(0) <= 1 {
        tokio::spawn(lan_host.clone().warn_without_join_addresses());
    }
    if !options.join.is_empty() && options.data.is_none() {
        tracing::warn!(
            "this agent has no data directory, so a restart forgets the services that programs \
                 have registered. Set data_dir"
        );
    }
}

/// Joins the WAN pool. If only `server` asks for that, as in a file for a single datacenter, the
/// agent also starts without the port.
async fn join_wan_pool(options: &AgentOptions) -> Result<Option<GossipHost>, StartError> {
    let Some(wan_options) = &options.wan else { return Ok(None) };
    let is_implied = options.config.server && options.config.quorate.wan.is_none();
    match GossipHost::start(&options.for_wan_pool(wan_options)).await {
        Err(error @ StartError::Bind(..)) if is_implied && wan_options.join.is_empty() => {
            tracing::warn!("other datacenters cannot join this agent: {error}");
            Ok(None)
        }
        started => started.map(Some),
    }
}

/// Converts the external records in a state file of release 0.1, so that they outlive this agent.
/// In that release, an external record belonged to the agent at which it was registered.
fn migrate_external_records(host: &GossipHost) {
    host.with_registry(|registry, now, out| {
        let own: Vec<(RecordKey, RecordValue)> = registry.own_records().collect();
        let bridged = own.iter().filter(|(_, value)| zookeeper_runner::is_target_host(value));
        let kept: BTreeSet<&str> =
            bridged.map(|(key, _)| key.node()).chain([registry.name()]).collect();
        let keys = own.iter().map(|(key, _)| key).filter(|key| !kept.contains(key.node()));
        let keys: Vec<RecordKey> = keys.cloned().collect();
        registry.make_external(now, &keys, out);
    });
}

fn connection_limits(options: &AgentOptions) -> ConnectionLimits {
    ConnectionLimits::of_process(options.http.len() + options.https.len())
}

/// Every HTTP thread briefly locks the registry, so more threads would gain nothing.
const HTTP_THREADS_MAX: usize = 4;
/// The idle timeout of HTTP connections. It exceeds the longest blocking query, which is ten
/// minutes plus up to a sixteenth of that as jitter.
const IDLE_MAX: Duration = Duration::from_secs(700);
