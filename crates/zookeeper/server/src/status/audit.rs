//! Writes audit records as log lines with their own target, `audit`, so that the program that runs
//! the server decides where they go.

use nix::unistd::{User, getuid};
use std::sync::LazyLock;
use trace::{AuditRecord, Outcome};

/// Writes one record. Failures are logged at error level, as in ZooKeeper.
pub fn write_audit(record: &AuditRecord) {
    let line = record.line(&PROCESS_USER_NAME);
    if record.outcome == Outcome::Failure {
        tracing::error!(target: "audit", "{line}");
    } else {
        tracing::info!(target: "audit", "{line}");
    }
}

/// The name of the user that the server runs as, or the numeric id if it has no name.
static PROCESS_USER_NAME: LazyLock<String> = LazyLock::new(process_user_name);

fn process_user_name() -> String {
    let id = getuid();
    match User::from_uid(id) {
        Ok(Some(user)) => user.name,
        Ok(None) | Err(_) => id.to_string(),
    }
}
