//! What an agent saves for its next start.

use crate::access::ClusterDefaultPolicy;
use crate::machine::AgentCore;
use crate::stored_acls::AgentTokens;
use base::Time;
use consul::acl::TokenId;
use health::CheckDefinition;
use minicbor::{Decode, Encode};
use registry::RegistrySnapshot;
use registry::model::RecordKey;
use std::collections::{BTreeMap, BTreeSet};

/// The contents of an agent's files. Any of them may be missing.
#[derive(Clone, Debug, Default)]
pub struct SavedAgentState {
    /// The name under which the agent has saved its own records.
    pub name: Option<String>,
    /// The registry's records.
    pub state: Option<RegistrySnapshot>,
    /// Whether `state` includes the file with the whole catalog. The host writes that file only if
    /// the registry [has the catalog](registry::Registry::has_catalog).
    pub has_catalog: bool,
    /// The checks that clients have defined.
    pub checks: Vec<CheckDefinition>,
    /// The rest.
    pub local: UnreplicatedState,
}

/// The state of an agent that is not replicated.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct UnreplicatedState {
    /// For each TTL check, when it expires in milliseconds since 1970, and its last output.
    #[n(0)]
    pub(crate) leases: BTreeMap<String, (i64, String)>,
    /// The services and checks that the configuration defines. This list lets the agent deregister
    /// a service or check that is removed from the configuration, even if the files were edited
    /// while the agent was down.
    #[n(1)]
    pub(crate) configured: BTreeSet<RecordKey>,
    #[cbor(n(2), default)]
    pub(crate) policy: ClusterDefaultPolicy,
    /// For each alias check that a client has defined, the client's token.
    #[cbor(n(3), default)]
    pub(crate) callers: BTreeMap<String, TokenId>,
    #[cbor(n(4), default)]
    pub(crate) agent_tokens: AgentTokens,
    /// The [dead hosts](registry::Registry::dead_owners), which gossip forgets at a restart.
    #[cbor(n(5), default)]
    pub(crate) dead_hosts: BTreeSet<String>,
}

/// Counts the changes to each part of [`SavedAgentState`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SavedStateVersions {
    /// The version of the agent's own records.
    pub own: u64,
    /// Of [`SavedAgentState::checks`].
    pub checks: u64,
    /// The version of [`SavedAgentState::local`]. It changes with every report of a TTL check,
    /// which is too often to save before each response. A response waits for this part to be saved
    /// only if another part has changed too.
    pub local: u64,
}

impl SavedAgentState {
    /// Moves the agent's registrations to its current name. Returns its former name, if it had
    /// another. `state` keeps the records of that name, so that the agent can prune them.
    pub(crate) fn move_to_name(&mut self, name: &str) -> Option<String> {
        // `local` is written first, so after a crash it may have another name than `state`.
        let configured = std::mem::take(&mut self.local.configured);
        self.local.configured = configured.into_iter().map(|key| key.on_node(name)).collect();
        let former = self.name.take().filter(|former| former != name)?;
        self.state.as_mut()?.copy_to_new_name(&former, name);
        Some(former)
    }
}

impl AgentCore {
    /// Removes this agent's former name from the catalog of all agents. If the data directory is a
    /// copy, the original stays: a live agent is never pruned, and evades the decision by a new
    /// generation.
    pub(crate) fn prune_former_name(&mut self, now: Time, former: &str) {
        self.with_registry(now, &mut Vec::new(), |registry, commands| {
            registry.prune_agent(now, former, false, commands);
        });
    }

    /// The current versions.
    #[must_use]
    pub fn saved_state_versions(&self) -> SavedStateVersions {
        SavedStateVersions { own: self.registry.own_version(), ..self.local_checks.versions }
    }

    /// The state that only this agent has. The field `state` contains only the agent's own records.
    /// Write `local` and `checks` to disk before `state`. A crash between these writes is harmless:
    /// if a check is missing from `state`, the next start ignores that check's entries in `local`
    /// and `checks`.
    #[must_use]
    pub fn own_state_to_save(&self, now: Time) -> SavedAgentState {
        SavedAgentState {
            name: Some(self.agent_info.name.clone()),
            state: Some(
                self.registry.snapshot(self.wall_time(now)).retain_owner(&self.agent_info.name),
            ),
            has_catalog: false,
            checks: self.local_checks.client_definitions.values().cloned().collect(),
            local: self.local_checks.local.clone(),
        }
    }
}
