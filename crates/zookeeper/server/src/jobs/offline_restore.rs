//! Restores a backup into a stopped server's directories. [`node::migration`] does the work.

use crate::jobs::migration::{MigrationError, migration_from_config, probe_members, random_number};
use crate::peers::other_members::{self, MemberProbeResults};
use crate::settings::{Settings, engine};
use config::Config;
use node::migration::{EngineDirs, RestoreOrigin};
use node::{EngineKind, SnapshotTask};
use std::path::PathBuf;
use storage::{DirLock, StdDisk};
use tree::Tree;

/// A stopped server, standalone or not. Its directories are locked.
pub struct RestoreTarget {
    settings: Settings,
    _locks: Vec<DirLock>,
}

impl RestoreTarget {
    /// Creates the server's directories if necessary, and locks them.
    ///
    /// # Errors
    /// If the server is running, or a directory cannot be used.
    pub fn lock(mut config: Config) -> Result<RestoreTarget, MigrationError> {
        let locks = engine::lock_dirs(&mut config, true)?;
        Ok(RestoreTarget { settings: Settings::new(config, String::new()), _locks: locks })
    }

    /// The server's directories.
    #[must_use]
    pub fn dirs(&self) -> EngineDirs {
        engine::engine_dirs(&self.settings)
    }

    /// Finds out whether the other members run; `None` for a standalone server.
    ///
    /// # Errors
    /// If the certificates or keys for connections between members cannot be used.
    pub fn probe_other_members(&self) -> Result<Option<MemberProbeResults>, MigrationError> {
        let config = &self.settings.config;
        let Some(ensemble) = &config.ensemble else { return Ok(None) };
        let stored = Vec::from_iter(other_members::saved_server_lines(&config.storage.data_dir));
        probe_members(config, ensemble.me, &ensemble.committed, stored).map(Some)
    }

    /// Makes `tree` the server's data. Returns the directories that now hold the old data.
    ///
    /// # Errors
    /// If the disk fails. The call can then be repeated.
    pub fn restore(
        &self,
        mut tree: Tree,
        origin: &RestoreOrigin,
    ) -> Result<Vec<PathBuf>, MigrationError> {
        let settings = &self.settings;
        if settings.config.ensemble.is_some() {
            let migration = migration_from_config(settings.config.clone())?;
            return Ok(migration.restore(
                &StdDisk,
                (settings.engine(), origin),
                tree,
                random_number()?,
            )?);
        }
        origin.begin_history(&mut tree);
        tree.init_config(b"", base::Zxid::ZERO, origin.time);
        Ok(self.dirs().replace_data(&StdDisk, (EngineKind::Zab, origin), || {
            let dir = settings.dirs().snapshots();
            SnapshotTask::take(StdDisk, &dir, &tree, settings.snapshot_options())?;
            Ok(())
        })?)
    }
}
