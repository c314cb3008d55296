//! `/v1/snapshot`. Unlike all other endpoints, it streams its bodies.

use super::port::SILENCE_MAX;
use super::{CATALOG_WAIT, HttpApi};
use crate::servers::{ForwardedSnapshot, SnapshotResponse, SnapshotTask};
use crate::store::KeyStore;
use axum::body::Body;
use consul::{ApiRequest, ApiResponse, SnapshotRequest};

impl HttpApi {
    /// Handles the request of a client of this agent.
    pub(super) async fn handle_snapshot(
        &self,
        request: &ApiRequest<'_>,
        body: Body,
    ) -> SnapshotResponse {
        if matches!(&self.0.store, KeyStore::Servers(it) if !it.is_active()) {
            // An agent that has just started may be about to find servers.
            self.0.host.wait_for_catalog(CATALOG_WAIT).await;
        }
        let response = if self.remote_datacenter(request, None).is_some() {
            not_forwarded_response().into()
        } else if let Some(forwarder) = self.0.store.forwarder() {
            match forwarder.forward_snapshot(request).await {
                ForwardedSnapshot::NeedsBody(upload) => return upload.send(body).await.into(),
                ForwardedSnapshot::Done(response) => response,
            }
        } else {
            match self.admit_snapshot(request).await {
                Ok(task) => return task.run(body).await,
                Err(response) => response.into(),
            }
        };
        drop(web::read_or_discard_body(body, 0, SILENCE_MAX).await);
        response
    }

    /// Checks a request on a server, before its body is read.
    pub(crate) async fn admit_snapshot(
        &self,
        request: &ApiRequest<'_>,
    ) -> Result<SnapshotTask, ApiResponse> {
        let host = &self.0.host;
        let parsed =
            host.with_core(|core, _, _| SnapshotRequest::parse(request, core.agent_info()))?;
        let KeyStore::Embedded(member) = &self.0.store else {
            return Err(ApiResponse::text(501, NO_SERVERS));
        };
        let is_stale = matches!(parsed, SnapshotRequest::Save { is_stale: true, .. });
        match member.ensemble().wait_for_connection().await {
            Ok(()) => self.require_one_store().await?,
            // Until a restarted member meets a quorum, it may lack much of its log.
            Err(_) if is_stale && member.ensemble().has_synced_policy() => {}
            Err(response) => return Err(response),
        }
        self.require_known_policy()?;
        self.0.store.look_up_token(host, request.token_secret()).await;
        let tokens = host.acl();
        SnapshotRequest::authorize(request, &tokens)?;
        host.wait_for_catalog(CATALOG_WAIT).await;
        host.with_core(|core, _, _| core.require_catalog(request))?;
        self.0.snapshot_turns.admit(member, parsed, tokens.token_id(request.token_secret())).await
    }
}

/// Only the HTTP port streams, and requests between datacenters have small bodies.
pub(super) fn not_forwarded_response() -> ApiResponse {
    let text = "snapshots are not forwarded: ask the HTTP API of an agent in their datacenter";
    ApiResponse::text(501, text)
}

const NO_SERVERS: &str = "snapshots need servers with `--embedded-ensemble`: for an external \
    ensemble, use `quorate backup` and `quorate restore`";
