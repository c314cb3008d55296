//! The directory entries of a simulated disk: which are visible, and which are durable.

use base::Rng;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// How unsynced directory changes survive a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DirCrashMode {
    /// As with ext4 and XFS: changes reach the disk in order, so a crash keeps a prefix of them.
    /// Syncing any directory makes the changes in all directories durable.
    #[default]
    Ordered,
    /// Only what POSIX guarantees: each change survives or is lost independently, and syncing a
    /// directory makes only that directory's changes durable.
    Strict,
}

/// The directory entries, and the changes that are not durable yet.
#[derive(Clone, Debug)]
pub(super) struct DirEntries {
    mode: DirCrashMode,
    cached: BTreeMap<PathBuf, u64>,
    durable: BTreeMap<PathBuf, u64>,
    pending: Vec<DirEntryChange>,
}

#[derive(Clone, Debug)]
enum DirEntryChange {
    Link { path: PathBuf, inode: u64 },
    Unlink { path: PathBuf },
    Rename { from: PathBuf, to: PathBuf, inode: u64 },
}

impl DirEntries {
    pub(super) fn new(mode: DirCrashMode) -> DirEntries {
        DirEntries { mode, cached: BTreeMap::new(), durable: BTreeMap::new(), pending: Vec::new() }
    }

    pub(super) fn find(&self, path: &Path) -> Option<u64> {
        self.cached.get(path).copied()
    }

    pub(super) fn inodes(&self) -> impl Iterator<Item = u64> {
        self.cached.values().copied()
    }

    pub(super) fn refers_to(&self, inode: u64) -> bool {
        self.cached.values().any(|other| *other == inode)
    }

    pub(super) fn in_dir(&self, dir: &Path) -> impl Iterator<Item = (&str, u64)> {
        self.cached
            .iter()
            .filter(move |(path, _)| path.parent() == Some(dir))
            .filter_map(|(path, inode)| Some((path.file_name()?.to_str()?, *inode)))
    }

    pub(super) fn link_durable(&mut self, path: &Path, inode: u64) {
        self.cached.insert(path.to_owned(), inode);
        self.durable.insert(path.to_owned(), inode);
    }

    pub(super) fn link(&mut self, path: &Path, inode: u64) {
        self.record_change(DirEntryChange::Link { path: path.to_owned(), inode });
    }

    pub(super) fn unlink(&mut self, path: &Path) -> bool {
        let found = self.find(path).is_some();
        if found {
            self.record_change(DirEntryChange::Unlink { path: path.to_owned() });
        }
        found
    }

    pub(super) fn rename(&mut self, from: &Path, to: &Path) -> bool {
        let Some(inode) = self.find(from) else { return false };
        self.record_change(DirEntryChange::Rename {
            from: from.to_owned(),
            to: to.to_owned(),
            inode,
        });
        true
    }

    pub(super) fn sync(&mut self, dir: &Path) {
        let mode = self.mode;
        let (done, left): (Vec<DirEntryChange>, _) = std::mem::take(&mut self.pending)
            .into_iter()
            .partition(|change| mode == DirCrashMode::Ordered || change.affects_dir(dir));
        self.pending = left;
        done.iter().for_each(|change| change.apply(&mut self.durable));
    }

    pub(super) fn crash(&mut self, rng: &mut Rng) {
        let pending = std::mem::take(&mut self.pending);
        let kept = rng.between(0, pending.len() as u64) as usize;
        for (position, change) in pending.iter().enumerate() {
            let survives = match self.mode {
                DirCrashMode::Ordered => position < kept,
                DirCrashMode::Strict => rng.percent(50),
            };
            if survives {
                change.apply(&mut self.durable);
            }
        }
        self.cached = self.durable.clone();
    }

    /// Removes all entries in and below a lost directory.
    pub(super) fn remove_subtree(&mut self, dir: &Path) {
        for names in [&mut self.cached, &mut self.durable] {
            names.retain(|path, _| !path.starts_with(dir));
        }
    }

    fn record_change(&mut self, change: DirEntryChange) {
        change.apply(&mut self.cached);
        self.pending.push(change);
    }
}

impl DirEntryChange {
    fn affects_dir(&self, dir: &Path) -> bool {
        match self {
            DirEntryChange::Link { path, .. } | DirEntryChange::Unlink { path } => {
                path.parent() == Some(dir)
            }
            DirEntryChange::Rename { from, to, .. } => {
                from.parent() == Some(dir) || to.parent() == Some(dir)
            }
        }
    }

    fn apply(&self, names: &mut BTreeMap<PathBuf, u64>) {
        match self {
            DirEntryChange::Link { path, inode } => {
                names.insert(path.clone(), *inode);
            }
            DirEntryChange::Unlink { path } => {
                names.remove(path);
            }
            DirEntryChange::Rename { from, to, inode } => {
                if names.get(from) == Some(inode) {
                    names.remove(from);
                }
                names.insert(to.clone(), *inode);
            }
        }
    }
}
