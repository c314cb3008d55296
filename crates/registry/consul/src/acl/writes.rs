//! Validates a write of a record against the agent's copy, and plans its znodes.
//!
//! Invariant: no two records of one kind share an id, no two policies or roles share a name, and no
//! two tokens share a secret.
//! The check uses the copy, so the host must commit a plan only if the head is still the copy's.

use super::auth_methods::{AuthMethod, take_method_name};
use super::fetch::AclHead;
use super::fields::{format_time, is_uuid, take_expiration, take_grants, take_links, take_time};
use super::records::{
    ANONYMOUS_ID, AclRecord, MANAGEMENT_POLICY_ID, PolicyContent, RESERVED_ID_PREFIX,
    RecordContent, RecordKind, TokenContent,
};
use super::request::{AclAction, AclRequest, IMPORT_PARAMETER, bootstrap_refusal};
use super::{Policy, StoredAcls, TokenStore, VerifiedJwt};
use crate::body::BodyFields;
use crate::contract::ApiResponse;
use crate::rejection::HttpRejection;
use base::WallTime;
use serde_json::Value;
use std::collections::BTreeSet;

/// What a write needs from the host.
#[derive(Clone, Debug)]
pub struct AclWriteInputs {
    /// The head that the agent's copy matches.
    pub head: AclHead,
    /// When the ensemble wrote that head, by its own clock.
    pub head_written: WallTime,
    /// The agent's time.
    pub now: WallTime,
    /// An unpredictable UUID for the new record.
    pub id: String,
    /// Another one, for a new token's secret.
    pub secret: String,
    /// A random number.
    pub revision: u64,
    /// Parses the rules of a policy.
    pub parse_rules: fn(&str) -> Result<Policy, String>,
    /// The JWT of a login.
    pub jwt: Option<VerifiedJwt>,
}

/// The znodes to write in one multi.
#[derive(Clone, Debug)]
pub struct AclWritePlan {
    /// The head's new data.
    pub head: Vec<u8>,
    /// Children of the head, by name. Empty if there is nothing to write.
    pub records: Vec<(String, RecordWrite)>,
    /// Whether the request needs another plan after this one has been committed.
    pub is_partial: bool,
    pub(super) result: Value,
}

/// The change of one znode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordWrite {
    /// Creates the znode with this data.
    Create(Vec<u8>),
    /// Replaces its data.
    Replace(Vec<u8>),
    /// Deletes it.
    Delete,
}

pub(super) struct WritePlanner<'a> {
    pub(super) request: &'a AclRequest<'a>,
    pub(super) stored: &'a StoredAcls,
    pub(super) inputs: &'a AclWriteInputs,
}

impl AclRequest<'_> {
    /// Plans a write.
    ///
    /// # Errors
    /// The response to a write that is invalid or not allowed.
    pub fn plan_write(
        &self,
        store: &TokenStore,
        inputs: &AclWriteInputs,
    ) -> Result<AclWritePlan, ApiResponse> {
        if self.is_bootstrap() && inputs.head != AclHead::default() {
            return Err(bootstrap_refusal("the ensemble already has ACLs"));
        }
        let planned = self.authorize(store).and_then(|_| {
            if (self.kind, self.subject) == (RecordKind::Token, super::SERVER_TOKEN_ID) {
                return invalid(
                    "acl.tokens.initial_management defines this token: change it in the agents' \
                     files, or create another with the policy global-management",
                );
            }
            let planner = WritePlanner { request: self, stored: store.require_stored()?, inputs };
            planner.plan(store)
        });
        let (records, result) = planned.map_err(|rejection| rejection.to_response())?;
        let names: Vec<String> = records.iter().map(|(name, _)| name.clone()).collect();
        let is_partial = self.action == AclAction::Delete
            && names.last().is_some_and(|last| *last != self.kind.znode_name(self.subject));
        let head = inputs.head.encode_next(inputs.revision, names);
        Ok(AclWritePlan { head, records, is_partial, result })
    }

    /// The response to a write that the ensemble has committed with the zxid `index`.
    #[must_use]
    pub fn written_response(&self, plan: AclWritePlan, index: u64) -> ApiResponse {
        let mut result = plan.result;
        if result.is_object() && !plan.records.is_empty() {
            result["ModifyIndex"] = index.into();
            if result["CreateIndex"] == 0 {
                result["CreateIndex"] = index.into();
            }
        }
        if self.is_bootstrap() {
            result["ID"] = result["SecretID"].clone();
        }
        self.json_response(&result)
    }
}

/// The znodes to write, and the JSON of the response.
pub(super) type PlannedRecords = (Vec<(String, RecordWrite)>, Value);

impl WritePlanner<'_> {
    fn plan(&self, store: &TokenStore) -> Result<PlannedRecords, HttpRejection> {
        match self.request.action {
            AclAction::Delete => self.plan_deletion(store),
            AclAction::Login => self.plan_login(),
            AclAction::Logout => self.plan_logout(store),
            AclAction::Bootstrap
            | AclAction::Create
            | AclAction::Import
            | AclAction::Update
            | AclAction::Clone => self.plan_put(store),
            AclAction::List | AclAction::Read | AclAction::ReadByName => {
                invalid("the request writes no record")
            }
        }
    }

    fn plan_put(&self, store: &TokenStore) -> Result<PlannedRecords, HttpRejection> {
        let record = self.build_record()?;
        if record.id == ANONYMOUS_ID && store.defines_anonymous {
            return invalid("the agents' files define the anonymous token: change it there");
        }
        if self.request.action == AclAction::Update {
            require_not_in_files(&record, store)?;
        }
        self.plan_record(&record, RECORDS_MAX)
    }

    /// Deleting a missing record succeeds, so that Vault can revoke a token that has expired.
    fn plan_deletion(&self, store: &TokenStore) -> Result<PlannedRecords, HttpRejection> {
        let AclRequest { kind, subject, .. } = *self.request;
        let Some(record) = self.stored.record(kind, subject) else {
            return Ok((Vec::new(), true.into()));
        };
        if kind == RecordKind::AuthMethod {
            return Ok(self.plan_method_deletion(record, store));
        }
        if subject.starts_with(RESERVED_ID_PREFIX) {
            return invalid(format!(
                "Delete operation not permitted on a built-in {}",
                kind.word()
            ));
        }
        require_not_in_files(record, store)?;
        Ok((vec![(record.znode_name(), RecordWrite::Delete)], true.into()))
    }

    pub(super) fn plan_record(
        &self,
        record: &AclRecord,
        records_max: usize,
    ) -> Result<PlannedRecords, HttpRejection> {
        let (name, old) = (record.znode_name(), self.stored.record(record.kind(), &record.id));
        let indexes = old.map_or((0, 0), |old| old.indexes);
        let secret = record.as_token().and_then(|token| token.secret.as_ref());
        let shown = AclRecord { indexes, ..record.clone() };
        let result = self.stored.record_json(&shown, secret.map_or("", |secret| &secret.0));
        if old == Some(&shown) {
            return Ok((Vec::new(), result));
        }
        let data = serde_json::to_vec(record).expect("memory never fails");
        if data.len() > RECORD_MAX_BYTES {
            let text = format!("the record is too large: it takes over {RECORD_MAX_BYTES} bytes");
            return Err(HttpRejection::new(413, text));
        }
        let deleted = self.expired_tokens(record);
        let is_new = !self.stored.has_znode(&name);
        if is_new && self.stored.record_count() - deleted.len() >= records_max {
            return invalid(format!("there are already {records_max} tokens, policies and roles"));
        }
        let write = if is_new { RecordWrite::Create(data) } else { RecordWrite::Replace(data) };
        let deletions = deleted.into_iter().map(|name| (name, RecordWrite::Delete));
        Ok((deletions.chain([(name, write)]).collect(), result))
    }

    /// The znodes that a write of `record` deletes: an expired token with the same secret, and a
    /// few that both clocks agree have expired. So they cannot pile up while tokens are created.
    fn expired_tokens(&self, record: &AclRecord) -> BTreeSet<String> {
        let before = self.inputs.now.min(self.inputs.head_written);
        let mut names: BTreeSet<String> =
            self.stored.expired_before(before).take(EXPIRED_PER_WRITE).cloned().collect();
        let holder = record.as_token().and_then(|token| self.stored.token(&token.secret_hash));
        names.extend(holder.map(|holder| holder.record.znode_name()));
        names.remove(&record.znode_name());
        names
    }

    /// The record that the request asks for, with the indexes 0.
    fn build_record(&self) -> Result<AclRecord, HttpRejection> {
        let AclRequest { request, action, kind, subject, .. } = *self.request;
        let mut fields = BodyFields::parse_optional(request.body)?;
        let old = if matches!(action, AclAction::Update | AclAction::Clone) {
            Some(self.stored.record(kind, subject).ok_or_else(|| self.request.not_found_error())?)
        } else {
            None
        };
        let id = self.take_id(&mut fields, old)?;
        let name = match kind {
            RecordKind::Token => fields.take_string("Name")?,
            RecordKind::Policy | RecordKind::Role => self.take_name(&mut fields, &id)?,
            RecordKind::AuthMethod => id.clone(),
            RecordKind::BindingRule => String::new(),
        };
        let mut description = fields.take_string("Description")?;
        let content = match (kind, old.filter(|_| action == AclAction::Clone)) {
            (RecordKind::Policy, _) => RecordContent::Policy(self.take_policy(&mut fields)?),
            (RecordKind::Role, _) => RecordContent::Role(take_grants(&mut fields, self.stored)?),
            (RecordKind::AuthMethod, _) => {
                RecordContent::AuthMethod(AuthMethod::take(&mut fields)?)
            }
            (RecordKind::BindingRule, _) => {
                RecordContent::BindingRule(self.take_binding_rule(&mut fields, old)?)
            }
            (RecordKind::Token, Some(original)) => {
                if description.is_empty() {
                    description.clone_from(&original.description);
                }
                // Consul reads only the description of a clone.
                fields = BodyFields::default();
                RecordContent::Token(self.clone_token(original)?)
            }
            (RecordKind::Token, None) if action == AclAction::Bootstrap => {
                "Bootstrap Token (Global Management)".clone_into(&mut description);
                let mut token = self.new_token(&fields.take_string("BootstrapSecret")?, &id)?;
                token.grants.policies.push(MANAGEMENT_POLICY_ID.to_owned());
                RecordContent::Token(token)
            }
            (RecordKind::Token, None) => {
                RecordContent::Token(self.take_token(&mut fields, &id, old)?)
            }
        };
        for field in ["Namespace", "Partition"] {
            if !["", "default"].contains(&&*fields.take_string(field)?) {
                return invalid(format!("{field} must be \"default\""));
            }
        }
        fields.ignore(&["Hash", "CreateIndex", "ModifyIndex"]);
        fields.reject_unknown()?;
        let imported_from = if action == AclAction::Import {
            request.parameter(IMPORT_PARAMETER).map(str::to_owned)
        } else {
            self.stored.record(kind, &id).and_then(|old| old.imported_from.clone())
        };
        Ok(AclRecord { id, name, description, imported_from, indexes: (0, 0), content })
    }

    fn take_id(
        &self,
        fields: &mut BodyFields,
        old: Option<&AclRecord>,
    ) -> Result<String, HttpRejection> {
        let AclRequest { action, kind, subject, .. } = *self.request;
        if kind == RecordKind::AuthMethod {
            return take_method_name(fields, subject);
        }
        let field = if kind == RecordKind::Token { "AccessorID" } else { "ID" };
        let (given, is_import) = (fields.take_string(field)?, action == AclAction::Import);
        let id = match old.filter(|_| action == AclAction::Update) {
            Some(old) if given.is_empty() || given.eq_ignore_ascii_case(&old.id) => old.id.clone(),
            Some(_) => return invalid(format!("{field} in URL and payload do not match")),
            None if given.is_empty() || action == AclAction::Clone => self.inputs.id.clone(),
            None if !is_import && kind != RecordKind::Token => {
                return invalid(format!(
                    "Cannot specify the ID when creating a new {}",
                    kind.word()
                ));
            }
            None if !is_import && self.is_id_in_use(&given) => {
                return invalid("Invalid Token: AccessorID is already in use");
            }
            None => given,
        };
        if !is_uuid(&id) {
            return invalid(format!("{field} is not a valid UUID"));
        }
        if id.starts_with(RESERVED_ID_PREFIX) && (kind, &*id) != (RecordKind::Token, ANONYMOUS_ID) {
            return invalid(format!(
                "the ID {id} is reserved: a built-in policy cannot be changed"
            ));
        }
        Ok(id)
    }

    /// Whether a token has this accessor or secret. An accessor is no secret, so it must not be one.
    fn is_id_in_use(&self, id: &str) -> bool {
        let holder = self.stored.token(&super::hash_secret(id));
        holder.is_some_and(|holder| !self.stored.is_expired(&holder.record))
            || self.stored.record(RecordKind::Token, id).is_some()
    }

    fn take_name(&self, fields: &mut BodyFields, id: &str) -> Result<String, HttpRejection> {
        let (kind, name) = (self.request.kind, fields.take_string("Name")?);
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_/".contains(c);
        if !(1..=NAME_MAX).contains(&name.len()) || !name.chars().all(is_plain) {
            return invalid(format!(
                "Invalid {kind:?}: invalid Name. It must have 1 to {NAME_MAX} letters, digits, -, _ and /"
            ));
        }
        if self.stored.record_named(kind, &name).is_some_and(|it| !it.id.eq_ignore_ascii_case(id)) {
            return invalid(format!(
                "Invalid {kind:?}: A {kind:?} with Name {name:?} already exists"
            ));
        }
        Ok(name)
    }

    fn take_policy(&self, fields: &mut BodyFields) -> Result<PolicyContent, HttpRejection> {
        let text = fields.take_string("Rules")?;
        let policy = (self.inputs.parse_rules)(&text).map_err(|why| {
            HttpRejection::bad_request(format!("Failed to parse ACL rules: {why}"))
        })?;
        let datacenters = fields.take_strings("Datacenters")?;
        Ok(PolicyContent { text, rules: policy.to_rules(), datacenters })
    }

    /// A token without permissions, with this secret or else a random one.
    fn new_token(&self, secret: &str, accessor: &str) -> Result<TokenContent, HttpRejection> {
        let secret = if secret.is_empty() { &self.inputs.secret } else { secret };
        let token = TokenContent::new(secret, format_time(self.inputs.now));
        let is_import = self.request.action == AclAction::Import;
        if (secret == super::ANONYMOUS_TOKEN) != (accessor == ANONYMOUS_ID) || secret == "<hidden>"
        {
            return invalid("Invalid Token: SecretID is reserved");
        }
        // Old versions of Consul allowed any text as a secret.
        if !is_import && (!is_uuid(secret) || secret.starts_with(RESERVED_ID_PREFIX)) {
            return invalid("Invalid Token: SecretID is not a valid UUID");
        }
        let holder = self.stored.token(&token.secret_hash);
        let is_own =
            is_import && holder.is_some_and(|it| it.record.id.eq_ignore_ascii_case(accessor));
        if !is_own && (self.is_id_in_use(secret) || secret == accessor) {
            return invalid("Invalid Token: SecretID is already in use");
        }
        Ok(token)
    }

    fn clone_token(&self, original: &AclRecord) -> Result<TokenContent, HttpRejection> {
        // The clone would outlast the auth method and the logout.
        if original.auth_method().is_some() {
            return invalid("Cannot clone a token created from an auth method");
        }
        let new = TokenContent::new(&self.inputs.secret, format_time(self.inputs.now));
        let Some(TokenContent { grants, roles, local_to, expiration, .. }) =
            original.as_token().cloned()
        else {
            return Ok(new);
        };
        Ok(TokenContent { grants, roles, local_to, expiration, ..new })
    }

    fn take_token(
        &self,
        fields: &mut BodyFields,
        accessor: &str,
        old: Option<&AclRecord>,
    ) -> Result<TokenContent, HttpRejection> {
        if fields.take_is_set("Rules") || fields.take_is_set("Legacy") {
            return invalid("legacy tokens are not supported: put the rules into a policy");
        }
        let auth_method = self.take_method_link(fields, old)?;
        if auth_method.is_some() && self.request.action == AclAction::Create {
            return invalid("AuthMethod field is disallowed outside of login");
        }
        fields.ignore(&["Type", "AuthMethodNamespace"]);
        let (secret, is_local) = (fields.take_string("SecretID")?, fields.take_bool("Local")?);
        let created = take_time(fields, "CreateTime")?;
        let expiration = take_expiration(fields, self.inputs.now)?;
        let expires_at = expiration.as_ref().map(|expiration| expiration.unix_ms);
        let mut token = if let Some(token) = old.and_then(AclRecord::as_token) {
            if !secret.is_empty() && super::hash_secret(&secret) != token.secret_hash {
                return invalid("Changing a token's SecretID is not permitted");
            }
            if is_local != token.local_to.is_some() {
                return invalid(format!("Cannot toggle local mode of {accessor}"));
            }
            if expires_at.is_some() && expires_at != old.and_then(AclRecord::expires_at) {
                return invalid(format!("Cannot change expiration time of {accessor}"));
            }
            token.clone()
        } else {
            if expires_at.is_some_and(|time| time <= self.inputs.now.0) {
                return invalid("ExpirationTime cannot be before CreateTime");
            }
            let local_to = is_local.then(|| self.stored.datacenter.clone());
            TokenContent { local_to, expiration, auth_method, ..self.new_token(&secret, accessor)? }
        };
        if let Some((time, _)) = created.filter(|_| self.request.action == AclAction::Import) {
            token.create_time = time;
        }
        token.roles = take_links(fields, "Roles", RecordKind::Role, self.stored)?;
        token.grants = take_grants(fields, self.stored)?;
        Ok(token)
    }
}

/// The files take precedence, so a change of such a token would only seem to revoke it.
pub(super) fn require_not_in_files(
    record: &AclRecord,
    store: &TokenStore,
) -> Result<(), HttpRejection> {
    if record.as_token().is_some_and(|token| store.is_in_files(&token.secret_hash)) {
        return invalid("the agents' files define this token too: remove it there first");
    }
    Ok(())
}

fn invalid<T>(text: impl Into<String>) -> Result<T, HttpRejection> {
    Err(HttpRejection::bad_request(text))
}

/// Of all kinds together. An agent that starts reads them all.
pub(super) const RECORDS_MAX: usize = 100_000;
/// Leaves room for the head in a multi of 1 MB.
const RECORD_MAX_BYTES: usize = 900_000;
const NAME_MAX: usize = 256;
const EXPIRED_PER_WRITE: usize = 4;
