//! Detects an ensemble that ignores the ACLs which protect the agents' tokens.

use super::{CONNECT_MAX, DEFAULT_ROOT, split_connect_string};
use crate::config::options::AgentOptions;
use quorate_client::{Client, Error};
use znode_acls::are_acls_skipped;

/// Connects to the agent's external ensemble, and returns a warning if it ignores ACLs or cannot be
/// asked. It changes nothing.
pub async fn check_ensemble_acls(options: &AgentOptions) -> Option<String> {
    let name = options.ensemble.as_deref().filter(|_| options.protects_znodes())?;
    let (servers, _) = split_connect_string(name, DEFAULT_ROOT);
    let check = async {
        let client = options.login.builder(servers).connect().await?;
        let is_skipped = are_acls_skipped(&client).await;
        let _ = client.close().await; // otherwise the session expires
        is_skipped
    };
    match tokio::time::timeout(CONNECT_MAX, check).await.unwrap_or(Err(Error::Unreachable)) {
        Ok(false) => None,
        Ok(true) => Some(SKIPS_ACLS.to_owned()),
        Err(error) => {
            Some(format!("cannot check whether the ensemble {servers} has skipACL: {error}"))
        }
    }
}

pub(super) async fn log_if_acls_are_skipped(client: Client) {
    if are_acls_skipped(&client).await == Ok(true) {
        tracing::warn!("{SKIPS_ACLS}");
    }
}

const SKIPS_ACLS: &str = "the ensemble does not check ACLs for this agent: unless the agent is its \
    superuser, it has skipACL, and any of its clients can read and change the keys and tokens";
