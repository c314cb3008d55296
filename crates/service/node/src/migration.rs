//! Moves a stopped member's data from one engine to another. The tree, its sessions and its access
//! lists stay as they are.
//!
//! To Raft, the move writes a snapshot of everything that ZooKeeper's files hold, and a journal
//! whose log begins after that. The last zxid becomes both the index and the position of this
//! beginning, and its epoch becomes the term. So members with the same state get the same beginning
//! and the same number of their history (`raft::HISTORY`), and accept each other.
//!
//! To ZooKeeper's files, the move writes a snapshot of everything that Raft's hold, including
//! entries that are not decided yet. The new epoch is the last term or the epoch of the last zxid,
//! whichever is later, so that an election prefers the member that Raft's would. In both directions
//! the whole log of a stopped member counts as its history.
//!
//! The old data is only read, and is moved aside when the new data is durable. A note on the disk
//! (`note`) says how far a move has come, for the next start and for a repeated move. Guarantee:
//! after a crash at any point either the old or the new data counts, complete, and never both.

mod frozen;
mod history;
mod note;
mod rescue;
mod source;
mod target;
#[cfg(test)]
mod tests;

pub use history::History;
pub use note::EngineDirs;
pub use rescue::Survivor;
pub use source::{End, Standing};

use crate::{RecoverError, SnapshotOptions, stopped_log};
use base::{NodeId, Zxid};
use broadcast::EngineKind;
use note::{Note, has_data};
use source::{Reading, Source};
use std::path::PathBuf;
use std::sync::Arc;
use storage::journal::Options;
use storage::{Disk, RecoveryOptions};
use wire::quorum::Membership;

/// The configuration of a move.
#[derive(Clone, Debug)]
pub struct Migration {
    /// The directories in which this member keeps its data.
    pub dirs: EngineDirs,
    /// This member's number.
    pub me: NodeId,
    /// The cluster, as it is written in its journals.
    pub cluster: [u8; 16],
    /// The members of the configuration file. They count if the tree names no others.
    pub initial: Membership,
    /// How the old data is read.
    pub recovery: RecoveryOptions,
    /// How the tree is built.
    pub tree: tree::Config,
    /// The settings of the members' service, by which requests are worked out.
    pub keeper: Arc<keeper::Config>,
    /// How snapshots are written.
    pub snapshot: SnapshotOptions,
    /// How journals are written.
    pub journal: Options,
}

/// The result of a move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moved {
    /// How far the moved data was; `None` if an earlier call had written everything, and this one
    /// only had to end the move.
    pub standing: Option<Standing>,
    /// The directories in which the old data is now.
    pub set_aside: Vec<PathBuf>,
}

/// Why the data was not moved. Nothing was changed, or a note lets the next call go on.
#[derive(Debug, thiserror::Error)]
pub enum MigrateError {
    /// There is nothing to move.
    #[error(
        "{}: no data for engine={engine}: specify the dataDir of a member that has it",
        dir.display()
    )]
    NoData {
        /// The directory where it should be.
        dir: PathBuf,
        /// The name of the engine, or of several.
        engine: String,
    },
    /// The data belongs to the wanted engine already.
    #[error("{}: the data is already for engine={engine}: nothing to migrate", dir.display())]
    AlreadyThere {
        /// The directory of its snapshots.
        dir: PathBuf,
        /// The engine whose data it is.
        engine: EngineKind,
    },
    /// The directories of the new data are not empty.
    #[error(
        "{}: files for engine={engine} already exist: to discard them, move them away and run this \
         again",
        dir.display()
    )]
    TargetInUse {
        /// The directory with files in it.
        dir: PathBuf,
        /// The engine whose data it is.
        engine: EngineKind,
    },
    /// There is data of two engines, and no note says which counts.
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
        /// The member that the journal names.
        found: u64,
        /// This member.
        me: u64,
    },
    /// The journal belongs to another cluster.
    #[error(
        "{}: the journal belongs to another cluster: correct dataDir or quorate.cluster",
        .0.display()
    )]
    OtherCluster(PathBuf),
    /// The member has lost its data once. Its log may lack entries that it acknowledged, so it must
    /// not count as history.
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
    /// The tree of another member was only partly installed when the server stopped.
    #[error(
        "{}: a snapshot from the leader is not fully installed: start the server, let it join its \
         ensemble, stop it, and run this again",
        .0.display()
    )]
    HalfInstalled(PathBuf),
    /// The log leads to another tree than the digests in it say.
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
    /// Raft's term is too high for one of ZooKeeper's epochs.
    #[error("term {0} is too high for a ZooKeeper epoch")]
    Term(u64),
    /// The members have groups or weights, which only ZooKeeper's own protocol knows.
    #[error("this engine does not support groups or weights: remove them first")]
    Groups,
    /// The old data cannot be recovered.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// The disk failed, or a file is damaged.
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

impl Migration {
    /// Reads which engine's data counts here, and how far it is. Writes nothing.
    ///
    /// # Errors
    /// If there is no data, or something is wrong with it.
    pub fn check<D: Disk>(&self, disk: &D) -> Result<Standing, MigrateError> {
        let engine = self.dirs.in_force(disk)?.ok_or_else(|| self.dirs.no_data(None))?;
        Ok(self.source(disk, engine, None, Reading::Whole)?.standing)
    }

    /// Moves data to the engine `to`: this member's own, or with `from` that in a copy of another
    /// member's `dataDir`. It may be of any other engine.
    ///
    /// # Errors
    /// [`MigrateError`] says why not. After an error of the disk, call this again: it goes on from
    /// the note.
    pub fn run<D: Disk>(
        &self,
        disk: &D,
        to: EngineKind,
        from: Option<&EngineDirs>,
    ) -> Result<Moved, MigrateError> {
        let target = &self.dirs.of(to);
        if let Some(note) = self.dirs.note(disk)? {
            if has_data(disk, &self.dirs.of(note.to))? {
                let set_aside = self.finish(disk, note)?;
                if note.to == to {
                    return Ok(Moved { standing: None, set_aside });
                }
            } else {
                // An earlier move was interrupted before its data counted. What it has left is
                // removed.
                target::clear(disk, &self.dirs.of(note.to))?;
                self.dirs.take_note(disk, None)?;
            }
        }
        if from.is_none() && self.dirs.in_force(disk)? == Some(to) {
            return Err(MigrateError::AlreadyThere { dir: target.snapshots(), engine: to });
        }
        if let Some(dir) = target::in_use(disk, target)? {
            return Err(MigrateError::TargetInUse { dir, engine: to });
        }
        let source = from.unwrap_or(&self.dirs).other_than(disk, to)?;
        let source = self.source(disk, source, from, Reading::Whole)?;
        let number = self.dirs.free_number(disk)?;
        let note = Note { to, number };
        target::make_dirs(disk, target, self.recovery)?;
        self.dirs.take_note(disk, Some(note))?;
        self.write(disk, to, &source, &[])?;
        let set_aside = self.finish(disk, note)?;
        Ok(Moved { standing: Some(source.standing), set_aside })
    }

    fn write<D: Disk>(
        &self,
        disk: &D,
        to: EngineKind,
        source: &Source,
        registers: &[(&'static str, i64)],
    ) -> Result<(), MigrateError> {
        let dirs = &self.dirs.of(to);
        match stopped_log(to) {
            None => target::write_epochs(disk, dirs, source)?,
            Some(rules) => {
                let journal = (self.identity(), self.journal);
                target::write_journal(disk, dirs, (rules, registers), journal, source)?;
            }
        }
        // The new data counts as soon as its snapshot is there, so that is written last.
        target::write_tree(disk, dirs, source, self.snapshot)?;
        Ok(())
    }

    /// Moves the old data aside, and removes the note.
    fn finish<D: Disk>(&self, disk: &D, note: Note) -> Result<Vec<PathBuf>, MigrateError> {
        let mut set_aside = Vec::new();
        for old in EngineKind::ALL.into_iter().filter(|old| *old != note.to) {
            set_aside.append(&mut target::set_aside(disk, &self.dirs.of(old), note.number)?);
        }
        self.dirs.take_note(disk, None)?;
        Ok(set_aside)
    }
}
