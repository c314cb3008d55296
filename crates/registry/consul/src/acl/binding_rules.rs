//! Binding rules, which say what the token of a login may do.
//!
//! Invariant: a claim is only ever compared, or inserted into a name that is then validated. It is
//! never parsed as a selector, a template or a policy.

use super::StoredAcls;
use super::auth_methods::{AuthMethod, is_plain_name};
use super::fields::template_kind;
use super::jwt::MappedClaims;
use super::records::{Identity, IdentityKind, RecordKind, TokenContent};
use crate::body::BodyFields;
use crate::filter::{CLAIMS, Filter};
use crate::rejection::HttpRejection;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// A binding rule, as the ensemble stores it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct BindingRule {
    pub(super) auth_method: String,
    /// A filter on the mapped claims. Empty for all logins.
    selector: String,
    bind_type: BindType,
    /// A name with variables, or the name of a templated policy.
    bind_name: String,
    /// For a templated policy, its name with variables.
    bind_variable: String,
}

/// The names are Consul's, in requests too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum BindType {
    Service,
    Node,
    Role,
    Policy,
    TemplatedPolicy,
}

/// What a rule gives to one login.
#[derive(Debug)]
pub(super) enum Binding {
    Role(String),
    Policy(String),
    Identity(Identity),
}

impl BindingRule {
    /// Parses the fields that only binding rules have, apart from `AuthMethod`.
    pub(super) fn take(
        fields: &mut BodyFields,
        method_name: &str,
        method: &AuthMethod,
    ) -> Result<BindingRule, HttpRejection> {
        let bind_type = serde_json::from_value(fields.take_string("BindType")?.into());
        let mut bind_variables = fields.take_object("BindVars")?.unwrap_or_default();
        let rule = BindingRule {
            auth_method: method_name.to_owned(),
            selector: fields.take_string("Selector")?,
            bind_type: bind_type.map_err(|error| invalid_rule(&format!("BindType: {error}")))?,
            bind_name: fields.take_string("BindName")?,
            bind_variable: bind_variables.take_string("Name")?,
        };
        bind_variables.reject_unknown()?;
        if rule.bind_type != BindType::TemplatedPolicy && !rule.bind_variable.is_empty() {
            return Err(invalid_rule("only the BindType templated-policy has BindVars"));
        }
        rule.parse_selector().map_err(|why| invalid_rule(&why))?;
        let mut variables = method.jwt_config()?.variables(&MappedClaims::default());
        variables.values_mut().for_each(|value| value.push_str("example"));
        rule.bind(&variables).map_err(|why| invalid_rule(&why))?;
        Ok(rule)
    }

    /// Whether the rule applies to a login with these [`MappedClaims`].
    pub(super) fn selects(&self, claims: &Value) -> Result<bool, String> {
        Ok(self.parse_selector()?.is_none_or(|filter| filter.matches(claims)))
    }

    /// What the rule gives to a login with these variables.
    pub(super) fn bind(&self, variables: &BTreeMap<String, String>) -> Result<Binding, String> {
        // As in Consul, names get the claims in lower case.
        let mut variables = variables.clone();
        variables.values_mut().for_each(|value| value.make_ascii_lowercase());
        let expand = |template: &str| expand_variables(template, &variables);
        Ok(match self.bind_type {
            BindType::Role => Binding::Role(valid_name(expand(&self.bind_name)?)?),
            BindType::Policy => Binding::Policy(valid_name(expand(&self.bind_name)?)?),
            BindType::Service => {
                Binding::Identity(identity(IdentityKind::Service, expand(&self.bind_name)?)?)
            }
            BindType::Node => {
                Binding::Identity(identity(IdentityKind::Node, expand(&self.bind_name)?)?)
            }
            BindType::TemplatedPolicy => {
                let plain = identity(template_kind(&self.bind_name)?, expand(&self.bind_variable)?);
                Binding::Identity(Identity { is_template: true, ..plain? })
            }
        })
    }

    pub(super) fn add_to_json(&self, json: &mut Value) {
        json["AuthMethod"] = json!(self.auth_method);
        json["Selector"] = json!(self.selector);
        json["BindType"] = json!(self.bind_type);
        json["BindName"] = json!(self.bind_name);
        if !self.bind_variable.is_empty() {
            json["BindVars"] = json!({ "name": self.bind_variable });
        }
    }

    fn parse_selector(&self) -> Result<Option<Filter>, String> {
        if self.selector.is_empty() {
            return Ok(None);
        }
        let filter = Filter::parse(&self.selector, CLAIMS);
        filter.map(Some).map_err(|error| format!("Selector is invalid: {error}"))
    }
}

impl Binding {
    /// As in Consul, a role or a policy that does not exist grants nothing.
    pub(super) fn add_to(self, token: &mut TokenContent, stored: &StoredAcls) {
        match self {
            Binding::Role(name) => {
                if let Some(role) = stored.record_named(RecordKind::Role, &name) {
                    push_unique(&mut token.roles, role.id.clone());
                }
            }
            Binding::Policy(name) => {
                if let Some(policy) = stored.record_named(RecordKind::Policy, &name) {
                    push_unique(&mut token.grants.policies, policy.id.clone());
                }
            }
            Binding::Identity(mut identity) => {
                if identity.kind == IdentityKind::Node && !identity.is_template {
                    identity.datacenters.push(stored.datacenter.clone());
                }
                push_unique(&mut token.grants.identities, identity);
            }
        }
    }
}

/// Replaces each `${NAME}` in a template. The values are not searched for variables again.
pub(super) fn expand_variables(
    template: &str,
    variables: &BTreeMap<String, String>,
) -> Result<String, String> {
    let mut text = String::new();
    let mut rest = template;
    while let Some((before, after)) = rest.split_once("${") {
        let (name, after) =
            after.split_once('}').ok_or_else(|| format!("{template:?} lacks a closing }}"))?;
        let value = variables.get(name.trim()).ok_or_else(|| {
            format!("unknown variable {name:?}: the auth method's ClaimMappings define value.NAME")
        })?;
        text.push_str(before);
        text.push_str(value);
        rest = after;
    }
    Ok(text + rest)
}

fn valid_name(name: String) -> Result<String, String> {
    if name.len() > NAME_MAX || !is_plain_name(&name) {
        return Err(format!(
            "invalid bind name {name:?}: it must have 1 to {NAME_MAX} letters, digits, - and _"
        ));
    }
    Ok(name)
}

fn identity(kind: IdentityKind, name: String) -> Result<Identity, String> {
    let name = if kind == IdentityKind::Dns { String::new() } else { valid_name(name)? };
    if name.starts_with(['-', '_']) || name.ends_with(['-', '_']) {
        return Err(format!("invalid bind name {name:?}: it must not begin or end with - or _"));
    }
    Ok(Identity { kind, is_template: false, name, datacenters: Vec::new() })
}

fn push_unique<T: PartialEq>(list: &mut Vec<T>, item: T) {
    if !list.contains(&item) {
        list.push(item);
    }
}

fn invalid_rule(why: &str) -> HttpRejection {
    HttpRejection::bad_request(format!("Invalid Binding Rule: {why}"))
}

/// As in Consul.
const NAME_MAX: usize = 256;
