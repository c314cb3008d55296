//! File and directory names: which files are logs and snapshots, and their zxids.
//!
//! A name consists of a prefix, a dot and the zxid in hexadecimal. A snapshot's name may also have
//! an extension for its compression. All other files in the directory are ignored.

use crate::error::IoPathContext;
use crate::{Disk, Error};
use base::Zxid;
use std::path::{Path, PathBuf};

/// The directories of a server, without `version-2`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataDirs {
    /// `dataDir`: snapshots, epochs and `myid`.
    pub data: PathBuf,
    /// `dataLogDir`: transaction logs. It may be the same directory.
    pub log: PathBuf,
}

impl DataDirs {
    /// Uses one directory as both `dataDir` and `dataLogDir`.
    pub fn single(dir: impl Into<PathBuf>) -> DataDirs {
        let dir = dir.into();
        DataDirs { data: dir.clone(), log: dir }
    }

    /// The directory of snapshots and epoch files.
    #[must_use]
    pub fn snapshots(&self) -> PathBuf {
        self.data.join(VERSION_DIR)
    }

    /// The directory of transaction logs.
    #[must_use]
    pub fn logs(&self) -> PathBuf {
        self.log.join(VERSION_DIR)
    }
}

/// How a snapshot is compressed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Compression {
    /// No compression.
    #[default]
    None,
    /// One gzip stream.
    Gzip,
    /// The container of the snappy-java library around raw snappy blocks.
    Snappy,
}

impl Compression {
    /// The extension of the file's name.
    #[must_use]
    pub fn extension(self) -> &'static str {
        match self {
            Compression::None => "",
            Compression::Gzip => ".gz",
            Compression::Snappy => ".snappy",
        }
    }

    /// Parses a value of `zookeeper.snapshot.compression.method`.
    #[must_use]
    pub fn from_method(method: &str) -> Option<Compression> {
        match method {
            "" => Some(Compression::None),
            "gz" => Some(Compression::Gzip),
            "snappy" => Some(Compression::Snappy),
            _ => None,
        }
    }
}

/// A log in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The zxid of its first record, according to the file name.
    pub first: Zxid,
    /// Its length in bytes when it was listed, padding included.
    pub len: u64,
}

/// A snapshot in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotFile {
    /// The path of the file.
    pub path: PathBuf,
    /// The last transaction applied when the snapshot was started, according to the file name.
    pub zxid: Zxid,
    /// The compression, according to the file name.
    pub compression: Compression,
    /// Its length in bytes when it was listed.
    pub len: u64,
}

/// The logs of `dir`, oldest first.
///
/// # Errors
/// [`Error::Io`].
pub fn list_logs<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<LogFile>, Error> {
    let mut logs: Vec<LogFile> = disk
        .list(dir)
        .at(dir)?
        .into_iter()
        .filter_map(|file| {
            let first = parse_log_name(&file.name)?;
            Some(LogFile { path: dir.join(&file.name), first, len: file.len })
        })
        .collect();
    logs.sort_by(|a, b| (a.first, &a.path).cmp(&(b.first, &b.path)));
    Ok(logs)
}

/// The snapshots of `dir`, newest first.
///
/// # Errors
/// [`Error::Io`].
pub fn list_snapshots<D: Disk>(disk: &D, dir: &Path) -> Result<Vec<SnapshotFile>, Error> {
    let mut snapshots: Vec<SnapshotFile> = disk
        .list(dir)
        .at(dir)?
        .into_iter()
        .filter_map(|file| {
            let (zxid, compression) = parse_snapshot_name(&file.name)?;
            Some(SnapshotFile { path: dir.join(&file.name), zxid, compression, len: file.len })
        })
        .collect();
    snapshots.sort_by(|a, b| (b.zxid, &b.path).cmp(&(a.zxid, &a.path)));
    Ok(snapshots)
}

pub(crate) fn log_name(first: Zxid) -> String {
    format!("log.{:x}", first.0)
}

pub(crate) fn snapshot_name(zxid: Zxid, compression: Compression) -> String {
    format!("snapshot.{:x}{}", zxid.0, compression.extension())
}

/// The temporary name under which a snapshot is written. No reader treats it as a snapshot.
pub(crate) fn temporary_snapshot_name(zxid: Zxid, compression: Compression) -> String {
    format!("{UNFINISHED_PREFIX}{}.tmp", snapshot_name(zxid, compression))
}

/// The temporary name of the spare log file. No reader treats it as a log.
pub(crate) const SPARE_LOG_NAME: &str = "new-log.tmp";

/// The temporary name of a log created inline. It differs from the spare's, because a spare may be
/// in preparation at the same time.
pub(crate) const BEGUN_LOG_NAME: &str = "new-log-begun.tmp";

/// Whether this is the name of a temporary file that was never finished or never used. Recovery
/// removes such files.
#[must_use]
pub fn is_unfinished(name: &str) -> bool {
    name.starts_with(UNFINISHED_PREFIX) && name.ends_with(".tmp")
}

fn parse_log_name(name: &str) -> Option<Zxid> {
    parse_zxid(name.strip_prefix("log.")?)
}

fn parse_snapshot_name(name: &str) -> Option<(Zxid, Compression)> {
    let rest = name.strip_prefix("snapshot.")?;
    let (hex, compression) = match rest.split_once('.') {
        None => (rest, Compression::None),
        Some((hex, "gz")) => (hex, Compression::Gzip),
        Some((hex, "snappy")) => (hex, Compression::Snappy),
        Some(_) => return None,
    };
    Some((parse_zxid(hex)?, compression))
}

fn parse_zxid(hex: &str) -> Option<Zxid> {
    if !hex.bytes().all(|b| b.is_ascii_hexdigit()) {
        return None; // the parser would accept a sign
    }
    i64::from_str_radix(hex, 16).ok().map(Zxid)
}

const VERSION_DIR: &str = "version-2";
const UNFINISHED_PREFIX: &str = "new-";

#[cfg(test)]
mod tests {
    use super::{
        BEGUN_LOG_NAME, Compression, SPARE_LOG_NAME, is_unfinished, log_name, parse_log_name,
        parse_snapshot_name, temporary_snapshot_name,
    };
    use base::Zxid;

    #[test]
    fn names_read_back_and_others_are_ignored() {
        assert_eq!(log_name(Zxid(0x1_0000_00ab)), "log.1000000ab");
        assert_eq!(parse_log_name("log.1000000ab"), Some(Zxid(0x1_0000_00ab)));
        assert_eq!(parse_snapshot_name("snapshot.0"), Some((Zxid(0), Compression::None)));
        assert_eq!(parse_snapshot_name("snapshot.1f.gz"), Some((Zxid(0x1f), Compression::Gzip)));
        assert_eq!(
            parse_snapshot_name("snapshot.1f.snappy"),
            Some((Zxid(0x1f), Compression::Snappy))
        );
        for name in ["snapshot.1.tmp", "snapshot.", "snapshot.+1", "snapshot.x", "log.0x1", "log"] {
            assert_eq!(parse_snapshot_name(name), None, "{name}");
            assert_eq!(parse_log_name(name), None, "{name}");
        }
        assert_eq!(parse_log_name("log.ffffffffffffffff"), None);
        for name in [SPARE_LOG_NAME, BEGUN_LOG_NAME] {
            assert!(is_unfinished(name) && parse_log_name(name).is_none(), "{name}");
        }
        let unfinished = temporary_snapshot_name(Zxid(7), Compression::Gzip);
        assert!(is_unfinished(&unfinished));
        assert_eq!(parse_snapshot_name(&unfinished), None);
    }
}
