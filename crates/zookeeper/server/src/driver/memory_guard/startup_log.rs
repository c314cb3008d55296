//! Limits the log since the last snapshot to what a start can load beside the tree.

use crate::process::memory::MemoryBudget;
use node::Input;

/// Computes the limit from the sizes that the tree has had.
#[derive(Debug, Default)]
pub(super) struct StartupLogLimit {
    /// The largest size of the tree before and since the last snapshot ended. A start loads a tree
    /// from one of those periods.
    tree_peaks: [usize; 2],
}

impl StartupLogLimit {
    /// Records the result of a snapshot.
    pub(super) fn record_snapshot(&mut self, result: &Input) {
        if matches!(result, Input::SnapshotTaken { .. }) {
            self.tree_peaks = [self.tree_peaks[1], 0];
        }
    }

    /// Records the size of the tree, and returns the limit in bytes.
    pub(super) fn update(&mut self, budget: MemoryBudget, tree_bytes: usize) -> usize {
        self.tree_peaks[1] = self.tree_peaks[1].max(tree_bytes);
        budget.startup_log_bytes(self.tree_peaks[0].max(self.tree_peaks[1]))
    }
}
