//! Finds room for copies of the data: an exact snapshot, an incoming tree, and the log for another
//! member.

use super::{MemberDriver, SHORT_PERCENT};
use crate::process::memory::{ProcessSize, percent_of};

impl MemberDriver {
    /// Totem's snapshots keep the old version of each znode that changes, and a few small requests
    /// can change them all. They get the memory that the process does not use.
    pub(super) fn limit_snapshot_memory(&self, size: ProcessSize) {
        let (system, tree) = (self.memory_guard.system, self.shared.tree());
        let others = (size.resident + system.stack_bytes()).saturating_sub(tree.walk_memory());
        let free = percent_of(self.memory_guard.room, SHORT_PERCENT).saturating_sub(others);
        tree.limit_walk_memory(free.max(system.bytes / SNAPSHOT_MEMORY_DIVISOR));
    }

    /// Frees this member's tree if the one that replaces it does not fit beside it.
    pub(crate) fn discard_tree_if_necessary(&mut self) {
        let (guard, own) = (&self.memory_guard, self.shared.tree().memory());
        let other = match self.member.received_tree_bytes() {
            Some(bytes) => usize::try_from(bytes).unwrap_or(usize::MAX),
            None if self.member.is_reloading_tree() => own,
            None => return,
        };
        let is_short = guard.shortage.is_short()
            || own.saturating_add(other) > guard.settings.memory.pool_bytes();
        if is_short && self.member.discard_tree() {
            allocator::release_free_memory();
            tracing::info!("no memory for two trees: freed the old one, whose files stay");
        }
    }

    /// How much log there is memory for, as a percentage of the tree. The entries are copied twice
    /// on their way to another member.
    pub(crate) fn spare_memory_per_tree(&self) -> usize {
        let used = self.shared.memory_usage();
        let free =
            percent_of(self.memory_guard.usable_bytes(), SHORT_PERCENT).saturating_sub(used.sum());
        free / 3 / (used.tree / 100).max(1)
    }
}

/// Snapshots always get this part of the system's limit.
const SNAPSHOT_MEMORY_DIVISOR: usize = 32;
