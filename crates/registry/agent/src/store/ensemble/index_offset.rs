//! Follows the [`IndexOffset`] of the store, which a restore may raise.

use super::{EnsembleClient, EnsembleError, RETRY_DELAY};
use consul::kv::IndexOffset;
use quorate_client::{Client, if_there};
use std::convert::Infallible;
use tokio::sync::watch;

impl EnsembleClient {
    pub(crate) fn index_offsets(&self) -> watch::Receiver<IndexOffset> {
        self.0.index_offset.subscribe()
    }

    pub(super) async fn follow_index_offset(self, client: Client) {
        while !client.status().state.is_final() {
            let Err(error) = self.watch_index_offset(&client).await;
            tracing::debug!(%error, "cannot read the offset of the indexes");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn watch_index_offset(&self, client: &Client) -> Result<Infallible, EnsembleError> {
        loop {
            let (_, mut change) = client.exists_watched(&self.0.layout.index_offset_path()).await?;
            self.read_index_offset(client).await?;
            change.next().await;
        }
    }

    pub(super) async fn read_index_offset(&self, client: &Client) -> Result<(), EnsembleError> {
        let path = self.0.layout.index_offset_path();
        let Some((data, _)) = if_there(client.get(&path).await)? else { return Ok(()) };
        let offset = IndexOffset::decode(&data).ok_or(EnsembleError::Unreadable(path))?;
        // Two tasks may read it, and finish in either order.
        self.0.index_offset.send_if_modified(|known| {
            let is_higher = offset > *known;
            *known = offset.max(*known);
            is_higher
        });
        Ok(())
    }
}
