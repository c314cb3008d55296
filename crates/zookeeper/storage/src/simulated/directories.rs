//! The directories of a simulated disk, and which of them a crash may lose.

use super::DirCrashMode;
use base::Rng;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The directories, the root included.
#[derive(Clone, Debug)]
pub(super) struct Directories {
    mode: DirCrashMode,
    all: BTreeSet<PathBuf>,
    /// The directories that are not durable yet, in creation order.
    pending: Vec<PathBuf>,
}

impl Directories {
    pub(super) fn new(mode: DirCrashMode) -> Directories {
        Directories { mode, all: BTreeSet::from([PathBuf::from("/")]), pending: Vec::new() }
    }

    pub(super) fn contains(&self, dir: &Path) -> bool {
        self.all.contains(dir)
    }

    /// Creates a directory and its ancestors.
    pub(super) fn add(&mut self, dir: &Path) {
        let mut new: Vec<PathBuf> =
            dir.ancestors().filter(|dir| !self.all.contains(*dir)).map(Path::to_owned).collect();
        new.reverse();
        self.all.extend(new.iter().cloned());
        self.pending.append(&mut new);
    }

    /// Creates a directory and its ancestors durably.
    pub(super) fn add_durable(&mut self, dir: &Path) {
        self.add(dir);
        self.pending.retain(|pending| !dir.starts_with(pending));
    }

    pub(super) fn sync(&mut self, dir: &Path) {
        let mode = self.mode;
        self.pending.retain(|new| mode == DirCrashMode::Strict && new.parent() != Some(dir));
    }

    /// Simulates a power failure and returns the lost directories. Their contents are lost with
    /// them.
    pub(super) fn crash(&mut self, rng: &mut Rng) -> Vec<PathBuf> {
        let pending = std::mem::take(&mut self.pending);
        if pending.is_empty() {
            return pending;
        }
        let kept = rng.between(0, pending.len() as u64) as usize;
        let is_lost = |position: usize, rng: &mut Rng| match self.mode {
            DirCrashMode::Ordered => position >= kept,
            DirCrashMode::Strict => rng.percent(50),
        };
        let lost: Vec<PathBuf> = pending
            .into_iter()
            .enumerate()
            .filter_map(|(position, dir)| is_lost(position, rng).then_some(dir))
            .collect();
        self.all.retain(|dir| !lost.iter().any(|lost| dir.starts_with(lost)));
        lost
    }
}
