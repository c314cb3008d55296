//! Logins, logouts, and the deletion of an auth method with all that depends on it.
//!
//! Invariant: the auth method of every binding rule and of every login's token exists.

use super::auth_methods::AuthMethod;
use super::binding_rules::BindingRule;
use super::fields::{expiration_after, format_time};
use super::jwt::{JwtConfig, JwtKeySource, MappedClaims};
use super::records::{AclRecord, Grants, RecordContent, RecordKind, TokenContent};
use super::request::{AclAction, AclRequest};
use super::writes::{PlannedRecords, RECORDS_MAX, RecordWrite, WritePlanner, require_not_in_files};
use super::{ANONYMOUS_TOKEN, FoundToken, StoredAcls, TokenStore};
use crate::body::BodyFields;
use crate::contract::ApiResponse;
use crate::rejection::HttpRejection;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// What the signature of a login's JWT must satisfy.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignatureRules {
    /// The name of the auth method.
    pub auth_method: String,
    /// The index of its last change.
    pub index: u64,
    /// One of these keys must have signed the JWT.
    pub keys: JwtKeySource,
    /// The algorithms that are accepted. Empty for all that have public keys.
    pub algorithms: Vec<String>,
}

/// A JWT whose signature the host has verified.
#[derive(Clone, Debug)]
pub struct VerifiedJwt {
    /// The rules that the host has applied.
    pub rules: SignatureRules,
    /// The JWT's payload.
    pub claims: Value,
}

/// A login request, with its auth method.
struct Login<'a> {
    jwt: String,
    description: String,
    record: &'a AclRecord,
    method: &'a AuthMethod,
    config: JwtConfig,
}

impl AclRequest<'_> {
    /// Whether the request trades a JWT for a token, and so needs no token itself.
    #[must_use]
    pub fn is_login(&self) -> bool {
        self.action == AclAction::Login
    }

    /// Whether the request copies a record from Consul.
    #[must_use]
    pub fn is_import(&self) -> bool {
        self.action == AclAction::Import
    }

    /// The keys of the auth method that the request writes. `None` if it writes no valid method.
    #[must_use]
    pub fn new_auth_method_keys(&self) -> Option<JwtKeySource> {
        if self.kind != RecordKind::AuthMethod || self.request.method != "PUT" {
            return None;
        }
        let method = AuthMethod::take(&mut BodyFields::parse(self.request.body).ok()?).ok()?;
        Some(method.jwt_config().ok()?.keys)
    }

    /// The JWT of a login, and the rules by which the host must verify it.
    ///
    /// # Errors
    /// The response to a login that is malformed, or names no auth method.
    pub fn jwt_to_verify(
        &self,
        store: &TokenStore,
    ) -> Result<(String, SignatureRules), ApiResponse> {
        let login = store.require_stored().and_then(|it| Login::parse(self.request.body, it));
        let login = login.map_err(|rejection| rejection.to_response())?;
        let rules = login.signature_rules();
        Ok((login.jwt, rules))
    }

    /// The token that a logout deletes.
    pub(super) fn token_to_log_out<'a>(
        &self,
        store: &'a TokenStore,
    ) -> Result<&'a AclRecord, HttpRejection> {
        let secret = store.effective_secret(self.request.token_secret());
        if secret == ANONYMOUS_TOKEN {
            return Err(HttpRejection::new(401, "Supplied token does not exist"));
        }
        if let FoundToken::Stored(_, token) = store.find_token(&super::hash_secret(secret))?
            && token.record.auth_method().is_some()
        {
            return Ok(&token.record);
        }
        Err(denied("the token was not created by a login"))
    }
}

impl WritePlanner<'_> {
    pub(super) fn plan_login(&self) -> Result<PlannedRecords, HttpRejection> {
        let login = Login::parse(self.request.request.body, self.stored)?;
        let verified = self.inputs.jwt.as_ref().filter(|it| it.rules == login.signature_rules());
        let verified = verified.ok_or_else(|| {
            HttpRejection::new(500, "the auth method has changed during the login: try again")
        })?;
        let claims = login.config.accept(&verified.claims, self.inputs.now).map_err(denied)?;
        let token = self.bind_token(&login, &claims).map_err(denied)?;
        let name = login.method.token_name(&login.record.name, &login.config, &claims);
        let mut name = name.map_err(denied)?;
        if !name.is_empty() {
            name = format!("{name}-{}", self.inputs.revision);
        }
        let record = AclRecord {
            id: self.inputs.id.clone(),
            name,
            description: login.description,
            imported_from: None,
            indexes: (0, 0),
            content: RecordContent::Token(token),
        };
        self.plan_record(&record, RECORDS_MAX - RECORDS_NOT_FOR_LOGINS)
    }

    /// A token with all that the method's rules grant.
    fn bind_token(&self, login: &Login<'_>, claims: &MappedClaims) -> Result<TokenContent, String> {
        let now = self.inputs.now;
        let mut token = TokenContent::new(&self.inputs.secret, format_time(now));
        token.auth_method = Some(login.record.id.clone());
        token.expiration = login.method.max_token_ttl.map(|ttl| expiration_after(now, ttl));
        if login.method.has_local_tokens() {
            token.local_to = Some(self.stored.datacenter.clone());
        }
        let variables = login.config.variables(claims);
        let claims = json!(claims);
        for record in self.stored.records_of_method(RecordKind::BindingRule, &login.record.id) {
            if let RecordContent::BindingRule(rule) = &record.content
                && rule.selects(&claims)?
            {
                rule.bind(&variables)?.add_to(&mut token, self.stored);
            }
        }
        if token.roles.is_empty() && token.grants == Grants::default() {
            let why = "no binding rule gives this JWT an identity, or a role or policy that exists";
            return Err(why.to_owned());
        }
        Ok(token)
    }

    pub(super) fn plan_logout(&self, store: &TokenStore) -> Result<PlannedRecords, HttpRejection> {
        let token = self.request.token_to_log_out(store)?;
        require_not_in_files(token, store)?;
        Ok((vec![(token.znode_name(), RecordWrite::Delete)], true.into()))
    }

    /// Plans the next step of a method's deletion, because one multi cannot hold all its tokens.
    /// The rules go first, which ends the logins. The method goes last, so that a client can repeat
    /// a deletion that was interrupted.
    pub(super) fn plan_method_deletion(
        &self,
        method: &AclRecord,
        store: &TokenStore,
    ) -> PlannedRecords {
        // Each step is authorized again, so the caller's token must last until the end.
        let caller = self.stored.token(&store.token_id(self.request.request.token_secret()));
        let caller = caller.map(|it| &*it.record).filter(|it| it.belongs_to_method(&method.id));
        let rules = self.stored.records_of_method(RecordKind::BindingRule, &method.id);
        let tokens = self.stored.records_of_method(RecordKind::Token, &method.id);
        let others = tokens.filter(|token| caller.is_none_or(|caller| caller.id != token.id));
        let mut step: Vec<&AclRecord> = rules.chain(others).take(DELETIONS_PER_WRITE).collect();
        if step.len() < DELETIONS_PER_WRITE {
            step.extend(caller);
            step.push(method);
        }
        let deletions = step.iter().map(|record| (record.znode_name(), RecordWrite::Delete));
        (deletions.collect(), true.into())
    }

    /// Parses a binding rule, which replaces `old` if there is one.
    pub(super) fn take_binding_rule(
        &self,
        fields: &mut BodyFields,
        old: Option<&AclRecord>,
    ) -> Result<BindingRule, HttpRejection> {
        let name = self.take_method_link(fields, old)?;
        let name = name.ok_or_else(|| {
            HttpRejection::bad_request("Invalid Binding Rule: no AuthMethod is set")
        })?;
        let (_, method) = self.stored.auth_method(&name).ok_or_else(|| missing_method(&name))?;
        BindingRule::take(fields, &name, method)
    }

    /// Parses the field `AuthMethod` of a rule or a token. An update cannot change it.
    pub(super) fn take_method_link(
        &self,
        fields: &mut BodyFields,
        old: Option<&AclRecord>,
    ) -> Result<Option<String>, HttpRejection> {
        let name = fields.take_string("AuthMethod")?;
        if name.is_empty() {
            return Ok(old.and_then(AclRecord::auth_method).map(str::to_owned));
        }
        if let Some(old) = old.filter(|old| !old.belongs_to_method(&name)) {
            let text = format!("Cannot change AuthMethod of {}", old.id);
            return Err(HttpRejection::bad_request(text));
        }
        let (method, _) = self.stored.auth_method(&name).ok_or_else(|| missing_method(&name))?;
        Ok(Some(method.id.clone()))
    }
}

impl<'a> Login<'a> {
    fn parse(body: &[u8], stored: &'a StoredAcls) -> Result<Login<'a>, HttpRejection> {
        let mut fields = BodyFields::parse(body)?;
        let name = fields.take_string("AuthMethod")?;
        let jwt = fields.take_string("BearerToken")?;
        let description = token_description(&fields.take_string_map("Meta")?)?;
        fields.reject_unknown()?;
        if jwt.len() > JWT_MAX_BYTES {
            let text = format!("BearerToken is longer than {JWT_MAX_BYTES} bytes");
            return Err(HttpRejection::bad_request(text));
        }
        let (record, method) = stored.auth_method(&name).ok_or_else(|| {
            HttpRejection::new(403, format!("ACL not found: auth method {name:?} not found"))
        })?;
        Ok(Login { jwt, description, record, method, config: method.jwt_config()? })
    }

    fn signature_rules(&self) -> SignatureRules {
        SignatureRules {
            auth_method: self.record.id.clone(),
            index: self.record.indexes.1,
            keys: self.config.keys.clone(),
            algorithms: self.config.algorithms.clone(),
        }
    }
}

/// The format is Consul's, because `Meta` is how an operator tells whose token it is.
fn token_description(meta: &BTreeMap<String, String>) -> Result<String, HttpRejection> {
    if meta.is_empty() {
        return Ok(DESCRIPTION.to_owned());
    }
    let meta = json!(meta).to_string();
    if meta.len() > META_MAX_BYTES {
        return Err(HttpRejection::bad_request(format!("Meta takes over {META_MAX_BYTES} bytes")));
    }
    Ok(format!("{DESCRIPTION}: {meta}"))
}

fn denied(why: impl std::fmt::Display) -> HttpRejection {
    HttpRejection::new(403, format!("Permission denied: {why}"))
}

fn missing_method(name: &str) -> HttpRejection {
    HttpRejection::bad_request(format!("No such ACL auth method with name {name:?}"))
}

const DESCRIPTION: &str = "token created via login";
/// Typical JWTs have 1 KB. At this size, no selector can exceed the budget of its regular
/// expressions, which would make `not matches` true.
const JWT_MAX_BYTES: usize = 64 << 10;
/// Every agent stores it with the token. Nomad sends about 100 bytes.
const META_MAX_BYTES: usize = 4096;
/// Workloads that never log out must not keep an operator from creating a token.
const RECORDS_NOT_FOR_LOGINS: usize = 10_000;
/// The head lists them, and every agent reads it.
const DELETIONS_PER_WRITE: usize = 250;
