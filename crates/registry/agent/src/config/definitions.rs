//! Converts service and check definitions to the JSON that the agent's HTTP API accepts.
//!
//! Field names are matched regardless of case and underscores, and are written in snake case. All
//! checks of a service are written to its `checks` field. Invariant: it is an error to define a
//! check that the agent cannot run. If the check were skipped instead, its service would look
//! healthy.

use crate::config::decode::{ConfigField, is_same_name};
use crate::config::message::{ConfigDiagnostic, SettingLocation, Warning, unknown_name_message};
use crate::config::slot::{parse_string_map, validate_metadata_entry};
use serde_json::{Map, Value};
use std::fmt;

/// A service or check from a configuration file.
#[derive(Clone, PartialEq)]
pub struct ServiceOrCheckDefinition {
    /// Which endpoint accepts the body.
    pub kind: DefinitionKind,
    /// Where the definition starts. To find out whether a definition changed, compare the bodies.
    pub origin: SettingLocation,
    /// The request body. It always has a `name`.
    pub body: Value,
}

/// What a definition registers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DefinitionKind {
    /// The body is for `/v1/agent/service/register`.
    Service,
    /// The body is for `/v1/agent/check/register`.
    Check,
}

impl ServiceOrCheckDefinition {
    /// Whether the definition has a script check. The caller decides whether those are allowed.
    pub fn runs_program(&self) -> bool {
        let checks = self.body["checks"].as_array().into_iter().flatten();
        checks.chain([&self.body]).any(|check| is_set(&check["args"]))
    }
}

/// Omits the body, because the URLs, headers and arguments of checks may hold credentials.
impl fmt::Debug for ServiceOrCheckDefinition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {} at {}", self.kind, self.body["name"], self.origin)
    }
}

pub(crate) fn parse_services(
    field: &ConfigField<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<ServiceOrCheckDefinition>, ConfigDiagnostic> {
    let mut all = Vec::new();
    for item in field.items() {
        let mut body = convert_object(&item, SERVICE_SCHEMA, warnings)?;
        // An omitted weight is 1 in a file, but 0 in the HTTP API.
        if let Some(Value::Object(weights)) = body.get_mut("weights") {
            for name in ["passing", "warning"] {
                weights.entry(name).or_insert(1.into());
            }
        }
        if !is_set(&body["name"]) {
            return Err(item.message("the service needs a name"));
        }
        if matches!(body["address"].as_str(), Some("0.0.0.0" | "::" | "[::]")) {
            return Err(item.message("clients cannot connect to a wildcard address"));
        }
        all.push(ServiceOrCheckDefinition {
            kind: DefinitionKind::Service,
            origin: item.origin(),
            body,
        });
    }
    Ok(all)
}

pub(crate) fn parse_checks(
    field: &ConfigField<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<ServiceOrCheckDefinition>, ConfigDiagnostic> {
    let mut all = Vec::new();
    for item in field.items() {
        let mut body = convert_check(&item, warnings)?;
        if !is_set(&body["name"]) {
            let id = body.get("id").filter(|id| is_set(id)).cloned();
            body["name"] = id.ok_or_else(|| item.message("the check needs a name or an id"))?;
        }
        all.push(ServiceOrCheckDefinition {
            kind: DefinitionKind::Check,
            origin: item.origin(),
            body,
        });
    }
    Ok(all)
}

fn convert_check(
    field: &ConfigField<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<Value, ConfigDiagnostic> {
    let body = convert_object(field, CHECK_SCHEMA, warnings)?;
    let has = |names: &[&str]| names.iter().any(|name| is_set(&body[*name]));
    let runs = has(&["args", "http", "tcp", "udp", "grpc"]);
    let count = |name: &str| body[name].as_u64().unwrap_or(0);
    let reason = if has(&["ttl"]) && has(&["interval"]) {
        "interval and ttl are mutually exclusive"
    } else if runs && !has(&["interval"]) {
        "the check needs an interval"
    } else if !runs && !has(&["ttl", "alias_node", "alias_service"]) {
        "the check needs one of args, http, tcp, udp, grpc, ttl, alias_node and alias_service"
    } else if count("failures_before_warning") > count("failures_before_critical") {
        "failures_before_warning must not be above failures_before_critical"
    } else {
        return Ok(body);
    };
    Err(field.message(reason))
}

fn is_set(value: &Value) -> bool {
    !value.is_null() && value != "" && value.as_array().is_none_or(|items| !items.is_empty())
}

/// Converts an object whose fields are those of `schema`.
pub(crate) fn convert_object(
    field: &ConfigField<'_>,
    schema: ObjectSchema,
    warnings: &mut Vec<Warning>,
) -> Result<Value, ConfigDiagnostic> {
    let mut body = Map::new();
    for (name, member) in field.members()? {
        let mut known =
            schema.iter().flat_map(|(names, kind)| names.split(' ').map(move |name| (name, kind)));
        let Some((name, kind)) = known.clone().find(|(known, _)| is_same_name(known, name)) else {
            let reason =
                unknown_name_message("key", name, &mut known.by_ref().map(|(name, _)| name));
            return Err(member.message(&reason));
        };
        let Some(value) = convert_value(&member, kind, warnings)? else { continue };
        let name = FIELD_ALIASES.iter().find(|(old, _)| *old == name).map_or(name, |(_, new)| *new);
        match (body.get_mut(name), value) {
            (Some(Value::Array(old)), Value::Array(new)) => old.extend(new),
            (Some(Value::Object(old)), Value::Object(new)) => old.extend(new),
            (_, value) => drop(body.insert(name.to_owned(), value)),
        }
    }
    Ok(Value::Object(body))
}

fn convert_value(
    field: &ConfigField<'_>,
    kind: &FieldKind,
    warnings: &mut Vec<Warning>,
) -> Result<Option<Value>, ConfigDiagnostic> {
    if field.is_empty() {
        return Ok(None);
    }
    Ok(Some(match kind {
        FieldKind::Text => field.text()?.into(),
        FieldKind::Texts => field.texts()?.into(),
        FieldKind::Bool => field.boolean()?.into(),
        FieldKind::Number(min, max) => field.integer(*min, *max)?.into(),
        FieldKind::Duration if field.duration()?.is_zero() => return Ok(None),
        FieldKind::Duration => field.text()?.into(),
        FieldKind::Choice(names) => names[field.choice_index(names)?].into(),
        FieldKind::Meta => parse_string_map(field, validate_metadata_entry)?.into_iter().collect(),
        FieldKind::Object(schema) => convert_object(field, schema, warnings)?,
        FieldKind::Objects(schema) => {
            let items = field.items().into_iter();
            items.map(|item| convert_object(&item, schema, warnings)).collect::<Result<_, _>>()?
        }
        FieldKind::Map(kind) => {
            let mut map = Map::new();
            for (name, member) in field.members()? {
                map.extend(
                    convert_value(&member, kind, warnings)?.map(|value| (name.to_owned(), value)),
                );
            }
            map.into()
        }
        FieldKind::Checks => {
            let items = field.items().into_iter().filter(|item| !item.is_empty());
            items.map(|item| convert_check(&item, warnings)).collect::<Result<_, _>>()?
        }
        FieldKind::Ignored(reason) => {
            if field.boolean() != Ok(false) && field.text() != Ok("default") {
                warnings.push(field.no_effect_warning(reason));
            }
            return Ok(None);
        }
        FieldKind::Refused(reason) => {
            return Err(field.message(&format!("is not supported: {reason}")));
        }
    }))
}

/// The fields of an object. Each entry lists field names, separated by spaces, and the kind of
/// value that those fields have.
pub(crate) type ObjectSchema = &'static [(&'static str, FieldKind)];

/// The kind of a field's value.
pub(crate) enum FieldKind {
    Text,
    Texts,
    Bool,
    /// An integer, with its minimum and maximum.
    Number(i64, i64),
    Duration,
    Choice(&'static [&'static str]),
    Meta,
    Object(ObjectSchema),
    /// A list of objects.
    Objects(ObjectSchema),
    /// An object with arbitrary member names. All of its values have this kind.
    Map(&'static FieldKind),
    Checks,
    /// The field is ignored, and causes a warning with this reason.
    Ignored(&'static str),
    /// The field is rejected with an error that gives this reason.
    Refused(&'static str),
}

const FIELD_ALIASES: [(&str, &str); 3] =
    [("check", "checks"), ("check_id", "id"), ("script_args", "args")];
const PORT: FieldKind = FieldKind::Number(0, 65_535);
const TOKEN: FieldKind = FieldKind::Ignored("definitions in configuration files need no token");
pub(crate) const TENANCY: FieldKind =
    FieldKind::Ignored("Quorate has no namespaces or admin partitions");

const SERVICE_SCHEMA: ObjectSchema = &[
    ("id name address socket_path", FieldKind::Text),
    ("tags", FieldKind::Texts),
    ("port", PORT),
    ("meta", FieldKind::Meta),
    ("enable_tag_override", FieldKind::Bool),
    (
        "tagged_addresses",
        FieldKind::Map(&FieldKind::Object(&[("address", FieldKind::Text), ("port", PORT)])),
    ),
    (
        "weights",
        FieldKind::Object(&[
            ("passing", FieldKind::Number(1, 65_535)),
            ("warning", FieldKind::Number(0, 65_535)),
        ]),
    ),
    ("check checks", FieldKind::Checks),
    ("ai connect proxy kind proxy_destination", FieldKind::Ignored("Quorate has no service mesh")),
    ("locality", FieldKind::Ignored("the agent does not route by region or zone")),
    (
        "ports",
        FieldKind::Objects(&[
            ("name", FieldKind::Text),
            ("port", PORT),
            ("default", FieldKind::Bool),
        ]),
    ),
    ("namespace partition", TENANCY),
    ("token", TOKEN),
];

const CHECK_SCHEMA: ObjectSchema = &[
    ("id check_id name notes service_id alias_node alias_service", FieldKind::Text),
    ("http method body tcp udp grpc tls_server_name", FieldKind::Text),
    ("args script_args", FieldKind::Texts),
    ("header", FieldKind::Map(&FieldKind::Texts)),
    ("status", FieldKind::Choice(&["passing", "warning", "critical"])),
    ("interval timeout ttl deregister_critical_service_after", FieldKind::Duration),
    ("disable_redirects tcp_use_tls grpc_use_tls tls_skip_verify", FieldKind::Bool),
    (
        "success_before_passing failures_before_warning failures_before_critical",
        FieldKind::Number(0, u32::MAX as i64),
    ),
    ("script", FieldKind::Refused("use args, as Consul has required since 1.1")),
    ("docker_container_id", FieldKind::Refused("use args with docker exec")),
    ("h2ping", FieldKind::Refused("use an http, grpc or tcp check")),
    ("os_service", FieldKind::Refused("use args with systemctl is-active")),
    (
        "shell h2ping_use_tls",
        FieldKind::Ignored("it belongs to a type of check that is not supported"),
    ),
    ("output_max_size", FieldKind::Ignored("the limit on a check's output is fixed")),
    ("namespace partition", TENANCY),
    ("token", TOKEN),
];
