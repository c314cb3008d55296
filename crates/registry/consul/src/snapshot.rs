//! `/v1/snapshot`. Its bodies are streams, so the host serves it, and this module only checks the
//! request. [`kv`](crate::kv) and [`acl`](crate::acl) say what a restore does to each record.

use crate::acl::{AccessLevel, ResourceKind, TokenStore};
use crate::agent_info::AgentInfo;
use crate::contract::{ApiRequest, ApiResponse};
use crate::options::QueryOptions;
use crate::routes;
use bytes::Bytes;

/// What a client asks of `/v1/snapshot`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotRequest {
    /// Send an archive of the present state.
    Save {
        /// Whether a server may respond without a quorum.
        is_stale: bool,
        /// Whether the state may be that of an unfinished restore. Restoring such a snapshot gives
        /// that restore up.
        accepts_incomplete: bool,
    },
    /// Restore the archive in the request's body.
    Restore,
}

impl SnapshotRequest {
    /// Parses a request for [`SNAPSHOT_PATH`](crate::SNAPSHOT_PATH).
    ///
    /// # Errors
    /// The response that rejects it.
    pub fn parse(
        request: &ApiRequest<'_>,
        agent_info: &AgentInfo,
    ) -> Result<SnapshotRequest, ApiResponse> {
        if let Some(found) = routes::find_route(request.method, &request.path) {
            found.require_method(request.method)?;
        }
        let options = QueryOptions::parse(request, agent_info).map_err(|it| it.to_response())?;
        if request.method == "GET" {
            let accepts_incomplete = request.has_parameter("incomplete");
            return Ok(SnapshotRequest::Save { is_stale: options.stale, accepts_incomplete });
        }
        if options.stale {
            return Err(ApiResponse::text(400, "?stale is not allowed for a restore"));
        }
        Ok(SnapshotRequest::Restore)
    }

    /// Requires a token that may manage ACLs, because a snapshot has all secrets.
    ///
    /// # Errors
    /// The response for any other token.
    pub fn authorize(request: &ApiRequest<'_>, tokens: &TokenStore) -> Result<(), ApiResponse> {
        if !tokens.is_enabled() {
            return Ok(());
        }
        let permissions = tokens.rules_for_secret(request.token_secret())?;
        permissions.check_access(ResourceKind::Acl, AccessLevel::Write, "")
    }

    /// The status and the headers that precede an archive with this index.
    #[must_use]
    pub fn archive_response(index: u64, knows_leader: bool) -> ApiResponse {
        let headers = vec![
            ("Content-Type", "application/x-gzip".into()),
            ("X-Consul-Index", index.to_string().into()),
            ("X-Consul-KnownLeader", knows_leader.to_string().into()),
            ("X-Consul-LastContact", "0".into()),
        ];
        ApiResponse { status: 200, headers, body: Bytes::new() }
    }
}
