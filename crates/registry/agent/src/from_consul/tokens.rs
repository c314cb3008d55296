//! Reads the tokens that Consul has saved on this host after `consul acl set-agent-token`. Without
//! them, DNS queries and requests without a token would lose their permissions when the host moves.

use crate::from_consul::registrations::read_if_newer;
use crate::host::start::StartError;
use consul::acl::AgentTokenKind;
use serde::Deserialize;
use std::io::ErrorKind;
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
) -> Result<Vec<(AgentTokenKind, String)>, StartError> {
    let path = data_dir.join(TOKEN_FILE);
    let file: ConsulTokenFile = match read_if_newer(&path, since) {
        Ok(Some((file, _))) => file,
        Ok(None) => return Ok(Vec::new()),
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) => return Err(StartError::Takeover(path, error)),
    };
    let mut tokens = vec![
        (AgentTokenKind::Default, file.default),
        (AgentTokenKind::Dns, file.dns),
        (AgentTokenKind::Recovery, file.agent_recovery),
    ];
    tokens.retain(|(_, secret)| !secret.is_empty());
    Ok(tokens)
}

const TOKEN_FILE: &str = "acl-tokens.json";
