//! Replaces a stopped server's data with a backup, as the first state of a new ensemble.
//!
//! History must not go back under a client. So the new ensemble has none of the old sessions, a
//! later epoch, and another identity. Its members derive the same state from the backup and a
//! [`RestoreOrigin`], without contact with each other.
//!
//! A marker file stops the server from starting until the restore is complete. An interrupted
//! restore is simply repeated, because the backup still exists.

use super::new_ensemble::{begin_epoch, write_zab_identity};
use super::source::{LastLogPosition, MigrationSourceData};
use super::{DataSummary, EngineDirs, EngineMigration, MigrateError, target};
use base::{WallTime, Zxid};
use broadcast::EngineKind;
use std::path::PathBuf;
use storage::{Disk, Error, list_snapshots, read_number, read_text, write_text};
use tree::Tree;

/// What the members of a restored ensemble must agree on, besides the backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestoreOrigin {
    /// The epoch of the first zxid. It must be later than any that the lost ensemble has used:
    /// see [`RestoreEpochRule`](super::RestoreEpochRule).
    pub epoch: u32,
    /// A random number, which becomes the identity.
    pub identity: u64,
    /// When the first member was restored.
    pub time: WallTime,
}

impl RestoreOrigin {
    /// Ends all sessions, and moves the tree to the new epoch.
    pub fn begin_history(&self, tree: &mut Tree) {
        begin_epoch(tree, self.first_zxid(), self.time);
    }

    /// Writes the files by which ZAB members tell this ensemble from the lost one.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn write_zab_identity<D: Disk>(&self, disk: &D, dirs: &EngineDirs) -> Result<(), Error> {
        write_zab_identity(disk, &dirs.member, self.identity, self.epoch)
    }

    /// The zxid of the restored state.
    #[must_use]
    pub fn first_zxid(&self) -> Zxid {
        Zxid(i64::from(self.epoch) << 32 | 1)
    }
}

impl EngineDirs {
    /// The marker file of an interrupted restore, if there is one.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn interrupted_restore<D: Disk>(&self, disk: &D) -> Result<Option<PathBuf>, Error> {
        let marker = self.member.data.join(RESTORING);
        Ok(read_text(disk, &marker)?.map(|_| marker))
    }

    /// Whether a restore from this origin was completed here, and its data is still present.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn has_restored<D: Disk>(&self, disk: &D, origin: &RestoreOrigin) -> Result<bool, Error> {
        let text = read_text(disk, &self.member.data.join(RESTORED))?;
        Ok(text == Some(restored_text(origin))
            && self.interrupted_restore(disk)?.is_none()
            && matches!(self.active_engine(disk), Ok(Some(_))))
    }

    /// The latest epoch that the names and small files of the old data show. They may be damaged,
    /// so errors are ignored.
    pub fn latest_epoch<D: Disk>(&self, disk: &D) -> u32 {
        let of_engine = |engine| list_snapshots(disk, &self.of(engine).snapshots()).ok();
        let snapshots = EngineKind::ALL.into_iter().filter_map(of_engine).flatten();
        let logs = storage::list_logs(disk, &self.member.logs()).into_iter().flatten();
        let zxids = snapshots.map(|it| it.zxid).chain(logs.map(|it| it.first));
        let accepted = read_number(disk, &self.member.snapshots().join("acceptedEpoch"));
        let accepted = accepted.ok().flatten().and_then(|epoch| u32::try_from(epoch).ok());
        zxids.map(Zxid::epoch).chain(accepted).max().unwrap_or(0)
    }

    /// Moves the data of all engines aside, and calls `write` for the new data. Returns the
    /// directories that now hold the old data.
    ///
    /// # Errors
    /// If the disk fails. The server then does not start until a later call has succeeded.
    pub fn replace_data<D: Disk>(
        &self,
        disk: &D,
        (engine, origin): (EngineKind, &RestoreOrigin),
        write: impl FnOnce() -> Result<(), MigrateError>,
    ) -> Result<Vec<PathBuf>, MigrateError> {
        let (marker, dirs) = (self.member.data.join(RESTORING), self.of(engine));
        write_text(disk, &marker, Some("`quorate restore` has not finished: run it again.\n"))?;
        let (number, mut set_aside) = (self.unused_archive_number(disk)?, Vec::new());
        let engines = EngineKind::ALL.into_iter().map(|engine| self.of(engine));
        for old in engines.chain([self.recovery_copy().member]) {
            set_aside.append(&mut target::archive_files(disk, &old, number)?);
        }
        self.write_marker(disk, None)?;
        target::make_dirs(disk, &dirs, storage::RecoveryOptions::default())?;
        storage::mark_lost(disk, &dirs, false)?;
        write_text(disk, &dirs.data.join(storage::DIVERGED), None)?;
        write()?;
        write_text(disk, &self.member.data.join(RESTORED), Some(&restored_text(origin)))?;
        write_text(disk, &marker, None)?;
        Ok(set_aside)
    }
}

impl EngineMigration {
    /// Makes `tree` this member's data. The members are those of the configuration file. `random`
    /// must differ between members. Returns the directories that now hold the old data.
    ///
    /// # Errors
    /// As for [`EngineDirs::replace_data`].
    pub fn restore<D: Disk>(
        &self,
        disk: &D,
        (engine, origin): (EngineKind, &RestoreOrigin),
        mut tree: Tree,
        random: u64,
    ) -> Result<Vec<PathBuf>, MigrateError> {
        if engine != EngineKind::Zab && self.initial.has_groups() {
            return Err(MigrateError::Groups);
        }
        origin.begin_history(&mut tree);
        let version = if self.keeper.reconfig_enabled { origin.first_zxid() } else { Zxid::ZERO };
        let membership = self.initial.clone().with_version(version.0);
        tree.init_config(membership.to_string().as_bytes(), version, origin.time);
        let end = LastLogPosition::Epoch(origin.epoch.into());
        let summary = DataSummary::of(engine, end, &tree, &membership);
        let source =
            MigrationSourceData { tree, membership, summary, is_lost: false, term: (0, 0) };
        self.dirs.replace_data(disk, (engine, origin), || {
            if engine == EngineKind::Zab {
                origin.write_zab_identity(disk, &self.dirs)?;
            }
            let registers = replication::member_registers(self.me, random, origin.identity);
            self.write_target_data(disk, engine, &source, &registers)
        })
    }
}

fn restored_text(origin: &RestoreOrigin) -> String {
    format!("{:016x}\n", origin.identity)
}

/// The files in `dataDir` that mark a restore in progress, and name the last complete one.
const RESTORING: &str = "quorate.restoring";
const RESTORED: &str = "quorate.restored";
