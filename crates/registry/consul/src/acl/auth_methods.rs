//! Auth methods, which say whose JWTs may log in. The name of a method is also its record's id.

use super::binding_rules::{BindingRule, expand_variables};
use super::jwt::{JwtConfig, MappedClaims, invalid_method};
use crate::body::BodyFields;
use crate::go_duration;
use crate::rejection::HttpRejection;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use std::time::Duration;

/// An auth method of the type `jwt`, as the ensemble stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct AuthMethod {
    display_name: String,
    /// How long the tokens of logins are valid. `None` for no limit.
    pub(super) max_token_ttl: Option<Duration>,
    /// `global`, `local`, or empty for the latter.
    token_locality: String,
    token_name_format: String,
    /// As the client wrote it, because Terraform and Ansible compare what they read back.
    config: Map<String, Value>,
}

impl AuthMethod {
    /// Parses the fields that only auth methods have.
    pub(super) fn take(fields: &mut BodyFields) -> Result<AuthMethod, HttpRejection> {
        let kind = fields.take_string("Type")?;
        if !["", TYPE].contains(&&*kind) {
            return Err(invalid_method(&format!(
                "the type {kind:?} is not supported: use the type \"jwt\", or create a token for \
                 each workload"
            )));
        }
        if fields.take_is_set("NamespaceRules") {
            return Err(invalid_method("NamespaceRules: there is only one namespace"));
        }
        let method = AuthMethod {
            display_name: fields.take_string("DisplayName")?,
            max_token_ttl: fields.take_positive_duration("MaxTokenTTL")?,
            token_locality: fields.take_string("TokenLocality")?,
            token_name_format: fields.take_string("TokenNameFormat")?,
            config: fields.take_raw_object("Config")?,
        };
        if !["", "local", "global"].contains(&&*method.token_locality) {
            return Err(invalid_method("TokenLocality must be \"local\" or \"global\""));
        }
        let name = method.token_name("", &method.jwt_config()?, &MappedClaims::default());
        name.map_err(|why| invalid_method(&format!("TokenNameFormat: {why}")))?;
        Ok(method)
    }

    pub(super) fn jwt_config(&self) -> Result<JwtConfig, HttpRejection> {
        JwtConfig::parse(&self.config)
    }

    pub(super) fn has_local_tokens(&self) -> bool {
        self.token_locality != "global"
    }

    /// The start of a new token's name. Empty if the method has no format for it.
    pub(super) fn token_name(
        &self,
        method_name: &str,
        config: &JwtConfig,
        claims: &MappedClaims,
    ) -> Result<String, String> {
        let mut variables = config.variables(claims);
        variables.insert("auth_method_type".to_owned(), TYPE.to_owned());
        variables.insert("auth_method_name".to_owned(), method_name.to_owned());
        expand_variables(&self.token_name_format, &variables)
    }

    pub(super) fn add_to_json(&self, json: &mut Value) {
        json["Type"] = json!(TYPE);
        json["Config"] = json!(self.config);
        let ttl = self.max_token_ttl.map(go_duration::format).unwrap_or_default();
        for (field, text) in [
            ("DisplayName", &self.display_name),
            ("MaxTokenTTL", &ttl),
            ("TokenLocality", &self.token_locality),
            ("TokenNameFormat", &self.token_name_format),
        ] {
            if !text.is_empty() {
                json[field] = json!(text);
            }
        }
    }
}

/// Parses a method's name, which the URL may have too.
pub(super) fn take_method_name(
    fields: &mut BodyFields,
    in_url: &str,
) -> Result<String, HttpRejection> {
    let in_body = fields.take_string("Name")?;
    let name = if in_body.is_empty() { in_url } else { &in_body };
    if !in_url.is_empty() && name != in_url {
        return Err(invalid_method("Name in URL and payload do not match"));
    }
    if name.len() > NAME_MAX || !is_plain_name(name) {
        return Err(invalid_method(&format!(
            "invalid Name. It must have 1 to {NAME_MAX} letters, digits, - and _"
        )));
    }
    Ok(name.to_owned())
}

pub(super) fn is_plain_name(name: &str) -> bool {
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

/// Checks whether agents support an auth method of Consul, given as Consul's JSON.
///
/// # Errors
/// Why an agent would refuse it.
pub fn check_auth_method(method: &Value) -> Result<(), String> {
    AuthMethod::take(&mut fields_of(method)).map(drop).map_err(|rejection| rejection.text)
}

/// The same for one of its binding rules.
///
/// # Errors
/// Why an agent would refuse the rule or its method.
pub fn check_binding_rule(method: &Value, rule: &Value) -> Result<(), String> {
    let method = AuthMethod::take(&mut fields_of(method));
    let rule = method.and_then(|method| BindingRule::take(&mut fields_of(rule), "", &method));
    rule.map(drop).map_err(|rejection| rejection.text)
}

fn fields_of(record: &Value) -> BodyFields {
    BodyFields::new(record.as_object().cloned().unwrap_or_default())
}

const TYPE: &str = "jwt";
/// As in Consul.
const NAME_MAX: usize = 128;
