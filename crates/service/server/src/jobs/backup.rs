//! The server's part in `quorate backup --local`: an exact snapshot that a quorum has confirmed.

use crate::jobs::export::{ExportedSnapshot, export_exactly};
use crate::jobs::restore::{InternalSession, OperatorIdentity};
use crate::service::SharedServerState;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::StdDisk;

/// A snapshot with every write that was acknowledged before this call, and the ensemble's identity.
///
/// # Errors
/// A message for the operator.
pub(crate) fn take_backup(
    state: &Arc<SharedServerState>,
) -> Result<(ExportedSnapshot, Option<String>), String> {
    if state.settings.config.ensemble.is_some() {
        if !state.published.role_status().is_some_and(|it| it.status.serving) {
            return Err(NO_QUORUM.to_owned());
        }
        let operator = OperatorIdentity { address: Ipv4Addr::LOCALHOST.into(), ids: Vec::new() };
        InternalSession::catch_up_with_quorum(state, &operator).map_err(|_| NO_QUORUM)?;
    }
    let identity = match state.settings.config.ensemble {
        Some(_) => state.published.role_status().and_then(|it| it.ensemble_id_hex()),
        None => Some(format!("{:016x}", standalone_identity(state).map_err(|it| it.to_string())?)),
    };
    Ok((export_exactly(state)?, identity))
}

/// A number that is lost or moved aside together with the snapshots, so that the backups of a new
/// history do not replace those of the old one.
fn standalone_identity(state: &SharedServerState) -> Result<i64, Box<dyn std::error::Error>> {
    let path = state.settings.dirs().snapshots().join("backupIdentity");
    if let Some(identity) = storage::read_number(&StdDisk, &path)? {
        return Ok(identity);
    }
    let identity = (crate::jobs::migration::random_number()? >> 1).cast_signed();
    storage::write_number(&StdDisk, &path, identity)?;
    Ok(identity)
}

/// Records that a command has stored and verified a backup of the state at this Unix time.
pub(crate) fn record_backup(state: &SharedServerState, seconds: i64) {
    state.published.last_backup.store(seconds, Ordering::Relaxed);
    if let Err(error) = storage::write_number(&StdDisk, &record_path(state), seconds) {
        tracing::warn!(%error, "cannot record the time of the backup");
    }
}

/// Publishes the time that an earlier process has recorded.
pub(crate) fn load_last_backup(state: &SharedServerState) {
    match storage::read_number(&StdDisk, &record_path(state)) {
        Ok(seconds) => state.published.last_backup.store(seconds.unwrap_or(0), Ordering::Relaxed),
        Err(error) => tracing::warn!(%error, "cannot read the time of the last backup"),
    }
}

fn record_path(state: &SharedServerState) -> PathBuf {
    state.settings.config.storage.data_dir.join("quorate.last-backup")
}

const NO_QUORUM: &str = "no quorum confirms this member's state: try again, or on another member; \
                         --from-data saves its files as they are";
