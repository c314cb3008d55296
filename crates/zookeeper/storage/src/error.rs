//! Storage errors, classified by what the operator can do about them.

use crate::journal::JournalRecoveryError;
use base::Zxid;
use std::io;
use std::path::{Path, PathBuf};

/// A storage error. Each message says what an operator can do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A disk operation failed. It is not retried: the disk's contents are known only after a
    /// restart.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system.
        source: io::Error,
    },
    /// The open file limit was reached. Nothing was changed, so the operation can be retried.
    #[error("{}: {source}: close connections, or raise the open file limit", path.display())]
    NoFiles {
        /// The file or directory.
        path: PathBuf,
        /// The operating system's error, for either the per-process or the system-wide limit.
        source: io::Error,
    },
    /// An earlier write or sync of this log failed, so no later record can be reported as durable.
    #[error("an earlier log write failed; restart the server to recover from disk")]
    Poisoned,
    /// A file has corruption that a writer's crash cannot explain.
    #[error(
        "{}: {damage} at byte {offset} (after zxid {after}); recovery refuses to skip what may have \
         been acknowledged: if the other members have a quorum, move all but myid out of this server's \
         dataDir and dataLogDir, and let it synchronize; otherwise restore a backup, or see `quorate inspect repair`",
        path.display()
    )]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The offset in the uncompressed data at which the corruption begins.
        offset: u64,
        /// The kind of corruption.
        damage: CorruptionKind,
        /// The last valid record before the corruption; zero if there is none.
        after: Zxid,
    },
    /// An intact record exceeds the configured size limit.
    #[error(
        "{}: the record at byte {offset} has {len} bytes, more than the limit of {limit}: \
         raise jute.maxbuffer", path.display()
    )]
    RecordTooLong {
        /// The file.
        path: PathBuf,
        /// The position of the record, in bytes.
        offset: u64,
        /// Its length in bytes.
        len: u64,
        /// The limit in bytes.
        limit: usize,
    },
    /// Transactions are missing between two records, or between the snapshot and the first record.
    #[error(
        "{}: the transactions between {after} and {next} are missing: restore the missing log file",
        path.display()
    )]
    Gap {
        /// The file that holds the later record.
        path: PathBuf,
        /// The last transaction before the gap.
        after: Zxid,
        /// The first transaction after the gap.
        next: Zxid,
    },
    /// The directory is missing and automatic creation is disabled.
    #[error(
        "{}: missing, and zookeeper.datadir.autocreate is false: create it or correct dataDir",
        .0.display()
    )]
    MissingDir(PathBuf),
    /// The log directory contains snapshots.
    #[error(
        "{}: log directory has snapshot files: check that dataLogDir and dataDir are right",
        .0.display()
    )]
    SnapshotsAmongLogs(PathBuf),
    /// The snapshot directory contains logs.
    #[error(
        "{}: snapshot directory has log files: check that dataLogDir and dataDir are right",
        .0.display()
    )]
    LogsAmongSnapshots(PathBuf),
    /// A server has snapshots, but the log that continued them is gone.
    #[error(
        "{}: the log is missing, and with it the writes after the last snapshot: mount its volume, \
         or correct dataLogDir. If the log is lost and the other members have a quorum, move all \
         but myid out of dataDir, and let this member synchronize. If no copy is left, accept the \
         loss with `quorate restore {} ZOO_CFG`, or restore a newer backup",
        logs.display(),
        snapshot.display()
    )]
    LostLogs {
        /// The directory in which the log should be.
        logs: PathBuf,
        /// The newest snapshot.
        snapshot: PathBuf,
    },
    /// There are logs but no snapshot, which means that the snapshot was lost.
    #[error(
        "{}: no snapshot found, but there are log entries: restore a snapshot, or set \
         zookeeper.snapshot.trust.empty=true once if this server never took one; if the other members \
         have a quorum, move all but myid out of this server's dataDir and dataLogDir, and let it synchronize", .0.display()
    )]
    NoSnapshot(PathBuf),
    /// Snapshots exist, but none of them is valid.
    #[error("{}: none of {tried} snapshots is valid; the newest: {newest}", dir.display())]
    NoValidSnapshot {
        /// The directory of the snapshots.
        dir: PathBuf,
        /// How many snapshots there are.
        tried: usize,
        /// The error for the newest snapshot.
        newest: Box<Error>,
    },
    /// The newest snapshot is invalid, and the log does not make up for it.
    #[error(
        "{}: this snapshot is damaged, and the other files end before it, at {last}. If the other \
         members have a quorum, move all but myid out of this server's dataDir and dataLogDir, \
         and let it synchronize. Otherwise restore a backup",
        path.display()
    )]
    DamagedSnapshotAhead {
        /// The snapshot.
        path: PathBuf,
        /// The last zxid that could be recovered.
        last: Zxid,
    },
    /// The log holds no such transaction.
    #[error("{}: no transaction {zxid} to truncate to", dir.display())]
    NotInLog {
        /// The log directory.
        dir: PathBuf,
        /// The requested zxid.
        zxid: Zxid,
    },
    /// The snapshot includes the effects of transactions after the requested zxid.
    #[error("{}: contains changes made after {at}", path.display())]
    TooLate {
        /// The file.
        path: PathBuf,
        /// The zxid up to which the state was requested.
        at: Zxid,
    },
    /// The tree was replaced while a snapshot of it was being written.
    #[error("{}: abandoned because its tree was replaced", path.display())]
    Superseded {
        /// The file that was not finished.
        path: PathBuf,
    },
    /// A small file (an epoch file or `myid`) has invalid contents.
    #[error("{}: {what}", path.display())]
    BadFile {
        /// The file.
        path: PathBuf,
        /// What is wrong, and what to do.
        what: &'static str,
    },
    /// The journal cannot be recovered.
    #[error(transparent)]
    Journal(#[from] JournalRecoveryError),
}

impl Error {
    /// Whether the error is transient: nothing was changed, and a retry may succeed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        matches!(self, Error::NoFiles { .. })
    }
}

/// The system-wide and per-process open file limits. The standard library has no names for these
/// error numbers.
const ENFILE: i32 = 23;
const EMFILE: i32 = 24;

/// What is wrong with a file's bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CorruptionKind {
    /// The magic number is wrong for this kind of file.
    #[error("bad magic number")]
    Magic,
    /// The file ends before its header does.
    #[error("the header is truncated")]
    Header,
    /// The checksum of a record or of a snapshot does not match.
    #[error("checksum mismatch")]
    Checksum,
    /// A length field is invalid.
    #[error("impossible length")]
    Length,
    /// A record that does not end in 'B'.
    #[error("missing end of record")]
    Trailer,
    /// The file has zeros, or ends, at a place where more data is required.
    #[error("data is missing")]
    Missing,
    /// The checksum is correct but the bytes are not a valid record, or a field has an impossible
    /// value.
    #[error("malformed record")]
    Malformed,
    /// A record is valid in itself, but is not the successor of the previous record.
    #[error("a misplaced record")]
    Chain,
    /// A compressed stream that cannot be decompressed.
    #[error("bad compressed data")]
    Compression,
}

/// Attaches a path to an I/O error.
pub(crate) trait IoPathContext<T> {
    fn at(self, path: &Path) -> Result<T, Error>;

    /// Like `at`, for operations that only open the path. If such an operation hits the open file
    /// limit, the error is transient, because nothing was changed.
    fn at_opening(self, path: &Path) -> Result<T, Error>;
}

impl<T> IoPathContext<T> for io::Result<T> {
    fn at(self, path: &Path) -> Result<T, Error> {
        self.map_err(|source| Error::Io { path: path.to_owned(), source })
    }

    fn at_opening(self, path: &Path) -> Result<T, Error> {
        self.map_err(|source| match source.raw_os_error() {
            Some(ENFILE | EMFILE) => Error::NoFiles { path: path.to_owned(), source },
            Some(_) | None => Error::Io { path: path.to_owned(), source },
        })
    }
}
