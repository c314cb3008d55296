//! Policies in Consul's rule language.

use std::collections::BTreeMap;

/// A set of rules. Each rule grants or denies access to resources, which it selects by exact name
/// or by prefix.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Policy(pub(super) BTreeMap<(ResourceKind, NameMatch, String), AccessLevel>);

/// The kinds of resources.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceKind {
    /// An agent's own operations, by node name.
    Agent,
    /// A key, by its name.
    Key,
    /// A node in the catalog, and its checks.
    Node,
    /// A service, with its instances and their checks.
    Service,
    /// The sessions of a node, by node name.
    Session,
    /// The gossip encryption keys. They have no name.
    Keyring,
    /// Operations on the whole cluster. They have no name.
    Operator,
    /// The tokens, policies and roles in the ensemble. They have no name.
    Acl,
}

/// Which names a rule applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum NameMatch {
    Exact,
    Prefix,
}

/// What a rule allows. `Write` includes `List`, and `List` includes `Read`. If several policies
/// have a rule for the same resource, the variant that is declared later in this enum wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AccessLevel {
    /// Reading.
    Read,
    /// Listing the keys with a prefix.
    List,
    /// Writing.
    Write,
    /// Nothing.
    Deny,
}

impl Policy {
    /// A policy that grants the same access to all resources.
    #[must_use]
    pub fn for_all_resources(access: AccessLevel) -> Policy {
        let rule = |(_, resource): &(_, ResourceKind)| {
            ((*resource, NameMatch::Prefix, String::new()), access)
        };
        Policy(RESOURCES.iter().map(rule).collect())
    }

    /// The policy of a Consul service identity: the token may register one service and its sidecar
    /// proxy, and discover all services.
    #[must_use]
    pub fn for_service_identity(name: &str) -> Policy {
        let mut policy = Policy::for_discovery();
        for name in [name, &format!("{name}-sidecar-proxy")] {
            policy.grant(ResourceKind::Service, NameMatch::Exact, name, AccessLevel::Write);
        }
        policy
    }

    /// The policy of a Consul node identity: register one node, and read all services.
    #[must_use]
    pub fn for_node_identity(name: &str) -> Policy {
        let mut policy = Policy::default();
        policy.grant(ResourceKind::Node, NameMatch::Exact, name, AccessLevel::Write);
        policy.grant(ResourceKind::Service, NameMatch::Prefix, "", AccessLevel::Read);
        policy
    }

    /// The policy of Consul's template for DNS: read all nodes and services.
    pub(super) fn for_discovery() -> Policy {
        let mut policy = Policy::default();
        policy.grant(ResourceKind::Service, NameMatch::Prefix, "", AccessLevel::Read);
        policy.grant(ResourceKind::Node, NameMatch::Prefix, "", AccessLevel::Read);
        policy
    }

    /// The policy of Consul's agent recovery token: operate one agent, and read all nodes.
    #[must_use]
    pub fn for_agent_recovery(name: &str) -> Policy {
        let mut policy = Policy::default();
        policy.grant(ResourceKind::Agent, NameMatch::Exact, name, AccessLevel::Write);
        policy.grant(ResourceKind::Node, NameMatch::Prefix, "", AccessLevel::Read);
        policy
    }

    /// Adds the rule `WORD "NAME" { policy = "ACCESS" }`, or `WORD = "ACCESS"` if there is no name.
    /// A rule for a feature that agents lack, such as `event`, is accepted and has no effect.
    ///
    /// # Errors
    /// What is wrong with the rule.
    pub fn add_rule(&mut self, word: &str, name: Option<&str>, access: &str) -> Result<(), String> {
        let (kind, name_match) = word
            .strip_suffix("_prefix")
            .map_or((word, NameMatch::Exact), |kind| (kind, NameMatch::Prefix));
        let resource = RESOURCES.iter().find(|(other, _)| *other == kind).map(|(_, it)| *it);
        let access = match access.to_ascii_lowercase().as_str() {
            "read" => AccessLevel::Read,
            "list" if resource == Some(ResourceKind::Key) => AccessLevel::List,
            "write" => AccessLevel::Write,
            "deny" => AccessLevel::Deny,
            // Consul reads `operator = ""` as no rule.
            "" if name.is_none() && resource >= Some(ResourceKind::Keyring) => return Ok(()),
            _ => return Err(format!("{access:?} is not one of read, write and deny")),
        };
        let Some(resource) = resource else {
            let unknown = || format!("{word:?} is not a resource of Consul's rule language");
            return UNSUPPORTED_RESOURCES.contains(&kind).then_some(()).ok_or_else(unknown);
        };
        match (name, resource >= ResourceKind::Keyring) {
            (Some(name), false) => self.grant(resource, name_match, name, access),
            (None, true) if name_match == NameMatch::Exact => {
                self.grant(resource, NameMatch::Prefix, "", access)
            }
            // Stored policies may have this rule in any form. The other forms have no effect.
            _ if resource == ResourceKind::Acl => {}
            (None, false) => return Err(format!("expected {word} \"NAME\" {{ policy = … }}")),
            (_, true) => return Err(format!("expected {kind} = \"read\", \"write\" or \"deny\"")),
        }
        Ok(())
    }

    /// The rules, each as the arguments of [`Policy::add_rule`].
    pub(super) fn to_rules(&self) -> Vec<(String, Option<String>, String)> {
        let rules = self.0.iter().map(|((resource, name_match, name), access)| {
            let name = (*resource < ResourceKind::Keyring).then(|| name.clone());
            let is_prefix = name.is_some() && *name_match == NameMatch::Prefix;
            let suffix = if is_prefix { "_prefix" } else { "" };
            let word = format!("{}{suffix}", RESOURCES[*resource as usize].0);
            (word, name, format!("{access:?}").to_lowercase())
        });
        rules.collect()
    }

    pub(super) fn grant(
        &mut self,
        resource: ResourceKind,
        name_match: NameMatch,
        name: &str,
        access: AccessLevel,
    ) {
        let known = self.0.entry((resource, name_match, name.to_owned())).or_insert(access);
        *known = access.max(*known);
    }
}

/// The resources by their names in rules, in the order of the enum.
pub(super) const RESOURCES: [(&str, ResourceKind); 8] = [
    ("agent", ResourceKind::Agent),
    ("key", ResourceKind::Key),
    ("node", ResourceKind::Node),
    ("service", ResourceKind::Service),
    ("session", ResourceKind::Session),
    ("keyring", ResourceKind::Keyring),
    ("operator", ResourceKind::Operator),
    ("acl", ResourceKind::Acl),
];
/// The resources of Consul that agents do not have.
const UNSUPPORTED_RESOURCES: [&str; 5] = ["event", "identity", "mesh", "peering", "query"];
