//! Recovers the tree from a data directory, at startup or to roll back to an earlier position.

#[cfg(test)]
mod tests;
mod tree_restorer;

pub(crate) use tree_restorer::TreeRestorer;

use crate::journal::{LoadedSlotJournal, load_slots};
use crate::migration::pending_epoch;
use crate::recent::RecentEntryLimits;
use crate::snapshot::{SnapshotOptions, SnapshotTask};
use base::{Lsn, SessionId, Zxid};
use broadcast::{ItemBytes, RecoveredJournal};
use replication::LOST;
use std::path::PathBuf;
use storage::journal::{JournalOwner, Record, TornTail};
use storage::{
    DataDirState, DataDirs, Disk, Recovery, RecoveryOptions, RestoreError, RestoreReport,
};
use tree::Tree;

/// The result of recovering a standalone server.
#[allow(missing_debug_implementations)]
pub struct RecoveredStandalone {
    /// The tree after the last transaction.
    pub tree: Tree,
    /// The files that were found, for the server's log.
    pub restored: RestoreReport,
}

/// The result of recovering a member that uses ZooKeeper's files.
#[allow(missing_debug_implementations)]
pub struct RecoveredMember {
    /// The tree after the last transaction.
    pub tree: Tree,
    /// The files that were found, for the server's log. If the outcome is unknown,
    /// [`UNKNOWN_STATE`] explains what that means.
    pub restored: RestoreReport,
    /// The engine's initial state.
    pub durable: DurableEpochs,
}

/// The epochs that an ensemble member has promised, and the end of its history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DurableEpochs {
    /// The highest epoch that the member has promised to follow.
    pub accepted: i64,
    /// The epoch of the leader with which the member last synchronized.
    pub current: i64,
    /// The last zxid of the member's history, or -1 if unknown.
    pub last: Zxid,
    /// Whether the member may have forgotten writes that it acknowledged. If so, it must not vote,
    /// because the ensemble could lose a committed write.
    pub is_lost: bool,
    /// The last entries of the member's history, without gaps.
    pub recent: Vec<(Zxid, ItemBytes)>,
}

/// The message for operators about a member whose recovery outcome is unknown.
pub const UNKNOWN_STATE: &str = "the database is missing or was lost: this member will synchronize \
                                 with a leader automatically, and does not vote until then. If the \
                                 whole ensemble is new, create an empty file `initialize` in \
                                 dataLogDir and restart";

/// Why a member cannot start on its data.
#[derive(Debug, thiserror::Error)]
pub enum RecoverError {
    /// The files cannot be read, or a snapshot does not contain a valid tree.
    #[error(transparent)]
    Restore(#[from] RestoreError<tree::RestoreError>),
    /// The first snapshot of a new server, or an epoch, could not be written.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// The journal is undamaged, but it contains data that this release never writes.
    #[error(
        "{}: {what} cannot be read: it was written by another release; migrate the data with that \
         release, or let this member rejoin",
        dir.display()
    )]
    Slots {
        /// The directory of the journal.
        dir: PathBuf,
        /// The part that cannot be read.
        what: &'static str,
    },
    /// The journal begins after a snapshot that is missing.
    #[error(
        "{}: the journal starts after the state at {at}, but the newest valid snapshot is at \
         {found}: if the other members have a quorum, move this member's directory aside and let \
         it rejoin; otherwise `quorate backup --from-data` with `--at` may still rebuild the data \
         from the archived journal (see \"Damaged files\" in docs/operating/disks.md)",
        dir.display()
    )]
    SnapshotLost {
        /// The directory of the journal.
        dir: PathBuf,
        /// The position at which the journal begins.
        at: Zxid,
        /// The position of the newest good snapshot.
        found: Zxid,
    },
    /// The engine cannot continue from its stored state.
    #[error(transparent)]
    Engine(#[from] replication::CorruptLogError),
    /// The engine cannot run with these members.
    #[error("the members are not a valid configuration for this engine: {0}")]
    Members(#[from] raft::ConfigurationError),
}

/// Recovers the tree of a standalone server. For a new server it also writes an initial snapshot,
/// because the next start would refuse a log without one.
///
/// # Errors
/// [`RecoverError`] says what is wrong with the data, in which file, and what to do.
pub fn recover<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
    tree: tree::Config,
    snapshot: SnapshotOptions,
) -> Result<RecoveredStandalone, RecoverError> {
    recover_with_progress(disk, dirs, options, tree, snapshot, &mut || {})
}

/// Like [`recover`], but calls `snapshot_loaded` when a snapshot has been loaded and log replay
/// begins. If that snapshot turns out to be bad, an older one is loaded and the callback is called
/// again.
///
/// # Errors
/// As for [`recover`].
pub fn recover_with_progress<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
    tree: tree::Config,
    snapshot: SnapshotOptions,
    snapshot_loaded: &mut dyn FnMut(),
) -> Result<RecoveredStandalone, RecoverError> {
    let mut restorer = TreeRestorer::new(tree, RecentEntryLimits::NONE, snapshot_loaded);
    let report = replay_txn_log(disk, dirs, options, &mut restorer)?;
    let (mut tree, _) = restorer.finish();
    if report.outcome != DataDirState::Restored {
        SnapshotTask::take(disk.clone(), &dirs.snapshots(), &tree, snapshot)?;
    }
    pending_epoch::apply_to_standalone(disk, dirs, &mut tree, snapshot)?;
    Ok(RecoveredStandalone { tree, restored: report })
}

/// Like [`recover_with_progress`], for a member that uses ZooKeeper's files. It also returns the
/// engine's initial state. A member that may have lost its database is not treated as new, and no
/// snapshot is written for it.
///
/// # Errors
/// As for [`recover`].
pub fn recover_member<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
    tree: tree::Config,
    snapshot: SnapshotOptions,
    recent: RecentEntryLimits,
    snapshot_loaded: &mut dyn FnMut(),
) -> Result<RecoveredMember, RecoverError> {
    let is_lost = storage::is_database_lost(disk, dirs)?;
    if !is_lost {
        storage::mark_lost(disk, dirs, false)?; // before the restore removes `initialize`
    }
    let create_database = options.create_database && !is_lost;
    let options = RecoveryOptions { create_database, ..options };
    let mut restorer = TreeRestorer::new(tree, recent, snapshot_loaded);
    let report = replay_txn_log(disk, dirs, options, &mut restorer)?;
    let (tree, recent) = restorer.finish();
    if report.outcome == DataDirState::Empty {
        SnapshotTask::take(disk.clone(), &dirs.snapshots(), &tree, snapshot)?;
    }
    let is_lost = is_lost || report.outcome == DataDirState::Unknown;
    if is_lost {
        storage::mark_lost(disk, dirs, true)?;
    } else {
        storage::mark_database(disk, dirs)?;
    }
    let last = report.last;
    pending_epoch::apply_to_member(disk, dirs, last)?;
    let epochs = storage::load_epochs(disk, &dirs.snapshots(), last)?;
    let (accepted, current) = (epochs.accepted, epochs.current);
    let durable = DurableEpochs { accepted, current, last, is_lost, recent };
    Ok(RecoveredMember { tree, restored: report, durable })
}

/// The initial state of an observer that keeps no log ([`crate::MemberJournal::of_memory`]): an
/// empty tree, regardless of what is on its disk. The observer fetches the whole state from the
/// ensemble before it serves. The ensemble may have promoted the observer to voter since its last
/// start. To keep it from voting, it is marked as having lost its data.
#[must_use]
pub fn diskless_start_state(tree: tree::Config) -> RecoveredMember {
    let durable = DurableEpochs {
        accepted: 0,
        current: 0,
        last: Zxid(-1),
        is_lost: true,
        recent: Vec::new(),
    };
    RecoveredMember { tree: Tree::new(tree), restored: RestoreReport::nothing(), durable }
}

/// The result of recovering a member whose engine keeps slots.
#[allow(missing_debug_implementations)]
pub struct RecoveredSlotMember<D: Disk> {
    /// The tree of the newest snapshot. Later entries are not applied, because only the other
    /// members know which of them are committed.
    pub tree: Tree,
    /// The snapshots that were found, for the server's log.
    pub restored: RestoreReport,
    /// The journal, open for appending, for [`crate::MemberJournal::of_slots`].
    pub journal: storage::journal::Journal<D>,
    /// The torn tail that was truncated from the journal, for the server's log.
    pub torn: Option<TornTail>,
    /// The engine's initial state.
    pub log: RecoveredJournal,
}

/// Recovers a member whose engine keeps slots in a journal next to the snapshots. A member that may
/// have lost its database or its journal is not treated as new. Such a member may have forgotten a
/// vote, so the loss is recorded in the journal, and the member cannot vote until the other members
/// readmit it. None of this applies if an operator has marked the ensemble to start from scratch.
///
/// # Errors
/// As for [`recover`].
#[allow(clippy::too_many_arguments)]
pub fn recover_slots<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
    tree: tree::Config,
    snapshot: SnapshotOptions,
    (owner, journal): (JournalOwner, storage::journal::Options),
    snapshot_loaded: &mut dyn FnMut(),
) -> Result<RecoveredSlotMember<D>, RecoverError> {
    let is_marked = storage::has_database_marker(disk, dirs)?;
    let is_lost = storage::is_database_lost(disk, dirs)?;
    let create_database = options.create_database && !is_lost;
    let options = RecoveryOptions { create_database, ..options };
    let mut restorer = TreeRestorer::new(tree, RecentEntryLimits::NONE, snapshot_loaded);
    let report = open_recovery(disk, dirs, options)?.restore(&mut restorer)?;
    let mut tree = restorer.tree.unwrap_or_else(|| Tree::new(tree));
    let applied = tree.last_zxid();
    if report.outcome == DataDirState::Empty {
        SnapshotTask::take(disk.clone(), &dirs.snapshots(), &tree, snapshot)?;
    }
    let found = load_slots(disk, dirs.logs(), owner, journal, applied)?;
    // Remove orphans (ephemeral nodes without a session). Skip this for Totem's snapshots, which
    // are exact and so have no orphans. In such a snapshot, a node that looks like an orphan is
    // really a TTL node that this member's configuration does not recognize. The other members keep
    // that node.
    if !found.registers.contains_key(totem::replica::RING) && tree.settings().is_empty() {
        close_orphan_sessions(&mut tree);
    }
    let begins_anew = report.outcome == DataDirState::Empty;
    // Check whether the journal is blank, not whether it exists: an earlier start may have failed
    // after creating an empty journal.
    let has_lost_journal = found.is_blank() && !begins_anew && (is_marked || applied > Zxid::ZERO);
    let LoadedSlotJournal { mut journal, torn, base, slots, registers } = found;
    let noted = registers.get(LOST).copied();
    let was_lost = noted.is_some_and(|lost| lost != 0) && !begins_anew;
    let lost = is_lost || report.outcome == DataDirState::Unknown || has_lost_journal || was_lost;
    // Write this register before the marker file of the database, so that the journal is never
    // blank once the marker exists.
    if noted != Some(i64::from(lost)) {
        let record = Record::Register { name: LOST, value: i64::from(lost) };
        journal.append(Lsn(journal.appended().0 + 1), &record)?;
        journal.commit()?;
    }
    if report.outcome == DataDirState::Unknown {
        // The journal now records that the member lost its data. Write a snapshot too. Without one,
        // every start would record the loss again, even after the member was readmitted.
        SnapshotTask::take(disk.clone(), &dirs.snapshots(), &tree, snapshot)?;
    }
    storage::mark_database(disk, dirs)?;
    let recovered_journal = RecoveredJournal { registers, base, slots, applied, is_lost: lost };
    Ok(RecoveredSlotMember { tree, restored: report, journal, torn, log: recovered_journal })
}

/// Rebuilds the tree as it was at `at`, for a member whose log was truncated to that position. It
/// loads the newest snapshot from which the log can be replayed up to `at`. It also returns the
/// last entries that it replayed. Nothing on disk changes, and the log may be open for writing.
///
/// # Errors
/// If the files cannot reproduce that position, or the data is damaged.
pub fn reload_tree_at<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
    tree: tree::Config,
    at: Zxid,
    recent: RecentEntryLimits,
) -> Result<(Tree, Vec<(Zxid, ItemBytes)>), RecoverError> {
    let options = RecoveryOptions { create_dirs: false, ..options };
    let mut snapshot_loaded = || {};
    let mut restorer = TreeRestorer::new(tree, recent, &mut snapshot_loaded);
    open_recovery(disk, dirs, options)?.restore_to(&mut restorer, at)?;
    Ok(restorer.finish())
}

/// Reads consecutive log entries, starting with the first at or after `from`. A leader sends them
/// to a member that lacks them. The result is empty if the leader should send a snapshot instead:
/// - The log is not known to reach back that far (see [`storage::read_entries`]), or it is damaged.
/// - The entries exceed the in-memory limits of `recent`, and are also larger than
///   `snapshot_factor` (`zookeeper.snapshotSizeFactor`) times the newest snapshot. A factor of 0
///   sets no limit, and with a negative factor nothing is read.
pub fn read_log<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
    from: Zxid,
    snapshot_factor: f64,
    recent: RecentEntryLimits,
) -> Vec<(Zxid, ItemBytes)> {
    let Some(size_max) = catch_up_log_bytes_max(disk, dirs, snapshot_factor) else {
        return Vec::new();
    };
    let recent_bytes = u64::try_from(recent.bytes).unwrap_or(u64::MAX);
    let read_max = size_max.max(recent_bytes);
    // Ignore errors in the log: with an empty result, the leader sends a snapshot instead.
    let entries = storage::read_entries(disk, &dirs.logs(), from, read_max, options.read);
    let entries = entries.ok().flatten().unwrap_or_default();
    let size: usize = entries.iter().map(|(_, payload)| payload.len()).sum();
    // The learner already has the first entry, so that entry does not count toward the limit.
    let is_recent = size <= recent.bytes && entries.len() <= recent.entries.saturating_add(1);
    let is_small = u64::try_from(size).is_ok_and(|size| size <= size_max);
    if !(is_recent || is_small) || log_has_gap(disk, dirs, &entries) {
        return Vec::new();
    }
    entries.into_iter().map(|(at, payload)| (at, ItemBytes::from(payload))).collect()
}

/// Whether the log lacks transactions at the end of an epoch. The evidence for such a gap is a
/// snapshot whose zxid lies between two consecutive log entries. ZooKeeper leaves a gap when it
/// receives a snapshot from its leader, because it leaves its log unchanged.
fn log_has_gap<D: Disk>(disk: &D, dirs: &DataDirs, entries: &[(Zxid, Vec<u8>)]) -> bool {
    let snapshots = storage::list_snapshots(disk, &dirs.snapshots()).unwrap_or_default();
    let is_between = |after: Zxid, next: Zxid| {
        let mut names = snapshots.iter().map(|snapshot| snapshot.zxid);
        names.any(|zxid| after < zxid && zxid < next && zxid.counter() > 0)
    };
    entries.windows(2).any(|pair| is_between(pair[0].0, pair[1].0))
}

fn catch_up_log_bytes_max<D: Disk>(disk: &D, dirs: &DataDirs, snapshot_factor: f64) -> Option<u64> {
    if snapshot_factor < 0.0 {
        return None;
    }
    if snapshot_factor == 0.0 {
        return Some(u64::MAX);
    }
    let newest = storage::newest_valid(disk, &dirs.snapshots(), 1).ok()?;
    Some((newest.first()?.len as f64 * snapshot_factor) as u64)
}

/// Restores ZooKeeper's files, unless their log has vanished, or their latest state is damaged.
fn replay_txn_log<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
    restorer: &mut TreeRestorer<'_>,
) -> Result<RestoreReport, RecoverError> {
    storage::check_log_exists(disk, dirs)?;
    let report = open_recovery(disk, dirs, options)?.restore(restorer)?;
    // After a restore or a state transfer, no log leads from an older snapshot to the newest one.
    let newest = storage::list_snapshots(disk, &dirs.snapshots())?.into_iter().next();
    if let Some(skipped) = newest.filter(|snapshot| snapshot.zxid > report.last.max(Zxid::ZERO)) {
        let (path, last) = (skipped.path, report.last);
        return Err(storage::Error::DamagedSnapshotAhead { path, last }.into());
    }
    storage::update_log_marker(disk, dirs)?;
    Ok(report)
}

pub(crate) fn open_recovery<D: Disk>(
    disk: &D,
    dirs: &DataDirs,
    options: RecoveryOptions,
) -> Result<Recovery<D>, RecoverError> {
    let recovery = Recovery::open(disk.clone(), dirs.clone(), options);
    Ok(recovery.map_err(RestoreError::Storage)?)
}

/// Closes the sessions that own ephemeral nodes but are not in the session table.
pub(crate) fn close_orphan_sessions(tree: &mut Tree) {
    let orphans: Vec<SessionId> = tree.orphan_sessions().collect();
    for session in orphans {
        let last = tree.last_zxid();
        tree.kill_session(session, last, &mut |_| {});
    }
}
