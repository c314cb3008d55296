//! Operations on a stopped server's data, for `quorate migrate` and `quorate recover`.
//! [`node::migration`] does the work; this module finds the directories and locks them.

use crate::peers;
use crate::peers::other_members;
use crate::peers::other_members::MemberProbeResults;
use crate::process::clock::Clock;
use crate::settings::Settings;
use crate::settings::engine;
use crate::settings::start_error::StartError;
use config::Config;
use node::EngineKind;
use node::migration::{
    DataSummary, EngineDirs, EngineMigration, MigrateError, MigrationReport, SurvivorData,
};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use storage::{DataDirs, DirLock, LockError, StdDisk};
use wire::quorum::Membership;

/// Why the data was not migrated.
#[derive(Debug, thiserror::Error)]
pub enum MigrationError {
    /// The server is running, or its directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] LockError),
    /// The configuration is for a standalone server.
    #[error(
        "a standalone server has neither an engine nor a quorum: give it a server line, a myid and \
         standaloneEnabled=false"
    )]
    Alone,
    /// ZAB takes its membership from the configuration file, and that file lists other voters
    /// besides this server.
    #[error(
        "with ZAB the server lines define the voters: keep only this server's line, as a \
         participant, set standaloneEnabled=false, and run this again"
    )]
    OtherVoters,
    /// The configuration in the member's data directory is unusable.
    #[error(transparent)]
    Configuration(Box<StartError>),
    /// The data does not allow the migration, or the disk failed.
    #[error("{0}")]
    Data(#[from] MigrateError),
}

impl MigrationError {
    /// The process exit code, with the same meanings as for `quorate serve`.
    #[must_use]
    pub fn exit_code(&self) -> u8 {
        match self {
            MigrationError::Configuration(error) => error.exit_code(),
            MigrationError::DataDir(_) => 3,
            MigrationError::Alone
            | MigrationError::OtherVoters
            | MigrationError::Data(MigrateError::Groups) => 2,
            MigrationError::Data(_) => 1,
        }
    }
}

/// A stopped server. It cannot be started while this value exists, because its directories are
/// locked.
pub struct LockedServerData {
    migration: EngineMigration,
    engine: EngineKind,
    config: Config,
    _locks: Vec<DirLock>,
}

impl LockedServerData {
    /// Locks the directories of a server.
    ///
    /// # Errors
    /// If the server is running, or is not a member of an ensemble.
    pub fn lock_directories(mut config: Config) -> Result<LockedServerData, MigrationError> {
        let locks = engine::lock_dirs(&mut config, false)?;
        let engine = config.ensemble.as_ref().map_or(EngineKind::Zab, |it| it.engine.kind);
        let migration = migration_from_config(config.clone())?;
        Ok(LockedServerData { migration, engine, config, _locks: locks })
    }

    /// Reads the data from which a new ensemble would start. Writes nothing.
    ///
    /// # Errors
    /// If the data is missing or invalid.
    pub fn read_survivor(&self) -> Result<SurvivorData, MigrationError> {
        Ok(self.migration.survivor(&StdDisk, self.engine)?)
    }

    /// Connects to the other members, to find out whether they run. They are those of the
    /// configuration file, and those that the data directory lists.
    ///
    /// # Errors
    /// If the certificates or keys for connections between members cannot be used.
    pub fn probe_other_members(
        &self,
        survivor: &SurvivorData,
    ) -> Result<MemberProbeResults, MigrationError> {
        let copied = other_members::saved_server_lines(&self.config.storage.data_dir);
        if copied.is_none() {
            // ZooKeeper and earlier releases leave no copy, and the operator edits the file next.
            other_members::save_server_lines(&self.config);
        }
        let stored = survivor.stored_membership().into_iter().chain(copied).collect();
        probe_members(&self.config, self.migration.me, &self.migration.initial, stored)
    }

    /// Checks that this server would be the only voter after [`LockedServerData::force_new_ensemble`].
    ///
    /// # Errors
    /// If its configuration file must be edited first.
    pub fn check_recoverable(&self) -> Result<(), MigrationError> {
        let is_alone = self.migration.initial.voters().eq([self.migration.me.0.cast_signed()]);
        if is_alone || self.engine != EngineKind::Zab {
            Ok(())
        } else {
            Err(MigrationError::OtherVoters)
        }
    }

    /// Makes this server the only voter of a new ensemble. Returns the paths to which the old data
    /// was moved.
    ///
    /// # Errors
    /// If the disk fails. The call can then be retried.
    pub fn force_new_ensemble(
        &self,
        survivor: SurvivorData,
    ) -> Result<Vec<PathBuf>, MigrationError> {
        let random = random_number()?;
        let set_aside =
            self.migration.force_new_ensemble(&StdDisk, survivor, random, Clock::start().wall())?;
        // The recovery copy now holds only empty directories and marker files, so a failure to
        // remove it is harmless.
        let _ = std::fs::remove_dir_all(self.migration.dirs.recovery_copy().member.data);
        Ok(set_aside)
    }

    /// Reads which engine's data is active, and its position. Writes nothing.
    ///
    /// # Errors
    /// If the data is missing or invalid.
    pub fn summarize_data(&self) -> Result<DataSummary, MigrationError> {
        Ok(self.migration.check(&StdDisk)?)
    }

    /// Migrates data to the format of the engine given in `to`. The source is this server's own
    /// data or, if `from_data` is set, a copy of another server's `dataDir`.
    ///
    /// # Errors
    /// If the data does not allow the migration, or the disk fails. After a disk error the call can
    /// be retried.
    pub fn migrate(
        &self,
        to: EngineKind,
        from_data: Option<&Path>,
    ) -> Result<MigrationReport, MigrationError> {
        let from = from_data.map(|dir| EngineDirs { member: DataDirs::single(dir) });
        Ok(self.migration.run(&StdDisk, to, from.as_ref())?)
    }
}

/// A number from the operating system's source of randomness.
///
/// # Errors
/// If that source fails.
pub fn random_number() -> Result<u64, MigrationError> {
    let rng = crate::process::seeded_rng().map_err(StartError::System);
    Ok(rng.map_err(|error| MigrationError::Configuration(Box::new(error)))?.next_u64())
}

/// Connects to the members that the file lists, and to those of the `stored` memberships.
pub(super) fn probe_members(
    config: &Config,
    me: base::NodeId,
    listed: &Membership,
    stored: Vec<Membership>,
) -> Result<MemberProbeResults, MigrationError> {
    let (settings, me) = (Settings::new(config.clone(), String::new()), me.0.cast_signed());
    let results = MemberProbeResults::collect(me, listed, stored, |membership| {
        peers::probe_members_once(settings.peer_settings()?, me, settings.engine(), membership)
            .map_err(StartError::System)
    });
    results.map_err(|error| MigrationError::Configuration(Box::new(error)))
}

pub(super) fn migration_from_config(config: Config) -> Result<EngineMigration, MigrationError> {
    let mut settings = Settings::new(config, String::new());
    let (dirs, data_dir) =
        (engine::engine_dirs(&settings), settings.config.storage.data_dir.clone());
    let has_reconfig = settings.config.features.reconfig;
    let Some(ensemble) = &mut settings.config.ensemble else { return Err(MigrationError::Alone) };
    if has_reconfig {
        let adopted =
            crate::settings::configuration::adopt_stored_config(&StdDisk, &data_dir, ensemble);
        adopted.map_err(|error| MigrationError::Configuration(Box::new(error)))?;
    }
    let (me, initial) = (ensemble.me, ensemble.committed.clone());
    Ok(EngineMigration {
        dirs,
        me,
        cluster: engine::journal_identity(ensemble).cluster,
        initial,
        recovery: settings.recovery_options(),
        tree: settings.tree_config(),
        keeper: Arc::clone(&settings.keeper),
        snapshot: settings.snapshot_options(),
        journal: storage::journal::Options::default(),
    })
}
