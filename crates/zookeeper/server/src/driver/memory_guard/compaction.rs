//! Compacts the tree of a large process.
//!
//! If a client deletes most of its small znodes and then creates larger ones, the freed memory is
//! of no use, and the process grows although the tree does not.

use super::{MemberDriver, REVIEW_EVERY};
use crate::process::memory::ProcessSize;
use std::time::{Duration, Instant};

impl MemberDriver {
    /// Compacts the tree for a short time, if the process is large and that frees much.
    pub(super) fn compact_tree(&mut self, size: ProcessSize, since_review: Duration) {
        let guard = &mut self.memory_guard;
        let budget = guard.usable_bytes();
        if !guard.is_compacting && size.charged > budget / 2 {
            guard.is_compacting = self.shared.tree().reclaimable_bytes() > budget / WASTE_DIVISOR;
        }
        let time = (since_review / COMPACTION_TIME_DIVISOR).min(REVIEW_EVERY);
        let began = Instant::now();
        while guard.is_compacting && began.elapsed() < time {
            guard.is_compacting = self.shared.tree_for_maintenance().compact_next_nodes();
        }
    }
}

/// A compaction begins when it would free this part of the budget.
const WASTE_DIVISOR: usize = 32;
/// A compaction takes at most this part of the time.
const COMPACTION_TIME_DIVISOR: u32 = 4;
