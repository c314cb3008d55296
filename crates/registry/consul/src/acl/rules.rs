//! Decides what a token may access, based on its merged policies.
//!
//! As in Consul, a rule for the exact name takes precedence. Next comes the rule with the longest
//! matching prefix, and last the default policy.

use super::policy::{AccessLevel, NameMatch, Policy, RESOURCES, ResourceKind};
use crate::contract::ApiResponse;
use crate::rejection::HttpRejection;
use sha2::{Digest, Sha256};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

/// What one token may do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokenPermissions {
    /// The token's name, for error messages.
    name: String,
    tables: [ResourceRules; RESOURCES.len()],
    /// A hash of the rules for reading nodes and services. Tokens with the same hash get the same
    /// results from the catalog.
    view: u64,
}

/// The rules for one kind of resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct ResourceRules {
    exact: BTreeMap<String, AccessLevel>,
    /// The prefix rules, longest prefix first. The last entry is the empty prefix.
    prefixes: Vec<(String, AccessLevel)>,
}

impl TokenPermissions {
    pub(super) fn new<'p>(
        name: &str,
        policies: impl Iterator<Item = &'p Policy>,
        allows_by_default: bool,
    ) -> TokenPermissions {
        let mut merged = Policy::default();
        for ((resource, name_match, name), access) in policies.flat_map(|policy| &policy.0) {
            merged.grant(*resource, *name_match, &normalize_name(*resource, name), *access);
        }
        let default = if allows_by_default { AccessLevel::Write } else { AccessLevel::Deny };
        let mut all = Policy::for_all_resources(default);
        // As in Consul, the default policy never lets a token manage other tokens.
        all.grant(ResourceKind::Acl, NameMatch::Prefix, "", AccessLevel::Deny);
        all.0.extend(merged.0);
        let mut rules: [ResourceRules; RESOURCES.len()] = Default::default();
        for ((resource, name_match, name), access) in all.0 {
            let resource_rules = &mut rules[resource as usize];
            match name_match {
                NameMatch::Exact => drop(resource_rules.exact.insert(name, access)),
                NameMatch::Prefix => resource_rules.prefixes.push((name, access)),
            }
        }
        // If two prefixes match the same name, the longer one sorts later. Reverse the order, so
        // that the longer prefix comes first.
        rules.iter_mut().for_each(|resource_rules| resource_rules.prefixes.reverse());
        let catalog = [ResourceKind::Node, ResourceKind::Service].map(|it| &rules[it as usize]);
        let digest = Sha256::digest(format!("{catalog:?}"));
        let view = u64::from_le_bytes(*digest.first_chunk().expect("a digest has 32 bytes"));
        let view = if catalog.into_iter().any(ResourceRules::denies_any) { view } else { 0 };
        TokenPermissions { name: name.to_owned(), tables: rules, view }
    }

    /// Rules that allow everything but managing ACLs. They apply to all requests while access control is off, and
    /// always to the operator's own files.
    #[must_use]
    pub fn unrestricted() -> &'static Arc<TokenPermissions> {
        static ALL: LazyLock<Arc<TokenPermissions>> =
            LazyLock::new(|| Arc::new(TokenPermissions::new("", [].into_iter(), true)));
        &ALL
    }

    /// Rules that allow nothing.
    pub(super) fn deny_all() -> &'static Arc<TokenPermissions> {
        static NONE: LazyLock<Arc<TokenPermissions>> =
            LazyLock::new(|| Arc::new(TokenPermissions::new("", [].into_iter(), false)));
        &NONE
    }

    /// The rules in a form that every release must keep, because agents compare its checksum.
    /// It leaves out the rule for ACLs, as release 1.2 does.
    pub(super) fn canonical_text(&self) -> String {
        let tables = &self.tables[..ResourceKind::Acl as usize];
        let mut text = String::new();
        for (rules, (kind, _)) in tables.iter().zip(RESOURCES) {
            for (name, access) in &rules.exact {
                text.push_str(&format!("{kind} {name} {}\n", *access as u8));
            }
            for (prefix, access) in &rules.prefixes {
                text.push_str(&format!("{kind}_prefix {prefix} {}\n", *access as u8));
            }
        }
        text
    }

    /// Whether the token may see a node, or an instance of a service on that node.
    #[must_use]
    pub fn can_see(&self, node: &str, service: Option<&str>) -> bool {
        self.allows(ResourceKind::Node, AccessLevel::Read, node)
            && service
                .is_none_or(|name| self.allows(ResourceKind::Service, AccessLevel::Read, name))
    }

    /// Whether the token has this access to the resource with this name.
    #[must_use]
    pub fn allows(&self, resource: ResourceKind, access: AccessLevel, name: &str) -> bool {
        let (rules, name) = (&self.tables[resource as usize], &*normalize_name(resource, name));
        let granted =
            rules.exact.get(name).copied().unwrap_or_else(|| rules.access_by_prefix(name));
        granted != AccessLevel::Deny && granted >= access
    }

    /// Like [`allows`](TokenPermissions::allows).
    ///
    /// # Errors
    /// The response for a request that is not allowed.
    pub fn check_access(
        &self,
        resource: ResourceKind,
        access: AccessLevel,
        name: &str,
    ) -> Result<(), ApiResponse> {
        self.require_access(resource, access, name).map_err(|rejection| rejection.to_response())
    }

    pub(crate) fn require_access(
        &self,
        resource: ResourceKind,
        access: AccessLevel,
        name: &str,
    ) -> Result<(), HttpRejection> {
        self.allows(resource, access, name)
            .then_some(())
            .ok_or_else(|| self.denial_error(resource, access, name))
    }

    /// Requires write access to all keys with this prefix, including keys that do not exist yet.
    pub(crate) fn require_all_keys(&self, prefix: &str) -> Result<(), HttpRejection> {
        let rules = &self.tables[ResourceKind::Key as usize];
        let prefixes = rules.prefixes.iter().map(|(name, access)| (name, access));
        let mut below = rules.exact.iter().chain(prefixes).filter(|(it, _)| it.starts_with(prefix));
        if rules.access_by_prefix(prefix) == AccessLevel::Write
            && below.all(|(_, it)| *it == AccessLevel::Write)
        {
            return Ok(());
        }
        Err(self.denial_error(ResourceKind::Key, AccessLevel::Write, prefix))
    }

    /// The error for denied access. Its text is Consul's, because clients match on the beginning of
    /// it.
    fn denial_error(
        &self,
        resource: ResourceKind,
        access: AccessLevel,
        name: &str,
    ) -> HttpRejection {
        let (token, kind) = (&self.name, RESOURCES[resource as usize].0);
        let access = format!("{access:?}").to_lowercase();
        let on =
            if resource >= ResourceKind::Keyring { String::new() } else { format!(" on {name:?}") };
        let text =
            format!("Permission denied: token {token:?} lacks permission '{kind}:{access}'{on}");
        HttpRejection::new(403, text)
    }

    pub(crate) fn token_name(&self) -> &str {
        &self.name
    }

    /// A hash that is equal for tokens that may read the same nodes and services. It is 0 if the
    /// token may read all of them.
    pub(crate) fn visibility_hash(&self) -> u64 {
        self.view
    }
}

/// Normalizes a name for comparison with rules. The catalog ignores the case of service and node
/// names. Rules must ignore it too, or a client could bypass a rule with another spelling.
fn normalize_name(resource: ResourceKind, name: &str) -> Cow<'_, str> {
    let folds = matches!(resource, ResourceKind::Service | ResourceKind::Node);
    if folds && name.chars().any(char::is_uppercase) {
        name.to_lowercase().into()
    } else {
        name.into()
    }
}

impl ResourceRules {
    fn access_by_prefix(&self, name: &str) -> AccessLevel {
        let found = self.prefixes.iter().find(|(prefix, _)| name.starts_with(prefix));
        found.map_or(AccessLevel::Deny, |(_, access)| *access)
    }

    fn denies_any(&self) -> bool {
        let prefixes = self.prefixes.iter().map(|(_, access)| access);
        self.exact.values().chain(prefixes).any(|access| *access == AccessLevel::Deny)
    }
}
