//! The elected process that decides on the subtree's ACL, and rewrites the existing znodes.

use crate::awaited_processes::{self, AwaitedProcesses};
use crate::open_secrets::OpenSecrets;
use crate::setting::AclSetting;
use crate::{ProtectedSubtree, RETRY_DELAY};
use quorate_client::subtree::{all_children, page_if_too_large};
use quorate_client::{Acl, Client, Error, ErrorCode, ZnodeMode, if_there, perms};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::future::pending;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

/// What a connected process has shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LoginStatus {
    /// It has not shown a login.
    Unknown,
    Other,
    Admitted,
}

#[derive(Clone, Debug)]
struct ConnectedProcess {
    name: String,
    login: LoginStatus,
    is_self: bool,
}

struct AclEnforcer<'a> {
    subtree: &'a ProtectedSubtree,
    client: &'a Client,
    secrets: Option<&'a str>,
    wanted: Vec<Acl>,
    /// The connected processes, by the names of their znodes.
    members: BTreeMap<String, ConnectedProcess>,
    elected: Instant,
    has_warned: bool,
    rewritten: Option<Instant>,
}

pub(crate) async fn campaign_and_enforce(
    subtree: &ProtectedSubtree,
    client: &Client,
    secrets: Option<&str>,
) -> Result<Infallible, Error> {
    let wanted = if subtree.may_protect { wanted_acl(subtree, client).await? } else { Vec::new() };
    if wanted.is_empty() {
        return pending().await;
    }
    let guard = client.leadership(&format!("{}/protector", subtree.root)).take().await?;
    let (process, elected) = (BTreeMap::new(), Instant::now());
    let mut it = AclEnforcer {
        subtree,
        client,
        secrets,
        wanted,
        members: process,
        elected,
        has_warned: false,
        rewritten: None,
    };
    tokio::select! {
        ended = it.enforce_acl() => ended,
        error = guard.lost() => Err(error),
    }
}

/// The ACL that this process would apply, as the server spells it. Empty if there is none.
async fn wanted_acl(subtree: &ProtectedSubtree, client: &Client) -> Result<Vec<Acl>, Error> {
    let (root, login) = (&subtree.root, subtree.login_path(client.identity().session_id));
    if subtree.acl.is_empty() {
        let Some((mut acl, _)) = if_there(client.acl(&login).await)? else { return Ok(Vec::new()) };
        // A certificate usually names one host, so it would lock out the next host.
        acl.retain(|entry| entry.id.scheme != "x509");
        if acl.is_empty() {
            tracing::warn!(
                root,
                "the znodes stay open: a certificate needs an ACL in {}",
                subtree.acl_setting
            );
        }
        return Ok(acl);
    }
    let path = format!("{login}-trial");
    let tried = async {
        client.create(&path, "").acl(subtree.acl.clone()).mode(ZnodeMode::Ephemeral).await?;
        client.get(&path).await?;
        client.set(&path, "", None).await?;
        client.set_acl(&path, subtree.acl.clone(), None).await?;
        client.acl(&path).await
    };
    let tried = tried.await;
    if_there(client.delete(&path, None).await)?;
    match tried {
        Ok((acl, _)) if acl.iter().any(|entry| entry.perms == perms::ALL) => Ok(acl),
        Ok(_) | Err(Error::NoAuth | Error::Refused(ErrorCode::InvalidAcl)) => {
            let why = "it is invalid, or does not give this process all permissions";
            tracing::error!(root, "the ACL in {} is not applied: {why}", subtree.acl_setting);
            Ok(Vec::new())
        }
        Err(error) => Err(error),
    }
}

impl AclEnforcer<'_> {
    async fn enforce_acl(&mut self) -> Result<Infallible, Error> {
        loop {
            let found = if_there(self.client.children_watched(&self.subtree.members).await)?;
            let Some((names, mut change)) = found else {
                sleep(RETRY_DELAY).await;
                continue;
            };
            self.check_login(names).await?;
            let old = self.subtree.read_acl_setting(self.client).await?;
            let is_due =
                old.as_ref().is_none_or(|old| old.replaced.is_none() && old.acl != self.wanted);
            if is_due && self.can_change_acl(old.is_none()).await? {
                let replaced = Some(old.map_or_else(Acl::open, |old| old.acl));
                self.write_setting(&AclSetting { acl: self.wanted.clone(), replaced }).await?;
                self.rewritten = None;
                continue;
            }
            if let Some(setting) = old {
                self.rewrite_until_stable(setting).await?;
            }
            sleep(RETRY_DELAY).await;
            drop(timeout(LOOK_AGAIN, change.next()).await);
        }
    }

    /// A process is admitted if this one can read its login, and finds a wanted identity there.
    async fn check_login(&mut self, names: Vec<String>) -> Result<(), Error> {
        let known = std::mem::take(&mut self.members);
        for name in names {
            let process = match known.get(&name) {
                Some(process) => Some(process.clone()),
                None => self.read_process(&name).await?,
            };
            self.members.extend(process.map(|process| (name, process)));
        }
        Ok(())
    }

    async fn read_process(&self, znode: &str) -> Result<Option<ConnectedProcess>, Error> {
        let path = format!("{}/{znode}", self.subtree.members);
        let Some((data, stat)) = if_there(self.client.get(&path).await)? else { return Ok(None) };
        let login = match self.client.acl(&self.subtree.login_path(stat.ephemeral_owner)).await {
            Ok((acl, _)) if acl.iter().any(|entry| self.wanted.contains(entry)) => {
                LoginStatus::Admitted
            }
            Ok(_) | Err(Error::NoAuth) => LoginStatus::Other,
            Err(Error::NoNode) => LoginStatus::Unknown,
            Err(error) => return Err(error),
        };
        let name = (self.subtree.process_name)(znode, &data).escape_debug().to_string();
        let is_self = stat.ephemeral_owner == self.client.identity().session_id;
        Ok(Some(ConnectedProcess { name, login, is_self }))
    }

    async fn can_change_acl(&mut self, is_open: bool) -> Result<bool, Error> {
        if !self.subtree.acl.is_empty() {
            return Ok(true);
        }
        let is_urgent = is_open && self.subtree.is_required;
        let mut others = self.update_awaited_processes().await?;
        if is_urgent {
            let connected = self.members.values().filter(|it| it.login != LoginStatus::Admitted);
            others = connected.map(|process| process.name.clone()).collect();
        }
        if !others.is_empty() {
            if !std::mem::replace(&mut self.has_warned, true) {
                let gone = if is_urgent { "have stopped" } else { "have been gone for a day" };
                tracing::warn!(
                    root = self.subtree.root,
                    others = ?others.iter().take(5).collect::<Vec<_>>(),
                    "the znodes keep their ACLs until these processes run this release with this \
                     login, or {gone}; to protect them now, set {}",
                    self.subtree.acl_setting
                );
            }
            return Ok(false);
        }
        if is_urgent {
            return Ok(true);
        }
        // After an upgrade with a full stop, nothing is known about the processes that start later.
        let root = self.client.exists(&self.subtree.root).await?;
        let is_in_use = is_open
            && root.is_some_and(|stat| awaited_processes::znode_age(&stat) > NEW_SUBTREE_AGE);
        Ok(self.members.len() > 1 || !is_in_use || self.elected.elapsed() > STARTUP_GRACE_PERIOD)
    }

    /// Updates the stored names, and returns the processes that have not shown the wanted login.
    async fn update_awaited_processes(&self) -> Result<BTreeSet<String>, Error> {
        let stored = AwaitedProcesses::read(self.client, &self.subtree.root).await?;
        let (admitted, connected): (Vec<_>, Vec<_>) =
            self.members.values().partition(|process| process.login == LoginStatus::Admitted);
        let mut others = stored.names.clone();
        for process in &admitted {
            others.remove(&process.name);
        }
        for process in &connected {
            if others.len() < AWAITED_MAX {
                others.insert(process.name.clone());
            }
        }
        // If one of the others is elected next, it must wait for this process.
        let own = admitted.iter().filter(|process| process.is_self && !others.is_empty());
        let names = others.iter().chain(own.map(|process| &process.name)).cloned().collect();
        stored.write(self.client, &names, !connected.is_empty()).await?;
        Ok(others)
    }

    /// Rewrites the znodes until no process can have created one with another ACL since.
    async fn rewrite_until_stable(&mut self, mut setting: AclSetting) -> Result<(), Error> {
        let has_unknown =
            self.members.values().any(|process| process.login == LoginStatus::Unknown);
        if has_unknown && setting.replaced.is_none() {
            setting.replaced = Some(Acl::open());
            self.write_setting(&setting).await?;
        }
        let Some(replaced) = setting.replaced.take() else { return Ok(()) };
        if has_unknown && self.rewritten.is_some_and(|at| at.elapsed() < REWRITE_AGAIN) {
            return Ok(());
        }
        let mut open_secrets = None;
        if let Some(path) = self.secrets {
            open_secrets = OpenSecrets::hold(self.subtree, self.client, path, &setting.acl).await?;
        }
        let count = rewrite_acls(self.subtree, self.client, &setting.acl, &replaced).await?;
        if let Some(secrets) = open_secrets {
            secrets.set_aside().await?;
        }
        // The first pass can precede the moment at which the other processes adopt the ACL.
        let is_first = self.rewritten.replace(Instant::now()).is_none();
        if count == 0 && !is_first && !has_unknown {
            self.write_setting(&setting).await?;
            let admits: Vec<String> = setting.acl.iter().map(format_without_hash).collect();
            tracing::info!(root = self.subtree.root, ?admits, "the znodes have their new ACL");
        }
        Ok(())
    }

    async fn write_setting(&self, setting: &AclSetting) -> Result<(), Error> {
        let (path, data) = (self.subtree.setting_path(), setting.encode());
        // The data has the hashes of passwords, which mere readers must not get.
        let mut acl = setting.acl.clone();
        acl.retain(|entry| entry.perms & perms::WRITE != 0);
        if if_there(self.client.set_acl(&path, acl.clone(), None).await)?.is_none() {
            return self.client.create(&path, data).acl(acl).await.map(drop);
        }
        self.client.set(&path, data, None).await.map(drop)
    }
}

/// Gives `acl` to the znodes that are open or have the ACL `old`, parents first. Other ACLs are the
/// operator's. Returns how many znodes were changed, or must be read again.
pub(crate) async fn rewrite_acls(
    subtree: &ProtectedSubtree,
    client: &Client,
    acl: &[Acl],
    old: &[Acl],
) -> Result<usize, Error> {
    let mut waiting = first_znodes_to_rewrite(subtree, client).await?;
    let mut count = 0;
    while !waiting.is_empty() {
        let paths = waiting.split_off(waiting.len().saturating_sub(PIPELINE_MAX));
        let reads: Vec<_> = paths.iter().map(|path| client.acl(path)).collect();
        let mut writes = Vec::new();
        let mut parents = Vec::new();
        for (path, read) in paths.iter().zip(reads) {
            let Some((found, stat)) = none_if_denied_or_missing(read.await)? else { continue };
            let is_ours = found == old || found == Acl::open();
            if is_ours && found != acl {
                writes.push(client.set_acl(path, acl.to_vec(), Some(stat.aversion)));
            }
            // The children of the root were chosen at the start.
            if stat.num_children > 0 && *path != subtree.root {
                parents.push(path.as_str());
            }
        }
        for write in writes {
            let result = write.await;
            // An ACL that was set since the read may be the operator's. The next pass decides.
            if result == Err(Error::BadVersion) || none_if_denied_or_missing(result)?.is_some() {
                count += 1;
            }
        }
        waiting.extend(child_paths(client, &parents).await?);
    }
    Ok(count)
}

/// The subtree's children of the root, and last the root itself unless it is shared.
async fn first_znodes_to_rewrite(
    subtree: &ProtectedSubtree,
    client: &Client,
) -> Result<Vec<String>, Error> {
    let root = &subtree.root;
    let mut waiting = Vec::new();
    let mut is_root_shared = false;
    for name in all_children(client, root).await? {
        let has_own_acl = name == "acl" || name.starts_with("login-");
        if !subtree.includes_child(&name) {
            is_root_shared = true;
        } else if !has_own_acl {
            waiting.push(format!("{root}/{name}"));
        }
    }
    if is_root_shared {
        tracing::warn!(root, "this znode keeps its ACL, because other programs have znodes in it");
    } else {
        waiting.push(root.clone());
    }
    Ok(waiting)
}

/// The children of all `parents` that still exist and may be read.
async fn child_paths(client: &Client, parents: &[&str]) -> Result<Vec<String>, Error> {
    let lists: Vec<_> = parents.iter().map(|parent| client.children(parent)).collect();
    let mut paths = Vec::new();
    for (parent, list) in parents.iter().zip(lists) {
        let list = page_if_too_large(client, parent, list.await).await;
        for name in none_if_denied_or_missing(list)?.unwrap_or_default() {
            paths.push(format!("{parent}/{name}"));
        }
    }
    Ok(paths)
}

fn format_without_hash(entry: &Acl) -> String {
    let scheme = &entry.id.scheme;
    let id = &entry.id.id;
    if scheme == "digest"
        && let Some((user, _hash)) = id.split_once(':')
    {
        return format!("{scheme}:{user}");
    }
    format!("{scheme}:{id}")
}

fn none_if_denied_or_missing<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    if matches!(result, Err(Error::NoAuth)) { Ok(None) } else { if_there(result) }
}

const LOOK_AGAIN: Duration = Duration::from_secs(5);
/// A subtree of this age may have been created by processes that are down now.
const NEW_SUBTREE_AGE: Duration = Duration::from_secs(60);
/// How long a process that is alone in such a subtree waits for others to start.
const STARTUP_GRACE_PERIOD: Duration = Duration::from_secs(600);
/// Keeps the list far below the size limit of a znode.
const AWAITED_MAX: usize = 1000;
/// The interval between passes while a process creates open znodes.
const REWRITE_AGAIN: Duration = Duration::from_secs(60);
const PIPELINE_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use quorate_client::{Acl, AuthId, perms};

    #[test]
    fn the_log_shows_no_password_hash() {
        let entry = Acl { perms: perms::ALL, id: AuthId::new("digest", "bob:c2VjcmV0") };
        assert_eq!(super::format_without_hash(&entry), "digest:bob");
    }
}
