//! Reconstructs a state from a member's snapshots and journal, for backups. This works while the
//! member is running, and does not need the member's configuration.

use super::MigrateError;
use super::frozen::WriteIgnoringDisk;
use crate::write_path::{self, WritePath};
use crate::{
    RecoveredSlotMember, SnapshotOptions, client_visible_membership, offline_engine_log,
    recover_slots,
};
use base::{WallTime, Zxid};
use broadcast::{EngineKind, ItemBytes};
use std::sync::Arc;
use storage::journal::{JournalOwner, Options, read_journal};
use storage::{Compression, DataDirs, Disk, RecoveryOptions, list_snapshots};
use tree::Tree;
use wire::quorum::Membership;

/// The data of an engine that keeps a journal.
#[derive(Debug)]
pub struct PointInTimeReader<'a, D> {
    /// The disk, which is only read.
    pub disk: &'a D,
    /// The engine's own directories.
    pub dirs: DataDirs,
    /// The engine.
    pub engine: EngineKind,
    /// How the tree is built.
    pub tree: tree::Config,
    /// How snapshots are read.
    pub recovery: RecoveryOptions,
}

impl<D: Disk> PointInTimeReader<'_, D> {
    /// The state after the last entry.
    ///
    /// # Errors
    /// If the data is damaged or incomplete.
    pub fn latest_state(&self) -> Result<Tree, MigrateError> {
        let (tree, items) = self.after_snapshot(Zxid(i64::MAX))?;
        self.replay_entries(tree, items)
    }

    /// The state after this zxid; `None` if the snapshots and the journal cannot reproduce it.
    ///
    /// # Errors
    /// As for [`PointInTimeReader::latest_state`].
    pub fn state_after_zxid(&self, zxid: Zxid) -> Result<Option<Tree>, MigrateError> {
        let mut snapshots = self.snapshots()?.into_iter().filter(|snapshot| *snapshot <= zxid);
        let Some(newest) = snapshots.next() else { return Ok(None) };
        let tree = self.replay_from(newest, zxid)?;
        if !tree.as_ref().is_some_and(Tree::is_fuzzy) {
            return Ok(tree);
        }
        // That snapshot was still being written at `zxid`. The journal may no longer reach back to
        // the previous one; the caller then sees that the tree is fuzzy.
        Ok(snapshots.next().and_then(|previous| self.replay_from(previous, zxid).ok()?).or(tree))
    }

    fn replay_from(&self, snapshot: Zxid, zxid: Zxid) -> Result<Option<Tree>, MigrateError> {
        let (tree, mut items) = self.after_snapshot(snapshot)?;
        items.retain(|(at, _)| *at <= zxid);
        Ok(Some(self.replay_entries(tree, items)?).filter(|tree| tree.last_zxid() == zxid))
    }

    /// The state before the first entry that is later than this time; `None` if the journal begins
    /// after that time.
    ///
    /// # Errors
    /// As for [`PointInTimeReader::latest_state`].
    pub fn state_at_time(&self, time: WallTime) -> Result<Option<Tree>, MigrateError> {
        // Snapshots have no timestamp, so use the timestamp of the log entry that follows a
        // snapshot. Choose the newest snapshot for which that timestamp is not later than `time`.
        for snapshot in self.snapshots()? {
            let (tree, mut items) = self.after_snapshot(snapshot)?;
            let is_later =
                |(_, item): &(Zxid, ItemBytes)| self.write_path().entry_time(item) > Some(time.0);
            items.truncate(items.iter().position(is_later).unwrap_or(items.len()));
            if !items.is_empty() {
                let zxid = match self.replay_entries(tree, items)? {
                    tree if tree.is_fuzzy() => tree.last_zxid(),
                    tree => return Ok(Some(tree)),
                };
                return self.state_after_zxid(zxid);
            }
        }
        Ok(None)
    }

    /// The zxids of the snapshots, newest first.
    fn snapshots(&self) -> Result<Vec<Zxid>, MigrateError> {
        let snapshots = list_snapshots(self.disk, &self.dirs.snapshots())?;
        Ok(snapshots.into_iter().map(|snapshot| snapshot.zxid).collect())
    }

    /// The newest snapshot that is not after `zxid`, and the entries that follow it.
    fn after_snapshot(&self, zxid: Zxid) -> Result<(Tree, Vec<(Zxid, ItemBytes)>), MigrateError> {
        let disk = WriteIgnoringDisk::new(self.disk).hide_snapshots_after(&self.dirs, zxid)?;
        read_snapshot_and_entries(&disk, &self.dirs, self.engine, self.tree, self.recovery)
    }

    fn write_path(&self) -> &'static dyn WritePath {
        write_path::for_order(self.engine.capabilities().order)
    }

    fn replay_entries(
        &self,
        mut tree: Tree,
        items: Vec<(Zxid, ItemBytes)>,
    ) -> Result<Tree, MigrateError> {
        // This configuration matters only for Totem data from releases that did not record their
        // settings.
        let keeper = keeper::Config {
            owners: self.tree.owners,
            alone: false,
            reconfig_enabled: true,
            ..keeper::Config::standalone()
        };
        self.write_path()
            .replay(&Arc::new(keeper), &mut tree, items)
            .map_err(|at| MigrateError::Slot { dir: self.dirs.logs(), at })?;
        Ok(tree)
    }
}

/// The newest snapshot on the disk, and the entries that follow it.
fn read_snapshot_and_entries(
    disk: &WriteIgnoringDisk<'_>,
    dirs: &DataDirs,
    engine: EngineKind,
    tree: tree::Config,
    recovery: RecoveryOptions,
) -> Result<(Tree, Vec<(Zxid, ItemBytes)>), MigrateError> {
    let rules = offline_engine_log(engine).expect("callers name an engine with a journal");
    let incomplete = || MigrateError::Incomplete(dirs.logs());
    let owner = read_journal(disk, &dirs.logs(), None, |_| {})?.identity;
    let owner @ JournalOwner { member, .. } = owner.ok_or_else(incomplete)?;
    let unused = SnapshotOptions { compression: Compression::None, digest: true, last_zxid: true };
    let journal = (owner, Options::default());
    let RecoveredSlotMember { tree, log, .. } =
        recover_slots(disk, dirs, recovery, tree, unused, journal, &mut || {})?;
    if log.is_lost {
        return Err(incomplete());
    }
    // Any membership will do here, because it matters only for elections.
    let alone = format!("server.{}=localhost:1:2", member.0);
    let members =
        client_visible_membership(&tree).or_else(|| Membership::of_text(alone.as_bytes(), true));
    let items = rules.items(member, &members.ok_or_else(incomplete)?, &log)?;
    Ok((tree, items))
}
