//! Makes a stopped member the only voter of a new ensemble, after its old ensemble has lost its
//! quorum.
//!
//! The new tree is first copied to a separate directory, in ZooKeeper's format. While that copy
//! exists, the server refuses to start, and a retry resumes from the copy. After a crash the disk
//! therefore holds the old data, the copy, or the new data.

use super::marker::has_data;
use super::source::{LastLogPosition, MigrationSourceData, ReadStrictness};
use super::transactions::{mark_lost_writes, transaction_roots};
use super::{DataSummary, EngineDirs, EngineMigration, MigrateError, SurvivorLogPosition, target};
use crate::engines::membership_in_tree;
use crate::engines::offline_engine_log;
use base::{NodeId, WallTime, Zxid};
use broadcast::EngineKind;
use std::path::PathBuf;
use storage::{DataDirs, Disk, Error};
use wire::quorum::Membership;
use wire::{ErrorCode, Txn, TxnHeader, TxnRecord};

/// The data from which a new ensemble would start.
#[allow(missing_debug_implementations)]
pub struct SurvivorData {
    me: NodeId,
    engine: EngineKind,
    source: MigrationSourceData,
    /// Whether the source is the copy left by an interrupted call.
    is_copy: bool,
}

impl SurvivorData {
    /// A summary of the data. It includes entries that the old ensemble may never have committed.
    #[must_use]
    pub fn summary(&self) -> &DataSummary {
        &self.source.summary
    }

    /// How recent the data is, for comparison with other survivors.
    #[must_use]
    pub fn rank(&self) -> SurvivorLogPosition {
        let MigrationSourceData { term, summary, .. } = &self.source;
        SurvivorLogPosition {
            member: self.me,
            engine: self.engine,
            term: *term,
            zxid: summary.zxid,
        }
    }

    /// The members that the data lists, which the configuration file may no longer do.
    #[must_use]
    pub fn stored_membership(&self) -> Option<Membership> {
        membership_in_tree(&self.source.tree)
    }

    /// Whether this member was still catching up after it had lost its data.
    #[must_use]
    pub fn is_incomplete(&self) -> bool {
        self.source.is_lost
    }

    /// Whether the data holds parts of transactions that are not in its log.
    #[must_use]
    pub fn is_fuzzy(&self) -> bool {
        self.source.tree.is_fuzzy()
    }

    /// Whether nothing rules out [`SurvivorData::is_fuzzy`].
    #[must_use]
    pub fn may_be_fuzzy(&self) -> bool {
        self.source.tree.may_be_fuzzy()
    }

    /// The roots of distributed transactions, whose latest commit records may be lost.
    #[must_use]
    pub fn transaction_roots(&self) -> Vec<String> {
        transaction_roots(&self.source.tree)
    }

    /// Whether an earlier call was interrupted, and has changed the data already.
    #[must_use]
    pub fn is_interrupted(&self) -> bool {
        self.is_copy
    }
}

impl EngineDirs {
    /// The directory of the copy from which an interrupted recovery resumes, if there is one.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn interrupted_recovery<D: Disk>(&self, disk: &D) -> Result<Option<PathBuf>, Error> {
        let copy = self.recovery_copy().member;
        Ok(has_data(disk, &copy)?.then_some(copy.data))
    }

    /// The directories in which a recovery keeps its copy.
    #[must_use]
    pub fn recovery_copy(&self) -> EngineDirs {
        EngineDirs { member: DataDirs::single(self.member.data.join(RECOVERY_COPY_DIR)) }
    }
}

impl EngineMigration {
    /// Reads this member's data of `engine`, to start a new ensemble from it. Writes nothing.
    ///
    /// # Errors
    /// If there is no data, or the data is invalid.
    pub fn survivor<D: Disk>(
        &self,
        disk: &D,
        engine: EngineKind,
    ) -> Result<SurvivorData, MigrateError> {
        let is_copy = self.dirs.interrupted_recovery(disk)?.is_some();
        let source = if is_copy {
            self.read_source(
                disk,
                EngineKind::Zab,
                Some(&self.dirs.recovery_copy()),
                ReadStrictness::BestEffort,
            )?
        } else {
            self.read_source(disk, engine, None, ReadStrictness::BestEffort)?
        };
        Ok(SurvivorData { me: self.me, engine, source, is_copy })
    }

    /// Replaces this member's data with that of a new ensemble, whose identity is derived from
    /// `random`. Returns the directories that now hold the old data.
    ///
    /// # Errors
    /// If the disk fails. To resume, call [`EngineMigration::survivor`] and this method again.
    pub fn force_new_ensemble<D: Disk>(
        &self,
        disk: &D,
        survivor: SurvivorData,
        random: u64,
        wall: WallTime,
    ) -> Result<Vec<PathBuf>, MigrateError> {
        let SurvivorData { engine, mut source, is_copy, .. } = survivor;
        let copy = &self.dirs.recovery_copy().member;
        source.membership = self.single_member_membership();
        if !is_copy {
            advance_zxid(&mut source, self.keeper.reconfig_enabled, wall)?;
            target::make_dirs(disk, copy, self.recovery)?;
            target::clear_dirs(disk, copy)?;
            target::write_epochs(disk, copy, &source)?;
            target::write_tree(disk, copy, &source, self.snapshot)?;
        }
        let dirs = &self.dirs.of(engine);
        let set_aside = target::archive_files(disk, dirs, self.dirs.unused_archive_number(disk)?)?;
        target::make_dirs(disk, dirs, self.recovery)?;
        source.summary.voters = source.membership.voters().collect();
        let is_zab = offline_engine_log(engine).is_none();
        if is_zab {
            storage::mark_lost(disk, dirs, false)?;
            write_zab_identity(disk, dirs, random, source.summary.zxid.epoch())?;
        }
        self.write_target_data(
            disk,
            engine,
            &source,
            &replication::founding_registers(self.me, random),
        )?;
        storage::write_text(disk, &dirs.data.join(storage::DIVERGED), None)?;
        target::clear_dirs(disk, copy)?;
        Ok(set_aside)
    }

    /// The membership that contains only this member.
    fn single_member_membership(&self) -> Membership {
        let me = self.me.0.cast_signed();
        let own = self.initial.server(me).expect("a member's file lists it").to_string();
        let line = format!("server.{me}={}", own.replacen(":observer", ":participant", 1));
        Membership::of_text(line.as_bytes(), true).expect("it was a valid line")
    }
}

/// Advances the tree to a zxid beyond any that the old ensemble has used. Clients that have seen
/// the lost writes can then connect, and fencing tokens keep increasing.
fn advance_zxid(
    source: &mut MigrationSourceData,
    is_dynamic: bool,
    wall: WallTime,
) -> Result<(), MigrateError> {
    let of_end = match source.summary.end {
        LastLogPosition::Epoch(epoch) => epoch.cast_unsigned(),
        // Only ZAB's epochs appear in zxids. Totem's terms would soon take them above 2^53.
        LastLogPosition::Entry { .. } => 0,
    };
    let epoch = of_end.max(source.summary.zxid.epoch().into()) + zab::RECOVERY_EPOCHS_SKIPPED;
    let number = i32::try_from(epoch).map_err(|_| MigrateError::Term(epoch))?;
    let at = Zxid(i64::from(number) << 32 | 1);
    let version = if is_dynamic { at.0 } else { 0 };
    let text = source.membership.clone().with_version(version).to_string();
    mark_lost_writes(&mut source.tree, at, wall);
    begin_epoch(&mut source.tree, at, wall);
    source.summary.digest = source.tree.digest();
    source.tree.init_config(text.as_bytes(), Zxid(version), wall);
    (source.summary.zxid, source.summary.end) = (at, LastLogPosition::Epoch(number.into()));
    Ok(())
}

/// Ends all sessions, because a lost write may have handed a session's lock to another one.
pub(super) fn begin_epoch(tree: &mut tree::Tree, at: Zxid, wall: WallTime) {
    // A negative owner may be a TTL of ZooKeeper 3.5.3, which only the server can tell.
    let orphans = tree.orphan_sessions().filter(|session| session.0 > 0);
    for session in Vec::from_iter(tree.sessions().map(|(session, _)| session).chain(orphans)) {
        tree.kill_session(session, at, &mut |_| {});
    }
    // Snapshots are named after the last transaction, so apply one that changes nothing.
    let txn = Txn::Error(ErrorCode::SystemError.number());
    let header =
        TxnHeader { client_id: 0, cxid: 0, zxid: at.0, time: wall.0, op: txn.op().number() };
    tree.replay(&TxnRecord { header, txn, digest: None });
}

/// Stores a confirmed identity, and the epoch before which all data is of another ensemble.
pub(super) fn write_zab_identity<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    random: u64,
    epoch: u32,
) -> Result<(), Error> {
    // A positive number marks the identity as confirmed.
    let identity = (random >> 2 | 1).cast_signed();
    storage::write_number(disk, &dirs.snapshots().join(zab::ENSEMBLE_ID), identity)?;
    let state = zab::StoredEnsembleState::recovered_in_epoch(epoch.into()).to_string();
    storage::write_text(disk, &dirs.snapshots().join(zab::ENSEMBLE_STATE), Some(&state))
}

/// The name of the directory for the copy, in `dataDir`.
const RECOVERY_COPY_DIR: &str = "quorate.recovery";
