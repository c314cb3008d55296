//! Where the keys and sessions are during a move from Consul, and their import at its end.
//!
//! The data of the sessions' parent znode holds the state.
//!
//! Invariant: the state only moves forward, and the ensemble grants no lock while it says
//! [`KeysHome::Consul`].

use super::{EnsembleClient, EnsembleError, RETRY_DELAY};
use crate::config::options::AgentOptions;
use crate::store::cluster_view::ClusterView;
use consul::kv::ZnodeLayout;
use consul::{ApiResponse, ConsulKey, ConsulSession, ImportBatch};
use quorate_client::{Client, Error, Stat, Transaction, if_there};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::PoisonError;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeysHome {
    /// No move has begun, so the keys are in the ensemble.
    Unclaimed,
    Consul,
    Imported,
}

/// What becomes of the nodes of imported sessions that run no agent yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AbsentNodes {
    /// In a move of all hosts at once, some start their agents after the import.
    MoveLater,
    /// Beside a bridge they are Consul's servers, which have created sessions for the moved hosts.
    NeverMove,
}

impl KeysHome {
    fn to_data(self) -> &'static str {
        match self {
            KeysHome::Unclaimed => "",
            KeysHome::Consul => "consul",
            KeysHome::Imported => "imported",
        }
    }

    fn from_data(data: &[u8]) -> KeysHome {
        let mut moves = [KeysHome::Consul, KeysHome::Imported].into_iter();
        moves.find(|home| home.to_data().as_bytes() == data).unwrap_or(KeysHome::Unclaimed)
    }
}

/// Whether the agent has a bridge that forwards keys, or replaces a Consul server in its directory.
pub(super) fn expects_consul_keys(options: &AgentOptions) -> bool {
    let has_consul_data = options.consul_data_dir().is_some_and(|it| it.join("raft").is_dir());
    options.forwards_keys_to_consul().unwrap_or(options.is_server() && has_consul_data)
}

impl EnsembleClient {
    /// The state that the agent has last read.
    pub(crate) fn keys_home(&self) -> KeysHome {
        *self.0.keys_home.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_keys_home(&self, home: KeysHome) {
        let mut known = self.0.keys_home.lock().unwrap_or_else(PoisonError::into_inner);
        if std::mem::replace(&mut *known, home) != home && home == KeysHome::Consul {
            tracing::warn!("keys and locks stay with Consul until `quorate agent import-consul`");
        }
    }

    pub(super) async fn learn_keys_home(&self, client: &Client) -> Result<(), EnsembleError> {
        if self.0.expects_consul_keys && self.claim_for_consul(client).await? == KeysHome::Unclaimed
        {
            tracing::warn!(
                "the agents have keys or sessions of their own, so they can neither use nor import \
                 Consul's: to move those, delete the agents' keys and restart this agent"
            );
        }
        let (home, _) = self.read_keys_home(client).await?;
        if home == KeysHome::Consul && !ClusterView::current(&self.0.host).bridges.is_empty() {
            match client.create(&self.0.layout.bridge_marker(), "").await {
                Ok(_) | Err(Error::NodeExists) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Whether the move has had a bridge. Gossip forgets a bridge that has left.
    pub(crate) async fn has_had_bridge(&self) -> Result<bool, EnsembleError> {
        let client = self.connected_client().await?;
        Ok(client.exists(&self.0.layout.bridge_marker()).await?.is_some())
    }

    pub(super) async fn follow_keys_home(self, client: Client) {
        while !client.status().state.is_final() {
            let Err(error) = self.watch_keys_home(&client).await;
            tracing::debug!(%error, "cannot read where the keys are");
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn watch_keys_home(&self, client: &Client) -> Result<Infallible, EnsembleError> {
        loop {
            let (_, mut change) = client.exists_watched(&self.0.layout.sessions_root()).await?;
            self.read_keys_home(client).await?;
            change.next().await;
        }
    }

    async fn read_keys_home(&self, client: &Client) -> Result<(KeysHome, Stat), EnsembleError> {
        let (synced, found) = (client.sync("/"), client.get(&self.0.layout.sessions_root()));
        synced.await?;
        let (data, stat) = if_there(found.await)?.unwrap_or_default();
        let home = KeysHome::from_data(&data);
        self.set_keys_home(home);
        Ok((home, stat))
    }

    /// Leaves the keys with Consul, unless the ensemble has keys or sessions of its own.
    async fn claim_for_consul(&self, client: &Client) -> Result<KeysHome, EnsembleError> {
        self.create_parents(client, &[]).await?;
        let (home, sessions) = self.read_keys_home(client).await?;
        let keys = client.exists(&self.0.layout.keys_root()).await?.unwrap_or_default();
        if home != KeysHome::Unclaimed || sessions.num_children > 0 || keys.num_children > 0 {
            return Ok(home);
        }
        self.write_keys_home(client, KeysHome::Consul, &sessions).await
    }

    /// Returns the state afterwards, which another agent may have written first.
    async fn write_keys_home(
        &self,
        client: &Client,
        home: KeysHome,
        old: &Stat,
    ) -> Result<KeysHome, EnsembleError> {
        match client.set(&self.0.layout.sessions_root(), home.to_data(), Some(old.version)).await {
            Ok(_) | Err(Error::BadVersion) => Ok(self.read_keys_home(client).await?.0),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether a client has ever had a session in the ensemble.
    pub(crate) async fn has_had_sessions(&self) -> Result<bool, EnsembleError> {
        let client = self.connected_client().await?;
        let sessions = client.exists(&self.0.layout.sessions_root()).await?;
        Ok(sessions.is_some_and(|stat| stat.cversion > 0))
    }

    /// Fails unless the ensemble is waiting for an import, or has no keys yet.
    pub(crate) async fn require_open_import(&self) -> Result<(), EnsembleError> {
        let client = self.connected_client().await?;
        let text = match self.claim_for_consul(&client).await? {
            KeysHome::Consul => return Ok(()),
            KeysHome::Unclaimed => {
                "the agents already have keys or sessions of their own: delete them, or add \
                 Consul's keys with `consul kv import`"
            }
            KeysHome::Imported => "Consul's keys have already been imported",
        };
        Err(EnsembleError::Denied(ApiResponse::text(409, text)))
    }

    /// Writes one batch of an import. Writing it again does no harm.
    pub(crate) async fn import_batch(
        &self,
        batch: &ImportBatch,
        datacenter: &str,
        absent_nodes: AbsentNodes,
    ) -> Result<(), EnsembleError> {
        let client = self.connected_client().await?;
        if !batch.sessions.is_empty() {
            self.import_sessions(&client, &batch.sessions, datacenter, absent_nodes).await?;
        }
        self.import_keys(&batch.keys).await?;
        if batch.is_last {
            let (_, stat) = self.read_keys_home(&client).await?;
            self.write_keys_home(&client, KeysHome::Imported, &stat).await?;
        }
        Ok(())
    }

    async fn import_sessions(
        &self,
        client: &Client,
        sessions: &[ConsulSession],
        datacenter: &str,
        absent_nodes: AbsentNodes,
    ) -> Result<(), EnsembleError> {
        let present = if_there(client.children(&self.0.layout.presence_root()).await)?;
        let present: BTreeSet<String> =
            present.iter().flatten().filter_map(|it| ZnodeLayout::agent_of_presence(it)).collect();
        for session in sessions {
            let mut record = session.to_record(datacenter).map_err(EnsembleError::Denied)?;
            // Without its agent, the session would end at once, and free locks on which its client
            // still relies. Only a server can stand in for that agent.
            if !present.contains(&record.agent) {
                record.has_no_agent = absent_nodes == AbsentNodes::NeverMove;
                if self.is_external() || record.has_no_agent {
                    record.node_checks.clear();
                } else {
                    self.record_heartbeat(&record.agent, Some(LATE_AGENT_GRACE)).await?;
                }
            }
            let multi = self.add_session_znodes(Transaction::new(), &session.id, &record);
            match client.multi(multi).await {
                Ok(_) => {}
                Err(Error::Transaction { error, .. }) if *error == Error::NodeExists => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    async fn import_keys(&self, keys: &[ConsulKey]) -> Result<(), EnsembleError> {
        if keys.is_empty() {
            return Ok(());
        }
        let operations: Result<Vec<_>, _> = keys.iter().map(ConsulKey::to_operation).collect();
        let operations = operations.map_err(EnsembleError::Denied)?;
        let (outcome, _) = self.execute_operations(&operations, false).await?;
        let Some((at, error)) = outcome.failures.first() else { return Ok(()) };
        let text = format!("cannot import the key {:?}: {error:?}", keys[*at].key);
        Err(EnsembleError::Denied(ApiResponse::text(500, &text)))
    }
}

/// How long an imported session waits for an agent that has not replaced Consul's yet.
const LATE_AGENT_GRACE: Duration = Duration::from_secs(300);
