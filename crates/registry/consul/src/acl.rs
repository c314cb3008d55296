//! Access control: tokens, and what the policies of each token allow.
//!
//! Tokens come from the agent's files, and from the ensemble, where clients manage them through
//! Consul's API. The host builds a new [`TokenStore`] whenever it reloads the files. The store also
//! has the agent's copy of the ensemble's ACLs, so no check needs a quorum.
//!
//! Invariant: a token in the files takes precedence over a stored token with the same secret. The
//! one exception is the agent's recovery token, whose secret is often that of a management token.

mod auth_methods;
mod binding_rules;
mod endpoints;
mod fetch;
mod fields;
mod jwt;
mod login;
mod policy;
mod reads;
mod records;
mod request;
mod restore;
mod rules;
mod stored;
mod writes;

pub use auth_methods::{check_auth_method, check_binding_rule};
pub use endpoints::AgentTokenKind;
pub(crate) use endpoints::{describe_own_token, set_agent_token};
pub use fetch::{AclFetch, AclFetchStep, AclHead, AclUpdate};
pub use fields::is_uuid;
pub use jwt::JwtKeySource;
pub use login::{SignatureRules, VerifiedJwt};
pub use policy::{AccessLevel, Policy, ResourceKind};
pub(crate) use records::RecordKind;
pub use records::{MANAGEMENT_POLICY_ID, RESERVED_ID_PREFIX, SERVER_TOKEN_ID};
pub(crate) use request::AclAction;
pub use request::{AclRequest, IMPORT_PARAMETER, bootstrap_refusal};
pub use restore::SavedAcls;
pub use rules::TokenPermissions;
pub use stored::StoredAcls;
pub use writes::{AclWriteInputs, AclWritePlan, RecordWrite};

use crate::contract::ApiResponse;
use crate::rejection::HttpRejection;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// The tokens that an agent accepts. By default access control is off, and everything is allowed.
#[derive(Clone, Default)]
pub struct TokenStore {
    /// The tokens, indexed by the SHA-256 hash of their secret. With hashes as keys, the duration
    /// of a lookup reveals nothing about the secrets.
    tokens: BTreeMap<TokenId, Token>,
    /// The token of requests without a secret. `None` if access control is off.
    anonymous: Option<Token>,
    /// Whether the files define that token. Otherwise a stored one replaces it.
    defines_anonymous: bool,
    allows_by_default: bool,
    /// The agent's copy of the ACLs in the ensemble. `None` if it is not configured to store any.
    pub stored: Option<StoredAcls>,
    /// What stored tokens may do while that copy is outdated.
    pub down_policy: DownPolicy,
    /// How long after the last contact with the ensemble that begins, if not after the default.
    pub token_ttl: Option<Duration>,
    /// Whether the tokens that clients set for the agent outlast a restart and a reload.
    pub persists_agent_tokens: bool,
    /// The secret that is used for requests without one.
    pub default_secret: Option<String>,
    /// The secret for DNS queries, if it differs from the default.
    pub dns_secret: Option<String>,
    /// The secret that limits what the bridges copy.
    pub bridge_secret: Option<String>,
    /// Whether listing keys needs `list` access to the prefix, as with `enable_key_list_policy`.
    pub guards_key_lists: bool,
}

#[derive(Clone, Debug)]
struct Token {
    /// The names of its policies.
    policies: Vec<String>,
    rules: Arc<TokenPermissions>,
    /// The same rules with the default policy `deny`.
    default_deny_rules: Arc<TokenPermissions>,
}

enum FoundToken<'a> {
    /// Access control is off.
    Unrestricted,
    InFiles(&'a Token),
    Stored(&'a StoredAcls, &'a stored::StoredToken),
}

/// Consul's `down_policy`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DownPolicy {
    /// A token keeps the permissions that the agent last read.
    #[default]
    ExtendCache,
    /// A token may do nothing.
    Deny,
    /// A token may do everything, except with ACLs, keys and sessions.
    Allow,
}

/// Identifies a token without revealing its secret.
pub type TokenId = [u8; 32];

impl TokenStore {
    /// Turns access control on. `allows_by_default` decides requests that no rule covers.
    #[must_use]
    pub fn new(allows_by_default: bool) -> TokenStore {
        let mut store = TokenStore { allows_by_default, ..TokenStore::default() };
        store.add_token(None, ANONYMOUS_TOKEN, &[]);
        store.defines_anonymous = false;
        store
    }

    /// Adds a token with these named policies. If `secret` is `None`, the token is the anonymous
    /// token. Returns `false` if the token replaces another one with the same secret.
    pub fn add_token(
        &mut self,
        secret: Option<&str>,
        name: &str,
        policies: &[(&str, &Policy)],
    ) -> bool {
        let permissions =
            |allows| Arc::new(TokenPermissions::new(name, policies.iter().map(|it| it.1), allows));
        let default_deny_rules = permissions(false);
        let permissions = if self.allows_by_default {
            permissions(true)
        } else {
            Arc::clone(&default_deny_rules)
        };
        let policies = policies.iter().map(|(name, _)| (*name).to_owned()).collect();
        let token = Token { policies, rules: permissions, default_deny_rules };
        match secret {
            Some(secret) => self.tokens.insert(hash_secret(secret), token).is_none(),
            None => {
                self.defines_anonymous = true;
                self.anonymous.replace(token).is_some()
            }
        }
    }

    /// Whether access control is on.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.anonymous.is_some()
    }

    /// Whether requests that no rule covers are denied.
    #[must_use]
    pub fn denies_by_default(&self) -> bool {
        self.is_enabled() && !self.allows_by_default
    }

    /// The same tokens with access control on, and the default policy `deny`.
    #[must_use]
    pub fn with_default_deny(&self) -> TokenStore {
        if !self.is_enabled() {
            return TokenStore::new(false);
        }
        let mut store = TokenStore { allows_by_default: false, ..self.clone() };
        for token in store.tokens.values_mut().chain(&mut store.anonymous) {
            token.rules = Arc::clone(&token.default_deny_rules);
        }
        store
    }

    /// A checksum of the settings that all agents should share. `None` if access control is off.
    /// It covers only two bytes of each secret's hash, because other agents may show it to clients.
    #[must_use]
    pub fn checksum(&self) -> Option<String> {
        let anonymous = &self.anonymous.as_ref()?.default_deny_rules;
        let mut hash = Sha256::new();
        hash.update([u8::from(self.allows_by_default), u8::from(self.guards_key_lists)]);
        hash.update(anonymous.canonical_text());
        let is_shared =
            |token: &Token| ![RECOVERY_TOKEN, MANAGEMENT_TOKEN].contains(&token.rules.token_name());
        for (id, token) in self.tokens.iter().filter(|(_, token)| is_shared(token)) {
            hash.update(&id[..2]);
            hash.update(token.default_deny_rules.canonical_text());
        }
        Some(format!("{:08x}", u32::from_le_bytes(*hash.finalize().first_chunk()?)))
    }

    /// The value of Consul's `default_policy`.
    pub(crate) fn default_policy(&self) -> &'static str {
        if self.denies_by_default() { "deny" } else { "allow" }
    }

    /// The secret that counts for a request with this one. Another agent that handles the request
    /// must be given the result, or it would apply its own default token.
    #[must_use]
    pub fn effective_secret<'a>(&'a self, secret: Option<&'a str>) -> &'a str {
        let secret = secret.filter(|secret| !secret.is_empty());
        secret.or(self.default_secret.as_deref()).unwrap_or(ANONYMOUS_TOKEN)
    }

    /// The id of the token that counts for a request with this secret.
    #[must_use]
    pub fn token_id(&self, secret: Option<&str>) -> TokenId {
        hash_secret(self.effective_secret(secret))
    }

    /// What a token may do now. A token that is unknown, or has been revoked, may do nothing.
    #[must_use]
    pub fn rules_for_token(&self, id: &TokenId) -> &Arc<TokenPermissions> {
        self.resolve(id).unwrap_or(TokenPermissions::deny_all())
    }

    /// What the bridges may copy. `None` if their token is not valid now.
    #[must_use]
    pub fn bridge_permissions(&self) -> Option<&Arc<TokenPermissions>> {
        match self.bridge_secret.as_deref() {
            Some(secret) => self.rules_for_secret(Some(secret)).ok(),
            None => Some(TokenPermissions::unrestricted()),
        }
    }

    /// What a request with this secret may do.
    ///
    /// # Errors
    /// The response for a secret that is not valid, or that the agent cannot check.
    pub fn rules_for_secret(
        &self,
        secret: Option<&str>,
    ) -> Result<&Arc<TokenPermissions>, ApiResponse> {
        if !self.is_enabled() {
            return Ok(TokenPermissions::unrestricted());
        }
        self.resolve(&self.token_id(secret)).map_err(|rejection| rejection.to_response())
    }

    /// The same for keys and sessions. The down policy `allow` does not apply to them, or an outage
    /// would show all keys to every token.
    pub(crate) fn rules_for_stored_data(
        &self,
        secret: Option<&str>,
    ) -> Result<&Arc<TokenPermissions>, ApiResponse> {
        if self.down_policy == DownPolicy::Allow
            && let Ok(FoundToken::Stored(stored, token)) = self.find_token(&self.token_id(secret))
        {
            return Ok(stored.permissions(token, self.allows_by_default));
        }
        self.rules_for_secret(secret)
    }

    /// Whether the files define a token that clients use, other than the one for this agent alone.
    /// Their cluster is then secured without a bootstrap.
    #[must_use]
    pub fn has_tokens_in_files(&self) -> bool {
        self.defines_anonymous
            || self.tokens.values().any(|it| it.rules.token_name() != RECOVERY_TOKEN)
    }

    /// What a server sends to an agent whose copy has this revision: the changed records without
    /// their secrets, and the hash of the server's `initial_management`. `None` until the server
    /// has read the ensemble.
    #[must_use]
    pub fn update_for_agent(&self, revision: Option<u64>) -> Option<AclUpdate> {
        let mut update = self.stored.as_ref()?.update_since(revision)?;
        let name = RecordKind::Token.znode_name(SERVER_TOKEN_ID);
        update.records.insert(name, self.management_record());
        Some(update)
    }

    /// The record that stands for `initial_management`, without its secret. `None` if the ensemble
    /// stores that token too, as after an import from Consul, because a secret has only one record.
    fn management_record(&self) -> Option<records::AclRecord> {
        let (id, _) = self.tokens.iter().find(|(_, token)| token.is_initial_management())?;
        let is_stored = self.stored.as_ref()?.token(id).is_some();
        (!is_stored).then(|| records::server_management_token(*id))
    }

    /// Replaces one of the agent's own tokens. An empty secret removes it.
    pub fn set_agent_token(&mut self, kind: AgentTokenKind, secret: &str, node: &str) {
        let secret = Some(secret).filter(|secret| !secret.is_empty());
        match kind {
            AgentTokenKind::Default => self.default_secret = secret.map(str::to_owned),
            AgentTokenKind::Dns => self.dns_secret = secret.map(str::to_owned),
            AgentTokenKind::Recovery => {
                self.tokens.retain(|_, token| token.rules.token_name() != RECOVERY_TOKEN);
                // Operators often use the management token's secret for this weaker token too.
                if secret.is_some_and(|secret| !self.tokens.contains_key(&hash_secret(secret))) {
                    let policy = Policy::for_agent_recovery(node);
                    self.add_token(secret, RECOVERY_TOKEN, &[("agent", &policy)]);
                }
            }
        }
    }

    fn is_in_files(&self, id: &TokenId) -> bool {
        self.tokens.get(id).is_some_and(|token| token.rules.token_name() != RECOVERY_TOKEN)
    }

    /// The agent's copy of the stored ACLs.
    ///
    /// # Errors
    /// If the agent is not configured to store ACLs.
    fn require_stored(&self) -> Result<&StoredAcls, HttpRejection> {
        self.stored.as_ref().ok_or_else(|| HttpRejection::new(501, NO_ACL_STORE))
    }

    fn resolve(&self, id: &TokenId) -> Result<&Arc<TokenPermissions>, HttpRejection> {
        let (stored, token) = match self.find_token(id)? {
            FoundToken::Unrestricted => return Ok(TokenPermissions::unrestricted()),
            FoundToken::InFiles(token) => return Ok(&token.rules),
            FoundToken::Stored(stored, token) => (stored, token),
        };
        match self.down_policy {
            DownPolicy::Deny if stored.is_outdated => Err(HttpRejection::new(
                403,
                "Permission denied: this agent cannot reach the ensemble, and acl.down_policy is deny",
            )),
            DownPolicy::Allow if stored.is_outdated => Ok(TokenPermissions::unrestricted()),
            DownPolicy::ExtendCache | DownPolicy::Deny | DownPolicy::Allow => {
                Ok(stored.permissions(token, self.allows_by_default))
            }
        }
    }

    fn find_token(&self, id: &TokenId) -> Result<FoundToken<'_>, HttpRejection> {
        let Some(anonymous) = &self.anonymous else { return Ok(FoundToken::Unrestricted) };
        let is_anonymous = *id == *ANONYMOUS_HASH;
        let in_files = if is_anonymous { Some(anonymous) } else { self.tokens.get(id) };
        // Use Consul's error text, because clients match on it.
        let not_found = || HttpRejection::new(403, "ACL not found");
        let is_provisional =
            if is_anonymous { !self.defines_anonymous } else { !self.is_in_files(id) };
        let Some(stored) = self.stored.as_ref().filter(|_| is_provisional) else {
            return in_files.map(FoundToken::InFiles).ok_or_else(not_found);
        };
        if let Some(token) = stored.token(id) {
            let local_to = token.record.as_token().and_then(|token| token.local_to.as_ref());
            if !stored.is_expired(&token.record)
                && local_to.is_none_or(|it| *it == stored.datacenter)
            {
                return Ok(FoundToken::Stored(stored, token));
            }
            return in_files.map(FoundToken::InFiles).ok_or_else(not_found);
        }
        match in_files {
            Some(token) if stored.has_copy || !is_anonymous => Ok(FoundToken::InFiles(token)),
            None if stored.is_reachable => Err(not_found()),
            Some(_) | None => Err(HttpRejection::new(
                500,
                "No cluster leader: this agent does not know the token, and cannot read the ACLs in the ensemble",
            )),
        }
    }
}

impl Token {
    /// An ACL file may give this name to a token that has fewer permissions.
    fn is_initial_management(&self) -> bool {
        self.rules.token_name() == MANAGEMENT_TOKEN && self.policies == [MANAGEMENT_POLICY]
    }
}

impl DownPolicy {
    fn name(self) -> &'static str {
        match self {
            DownPolicy::ExtendCache => "extend-cache",
            DownPolicy::Deny => "deny",
            DownPolicy::Allow => "allow",
        }
    }
}

impl fmt::Debug for TokenStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Acl of {} tokens", self.tokens.len())
    }
}

fn hash_secret(secret: &str) -> TokenId {
    Sha256::digest(secret).into()
}

/// Status 401 with this text tells clients that they need no token.
pub(crate) fn acl_disabled_error() -> HttpRejection {
    HttpRejection::new(401, "ACL support disabled")
}

/// The name of the built-in policy that allows everything.
pub const MANAGEMENT_POLICY: &str = "global-management";
/// The name of the built-in policy that allows reading everything.
pub const READ_ONLY_POLICY: &str = "builtin/global-read-only";
/// The name of the anonymous token. As in Consul, it also serves as that token's secret.
pub const ANONYMOUS_TOKEN: &str = "anonymous";
static ANONYMOUS_HASH: LazyLock<TokenId> = LazyLock::new(|| hash_secret(ANONYMOUS_TOKEN));
/// Why an agent cannot serve the ACL API.
pub const NO_ACL_STORE: &str = "this agent cannot store ACLs: start the agents that have \
    server = true with --embedded-ensemble, or give this one an ensemble (quorate.ensemble) and a \
    login (quorate.ensemble_auth_file). Or define the tokens in quorate.acl_files";
/// The name of the token that may operate one agent.
pub const RECOVERY_TOKEN: &str = "agent_recovery";
/// The name of the token with all permissions. Usually only some agents have it.
pub const MANAGEMENT_TOKEN: &str = "initial_management";
