//! Protects a subtree that several processes share.
//!
//! ```text
//! ROOT/acl            exists while the subtree is protected, and holds the ACL for new znodes
//! ROOT/login-SESSION  ephemeral, with the ACL of a session's own identities
//! ROOT/awaited        the names of processes that the next ACL might lock out, one per line
//! ROOT/protector      the election of the process that changes ACLs
//! ```
//!
//! ZooKeeper's ACLs are not inherited. So every process gives its new znodes the ACL in `ROOT/acl`,
//! and one process rewrites the existing ones.
//!
//! Invariant: unless the operator names an ACL, a subtree gets an ACL only if every connected
//! process has shown that this ACL admits it, and so has every process that failed to within the
//! last day. An open subtree whose protection is required waits only for connected processes.

mod awaited_processes;
mod enforcer;
mod open_secrets;
mod setting;
mod skip_acl;
#[cfg(test)]
mod tests;

pub use setting::parse_entry;
pub use skip_acl::are_acls_skipped;

use quorate_client::{
    Acl, AuthId, Client, Error, ErrorCode, Properties, ZnodeMode, if_there, perms,
};
use setting::AclSetting;
use std::convert::Infallible;
use std::time::Duration;

/// A subtree, as one process sees it.
#[derive(Clone, Debug)]
pub struct ProtectedSubtree {
    /// The root, which must exist.
    pub root: String,
    /// The znode below which every connected process has an ephemeral znode.
    pub members: String,
    /// Derives a name that survives restarts from the name and the data of such a znode.
    pub process_name: fn(&str, &[u8]) -> String,
    /// The children of the root that belong to the subtree. Empty if all do. The root itself is
    /// protected only if it has no others.
    pub children: &'static [&'static str],
    /// Whether this process may begin the protection. A tool must not, because it may have another
    /// login than the servers.
    pub may_protect: bool,
    /// Whether open znodes would bypass this process's access control. They then do not stay open
    /// for the sake of processes that are down.
    pub is_required: bool,
    /// The ACL that the operator wants. Empty for the one that admits this process's logins.
    pub acl: Vec<Acl>,
    /// The name of the setting for `acl`, for advice in the log.
    pub acl_setting: &'static str,
}

impl ProtectedSubtree {
    /// Prepares a new session. Call it before the session creates any znode in the subtree.
    ///
    /// # Errors
    /// If a request fails, such as with [`Error::NoAuth`] for a process that is not admitted.
    pub async fn prepare_session(&self, client: &Client) -> Result<(), Error> {
        self.adopt_stored_acl(client).await?;
        let own = vec![Acl { perms: perms::ALL, id: AuthId::new("auth", "") }];
        let path = self.login_path(client.identity().session_id);
        match client.create(&path, "").acl(own).mode(ZnodeMode::Ephemeral).await {
            // A session without a login cannot use the scheme `auth`.
            Ok(_) | Err(Error::NodeExists | Error::Refused(ErrorCode::InvalidAcl)) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The ACL for new znodes that hold secrets, at or below `path`. `None` while every client of
    /// the ensemble may use that ACL, change the root, or access a znode between the two.
    ///
    /// # Errors
    /// If a request fails.
    pub async fn private_acl(
        &self,
        client: &Client,
        path: &str,
    ) -> Result<Option<Vec<Acl>>, Error> {
        if self.is_exposed(client, path).await? {
            return Ok(None);
        }
        let Some(setting) = self.read_acl_setting(client).await? else { return Ok(None) };
        if gives_world_any_of(&setting.acl, perms::ALL) {
            return Ok(None);
        }
        Ok(Some(setting.acl))
    }

    /// Whether every client may change the root, or access a znode from there to `path`.
    async fn is_exposed(&self, client: &Client, path: &str) -> Result<bool, Error> {
        // All requests are sent before the first response is awaited.
        let mut reads = Vec::new();
        for znode in self.paths_from_root_to(path) {
            reads.push((znode, client.acl(znode)));
        }
        for (znode, read) in reads {
            let Some((acl, _)) = if_there(read.await)? else { continue };
            // Every client may read the root, but nothing else.
            let is_root = znode.len() == self.root.len();
            let forbidden = if is_root { perms::ALL & !perms::READ } else { perms::ALL };
            if gives_world_any_of(&acl, forbidden) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The root, `path`, and the znodes between them, from the top down.
    fn paths_from_root_to<'a>(&self, path: &'a str) -> Vec<&'a str> {
        let mut paths: Vec<&str> = path.match_indices('/').map(|(end, _)| &path[..end]).collect();
        paths.push(path);
        paths.retain(|ancestor| ancestor.len() >= self.root.len());
        paths
    }

    /// Follows changes of the subtree's ACL, and takes part in making them, until the session ends.
    pub async fn maintain_acl(&self, client: &Client) {
        self.maintain(client, None).await;
    }

    /// The same for a subtree that has secrets at `path`, two levels below the root. Whatever is
    /// there while the znodes are open is moved below `ROOT/acl`, before [`private_acl`] trusts it.
    ///
    /// [`private_acl`]: ProtectedSubtree::private_acl
    pub async fn maintain_acl_with_secrets(&self, client: &Client, path: &str) {
        self.maintain(client, Some(path)).await;
    }

    async fn maintain(&self, client: &Client, secrets: Option<&str>) {
        while !client.status().state.is_final() {
            let Err(error) = tokio::select! {
                ended = self.follow_acl_changes(client) => ended,
                ended = enforcer::campaign_and_enforce(self, client, secrets) => ended,
            };
            tracing::debug!(%error, root = self.root, "cannot maintain the ACLs of the znodes");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn follow_acl_changes(&self, client: &Client) -> Result<Infallible, Error> {
        loop {
            let (_, mut change) = client.exists_watched(&self.setting_path()).await?;
            self.adopt_stored_acl(client).await?;
            change.next().await;
        }
    }

    async fn adopt_stored_acl(&self, client: &Client) -> Result<(), Error> {
        let acl =
            self.read_acl_setting(client).await?.map_or_else(Acl::open, |setting| setting.acl);
        client.set_default_acl(acl);
        Ok(())
    }

    async fn read_acl_setting(&self, client: &Client) -> Result<Option<AclSetting>, Error> {
        let (synced, found) = (client.sync(&self.root), client.get(&self.setting_path()));
        synced.await?;
        Ok(if_there(found.await)?.and_then(|(data, _)| AclSetting::decode(&data)))
    }

    fn setting_path(&self) -> String {
        format!("{}/acl", self.root)
    }

    fn login_path(&self, session: i64) -> String {
        format!("{}/login-{session:x}", self.root)
    }

    fn includes_child(&self, child: &str) -> bool {
        self.children.is_empty()
            || self.children.contains(&child)
            || ["acl", "awaited", "protector"].contains(&child)
            || child.starts_with("login-")
    }
}

/// Whether a process with these client properties, and with identities of these schemes, can give
/// its znodes `acl`. An empty ACL stands for its logins.
#[must_use]
pub fn can_protect<'a>(
    acl: &[Acl],
    properties: Option<&Properties>,
    mut schemes: impl Iterator<Item = &'a str>,
) -> bool {
    let has_login = properties.is_some_and(Properties::has_login)
        || schemes.any(|scheme| !SCHEMES_WITHOUT_LOGIN.contains(&scheme));
    let tls = properties.and_then(|properties| properties.tls.as_ref());
    let has_certificate = tls.is_some_and(|tls| tls.key_store.is_some());
    let may_admit = |entry: &Acl| match entry.id.scheme.as_str() {
        "ip" | "world" => true,
        "auth" | "x509" => has_certificate,
        _ => false,
    };
    has_login || acl.iter().any(|entry| entry.perms == perms::ALL && may_admit(entry))
}

/// Whether the ACL gives every client at least one of these permissions.
fn gives_world_any_of(acl: &[Acl], perms: i32) -> bool {
    acl.iter().any(|entry| entry.id.scheme == "world" && entry.perms & perms != 0)
}

/// The schemes of identities that an ACL does not get from a process's logins.
const SCHEMES_WITHOUT_LOGIN: [&str; 4] = ["ensemble", "ip", "reads", "x509"];
const RETRY_DELAY: Duration = Duration::from_secs(1);
