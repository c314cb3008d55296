//! The visitor trait and the two passes that feed it: a snapshot, then the log.

use super::{Recovery, read_ahead, repair_log_files};
use crate::directories::remove_durably;
use crate::error::IoPathContext;
use crate::log::{
    LogAnomaly, LogReader, LogRecord, LogWriterState, ReadOptions, sync_recovered_files,
    trim_log_padding,
};
use crate::log_marker::prepare_log_removal;
use crate::names::SnapshotFile;
use crate::reset::NullTarget;
use crate::snapshot::{SnapshotItem, SnapshotReader, SnapshotTrailer, is_removed};
use crate::{CorruptionKind, Disk, DiskFile, Error};
use base::{SessionId, Zxid};
use std::path::PathBuf;
use wire::{EncodedAclList, NodeRecord, TxnRecord};

/// The starting point passed to [`RestoreTarget::begin`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestoreStart {
    /// The contents of the snapshot with this zxid follow.
    Snapshot(Zxid),
    /// Nothing is stored, so the target starts with the tree of a new server.
    Empty,
}

/// Builds a tree from the data on disk.
pub trait RestoreTarget {
    /// The error with which the target rejects data.
    type Error;

    /// Discards all state and starts over. Called again if a snapshot turns out to be invalid
    /// partway through.
    ///
    /// # Errors
    /// An error aborts the recovery.
    fn begin(&mut self, start: RestoreStart) -> Result<(), Self::Error>;

    /// Adds a session from the snapshot.
    ///
    /// # Errors
    /// An error rejects this snapshot, and an older one is tried.
    fn session(&mut self, session: SessionId, timeout_ms: i32) -> Result<(), Self::Error>;

    /// Adds an ACL from the snapshot. An empty ACL permits everything.
    ///
    /// # Errors
    /// An error rejects this snapshot.
    fn acl(&mut self, id: i64, acl: &EncodedAclList<'_>) -> Result<(), Self::Error>;

    /// Adds a node from the snapshot. The root is first and has the empty path.
    ///
    /// # Errors
    /// An error rejects this snapshot. Return an error if the node's parent is missing.
    fn node(&mut self, node: &NodeRecord<'_>) -> Result<(), Self::Error>;

    /// The function that computes the digests for [`RestoreTarget::node_with_digest`]. It runs on
    /// the thread that reads a large snapshot, which takes that work off the target's thread.
    fn digest_function(&self) -> fn(&NodeRecord<'_>) -> u32 {
        |_| 0
    }

    /// Work that the thread that reads a large snapshot does for the target whenever it is ahead.
    /// Each call does a small step, and returns whether there is more to do for now.
    fn idle_work(&mut self) -> Box<dyn FnMut() -> bool + Send> {
        Box::new(|| false)
    }

    /// Called instead of [`RestoreTarget::node`] for most nodes of a large snapshot.
    ///
    /// # Errors
    /// As for [`RestoreTarget::node`].
    fn node_with_digest(&mut self, node: &NodeRecord<'_>, digest: u32) -> Result<(), Self::Error> {
        let _ = digest;
        self.node(node)
    }

    /// Called once the snapshot has been read completely. The trailer holds a digest and a zxid:
    /// the tree must have that digest once the transaction with that zxid is applied. If that zxid
    /// is before the start of the snapshot, the digest cannot be checked and is omitted from
    /// `trailer`.
    ///
    /// # Errors
    /// An error rejects this snapshot.
    fn snapshot_done(&mut self, zxid: Zxid, trailer: &SnapshotTrailer) -> Result<(), Self::Error>;

    /// Applies a log record. Records arrive in order, including those whose effects the snapshot
    /// may already contain.
    ///
    /// # Errors
    /// An error aborts the recovery.
    fn txn(&mut self, txn: &TxnRecord<'_>, payload: &[u8]) -> Result<(), Self::Error>;
}

/// Why a recovery failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError<E> {
    /// A storage error.
    #[error(transparent)]
    Storage(#[from] Error),
    /// The target rejected the data.
    #[error("the recovered state is refused: {0}")]
    Target(E),
    /// The target rejected the only snapshot.
    #[error("{}: refused: {error}; there is no other snapshot", path.display())]
    Snapshot {
        /// The file.
        path: PathBuf,
        /// The target's reason.
        error: E,
    },
}

/// What recovery found in the data directory, which determines how the server starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataDirState {
    /// An existing state was restored.
    Restored,
    /// There is no data, and the server may start a new database. Write `snapshot.0` before
    /// anything else.
    Empty,
    /// There is no data, and no operator has confirmed that this is expected. If the server is a
    /// member of an ensemble, it may have lost its disk, so it must not vote until it has
    /// synchronized. The zxid is -1.
    Unknown,
}

/// The result of a recovery.
#[derive(Debug)]
pub struct RestoreReport {
    /// Whether an existing state was found and, if not, whether the server may start a new
    /// database.
    pub outcome: DataDirState,
    /// The snapshot's zxid, according to its file name.
    pub snapshot: Option<Zxid>,
    /// The last transaction in the log or, if the log has none, in the snapshot; -1 if unknown.
    pub last: Zxid,
    /// How many records of the log were applied to the snapshot.
    pub replayed: u64,
    /// The invalid snapshots that were skipped, each with its error.
    pub skipped_snapshots: Vec<(SnapshotFile, Error)>,
    /// The anomalies found in the log. Torn tails have been truncated.
    pub findings: Vec<LogAnomaly>,
}

impl RestoreReport {
    /// The result to use when no recovery was run.
    #[must_use]
    pub fn nothing() -> RestoreReport {
        RestoreReport::without_data(DataDirState::Unknown)
    }

    pub(super) fn without_data(state: DataDirState) -> RestoreReport {
        RestoreReport {
            last: Zxid(if state == DataDirState::Unknown { -1 } else { 0 }),
            outcome: state,
            snapshot: None,
            replayed: 0,
            skipped_snapshots: Vec::new(),
            findings: Vec::new(),
        }
    }
}

/// Why a snapshot is skipped: its file is invalid, or the target rejected it.
pub(super) enum SnapshotSkipReason<E> {
    Bad(Error),
    Refused(E),
}

impl<D: Disk> Recovery<D> {
    /// Loads the first valid snapshot in `candidates` (sorted newest first) into `target`. Skips
    /// snapshots that may include transactions after `end`. Returns `None` if there are no
    /// candidates.
    pub(super) fn load_newest_snapshot<R: RestoreTarget>(
        &self,
        candidates: &[SnapshotFile],
        end: Option<Zxid>,
        target: &mut R,
        skipped: &mut Vec<(SnapshotFile, Error)>,
    ) -> Result<Option<Zxid>, RestoreError<R::Error>> {
        for snapshot in candidates {
            target.begin(RestoreStart::Snapshot(snapshot.zxid)).map_err(RestoreError::Target)?;
            let error = match feed_snapshot(&self.disk, snapshot, end, target) {
                Ok(()) => {
                    if let Err(error) = self.sync_snapshot_file(snapshot)
                        && !is_removed(&self.disk, snapshot, &error)
                    {
                        return Err(error.into());
                    }
                    return Ok(Some(snapshot.zxid));
                }
                Err(SnapshotSkipReason::Bad(error)) if is_removed(&self.disk, snapshot, &error) => {
                    continue;
                }
                // An I/O error does not mean that the snapshot is invalid.
                Err(SnapshotSkipReason::Bad(error @ Error::Io { .. })) => return Err(error.into()),
                Err(SnapshotSkipReason::Bad(error)) => error,
                Err(SnapshotSkipReason::Refused(error)) if candidates.len() == 1 => {
                    let path = snapshot.path.clone();
                    return Err(RestoreError::Snapshot { path, error });
                }
                Err(SnapshotSkipReason::Refused(_)) => Error::Corrupt {
                    path: snapshot.path.clone(),
                    offset: 0,
                    damage: CorruptionKind::Malformed,
                    after: Zxid::ZERO,
                },
            };
            skipped.push((snapshot.clone(), error));
        }
        if skipped.is_empty() {
            return Ok(None);
        }
        let (dir, tried) = (self.dirs.snapshots(), skipped.len());
        let newest = Box::new(skipped.swap_remove(0).1);
        Err(Error::NoValidSnapshot { dir, tried, newest }.into())
    }

    /// Makes the snapshot file durable. ZooKeeper does not fsync its snapshots, and a later purge
    /// may remove older snapshots on the assumption that this one is durable.
    fn sync_snapshot_file(&self, snapshot: &SnapshotFile) -> Result<(), Error> {
        let (path, dir) = (&snapshot.path, self.dirs.snapshots());
        self.disk.open_rw(path).at(path)?.sync_data().at(path)?;
        self.disk.sync_dir(&dir).at(&dir)
    }

    /// The newest valid snapshot that includes no transaction after `at`.
    pub(crate) fn newest_snapshot_up_to(&self, at: Zxid) -> Result<Option<Zxid>, Error> {
        self.newest_valid_snapshot(self.candidates_up_to(at), Some(at))
    }

    fn candidates_up_to(&self, at: Zxid) -> &[SnapshotFile] {
        &self.candidates[self.candidates.partition_point(|snapshot| snapshot.zxid > at)..]
    }

    /// Whether there is a valid snapshot with this zxid.
    pub(crate) fn has_valid_snapshot(&self, at: Zxid) -> Result<bool, Error> {
        let same = self.candidates.iter().filter(|snapshot| snapshot.zxid == at);
        let same: Vec<SnapshotFile> = same.cloned().collect();
        Ok(self.newest_valid_snapshot(&same, None)?.is_some())
    }

    fn newest_valid_snapshot(
        &self,
        candidates: &[SnapshotFile],
        end: Option<Zxid>,
    ) -> Result<Option<Zxid>, Error> {
        match self.load_newest_snapshot(candidates, end, &mut NullTarget, &mut Vec::new()) {
            Ok(found) => Ok(found),
            Err(RestoreError::Storage(error @ Error::Io { .. })) => Err(error),
            Err(RestoreError::Storage(_)) => Ok(None),
        }
    }

    /// Restores `target` to exactly the state at `at`, without modifying any file. This is for a
    /// server that has already recovered and must roll back. The log may be open for writing.
    ///
    /// # Errors
    /// [`Error::NotInLog`] if that zxid cannot be reached from the data on disk; any other storage
    /// error; or the error with which `target` rejected a transaction.
    pub fn restore_to<R: RestoreTarget>(
        &self,
        target: &mut R,
        at: Zxid,
    ) -> Result<RestoreReport, RestoreError<R::Error>> {
        let logs = self.dirs.logs();
        let not_there = || Error::NotInLog { dir: logs.clone(), zxid: at };
        let mut skipped_snapshots = Vec::new();
        let start = self.load_newest_snapshot(
            self.candidates_up_to(at),
            Some(at),
            target,
            &mut skipped_snapshots,
        )?;
        let mut last = start.ok_or_else(not_there)?;
        let options =
            ReadOptions { tail: LogWriterState::Live, refuse_gaps: true, ..self.options.read };
        let mut reader = LogReader::open(self.disk.clone(), &logs, last.next(), options)?;
        let mut replayed = 0;
        while last < at
            && let Some(record) = reader.next_record()?
            && record.zxid() <= at
        {
            replay_record(target, &record, last)?;
            last = last.max(record.zxid());
            replayed += 1;
        }
        if last != at {
            return Err(not_there().into());
        }
        Ok(RestoreReport {
            snapshot: start,
            last,
            replayed,
            skipped_snapshots,
            ..RestoreReport::without_data(DataDirState::Restored)
        })
    }

    /// Replays the log after `start`, then repairs its tail.
    pub(super) fn replay_log<R: RestoreTarget>(
        &self,
        target: &mut R,
        start: Option<Zxid>,
    ) -> Result<RestoreReport, RestoreError<R::Error>> {
        let logs = self.dirs.logs();
        let mut last = start.unwrap_or_default();
        let options = ReadOptions { tail: LogWriterState::Closed, ..self.options.read };
        let mut reader = LogReader::open(self.disk.clone(), &logs, last.next(), options)?;
        let mut replayed = 0;
        while let Some(record) = reader.next_record()? {
            replay_record(target, &record, last)?;
            last = last.max(record.zxid());
            replayed += 1;
        }
        let anomalies = reader.findings().to_vec();
        let (begun, empty): (Vec<_>, Vec<_>) =
            reader.scanned_files().iter().cloned().partition(|file| !file.is_empty());
        sync_recovered_files(&self.disk, &logs, &begun)?;
        prepare_log_removal(&self.disk, &self.dirs, |log| {
            empty.iter().any(|file| file.path == log.path)
                || anomalies.contains(&LogAnomaly::Unbegun(log.path.clone()))
        })?;
        repair_log_files(&self.disk, &logs, &anomalies)?;
        // Remove empty files. An empty file is named after the zxid of a record that was never
        // written, and the next record may have a lower zxid than that.
        for file in empty.iter().rev() {
            remove_durably(&self.disk, &logs, &file.path)?;
        }
        trim_log_padding(&self.disk, &logs);
        Ok(RestoreReport {
            snapshot: start,
            last,
            replayed,
            findings: anomalies,
            ..RestoreReport::without_data(DataDirState::Restored)
        })
    }
}

fn replay_record<R: RestoreTarget>(
    target: &mut R,
    record: &LogRecord<'_>,
    after: Zxid,
) -> Result<(), RestoreError<R::Error>> {
    let txn = TxnRecord::decode(record.payload).map_err(|_| Error::Corrupt {
        path: record.path.to_owned(),
        offset: record.offset,
        damage: CorruptionKind::Malformed,
        after,
    })?;
    target.txn(&txn, record.payload).map_err(RestoreError::Target)
}

fn feed_snapshot<D: Disk, R: RestoreTarget>(
    disk: &D,
    snapshot: &SnapshotFile,
    end: Option<Zxid>,
    target: &mut R,
) -> Result<(), SnapshotSkipReason<R::Error>> {
    let mut reader = SnapshotReader::open(disk, &snapshot.path, snapshot.compression)
        .map_err(SnapshotSkipReason::Bad)?;
    let mut trailer = feed_items(&mut reader, target)?;
    if trailer.last_included_zxid() > end.or(trailer.last_included_zxid()) {
        let (path, at) = (snapshot.path.clone(), end.unwrap_or_default());
        return Err(SnapshotSkipReason::Bad(Error::TooLate { path, at }));
    }
    trailer.digest = trailer.digest.filter(|digest| digest.zxid >= snapshot.zxid);
    target.snapshot_done(snapshot.zxid, &trailer).map_err(SnapshotSkipReason::Refused)
}

/// Feeds the sessions, ACLs and nodes to the target, and returns the trailer.
fn feed_items<D: Disk, R: RestoreTarget>(
    reader: &mut SnapshotReader<D>,
    target: &mut R,
) -> Result<SnapshotTrailer, SnapshotSkipReason<R::Error>> {
    let mut nodes = 0;
    loop {
        match reader
            .next_item()
            .map_err(SnapshotSkipReason::Bad)?
            .expect("the last item is the end")
        {
            SnapshotItem::Session(session, timeout_ms) => target.session(session, timeout_ms),
            SnapshotItem::Acl(id, acl) => target.acl(id, &acl),
            SnapshotItem::Node(node) => {
                nodes += 1;
                target.node(&node)
            }
            SnapshotItem::End(trailer) => return Ok(trailer),
        }
        .map_err(SnapshotSkipReason::Refused)?;
        if nodes == read_ahead::NODES_BEFORE_THREAD
            && let Some(trailer) = read_ahead::feed_nodes(reader, target)?
        {
            return Ok(trailer);
        }
    }
}
