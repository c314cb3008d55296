//! The agent's side of a [move from Consul](crate::from_consul::key_move).

use super::HttpApi;
use crate::from_consul::key_move::{
    ASSUME_STOPPED_PARAMETER, ConsulStatus, ask_bridges_about_consul,
};
use crate::store::ensemble::{AbsentNodes, EnsembleClient, KeysHome};
use consul::{ApiRequest, ApiResponse, ImportBatch};

impl HttpApi {
    /// Writes one batch of Consul's keys and sessions.
    pub(super) async fn handle_import(
        &self,
        request: &ApiRequest<'_>,
    ) -> Result<ApiResponse, ApiResponse> {
        if request.method != "PUT" {
            return Err(ApiResponse::text(405, &format!("method {} not allowed", request.method)));
        }
        let ensemble = self.0.store.ensemble().ok_or_else(|| ApiResponse::text(501, NO_STORE))?;
        ensemble.wait_for_connection().await?;
        self.require_known_policy()?;
        self.require_one_store().await?;
        let batch = ImportBatch::parse(request.body, &*self.token_rules(request)?)?;
        ensemble.require_open_import().await.map_err(|error| ensemble.error_response(&error))?;
        let has_bridge = !self.cluster_view().bridges.is_empty()
            || ensemble.has_had_bridge().await.map_err(|error| ensemble.error_response(&error))?;
        if has_bridge && batch.keys.is_empty() && batch.sessions.is_empty() {
            self.require_stopped_consul(request).await?;
        }
        let absent_nodes = if has_bridge { AbsentNodes::NeverMove } else { AbsentNodes::MoveLater };
        let imported = ensemble.import_batch(&batch, &self.0.datacenters.own, absent_nodes).await;
        imported.map_err(|error| ensemble.error_response(&error))?;
        Ok(ApiResponse::text(200, ""))
    }

    /// Consul may have got its quorum back since the export.
    async fn require_stopped_consul(&self, import: &ApiRequest<'_>) -> Result<(), ApiResponse> {
        if import.parameter(ASSUME_STOPPED_PARAMETER).is_some() {
            return Ok(());
        }
        match ask_bridges_about_consul(&self.0.host, &self.cluster_view()).await {
            ConsulStatus::Stopped => Ok(()),
            ConsulStatus::Running => Err(ApiResponse::text(409, STILL_RUNS)),
            ConsulStatus::Unknown => Err(ApiResponse::text(409, MAY_STILL_RUN)),
        }
    }

    /// Refuses a session while a bridge shows that Consul runs, and may grant the same locks. A site
    /// that has had sessions beside a bridge of release 1.1 keeps them.
    pub(super) async fn require_one_home_for_locks(
        &self,
        ensemble: &EnsembleClient,
    ) -> Result<(), ApiResponse> {
        if ensemble.keys_home() == KeysHome::Imported {
            return Ok(());
        }
        let view = self.cluster_view();
        let has_bridge = |setting| view.bridges.iter().any(|it| it.forwards_keys == setting);
        if has_bridge(Some(true)) {
            return Err(ApiResponse::text(500, HAS_OWN_KEYS));
        }
        if has_bridge(None)
            && !ensemble.has_had_sessions().await.map_err(|it| ensemble.error_response(&it))?
        {
            return Err(ApiResponse::text(500, UNDECIDED));
        }
        Ok(())
    }
}

const STILL_RUNS: &str = "Consul still answers the bridge, so it could grant the same locks: run \
    `quorate agent export-consul`, and stop all of Consul's servers and the agent in the \
    bridge's url";
const MAY_STILL_RUN: &str = "no bridge can confirm that Consul has stopped, so it could grant the \
    same locks: start a bridge with forward_keys that reaches Consul's host, or make sure that all \
    of Consul's servers have stopped and add --assume-stopped";
const NO_STORE: &str = "this agent has no ensemble and no servers, so it cannot import keys";
const HAS_OWN_KEYS: &str = "the bridge cannot forward keys to Consul, because the agents have keys or \
    sessions of their own: delete them and restart the bridge, or set \
    quorate.consul_bridge.forward_keys to false if no key or lock is used on both sides";
const UNDECIDED: &str = "a bridge to Consul runs, and Consul may have granted the same locks: set \
    quorate.consul_bridge.forward_keys on the bridge to true, or to false if no key or lock is used on \
    both sides";
