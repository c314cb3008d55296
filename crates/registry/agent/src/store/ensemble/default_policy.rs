//! Keeps a copy of the datacenter's default ACL policy beside the keys that it protects.

use super::{EnsembleClient, RETRY_DELAY};
use quorate_client::{Client, Error, if_there};
use std::convert::Infallible;
use std::sync::atomic::Ordering;

impl EnsembleClient {
    /// Raises the agent's epoch of the policy, or the stored one, to the other. Returns the
    /// agent's.
    pub(super) async fn sync_policy_epoch(&self, client: &Client) -> Result<u32, Error> {
        let path = &self.0.policy_path;
        if self.0.host.acl().has_tokens_in_files() {
            // This keeps refusing a bootstrap while the agents with those files are down.
            client.create_all(&self.0.layout.acl_files_marker_path()).await?;
        }
        loop {
            let (synced, found) = (client.sync(path), client.get(path));
            synced.await?;
            let found = if_there(found.await)?;
            let stored = found.as_ref().map_or(0, |(data, _)| parse_policy_epoch(data));
            let epoch =
                self.0.host.with_core(|core, now, out| core.merge_stored_epoch(now, stored, out));
            self.0.has_shared_policy.store(true, Ordering::SeqCst);
            let written = match found {
                _ if epoch <= stored => return Ok(epoch),
                Some((_, stat)) => {
                    client.set(path, epoch.to_string(), Some(stat.version)).await.map(drop)
                }
                None => client.create_all(path).await,
            };
            match written {
                Ok(()) | Err(Error::BadVersion | Error::NoNode) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Whether this agent has compared its policy with the ensemble's since it started.
    pub(crate) fn has_synced_policy(&self) -> bool {
        self.0.has_shared_policy.load(Ordering::SeqCst)
    }

    /// The names and paths of the znodes beside this datacenter's policy: those of other
    /// datacenters, and the marker for tokens in files.
    pub(super) async fn other_policy_znodes(
        &self,
        client: &Client,
    ) -> Result<Vec<(String, String)>, Error> {
        let (parent, own) = self.0.policy_path.rsplit_once('/').unwrap_or_default();
        let names = if_there(client.children(parent).await)?.unwrap_or_default();
        let others = names.into_iter().filter(|name| name != own);
        Ok(others.map(|name| (name.clone(), format!("{parent}/{name}"))).collect())
    }

    /// Warns if this agent serves the keys of a datacenter that denies by default.
    async fn warn_of_shared_keys(&self, client: &Client) -> Result<(), Error> {
        for (name, path) in self.other_policy_znodes(client).await? {
            let (data, _) = client.get(&path).await?;
            if parse_policy_epoch(&data) % 2 == 1 && !self.0.host.acl().denies_by_default() {
                tracing::warn!(
                    datacenter = name,
                    "another datacenter denies requests by default, but this agent gives its keys \
                     and sessions to every client: give each datacenter its own path in quorate.ensemble"
                );
            }
        }
        Ok(())
    }

    /// Shares every change of either epoch, until the session ends.
    pub(super) async fn keep_policy_in_sync(self, client: Client) {
        while !client.status().state.is_final() {
            let Err(error) = self.watch_policy_epochs(&client).await;
            tracing::debug!(%error, "cannot share the default ACL policy through the ensemble");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn watch_policy_epochs(&self, client: &Client) -> Result<Infallible, Error> {
        self.warn_of_shared_keys(client).await?;
        loop {
            let (_, mut change) = client.exists_watched(&self.0.policy_path).await?;
            let shared = self.sync_policy_epoch(client).await?;
            let raised = async {
                while self.0.host.with_core(|core, _, _| core.policy_epoch()) == shared {
                    tokio::time::sleep(RETRY_DELAY / 4).await;
                }
            };
            tokio::select! {
                _ = change.next() => {}
                () = raised => {}
            }
        }
    }
}

fn parse_policy_epoch(data: &[u8]) -> u32 {
    String::from_utf8_lossy(data).parse().unwrap_or(0)
}
