//! Detects an ensemble that ignores the ACLs which protect the agents' tokens.

use super::{CONNECT_MAX, DEFAULT_ROOT, split_connect_string};
use crate::config::options::AgentOptions;
use quorate_client::{Client, Error, perms};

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

/// Tries a write that is forbidden, and that also has an impossible version. A server checks the ACL
/// first, so it gets to the version only if it skips that check.
async fn are_acls_skipped(client: &Client) -> Result<bool, Error> {
    let (acl, _) = client.acl(READ_ONLY_ZNODE).await?;
    if acl.iter().any(|entry| entry.perms & perms::ADMIN != 0) {
        return Ok(false); // the operator may have given this agent the permission
    }
    Ok(client.set_acl(READ_ONLY_ZNODE, acl, Some(-2)).await == Err(Error::BadVersion))
}

const READ_ONLY_ZNODE: &str = "/zookeeper/config";
const SKIPS_ACLS: &str = "the ensemble does not check ACLs for this agent: unless the agent is its \
    superuser, it has skipACL, and any of its clients can read and change the keys and tokens";
