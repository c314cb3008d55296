//! Keeps the agent's copy of the stored ACLs current.
//!
//! Invariant: the agent accepts no record while other clients of the ensemble could have written
//! it.

use super::operations::{PIPELINE_MAX, to_unsigned};
use super::{EnsembleClient, EnsembleError, RETRY_DELAY};
use crate::store::acl_passes::{self, AclTurn};
use consul::acl::{AclFetch, AclFetchStep, AclHead, AclUpdate};
use quorate_client::{Acl, Client, Stat, if_there};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The newest head that a pass saw, if the znode exists.
pub(super) type SeenHead = Option<(AclHead, Stat)>;

impl EnsembleClient {
    /// Follows the ACLs in the ensemble for as long as the agent runs.
    pub(super) async fn follow_stored_acls(self) {
        while !self.has_left() {
            let Err(error) = self.watch_stored_acls().await;
            tracing::debug!(%error, "cannot follow the stored ACLs");
            sleep(RETRY_DELAY).await;
        }
    }

    async fn watch_stored_acls(&self) -> Result<Infallible, EnsembleError> {
        while !self.0.host.acl().is_enabled() {
            sleep(RETRY_DELAY).await;
        }
        drop(self.refresh_acls().await?);
        let client = self.connected_client().await?;
        loop {
            let (_, mut change) = client.exists_watched(&self.0.layout.acl_head_path()).await?;
            drop(self.refresh_acls().await?);
            let ttl = self.0.host.with_core(|core, _, _| core.acl_copy_ttl());
            drop(timeout(ttl / 3, change.next()).await);
        }
    }

    /// Waits a few seconds at most for the copy to become current.
    pub(crate) async fn try_refresh_acls(&self) {
        let ensemble = self.clone();
        let pass = async move { drop(ensemble.refresh_acls().await) };
        acl_passes::wait_briefly(&self.0.host, pass).await;
    }

    /// Brings the copy up to date.
    pub(super) async fn refresh_acls(&self) -> Result<AclTurn<'_, SeenHead>, EnsembleError> {
        let (mut turn, due) = self.0.acl_passes.take_turn(&self.0.host).await;
        if let Some(pass) = due {
            let result = self.fetch_acls(&mut turn.found).await;
            self.0.acl_passes.finish(&self.0.host, &mut turn, &pass, result);
        }
        turn.result()?;
        Ok(turn)
    }

    /// What brings the copy of a forwarding agent from its revision to the current one.
    pub(crate) async fn acl_update_for_agent(
        &self,
        revision: Option<u64>,
    ) -> Result<AclUpdate, EnsembleError> {
        drop(self.refresh_acls().await?);
        self.0.host.acl().update_for_agent(revision).ok_or(EnsembleError::OpenZnodes)
    }

    /// Waits until this agent's copy has another revision, at most for `within`.
    pub(crate) async fn wait_for_acl_change(&self, revision: Option<u64>, within: Duration) {
        let mut changes = self.0.acl_passes.index.subscribe();
        let own = self.0.host.acl().stored.as_ref().and_then(|copy| copy.revision());
        if own == revision {
            drop(timeout(within, changes.changed()).await);
        }
    }

    async fn fetch_acls(&self, head: &mut SeenHead) -> Result<AclUpdate, EnsembleError> {
        let (client, path) = (self.connected_client().await?, self.0.layout.acl_head_path());
        let fetch = self.0.host.acl().stored.as_ref().map(consul::acl::StoredAcls::begin_fetch);
        let (mut fetch, mut is_trusted) = (fetch.ok_or(EnsembleError::OpenZnodes)?, false);
        client.sync(&path).await?;
        loop {
            *head = self.read_acl_head(&client).await?;
            let step = fetch.next_step(head.as_ref().map_or(&AclHead::default(), |(head, _)| head));
            let names: Vec<String> = match step {
                AclFetchStep::Done(update) => return Ok(update),
                AclFetchStep::Read(names) => names.into_iter().collect(),
                AclFetchStep::ReadAll => {
                    if_there(client.children(&path).await)?.unwrap_or_default()
                }
            };
            if head.is_some() && !std::mem::replace(&mut is_trusted, true) {
                self.private_acl(&client).await?;
            }
            for names in names.chunks(PIPELINE_MAX) {
                read_records(&client, &path, names, &mut fetch).await?;
                if names.len() == PIPELINE_MAX {
                    let (head, _) = self.read_acl_head(&client).await?.unwrap_or_default();
                    fetch.observe_head(&head);
                }
            }
        }
    }

    async fn read_acl_head(
        &self,
        client: &Client,
    ) -> Result<Option<(AclHead, Stat)>, EnsembleError> {
        let path = self.0.layout.acl_head_path();
        let Some((data, stat)) = if_there(client.get(&path).await)? else { return Ok(None) };
        let head = AclHead::decode(&data, to_unsigned(stat.mzxid));
        Ok(Some((head.map_err(|_| EnsembleError::Unreadable(path))?, stat)))
    }

    /// The ZooKeeper ACL for the records. Fails if other clients could read or change them.
    pub(super) async fn private_acl(&self, client: &Client) -> Result<Vec<Acl>, EnsembleError> {
        if self.0.is_embedded {
            // Only the servers can connect to their members.
            return Ok(Acl::open());
        }
        let subtree = self.0.subtree.as_ref().ok_or(EnsembleError::OpenZnodes)?;
        let acl = subtree.private_acl(client, &self.0.layout.acl_head_path()).await?;
        acl.ok_or(EnsembleError::OpenZnodes)
    }
}

async fn read_records(
    client: &Client,
    parent: &str,
    names: &[String],
    fetch: &mut AclFetch,
) -> Result<(), EnsembleError> {
    let reads: Vec<_> = names.iter().map(|name| client.get(&format!("{parent}/{name}"))).collect();
    for (name, read) in names.iter().zip(reads) {
        let Some((data, stat)) = if_there(read.await)? else { continue };
        if !fetch.add_record(name, &data, (to_unsigned(stat.czxid), to_unsigned(stat.mzxid))) {
            tracing::error!(parent, name, "ignoring a znode that is no record of the ACLs");
        }
    }
    Ok(())
}
