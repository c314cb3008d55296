//! Watches: queries that the agent repeats, with a handler for each new result.
//!
//! Source: `api/watch` in Consul.

use crate::config::decode::ConfigField;
use crate::config::definitions::{FieldKind, ObjectSchema, TENANCY, convert_object};
use crate::config::message::{ConfigDiagnostic, SettingLocation, Warning};
use crate::config::model::Secret;
use crate::config::slot::check_header;
use serde_json::Value;
use std::fmt;
use std::time::Duration;

/// A watch from a configuration file.
#[derive(Clone, Debug, PartialEq)]
pub struct WatchConfig {
    /// Where the watch's definition starts.
    pub origin: SettingLocation,
    /// What is queried.
    pub kind: WatchKind,
    /// The datacenter to query, if not the agent's own.
    pub datacenter: Option<String>,
    /// The ACL token of the query.
    pub token: Option<Secret>,
    /// Whether stale results are acceptable.
    pub stale: bool,
    /// A filter expression for the query. The caller parses it.
    pub filter: Option<String>,
    /// What receives the results.
    pub handler: WatchHandler,
}

/// The query of a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchKind {
    /// The entry with this key.
    Key(String),
    /// All entries whose keys have this prefix.
    KeyPrefix(String),
    /// The list of services.
    Services,
    /// The list of nodes.
    Nodes,
    /// The instances of one service.
    Service {
        /// The service's name.
        name: String,
        /// The tags that an instance must have.
        tags: Vec<String>,
        /// Whether only passing instances are included.
        passing_only: bool,
    },
    /// The checks of the service with this name.
    ChecksOfService(String),
    /// The checks in this state: `any`, `passing`, `warning` or `critical`.
    ChecksInState(String),
}

/// What receives the results of a watch, as JSON.
#[derive(Clone, PartialEq, Eq)]
pub enum WatchHandler {
    /// A program and its arguments, never empty. The key `handler` becomes `/bin/sh -c COMMAND`.
    Script(Vec<String>),
    /// An HTTP request.
    Http(HttpHandlerConfig),
}

/// Omits the arguments, which may hold credentials.
impl fmt::Debug for WatchHandler {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            WatchHandler::Script(_) => "Script(..)",
            WatchHandler::Http(_) => "Http(..)",
        })
    }
}

/// The block `http_handler_config`. It has no `Debug`, because it may hold credentials.
#[derive(Clone, PartialEq, Eq)]
pub struct HttpHandlerConfig {
    /// The key `path`, which is a whole URL.
    pub url: String,
    /// The method; `POST` by default.
    pub method: String,
    /// The names and values of headers.
    pub headers: Vec<(String, String)>,
    /// The timeout of one request; 10 seconds by default.
    pub timeout: Duration,
    /// Whether any server certificate is accepted.
    pub tls_skip_verify: bool,
}

pub(crate) fn parse_watches(
    field: &ConfigField<'_>,
    warnings: &mut Vec<Warning>,
) -> Result<Vec<WatchConfig>, ConfigDiagnostic> {
    let mut watches = Vec::new();
    for item in field.items() {
        let body = convert_object(&item, WATCH_SCHEMA, warnings)?;
        let Some(kind) = parse_watch_kind(&body).map_err(|reason| item.message(&reason))? else {
            warnings.push(item.no_effect_warning("Quorate has no user events and no service mesh"));
            continue;
        };
        watches.push(WatchConfig {
            origin: item.origin(),
            kind,
            datacenter: optional_string(&body["datacenter"]),
            token: optional_string(&body["token"]).map(Secret),
            stale: body["stale"] == true,
            filter: optional_string(&body["filter"]),
            handler: parse_handler(&item, &body)?,
        });
    }
    Ok(watches)
}

/// The watch's query, or `None` for a watch type that has no effect on this agent.
fn parse_watch_kind(body: &Value) -> Result<Option<WatchKind>, String> {
    let need = |name: &str| {
        optional_string(&body[name]).ok_or_else(|| format!("the watch needs a {name}"))
    };
    let name = need("type")?;
    let (kind, parameters): (_, &[&str]) = match name.as_str() {
        "key" => (WatchKind::Key(need("key")?), &["key"]),
        "keyprefix" => (WatchKind::KeyPrefix(need("prefix")?), &["prefix"]),
        "services" => (WatchKind::Services, &["filter"]),
        "nodes" => (WatchKind::Nodes, &["filter"]),
        "service" => {
            let (tags, passing_only) = (string_list(&body["tag"]), body["passingonly"] == true);
            let kind = WatchKind::Service { name: need("service")?, tags, passing_only };
            (kind, &["service", "tag", "passingonly", "filter"])
        }
        "checks" => match (optional_string(&body["service"]), optional_string(&body["state"])) {
            (Some(_), Some(_)) => return Err("service and state are mutually exclusive".into()),
            (Some(service), None) => (WatchKind::ChecksOfService(service), &["service", "filter"]),
            (None, state) => {
                let state = state.unwrap_or_else(|| "any".to_owned());
                (WatchKind::ChecksInState(state), &["state", "filter"])
            }
        },
        _ => return Ok(None),
    };
    let all =
        ["key", "prefix", "service", "tag", "passingonly", "state", "filter", "name", "service_id"];
    match all.iter().find(|other| !body[**other].is_null() && !parameters.contains(other)) {
        Some(other) => Err(format!("a watch of type {name} has no parameter {other}")),
        None => Ok(Some(kind)),
    }
}

fn parse_handler(field: &ConfigField<'_>, body: &Value) -> Result<WatchHandler, ConfigDiagnostic> {
    match (
        body["handler_type"] == "http",
        optional_string(&body["handler"]),
        string_list(&body["args"]),
    ) {
        (true, None, args) if args.is_empty() => {
            parse_http_handler(field, &body["http_handler_config"])
        }
        (false, None, args) if !args.is_empty() => Ok(WatchHandler::Script(args)),
        (false, Some(command), args) if args.is_empty() => {
            Ok(WatchHandler::Script(vec!["/bin/sh".to_owned(), "-c".to_owned(), command]))
        }
        _ => {
            Err(field.message("the watch needs exactly one of args, handler and handler_type http"))
        }
    }
}

fn parse_http_handler(
    field: &ConfigField<'_>,
    config: &Value,
) -> Result<WatchHandler, ConfigDiagnostic> {
    let url = optional_string(&config["path"])
        .filter(|url| url.starts_with("http://") || url.starts_with("https://"));
    let url = url.ok_or_else(|| field.message("http_handler_config.path must be an HTTP URL"))?;
    let mut headers = Vec::new();
    for (name, values) in config["header"].as_object().into_iter().flatten() {
        for value in string_list(values) {
            check_header(name, &value).map_err(|reason| field.message(reason))?;
            headers.push((name.clone(), value));
        }
    }
    Ok(WatchHandler::Http(HttpHandlerConfig {
        url,
        method: optional_string(&config["method"]).unwrap_or_else(|| "POST".to_owned()),
        headers,
        timeout: config["timeout"]
            .as_str()
            .and_then(consul::parse_duration)
            .unwrap_or(HTTP_HANDLER_TIMEOUT),
        tls_skip_verify: config["tls_skip_verify"] == true,
    }))
}

fn optional_string(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

fn string_list(value: &Value) -> Vec<String> {
    value.as_array().into_iter().flatten().filter_map(optional_string).collect()
}

/// The default timeout of an HTTP handler, as in Consul.
const HTTP_HANDLER_TIMEOUT: Duration = Duration::from_secs(10);

const WATCH_TYPES: &[&str] = &[
    "key",
    "keyprefix",
    "services",
    "nodes",
    "service",
    "checks",
    "event",
    "connect_roots",
    "connect_leaf",
    "agent_service",
];

const WATCH_SCHEMA: ObjectSchema = &[
    ("type", FieldKind::Choice(WATCH_TYPES)),
    ("datacenter token filter key prefix service name service_id handler", FieldKind::Text),
    ("stale passingonly", FieldKind::Bool),
    ("tag args", FieldKind::Texts),
    ("state", FieldKind::Choice(&["any", "passing", "warning", "critical"])),
    ("handler_type", FieldKind::Choice(&["script", "http"])),
    ("http_handler_config", FieldKind::Object(HTTP_HANDLER)),
    ("namespace partition", TENANCY),
];

const HTTP_HANDLER: ObjectSchema = &[
    ("path method", FieldKind::Text),
    ("header", FieldKind::Map(&FieldKind::Texts)),
    ("timeout", FieldKind::Duration),
    ("tls_skip_verify", FieldKind::Bool),
];
