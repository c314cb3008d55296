//! Migrates a stopped member's data from one engine to another. The tree, its sessions and its ACLs
//! are unchanged.
//!
//! A migration to Raft writes two things: a snapshot of everything in ZooKeeper's files, and a
//! journal whose log begins after that snapshot. The last zxid becomes both the index and the
//! position of the log's base, and the zxid's epoch becomes the term. Members with the same state
//! therefore get the same base and the same history number (`raft::HISTORY`), and accept each
//! other.
//!
//! A migration to ZooKeeper's files writes a snapshot of everything in Raft's files, including
//! uncommitted entries. The new epoch is the last term or the epoch of the last zxid, whichever is
//! higher. This makes a ZAB election prefer the same member as a Raft election would. In both
//! directions, the stopped member's whole log is migrated, whether or not its entries were
//! committed.
//!
//! The migration does not modify the old data. It moves that data aside once the new data is
//! durable. A marker file (see the `note` module) records the migration's progress for the next
//! start and for a retry.
//!
//! # Invariants
//!
//! - After a crash at any point, exactly one version of the data, the old or the new, is valid and
//!   complete.

mod frozen;
mod history;
mod marker;
mod new_ensemble;
mod past_log;
pub mod pending_epoch;
mod rank;
mod restore;
mod restore_epoch;
mod source;
mod target;
#[cfg(test)]
mod tests;
pub mod transactions;

pub use history::PointInTimeReader;
pub use marker::EngineDirs;
pub use new_ensemble::SurvivorData;
pub use rank::SurvivorLogPosition;
pub use restore::RestoreOrigin;
pub use restore_epoch::{RestoreEpochError, RestoreEpochRule};
pub use source::{DataSummary, LastLogPosition};

use crate::engines::offline_engine_log;
use crate::{RecoverError, SnapshotOptions};
use base::{NodeId, Zxid};
use broadcast::EngineKind;
use marker::{MigrationMarker, has_data};
use source::{MigrationSourceData, ReadStrictness};
use std::path::PathBuf;
use std::sync::Arc;
use storage::journal::Options;
use storage::{Disk, RecoveryOptions};
use wire::quorum::Membership;

/// The configuration of a migration.
#[derive(Clone, Debug)]
pub struct EngineMigration {
    /// The directories in which this member keeps its data.
    pub dirs: EngineDirs,
    /// This member's id.
    pub me: NodeId,
    /// The cluster id, as stored in its journals.
    pub cluster: [u8; 16],
    /// The members in the configuration file. They apply if the tree holds no membership.
    pub initial: Membership,
    /// How the old data is read.
    pub recovery: RecoveryOptions,
    /// How the tree is built.
    pub tree: tree::Config,
    /// The service settings with which requests are executed.
    pub keeper: Arc<keeper::Config>,
    /// How snapshots are written.
    pub snapshot: SnapshotOptions,
    /// How journals are written.
    pub journal: Options,
}

/// The result of a migration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MigrationReport {
    /// A summary of the migrated data. `None` if an earlier call had written everything and this
    /// call only had to finish the migration.
    pub standing: Option<DataSummary>,
    /// The directories that now hold the old data.
    pub set_aside: Vec<PathBuf>,
}

/// Why the data was not migrated. Either nothing was changed, or a marker file was left from which
/// the next call can resume.
#[derive(Debug, thiserror::Error)]
pub enum MigrateError {
    /// There is no data to migrate.
    #[error(
        "{}: no data for engine={engine}: specify the dataDir of a member that has it",
        dir.display()
    )]
    NoData {
        /// The directory where the data was expected.
        dir: PathBuf,
        /// The name of the expected engine, or of several.
        engine: String,
    },
    /// The data already belongs to the target engine.
    #[error("{}: the data is already for engine={engine}: nothing to migrate", dir.display())]
    AlreadyThere {
        /// The directory of its snapshots.
        dir: PathBuf,
        /// The engine whose data it is.
        engine: EngineKind,
    },
    /// The target directories are not empty.
    #[error(
        "{}: files for engine={engine} already exist: to discard them, move them away and run this \
         again",
        dir.display()
    )]
    TargetInUse {
        /// The directory that is not empty.
        dir: PathBuf,
        /// The engine whose data it is.
        engine: EngineKind,
    },
    /// Data of two engines exists, and no marker file says which is valid.
    #[error(
        "found data for engine={} in {} and for engine={} in {}: move away the data that should \
         not be used",
        .0[0].0, .0[0].1.display(), .0[1].0, .0[1].1.display()
    )]
    TwoData(Box<[(EngineKind, PathBuf); 2]>),
    /// The journal belongs to another member.
    #[error(
        "{}: the journal belongs to member {found}, but this is member {me}: correct dataDir or \
         myid, or use --from-data to copy that directory",
        dir.display()
    )]
    OtherMember {
        /// The directory of the journal.
        dir: PathBuf,
        /// The member id recorded in the journal.
        found: u64,
        /// This member's id.
        me: u64,
    },
    /// The journal belongs to another cluster.
    #[error(
        "{}: the journal belongs to another cluster: correct dataDir or quorate.cluster",
        .0.display()
    )]
    OtherCluster(PathBuf),
    /// The member lost its data in the past. Its log may lack entries that it acknowledged, so the
    /// log must not be used as the ensemble's history.
    #[error(
        "{}: this member once lost its data, so its log may lack entries that it acknowledged: use \
         another member's data with --from-data",
        .0.display()
    )]
    Lost(PathBuf),
    /// The member has no journal, or has lost its data and has not caught up yet.
    #[error(
        "{}: the journal is missing, or its member has not caught up yet: specify the dataLogDir, \
         or use another member's data",
        .0.display()
    )]
    Incomplete(PathBuf),
    /// Another member's tree was only partly installed when the server stopped, or the log lacks
    /// the transactions that complete a fuzzy snapshot.
    #[error(
        "{}: a snapshot is not fully installed, or the log ends before it: start the server, let it \
         join its ensemble, stop it, and run this again",
        .0.display()
    )]
    HalfInstalled(PathBuf),
    /// Replaying the log gives a tree that does not match the log's digests.
    #[error(
        "{}: the tree's digest differs from the log's {mismatches} times: the data is damaged; use \
         another member's with --from-data",
        dir.display()
    )]
    Digest {
        /// The directory of the snapshots.
        dir: PathBuf,
        /// How many digests differ.
        mismatches: u64,
    },
    /// An entry of the log is not a transaction.
    #[error("{}: the entry at {at} is not a transaction: the data is damaged", dir.display())]
    Slot {
        /// The directory of the journal.
        dir: PathBuf,
        /// The zxid of the entry.
        at: Zxid,
    },
    /// The data comes from `restore --data-dir`. The other engines could not move it to its epoch.
    #[error(
        "{}: no server has started since `restore --data-dir`, so a migration could issue zxids \
         again: set the engine in zoo.cfg, and run `quorate restore FILE ZOO_CFG` instead",
        .0.display()
    )]
    PendingEpoch(PathBuf),
    /// Raft's term is too high for a ZooKeeper epoch.
    #[error("term {0} is too high for a ZooKeeper epoch")]
    Term(u64),
    /// The membership has groups or weights, which only ZAB supports.
    #[error("this engine does not support groups or weights: remove them first")]
    Groups,
    /// The old data cannot be recovered.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// The disk failed, or a file is damaged.
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

impl EngineMigration {
    /// Determines which engine's data is valid here, and summarizes it. Writes nothing.
    ///
    /// # Errors
    /// If there is no data, or the data is invalid.
    pub fn check<D: Disk>(&self, disk: &D) -> Result<DataSummary, MigrateError> {
        let engine = self.dirs.active_engine(disk)?.ok_or_else(|| self.dirs.no_data_error(None))?;
        Ok(self.read_source(disk, engine, None, ReadStrictness::Strict)?.summary)
    }

    /// Migrates data to the engine `to`. The source is this member's own data. If `from` is given,
    /// the source is instead a copy of another member's `dataDir`. The source data may belong to
    /// any engine other than `to`.
    ///
    /// # Errors
    /// [`MigrateError`] gives the reason. After a disk error, call this again: it resumes from the
    /// marker file.
    pub fn run<D: Disk>(
        &self,
        disk: &D,
        to: EngineKind,
        from: Option<&EngineDirs>,
    ) -> Result<MigrationReport, MigrateError> {
        let target = &self.dirs.of(to);
        if let Some(marker) = self.dirs.read_marker(disk)? {
            if has_data(disk, &self.dirs.of(marker.to))? {
                let archive_dirs = self.finish(disk, marker)?;
                if marker.to == to {
                    return Ok(MigrationReport { standing: None, set_aside: archive_dirs });
                }
            } else {
                // An earlier migration was interrupted before its data became valid. Remove its
                // leftovers.
                target::clear_dirs(disk, &self.dirs.of(marker.to))?;
                self.dirs.write_marker(disk, None)?;
            }
        }
        if from.is_none() && self.dirs.active_engine(disk)? == Some(to) {
            return Err(MigrateError::AlreadyThere { dir: target.snapshots(), engine: to });
        }
        if let Some(dir) = target::first_non_empty_dir(disk, target)? {
            return Err(MigrateError::TargetInUse { dir, engine: to });
        }
        let source = from.unwrap_or(&self.dirs).other_engine_with_data(disk, to)?;
        let source_dirs = from.unwrap_or(&self.dirs).of(source);
        if pending_epoch::read(disk, &source_dirs)?.is_some() {
            return Err(MigrateError::PendingEpoch(source_dirs.snapshots()));
        }
        let source = self.read_source(disk, source, from, ReadStrictness::Strict)?;
        let number = self.dirs.unused_archive_number(disk)?;
        let marker = MigrationMarker { to, number };
        target::make_dirs(disk, target, self.recovery)?;
        self.dirs.write_marker(disk, Some(marker))?;
        self.write_target_data(disk, to, &source, &[])?;
        let archive_dirs = self.finish(disk, marker)?;
        Ok(MigrationReport { standing: Some(source.summary), set_aside: archive_dirs })
    }

    fn write_target_data<D: Disk>(
        &self,
        disk: &D,
        to: EngineKind,
        source: &MigrationSourceData,
        registers: &[(&'static str, i64)],
    ) -> Result<(), MigrateError> {
        let dirs = &self.dirs.of(to);
        match offline_engine_log(to) {
            None => target::write_epochs(disk, dirs, source)?,
            Some(rules) => {
                let journal = (self.journal_identity(), self.journal);
                target::write_journal(disk, dirs, (rules, registers), journal, source)?;
            }
        }
        // The new data is valid as soon as its snapshot exists, so the snapshot is written last.
        target::write_tree(disk, dirs, source, self.snapshot)?;
        Ok(())
    }

    /// Moves the old data aside and removes the marker file.
    fn finish<D: Disk>(
        &self,
        disk: &D,
        marker: MigrationMarker,
    ) -> Result<Vec<PathBuf>, MigrateError> {
        let mut set_aside = Vec::new();
        for old in EngineKind::ALL.into_iter().filter(|old| *old != marker.to) {
            set_aside.append(&mut target::archive_files(disk, &self.dirs.of(old), marker.number)?);
        }
        self.dirs.write_marker(disk, None)?;
        Ok(set_aside)
    }
}
