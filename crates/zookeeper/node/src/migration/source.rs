//! Reads the data to migrate: the tree that a stopped member's files produce, and its position.

use super::frozen::WriteIgnoringDisk;
use super::marker::has_data;
use super::{EngineDirs, EngineMigration, MigrateError};
use crate::engines::{OfflineEngineLog, client_visible_membership, offline_engine_log};
use crate::write_path::{self, WritePath};
use crate::{
    RecentEntryLimits, RecoveredMember, RecoveredSlotMember, recover_member, recover_slots,
};
use base::Zxid;
use broadcast::EngineKind;
use std::fmt;
use storage::journal::{JournalOwner, read_journal};
use storage::{DataDirState, DataDirs, Disk, has_unfinished_install};
use tree::Tree;
use wire::quorum::Membership;

/// A summary of a member's data: its position and contents. It is safe to migrate each member's
/// data separately only if all members' summaries are equal. The operator must check this.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataSummary {
    /// The engine whose data it is.
    pub engine: EngineKind,
    /// The end of the log.
    pub end: LastLogPosition,
    /// The zxid of the last transaction.
    pub zxid: Zxid,
    /// The tree's digest.
    pub digest: u64,
    /// The number of znodes in the tree.
    pub nodes: usize,
    /// The number of open sessions.
    pub sessions: usize,
    /// The members that vote.
    pub voters: Vec<i64>,
}

/// The end of a log, described by the values that the engine compares in an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LastLogPosition {
    /// A transaction log: the epoch of the last leader is compared first, then the zxid.
    Epoch(i64),
    /// A journal: the period of the last entry (in Raft, its term) is compared first, then the
    /// entry's index.
    Entry {
        /// The period of the last entry.
        term: u64,
        /// The index of the last entry.
        index: u64,
    },
}

impl DataSummary {
    pub(super) fn of(
        engine: EngineKind,
        end: LastLogPosition,
        tree: &Tree,
        membership: &Membership,
    ) -> DataSummary {
        DataSummary {
            engine,
            end,
            zxid: tree.last_zxid(),
            digest: tree.digest(),
            nodes: tree.node_count(),
            sessions: tree.sessions().count(),
            voters: membership.voters().collect(),
        }
    }
}

impl fmt::Display for DataSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "engine={}", self.engine)?;
        match self.end {
            LastLogPosition::Epoch(epoch) => write!(f, " epoch={epoch:#x}")?,
            // Promises and empty slots differ between Paxos members with the same data, and do not
            // show whose data is newer. The columns stay for scripts that count them.
            LastLogPosition::Entry { .. } if self.engine == EngineKind::Paxos => {
                write!(f, " term=- index=-")?;
            }
            LastLogPosition::Entry { term, index } => write!(f, " term={term} index={index}")?,
        }
        let DataSummary { zxid, digest, nodes, sessions, voters, .. } = self;
        let voters: Vec<String> = voters.iter().map(ToString::to_string).collect();
        let voters = voters.join(",");
        write!(f, " zxid={zxid} digest={digest} nodes={nodes} sessions={sessions} voters={voters}")
    }
}

/// The data to migrate.
pub(super) struct MigrationSourceData {
    pub(super) tree: Tree,
    pub(super) membership: Membership,
    pub(super) summary: DataSummary,
    /// Whether its member had lost its data, and had not caught up yet.
    pub(super) is_lost: bool,
    /// See [`SurvivorLogPosition`](super::SurvivorLogPosition).
    pub(super) term: (u64, u64),
}

/// What a member's files contain. The fields are those of [`MigrationSourceData`] and
/// [`DataSummary`].
struct LoadedData {
    tree: Tree,
    end: LastLogPosition,
    is_lost: bool,
    term: (u64, u64),
}

/// The requirements on the data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadStrictness {
    /// The data must hold everything that its member acknowledged, and its membership must suit
    /// every engine.
    Strict,
    /// The data is the last remaining copy, so the requirements of `Strict` do not apply.
    BestEffort,
}

impl EngineMigration {
    /// Reads the data of `engine` from the directories `from`, or by default from this member's own
    /// directories.
    pub(super) fn read_source<D: Disk>(
        &self,
        disk: &D,
        engine: EngineKind,
        from: Option<&EngineDirs>,
        strictness: ReadStrictness,
    ) -> Result<MigrationSourceData, MigrateError> {
        let place = from.unwrap_or(&self.dirs);
        let dirs = &place.of(engine);
        if !has_data(disk, dirs)? {
            return Err(no_data_error(dirs, engine));
        }
        let LoadedData { tree, end, is_lost, term } = match offline_engine_log(engine) {
            None => self.load_from_txn_log(&WriteIgnoringDisk::new(disk), dirs, engine)?,
            Some(rules) => {
                let path = write_path::for_order(engine.capabilities().order);
                self.load_from_journal(
                    &WriteIgnoringDisk::new(disk),
                    dirs,
                    (rules, path),
                    from.is_none(),
                )?
            }
        };
        if is_lost && strictness == ReadStrictness::Strict {
            let has_journal = offline_engine_log(engine).is_some();
            return Err(MigrateError::Lost(if has_journal {
                dirs.logs()
            } else {
                dirs.snapshots()
            }));
        }
        if tree.is_fuzzy() && strictness == ReadStrictness::Strict {
            return Err(MigrateError::HalfInstalled(dirs.snapshots()));
        }
        let mismatches = tree.digest_mismatches();
        if mismatches > 0 {
            return Err(MigrateError::Digest { dir: dirs.snapshots(), mismatches });
        }
        let membership = client_visible_membership(&tree).unwrap_or_else(|| self.initial.clone());
        if membership.has_groups() && strictness == ReadStrictness::Strict {
            return Err(MigrateError::Groups);
        }
        let summary = DataSummary::of(engine, end, &tree, &membership);
        Ok(MigrationSourceData { tree, membership, summary, is_lost, term })
    }

    fn load_from_txn_log(
        &self,
        disk: &WriteIgnoringDisk<'_>,
        dirs: &DataDirs,
        engine: EngineKind,
    ) -> Result<LoadedData, MigrateError> {
        if has_unfinished_install(disk, dirs)? {
            return Err(MigrateError::HalfInstalled(dirs.snapshots()));
        }
        let none = RecentEntryLimits::NONE;
        let (options, snapshot) = (self.recovery, self.snapshot);
        let found = recover_member(
            disk,
            dirs,
            options,
            self.tree_config_with_digest(),
            snapshot,
            none,
            &mut || {},
        )?;
        let RecoveredMember { tree, restored, durable } = found;
        if restored.outcome != DataDirState::Restored {
            return Err(no_data_error(dirs, engine));
        }
        let term = (durable.current.cast_unsigned(), 0);
        Ok(LoadedData {
            tree,
            end: LastLogPosition::Epoch(durable.current),
            is_lost: durable.is_lost,
            term,
        })
    }

    fn load_from_journal(
        &self,
        disk: &WriteIgnoringDisk<'_>,
        dirs: &DataDirs,
        (rules, path): (&dyn OfflineEngineLog, &dyn WritePath),
        is_own: bool,
    ) -> Result<LoadedData, MigrateError> {
        let dir = dirs.logs();
        let survey = read_journal(disk, &dir, None, |_| {})?;
        let Some(owner) = survey.identity else { return Err(MigrateError::Lost(dir)) };
        if owner.cluster != self.cluster {
            return Err(MigrateError::OtherCluster(dir));
        }
        if is_own && owner.member != self.me {
            let (found, me) = (owner.member.0, self.me.0);
            return Err(MigrateError::OtherMember { dir, found, me });
        }
        let journal = (owner, self.journal);
        let (options, snapshot) = (self.recovery, self.snapshot);
        let found = recover_slots(
            disk,
            dirs,
            options,
            self.tree_config_with_digest(),
            snapshot,
            journal,
            &mut || {},
        )?;
        let RecoveredSlotMember { mut tree, log, .. } = found;
        let (term, index) = rules.end(owner.member, &self.initial, &log)?;
        let items = rules.items(owner.member, &self.initial, &log)?;
        path.replay(&self.keeper, &mut tree, items).map_err(|at| MigrateError::Slot { dir, at })?;
        let (end, term) = (
            LastLogPosition::Entry { term, index },
            rules.newest_ballot(&log).unwrap_or((term, 0)),
        );
        Ok(LoadedData { tree, end, is_lost: log.is_lost, term })
    }

    /// The digest is always computed, even if the servers do not use it, because operators use it
    /// to compare trees.
    fn tree_config_with_digest(&self) -> tree::Config {
        tree::Config { digest: true, ..self.tree }
    }

    pub(super) fn journal_identity(&self) -> JournalOwner {
        JournalOwner { cluster: self.cluster, member: self.me }
    }
}

fn no_data_error(dirs: &DataDirs, engine: EngineKind) -> MigrateError {
    MigrateError::NoData { dir: dirs.snapshots(), engine: engine.name().to_owned() }
}
