//! Detects an ensemble that ignores ACLs, in which no subtree can be protected.

use quorate_client::{Client, Error, perms};

/// Whether the ensemble has `skipACL`, or this client is its superuser. It changes nothing.
///
/// It tries a write that is forbidden, and that also has an impossible version. A server checks the
/// ACL first, so it gets to the version only if it skips that check.
///
/// # Errors
/// If a request fails.
pub async fn are_acls_skipped(client: &Client) -> Result<bool, Error> {
    let (acl, _) = client.acl(READ_ONLY_ZNODE).await?;
    if acl.iter().any(|entry| entry.perms & perms::ADMIN != 0) {
        return Ok(false); // the operator may have given this client the permission
    }
    Ok(client.set_acl(READ_ONLY_ZNODE, acl, Some(-2)).await == Err(Error::BadVersion))
}

const READ_ONLY_ZNODE: &str = "/zookeeper/config";
