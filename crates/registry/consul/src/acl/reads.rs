//! Reads and lists the stored records, in Consul's JSON.

use super::records::{
    AclRecord, Grants, Identity, IdentityKind, RecordContent, RecordKind, TEMPLATES,
};
use super::request::{AclAction, AclRequest, IMPORT_PARAMETER};
use super::{StoredAcls, TokenStore};
use crate::contract::ApiResponse;
use crate::ensemble_request::with_index_headers;
use crate::rejection::HttpRejection;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;

impl AclRequest<'_> {
    /// Answers a read from the agent's copy.
    #[must_use]
    pub fn read(&self, store: &TokenStore) -> ApiResponse {
        match self.read_json(store) {
            Ok((json, index)) => with_index_headers(self.json_response(&json), index),
            Err(rejection) => rejection.to_response(),
        }
    }

    fn read_json(&self, store: &TokenStore) -> Result<(Value, u64), HttpRejection> {
        let shows_secrets = self.authorize(store)?;
        let stored = store.require_stored()?;
        let management = store.management_record().filter(|it| it.kind() == self.kind);
        if self.action == AclAction::List {
            let mut list = Vec::new();
            for record in management.iter().chain(stored.records(self.kind)) {
                if self.is_listed(record) {
                    list.push(stored.record_json(record, shown_secret(record, shows_secrets)));
                }
            }
            return Ok((Value::Array(list), stored.index()));
        }
        let record = if self.action == AclAction::ReadByName {
            stored.record_named(self.kind, self.subject)
        } else {
            let management = management.as_ref().filter(|it| it.id == self.subject);
            management.or_else(|| stored.record(self.kind, self.subject))
        };
        let record = record.ok_or_else(|| self.not_found_error())?;
        let mut json = stored.record_json(record, shown_secret(record, shows_secrets));
        if self.kind == RecordKind::Token && self.request.has_parameter("expanded") {
            add_expansion(&mut json, record, store, stored);
        }
        Ok((json, stored.index()))
    }

    /// Whether a record passes all filters of a list.
    fn is_listed(&self, record: &AclRecord) -> bool {
        // A parameter without a value is no filter.
        let mut filters = self.request.query.iter().filter(|(_, value)| !value.is_empty());
        filters.all(|(name, value)| passes_filter(record, name, value))
    }
}

/// Whether a record passes one query parameter of a list. A filter for links does not apply to the
/// kinds of record that have no such links.
fn passes_filter(record: &AclRecord, name: &str, value: &str) -> bool {
    match name {
        "policy" => record.grants().is_none_or(|grants| contains_id(&grants.policies, value)),
        "role" => record.as_token().is_none_or(|token| contains_id(&token.roles, value)),
        "servicename" => record.grants().is_none_or(|grants| has_service_identity(grants, value)),
        "authmethod" => record.belongs_to_method(value),
        IMPORT_PARAMETER => record.imported_from.as_deref() == Some(value),
        _ => true,
    }
}

fn contains_id(ids: &[String], wanted: &str) -> bool {
    ids.iter().any(|id| id.eq_ignore_ascii_case(wanted))
}

fn has_service_identity(grants: &Grants, service: &str) -> bool {
    let mut identities = grants.identities.iter();
    identities.any(|identity| identity.kind == IdentityKind::Service && identity.name == service)
}

/// What a client sees as the secret of a token. A copy that was loaded from disk has no secrets.
/// Nor does the API reveal `initial_management`, which no client could revoke.
fn shown_secret(record: &AclRecord, shows_secrets: bool) -> &str {
    if shows_secrets
        && let Some(token) = record.as_token()
        && let Some(secret) = &token.secret
    {
        return &secret.0;
    }
    "<hidden>"
}

/// Adds what `consul acl token read -expanded` prints.
fn add_expansion(json: &mut Value, token: &AclRecord, store: &TokenStore, stored: &StoredAcls) {
    let grants = stored.with_roles(token).filter_map(AclRecord::grants);
    let ids: BTreeSet<&String> = grants.flat_map(|grants| &grants.policies).collect();
    let policies = ids.into_iter().filter_map(|id| stored.record(RecordKind::Policy, id));
    let roles = stored.with_roles(token).skip(1);
    json["ExpandedPolicies"] = policies.map(|policy| stored.record_json(policy, "")).collect();
    json["ExpandedRoles"] = roles.map(|role| stored.record_json(role, "")).collect();
    json["AgentACLDefaultPolicy"] = store.default_policy().into();
    json["AgentACLDownPolicy"] = store.down_policy.name().into();
}

impl StoredAcls {
    /// A record as clients see it. If it is a token, it shows `secret`.
    pub(super) fn record_json(&self, record: &AclRecord, secret: &str) -> Value {
        let content =
            serde_json::to_vec(&record.without_secret().content).expect("memory never fails");
        let hash = Sha256::new().chain_update(&record.name).chain_update(&record.description);
        let mut json = json!({
            "Description": record.description,
            "Hash": STANDARD.encode(hash.chain_update(content).finalize()),
            "CreateIndex": record.indexes.0,
            "ModifyIndex": record.indexes.1,
        });
        if ![RecordKind::Token, RecordKind::AuthMethod].contains(&record.kind()) {
            json["ID"] = json!(record.id);
        }
        if !record.name.is_empty() {
            json["Name"] = json!(record.name);
        }
        match &record.content {
            RecordContent::Policy(policy) => {
                json["Rules"] = json!(policy.text);
                set_list(&mut json, "Datacenters", json!(policy.datacenters));
            }
            RecordContent::Role(grants) => self.add_grants(&mut json, grants),
            RecordContent::AuthMethod(method) => method.add_to_json(&mut json),
            RecordContent::BindingRule(rule) => rule.add_to_json(&mut json),
            RecordContent::Token(token) => {
                json["AccessorID"] = json!(record.id);
                json["SecretID"] = json!(secret);
                json["Local"] = json!(token.local_to.is_some());
                json["CreateTime"] = json!(token.create_time);
                if let Some(expiration) = &token.expiration {
                    json["ExpirationTime"] = json!(expiration.text);
                }
                if let Some(method) = &token.auth_method {
                    json["AuthMethod"] = json!(method);
                }
                set_list(&mut json, "Roles", self.links_json(RecordKind::Role, &token.roles));
                self.add_grants(&mut json, &token.grants);
            }
        }
        json
    }

    fn add_grants(&self, json: &mut Value, grants: &Grants) {
        set_list(json, "Policies", self.links_json(RecordKind::Policy, &grants.policies));
        let identities: Vec<_> = grants.identities.iter().map(identity_json).collect();
        for field in ["ServiceIdentities", "NodeIdentities", "TemplatedPolicies"] {
            let listed = identities.iter().filter(|(list, _)| *list == field);
            set_list(json, field, listed.map(|(_, identity)| identity.clone()).collect());
        }
    }

    /// As in Consul, a link shows the current name, and disappears with its target.
    fn links_json(&self, kind: RecordKind, ids: &[String]) -> Value {
        let records = ids.iter().filter_map(|id| self.record(kind, id));
        records.map(|record| json!({ "ID": record.id, "Name": record.name })).collect()
    }
}

/// An identity, and the field that lists it.
fn identity_json(identity: &Identity) -> (&'static str, Value) {
    let Identity { kind, is_template, name, datacenters } = identity;
    let (field, mut json) = match (kind, is_template) {
        (IdentityKind::Node, false) => {
            return (
                "NodeIdentities",
                json!({ "NodeName": name, "Datacenter": datacenters.first() }),
            );
        }
        (IdentityKind::Service, false) => ("ServiceIdentities", json!({ "ServiceName": name })),
        (IdentityKind::Dns, _) | (_, true) => {
            let template = TEMPLATES.iter().find(|(_, other)| other == kind).map(|(name, _)| name);
            let mut json = json!({ "TemplateName": template });
            if !name.is_empty() {
                json["TemplateVariables"] = json!({ "name": name });
            }
            ("TemplatedPolicies", json)
        }
    };
    set_list(&mut json, "Datacenters", json!(datacenters));
    (field, json)
}

/// Consul omits an empty list, and Ansible would see one as a difference.
fn set_list(json: &mut Value, field: &str, list: Value) {
    if list.as_array().is_some_and(|items| !items.is_empty()) {
        json[field] = list;
    }
}
