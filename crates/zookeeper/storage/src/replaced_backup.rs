//! Keeps a copy of a member's snapshot and journal before a state transfer replaces them.
//!
//! The member cannot tell whether the received state includes its own history, because the sender
//! no longer has the entries to compare. It normally does, so only the latest copy is kept.

use crate::directories::remove_if_present;
use crate::dropped_backup::copy_file;
use crate::error::IoPathContext;
use crate::journal::list_segments;
use crate::{DataDirs, Disk, Error, list_snapshots, make_dir};
use std::io;
use std::path::Path;

/// Copies the newest snapshot and the journal to `dir`, in place of any earlier copy. `dir` must be
/// below [`DataDirs::data`] or beside it. The copy is durable on return. The journal may be open,
/// but must get no new entries meanwhile.
///
/// # Errors
/// [`Error::Io`], also if the copy could take more than a quarter of the free space, which the
/// received state needs. In that case the earlier copy stays.
pub fn back_up_replaced<D: Disk>(disk: &D, dirs: &DataDirs, dir: &Path) -> Result<(), Error> {
    let snapshot = list_snapshots(disk, &dirs.snapshots())?.into_iter().next();
    let segments = list_segments(disk, &dirs.logs())?.into_iter().rev().map(|it| (it.path, it.len));
    let files: Vec<_> = snapshot.map(|it| (it.path, it.len)).into_iter().chain(segments).collect();
    let size: u64 = files.iter().map(|(_, len)| len).sum();
    if size > disk.free_space(&dirs.data) / 4 {
        let cause = format!("{size} bytes are more than a quarter of the free space");
        return Err(io::Error::other(cause)).at(dir);
    }
    make_dir(disk, dir)?;
    for file in disk.list(dir).at(dir)? {
        remove_if_present(disk, &dir.join(file.name))?;
    }
    files.iter().try_for_each(|(path, _)| copy_unless_removed(disk, path, dir))?;
    disk.sync_dir(dir).at(dir)
}

/// Compaction may still be removing and truncating the oldest segments, which the snapshot covers.
/// The newest segments are copied first, so that this leaves no gap.
fn copy_unless_removed<D: Disk>(disk: &D, path: &Path, dir: &Path) -> Result<(), Error> {
    let copy = dir.join(path.file_name().unwrap_or_default());
    let result = copy_file(disk, path, &copy);
    if disk.exists(path).at(path)? { result } else { remove_if_present(disk, &copy) }
}

#[cfg(test)]
mod tests {
    use super::back_up_replaced;
    use crate::testing::{disk, path_in_dir};
    use crate::{DataDirs, Disk, write_bytes};
    use std::path::Path;

    #[test]
    fn the_latest_copy_that_fits_is_kept() {
        let (disk, dirs) = (disk(), DataDirs::single("/data"));
        let (dir, segment) = (Path::new("/data/copy"), "journal.0000000000000001");
        let padded = [vec![7], vec![0; 200_000], vec![8], vec![0; 200_000]].concat();
        write_bytes(&disk, &path_in_dir(segment), Some(&padded)).unwrap();
        for (newest, capacity, kept) in [(3, None, 3), (5, None, 5), (7, Some(2_000_000), 5)] {
            write_bytes(&disk, &path_in_dir(&format!("snapshot.{newest}")), Some(b"x")).unwrap();
            disk.set_capacity(capacity);
            assert_eq!(back_up_replaced(&disk, &dirs, dir).is_ok(), newest == kept);
            let mut names: Vec<_> = disk.list(dir).unwrap().into_iter().map(|it| it.name).collect();
            names.sort();
            assert_eq!(names, [segment, &format!("snapshot.{kept}")]);
            assert_eq!(disk.contents(&dir.join(segment)).as_ref(), Some(&padded));
        }
    }
}
