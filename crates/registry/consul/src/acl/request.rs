//! Parses and authorizes the requests that read or change the stored ACLs.

use super::records::RecordKind;
use super::{AccessLevel, ResourceKind, TokenStore};
use crate::agent_info::AgentInfo;
use crate::api::{add_jitter, to_json_bytes};
use crate::contract::{ApiRequest, ApiResponse};
use crate::ensemble_request::BlockingQueryParams;
use crate::options::QueryOptions;
use crate::rejection::HttpRejection;
use crate::routes::{self, Handler};
use base::Time;
use serde_json::Value;

/// A request for the ACLs in the ensemble.
///
/// # Duties of the host
///
/// 1. Bring the agent's copy up to date.
/// 2. Answer a read with [`read`](AclRequest::read).
/// 3. Check the [keys of a new auth method](AclRequest::new_auth_method_keys), and verify the
///    [JWT of a login](AclRequest::jwt_to_verify).
/// 4. For a write, call [`plan_write`](AclRequest::plan_write), and commit the result in one multi.
///    If the head has changed meanwhile, or the plan is only one step, plan again.
#[derive(Clone, Debug)]
pub struct AclRequest<'r> {
    pub(super) request: &'r ApiRequest<'r>,
    pub(super) action: AclAction,
    pub(super) kind: RecordKind,
    /// The id or the name in the path.
    pub(super) subject: &'r str,
    /// Set if the request is a blocking query.
    pub wait: Option<BlockingQueryParams>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AclAction {
    List,
    Read,
    ReadByName,
    Bootstrap,
    Create,
    /// Creates or replaces a record of Consul, with its ids.
    Import,
    Update,
    Clone,
    Delete,
    Login,
    Logout,
}

impl<'r> AclRequest<'r> {
    /// Parses and authorizes a request. `None` if it is for another endpoint.
    #[must_use]
    pub fn parse(
        request: &'r ApiRequest<'r>,
        agent_info: &AgentInfo,
        now: Time,
    ) -> Option<Result<AclRequest<'r>, ApiResponse>> {
        let found = routes::find_route(request.method, &request.path)?;
        let Handler::Acls(kind, mut action) = found.route.handler else { return None };
        if let Err(response) = found.require_method(request.method) {
            return Some(Err(response));
        }
        if action == AclAction::Create && request.has_parameter(IMPORT_PARAMETER) {
            action = AclAction::Import;
        }
        let options = match QueryOptions::parse(request, agent_info) {
            Ok(options) => options,
            Err(rejection) => return Some(Err(rejection.to_response())),
        };
        let mut parsed = AclRequest { request, action, kind, subject: found.name, wait: None };
        if options.index > 0 {
            let time = add_jitter(options.wait, now);
            parsed.wait = Some(BlockingQueryParams { index: options.index, time });
        }
        if let Err(rejection) = parsed.authorize(&agent_info.acl) {
            return Some(Err(rejection.to_response()));
        }
        Some(Ok(parsed))
    }

    /// Whether the request changes anything.
    #[must_use]
    pub fn is_write(&self) -> bool {
        self.request.method != "GET"
    }

    /// Whether the request asks for the first management token, and so needs no token itself.
    #[must_use]
    pub fn is_bootstrap(&self) -> bool {
        self.action == AclAction::Bootstrap
    }

    /// Whether the request can take a permission away.
    #[must_use]
    pub fn may_revoke(&self) -> bool {
        matches!(self.action, AclAction::Update | AclAction::Delete | AclAction::Logout)
    }

    /// Checks the request's token. Returns whether that token may see secrets.
    pub(super) fn authorize(&self, store: &TokenStore) -> Result<bool, HttpRejection> {
        if !store.is_enabled() {
            return Err(super::acl_disabled_error());
        }
        if self.is_bootstrap() || self.is_login() {
            return Ok(true);
        }
        if self.action == AclAction::Logout {
            return self.token_to_log_out(store).map(|_| false);
        }
        let rules = store.resolve(&store.token_id(self.request.token_secret()))?;
        let access = if self.is_write() { AccessLevel::Write } else { AccessLevel::Read };
        rules.require_access(ResourceKind::Acl, access, "")?;
        Ok(rules.allows(ResourceKind::Acl, AccessLevel::Write, ""))
    }

    pub(super) fn json_response(&self, value: &Value) -> ApiResponse {
        ApiResponse::json(200, to_json_bytes(value, self.request.has_parameter("pretty")))
    }

    /// Terraform matches on the text, and Go's client and Ansible on the status.
    pub(super) fn not_found_error(&self) -> HttpRejection {
        let text = format!("Requested {} does not exist: ACL not found", self.kind.word());
        HttpRejection::new(404, text)
    }
}

/// The response to a bootstrap of a cluster that is already secured. Ansible matches on the text.
#[must_use]
pub fn bootstrap_refusal(why: &str) -> ApiResponse {
    let text = format!(
        "Permission denied: ACL bootstrap no longer allowed: {why}. For a new management token, set \
         acl.tokens.initial_management on one agent and reload it"
    );
    ApiResponse::text(403, &text)
}

/// The query parameter that names a Consul datacenter. It makes a creation an import, and limits a
/// list to the records imported from there.
pub const IMPORT_PARAMETER: &str = "imported-from";
