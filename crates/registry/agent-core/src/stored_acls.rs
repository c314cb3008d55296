//! Combines the tokens in an agent's files with its copy of those in the ensemble, and with the
//! ones that clients have set for the agent. Also decides whether a bootstrap is safe.

use crate::machine::{AgentCore, Output, PendingOutputs, member_tags};
use base::Time;
use consul::ApiResponse;
use consul::acl::{AclUpdate, AgentTokenKind, StoredAcls, bootstrap_refusal};
use minicbor::{Decode, Encode};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The secrets that clients have set with `/v1/agent/token`.
#[derive(Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(crate) struct AgentTokens {
    #[n(0)]
    default: Option<String>,
    #[n(1)]
    dns: Option<String>,
    #[n(2)]
    recovery: Option<String>,
}

impl AgentTokens {
    fn set(&mut self, kind: AgentTokenKind, secret: String) {
        match kind {
            AgentTokenKind::Default => self.default = Some(secret),
            AgentTokenKind::Dns => self.dns = Some(secret),
            AgentTokenKind::Recovery => self.recovery = Some(secret),
        }
    }
}

impl fmt::Debug for AgentTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AgentTokens")
    }
}

impl AgentCore {
    /// Makes the agent accept the ensemble's tokens, starting from this copy.
    pub fn attach_stored_acls(&mut self, now: Time, copy: StoredAcls) {
        Arc::make_mut(&mut self.agent_info.acl).stored = Some(copy);
        self.advance_acl_clock(now);
    }

    /// Applies the result of reading the ensemble, which began at `started`. `None` is a failure.
    /// Returns whether the copy has changed, and so must be saved.
    pub fn finish_acl_fetch(
        &mut self,
        now: Time,
        started: Time,
        update: Option<AclUpdate>,
        out: &mut Vec<Output>,
    ) -> bool {
        let wall = self.wall_time(now);
        let Some(stored) = &mut Arc::make_mut(&mut self.agent_info.acl).stored else {
            return false;
        };
        stored.clock = wall;
        stored.is_reachable = update.is_some();
        if update.is_some() {
            self.access.acls_confirmed_at = Some(started);
        }
        let has_changed = update.is_some_and(|update| stored.apply_update(update));
        self.local_checks.invalidate_alias_access();
        self.advance_acl_clock(now);
        self.drain_layer_outputs(PendingOutputs::new(now, out));
        has_changed
    }

    /// How long the copy counts as current after the ensemble has confirmed it.
    #[must_use]
    pub fn acl_copy_ttl(&self) -> Duration {
        self.agent_info.acl.token_ttl.unwrap_or(DEFAULT_TOKEN_TTL).max(TOKEN_TTL_MIN)
    }

    /// Lets tokens expire, and applies the down policy. It runs before anything checks a token.
    pub(crate) fn advance_acl_clock(&mut self, now: Time) {
        let Some(stored) = &self.agent_info.acl.stored else { return };
        let wall = self.wall_time(now);
        let is_outdated =
            self.access.acls_confirmed_at.is_none_or(|at| now.since(at) >= self.acl_copy_ttl());
        if (is_outdated != stored.is_outdated || stored.has_expiry_before(wall))
            && let Some(stored) = &mut Arc::make_mut(&mut self.agent_info.acl).stored
        {
            stored.clock = wall;
            stored.is_outdated = is_outdated;
            self.local_checks.invalidate_alias_access();
        }
    }

    /// Rebuilds the tokens that apply, with this default policy.
    pub(crate) fn combine_tokens(&mut self, denies: bool) {
        let configured = &self.access.configured;
        let mut store =
            if denies { configured.with_default_deny() } else { (**configured).clone() };
        let AgentTokens { default, dns, recovery } = &self.access.agent_tokens;
        let kinds = [AgentTokenKind::Default, AgentTokenKind::Dns, AgentTokenKind::Recovery];
        for (kind, secret) in kinds.into_iter().zip([default, dns, recovery]) {
            if let Some(secret) = secret {
                store.set_agent_token(kind, secret, &self.agent_info.name);
            }
        }
        store.stored.clone_from(&self.agent_info.acl.stored);
        self.agent_info.acl = Arc::new(store);
        self.local_checks.invalidate_alias_access();
    }

    /// As in Consul, a start and a reload keep the agent's tokens only if they are persistent.
    pub(crate) fn reload_agent_tokens(&mut self) {
        if !self.access.configured.persists_agent_tokens {
            self.local_checks.local.agent_tokens = AgentTokens::default();
        }
        self.access.agent_tokens = self.local_checks.local.agent_tokens.clone();
    }

    /// Saves a token of this agent. It applies after the next configuration, if that makes tokens
    /// persistent.
    pub fn save_agent_token(&mut self, kind: AgentTokenKind, secret: String) {
        self.local_checks.local.agent_tokens.set(kind, secret);
        // A response waits for the file only if `checks` has changed too.
        self.local_checks.versions.local += 1;
        self.local_checks.versions.checks += 1;
    }

    pub(crate) fn set_agent_token(&mut self, kind: AgentTokenKind, secret: String) {
        if self.access.configured.persists_agent_tokens {
            self.save_agent_token(kind, secret.clone());
        }
        self.access.agent_tokens.set(kind, secret);
        self.combine_tokens(self.agent_info.acl.denies_by_default());
    }

    /// The value of [`TOKEN_SOURCE_TAG`].
    pub(crate) fn token_source_tag(&self) -> &'static str {
        if self.access.configured.has_tokens_in_files() { TOKENS_IN_FILES } else { NO_TOKENS }
    }

    /// Refuses a bootstrap unless every agent has said that its files define no token. Otherwise
    /// anyone could get a management token for a cluster that is secured by files.
    ///
    /// # Errors
    /// The response.
    pub fn require_unsecured_cluster(&mut self) -> Result<(), ApiResponse> {
        let (_, nodes) = self.registry.nodes();
        let agents = nodes.iter().map(|node| node.name.to_string());
        let agents = agents.filter(|name| self.registry.has_agent(name));
        let members = self.swim.members().map(|view| view.record.name.to_string());
        let names: BTreeSet<String> = agents.chain(members).chain(self.policy_sources()).collect();
        let mut unknown = None;
        for name in names.iter().filter(|name| !self.registry.is_hidden_from_members(name)) {
            let tag =
                self.swim.member(name).and_then(|it| member_tags(&it).remove(TOKEN_SOURCE_TAG));
            match tag.as_deref() {
                Some(NO_TOKENS) => {}
                Some(_) => {
                    return Err(bootstrap_refusal(&format!("the files of {name:?} define tokens")));
                }
                None => unknown = Some(name),
            }
        }
        let why = match unknown {
            Some(name) => format!(
                "the agent {name:?} may have a management token, but has not reported: start \
                 it, or remove it with `force-leave --prune`"
            ),
            None if !self.registry.has_catalog() => {
                "this agent has not joined its cluster".to_owned()
            }
            None => return Ok(()),
        };
        Err(ApiResponse::text(500, &format!("ACL bootstrap is not possible yet: {why}")))
    }
}

/// Says whether an agent's files define tokens.
pub(crate) const TOKEN_SOURCE_TAG: &str = "acl-tokens";
const TOKENS_IN_FILES: &str = "files";
const NO_TOKENS: &str = "none";
/// As in Consul.
const DEFAULT_TOKEN_TTL: Duration = Duration::from_secs(30);
/// The host confirms the copy three times in this period, so it limits the load on the ensemble.
const TOKEN_TTL_MIN: Duration = Duration::from_secs(3);
