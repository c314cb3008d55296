//! Joins other agents by address, and detects if Consul listens at such an address instead.

use super::GossipHost;
use crate::config::options::GossipPool;
use crate::host::ports::with_default_port;
use base::Time;
use registry::{Registry, WatchTopic};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::Duration;
use swim::Input;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, lookup_host};
use tokio::time::{sleep, timeout};

/// How often a name to join is resolved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ResolveMode {
    /// Until that succeeds.
    Once,
    /// For as long as the agent runs, because the hosts behind a name get replaced.
    Repeatedly,
}

impl GossipHost {
    /// Resolves the addresses of other agents and joins them. A name that stops resolving keeps its
    /// last addresses.
    pub(crate) async fn join(self, names: Vec<String>, mode: ResolveMode) {
        let (mut resolved, mut seeds) = (BTreeMap::new(), BTreeSet::new());
        let mut failing = BTreeSet::new();
        loop {
            for name in &names {
                match self.resolve_seed(name).await {
                    Ok(found) => {
                        resolved.insert(name, found);
                        failing.remove(name);
                    }
                    Err(error) if failing.insert(name) => {
                        tracing::warn!(name, %error, "cannot resolve the address of an agent to join yet");
                    }
                    Err(_) => {}
                }
            }
            let old = std::mem::replace(&mut seeds, resolved.values().flatten().copied().collect());
            self.replace_seeds(&old, &seeds);
            let unresolved = names.iter().filter(|name| !resolved.contains_key(name)).count();
            let is_complete = unresolved == 0;
            if mode == ResolveMode::Repeatedly {
                self.0.is_resolving.store(!is_complete, Ordering::Release);
                self.with_core(|core, now, out| core.set_unresolved_seeds(now, unresolved, out));
            } else if is_complete {
                return;
            }
            for _ in 0..ROUNDS_WITH_PEERS {
                sleep(LOOK_UP_AGAIN).await;
                if !is_complete || self.with_members(swim::Swim::live_member_count) <= 1 {
                    break;
                }
            }
        }
    }

    /// Warns once an agent that would found a cluster alone has peers. If it lost its data, it
    /// would then answer with its own services only.
    pub(crate) async fn warn_without_join_addresses(self) {
        while self.with_members(swim::Swim::live_member_count) <= 1 {
            sleep(LOOK_UP_AGAIN).await;
        }
        tracing::warn!(
            "this agent is in a cluster, but has no join addresses: if it loses its data, it \
             answers queries without the other agents' services. Set retry_join"
        );
    }

    /// Whether this agent was told to join an address other than its own.
    pub(crate) fn has_seeds(&self) -> bool {
        self.0.is_resolving.load(Ordering::Acquire)
            || self.with_members(|swim| swim.seeds().next().is_some())
    }

    /// Whether this agent may lack instances: it has just started, or has not met the cluster that
    /// it was told to join. It must then not delete copies of instances in other systems.
    pub(crate) fn has_partial_view(&self) -> bool {
        self.with_registry(|registry, _, _| registry.is_partial() || !registry.has_catalog())
            || !self.has_met_cluster()
    }

    /// Whether this agent has a catalog, and has met the cluster that it was told to join. A
    /// server that may begin alone need not meet it: configuration tools give the first server the
    /// addresses of all, and start the others later.
    pub(crate) fn has_joined(&self) -> bool {
        let is_first = self.0.is_server && self.with_core(|core, now, _| core.may_begin_alone(now));
        self.with_registry(|registry, _, _| registry.has_catalog())
            && (is_first || self.has_met_cluster())
    }

    /// Whether this agent knows another one, or was told to join none.
    pub(crate) fn has_met_cluster(&self) -> bool {
        self.with_members(|swim| swim.members().nth(1).is_some()) || !self.has_seeds()
    }

    /// Waits until an earlier agent with this name counts as gone: this one has the name in its
    /// cluster, and has run for `grace`. The earlier one may only be cut off, and its clients need
    /// that time to give up their locks.
    pub(crate) async fn wait_to_succeed_namesake(&self, grace: Duration) {
        sleep(grace.saturating_sub(self.now().since(Time::ZERO))).await;
        while self.has_partial_view() || self.with_members(swim::Swim::is_name_taken) {
            sleep(NAME_POLL_INTERVAL).await;
        }
    }

    /// An agent that is in the catalog, but that gossip has not found since this agent started.
    pub(crate) fn find_unreached_agent(&self) -> Option<String> {
        let (_, nodes) = self.with_registry(|registry, _, _| registry.nodes());
        self.with_core(|core, _, _| {
            let mut names = nodes.iter().map(|node| &node.name);
            names
                .find(|it| core.registry().has_agent(it) && core.swim().member(it).is_none())
                .cloned()
        })
    }

    /// Waits until this agent has its cluster's catalog, at most for `within`.
    pub(crate) async fn wait_for_catalog(&self, within: Duration) {
        let look = |registry: &mut Registry, is_over: bool| {
            if is_over || registry.has_catalog() { Ok(()) } else { Err(vec![WatchTopic::Nodes]) }
        };
        self.blocking_query(within, look).await;
    }

    fn replace_seeds(&self, old: &BTreeSet<SocketAddr>, seeds: &BTreeSet<SocketAddr>) {
        let new: Vec<SocketAddr> = seeds.difference(old).copied().collect();
        if !new.is_empty() {
            self.feed_gossip(Input::Join(new.clone()));
        }
        self.with_core(|core, _, _| old.difference(seeds).for_each(|seed| core.forget_seed(*seed)));
        for seed in new {
            tokio::spawn(self.clone().diagnose_seed(seed));
        }
    }

    /// Advice for the operator if this agent was told to join an address at which Consul listens.
    pub(crate) async fn consul_seed_advice(&self, name: &str) -> Option<String> {
        let address = self.resolve_seed(name).await.ok()?.into_iter().next()?;
        is_consul(address).await.then(|| consul_seed_hint(address))
    }

    async fn resolve_seed(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        Ok(lookup_host(with_default_port(name, self.0.pool.port())).await?.collect())
    }

    /// Waits until an agent responds at a seed's address, and logs why none does. Gossip keeps
    /// trying the address even if Consul listens there, because its host may migrate to Quorate.
    async fn diagnose_seed(self, seed: SocketAddr) {
        let (mut pause, mut has_warned) = (Duration::from_secs(1), false);
        loop {
            sleep(pause).await;
            if !self.with_members(|swim| swim.seeds().any(|it| it == (seed, false))) {
                return;
            }
            if is_consul(seed).await {
                return tracing::error!("{}", consul_seed_hint(seed));
            }
            if pause > Duration::from_secs(1) && !std::mem::replace(&mut has_warned, true) {
                let (what, needs) = match self.0.pool {
                    GossipPool::Lan => ("an agent", "the same datacenter"),
                    GossipPool::Wan => ("another datacenter", "`server`, `quorate.wan` or --wan"),
                };
                tracing::warn!(
                    "cannot join {what} at {seed} yet, and keeps trying: an agent must run there, \
                     with {needs} and the same gossip key"
                );
            }
            pause = DIAGNOSE_MAX.min(pause * 2);
        }
    }
}

fn consul_seed_hint(address: SocketAddr) -> String {
    format!(
        "cannot join {address}: it is a Consul agent, and Quorate has its own gossip protocol. Join only Quorate agents, and let one of them share services with Consul: quorate {{ consul_bridge {{ url = \"http://{}\" }} }}",
        SocketAddr::new(address.ip(), 8500)
    )
}

/// Whether memberlist, Consul's gossip library, listens at an address. The probe sends an encrypted
/// message that memberlist cannot read. Memberlist responds with an error message, which may be
/// plain, compressed or encrypted.
async fn is_consul(address: SocketAddr) -> bool {
    const ENCRYPTED: u8 = 10;
    const ERROR_TYPES: [u8; 3] = [13, 9, ENCRYPTED];
    let first_byte = async {
        let mut stream = TcpStream::connect(address).await?;
        // A Quorate agent reads these bytes as a frame of ten bytes, and sends nothing back.
        stream.write_all(&[ENCRYPTED, 0, 0, 0, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0]).await?;
        stream.read_u8().await
    };
    matches!(timeout(PROBE_MAX, first_byte).await, Ok(Ok(kind)) if ERROR_TYPES.contains(&kind))
}

const LOOK_UP_AGAIN: Duration = Duration::from_secs(5);
/// An agent that has peers resolves names this many times less often.
const ROUNDS_WITH_PEERS: u32 = 6;
const NAME_POLL_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_MAX: Duration = Duration::from_secs(1);
/// The longest interval between two attempts to find out why a seed is not a member.
const DIAGNOSE_MAX: Duration = Duration::from_secs(300);
