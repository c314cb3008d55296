//! Reconstructs a state from a member's snapshots and journal, for backups. This works while the
//! member is running, and does not need the member's configuration.

use super::MigrateError;
use super::frozen::WriteIgnoringDisk;
use super::past_log::{LATEST, PastLog};
use crate::engines::offline_engine_log;
use crate::recovery::{TreeRestorer, close_orphan_sessions, open_recovery};
use crate::write_path::{self, WritePath};
use crate::{RecentEntryLimits, RecoverError, RecoveredSlotMember, SnapshotOptions, recover_slots};
use base::{NodeId, WallTime, Zxid};
use broadcast::{EngineKind, ItemBytes, RecoveredJournal};
use std::ops::RangeInclusive;
use std::sync::Arc;
use storage::journal::{JournalOwner, Options, read_journal};
use storage::{Compression, DataDirs, Disk, RecoveryOptions, list_snapshots};
use tree::Tree;
use wire::TxnRecord;
use wire::quorum::Membership;

/// A zxid, and the time of its entry if the log has that entry.
type TimedZxid = (Zxid, Option<WallTime>);

/// Consecutive entries.
type Items = Vec<(Zxid, ItemBytes)>;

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
        let (tree, items) = read_snapshot_and_entries(
            &WriteIgnoringDisk::new(self.disk),
            &self.dirs,
            self.engine,
            self.tree,
            self.recovery,
        )?;
        self.replay_entries(tree, items)
    }

    /// The state after this zxid; `None` if the snapshots and the journal cannot reproduce it.
    ///
    /// # Errors
    /// As for [`PointInTimeReader::latest_state`].
    pub fn state_after_zxid(&self, zxid: Zxid) -> Result<Option<Tree>, MigrateError> {
        self.state_in(&self.scan()?, zxid)
    }

    /// The state before the first entry that is later than this time; `None` if the journal begins
    /// after that time.
    ///
    /// # Errors
    /// As for [`PointInTimeReader::latest_state`].
    pub fn state_at_time(&self, time: WallTime) -> Result<Option<Tree>, MigrateError> {
        // Snapshots have no timestamp, so search the entries between them.
        let past = self.scan()?;
        let intervals = self.intervals(&past)?;
        let (mut candidates, mut found) = (&intervals[..], None);
        while let (earlier, [interval, later @ ..]) = candidates.split_at(candidates.len() / 2) {
            let last = self.last_before(&past, *interval, time)?;
            found = last.or(found);
            candidates = if last.is_some() { later } else { earlier };
        }
        // The time may be in the gap that a state transfer has left.
        let ranges = past.ranges(&self.snapshots()?);
        let found = found.filter(|at| ranges.iter().all(|range| range.end() != at));
        found.map_or(Ok(None), |zxid| self.state_in(&past, zxid))
    }

    /// The ranges of zxids whose states the files can reproduce, oldest first.
    ///
    /// # Errors
    /// As for [`PointInTimeReader::latest_state`].
    pub fn covered_ranges(&self) -> Result<Vec<[TimedZxid; 2]>, MigrateError> {
        let (past, mut covered) = (self.scan()?, Vec::new());
        let intervals = self.intervals(&past)?;
        for range in past.ranges(&self.snapshots()?) {
            let inside = || intervals.iter().filter(|(from, _)| range.contains(from));
            let (Some(first), Some(last)) = (inside().next(), inside().next_back()) else {
                continue;
            };
            covered.push([self.ends(&past, *first)?[0], self.ends(&past, *last)?[1]]);
        }
        Ok(covered)
    }

    /// Passes on each transaction whose previous state the files can reproduce, oldest first, with
    /// the zxid of that state. Returns the ranges of zxids that it has read.
    ///
    /// # Errors
    /// As for [`PointInTimeReader::latest_state`].
    pub fn visit_transactions(
        &self,
        visit: &mut dyn FnMut(Zxid, &TxnRecord<'_>),
    ) -> Result<Vec<RangeInclusive<Zxid>>, MigrateError> {
        let past = self.scan()?;
        let mut read = Vec::new();
        for range in past.ranges(&self.snapshots()?) {
            let (start, end) = range.into_inner();
            let mut before = start;
            self.read_transactions(&past, (start, end), &mut |transactions| {
                for (at, bytes) in transactions {
                    visit(before, &TxnRecord::decode(&bytes).map_err(|_| self.bad_slot(at))?);
                    before = at;
                }
                Ok(())
            })?;
            read.push(start..=before);
        }
        Ok(read)
    }

    /// Like [`PointInTimeReader::read_items`], but the items are transactions with every engine. The
    /// interval begins at a snapshot.
    fn read_transactions(
        &self,
        past: &PastLog,
        interval: (Zxid, Zxid),
        visit: &mut dyn FnMut(Items) -> Result<(), MigrateError>,
    ) -> Result<(), MigrateError> {
        if self.write_path().has_primary() {
            return self.read_items(past, interval, visit);
        }
        // Only its execution shows whether a request has succeeded, and which znodes it has changed.
        let snapshot = self.load_snapshot(interval.0)?;
        let mut tree = snapshot.ok_or_else(|| MigrateError::Incomplete(self.dirs.logs()))?;
        tree.walk_exactly();
        let keeper = self.keeper_config();
        self.read_items(past, interval, &mut |requests| {
            let transactions = keeper::replay_to_transactions(&keeper, &mut tree, requests);
            visit(transactions.map_err(|at| self.bad_slot(at))?)
        })
    }

    /// The zxid before the first entry of the interval that is later than `time`.
    fn last_before(
        &self,
        past: &PastLog,
        interval: (Zxid, Zxid),
        time: WallTime,
    ) -> Result<Option<Zxid>, MigrateError> {
        let (mut last, mut is_past) = (None, false);
        self.read_items(past, interval, &mut |items| {
            for (at, item) in items {
                is_past |= self.write_path().entry_time(&item) > Some(time.0);
                if !is_past {
                    last = Some(at);
                }
            }
            Ok(())
        })?;
        Ok(last)
    }

    /// The first and the last entry of the interval, or its snapshot if it has none.
    fn ends(&self, past: &PastLog, interval: (Zxid, Zxid)) -> Result<[TimedZxid; 2], MigrateError> {
        let point = |(at, item): &(Zxid, ItemBytes)| {
            (*at, self.write_path().entry_time(item).map(WallTime))
        };
        let (mut first, mut last) = (None, None);
        self.read_items(past, interval, &mut |items| {
            first = first.or(items.first().map(point));
            last = items.last().map(point).or(last);
            Ok(())
        })?;
        Ok([first, last].map(|end| end.unwrap_or((interval.0, None))))
    }

    fn scan(&self) -> Result<PastLog, MigrateError> {
        PastLog::scan(&WriteIgnoringDisk::new(self.disk), &self.dirs.logs())
    }

    /// The zxids of the snapshots, newest first.
    fn snapshots(&self) -> Result<Vec<Zxid>, MigrateError> {
        let snapshots = list_snapshots(self.disk, &self.dirs.snapshots())?;
        Ok(snapshots.into_iter().map(|snapshot| snapshot.zxid).collect())
    }

    /// Each snapshot with the next one, if the log connects them. Oldest first.
    fn intervals(&self, past: &PastLog) -> Result<Vec<(Zxid, Zxid)>, MigrateError> {
        let snapshots = self.snapshots()?;
        let ranges = past.ranges(&snapshots);
        let starts = snapshots.into_iter().rev();
        let all = starts.clone().zip(starts.skip(1).chain([LATEST]));
        Ok(all
            .filter(|(from, to)| ranges.iter().any(|it| it.contains(from) && it.contains(to)))
            .collect())
    }

    fn state_in(&self, past: &PastLog, zxid: Zxid) -> Result<Option<Tree>, MigrateError> {
        let snapshots = self.snapshots()?;
        let Some(range) = past.ranges(&snapshots).into_iter().find(|it| it.contains(&zxid)) else {
            return Ok(None);
        };
        // The newest snapshot may still have been in progress at `zxid`. If there is no earlier one,
        // the caller sees that the tree is fuzzy.
        let mut found = None;
        for snapshot in snapshots.into_iter().filter(|at| *at <= zxid && range.contains(at)).take(2)
        {
            drop(found.take());
            let Some(tree) =
                self.load_snapshot(snapshot)?.filter(|it| range.contains(&it.last_zxid()))
            else {
                break;
            };
            if !found.insert(self.replay_up_to(past, tree, zxid)?).is_fuzzy() {
                break;
            }
        }
        Ok(found.filter(|tree| tree.last_zxid() == zxid))
    }

    /// The newest intact snapshot that is not after `zxid`.
    fn load_snapshot(&self, zxid: Zxid) -> Result<Option<Tree>, RecoverError> {
        let disk = WriteIgnoringDisk::new(self.disk).hide_snapshots_after(&self.dirs, zxid)?;
        let loaded = &mut || {};
        let mut restorer = TreeRestorer::new(self.tree, RecentEntryLimits::NONE, loaded);
        open_recovery(&disk, &self.dirs, self.recovery)?.restore(&mut restorer)?;
        if self.write_path().has_primary() {
            restorer.tree.iter_mut().for_each(close_orphan_sessions);
        }
        Ok(restorer.tree)
    }

    /// Passes on the entries after the first zxid, up to the second, in parts that fit into memory.
    fn read_items(
        &self,
        past: &PastLog,
        interval: (Zxid, Zxid),
        visit: &mut dyn FnMut(Items) -> Result<(), MigrateError>,
    ) -> Result<(), MigrateError> {
        let disk = WriteIgnoringDisk::new(self.disk);
        past.read(&disk, &self.dirs.logs(), interval, &mut |log, end| {
            let member = past.member.expect("the journal has a base");
            let mut items = entries_of(self.engine, member, &log)?;
            items.retain(|(at, _)| *at <= end);
            visit(items)
        })
    }

    fn write_path(&self) -> &'static dyn WritePath {
        write_path::for_order(self.engine.capabilities().order)
    }

    /// The state after the entries up to `zxid`, which continue the tree.
    fn replay_up_to(
        &self,
        past: &PastLog,
        mut tree: Tree,
        zxid: Zxid,
    ) -> Result<Tree, MigrateError> {
        let keeper = self.keeper_config();
        self.read_items(past, (tree.last_zxid(), zxid), &mut |items| {
            self.write_path().replay_part(&keeper, &mut tree, items).map_err(|at| self.bad_slot(at))
        })?;
        self.replay_entries(tree, Vec::new())
    }

    fn replay_entries(&self, mut tree: Tree, items: Items) -> Result<Tree, MigrateError> {
        let replayed = self.write_path().replay(&self.keeper_config(), &mut tree, items);
        replayed.map_err(|at| self.bad_slot(at))?;
        Ok(tree)
    }

    /// This configuration matters only for Totem data from releases that did not record their
    /// settings.
    fn keeper_config(&self) -> Arc<keeper::Config> {
        Arc::new(keeper::Config {
            owners: self.tree.owners,
            alone: false,
            reconfig_enabled: true,
            ..keeper::Config::standalone()
        })
    }

    fn bad_slot(&self, at: Zxid) -> MigrateError {
        MigrateError::Slot { dir: self.dirs.logs(), at }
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
    Ok((tree, entries_of(engine, member, &log)?))
}

fn entries_of(
    engine: EngineKind,
    member: NodeId,
    log: &RecoveredJournal,
) -> Result<Vec<(Zxid, ItemBytes)>, RecoverError> {
    let rules = offline_engine_log(engine).expect("callers name an engine with a journal");
    // Any membership will do here, because it matters only for elections.
    let alone = format!("server.{}=localhost:1:2", member.0 & i64::MAX.cast_unsigned());
    rules.items(member, &Membership::of_text(alone.as_bytes(), true).expect("a valid line"), log)
}
