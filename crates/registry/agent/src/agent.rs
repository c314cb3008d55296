//! A complete agent: gossip, registry, health checks, bridges, the HTTP API and DNS.

use crate::bridging;
use crate::centres::{Datacenters, WIDE};
use crate::checking::Checker;
use crate::definitions;
use crate::dispatcher::Dispatcher;
use crate::ensemble::Ensemble;
use crate::host::Host;
use crate::http_api::HttpApi;
use crate::naming::DnsServer;
use crate::options::Options;
use crate::start::{StartError, node_id, rng};
use consul::{Allowed, Site};
use dns::NameServer;
use probes::Trust;
use rustix::process::{Resource, getrlimit};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::num::NonZero;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinSet;
use web::{Port, Web};

/// A running agent. It runs until [`Agent::leave`] is called.
#[derive(Debug)]
pub struct Agent {
    host: Host,
    /// This agent's member of the WAN pool, if it joins that pool.
    wide: Option<Host>,
    web: Web,
    leaves: Arc<Notify>,
    bridges: JoinSet<()>,
    ensemble: Option<Ensemble>,
    /// The address of the HTTP API, if it is enabled.
    pub http: Option<SocketAddr>,
    /// The address of the DNS server, if it is enabled.
    pub dns: Option<SocketAddr>,
}

impl Agent {
    /// Starts all components. Call it inside the runtime that will run them.
    ///
    /// # Errors
    /// If a port, an address, a name or a directory cannot be used.
    pub async fn start(mut options: Options) -> Result<Agent, StartError> {
        let settings = dns::Settings {
            domain: options.domain.clone(),
            ..dns::Settings::new(&options.datacenter)
        };
        let names = NameServer::new(settings, rng())?;
        let (speaks, access) = options.protection.open()?;
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let web = Web::with_threads(cores.min(HTTP_THREADS_MAX)).map_err(StartError::Threads)?;
        let wide = match &options.wide {
            Some(wide) => {
                options.tags.insert(WIDE.to_owned(), String::new());
                Some(Host::start(&options.in_wide_pool(wide)).await?)
            }
            None => None,
        };
        let host = Host::start(&options).await?;
        let checker = Checker::start(host.clone(), Trust::system(), rng(), options.runs_programs);
        let me = host.with_members(|swim| swim.me().clone());
        let site = Site {
            datacenter: options.datacenter.clone(),
            name: options.name.clone(),
            id: node_id(&options.name),
            address: me.address.ip().to_string(),
            port: me.address.port(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            allowed: Allowed::default(),
            members: Vec::new(),
            wide: Vec::new(),
            others: Vec::new(),
            distances: BTreeMap::new(),
        };
        let leaves = Arc::new(Notify::new());
        let centres = Datacenters::new(&options.datacenter, host.clone(), wide.clone());
        let naming = DnsServer::new(host.clone(), centres.clone(), names);
        let ensemble = options.ensemble.as_deref();
        let ensemble = ensemble.map(|name| Ensemble::start(name, host.clone())).transpose()?;
        let face = HttpApi::new(
            (host.clone(), checker.clone(), centres.clone()),
            ensemble.clone(),
            site,
            Arc::clone(&leaves),
        );
        Dispatcher { centres, face: face.clone(), naming: naming.clone() }.open();
        for path in &options.services {
            for registration in definitions::read(path)? {
                let refused = face.register(&registration).await.err();
                if let Some(why) = refused {
                    return Err(StartError::Definition(path.display().to_string(), why));
                }
            }
        }
        checker.resume();
        let bridges = bridging::start(&host, &options)?;
        let mut agent = Agent { host, wide, web, leaves, bridges, ensemble, http: None, dns: None };
        if let Some(address) = options.http {
            let port = Port {
                name: "HTTP API",
                address: address.ip().to_string(),
                port: address.port(),
                idle_max: IDLE_MAX,
                connections_max: connections_max(),
                speaks,
                access,
            };
            agent.http = Some(agent.web.open_with(port, face.routes(), Arc::new(face.clone()))?);
        }
        if let Some(address) = options.dns {
            agent.dns = Some(naming.open(address).await?);
        }
        Ok(agent)
    }

    /// The component that talks to the other agents of this datacenter.
    #[must_use]
    pub fn host(&self) -> &Host {
        &self.host
    }

    /// The component that talks to other datacenters, if this agent is in the WAN pool.
    #[must_use]
    pub fn wide(&self) -> Option<&Host> {
        self.wide.as_ref()
    }

    /// Completes when an API client has asked the agent to leave.
    pub async fn is_dismissed(&self) {
        self.leaves.notified().await;
    }

    /// Leaves the cluster gracefully and closes all ports.
    pub async fn leave(mut self) {
        // Stop the bridges first, so that another agent can take them over at once.
        self.bridges.shutdown().await;
        if let Some(wide) = &self.wide {
            wide.leave().await;
        }
        self.host.leave().await;
        if let Some(ensemble) = &self.ensemble {
            ensemble.close().await;
        }
        // Stopping the web thread can take a second, which must not block the runtime.
        let _ = tokio::task::spawn_blocking(|| self.web.stop()).await;
    }
}

/// The limit on HTTP connections: the file descriptor limit minus the agent's own needs, and at
/// most [`CONNECTIONS_MAX`].
fn connections_max() -> usize {
    let files = getrlimit(Resource::Nofile).current.and_then(|files| usize::try_from(files).ok());
    let left = files.unwrap_or(usize::MAX).saturating_sub(OWN_FILES);
    CONNECTIONS_MAX.min(left).max(1)
}

/// File descriptors reserved for gossip, health checks, DNS and files. Each of these uses has its
/// own limit.
const OWN_FILES: usize = 768;
/// Every HTTP thread briefly locks the registry, so more threads would gain nothing.
const HTTP_THREADS_MAX: usize = 4;
/// The idle timeout of HTTP connections. It exceeds the longest blocking query, which is ten
/// minutes plus up to a sixteenth of that as jitter.
const IDLE_MAX: Duration = Duration::from_secs(700);
/// The upper limit on HTTP connections. Most of them stay open for a blocking query, and each costs
/// memory.
const CONNECTIONS_MAX: usize = 25_000;
