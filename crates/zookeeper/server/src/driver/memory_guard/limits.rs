//! Applies the pool's limits to the tree, the watches and the connections.

use super::{MemberDriver, MemoryPressureMonitor, SHORT_PERCENT};
use crate::process::memory::percent_of;
use crate::settings::pool::PoolShares;
use crate::state::limits::ResourceLimits;
use keeper::ConnectionLimits;
use std::sync::atomic::Ordering;

impl MemberDriver {
    pub(super) fn apply_memory_limits(&mut self, used: PoolShares) {
        let guard = &mut self.memory_guard;
        let (pool, before) = (guard.settings.memory_pool(), guard.limits);
        let is_short = guard.shortage.is_short();
        let was_short = self.published.is_memory_short.swap(is_short, Ordering::Relaxed);
        guard.limits = match is_short {
            true => pool.stopped_limits(used, if was_short { before } else { pool.limits(used) }),
            false => pool.limits(used),
        };
        if guard.limits.tree != before.tree {
            let mut limits = guard.settings.write_limits();
            limits.tree_bytes = guard.limits.tree;
            self.member.set_write_limits(limits);
            self.published.tree_limit.store(limits.tree_bytes, Ordering::Relaxed);
        }
        self.shared.set_client_limits(guard.limits, guard.connection_limits(used));
    }
}

impl MemoryPressureMonitor {
    /// The limits of each connection. Every worker may build one reply beyond the buffers' limit,
    /// so the default for a reply halves until they all fit, and doubles if there is room to spare.
    fn connection_limits(&self, used: PoolShares) -> ConnectionLimits {
        let free =
            percent_of(self.usable_bytes(), SHORT_PERCENT).saturating_sub(used.tree + used.watches);
        let spare = free.saturating_sub(self.limits.buffers) / self.workers;
        let mut limits = ResourceLimits::of_connection(&self.settings, spare);
        let fitting = (free / self.workers).max(self.settings.keeper.field_size_max * 2);
        while limits.reply_bytes > fitting && self.settings.config.limits.held.reply_bytes.is_none()
        {
            limits.reply_bytes /= 2;
        }
        limits
    }
}
