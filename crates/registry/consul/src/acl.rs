//! Access control: tokens, and what the policies of each token allow.
//!
//! Consul keeps tokens on its servers. Here each agent gets them from its own files, so access
//! control needs no quorum. The host builds a new [`Acl`] whenever it reloads the files.

mod policy;
mod rules;

pub use policy::{Access, Policy, Resource};
pub use rules::Rules;

use crate::api::{Api, Call};
use crate::contract::{Answer, Reply};
use crate::refusal::Refusal;
use serde_json::json;
use sha2::{Digest, Sha256};
use sorted::SortedMap;
use std::fmt;
use std::sync::Arc;

/// The tokens that an agent accepts. By default access control is off, and everything is allowed.
#[derive(Clone, Default)]
pub struct Acl {
    /// The tokens, indexed by the SHA-256 hash of their secret. With hashes as keys, the duration
    /// of a lookup reveals nothing about the secrets.
    tokens: SortedMap<[u8; 32], Token>,
    /// The token of requests without a secret. `None` if access control is off.
    anonymous: Option<Token>,
    allows_by_default: bool,
    /// The secret that is used for requests without one.
    pub default_secret: Option<String>,
    /// Whether listing keys needs `list` access to the prefix, as with `enable_key_list_policy`.
    pub guards_key_lists: bool,
}

#[derive(Clone, Debug)]
struct Token {
    /// The names of its policies.
    policies: Vec<String>,
    rules: Arc<Rules>,
}

impl Acl {
    /// Turns access control on. `allows_by_default` decides requests that no rule covers.
    #[must_use]
    pub fn new(allows_by_default: bool) -> Acl {
        let mut acl = Acl { allows_by_default, ..Acl::default() };
        acl.add(None, ANONYMOUS, &[]);
        acl
    }

    /// Adds a token with these named policies. If `secret` is `None`, the token is the anonymous
    /// token. Returns `false` if the token replaces another one with the same secret.
    pub fn add(&mut self, secret: Option<&str>, name: &str, policies: &[(&str, &Policy)]) -> bool {
        let all = policies.iter().map(|(_, policy)| *policy);
        let rules = Arc::new(Rules::new(name, all, self.allows_by_default));
        let policies = policies.iter().map(|(name, _)| (*name).to_owned()).collect();
        let token = Token { policies, rules };
        match secret {
            Some(secret) => self.tokens.insert(Sha256::digest(secret).into(), token).is_none(),
            None => self.anonymous.replace(token).is_some(),
        }
    }

    /// Whether access control is on.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.anonymous.is_some()
    }

    /// The value of Consul's `default_policy`.
    pub(crate) fn default_policy(&self) -> &'static str {
        if self.is_on() && !self.allows_by_default { "deny" } else { "allow" }
    }

    /// What a request with this secret may do.
    ///
    /// # Errors
    /// The response for an unknown secret.
    pub fn rules(&self, secret: Option<&str>) -> Result<&Arc<Rules>, Answer> {
        let token = self.token(secret).map_err(|refusal| refusal.answer())?;
        Ok(token.map_or(Rules::unrestricted(), |token| &token.rules))
    }

    fn token(&self, secret: Option<&str>) -> Result<Option<&Token>, Refusal> {
        let Some(anonymous) = &self.anonymous else { return Ok(None) };
        let secret = secret.filter(|secret| !secret.is_empty()).or(self.default_secret.as_deref());
        let Some(secret) = secret.filter(|secret| *secret != ANONYMOUS) else {
            return Ok(Some(anonymous));
        };
        let digest: [u8; 32] = Sha256::digest(secret).into();
        // Use Consul's error text, because clients match on it.
        self.tokens.get(&digest).map(Some).ok_or_else(|| Refusal::new(403, "ACL not found"))
    }
}

impl fmt::Debug for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Acl of {} tokens", self.tokens.len())
    }
}

/// Describes the token of the request. Clients use this to test a token.
pub(crate) fn own_token(api: &mut Api<'_>, call: &Call<'_>) -> Result<Reply, Refusal> {
    let token = api.site.acl.token(call.request.secret())?;
    let token = token.ok_or_else(|| Refusal::new(401, "ACL support disabled"))?;
    let policies = token.policies.iter().map(|name| json!({ "ID": name, "Name": name }));
    call.plain(&json!({
        "AccessorID": token.rules.name(),
        "Description": token.rules.name(),
        "Policies": policies.collect::<Vec<_>>(),
        "Local": true,
    }))
}

/// The name of the anonymous token. As in Consul, it also serves as that token's secret.
pub const ANONYMOUS: &str = "anonymous";
