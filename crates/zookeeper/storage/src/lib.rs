//! ZooKeeper's transaction logs, snapshots and epoch files, on a [`Disk`] that may fail.
//!
//! All files in `version-2/` are compatible with ZooKeeper in both directions: a Java server starts
//! on files written by this crate and vice versa, even after a crash of either. All I/O goes
//! through a [`Disk`], real or simulated, which the caller passes in.
//!
//! # Invariants
//!
//! - A record is reported as durable only after a sync that covers it ([`TxnLog::sync`]) has
//!   succeeded. Durable records are recovered in order.
//! - A failed write or sync is never retried.
//! - Corruption of durable records is never skipped. It causes an error that states the file, the
//!   offset and what to do. The only data that is truncated is the tail of a write that a crash has
//!   torn, and each such truncation is reported.

mod directories;
mod disk;
mod divergence_marker;
mod dropped_backup;
mod epoch;
mod error;
mod interim;
pub mod journal;
mod log;
mod log_marker;
#[cfg(unix)]
mod machine;
mod markers;
mod names;
mod purge;
mod recovery;
mod replaced_backup;
mod reset;
pub mod simulated;
mod snapshot;
mod space;
#[cfg(test)]
mod testing;

pub use directories::make_dir;
pub use disk::{Disk, DiskFile, ListedFile};
pub use divergence_marker::{DIVERGED, diverged_text, set_diverged_aside};
pub use dropped_backup::back_up_dropped;
pub use epoch::{
    CURRENT_EPOCH, Epochs, highest_epoch, load_epochs, read_myid, read_number, read_text,
    write_bytes, write_number, write_text,
};
pub use error::{CorruptionKind, Error};
pub use interim::{InterimReplacement, SnapshotKind, SnapshotPlan};
pub use log::{
    FINDINGS_MAX, LogAnomaly, LogEntry, LogOptions, LogReader, LogRecord, LogWriterState,
    PreallocationJob, PreallocationResult, ReadOptions, SyncJob, SyncJobResult, TxnLog,
    last_logged, read_entries, record_checksum, truncate_log,
};
pub use log_marker::{check_log_exists, refuse_snapshots_without_log, update_log_marker};
#[cfg(unix)]
pub use machine::{DirLock, LockError, StdDisk, StdFile, first_dir_sync_failure};
pub use markers::{INITIALIZE, has_database_marker, is_database_lost, mark_database, mark_lost};
pub use names::{
    Compression, DataDirs, LogFile, SnapshotFile, is_unfinished, list_logs, list_snapshots,
};
pub use purge::{RETAIN_MIN, purge, purge_by_regular_snapshots};
pub use recovery::{
    DataDirState, Recovery, RecoveryOptions, RestoreError, RestoreReport, RestoreStart,
    RestoreTarget,
};
pub use replaced_backup::back_up_replaced;
pub use reset::{TruncateOutcome, has_unfinished_install};
pub use snapshot::{
    SnapshotDigest, SnapshotItem, SnapshotReader, SnapshotTrailer, SnapshotWriter, WrittenSnapshot,
    newest_valid,
};
