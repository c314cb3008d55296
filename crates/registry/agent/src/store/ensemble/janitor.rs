//! The janitor cleans up after agents that have failed or left. One elected agent is the janitor
//! for all agents.
//!
//! It is harmless if several agents act as janitor at once, because each write is conditional on
//! the state that was read.

use super::operations::to_unsigned;
use super::{EnsembleClient, EnsembleError, RETRY_DELAY};
use consul::kv::ZnodeLayout;
use quorate_client::{Client, Error, if_there};
use std::collections::BTreeSet;
use std::time::Duration;

impl EnsembleClient {
    /// Campaigns for the janitor role and performs it, for as long as the agent runs. Also logs
    /// when the ensemble becomes unreachable or reachable again.
    pub(super) async fn campaign_for_janitor(self) {
        let (mut is_lost, mut has_warned) = (false, false);
        while !self.has_left() {
            let done = match self.connected_client().await {
                Ok(client) => {
                    if std::mem::take(&mut is_lost) {
                        tracing::info!(
                            ensemble = self.0.servers,
                            "keys and locks are available again"
                        );
                    }
                    self.run_janitor(&client).await
                }
                Err(EnsembleError::Client(Error::Closed)) => Ok(()),
                Err(error @ EnsembleError::Client(Error::NoAuth)) => Err(error),
                Err(error) => {
                    if !std::mem::replace(&mut is_lost, true) {
                        tracing::warn!(
                            ensemble = self.0.servers, %error, "keys and locks are unavailable"
                        );
                    }
                    Ok(())
                }
            };
            let is_denied = matches!(done, Err(EnsembleError::Client(Error::NoAuth)));
            if is_denied && !std::mem::replace(&mut has_warned, true) {
                tracing::error!(ensemble = self.0.servers, "{}", super::error::NOT_ADMITTED);
            }
            if let Err(error) = done {
                tracing::debug!(%error, "cleanup in the ensemble failed");
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn run_janitor(&self, client: &Client) -> Result<(), EnsembleError> {
        self.create_parents(client, &[]).await?;
        let guard = client.leadership(&self.0.layout.janitor_election_path()).take().await?;
        loop {
            // List the `held` znodes before the live sessions. In this order, a session that is
            // created between the two reads appears as alive, so its locks are not released by
            // mistake.
            let held = client.children(&self.0.layout.lock_records_root()).await?;
            let sessions = self.0.layout.sessions_root();
            let (alive, mut change) = client.children_watched(&sessions).await?;
            let alive: BTreeSet<String> = alive.into_iter().collect();
            for name in held.iter().filter(|name| !alive.contains(*name)) {
                if let Some(id) = ZnodeLayout::decode_name(name) {
                    self.release_session_locks(client, &id).await?;
                }
            }
            let next = self.delete_expired_lock_delays(client).await?;
            tokio::select! {
                _ = change.next() => {}
                () = tokio::time::sleep(next) => {}
                error = guard.lost() => return Err(error.into()),
            }
        }
    }

    /// Deletes expired lock delays, and returns the time until the next pass.
    async fn delete_expired_lock_delays(&self, client: &Client) -> Result<Duration, EnsembleError> {
        let directory = self.0.layout.lock_delays_root();
        let names = client.children(&directory).await?;
        if names.is_empty() {
            return Ok(IDLE_PASS_INTERVAL);
        }
        let now = client.set(&self.0.layout.clock_path(), "", None).await?.mtime;
        let mut next = IDLE_PASS_INTERVAL;
        for name in names {
            let path = format!("{directory}/{name}");
            let Some((data, stat)) = if_there(client.get(&path).await)? else { continue };
            let length = str::from_utf8(&data).ok().and_then(|text| text.parse().ok());
            let rest = to_unsigned(stat.mtime.saturating_add(length.unwrap_or(0)) - now);
            if rest > 0 {
                next = next.min(Duration::from_millis(rest));
                continue;
            }
            match client.delete(&path, Some(stat.version)).await {
                Ok(()) | Err(Error::NoNode | Error::BadVersion) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(next)
    }
}

/// The interval between passes when nothing changes.
const IDLE_PASS_INTERVAL: Duration = Duration::from_secs(60);
