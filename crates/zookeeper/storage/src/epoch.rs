//! Epoch files and `myid`: files that hold one number and are replaced atomically.

use crate::directories::remove_if_present;
use crate::disk::read_fully;
use crate::error::IoPathContext;
use crate::{Disk, DiskFile, Error};
use base::Zxid;
use std::path::{Path, PathBuf};

/// The two epochs that a member of a ZAB ensemble persists. `current` never exceeds `accepted`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Epochs {
    /// The highest epoch that the member has promised to take part in.
    pub accepted: i64,
    /// The last epoch whose initial history the member has adopted from a leader.
    pub current: i64,
}

/// Reads the epoch files in `dir` (`version-2` of the data directory). `last` is the member's last
/// transaction. Missing files are created with the epoch of that transaction.
///
/// A member may crash after it has made a leader's transactions durable but before it has written
/// `currentEpoch`. The log then has a transaction from a later epoch than `currentEpoch`. Because
/// the log has no gaps, it also holds everything before that later epoch. This proves that the
/// member did synchronize with its leader, so this function updates `currentEpoch`. ZooKeeper
/// refuses to start in this case, unless it finds a half-written copy of `currentEpoch`.
///
/// # Errors
/// [`Error::BadFile`] if the files contradict the log or each other; [`Error::Io`].
pub fn load_epochs<D: Disk>(disk: &D, dir: &Path, last: Zxid) -> Result<Epochs, Error> {
    // An empty disk has zxid -1, which has no epoch.
    let of_last = i64::from(last.max(Zxid::ZERO).epoch());
    let accepted_path = dir.join(ACCEPTED_EPOCH);
    let accepted = read_or_init_number(disk, &accepted_path, of_last)?;
    let current_path = dir.join(CURRENT_EPOCH);
    let mut current = read_or_init_number(disk, &current_path, of_last)?;
    if of_last > current {
        // A leader sends no transactions before the member has accepted its epoch.
        if of_last > accepted {
            let what = "less than the last transaction's epoch: the file or the log belongs to \
                        another member; move version-2 aside and let the member synchronize";
            return Err(Error::BadFile { path: accepted_path, what });
        }
        // ZooKeeper writes `currentEpoch` through this temporary file. If such a file was left
        // behind, the epoch in it may be later than the log's.
        let pending = read_number(disk, &temporary_path(&current_path)).ok().flatten();
        current = pending.unwrap_or(of_last).clamp(of_last, accepted);
        write_number(disk, &current_path, current)?;
    }
    if accepted < current {
        return Err(Error::BadFile {
            path: accepted_path,
            what: "less than currentEpoch: a promise was lost; move version-2 aside and let the \
                   member synchronize",
        });
    }
    Ok(Epochs { accepted, current })
}

/// The highest epoch in the readable epoch files of `dir`. A value above zero shows that a database
/// existed.
///
/// # Errors
/// [`Error::Io`].
pub fn highest_epoch<D: Disk>(disk: &D, dir: &Path) -> Result<i64, Error> {
    let mut highest = 0;
    for name in [ACCEPTED_EPOCH, CURRENT_EPOCH] {
        match read_number(disk, &dir.join(name)) {
            Ok(number) => highest = highest.max(number.unwrap_or(0)),
            Err(Error::BadFile { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(highest)
}

/// Reads `myid` in the data directory.
///
/// # Errors
/// [`Error::BadFile`] if it is missing or not a number; [`Error::Io`].
pub fn read_myid<D: Disk>(disk: &D, data: &Path) -> Result<u64, Error> {
    let path = data.join("myid");
    let text = read_text(disk, &path)?;
    let what = match text {
        None => "missing: write this server's id (the N of server.N) into it",
        Some(text) => match text.trim().parse() {
            Ok(id) => return Ok(id),
            Err(_) => "must contain only this server's id (the N of server.N)",
        },
    };
    Err(Error::BadFile { path, what })
}

/// Reads a file whose first line is a decimal number; `None` if there is no file.
///
/// # Errors
/// [`Error::BadFile`] if it holds something else; [`Error::Io`].
pub fn read_number<D: Disk>(disk: &D, path: &Path) -> Result<Option<i64>, Error> {
    let Some(text) = read_text(disk, path)? else { return Ok(None) };
    match text.lines().next().unwrap_or_default().parse() {
        Ok(number) => Ok(Some(number)),
        Err(_) => {
            let what = "must contain a decimal number in its first line, without spaces";
            Err(Error::BadFile { path: path.to_owned(), what })
        }
    }
}

/// Replaces the file's contents with `number`, atomically and durably.
///
/// # Errors
/// [`Error::Io`]; the file then has either its old or its new contents.
pub fn write_number<D: Disk>(disk: &D, path: &Path, number: i64) -> Result<(), Error> {
    write_text(disk, path, Some(&number.to_string()))
}

/// Replaces the file's contents with `text`, or removes the file if `text` is `None`, atomically
/// and durably.
///
/// # Errors
/// [`Error::Io`]; the file is then in either its old or its new state.
pub fn write_text<D: Disk>(disk: &D, path: &Path, text: Option<&str>) -> Result<(), Error> {
    write_bytes(disk, path, text.map(str::as_bytes))
}

/// As [`write_text`], for arbitrary bytes.
///
/// # Errors
/// As [`write_text`].
pub fn write_bytes<D: Disk>(disk: &D, path: &Path, bytes: Option<&[u8]>) -> Result<(), Error> {
    match bytes {
        Some(bytes) => replace_atomically(disk, path, bytes)?,
        None => remove_if_present(disk, path)?,
    }
    let dir = path.parent().unwrap_or(Path::new("/"));
    // A bare file name is relative to the working directory.
    let dir = if dir.is_empty() { Path::new(".") } else { dir };
    disk.sync_dir(dir).at(dir)
}

fn replace_atomically<D: Disk>(disk: &D, path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let temporary = temporary_path(path);
    let written =
        write_synced(disk, &temporary, bytes).and_then(|()| disk.rename(&temporary, path).at(path));
    if written.is_err() {
        // Report the original error. A leftover file is overwritten next time.
        let _ = disk.remove(&temporary);
    }
    written
}

fn write_synced<D: Disk>(disk: &D, path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let mut file = disk.create(path).at(path)?;
    file.write_at(0, bytes).at(path)?;
    file.sync_data().at(path)
}

fn read_or_init_number<D: Disk>(disk: &D, path: &Path, default: i64) -> Result<i64, Error> {
    if let Some(number) = read_number(disk, path)? {
        return Ok(number);
    }
    write_number(disk, path, default)?;
    Ok(default)
}

/// The first 16 KiB of a small file as text; `None` if there is no file.
///
/// # Errors
/// [`Error::Io`].
pub fn read_text<D: Disk>(disk: &D, path: &Path) -> Result<Option<String>, Error> {
    let file = match disk.open(path) {
        Ok(file) => file,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).at(path),
    };
    let mut bytes = vec![0; TEXT_SIZE_MAX];
    let have = read_fully(&file, 0, &mut bytes).at(path)?;
    Ok(Some(String::from_utf8_lossy(&bytes[..have]).into_owned()))
}

fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".tmp");
    path.with_file_name(name)
}

/// The maximum number of bytes read from a small file.
const TEXT_SIZE_MAX: usize = 16 * 1024;
/// The name of the file that stores the current epoch: the last epoch whose initial history the
/// member has adopted.
pub const CURRENT_EPOCH: &str = "currentEpoch";
const ACCEPTED_EPOCH: &str = "acceptedEpoch";

#[cfg(test)]
mod tests {
    use super::{
        Epochs, highest_epoch, load_epochs, read_myid, read_number, write_number, write_text,
    };
    use crate::Error;
    use crate::simulated::DiskOperation;
    use crate::testing::{DIR, disk, path_in_dir};
    use base::{Rng, Zxid};
    use std::path::Path;

    #[test]
    fn missing_files_are_derived_from_the_last_transaction() {
        let disk = disk();
        let epochs = load_epochs(&disk, Path::new(DIR), Zxid(0x3_0000_0001)).unwrap();
        assert_eq!(epochs, Epochs { accepted: 3, current: 3 });
        assert_eq!(disk.contents(&path_in_dir("currentEpoch")).unwrap(), b"3");
        write_number(&disk, &path_in_dir("acceptedEpoch"), 12).unwrap();
        let epochs = load_epochs(&disk, Path::new(DIR), Zxid(0)).unwrap();
        assert_eq!(epochs, Epochs { accepted: 12, current: 3 });
    }

    #[test]
    fn a_crash_before_writing_the_new_epoch_is_repaired() {
        let disk = disk();
        write_number(&disk, &path_in_dir("currentEpoch"), 1).unwrap();
        write_number(&disk, &path_in_dir("acceptedEpoch"), 3).unwrap();
        let last = Zxid(0x2_0000_0001);
        let epochs = load_epochs(&disk, Path::new(DIR), last).unwrap();
        assert_eq!(epochs, Epochs { accepted: 3, current: 2 });
        assert_eq!(read_number(&disk, &path_in_dir("currentEpoch")).unwrap(), Some(2));
        // The epoch in ZooKeeper's leftover temporary file is used, but capped at the accepted
        // epoch.
        for (pending, current) in [(&b"3"[..], 3), (b"9", 3), (b"1", 2), (b"x", 2)] {
            write_number(&disk, &path_in_dir("currentEpoch"), 1).unwrap();
            disk.install(&path_in_dir("currentEpoch.tmp"), pending);
            let epochs = load_epochs(&disk, Path::new(DIR), last).unwrap();
            assert_eq!(epochs, Epochs { accepted: 3, current });
        }
    }

    #[test]
    fn a_promise_that_was_lost_is_fatal() {
        let disk = disk();
        let refused = |disk| {
            let refused = load_epochs(disk, Path::new(DIR), Zxid(0x2_0000_0001)).unwrap_err();
            matches!(refused, Error::BadFile { path, .. } if path == path_in_dir("acceptedEpoch"))
        };
        write_number(&disk, &path_in_dir("acceptedEpoch"), 1).unwrap();
        write_number(&disk, &path_in_dir("currentEpoch"), 1).unwrap();
        assert!(refused(&disk), "a transaction of an epoch that was not promised");
        write_number(&disk, &path_in_dir("currentEpoch"), 2).unwrap();
        assert!(refused(&disk), "less than the current epoch");
    }

    #[test]
    fn an_empty_disk_has_epoch_zero() {
        let disk = disk();
        assert_eq!(highest_epoch(&disk, Path::new(DIR)).unwrap(), 0);
        let epochs = load_epochs(&disk, Path::new(DIR), Zxid(-1)).unwrap();
        assert_eq!(epochs, Epochs { accepted: 0, current: 0 });
        assert_eq!(highest_epoch(&disk, Path::new(DIR)).unwrap(), 0);
        write_number(&disk, &path_in_dir("acceptedEpoch"), 7).unwrap();
        assert_eq!(highest_epoch(&disk, Path::new(DIR)).unwrap(), 7);
    }

    #[test]
    fn a_text_is_replaced_and_removed_durably() {
        let disk = disk();
        let path = path_in_dir("zoo.cfg.dynamic.next");
        write_text(&disk, &path, None).unwrap();
        for text in ["server.1=a", "server.1=b\nversion=2"] {
            write_text(&disk, &path, Some(text)).unwrap();
            disk.crash(&mut Rng::new(1));
            assert_eq!(disk.contents(&path).unwrap(), text.as_bytes());
        }
        write_text(&disk, &path, None).unwrap();
        disk.crash(&mut Rng::new(1));
        assert_eq!(disk.contents(&path), None);
    }

    #[test]
    fn numbers_are_read_as_the_reference_reads_them() {
        let disk = disk();
        let path = path_in_dir("n");
        assert_eq!(read_number(&disk, &path).unwrap(), None);
        for (text, number) in [("7", Some(7)), ("-1\njunk", Some(-1)), (" 7", None), ("", None)] {
            disk.install(&path, text.as_bytes());
            assert_eq!(read_number(&disk, &path).ok().flatten(), number, "{text}");
        }
        assert!(read_myid(&disk, Path::new(DIR)).unwrap_err().to_string().contains("missing"));
        for (text, id) in [("5\n", Some(5)), ("x", None), ("-1", None)] {
            disk.install(&path_in_dir("myid"), text.as_bytes());
            assert_eq!(read_myid(&disk, Path::new(DIR)).ok(), id, "{text}");
        }
    }

    #[test]
    fn a_file_is_replaced_whole_or_not_at_all() {
        let operations = [
            DiskOperation::Write,
            DiskOperation::Sync,
            DiskOperation::Name,
            DiskOperation::SyncDir,
        ];
        for seed in 0..400 {
            let disk = disk();
            let path = path_in_dir("currentEpoch");
            write_number(&disk, &path, 1).unwrap();
            let mut rng = Rng::new(seed);
            disk.fail_after(*rng.pick(&operations), rng.below(3));
            let written = write_number(&disk, &path, 2);
            disk.crash(&mut rng);
            let found = read_number(&disk, &path).unwrap();
            assert!(found == Some(2) || (found == Some(1) && written.is_err()), "{found:?}");
        }
    }
}
