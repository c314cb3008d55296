//! Key rotation: applies a keyring command on all agents of all datacenters.

use crate::api::datacenters::DatacenterRouter;
use crate::host::GossipHost;
use crate::host::peer_requests::{PeerRequest, PeerRequestEnvelope};
use consul::ApiResponse;
use consul::acl::{AccessLevel, ResourceKind};
use keyring::KeyringCommand;
use minicbor::{Decode, Encode};
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use swim::MemberLiveness;
use tokio::task::JoinSet;

/// The keys that the agents of a datacenter have, in Consul's format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode, Serialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct KeyringStatus {
    #[n(0)]
    #[serde(rename = "WAN")]
    is_wide: bool,
    #[n(1)]
    datacenter: String,
    #[n(2)]
    segment: String,
    /// Each key, with the number of agents that have it.
    #[n(3)]
    keys: BTreeMap<String, u32>,
    /// Each primary key, with the number of agents that encrypt with it.
    #[n(4)]
    primary_keys: BTreeMap<String, u32>,
    #[n(5)]
    num_nodes: u32,
    /// The agents on which the command failed, each with the reason.
    #[n(6)]
    #[serde(skip)]
    failures: Vec<String>,
    /// Why the datacenter has rejected the client's token.
    #[n(7)]
    #[serde(skip)]
    denial: Option<String>,
}

/// Applies a keyring command in all datacenters. A command that would leave agents without a common
/// key is rejected before it starts.
///
/// # Errors
/// The agents on which the command failed, or the reason why it was rejected. Every command is safe
/// to retry.
pub(crate) async fn run_keyring_command(
    datacenters: &DatacenterRouter,
    command: KeyringCommand,
    token: &str,
) -> Result<Vec<KeyringStatus>, ApiResponse> {
    if let KeyringCommand::Use(key) | KeyringCommand::Remove(key) = &command {
        let before = apply_in_all_datacenters(datacenters, &KeyringCommand::List, token).await?;
        let lacks = |census: &&KeyringStatus| census.keys.get(key) != Some(&census.num_nodes);
        if matches!(command, KeyringCommand::Use(_))
            && let Some(census) = before.iter().find(lacks)
        {
            let (has, of) = (census.keys.get(key).copied().unwrap_or(0), census.num_nodes);
            let datacenter = &census.datacenter;
            return Err(error_response(&format!(
                "{has} of {of} agents in {datacenter:?} have this key: install it first"
            )));
        }
        if matches!(command, KeyringCommand::Remove(_))
            && before.iter().any(|census| census.primary_keys.contains_key(key))
        {
            return Err(error_response(
                "agents still encrypt with this key: make another key the primary first",
            ));
        }
    }
    apply_in_all_datacenters(datacenters, &command, token).await
}

/// Begins with the other datacenters, because they may reject the token.
async fn apply_in_all_datacenters(
    datacenters: &DatacenterRouter,
    command: &KeyringCommand,
    token: &str,
) -> Result<Vec<KeyringStatus>, ApiResponse> {
    let mut all = Vec::new();
    for datacenter in datacenters.remote_names() {
        let request = PeerRequest::DatacenterKeyring(command.clone(), token.to_owned());
        let answer = datacenters.send_request(Some(&datacenter), request, SITE_MAX).await;
        let census = answer.and_then(|answer| minicbor::decode(&answer).ok());
        let census: KeyringStatus = census
            .ok_or_else(|| error_response(&format!("no agent in {datacenter:?} responds")))?;
        if let Some(denial) = &census.denial {
            return Err(ApiResponse::text(403, &format!("{denial} (datacenter {datacenter:?})")));
        }
        all.push(census);
    }
    all.insert(0, apply_in_local_datacenter(datacenters, command).await);
    let failures: Vec<&str> =
        all.iter().flat_map(|census| &census.failures).map(String::as_str).collect();
    match failures.len() {
        0 => Ok(all),
        count => {
            let shown = failures[..count.min(LISTED_FAILURES_MAX)].join("; ");
            Err(error_response(&format!(
                "the operation failed on {count} agents, retry it: {shown}"
            )))
        }
    }
}

fn error_response(why: &str) -> ApiResponse {
    ApiResponse::text(500, why)
}

/// Applies the keyring command of a client in another datacenter.
pub(crate) async fn apply_forwarded_command(
    datacenters: &DatacenterRouter,
    command: &KeyringCommand,
    token: &str,
) -> KeyringStatus {
    let access =
        if *command == KeyringCommand::List { AccessLevel::Read } else { AccessLevel::Write };
    let acl = datacenters.lan_host.acl();
    let rules = acl.rules_for_secret(Some(token));
    match rules.and_then(|rules| rules.check_access(ResourceKind::Keyring, access, "")) {
        Ok(()) => apply_in_local_datacenter(datacenters, command).await,
        Err(response) => {
            let denial = Some(String::from_utf8_lossy(&response.body).into_owned());
            KeyringStatus { denial, ..KeyringStatus::default() }
        }
    }
}

/// Applies a keyring command on all live agents of this datacenter.
async fn apply_in_local_datacenter(
    datacenters: &DatacenterRouter,
    command: &KeyringCommand,
) -> KeyringStatus {
    let site = &datacenters.lan_host;
    let mut waiting = site.with_members(|swim| {
        let living = swim.members().filter(|view| view.state == MemberLiveness::Alive);
        let agent = |view: swim::MemberView| (view.record.name.to_string(), view.record.address);
        living.map(agent).collect::<Vec<_>>()
    });
    let me = site.with_members(|swim| swim.me().address);
    let mut census =
        KeyringStatus { datacenter: datacenters.own.to_string(), ..KeyringStatus::default() };
    let mut asked = JoinSet::new();
    while !waiting.is_empty() || !asked.is_empty() {
        while asked.len() < AT_ONCE
            && let Some((name, address)) = waiting.pop()
        {
            let (host, command) = (site.clone(), command.clone());
            asked.spawn(async move {
                let to = (address != me).then_some(address);
                (name, apply_on_agent(&host, to, command).await)
            });
        }
        if let Some(Ok((name, result))) = asked.join_next().await {
            census.add_agent_result(&name, result);
        }
    }
    census
}

/// Applies a keyring command on the agent at `to`, or on this agent if `to` is `None`.
async fn apply_on_agent(
    host: &GossipHost,
    to: Option<SocketAddr>,
    command: KeyringCommand,
) -> Result<Vec<String>, String> {
    let Some(address) = to else { return host.apply_keyring_command(command).await };
    let message = PeerRequestEnvelope { datacenter: None, request: PeerRequest::Keyring(command) };
    let answer = host.send_peer_message(address, &message, AGENT_MAX).await;
    let answer = answer.and_then(|answer| minicbor::decode(&answer).ok());
    answer.unwrap_or_else(|| Err("the agent does not respond".to_owned()))
}

impl KeyringStatus {
    fn add_agent_result(&mut self, name: &str, result: Result<Vec<String>, String>) {
        self.num_nodes += 1;
        match result {
            Ok(keys) => {
                if let Some(first) = keys.first() {
                    *self.primary_keys.entry(first.clone()).or_default() += 1;
                }
                keys.into_iter().for_each(|key| *self.keys.entry(key).or_default() += 1);
            }
            Err(why) => self.failures.push(format!("{name}: {why}")),
        }
    }
}

/// How many agents are contacted concurrently.
const AT_ONCE: usize = 64;
/// How many failed agents an error message lists.
const LISTED_FAILURES_MAX: usize = 5;
/// The timeout for one agent.
const AGENT_MAX: Duration = Duration::from_secs(5);
/// The timeout for all agents of another datacenter together.
const SITE_MAX: Duration = Duration::from_secs(30);
