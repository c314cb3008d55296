//! Tells the operator when access control is not what this agent's files suggest.

use crate::config::acl_files::is_unknown_secret;
use crate::config::options::AgentOptions;
use crate::host::GossipHost;
use agent_core::AclConsistencyReport;
use consul::acl::TokenStore;
use std::time::Duration;

/// The ways past the ACLs that an agent's options leave open.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AclBypasses {
    has_open_znodes: bool,
    has_bridge: bool,
}

impl AclBypasses {
    pub(crate) fn from_options(options: &AgentOptions) -> AclBypasses {
        AclBypasses {
            has_open_znodes: options.ensemble.is_some() && !options.protects_znodes(),
            has_bridge: !options.bridges.is_empty()
                || options.config.quorate.consul_bridge.url.is_some(),
        }
    }
}

/// Logs each change of the agent's situation, for as long as the agent runs.
pub(crate) async fn log_access_changes(host: GossipHost, bypasses: AclBypasses) {
    let (mut old, mut old_holes) = (AclConsistencyReport::default(), [false; 5]);
    loop {
        let (new, store) = (host.with_core(|core, _, _| core.access_report()), host.acl());
        log_report_change(&old, &new, &store);
        let is_unknown = |secret: &Option<String>| is_unknown_secret(&store, secret.as_deref());
        let holes = [
            bypasses.has_open_znodes,
            bypasses.has_bridge && store.bridge_secret.is_none(),
            bypasses.has_bridge && is_unknown(&store.bridge_secret),
            is_unknown(&store.default_secret),
            is_unknown(&store.dns_secret),
        ];
        let holes = holes.map(|is_open| is_open && store.is_enabled());
        for ((is_open, was_open), text) in holes.into_iter().zip(old_holes).zip(WARNINGS) {
            if is_open && !was_open {
                tracing::warn!("{text}");
            }
        }
        (old, old_holes) = (new, holes);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

fn log_report_change(old: &AclConsistencyReport, new: &AclConsistencyReport, store: &TokenStore) {
    if new.is_inherited && !old.is_inherited {
        tracing::warn!(
            agents = ?first_few_names(&new.sources),
            "the cluster denies requests by default, so this agent does too. It lacks the \
             tokens in other agents' files: give it the acl block and the quorate.acl_files of the others. \
             To end the default, see \"The cluster's default\" in docs/registry/acl.md"
        );
    } else if old.is_inherited && !store.denies_by_default() {
        tracing::warn!("no agent denies requests by default any more, so this agent allows them");
    }
    if new.differing.is_empty() != old.differing.is_empty() {
        match new.differing.len() {
            0 => tracing::info!("the ACL policies of all agents agree again"),
            count => tracing::warn!(
                count, agents = ?first_few_names(&new.differing),
                "the ACL policies differ between agents: give all the same tokens, policies and default"
            ),
        }
    }
}

/// Warns if a reload has weakened the configuration. `effective` is what the agent now applies.
pub(crate) fn warn_if_reload_weakens(old: &TokenStore, new: &TokenStore, effective: &TokenStore) {
    let change = match (
        old.is_enabled() && !new.is_enabled(),
        old.denies_by_default() && !new.denies_by_default(),
    ) {
        (true, _) => "turns ACLs off",
        (false, true) => "changes the default ACL policy to allow",
        (false, false) => return,
    };
    if effective.denies_by_default() {
        tracing::warn!(
            "the reload {change}, but this agent denies by default while any other does"
        );
    } else {
        tracing::warn!("the reload {change}: requests without a token are now allowed");
    }
}

fn first_few_names(names: &[String]) -> &[String] {
    &names[..names.len().min(5)]
}

const WARNINGS: [&str; 5] = [
    "ACLs are on, but any client of the ensemble can read and change the keys and sessions: log in \
     with quorate.ensemble_auth_file or quorate.ensemble_client_config",
    "ACLs are on, but the bridges copy all services in both directions: set quorate.bridge_token",
    "quorate.bridge_token is not a valid token, so the bridges pause and keep their copies",
    "the agent's default token is not valid, so requests without a token fail",
    "the agent's DNS token is not valid, so DNS queries fail",
];
const POLL_INTERVAL: Duration = Duration::from_secs(2);
