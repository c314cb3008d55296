//! Reads a state from a data directory: loads the newest snapshot before the requested point, and
//! replays the log from there.
//!
//! The directory is never modified. It may belong to a running or a stopped server, or be a copy.
//! The copy may even have been made file by file while the server was writing.

use crate::backup::disk::ReadOnlyDisk;
use crate::backup::history_point::{HistoryPoint, format_time};
use crate::backup::snapshot::{TREE_CONFIG, TreeSnapshot, load};
use crate::progress::progress_line;
use anyhow::{Result, anyhow, bail, ensure};
use base::{WallTime, Zxid};
use jute::{Decode, Reader};
use node::EngineKind;
use node::migration::{EngineDirs, MigrateError, PointInTimeReader};
use node::{RecentEntryLimits, RecoverError};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use storage::journal::list_segments;
use storage::{
    DataDirs, Error, LogReader, LogWriterState, ReadOptions, RecoveryOptions, RestoreError,
    last_logged, list_logs, list_snapshots,
};
use tree::Tree;
use wire::{FileHeader, TxnHeader};

/// The maximum record size, in bytes. It is generous because the limit of the server that wrote the
/// log is unknown.
const RECORD_SIZE_MAX: usize = 1 << 30;
pub(super) const READ_OPTIONS: ReadOptions =
    ReadOptions { record_size_max: RECORD_SIZE_MAX, tail: LogWriterState::Live, refuse_gaps: true };

/// Reads the state at `point`, or the latest state in the directory if `point` is `None`.
///
/// # Errors
/// If the snapshots and logs do not cover that point, or are corrupt.
pub(crate) fn read_state(
    data: &Path,
    log: Option<&Path>,
    point: Option<HistoryPoint>,
) -> Result<TreeSnapshot> {
    let disk = ReadOnlyDisk::new(progress_line("bytes read", 0));
    let (engine, dirs) = locate_engine_dirs(&disk, data, log)?;
    if engine != EngineKind::Zab {
        return state_from_journal(&journal_reader(&disk, engine, dirs), point);
    }
    // Without `log`, this may be a copy of `dataDir` alone; see `has_no_log`.
    if log.is_some() {
        storage::check_log_exists(&disk, &dirs)?;
    }
    let (snapshots, logs) = (dirs.snapshots(), dirs.logs());
    let at = match point {
        Some(HistoryPoint::After(zxid)) => zxid,
        Some(HistoryPoint::At(time)) => last_zxid_before(&disk, &logs, time)?,
        None => {
            let Some(newest) = list_snapshots(&disk, &snapshots)?.into_iter().next() else {
                bail!("{}: no snapshot", snapshots.display());
            };
            match last_logged(&disk, &logs, READ_OPTIONS)? {
                Some(last) if last >= newest.zxid => last,
                // The logs hold nothing after the snapshot, so there is nothing to replay over it.
                last => {
                    if last.is_some() && log.is_some() {
                        eprintln!("quorate: {}: {OUTDATED_LOG_TEXT}", logs.display());
                    }
                    let mut snapshot = load(&newest.path, Some(newest.zxid))?;
                    snapshot.is_exact &= !snapshot.tree.may_be_fuzzy();
                    return Ok(snapshot);
                }
            }
        }
    };
    replay_to_zxid(&disk, &dirs, at)
}

pub(crate) const LOG_ELSEWHERE_TEXT: &str =
    "if there is a dataLogDir, pass the zoo.cfg or --log-dir";
const OUTDATED_LOG_TEXT: &str = "the log ends before the snapshot: unless a state transfer was the \
    last change, check that --log-dir is the current dataLogDir";

/// What [`has_no_log`] means to an operator.
pub(crate) const NO_LOG_TEXT: &str = "no transaction log, so writes after the snapshot may be \
    missing: pass the dataLogDir in --log-dir, or the dataDir if there is no dataLogDir";

/// Whether ZAB's data has snapshots only. Either nothing was written yet, or the log is elsewhere;
/// the files do not show which. A missing journal is always an error.
///
/// # Errors
/// If the directory cannot be listed.
pub(crate) fn has_no_log(data: &Path) -> Result<bool> {
    let disk = ReadOnlyDisk::new(progress_line("bytes read", 0));
    let (engine, dirs) = locate_engine_dirs(&disk, data, None)?;
    Ok(engine == EngineKind::Zab && list_logs(&disk, &dirs.logs())?.is_empty())
}

pub(super) fn journal_reader(
    disk: &ReadOnlyDisk,
    engine: EngineKind,
    dirs: DataDirs,
) -> PointInTimeReader<'_, ReadOnlyDisk> {
    let recovery = RecoveryOptions { read: READ_OPTIONS, ..RecoveryOptions::default() };
    PointInTimeReader { disk, dirs, engine, tree: TREE_CONFIG, recovery }
}

fn state_from_journal(
    reader: &PointInTimeReader<'_, ReadOnlyDisk>,
    point: Option<HistoryPoint>,
) -> Result<TreeSnapshot> {
    let logs = reader.dirs.logs();
    let tree = match read_journal_with_retries(reader, point) {
        // This error's advice is for a member that cannot start, but this member may be sound.
        Err(MigrateError::Recover(RecoverError::SnapshotLost { at, .. })) => {
            ensure!(
                point.is_some(),
                "{}: the journal needs a snapshot at {at}, which {} lacks",
                logs.display(),
                reader.dirs.snapshots().display()
            );
            None
        }
        result => result?,
    };
    let Some(tree) = tree else {
        bail!(
            "{}: the snapshots and the journal do not cover that point in time; they cover {}",
            logs.display(),
            describe_covered_ranges(reader)?
        );
    };
    Ok(replayed_state(tree.last_zxid(), tree))
}

/// A running server appends to the journal and purges files, which can look like corruption.
fn read_journal_with_retries(
    reader: &PointInTimeReader<'_, ReadOnlyDisk>,
    point: Option<HistoryPoint>,
) -> Result<Option<Tree>, MigrateError> {
    let mut reads = 0;
    loop {
        let result = match point {
            None => reader.latest_state().map(Some),
            Some(HistoryPoint::After(zxid)) => reader.state_after_zxid(zxid),
            Some(HistoryPoint::At(time)) => reader.state_at_time(time),
        };
        reads += 1;
        if result.is_ok() || reads == JOURNAL_READS_MAX {
            return result;
        }
    }
}

fn describe_covered_ranges(reader: &PointInTimeReader<'_, ReadOnlyDisk>) -> Result<String> {
    let mut ranges = Vec::new();
    for [first, last] in reader.covered_ranges()? {
        ranges.push(format!("{} to {}", describe_range_end(first), describe_range_end(last)));
    }
    if ranges.is_empty() {
        return Ok("only single snapshots".to_owned());
    }
    Ok(ranges.join(", and "))
}

fn describe_range_end((zxid, time): (Zxid, Option<WallTime>)) -> String {
    match time {
        Some(time) => format!("{zxid} ({})", format_time(time)),
        None => zxid.to_string(),
    }
}

fn replayed_state(zxid: Zxid, tree: Tree) -> TreeSnapshot {
    let is_exact = tree.digest_mismatches() == 0 && !tree.may_be_fuzzy();
    TreeSnapshot { tree, zxid, is_exact, partial: None }
}

/// Rebuilds the tree exactly as it was after transaction `at`.
fn replay_to_zxid(disk: &ReadOnlyDisk, dirs: &DataDirs, at: Zxid) -> Result<TreeSnapshot> {
    let options = RecoveryOptions { read: READ_OPTIONS, ..RecoveryOptions::default() };
    let tree =
        match node::reload_tree_at(disk, dirs, options, TREE_CONFIG, at, RecentEntryLimits::NONE) {
            Ok((tree, _)) => tree,
            Err(RecoverError::Restore(RestoreError::Storage(Error::NotInLog { .. }))) => {
                return Err(cannot_rebuild_error(disk, &dirs.logs(), at));
            }
            Err(RecoverError::Restore(RestoreError::Storage(Error::Corrupt {
                path,
                offset,
                damage,
                after,
            }))) => bail!(
                "{}: {damage} at byte {offset}; states up to {after} are available with --at",
                path.display()
            ),
            Err(error) => return Err(error.into()),
        };
    Ok(replayed_state(at, tree))
}

/// Builds the error for a zxid whose state cannot be rebuilt. The message says which range the logs
/// do cover.
fn cannot_rebuild_error(disk: &ReadOnlyDisk, logs: &Path, at: Zxid) -> anyhow::Error {
    let first = list_logs(disk, logs).ok().and_then(|files| files.first().map(|file| file.first));
    let last = last_logged(disk, logs, READ_OPTIONS).ok().flatten();
    let text = match first.zip(last) {
        None => format!("there are no logs: {LOG_ELSEWHERE_TEXT}"),
        Some((first, last)) if at > last => {
            format!("the last transaction is {last}, and the first is {first}")
        }
        Some((first, last)) if at < first => {
            format!("the logs begin with {first}, and end with {last}")
        }
        Some((first, last)) => {
            format!("no earlier snapshot, or no such transaction; the logs cover {first} to {last}")
        }
    };
    anyhow!("{}: cannot reconstruct the state after {at}: {text}", logs.display())
}

/// Finds the first transaction that is later than `time`, and returns the zxid of the transaction
/// before it.
fn last_zxid_before(disk: &ReadOnlyDisk, logs: &Path, time: WallTime) -> Result<Zxid> {
    let files = list_logs(disk, logs)?;
    let begins: Vec<(Zxid, WallTime)> =
        files.iter().filter_map(|file| Some((file.first, first_txn_time(&file.path)?))).collect();
    let Some((oldest, begin)) = begins.first().copied() else {
        bail!("{}: no logs with timestamps: {LOG_ELSEWHERE_TEXT}", logs.display());
    };
    ensure!(
        begin <= time,
        "{}: the logs begin with {oldest} at {}, after {}",
        logs.display(),
        format_time(begin),
        format_time(time)
    );
    let begun =
        begins.iter().rfind(|(_, begin)| *begin <= time).map_or(oldest, |(first, _)| *first);
    let mut reader = LogReader::open(disk.clone(), logs, begun, READ_OPTIONS)?;
    let mut last = begun;
    while let Some(record) = reader.next_record()?
        && record.header.time <= time.0
    {
        last = last.max(record.zxid());
    }
    Ok(last)
}

/// The time at which the first transaction of a log file was proposed; `None` if the log is empty.
fn first_txn_time(path: &Path) -> Option<WallTime> {
    let mut bytes = [0; FIRST_RECORD + TxnHeader::SIZE];
    File::open(path).ok()?.read_exact_at(&mut bytes, 0).ok()?;
    let header = TxnHeader::decode(&mut Reader::new(&bytes[FIRST_RECORD..])).ok()?;
    (header.zxid != 0).then_some(WallTime(header.time))
}

/// The offset of the first record's payload, after its checksum and length.
const FIRST_RECORD: usize = FileHeader::SIZE + 12;

/// The active engine and its directories; `None` if a path is not laid out as a data directory.
///
/// # Errors
/// If a server could not tell which data to start from.
pub(crate) fn active_engine_dirs(
    data: &Path,
    log: Option<&Path>,
) -> Result<Option<(EngineKind, DataDirs)>> {
    let (Ok(member), Ok(_)) = (data_root(data), log.map(data_root).transpose()) else {
        return Ok(None);
    };
    let disk = ReadOnlyDisk::new(progress_line("bytes read", 0));
    if let Some(copy) =
        (EngineDirs { member: DataDirs::single(member) }).interrupted_recovery(&disk)?
    {
        bail!("{}: `quorate recover` was interrupted: run it again", copy.display());
    }
    locate_engine_dirs(&disk, data, log).map(Some)
}

/// Finds the active engine and its directories. The operator may also pass an engine's own
/// directory, or `version-2`.
pub(super) fn locate_engine_dirs(
    disk: &ReadOnlyDisk,
    data: &Path,
    log: Option<&Path>,
) -> Result<(EngineKind, DataDirs)> {
    let data = data_root(data)?;
    let all =
        EngineDirs { member: DataDirs { log: log.map_or(Ok(data.clone()), data_root)?, data } };
    let engine = all.active_engine(disk)?.unwrap_or(EngineKind::Zab);
    let dirs = all.of(engine);
    if engine != EngineKind::Zab || list_segments(disk, &dirs.logs())?.is_empty() {
        return Ok((engine, dirs));
    }
    let named = EngineKind::ALL.into_iter().find(|it| dirs.data.ends_with(it.name()));
    match named.filter(|engine| *engine != EngineKind::Zab) {
        Some(engine) => Ok((engine, dirs)),
        None => {
            bail!("{}: a journal of an unknown engine: specify the dataDir", dirs.logs().display())
        }
    }
}

fn data_root(dir: &Path) -> Result<PathBuf> {
    let mut root = std::path::absolute(dir)?;
    if root.ends_with(VERSION_DIR) && !root.join(VERSION_DIR).is_dir() {
        root.pop();
    }
    let directories = EngineKind::ALL.map(|engine| engine.capabilities().directory);
    let has_data =
        directories.iter().any(|directory| root.join(directory).join(VERSION_DIR).is_dir());
    ensure!(has_data, "{}: not a data directory: it has no {VERSION_DIR}", dir.display());
    Ok(root)
}

const VERSION_DIR: &str = "version-2";
/// How often the journal of a running server is read before an error counts.
pub(crate) const JOURNAL_READS_MAX: u32 = 5;
