//! Makes the default ACL policy `deny` hold for the whole cluster.
//!
//! Each agent holds the whole catalog, so one agent with a weaker file would open the cluster. An
//! agent whose own configuration denies by default is called a *source*. Agents advertise two facts
//! in their gossip tags, and keep both on disk: who the sources are, and the *epoch*. The epoch is
//! a counter that is odd while the cluster denies. All agents adopt the highest epoch that they
//! see. A source raises an even epoch, and only a former source raises an odd one, once it knows no
//! other source. The registry's messages and the ensemble carry the epoch too, because an agent can
//! get records and keys before it sees any tags. For the same reason, an agent that is about to stop
//! denying counts as sources the agents of its catalog whose tags it has not seen.
//!
//! Invariant: an agent that has learned of a source keeps denying until an operator has changed the
//! configuration of a source. Neither a partition, a restart nor the loss of all sources ends that.

use crate::machine::{AgentCore, Output, PendingOutputs, member_tags};
use crate::startup::STARTUP_TAG;
use crate::stored_acls::{AgentTokens, TOKEN_SOURCE_TAG};
use base::{Machine, Time};
use bytes::Bytes;
use consul::acl::TokenStore;
use minicbor::{Decode, Encode};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// What an agent remembers about the default policy of its cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct ClusterDefaultPolicy {
    #[n(0)]
    epoch: u32,
    /// Some of the other sources.
    #[n(1)]
    sources: BTreeSet<String>,
    /// Whether this agent is a source, or was one and has not seen the cluster stop denying since.
    #[n(2)]
    was_source: bool,
    /// Whether this agent has ever met another agent, or shared an epoch through the ensemble.
    #[n(3)]
    has_joined: bool,
}

/// The access control of this agent, before the cluster's default is applied.
#[derive(Clone, Debug, Default)]
pub(crate) struct LocalAclState {
    pub(crate) configured: Arc<TokenStore>,
    pub(crate) agent_tokens: AgentTokens,
    /// When the agent's copy of the stored ACLs was last known to be current.
    pub(crate) acls_confirmed_at: Option<Time>,
    checksum: Option<String>,
    /// The advertised tags that do not concern access control.
    tags: BTreeMap<String, String>,
    /// When the sources are next compared with the list of members.
    next_review: Time,
}

/// How an agent's access control relates to that of the other agents.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AclConsistencyReport {
    /// Whether the agent denies by default only because its cluster does.
    pub is_inherited: bool,
    /// Some of the agents whose configuration denies by default.
    pub sources: Vec<String>,
    /// The live agents that have other tokens, other policies or another default.
    pub differing: Vec<String>,
}

impl LocalAclState {
    pub(crate) fn new(tags: BTreeMap<String, String>) -> LocalAclState {
        LocalAclState { tags, ..LocalAclState::default() }
    }
}

impl ClusterDefaultPolicy {
    fn denies(&self) -> bool {
        self.epoch % 2 == 1 || !self.sources.is_empty()
    }

    fn merge_member_tags(&mut self, name: &str, tags: &BTreeMap<String, String>) {
        self.has_joined = true;
        self.epoch =
            self.epoch.max(tags.get(EPOCH_TAG).and_then(|it| it.parse().ok()).unwrap_or(0));
        if !tags.contains_key(DENY_SOURCE_TAG) {
            self.sources.remove(name);
        } else if self.sources.len() < SOURCES_MAX {
            self.sources.insert(name.to_owned());
        }
    }
}

impl AgentCore {
    /// Whether this agent knows the default policy of its cluster, or denies anyway. Until then, an
    /// agent that has a cluster to join must not give out what it can reach on its own: the keys in
    /// the ensemble, and the gossip key.
    #[must_use]
    pub fn knows_default_policy(&self) -> bool {
        self.agent_info.acl.denies_by_default() || self.local_checks.local.policy.has_joined
    }

    /// The tokens and the default policy in this agent's own configuration.
    #[must_use]
    pub fn configured_acl(&self) -> &Arc<TokenStore> {
        &self.access.configured
    }

    /// Compares this agent with all members.
    #[must_use]
    pub fn access_report(&self) -> AclConsistencyReport {
        let differs = |view: &swim::MemberView| {
            member_tags(view).get(CHECKSUM_TAG) != self.access.checksum.as_ref()
        };
        let differing = self.swim.members().filter(|view| view.state.is_living() && differs(view));
        AclConsistencyReport {
            is_inherited: self.agent_info.acl.denies_by_default()
                && !self.access.configured.denies_by_default(),
            sources: self.policy_sources().collect(),
            differing: differing.map(|view| view.record.name.to_string()).collect(),
        }
    }

    pub(crate) fn policy_sources(&self) -> impl Iterator<Item = String> {
        self.local_checks.local.policy.sources.iter().cloned()
    }

    pub(crate) fn configure_access(
        &mut self,
        store: &Arc<TokenStore>,
        pending: &mut PendingOutputs<'_>,
    ) {
        (self.access.configured, self.access.checksum) = (Arc::clone(store), store.checksum());
        self.reload_agent_tokens();
        self.combine_tokens(store.denies_by_default());
        self.enforce_policy(self.local_checks.local.policy.clone(), pending);
    }

    /// Takes in the tags of a member whose record may have changed.
    pub(crate) fn learn_policy_from_tags(&mut self, name: &str, pending: &mut PendingOutputs<'_>) {
        let Some(view) = self.swim.member(name).filter(|_| name != self.agent_info.name) else {
            return;
        };
        let mut policy = self.local_checks.local.policy.clone();
        policy.merge_member_tags(name, &member_tags(&view));
        if policy != self.local_checks.local.policy {
            self.enforce_policy(policy, pending);
        }
    }

    /// The epoch that this agent has reached.
    #[must_use]
    pub fn policy_epoch(&self) -> u32 {
        self.local_checks.local.policy.epoch
    }

    /// Takes in the epoch that the ensemble stores for this datacenter, and returns the one to
    /// store. An agent can reach the keys without having met any agent that knows the current
    /// default.
    pub fn merge_stored_epoch(&mut self, now: Time, stored: u32, out: &mut Vec<Output>) -> u32 {
        let mut policy = self.local_checks.local.policy.clone();
        // Only agents may open the cluster, because other programs may be able to write the znode.
        if stored % 2 == 1 || self.access.configured.denies_by_default() {
            policy.epoch = policy.epoch.max(stored);
        }
        policy.has_joined |= policy.epoch > 0;
        if policy != self.local_checks.local.policy {
            let mut pending = PendingOutputs::new(now, out);
            self.enforce_policy(policy, &mut pending);
            self.drain_layer_outputs(pending);
        }
        self.policy_epoch()
    }

    /// Appends the epoch to a message of the registry, which ignores what follows a message. If
    /// this agent denies although the epoch is even, it also names the source that makes it.
    pub(crate) fn append_policy_epoch(&self, message: Bytes) -> Bytes {
        let ClusterDefaultPolicy { epoch, sources, .. } = &self.local_checks.local.policy;
        if *epoch == 0 {
            return message;
        }
        let source = sources.iter().next().filter(|_| epoch.is_multiple_of(2));
        [&message, &*minicbor::to_vec((epoch, source)).expect("memory never fails")].concat().into()
    }

    /// Takes in what follows a message, before the registry applies the message's records. Empties
    /// the message if it depends on a source that gossip has not told this agent about yet.
    pub(crate) fn receive_policy_epoch(
        &mut self,
        input: &mut registry::Input,
        pending: &mut PendingOutputs<'_>,
    ) {
        let (registry::Input::RumourReceived(bytes)
        | registry::Input::Asked { bytes, .. }
        | registry::Input::Answered { answer: Some(bytes), .. }) = input
        else {
            return;
        };
        let mut decoder = minicbor::Decoder::new(bytes);
        let Ok((epoch, source)) = decoder.skip().and_then(|()| decoder.decode()) else { return };
        if epoch > self.policy_epoch() {
            let known = self.local_checks.local.policy.clone();
            self.enforce_policy(ClusterDefaultPolicy { epoch, has_joined: true, ..known }, pending);
        }
        let Some(source): Option<&str> = source else { return };
        if !self.registry.is_hidden_from_members(source) {
            self.learn_policy_from_tags(source, pending);
            if self.swim.member(source).is_none() && !self.agent_info.acl.denies_by_default() {
                *bytes = Bytes::new();
            }
        }
    }

    /// While an operator is opening the cluster, notices when the last source is gone.
    pub(crate) fn check_policy_sources(&mut self, pending: &mut PendingOutputs<'_>) {
        if self.access.next_review <= pending.now
            && self.is_relaxing_policy(&self.local_checks.local.policy)
        {
            self.access.next_review = pending.now + REVIEW_INTERVAL;
            self.enforce_policy(self.local_checks.local.policy.clone(), pending);
        }
    }

    fn is_relaxing_policy(&self, policy: &ClusterDefaultPolicy) -> bool {
        let is_requested = policy.was_source || policy.epoch.is_multiple_of(2);
        !self.access.configured.denies_by_default()
            && self.agent_info.acl.denies_by_default()
            && is_requested
    }

    /// Makes `policy` the one that this agent applies, advertises and saves.
    fn enforce_policy(
        &mut self,
        mut policy: ClusterDefaultPolicy,
        pending: &mut PendingOutputs<'_>,
    ) {
        let is_source = self.access.configured.denies_by_default();
        if is_source {
            (policy.epoch, policy.was_source) = (policy.epoch | 1, true);
        } else if policy.denies() || self.local_checks.local.policy.denies() {
            self.recount_policy_sources(pending.now, &mut policy);
            if policy.sources.is_empty() && (policy.was_source || policy.epoch.is_multiple_of(2)) {
                policy.sources = self.possible_sources(pending.now);
            }
            if policy.was_source && policy.sources.is_empty() {
                // An agent that has always been alone must not outrank the cluster that it joins.
                let next = policy.epoch.saturating_add(policy.epoch % 2);
                policy.epoch = if policy.has_joined { next } else { 0 };
                policy.was_source = false;
            }
        }
        let denies = is_source || policy.denies();
        if denies != self.agent_info.acl.denies_by_default() {
            self.combine_tokens(denies);
        }
        if policy != self.local_checks.local.policy {
            self.local_checks.local.policy = policy;
            self.local_checks.versions.local += 1;
            pending.out.push(Output::Save);
        }
        self.advertise_tags(pending);
    }

    /// Sets one of the tags that this agent advertises, or removes it.
    pub fn set_tag(&mut self, now: Time, tag: &str, value: Option<&str>, out: &mut Vec<Output>) {
        match value {
            Some(value) => self.access.tags.insert(tag.to_owned(), value.to_owned()),
            None => self.access.tags.remove(tag),
        };
        let mut pending = PendingOutputs::new(now, out);
        self.advertise_tags(&mut pending);
        self.drain_layer_outputs(pending);
    }

    /// Tells gossip this agent's tags, if they have changed.
    pub(crate) fn advertise_tags(&mut self, pending: &mut PendingOutputs<'_>) {
        let epoch = self.policy_epoch();
        let internal = [
            (EPOCH_TAG, (epoch > 0).then(|| epoch.to_string())),
            (DENY_SOURCE_TAG, self.access.configured.denies_by_default().then(String::new)),
            (CHECKSUM_TAG, self.access.checksum.clone()),
            (TOKEN_SOURCE_TAG, Some(self.token_source_tag().to_owned())),
            (STARTUP_TAG, self.startup.tag().map(str::to_owned)),
        ];
        let mut tags = self.access.tags.clone();
        tags.extend(internal.into_iter().filter_map(|(tag, value)| Some((tag.to_owned(), value?))));
        let meta = minicbor::to_vec(&tags).expect("memory never fails");
        if *self.swim.me().meta != *meta {
            self.swim.handle(pending.now, swim::Input::Describe(meta.into()), &mut pending.gossip);
        }
    }

    /// Some of the agents whose records are in the catalog, and whose tags this agent has not seen.
    /// After a restart in a partition, it can get their records from a third agent.
    fn possible_sources(&mut self, now: Time) -> BTreeSet<String> {
        let nodes = self.registry.nodes().1;
        let unknown = nodes.iter().map(|node| &node.name).filter(|name| {
            self.registry.has_agent(name)
                && self.swim.member(name).is_none()
                && !self.is_forgotten(now, name)
        });
        unknown.take(SOURCES_MAX).cloned().collect()
    }

    fn is_forgotten(&self, now: Time, name: &str) -> bool {
        self.swim.member(name).is_none() && now.since(Time::ZERO) >= DEPARTED_MEMBER_TTL
    }

    /// A source that has failed or left still counts, until an operator prunes it or gossip forgets
    /// it. After a restart gossip knows no member, so a missing source counts for as long again.
    fn recount_policy_sources(&self, now: Time, policy: &mut ClusterDefaultPolicy) {
        policy.sources.retain(|name| {
            !self.registry.is_hidden_from_members(name) && !self.is_forgotten(now, name)
        });
        if policy.sources.is_empty() {
            for view in
                self.swim.members().filter(|view| *view.record.name != *self.agent_info.name)
            {
                if !self.registry.is_hidden_from_members(&view.record.name) {
                    policy.merge_member_tags(&view.record.name, &member_tags(&view));
                }
            }
        }
    }
}

/// Whether a gossip tag is only for other agents. Clients do not see such tags.
pub(crate) fn is_internal_tag(tag: &str) -> bool {
    let store_tags = [STORE_TAG, STORE_CLAIM_TAG, ENSEMBLE_TAG, MEMBER_ID_TAG, SNAPSHOTS_TAG];
    let access_tags = [EPOCH_TAG, DENY_SOURCE_TAG, CHECKSUM_TAG, TOKEN_SOURCE_TAG];
    store_tags.contains(&tag) || access_tags.contains(&tag) || tag == STARTUP_TAG
}

/// Says where an agent stores keys. Only an agent of a release before 1.2 lacks it.
pub const STORE_TAG: &str = "store";
/// The identity of the ensemble in which a server serves.
pub const ENSEMBLE_TAG: &str = "ensemble";
/// The id of an agent's store, and whether the agent serves it.
pub const STORE_CLAIM_TAG: &str = "store-claim";
/// The id of a server's member.
pub const MEMBER_ID_TAG: &str = "member-id";
/// Says that a server knows the znodes of a snapshot's restore. Release 1.2 does not.
pub const SNAPSHOTS_TAG: &str = "snap";
const EPOCH_TAG: &str = "acl-epoch";
const DENY_SOURCE_TAG: &str = "acl-deny";
const CHECKSUM_TAG: &str = "acl-sum";
/// All agents may be sources, and a few of them are evidence enough.
const SOURCES_MAX: usize = 16;
const REVIEW_INTERVAL: Duration = Duration::from_secs(1);
/// As long as gossip remembers a member that has left.
const DEPARTED_MEMBER_TTL: Duration = Duration::from_secs(24 * 3600);
