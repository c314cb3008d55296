//! What gossip says about the stores of a datacenter: its servers, the agents that have an ensemble
//! of their own, and the bridges to Consul.
//!
//! Gossip only finds these agents. It grants them nothing, and never changes the voters.

use crate::consul_bridge::BRIDGE_TAG;
use crate::host::GossipHost;
use crate::options::AgentOptions;
use agent_core::{AgentCore, ENSEMBLE_TAG, STORE_TAG, member_tags};
use consul::ApiResponse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use swim::MemberLiveness;
use tokio::sync::watch;

/// The current view.
pub(crate) type ClusterWatch = watch::Receiver<Arc<ClusterView>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterView {
    /// The servers that have not left, by name. This agent is among them if it is one.
    pub(crate) servers: Vec<KnownServer>,
    pub(crate) bridges: Vec<KnownBridge>,
    /// An agent that has another ensemble, or is too old to say whether it has.
    pub(crate) agent_with_other_store: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KnownServer {
    pub(crate) name: String,
    /// Its gossip port, at which it serves other agents.
    pub(crate) address: SocketAddr,
    pub(crate) raft_port: u16,
    pub(crate) is_alive: bool,
    /// Whether it has belonged to an ensemble.
    pub(crate) is_member: bool,
    /// The identity of the ensemble in which it serves now.
    pub(crate) serves_in: Option<String>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KnownBridge {
    pub(crate) address: SocketAddr,
    pub(crate) is_alive: bool,
    /// Its setting `forward_keys`.
    pub(crate) forwards_keys: Option<bool>,
}

/// The values of [`STORE_TAG`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoreRole {
    /// The agent forwards to servers, if there are any.
    Client,
    External,
    /// A server that has no data.
    NewServer,
    Member,
}

impl StoreRole {
    const ALL: [StoreRole; 4] =
        [StoreRole::Client, StoreRole::External, StoreRole::NewServer, StoreRole::Member];

    pub(crate) fn tag_value(self) -> &'static str {
        match self {
            StoreRole::Client => "client",
            StoreRole::External => "external",
            StoreRole::NewServer => "new",
            StoreRole::Member => "member",
        }
    }

    fn from_tag_value(value: &str) -> Option<StoreRole> {
        StoreRole::ALL.into_iter().find(|role| role.tag_value() == value)
    }
}

/// The tags with which an agent starts.
pub(crate) fn initial_tags(options: &AgentOptions) -> BTreeMap<String, String> {
    let mut tags = BTreeMap::new();
    let mut role = if options.ensemble.is_some() { StoreRole::External } else { StoreRole::Client };
    if options.is_server() {
        role = StoreRole::NewServer;
        tags.insert(consul::SERVER_ROLE.0.to_owned(), consul::SERVER_ROLE.1.to_owned());
        tags.insert(RAFT_PORT_TAG.to_owned(), options.raft_port().to_string());
    }
    tags.insert(STORE_TAG.to_owned(), role.tag_value().to_owned());
    if options.config.quorate.consul_bridge.url.is_some() {
        // Release 1.1 leaves the value empty too.
        let forwards = options.forwards_keys_to_consul().map(|forwards| forwards.to_string());
        tags.insert(BRIDGE_TAG.to_owned(), forwards.unwrap_or_default());
    }
    tags
}

/// Keeps the view current for as long as the agent runs.
pub(crate) fn watch_cluster(host: GossipHost) -> ClusterWatch {
    let mut changes = host.membership_changes();
    let read = move || Arc::new(ClusterView::current(&host));
    let (sender, receiver) = watch::channel(read());
    tokio::spawn(async move {
        while !sender.is_closed() {
            // Pruning an agent, and a change of this agent's own tags, raise no event.
            drop(tokio::time::timeout(REFRESH_INTERVAL, changes.changed()).await);
            let view = read();
            if view != *sender.borrow() {
                sender.send_replace(view);
            }
            tokio::time::sleep(PAUSE).await;
        }
    });
    receiver
}

impl ClusterView {
    /// Reads all members, without the delay of a [`ClusterWatch`].
    pub(crate) fn current(host: &GossipHost) -> ClusterView {
        host.with_core(|core, _, _| ClusterView::read(core))
    }

    fn read(core: &AgentCore) -> ClusterView {
        let mut view = ClusterView::default();
        for member in core.swim().members() {
            let name = &*member.record.name;
            let is_pruned = core.registry().is_hidden_from_members(name);
            if member.state == MemberLiveness::Left || is_pruned {
                continue;
            }
            let mut tags = member_tags(&member);
            let address = member.record.address;
            let is_alive = member.state.is_living();
            if let Some(value) = tags.get(BRIDGE_TAG) {
                let forwards_keys = value.parse().ok();
                view.bridges.push(KnownBridge { address, is_alive, forwards_keys });
            }
            match tags.get(STORE_TAG).and_then(|value| StoreRole::from_tag_value(value)) {
                Some(StoreRole::Client) => {}
                Some(StoreRole::External) | None => {
                    view.agent_with_other_store = Some(name.to_owned());
                }
                Some(role @ (StoreRole::NewServer | StoreRole::Member)) => {
                    view.servers.push(KnownServer {
                        name: name.to_owned(),
                        address,
                        raft_port: tags
                            .get(RAFT_PORT_TAG)
                            .and_then(|it| it.parse().ok())
                            .unwrap_or(0),
                        is_alive,
                        is_member: role == StoreRole::Member,
                        serves_in: tags.remove(ENSEMBLE_TAG),
                    });
                }
            }
        }
        view.servers.sort_by(|a, b| a.name.cmp(&b.name));
        view
    }

    /// Refuses a request if the datacenter has two stores, each of which would grant the same lock.
    /// `has_ensemble` says whether this agent has an external one.
    pub(crate) fn require_one_store(&self, has_ensemble: bool) -> Result<(), ApiResponse> {
        let alive = self.servers.iter().filter(|server| server.is_alive);
        let ensembles: BTreeSet<&String> = alive.flat_map(|server| &server.serves_in).collect();
        let text = if has_ensemble && self.servers.iter().any(|server| server.is_member) {
            "this datacenter's servers store its keys, but this agent has another ensemble: remove \
             its --ensemble"
        } else if ensembles.len() > 1 {
            "this datacenter's servers have founded two ensembles: stop the servers of one, and \
             move the directory `server` out of their data directories"
        } else {
            return Ok(());
        };
        Err(ApiResponse::text(500, text))
    }
}

/// As in Consul.
const RAFT_PORT_TAG: &str = "port";
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// Each view reads all members, so one view covers a burst of events.
const PAUSE: Duration = Duration::from_millis(200);
