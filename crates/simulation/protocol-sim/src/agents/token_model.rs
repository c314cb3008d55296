//! The ensemble's ACLs: the znodes that agents write, and beside them what the operator meant.
//!
//! The meaning is computed without the agents' code, so that it can check that code.

use base::Rng;
use consul::acl::{AclHead, AclWritePlan, Policy, RecordWrite};
use std::collections::{BTreeMap, BTreeSet};

/// The state of the ensemble after one write.
#[derive(Clone, Debug, Default)]
pub(super) struct EnsembleAcls {
    pub(super) head: AclHead,
    /// The zxid of that write.
    pub(super) index: u64,
    /// The head's children, each with its data and its zxid.
    pub(super) znodes: BTreeMap<String, (Vec<u8>, u64)>,
    pub(super) intent: AclIntent,
}

/// Policies, roles and tokens, each by its number.
#[derive(Clone, Debug, Default)]
pub(super) struct AclIntent {
    /// For each service that a policy names, whether it allows reading or denies it.
    policies: BTreeMap<u64, BTreeMap<&'static str, bool>>,
    roles: BTreeMap<u64, Vec<u64>>,
    tokens: BTreeMap<u64, TokenIntent>,
}

#[derive(Clone, Debug)]
struct TokenIntent {
    policy: Option<u64>,
    role: Option<u64>,
    expires_ms: u64,
}

/// A request of the operator: its method, path and body.
pub(super) type AclOperation = (&'static str, String, String);

/// The kinds of records that the operator changes.
#[derive(Clone, Copy)]
enum AclKind {
    Policy,
    Role,
    Token,
}

impl AclKind {
    fn route(self) -> &'static str {
        match self {
            AclKind::Policy => "/v1/acl/policy",
            AclKind::Role => "/v1/acl/role",
            AclKind::Token => "/v1/acl/token",
        }
    }
}

impl EnsembleAcls {
    /// The state after a write that means `intent`.
    pub(super) fn after(&self, plan: &AclWritePlan, intent: AclIntent, index: u64) -> EnsembleAcls {
        let mut znodes = self.znodes.clone();
        for (name, write) in &plan.records {
            let old = match write {
                RecordWrite::Create(data) | RecordWrite::Replace(data) => {
                    znodes.insert(name.clone(), (data.clone(), index))
                }
                RecordWrite::Delete => znodes.remove(name),
            };
            assert_eq!(old.is_none(), matches!(write, RecordWrite::Create(_)), "{name}");
        }
        let head = AclHead::decode(&plan.head, index).expect("an agent has written it");
        EnsembleAcls { head, index, znodes, intent }
    }
}

impl AclIntent {
    /// Makes a random change, and returns the request for it. Records are imported, because that
    /// lets the operator choose their ids.
    pub(super) fn change(&mut self, rng: &mut Rng, now_ms: u64) -> AclOperation {
        let kind = *rng.pick(&[AclKind::Policy, AclKind::Role, AclKind::Token, AclKind::Token]);
        let number = rng.below(RECORD_COUNT);
        let route = kind.route();
        if rng.one_in(5) {
            match kind {
                AclKind::Policy => drop(self.policies.remove(&number)),
                AclKind::Role => drop(self.roles.remove(&number)),
                AclKind::Token => drop(self.tokens.remove(&number)),
            }
            return ("DELETE", format!("{route}/{}", record_id(number)), String::new());
        }
        let mut pick = |numbers: Vec<u64>| numbers.get(rng.below(RECORD_COUNT) as usize).copied();
        let (policy, role) = (
            pick(self.policies.keys().copied().collect()),
            pick(self.roles.keys().copied().collect()),
        );
        let links = |number: Option<u64>| {
            number.map_or_default(|number| format!(r#"{{"ID":"{}"}}"#, record_id(number)))
        };
        let named = format!(r#""ID":"{}","Name":"n{number}""#, record_id(number));
        let fields = match kind {
            AclKind::Policy => {
                let rules = SERVICES.map(|name| rng.one_in(2).then(|| (name, !rng.one_in(4))));
                let rules: BTreeMap<_, _> = rules.into_iter().flatten().collect();
                let rule = |(name, allows): (_, &bool)| {
                    format!("{name}={}", if *allows { "read" } else { "deny" })
                };
                let text = rules.iter().map(rule).collect::<Vec<_>>().join(" ");
                self.policies.insert(number, rules);
                format!(r#"{named},"Rules":"{text}""#)
            }
            AclKind::Role => {
                self.roles.insert(number, policy.into_iter().collect());
                format!(r#"{named},"Policies":[{}]"#, links(policy))
            }
            AclKind::Token => {
                let ttl = if rng.one_in(2) { rng.between(1, 20) } else { 0 };
                let expires_ms = if ttl > 0 { now_ms + ttl * 1000 } else { u64::MAX };
                self.tokens.insert(number, TokenIntent { policy, role, expires_ms });
                format!(
                    r#""AccessorID":"{}","SecretID":"{}","Policies":[{}],"Roles":[{}],"ExpirationTTL":"{ttl}s""#,
                    record_id(number),
                    token_secret(number),
                    links(policy),
                    links(role)
                )
            }
        };
        ("PUT", format!("{route}?imported-from=consul"), format!("{{{fields}}}"))
    }

    /// Whether a token exists, and has expired.
    pub(super) fn has_expired(&self, token: u64, now_ms: u64) -> bool {
        self.tokens.get(&token).is_some_and(|token| token.expires_ms <= now_ms)
    }

    /// The services that a token may read. `None` if it does not exist.
    pub(super) fn readable_services(&self, token: u64) -> Option<BTreeSet<&'static str>> {
        let token = self.tokens.get(&token)?;
        let of_role = token.role.and_then(|role| self.roles.get(&role)).into_iter().flatten();
        let policies = token.policy.iter().chain(of_role).filter_map(|it| self.policies.get(it));
        let rules: Vec<(&&str, &bool)> = policies.flatten().collect();
        let is_readable =
            |name: &&str| rules.contains(&(name, &true)) && !rules.contains(&(name, &false));
        Some(SERVICES.into_iter().filter(is_readable).collect())
    }
}

/// Parses the rules that [`AclIntent::change`] writes. The parser for HCL needs the agent's host.
pub(super) fn parse_rules(text: &str) -> Result<Policy, String> {
    let mut policy = Policy::default();
    policy.add_rule("node_prefix", Some(""), "read")?;
    for (name, access) in text.split(' ').filter_map(|rule| rule.split_once('=')) {
        policy.add_rule("service", Some(name), access)?;
    }
    Ok(policy)
}

fn record_id(number: u64) -> String {
    format!("11111111-0000-0000-0000-{number:012}")
}

pub(super) fn token_secret(number: u64) -> String {
    format!("22222222-0000-0000-0000-{number:012}")
}

/// Of each kind. They are few, so that writes often touch the records that an agent is reading.
pub(super) const RECORD_COUNT: u64 = 3;
pub(super) const SERVICES: [&str; 3] = ["billing", "orders", "payroll"];
