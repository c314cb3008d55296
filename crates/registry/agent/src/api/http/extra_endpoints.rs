//! The endpoints that need more than the registry: metrics, encryption keys, notes, `why` and the
//! summary of all services.

use super::HttpApi;
use crate::api::explain;
use crate::api::notes_endpoint;
use crate::api::telemetry;
use crate::host::clock::wall_time;
use crate::host::key_rotation;
use crate::store::KeyStore;
use consul::acl::{AccessLevel, ResourceKind};
use consul::{AgentEndpoint, ApiRequest, ApiResponse, KEYRING_PATH};
use keyring::KeyringCommand;
use serde::{Deserialize, Serialize};
use std::time::Instant;

impl HttpApi {
    /// Handles a request for one of these endpoints. `name` is the name in its path.
    pub(super) async fn answer_extra_endpoint(
        &self,
        request: &ApiRequest<'_>,
        endpoint: AgentEndpoint,
        name: &str,
    ) -> Result<ApiResponse, ApiResponse> {
        match endpoint {
            AgentEndpoint::Keyring => self.handle_keyring(request).await,
            AgentEndpoint::Import => self.handle_import(request).await,
            AgentEndpoint::Snapshot => Err(super::snapshot_endpoint::not_forwarded_response()),
            AgentEndpoint::Metrics => self.handle_metrics(request).await,
            AgentEndpoint::Notes => self.handle_notes(request).await,
            AgentEndpoint::ServiceSummary => self.summarize_services(request),
            AgentEndpoint::ExplainService => self.explain_service(request, name),
        }
    }

    async fn handle_metrics(&self, request: &ApiRequest<'_>) -> Result<ApiResponse, ApiResponse> {
        let host = &self.0.host;
        let name = host.with_members(|swim| swim.me().name.clone());
        self.token_rules(request)?.check_access(ResourceKind::Agent, AccessLevel::Read, &name)?;
        let is_text = request.query.iter().any(|(_, value)| value == "prometheus");
        let server_metrics = &self.0.server_metrics;
        let of_server = match &self.0.store {
            KeyStore::Embedded(member) => server_metrics.collect(member).await,
            KeyStore::External(_) | KeyStore::Servers(_) => Vec::new(),
        };
        if !is_text {
            return Ok(json_response(&telemetry::render_json(host, &of_server)));
        }
        let mut text = telemetry::render_prometheus(host);
        text.push_str(&server_metrics.render_prometheus(&of_server, Instant::now()));
        Ok(ApiResponse::text(200, &text))
    }

    async fn handle_notes(&self, request: &ApiRequest<'_>) -> Result<ApiResponse, ApiResponse> {
        let notes = notes_endpoint::handle_request(
            &self.0.datacenters,
            request,
            &*self.token_rules(request)?,
        )
        .await;
        notes
            .map(|notes| json_response(&notes))
            .map_err(|(status, why)| ApiResponse::text(status, &why))
    }

    /// Explains why each instance of a service is or is not offered to clients. Consul has no
    /// equivalent.
    fn explain_service(
        &self,
        request: &ApiRequest<'_>,
        service: &str,
    ) -> Result<ApiResponse, ApiResponse> {
        let (validator, wall) =
            (self.token_rules(request)?, u64::try_from(wall_time().0).unwrap_or(0));
        let explanation = self.0.host.with_registry(|registry, now, _| {
            explain::explain_instances(registry, service, now, wall, &validator)
        });
        Ok(json_response(&explanation))
    }

    fn summarize_services(&self, request: &ApiRequest<'_>) -> Result<ApiResponse, ApiResponse> {
        let validator = self.token_rules(request)?;
        Ok(json_response(
            &self
                .0
                .host
                .with_registry(|registry, _, _| explain::summarize_services(registry, &validator)),
        ))
    }

    /// Checks that the token of a keyring request has the required access. Requests to other
    /// endpoints always pass this check.
    pub(super) fn authorize_keyring(&self, request: &ApiRequest<'_>) -> Result<(), ApiResponse> {
        if request.path != KEYRING_PATH {
            return Ok(());
        }
        self.require_known_policy()?;
        let access = if request.method == "GET" { AccessLevel::Read } else { AccessLevel::Write };
        self.token_rules(request)?.check_access(ResourceKind::Keyring, access, "")
    }

    /// Lists the cluster's encryption keys, or installs, activates or removes a key.
    async fn handle_keyring(&self, request: &ApiRequest<'_>) -> Result<ApiResponse, ApiResponse> {
        #[derive(Deserialize)]
        #[serde(rename_all = "PascalCase")]
        struct KeyringRequestBody {
            key: String,
        }
        // Agents that know only each other can learn from the ensemble that their cluster denies.
        if let Some(ensemble) = self.0.store.ensemble().filter(|it| !it.has_synced_policy())
            && !self.0.host.acl().denies_by_default()
        {
            ensemble.wait_for_connection().await?;
        }
        self.authorize_keyring(request)?;
        let command = match (request.method, serde_json::from_slice(request.body)) {
            ("GET", _) => KeyringCommand::List,
            ("POST", Ok(KeyringRequestBody { key })) => KeyringCommand::Install(key),
            ("PUT", Ok(KeyringRequestBody { key })) => KeyringCommand::Use(key),
            ("DELETE", Ok(KeyringRequestBody { key })) => KeyringCommand::Remove(key),
            ("POST" | "PUT" | "DELETE", Err(error)) => {
                return Err(ApiResponse::text(400, &format!("Request decode failed: {error}")));
            }
            (method, _) => {
                return Err(ApiResponse::text(405, &format!("method {method} not allowed")));
            }
        };
        if self.0.datacenters.depends_on_gateway() {
            // Fail the request: changing the keys only in this datacenter would cut it off from the
            // others.
            return Err(ApiResponse::text(500, "no agent with WAN access responds"));
        }
        let is_asked = command == KeyringCommand::List;
        let acl = self.0.host.acl();
        let censuses = key_rotation::run_keyring_command(
            &self.0.datacenters,
            command,
            acl.effective_secret(request.token_secret()),
        )
        .await?;
        Ok(if is_asked { json_response(&censuses) } else { ApiResponse::text(200, "") })
    }
}

fn json_response<T: Serialize>(value: &T) -> ApiResponse {
    ApiResponse::json(200, serde_json::to_vec(value).expect("all keys are texts").into())
}
