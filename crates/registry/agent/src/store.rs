//! Where an agent gets keys, sessions and stored ACLs.

pub(crate) mod acl_passes;
pub(crate) mod choice;
pub(crate) mod cluster_view;
pub(crate) mod ensemble;
mod jwt;
pub(crate) mod replica;

use crate::agent::ControlRequest;
use crate::config::options::AgentOptions;
use crate::host::GossipHost;
use crate::host::start::StartError;
use crate::host::state_files;
use crate::servers::{EmbeddedMember, Forwarder, member_config_path};
use crate::store::cluster_view::ClusterWatch;
use crate::store::ensemble::EnsembleClient;
use std::time::Duration;
use tokio::sync::mpsc;

#[derive(Clone, Debug)]
pub(crate) enum KeyStore {
    /// The agent has `--ensemble`.
    External(EnsembleClient),
    /// The agent is a server.
    Embedded(EmbeddedMember),
    /// The agent forwards to servers, once it has seen any.
    Servers(Forwarder),
}

impl KeyStore {
    pub(crate) fn start(
        options: &AgentOptions,
        host: &GossipHost,
        cluster: &ClusterWatch,
        control_requests: mpsc::UnboundedSender<ControlRequest>,
    ) -> Result<KeyStore, StartError> {
        let (host, cluster) = (host.clone(), cluster.clone());
        if options.ensemble.is_none() && !options.is_server() {
            forget_store(options, &host);
            return Ok(KeyStore::Servers(Forwarder::start(options, host, cluster)));
        }
        let ensemble = EnsembleClient::start(options, host.clone(), cluster.clone())?;
        if !options.is_server() {
            record_external_ensemble(&host);
            return Ok(KeyStore::External(ensemble));
        }
        let member = EmbeddedMember::start(options, host, cluster, ensemble, control_requests)?;
        Ok(KeyStore::Embedded(member))
    }

    /// The agent's own connection to an ensemble.
    pub(crate) fn ensemble(&self) -> Option<&EnsembleClient> {
        match self {
            KeyStore::External(ensemble) => Some(ensemble),
            KeyStore::Embedded(member) => Some(member.ensemble()),
            KeyStore::Servers(_) => None,
        }
    }

    /// Set if the agent forwards to servers.
    pub(crate) fn forwarder(&self) -> Option<&Forwarder> {
        match self {
            KeyStore::Servers(forwarder) if forwarder.is_active() => Some(forwarder),
            KeyStore::External(_) | KeyStore::Embedded(_) | KeyStore::Servers(_) => None,
        }
    }

    /// Waits a few seconds at most for the agent's copy of the ACLs to become current.
    pub(crate) async fn try_refresh_acls(&self) {
        if let Some(ensemble) = self.ensemble() {
            ensemble.try_refresh_acls().await;
        } else if let Some(forwarder) = self.forwarder() {
            forwarder.try_refresh_acls().await;
        }
    }

    /// Call it before the ports open. The saved copy has the tokens that were revoked while this
    /// agent was down.
    pub(crate) async fn refresh_saved_acls(&self, host: &GossipHost) {
        let acl = host.acl();
        if acl.stored.is_none() || !acl.is_enabled() {
            return;
        }
        if let KeyStore::External(ensemble) = self {
            return ensemble.try_refresh_acls().await;
        }
        // The servers have yet to be found, and the passes in the background retry until then.
        let is_saved_copy = || host.acl().stored.as_ref().is_some_and(|it| it.is_unconfirmed());
        let confirmed = async {
            while is_saved_copy() {
                tokio::time::sleep(FIRST_REFRESH_MAX / 50).await;
            }
        };
        drop(tokio::time::timeout(FIRST_REFRESH_MAX, confirmed).await);
    }

    /// Asks about a token that the copy does not admit. So a new token works on every agent at
    /// once, and an unknown one is refused only if a quorum agrees.
    pub(crate) async fn look_up_token(&self, host: &GossipHost, secret: Option<&str>) {
        let store = host.acl();
        if store.stored.is_some() && store.rules_for_secret(secret).is_err() {
            self.try_refresh_acls().await;
        }
    }

    /// Ends this agent's sessions, and gives up a server's vote.
    pub(crate) async fn leave(&self) {
        match self {
            KeyStore::External(ensemble) => ensemble.close().await,
            KeyStore::Embedded(member) => {
                member.ensemble().close().await;
                member.leave().await;
            }
            KeyStore::Servers(forwarder) => forwarder.end_own_sessions().await,
        }
    }
}

/// If this agent gets its `--ensemble` back, the datacenter may have moved to another store.
fn forget_store(options: &AgentOptions, host: &GossipHost) {
    if options.data.as_deref().and_then(state_files::read_store_id).is_some()
        && let Some(dir) = host.data_dir()
        && let Err(error) = dir.save_store_id(None)
    {
        tracing::warn!(%error, "cannot record that this agent no longer has an ensemble");
    }
}

fn record_external_ensemble(host: &GossipHost) {
    if let Some(dir) = host.data_dir()
        && let Err(error) = dir.save_external_ensemble()
    {
        tracing::warn!(%error, "cannot record that this agent has an external ensemble");
    }
}

/// Refuses to make a server of an agent whose keys are in an external ensemble. The servers would
/// found an empty one, in which every key is missing and every lock is free.
pub(crate) fn require_no_external_keys(options: &AgentOptions) -> Result<(), StartError> {
    let Some(directory) = options.data.as_ref().filter(|_| options.is_server()) else {
        return Ok(());
    };
    let file = state_files::external_ensemble_file(directory);
    if file.exists() && !member_config_path(directory).exists() {
        return Err(StartError::ExternalKeys(file.display().to_string()));
    }
    Ok(())
}

/// Discovery must not wait long for a quorum.
const FIRST_REFRESH_MAX: Duration = Duration::from_secs(3);
