//! The ACL endpoints that an agent serves without the ensemble.

use super::records::{ANONYMOUS_ID, RecordKind, server_management_token};
use super::{ANONYMOUS_TOKEN, FoundToken, ResourceKind, acl_disabled_error};
use crate::api::{ApiContext, RoutedRequest};
use crate::body::BodyFields;
use crate::contract::{ResponseOrWait, SideEffect};
use crate::registration::empty_ok_reply;
use crate::rejection::HttpRejection;
use serde_json::json;

/// A token that the agent itself uses, and that a client can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AgentTokenKind {
    /// For requests without a token.
    Default,
    /// For DNS queries.
    Dns,
    /// The token that may operate this agent.
    Recovery,
}

/// Describes the token of the request. Clients use this to test a token.
pub(crate) fn describe_own_token(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    let store = &api.agent_info.acl;
    let secret = store.effective_secret(request.request.token_secret());
    let id = super::hash_secret(secret);
    let token = match store.find_token(&id)? {
        FoundToken::Unrestricted => return Err(acl_disabled_error()),
        FoundToken::Stored(stored, token) => {
            return request.unindexed_reply(&stored.record_json(&token.record, secret));
        }
        FoundToken::InFiles(token) => token,
    };
    if let Some(stored) = &store.stored
        && let Some(anonymous) = stored.record(RecordKind::Token, ANONYMOUS_ID)
        && secret == ANONYMOUS_TOKEN
        && !store.defines_anonymous
    {
        return request.unindexed_reply(&stored.record_json(anonymous, secret));
    }
    if let Some(stored) = &store.stored
        && token.is_initial_management()
    {
        let unstored = server_management_token(id);
        let record = stored.token(&id).map_or(&unstored, |token| &*token.record);
        return request.unindexed_reply(&stored.record_json(record, secret));
    }
    let policies = token.policies.iter().map(|name| json!({ "ID": name, "Name": name }));
    request.unindexed_reply(&json!({
        "AccessorID": token.rules.token_name(),
        "Description": token.rules.token_name(),
        "Policies": policies.collect::<Vec<_>>(),
        "Local": true,
    }))
}

/// Sets one of the agent's own tokens.
pub(crate) fn set_agent_token(
    api: &mut ApiContext<'_>,
    request: &RoutedRequest<'_>,
) -> Result<ResponseOrWait, HttpRejection> {
    if !api.agent_info.acl.is_enabled() {
        return Err(acl_disabled_error());
    }
    request.require_write(ResourceKind::Agent, &api.agent_info.name)?;
    let mut fields = BodyFields::parse(request.request.body)?;
    let secret = fields.take_string("Token")?;
    fields.reject_unknown()?;
    if secret.len() > SECRET_MAX {
        return Err(HttpRejection::bad_request(format!("Token is longer than {SECRET_MAX} bytes")));
    }
    let kind = match request.rest {
        "default" | "acl_token" => AgentTokenKind::Default,
        "dns" => AgentTokenKind::Dns,
        "agent_recovery" | "agent_master" | "acl_agent_master_token" => AgentTokenKind::Recovery,
        // Consul's agents need these to talk to its servers. Here that traffic needs no token.
        "agent"
        | "acl_agent_token"
        | "replication"
        | "acl_replication_token"
        | "config_file_service_registration" => return empty_ok_reply(),
        other => return Err(HttpRejection::new(404, format!("Token {other:?} is unknown"))),
    };
    api.side_effects.push(SideEffect::SetAgentToken(kind, secret));
    empty_ok_reply()
}

const SECRET_MAX: usize = 4096;
