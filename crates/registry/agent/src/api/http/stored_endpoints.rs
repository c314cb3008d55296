//! The endpoints whose data is in the ensemble: keys, sessions and ACLs.

use super::{CATALOG_WAIT, HttpApi};
use crate::api::server_metrics::Timer;
use crate::from_consul::key_move::forward_to_consul;
use crate::store::cluster_view::ClusterView;
use crate::store::ensemble::KeysHome;
use consul::acl::{AclRequest, NO_ACL_STORE};
use consul::{ApiRequest, ApiResponse, EnsembleAction, EnsembleRequest};
use std::sync::Arc;
use std::time::{Duration, Instant};

impl HttpApi {
    /// Handles a request if it reads or changes the stored ACLs.
    pub(super) async fn answer_acl_request(
        &self,
        request: &ApiRequest<'_>,
        within: Option<Duration>,
    ) -> Option<ApiResponse> {
        let host = &self.0.host;
        let mut parsed = match host
            .with_core(|core, now, _| AclRequest::parse(request, core.agent_info(), now))?
        {
            Ok(parsed) => parsed,
            Err(response) => return Some(response),
        };
        if parsed.is_bootstrap() {
            host.wait_for_catalog(CATALOG_WAIT).await;
            if let Err(response) = host.with_core(|core, _, _| core.require_unsecured_cluster()) {
                return Some(response);
            }
        }
        if let (Some(within), Some(wait)) = (within, &mut parsed.wait) {
            wait.time = wait.time.min(within);
        }
        let Some(ensemble) = self.0.store.ensemble().filter(|_| host.acl().stored.is_some()) else {
            return Some(ApiResponse::text(501, NO_ACL_STORE));
        };
        if let Err(response) = self.require_one_store().await {
            return Some(response);
        }
        if let Err(response) = self.require_support_for(&parsed) {
            return Some(response);
        }
        Some(ensemble.handle_acl_request(&parsed).await)
    }

    /// Refuses a record that some agents are too old for.
    pub(super) fn require_support_for(&self, request: &AclRequest<'_>) -> Result<(), ApiResponse> {
        if request.new_auth_method_keys().is_none() {
            return Ok(());
        }
        ClusterView::current(&self.0.host).require_login_support()
    }

    /// Handles a request if it is for keys or sessions, and this agent has an ensemble.
    pub(super) async fn answer_ensemble_request(
        &self,
        request: &ApiRequest<'_>,
        within: Option<Duration>,
    ) -> Option<ApiResponse> {
        let ensemble = self.0.store.ensemble()?;
        let acl = self.0.host.acl();
        let mut parsed = self.parse_ensemble_request(request)?;
        if parsed.is_ok() && ensemble.keys_home() != KeysHome::Consul {
            if let Err(response) = ensemble.wait_for_connection().await {
                return Some(response);
            }
            // A server's own ensemble has the default policy that applies to its keys.
            if (ensemble.is_external() || !ensemble.has_synced_policy())
                && let Err(response) = self.require_known_policy()
            {
                return Some(response);
            }
            // The ACLs may have arrived with the connection, so the request is authorized again.
            if !Arc::ptr_eq(&acl, &self.0.host.acl()) {
                self.0.store.look_up_token(&self.0.host, request.token_secret()).await;
                parsed = self.parse_ensemble_request(request)?;
            }
            if parsed.is_ok()
                && let Err(response) = self.require_one_store().await
            {
                return Some(response);
            }
        }
        if ensemble.keys_home() == KeysHome::Consul {
            return Some(forward_to_consul(&self.0.host, &self.cluster_view(), request).await);
        }
        let mut ensemble_request = match parsed {
            Ok(ensemble_request) => ensemble_request,
            Err(response) => return Some(response),
        };
        if let EnsembleAction::CreateSession(session) = &mut ensemble_request.task {
            if let Err(response) = self.require_one_home_for_locks(ensemble).await {
                return Some(response);
            }
            let data_id = match request.origin {
                Some(_) => request.origin_data_id.unwrap_or_default(),
                None => self.0.host.data_id(),
            };
            data_id.clone_into(&mut session.data_id);
        }
        if let (Some(within), Some(wait)) = (within, &mut ensemble_request.wait) {
            wait.time = wait.time.min(within);
        }
        let started_at = Instant::now();
        let response = ensemble.handle_request(&ensemble_request).await;
        if let Some(timer) = Timer::of_write(request, &ensemble_request.task) {
            self.0.server_metrics.record(timer, started_at.elapsed());
        }
        let may_have_waited = ensemble_request.wait.is_some() && request.method == "GET";
        if !may_have_waited {
            return Some(response);
        }
        // The token may have been changed or revoked while the query was waiting.
        Some(match self.parse_ensemble_request(request) {
            Some(Ok(mut again)) if again.rules != ensemble_request.rules => {
                again.wait = None;
                ensemble.handle_request(&again).await
            }
            Some(Err(refusal)) => refusal,
            Some(Ok(_)) | None => response,
        })
    }

    /// Fails if this agent's store may not be the only one that grants the datacenter's locks.
    pub(super) async fn require_one_store(&self) -> Result<(), ApiResponse> {
        if let Some(ensemble) = self.0.store.ensemble() {
            ensemble.require_chosen_store().await.map_err(|it| ensemble.error_response(&it))?;
        }
        self.cluster_view().require_one_ensemble()
    }

    /// Parses a request, and authorizes it by the current ACLs.
    pub(super) fn parse_ensemble_request(
        &self,
        request: &ApiRequest<'_>,
    ) -> Option<Result<EnsembleRequest, ApiResponse>> {
        self.0
            .host
            .with_core(|core, now, _| EnsembleRequest::parse(request, core.agent_info(), now))
    }
}
