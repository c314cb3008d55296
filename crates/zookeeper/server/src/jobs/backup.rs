//! The server's part in `quorate backup --local`: an exact snapshot that a quorum has confirmed.

use crate::jobs::export::{ExportedSnapshot, export_exactly};
use crate::jobs::restore::{InternalSession, OperatorIdentity};
use crate::service::SharedServerState;
use base::Zxid;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use storage::{Disk, StdDisk};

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
    let snapshot = export_exactly(state)?;
    let identity = match state.settings.config.ensemble {
        Some(_) => state.published.role_status().and_then(|it| it.ensemble_id_hex()),
        // A full disk must not prevent a backup. Retention then compares the files' contents.
        None => standalone_identity(state, snapshot.zxid)
            .inspect_err(|error| tracing::warn!(%error, "this backup has no identity"))
            .map(|identity| format!("{identity:016x}"))
            .ok(),
    };
    Ok((snapshot, identity))
}

/// A number that is lost or moved aside together with the snapshots, so that the backups of a new
/// history do not replace those of the old one.
fn standalone_identity(
    state: &SharedServerState,
    zxid: Zxid,
) -> Result<i64, Box<dyn std::error::Error>> {
    let dir = state.settings.dirs().snapshots();
    storage::write_number(&StdDisk, &dir.join(ZXID_FILE), zxid.0)?;
    let path = dir.join(IDENTITY_FILE);
    if let Some(identity) = storage::read_number(&StdDisk, &path)? {
        return Ok(identity);
    }
    let identity = (crate::jobs::migration::random_number()? >> 1).cast_signed();
    storage::write_number(&StdDisk, &path, identity)?;
    Ok(identity)
}

/// Drops a standalone server's identity if it starts behind its last backup, as it does after the
/// loss of its log. `dir` has the snapshots.
pub(crate) fn check_start_against_backup(disk: &impl Disk, dir: &Path, start: Zxid) {
    let path = dir.join(IDENTITY_FILE);
    if matches!(storage::read_number(disk, &path), Ok(None)) {
        return;
    }
    match storage::read_number(disk, &dir.join(ZXID_FILE)) {
        Ok(Some(saved)) if start.0 < saved => {
            tracing::warn!(%start, backup = %Zxid(saved), "the data is older than the last backup");
        }
        Ok(_) => return,
        Err(error) => tracing::warn!(%error, "cannot compare the data with the last backup"),
    }
    if let Err(error) = storage::write_text(disk, &path, None) {
        tracing::warn!(%error, "new backups may replace the earlier ones: move those aside");
    }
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

const IDENTITY_FILE: &str = "backupIdentity";
const ZXID_FILE: &str = "backupZxid";
const NO_QUORUM: &str = "no quorum confirms this member's state: try again, or on another member; \
                         --from-data saves its files as they are";

#[cfg(test)]
mod tests {
    use super::{IDENTITY_FILE, StdDisk, ZXID_FILE, Zxid, check_start_against_backup};

    #[test]
    fn the_identity_stays_only_if_the_data_includes_the_last_backup() {
        for (saved, stays) in [("7", true), ("8", false), ("damaged", false)] {
            let dir = tempfile::tempdir().unwrap();
            std::fs::write(dir.path().join(IDENTITY_FILE), "1").unwrap();
            std::fs::write(dir.path().join(ZXID_FILE), saved).unwrap();
            check_start_against_backup(&StdDisk, dir.path(), Zxid(7));
            assert_eq!(dir.path().join(IDENTITY_FILE).exists(), stays, "{saved}");
        }
    }
}
