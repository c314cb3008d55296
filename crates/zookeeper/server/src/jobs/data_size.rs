//! Estimates the memory that stored data needs, without building the tree.
//!
//! The estimate is [`tree::Tree::memory`] of the tree that recovery would build. A first read of
//! the log finds the paths that it writes. Znodes that it overwrites or deletes go into a table of
//! sizes, on which the log is then replayed. All others are only summed, so a bulk load needs no
//! table. If the table is full, the files are read once for each part of its znodes. The number of
//! parts is bounded, which keeps the time linear.
//!
//! Guarantees: nothing is written or locked, and a server may write and purge the files meanwhile.

mod log;
mod open_files;
mod requests;
mod table;
#[cfg(test)]
mod tests;
mod totals;

pub use totals::DataSize;

use crate::settings::{Settings, engine};
use base::Zxid;
use config::Config;
use keeper::auth;
use log::{LogEntry, StoredLog};
use node::EngineKind;
use node::migration::MigrateError;
use requests::RequestReplay;
use std::io;
use std::path::{Path, PathBuf};
use storage::{Compression, DataDirs, Error, Recovery, RecoveryOptions, SnapshotFile, StdDisk};
use table::{WrittenPaths, ZnodeTable, path_key};
use totals::{Totals, Znode};
use wire::EphemeralOwnerCodec;

/// The size of a server's data, and the files that it was computed from.
#[derive(Clone, Debug)]
pub struct StoredData {
    /// The size after the last entry of the log.
    pub size: DataSize,
    /// The newest usable snapshot; `None` if there are only logs.
    pub snapshot: Option<PathBuf>,
    /// The number of log entries after that snapshot.
    pub log_entries: u64,
    /// The directory of the logs, if it does not exist.
    pub missing_log_dir: Option<PathBuf>,
}

/// Reads the data in a server's directories, whichever engine it belongs to. Returns `None` if
/// there is no data.
///
/// # Errors
/// If the files cannot be read, or a server could not recover from them.
pub fn estimate_stored_data(config: &Config) -> Result<Option<StoredData>, MigrateError> {
    let settings = Settings::new(config.clone(), String::new());
    let dirs = engine::engine_dirs(&settings);
    let engine = dirs.active_engine(&StdDisk)?.unwrap_or(settings.engine());
    let estimator = Estimator::new(dirs.of(engine), engine, &settings);
    Ok(estimator.estimate()?)
}

/// The memory that loading a snapshot takes, in bytes.
///
/// # Errors
/// If the snapshot cannot be read.
pub(super) fn snapshot_memory(file: &Path, compression: Compression) -> Result<usize, Error> {
    let mut totals = Totals::default();
    totals.scan_snapshot(&StdDisk, file, compression, |totals, record, acl| {
        totals.add(&Znode::new(&record.path, record.data, acl, None));
    })?;
    totals.add_unused_acls();
    Ok(totals.finish().tree_bytes)
}

struct Estimator<'a> {
    dirs: DataDirs,
    engine: EngineKind,
    recovery: RecoveryOptions,
    owners: EphemeralOwnerCodec,
    auth: &'a auth::Config,
    /// The maximum number of znodes in the table of the first part.
    table_max: usize,
    /// How often the files were replayed.
    #[cfg(test)]
    replays: std::cell::Cell<usize>,
}

impl<'a> Estimator<'a> {
    fn new(dirs: DataDirs, engine: EngineKind, settings: &'a Settings) -> Self {
        let recovery = RecoveryOptions { create_dirs: false, ..settings.recovery_options() };
        let (owners, auth) = (settings.keeper.owners, &settings.keeper.auth);
        Estimator {
            dirs,
            engine,
            recovery,
            owners,
            auth,
            table_max: TABLE_ZNODES_MAX,
            #[cfg(test)]
            replays: 0.into(),
        }
    }

    /// Open files outlive a purge, so a purge can interfere only between listing the files and
    /// opening them. The next attempt then finds the newer snapshot that allowed the purge.
    fn estimate(&self) -> Result<Option<StoredData>, Error> {
        let mut attempts = 1;
        loop {
            let listed = self.snapshots();
            let newest = |listed: &[SnapshotFile]| listed.first().map(|snapshot| snapshot.zxid);
            let before = listed.as_deref().ok().and_then(newest);
            let result = listed.and_then(|snapshots| self.estimate_from_newest(&snapshots));
            let Err(error) = &result else { return result };
            let is_missing = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
            let is_purged = matches!(error, Error::Io { source, .. } if is_missing(source))
                || self.snapshots().as_deref().ok().and_then(newest) != before;
            if !is_purged || attempts == ATTEMPTS_MAX {
                return result;
            }
            attempts += 1;
        }
    }

    /// The snapshots that recovery would try, newest first.
    fn snapshots(&self) -> Result<Vec<SnapshotFile>, Error> {
        let exists = |path: PathBuf| open_files::exists(&path);
        match (exists(self.dirs.snapshots())?, exists(self.dirs.logs())?) {
            (false, _) => Ok(Vec::new()),
            (true, false) => storage::newest_valid(&StdDisk, &self.dirs.snapshots(), usize::MAX),
            (true, true) => {
                let recovery = Recovery::open(StdDisk, self.dirs.clone(), self.recovery);
                Ok(recovery?.candidates().to_vec())
            }
        }
    }

    /// Skips damaged snapshots, as recovery does. ZooKeeper writes a snapshot under its final name,
    /// so the newest one is often just incomplete.
    fn estimate_from_newest(
        &self,
        snapshots: &[SnapshotFile],
    ) -> Result<Option<StoredData>, Error> {
        let mut first_error = None;
        for snapshot in snapshots {
            match self.estimate_from(Some(snapshot)) {
                Err(Error::Corrupt { path, offset, damage, after }) if path == snapshot.path => {
                    first_error.get_or_insert(Error::Corrupt { path, offset, damage, after });
                }
                result => return result.map(Some),
            }
        }
        if let Some(newest) = first_error.map(Box::new) {
            let (dir, tried) = (self.dirs.snapshots(), snapshots.len());
            return Err(Error::NoValidSnapshot { dir, tried, newest });
        }
        match self.estimate_from(None)? {
            StoredData { log_entries: 0, .. } => Ok(None),
            data if self.recovery.trust_empty_snapshot => Ok(Some(data)),
            StoredData { .. } => Err(Error::NoSnapshot(self.dirs.logs())),
        }
    }

    fn estimate_from(&self, snapshot: Option<&SnapshotFile>) -> Result<StoredData, Error> {
        let after = snapshot.map_or(Zxid::ZERO, |snapshot| snapshot.zxid);
        let mut log = StoredLog::open(self.dirs.logs(), self.engine, after, self.recovery.read)?;
        if let Some(snapshot) = snapshot {
            log.files.add(&snapshot.path)?;
        }
        let (mut written, mut log_entries) = (WrittenPaths::default(), 0);
        log.read(&mut |entry| {
            log_entries += 1;
            match entry {
                LogEntry::Txn(record) => written.add_txn(&record.txn),
                LogEntry::Request(request, _) => {
                    requests::add_paths(&request, &mut written.changed)
                }
            }
        })?;
        // A request's outcome depends on other znodes, so they cannot be split into parts. The log
        // of requests is limited instead: a member must be able to load it at once.
        let mut table_max = if log.has_requests() { usize::MAX } else { self.table_max };
        let (mut totals, mut first_key) = (Totals::default(), Some(0));
        while let Some(first) = first_key {
            let mut table = ZnodeTable::new(first, table_max);
            self.replay(snapshot, &mut log, &written, (&mut table, &mut totals))?;
            table.znodes().for_each(|znode| totals.add(znode));
            first_key = table.next_first_key();
            table_max = table_max.max(table.estimate_all_parts() / LATER_PARTS);
        }
        let snapshot = snapshot.map(|snapshot| snapshot.path.clone());
        let missing_log_dir = (!open_files::exists(&self.dirs.logs())?).then(|| self.dirs.logs());
        Ok(StoredData { size: totals.finish(), snapshot, log_entries, missing_log_dir })
    }

    /// Fills the table with the final sizes of its part of the written znodes. The pass for the
    /// first part also adds all other znodes to the totals.
    fn replay(
        &self,
        snapshot: Option<&SnapshotFile>,
        log: &mut StoredLog,
        written: &WrittenPaths,
        (table, totals): (&mut ZnodeTable, &mut Totals),
    ) -> Result<(), Error> {
        #[cfg(test)]
        self.replays.update(|count| count + 1);
        let mut requests = RequestReplay::new(self.auth);
        let has_requests = log.has_requests();
        let visit = |totals: &mut Totals, record: &wire::NodeRecord<'_>, acl| {
            let owner = self.owners.visible(record.stat.ephemeral_owner);
            let owner = (owner != 0).then_some(base::SessionId(owner));
            let (key, znode) =
                (path_key(&record.path), Znode::new(&record.path, record.data, acl, owner));
            if has_requests {
                requests.restore(record, owner, &written.changed);
            }
            // A fuzzy snapshot may have a znode that the log creates, and which counts there.
            let is_in_log = written.created.may_contain(key) && log.has(Zxid(record.stat.czxid));
            if written.changed.may_contain(key) {
                table.insert(key, znode);
            } else if table.is_first_part() && !is_in_log {
                totals.add(&znode);
            }
        };
        match snapshot {
            Some(SnapshotFile { path, compression, .. }) => {
                totals.scan_snapshot(&log.files, path, *compression, visit)?;
            }
            None => totals.scan_new_tree(visit),
        }
        log.read(&mut |entry| match entry {
            LogEntry::Txn(record) => {
                table.apply(record.header.client_id, &record.txn, &written.changed, totals)
            }
            LogEntry::Request(request, ids) => requests.execute(&request, ids, table, totals),
        })
    }
}

/// A table of this many znodes takes about 30 MiB.
const TABLE_ZNODES_MAX: usize = 400_000;
/// The later tables are so large that about this many hold all znodes. Above 3.2 million changed
/// znodes they thus take 10 bytes for each, where the tree takes over 128.
const LATER_PARTS: usize = 8;
/// How often the files are listed if a server purges them before they are open.
const ATTEMPTS_MAX: u32 = 10;
