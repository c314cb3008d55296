//! Reads the tokens that Consul has saved on this host after `consul acl set-agent-token`. Without
//! them, DNS queries and requests without a token would lose their permissions when the host moves.

use crate::consul_registrations::read_json;
use consul::acl::AgentTokenKind;
use serde::Deserialize;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::SystemTime;

/// The other tokens in the file are for Consul's traffic to its servers.
#[derive(Default, Deserialize)]
#[serde(default)]
struct ConsulTokenFile {
    default: String,
    dns: String,
    #[serde(alias = "agent_master")]
    agent_recovery: String,
}

/// The tokens that Consul has saved after `since`, when this agent last saved its own records. An
/// operator may have replaced older ones here.
pub(crate) fn read_agent_tokens(
    data_dir: &Path,
    since: Option<SystemTime>,
) -> io::Result<Vec<(AgentTokenKind, String)>> {
    let path = data_dir.join(TOKEN_FILE);
    let written = match fs::metadata(&path) {
        Ok(metadata) => metadata.modified()?,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(error),
    };
    if Some(written) <= since {
        return Ok(Vec::new());
    }
    let file: ConsulTokenFile = read_json(&path)?;
    let mut tokens = vec![
        (AgentTokenKind::Default, file.default),
        (AgentTokenKind::Dns, file.dns),
        (AgentTokenKind::Recovery, file.agent_recovery),
    ];
    tokens.retain(|(_, secret)| !secret.is_empty());
    Ok(tokens)
}

pub(crate) const TOKEN_FILE: &str = "acl-tokens.json";
