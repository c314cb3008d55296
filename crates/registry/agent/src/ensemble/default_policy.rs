//! Keeps a copy of the datacenter's default ACL policy beside the keys that it protects.

use super::{Ensemble, PAUSE};
use quorate_client::{Client, Error, if_there};
use std::convert::Infallible;

impl Ensemble {
    /// Raises the agent's epoch of the policy, or the stored one, to the other. Returns the agent's.
    pub(super) async fn share_policy(&self, client: &Client) -> Result<u32, Error> {
        let path = &self.0.policy_path;
        loop {
            let (synced, found) = (client.sync(path), client.get(path));
            synced.await?;
            let found = if_there(found.await)?;
            let stored =
                found.as_ref().and_then(|(data, _)| str::from_utf8(data).ok()?.parse().ok());
            let stored = stored.unwrap_or(0);
            let epoch = self.0.host.act(|core, now, out| core.share_epoch(now, stored, out));
            let written = match found {
                _ if epoch <= stored => return Ok(epoch),
                Some((_, stat)) => {
                    client.set(path, epoch.to_string(), Some(stat.version)).await.map(drop)
                }
                None => client.create_all(path).await.map(drop),
            };
            match written {
                Ok(()) | Err(Error::BadVersion | Error::NoNode) => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Shares every change of either epoch, until the session ends.
    pub(super) async fn keep_sharing_policy(self, client: Client) {
        while !client.status().state.is_final() {
            let Err(error) = self.follow_policy(&client).await;
            tracing::debug!(%error, "cannot share the default ACL policy through the ensemble");
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn follow_policy(&self, client: &Client) -> Result<Infallible, Error> {
        loop {
            let (_, mut change) = client.exists_watched(&self.0.policy_path).await?;
            let shared = self.share_policy(client).await?;
            let raised = async {
                while self.0.host.act(|core, _, _| core.policy_epoch()) == shared {
                    tokio::time::sleep(PAUSE / 4).await;
                }
            };
            tokio::select! {
                _ = change.next() => {}
                () = raised => {}
            }
        }
    }
}
