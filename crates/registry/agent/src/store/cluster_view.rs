//! What gossip says about the stores of a datacenter: its servers, the agents that have an ensemble
//! of their own, and the bridges to Consul.
//!
//! Gossip only finds these agents. It grants them nothing, and never changes the voters.

use crate::bridges::consul::BRIDGE_TAG;
use crate::config::options::AgentOptions;
use crate::host::GossipHost;
use crate::host::state_files::read_store_id;
use crate::store::choice::{ClaimStatus, StoreClaim, StoreUser};
use agent_core::{
    AgentCore, ENSEMBLE_TAG, MEMBER_ID_TAG, SNAPSHOTS_TAG, STORE_CLAIM_TAG, STORE_TAG, member_tags,
};
use consul::ApiResponse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use swim::MemberLiveness;
use tokio::sync::watch;

pub(crate) use agent_core::servers::KnownServer;

/// The current view.
pub(crate) type ClusterWatch = watch::Receiver<Arc<ClusterView>>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ClusterView {
    /// The servers that have not left, by name. This agent is among them if it is one.
    pub(crate) servers: Vec<KnownServer>,
    pub(crate) bridges: Vec<KnownBridge>,
    /// An agent that has another ensemble, or a kind of store that this release does not know.
    pub(crate) agent_with_other_store: Option<String>,
    /// An agent of a release before 1.2, which does not say whether it has an ensemble.
    pub(crate) unsupported_agent: Option<String>,
    /// The other agents that have an ensemble, including those that have left.
    pub(crate) other_store_users: Vec<StoreUser>,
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
        tags.insert(SNAPSHOTS_TAG.to_owned(), String::new());
    }
    tags.insert(STORE_TAG.to_owned(), role.tag_value().to_owned());
    if role != StoreRole::Client {
        // A restart must not make the other agents think that nothing claims this store.
        let claim = StoreClaim::at_start(options.data.as_deref().and_then(read_store_id));
        tags.insert(STORE_CLAIM_TAG.to_owned(), claim.to_string());
    }
    if options.config.quorate.consul_bridge.url.is_some() {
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
        let mut has_reported = false;
        while !sender.is_closed() {
            // Pruning an agent, and a change of this agent's own tags, raise no event.
            drop(tokio::time::timeout(REFRESH_INTERVAL, changes.changed()).await);
            let view = read();
            if !has_reported && let Err(text) = view.require_supported_agents() {
                tracing::error!("{text}");
            }
            has_reported = view.unsupported_agent.is_some();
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
            if core.registry().is_hidden_from_members(name) {
                continue;
            }
            let mut tags = member_tags(&member);
            let role = tags.get(STORE_TAG).and_then(|value| StoreRole::from_tag_value(value));
            let claim = tags.get(STORE_CLAIM_TAG).and_then(|it| StoreClaim::from_tag_value(it));
            if claim.as_ref().is_some_and(|claim| claim.status != ClaimStatus::Serving) {
                tags.remove(ENSEMBLE_TAG);
            }
            if let Some(role @ (StoreRole::External | StoreRole::Member)) = role
                && member.record.name != core.swim().me().name
            {
                view.other_store_users.push(StoreUser {
                    name: name.to_owned(),
                    started: member.record.generation,
                    liveness: member.state,
                    role,
                    claim,
                });
            }
            if member.state == MemberLiveness::Left {
                continue;
            }
            let address = member.record.address;
            let is_alive = member.state.is_living();
            if let Some(value) = tags.get(BRIDGE_TAG) {
                let forwards_keys = value.parse().ok();
                view.bridges.push(KnownBridge { address, is_alive, forwards_keys });
            }
            match role {
                Some(StoreRole::Client) => {}
                None if !tags.contains_key(STORE_TAG) => {
                    view.unsupported_agent = Some(name.to_owned());
                }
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
                        member_id: tags.get(MEMBER_ID_TAG).and_then(|it| it.parse().ok()),
                        serves_in: tags.remove(ENSEMBLE_TAG),
                    });
                }
            }
        }
        view.servers.sort_by(|a, b| a.name.cmp(&b.name));
        view
    }

    /// Fails with the advice for the operator if an agent runs a release before 1.2.
    pub(crate) fn require_supported_agents(&self) -> Result<(), String> {
        let Some(agent) = &self.unsupported_agent else { return Ok(()) };
        Err(format!(
            "the agent {agent} runs a release before 1.2, which must not run beside this one: upgrade \
             all agents to 1.2 first, or stop them all and start them with this release. If that \
             agent is gone, remove it with `quorate agent force-leave`"
        ))
    }

    /// Refuses an auth method while an agent of release 1.2 has the ensemble. It could not serve
    /// logins, and would drop the method from a token that it updates. Agents that only forward to
    /// servers may be old, because they get no auth methods.
    pub(crate) fn require_login_support(&self) -> Result<(), ApiResponse> {
        let is_old =
            |user: &&StoreUser| user.claim.is_none() && user.liveness != MemberLiveness::Left;
        let Some(old) = self.other_store_users.iter().find(is_old) else { return Ok(()) };
        let text = format!(
            "the agent {} runs release 1.2, which has no auth methods: upgrade it first. If it is \
             gone, remove it with `quorate agent force-leave`",
            old.name
        );
        Err(ApiResponse::text(500, &text))
    }

    /// Refuses a request while servers serve two ensembles, each of which would grant the same lock.
    /// [`crate::store::choice`] ends that, unless one ensemble is a copy of the other.
    pub(crate) fn require_one_ensemble(&self) -> Result<(), ApiResponse> {
        let alive = self.servers.iter().filter(|server| server.is_alive);
        let ensembles: BTreeSet<&String> = alive.flat_map(|server| &server.serves_in).collect();
        if ensembles.len() <= 1 {
            return Ok(());
        }
        let text = "this datacenter's servers have founded two ensembles: stop the servers of one, \
                    and move the directory `server` out of their data directories";
        Err(ApiResponse::text(500, text))
    }
}

/// As in Consul.
const RAFT_PORT_TAG: &str = "port";
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
/// Each view reads all members, so one view covers a burst of events.
const PAUSE: Duration = Duration::from_millis(200);

#[cfg(test)]
mod tests {
    use super::{AgentOptions, ClusterView, GossipHost, initial_tags};

    #[tokio::test]
    async fn an_agent_without_the_store_tag_is_reported_as_too_old() {
        let mut options = AgentOptions::new("old", ([127, 0, 0, 1], 0).into());
        let old = GossipHost::start(&options).await.unwrap();
        let text = ClusterView::current(&old).require_supported_agents().unwrap_err();
        assert!(text.contains("the agent old runs a release before 1.2"), "{text}");

        options.tags = initial_tags(&options);
        let new = GossipHost::start(&options).await.unwrap();
        assert_eq!(ClusterView::current(&new), ClusterView::default());
    }
}
