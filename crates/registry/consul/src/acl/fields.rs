//! Parses the fields that tokens, policies and roles have in requests.

use super::StoredAcls;
use super::records::{Expiration, Grants, Identity, IdentityKind, RecordKind, TEMPLATES};
use crate::body::BodyFields;
use crate::rejection::HttpRejection;
use base::WallTime;
use jiff::Timestamp;
use std::collections::BTreeSet;
use std::time::Duration;

/// Parses the policies and identities of a token or a role.
pub(super) fn take_grants(
    fields: &mut BodyFields,
    stored: &StoredAcls,
) -> Result<Grants, HttpRejection> {
    let policies = take_links(fields, "Policies", RecordKind::Policy, stored)?;
    let mut identities = Vec::new();
    for mut fields in fields.take_objects("ServiceIdentities")? {
        let name = fields.take_string("ServiceName")?;
        identities.push(finish_identity(fields, IdentityKind::Service, name)?);
    }
    for mut fields in fields.take_objects("NodeIdentities")? {
        let (name, datacenter) =
            (fields.take_string("NodeName")?, fields.take_string("Datacenter")?);
        if datacenter.is_empty() {
            return Err(HttpRejection::bad_request(
                "Node identity is missing the datacenter field",
            ));
        }
        let identity = finish_identity(fields, IdentityKind::Node, name)?;
        identities.push(Identity { datacenters: vec![datacenter], ..identity });
    }
    for fields in fields.take_objects("TemplatedPolicies")? {
        identities.push(parse_templated_policy(fields)?);
    }
    if identities.len() > IDENTITIES_MAX {
        return Err(HttpRejection::bad_request(format!("more than {IDENTITIES_MAX} identities")));
    }
    let is_first = |(at, it): &(usize, &Identity)| !identities[..*at].contains(it);
    let identities = identities.iter().enumerate().filter(is_first).map(|(_, it)| it.clone());
    Ok(Grants { policies, identities: identities.collect() })
}

fn parse_templated_policy(mut fields: BodyFields) -> Result<Identity, HttpRejection> {
    let template = fields.take_string("TemplateName")?;
    let kind = template_kind(&template).map_err(HttpRejection::bad_request)?;
    let mut variables = fields.take_object("TemplateVariables")?.unwrap_or_default();
    let name = variables.take_string("Name")?;
    variables.reject_unknown()?;
    fields.ignore(&["TemplateID"]);
    Ok(Identity { is_template: true, ..finish_identity(fields, kind, name)? })
}

pub(super) fn template_kind(template: &str) -> Result<IdentityKind, String> {
    let Some((_, kind)) = TEMPLATES.into_iter().find(|(name, _)| *name == template) else {
        let known = TEMPLATES.map(|(name, _)| name).join(", ");
        return Err(format!(
            "the templated policy {template:?} is not one of {known}: create a policy with its rules"
        ));
    };
    Ok(kind)
}

fn finish_identity(
    mut fields: BodyFields,
    kind: IdentityKind,
    name: String,
) -> Result<Identity, HttpRejection> {
    let datacenters = fields.take_strings("Datacenters")?;
    fields.ignore(&["Partition"]);
    fields.reject_unknown()?;
    if name.is_empty() && kind != IdentityKind::Dns {
        return Err(HttpRejection::bad_request(format!("{kind:?} identity is missing its name")));
    }
    Ok(Identity { kind, is_template: false, name, datacenters })
}

/// Parses links to policies or roles, each by id or by name. Returns their ids.
pub(super) fn take_links(
    fields: &mut BodyFields,
    field: &str,
    kind: RecordKind,
    stored: &StoredAcls,
) -> Result<Vec<String>, HttpRejection> {
    let (mut ids, mut seen) = (Vec::new(), BTreeSet::new());
    for mut link in fields.take_objects(field)? {
        let (id, name) = (link.take_string("ID")?, link.take_string("Name")?);
        link.reject_unknown()?;
        let (record, how) = if id.is_empty() {
            (stored.record_named(kind, &name), format!("name {name:?}"))
        } else {
            (stored.record(kind, &id), format!("ID {id:?}"))
        };
        let missing =
            || HttpRejection::bad_request(format!("No such ACL {} with {how}", kind.word()));
        let id = &record.ok_or_else(missing)?.id;
        ids.extend(seen.insert(id).then(|| id.clone()));
    }
    Ok(ids)
}

/// Parses when a token expires, from `ExpirationTime` or `ExpirationTTL`.
pub(super) fn take_expiration(
    fields: &mut BodyFields,
    now: WallTime,
) -> Result<Option<Expiration>, HttpRejection> {
    let time = take_time(fields, "ExpirationTime")?;
    let Some(ttl) = fields.take_positive_duration("ExpirationTTL")? else {
        return Ok(time.map(|(text, unix_ms)| Expiration { text, unix_ms }));
    };
    if time.is_some() {
        let text = "Token Expiration TTL and Expiration Time cannot both be set";
        return Err(HttpRejection::bad_request(text));
    }
    Ok(Some(expiration_after(now, ttl)))
}

pub(super) fn expiration_after(now: WallTime, ttl: Duration) -> Expiration {
    let unix_ms = now.0.saturating_add(i64::try_from(ttl.as_millis()).unwrap_or(i64::MAX));
    Expiration { text: format_time(WallTime(unix_ms)), unix_ms }
}

/// Parses a time into its text and its milliseconds since 1970. Go sends an unset time as the
/// year 1.
pub(super) fn take_time(
    fields: &mut BodyFields,
    name: &str,
) -> Result<Option<(String, i64)>, HttpRejection> {
    let text = fields.take_string(name)?;
    if text.is_empty() || text.starts_with("0001-01-01T00:00:00") {
        return Ok(None);
    }
    // The library accepts more forms than Go's clients can read back.
    let is_strict = |time: &Timestamp| {
        let zone = text.rfind(['+', '-']).filter(|at| *at > 10).map_or("Z", |at| &text[at..]);
        let offset = (zone.len() == 6 && zone.contains(':')) || text.ends_with('Z');
        time.as_second() >= 0
            && offset
            && text.get(10..11) == Some("T")
            && text.get(16..17) == Some(":")
            && !text.contains(',')
    };
    match text.parse::<Timestamp>().ok().filter(is_strict) {
        Some(time) => Ok(Some((text, time.as_millisecond()))),
        None => Err(HttpRejection::bad_request(format!(
            "{name} must be a time such as \"2030-01-31T12:00:00Z\""
        ))),
    }
}

pub(super) fn format_time(time: WallTime) -> String {
    Timestamp::from_millisecond(time.0).unwrap_or(Timestamp::MAX).to_string()
}

/// Whether a text has the form of a UUID.
#[must_use]
pub fn is_uuid(text: &str) -> bool {
    // The library also accepts forms of other lengths, such as one without hyphens.
    text.len() == uuid::fmt::Hyphenated::LENGTH && uuid::Uuid::try_parse(text).is_ok()
}

/// Of one token or role.
const IDENTITIES_MAX: usize = 1000;
