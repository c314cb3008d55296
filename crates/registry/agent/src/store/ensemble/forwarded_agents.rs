//! What a server does for the agents that forward to it: it keeps their presence znodes, and ends
//! the sessions whose checks have failed on them. [`agent_core::ForwardedPresence`] has the rules.

use super::{EnsembleClient, EnsembleError, RETRY_DELAY};
use agent_core::{ForwardedPresence, heartbeat_interval};
use consul::SessionSelector;
use consul::kv::SessionRecord;
use quorate_client::{Error, ZnodeMode, if_there};
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

impl EnsembleClient {
    fn lock_forwarded_agents(&self) -> MutexGuard<'_, ForwardedPresence> {
        self.0.forwarded_agents.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes sure that an agent has a presence znode. `grace` is the agent's own setting, if it has
    /// one. Returns the interval for its heartbeats.
    pub(crate) async fn record_heartbeat(
        &self,
        agent: &str,
        grace: Option<Duration>,
    ) -> Result<Duration, EnsembleError> {
        let client = self.connected_client().await?;
        let grace = grace.unwrap_or(self.0.session_grace);
        self.lock_forwarded_agents().record_heartbeat(self.0.host.now(), agent, grace);
        let path = self.0.layout.presence_path(agent, client.identity().session_id);
        // The sync fails on a server that is cut off from the leader, so the agent moves on.
        let (synced, found) = (client.sync("/"), client.exists(&path));
        synced.await?;
        if found.await?.is_none() {
            self.create_presence_znode(&client).await?;
            match client.create(&path, "").mode(ZnodeMode::Ephemeral).await {
                Ok(_) | Err(Error::NodeExists) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(heartbeat_interval(grace.min(self.0.session_grace)))
    }

    /// Deletes the presence znodes of silent agents, for as long as the server runs.
    pub(super) async fn expire_forwarded_agents(self) {
        let mut expired: Vec<String> = Vec::new();
        loop {
            tokio::time::sleep(RETRY_DELAY / 4).await;
            let client = self.client().ok().filter(|client| client.status().is_connected());
            let mut deletions = Vec::new();
            {
                // The deletions are sent under the lock. A later heartbeat then finds the znode
                // missing, and creates it again.
                let mut agents = self.lock_forwarded_agents();
                expired.extend(agents.take_expired(self.0.host.now(), client.is_some()));
                expired.retain(|agent| !agents.contains(agent));
                let Some(client) = client else { continue };
                for agent in expired.drain(..) {
                    let path = self.0.layout.presence_path(&agent, client.identity().session_id);
                    deletions.push((agent, client.delete(&path, None)));
                }
            }
            for (agent, deletion) in deletions {
                if if_there(deletion.await).is_err() {
                    expired.push(agent);
                }
            }
        }
    }

    /// The sessions of an agent, by id.
    pub(crate) async fn sessions_of(
        &self,
        agent: &str,
    ) -> Result<Vec<(String, SessionRecord)>, EnsembleError> {
        let (_, all) = self.list_sessions(&SessionSelector::All, None, false).await?;
        let own = all.into_iter().filter(|(_, session, _)| session.agent == agent);
        Ok(own.map(|(id, session, _)| (id, session)).collect())
    }

    /// Ends a session if it belongs to this agent.
    pub(crate) async fn end_session_of(&self, agent: &str, id: &str) -> Result<(), EnsembleError> {
        let client = self.connected_client().await?;
        match self.read_session(&client, id).await? {
            Some((session, _)) if session.agent == agent => {
                self.end_session(&client, id, None).await
            }
            Some(_) | None => Ok(()),
        }
    }
}
