//! Takes over the maintenance modes that Consul has saved in the data directory of this host.
//!
//! Consul keeps each in a file `checks/HASH`. Without them, an instance that an operator has taken
//! out of service would get traffic again when its host moves.

use crate::from_consul::registrations::{CheckFile, SavedCheck};
use registry::model::{Check, RecordKey, RecordValue, Status, is_maintenance};
use std::time::{SystemTime, UNIX_EPOCH};

/// The maintenance checks in these files, each of which comes with the time when Consul wrote it.
pub(crate) fn maintenance_checks(
    check_files: &[(CheckFile, SystemTime)],
    node: &str,
) -> Vec<(RecordKey, RecordValue)> {
    let mut records = Vec::new();
    for (file, written) in check_files {
        let SavedCheck { id, name, notes, service } = file.check.clone();
        if !is_maintenance(&id) {
            continue;
        }
        tracing::info!(check = id, "maintenance mode stays enabled, as it was in Consul");
        let since_epoch = written.duration_since(UNIX_EPOCH).unwrap_or_default();
        let check = Check {
            name,
            service: Some(service).filter(|id| !id.is_empty()),
            status: Status::Critical,
            notes,
            kind: "maintenance".to_owned(),
            since_ms: since_epoch.as_millis().try_into().unwrap_or_default(),
            ..Check::default()
        };
        records.push((RecordKey::Check(node.to_owned(), id), RecordValue::Check(check)));
    }
    records
}
