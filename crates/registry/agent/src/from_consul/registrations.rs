//! Takes over the services and checks that programs have registered with Consul on this host.
//!
//! Consul keeps them across a restart, in the files `services/HASH`, `checks/HASH` and
//! `checks/state/HASH`. So programs such as Patroni register only once, and would be missing from
//! discovery after the move.

use crate::host::clock::wall_time;
use crate::host::start::StartError;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};
use std::fs;
use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::SystemTime;

type Fields = Map<String, Value>;

/// A request that repeats a registration.
pub(crate) struct SavedRegistration {
    /// The id of the service or check.
    pub(crate) id: String,
    pub(crate) path: String,
    /// The token of the original request. It limits what an alias check may see.
    pub(crate) token: String,
    pub(crate) body: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ServiceFile {
    #[serde(default)]
    token: String,
    service: Fields,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct CheckFile {
    #[serde(default)]
    token: String,
    pub(crate) check: SavedCheck,
    /// How the check runs. A maintenance mode has none.
    chk_type: Option<Fields>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct CheckStateFile {
    #[serde(rename = "CheckID")]
    id: String,
    status: String,
    output: String,
    /// In seconds since 1970.
    expires: i64,
}

#[derive(Clone, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(crate) struct SavedCheck {
    #[serde(rename = "CheckID")]
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) notes: String,
    #[serde(rename = "ServiceID")]
    pub(crate) service: String,
}

/// The registrations that Consul has saved after `since`, when this agent last saved its own
/// records. A client may have removed the older ones here. A service's request includes its checks,
/// so that it is never offered without one of them.
pub(crate) fn read_registrations(
    data_dir: &Path,
    check_files: Vec<(CheckFile, SystemTime)>,
    since: Option<SystemTime>,
) -> Result<Vec<SavedRegistration>, StartError> {
    let mut checks = Vec::new();
    for (file, _) in check_files {
        if file.chk_type.is_some() {
            checks.push(file);
        }
    }
    let mut registrations = Vec::new();
    for (file, _) in read_newer_files::<ServiceFile>(&data_dir.join("services"), since)? {
        let id = file.service.get("ID").and_then(Value::as_str).unwrap_or_default().to_owned();
        let own_checks = checks.extract_if(.., |it| it.check.service == id);
        let own_checks = own_checks.map(|it| check_fields(&it).into()).collect();
        registrations.push(SavedRegistration {
            id,
            path: "/v1/agent/service/register".to_owned(),
            token: file.token,
            body: service_body(file.service, own_checks),
        });
    }
    for file in checks {
        let mut fields = check_fields(&file);
        fields.insert("ServiceID".to_owned(), file.check.service.into());
        registrations.push(SavedRegistration {
            id: file.check.id,
            path: "/v1/agent/check/register".to_owned(),
            token: file.token,
            body: Value::Object(fields).to_string(),
        });
    }
    Ok(registrations)
}

/// Repeats the last report of each TTL check, unless that has expired.
pub(crate) fn read_ttl_reports(
    data_dir: &Path,
    since: Option<SystemTime>,
) -> Result<Vec<SavedRegistration>, StartError> {
    let now = wall_time().0 / 1_000;
    let mut reports = Vec::new();
    for (file, _) in read_newer_files::<CheckStateFile>(&data_dir.join("checks/state"), since)? {
        if file.expires > now {
            reports.push(SavedRegistration {
                path: format!("/v1/agent/check/update/{}", web::percent_encode(&file.id)),
                id: file.id,
                token: String::new(),
                body: json!({ "Status": file.status, "Output": file.output }).to_string(),
            });
        }
    }
    Ok(reports)
}

fn service_body(mut saved: Fields, checks: Vec<Value>) -> String {
    let name = saved.remove("Service").unwrap_or_default();
    // `Kind` makes the agent refuse a mesh proxy.
    saved.retain(|field, _| field == "Kind" || SERVICE_FIELDS.contains(&field.as_str()));
    saved.insert("Name".to_owned(), name);
    saved.insert("Checks".to_owned(), checks.into());
    Value::Object(saved).to_string()
}

fn check_fields(file: &CheckFile) -> Fields {
    let mut fields = file.chk_type.clone().unwrap_or_default();
    // Consul saves the fields of all kinds of checks, also of those that agents lack.
    fields.retain(|_, value| !is_unset(value));
    // That is the status at the registration. The check may have failed since.
    fields.remove("Status");
    fields.insert("CheckID".to_owned(), file.check.id.as_str().into());
    fields.insert("Name".to_owned(), file.check.name.as_str().into());
    fields
}

fn is_unset(value: &Value) -> bool {
    value.is_null() || *value == "" || *value == 0 || *value == false
}

/// The JSON files in a directory that were written after `since`, each with that time.
pub(crate) fn read_newer_files<T: DeserializeOwned>(
    directory: &Path,
    since: Option<SystemTime>,
) -> Result<Vec<(T, SystemTime)>, StartError> {
    let unreadable = |error| StartError::Takeover(directory.to_owned(), error);
    let entries = match fs::read_dir(directory) {
        Ok(entries) => entries,
        // In a directory that was never Consul's, `checks` is a file of this agent.
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        Err(error) => return Err(unreadable(error)),
    };
    let mut files = Vec::new();
    for entry in entries {
        let path = entry.map_err(unreadable)?.path();
        // Consul has not finished writing such a file.
        if path.extension().is_some_and(|extension| extension == "tmp") {
            continue;
        }
        let file = read_if_newer(&path, since);
        files.extend(file.map_err(|error| StartError::Takeover(path, error))?);
    }
    Ok(files)
}

/// The contents of a JSON file and the time of its last write, if that is after `since`.
pub(crate) fn read_if_newer<T: DeserializeOwned>(
    path: &Path,
    since: Option<SystemTime>,
) -> io::Result<Option<(T, SystemTime)>> {
    let metadata = fs::metadata(path)?;
    let written = metadata.modified()?;
    if metadata.is_dir() || Some(written) <= since {
        return Ok(None);
    }
    Ok(Some((serde_json::from_slice(&fs::read(path)?)?, written)))
}

/// The fields of a service in Consul that a registration has too.
pub(crate) const SERVICE_FIELDS: &[&str] = &[
    "ID",
    "Service",
    "Tags",
    "Address",
    "TaggedAddresses",
    "Meta",
    "Port",
    "Ports",
    "SocketPath",
    "Weights",
    "EnableTagOverride",
];
