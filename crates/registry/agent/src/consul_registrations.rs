//! Takes over the services and checks that programs have registered with Consul on this host.
//!
//! Consul keeps them across a restart, in the files `services/HASH` and `checks/HASH`. So programs
//! such as Patroni register only once, and would be missing from discovery after the move.

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use std::fs;
use std::path::Path;
use std::time::SystemTime;

type Fields = Map<String, Value>;

/// A request that repeats a registration.
pub(crate) struct SavedRegistration {
    /// The id of the service or check.
    pub(crate) id: String,
    pub(crate) path: &'static str,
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
) -> Vec<SavedRegistration> {
    let mut checks = Vec::new();
    for (file, _) in check_files {
        if file.chk_type.is_some() {
            checks.push(file);
        }
    }
    let mut registrations = Vec::new();
    for (file, _) in read_newer_files::<ServiceFile>(&data_dir.join("services"), since) {
        let id = file.service.get("ID").and_then(Value::as_str).unwrap_or_default().to_owned();
        let own_checks = checks.extract_if(.., |it| it.check.service == id);
        let own_checks = own_checks.map(|it| check_fields(&it).into()).collect();
        registrations.push(SavedRegistration {
            id,
            path: "/v1/agent/service/register",
            token: file.token,
            body: service_body(file.service, own_checks),
        });
    }
    for file in checks {
        let mut fields = check_fields(&file);
        fields.insert("ServiceID".to_owned(), file.check.service.into());
        registrations.push(SavedRegistration {
            id: file.check.id,
            path: "/v1/agent/check/register",
            token: file.token,
            body: Value::Object(fields).to_string(),
        });
    }
    registrations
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
) -> Vec<(T, SystemTime)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        let Ok(written) = metadata.modified() else { continue };
        if !metadata.is_file() || Some(written) <= since {
            continue;
        }
        let path = entry.path();
        match read_json(&path) {
            Ok(file) => files.push((file, written)),
            Err(error) => tracing::warn!(path = %path.display(), %error, "ignoring Consul's file"),
        }
    }
    files
}

pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> std::io::Result<T> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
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
    "Weights",
    "EnableTagOverride",
];
