//! Divides one pool of memory among the tree, the watches and the buffers, by what they use now.
//!
//! Each may take what the others leave. When the pool runs short, the tree displaces watches down
//! to a quarter of the pool, and then stops growing. A margin beyond the pool lets clients of a
//! full tree still take locks, set watches and receive replies. A limit that the operator has
//! configured stays as it is.

use crate::process::memory::MemoryBudget;
use crate::settings::size_or_default;
use config::Config;

/// One number for each user of the pool, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PoolShares {
    pub(crate) tree: usize,
    pub(crate) watches: usize,
    pub(crate) buffers: usize,
}

impl PoolShares {
    pub(crate) fn sum(self) -> usize {
        self.tree + self.watches + self.buffers
    }
}

/// The pool, and the limits that the operator has configured.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MemoryPool {
    bytes: usize,
    tree: Option<u64>,
    watches: Option<u64>,
    buffers: Option<u64>,
    /// The buffers always get this much.
    buffers_min: usize,
}

impl MemoryPool {
    pub(crate) fn new(config: &Config, budget: MemoryBudget) -> MemoryPool {
        let (limits, bytes) = (&config.limits, budget.pool_bytes());
        let frame = crate::settings::to_usize(limits.frame_size_max_bytes);
        MemoryPool {
            bytes,
            tree: limits.writes.tree_bytes,
            watches: limits.held.watch_bytes,
            buffers: limits.held.buffer_bytes,
            buffers_min: frame.saturating_mul(FRAMES_BUFFERED_MIN).max(bytes / MARGIN_DIVISOR / 2),
        }
    }

    /// The limits of a server that holds nothing.
    pub(crate) fn highest_limits(&self) -> PoolShares {
        self.limits(PoolShares::default())
    }

    /// What the tree and the watches may take together.
    pub(crate) fn tree_and_watch_bytes(&self) -> usize {
        let [tree, watches] = [self.tree, self.watches].map(|it| size_or_default(it, 0));
        self.bytes.max(tree.saturating_add(watches))
    }

    /// The limits while this much is in use. Buffers get only half of what is free, because it
    /// takes seconds to free them when the tree needs the room.
    pub(crate) fn limits(&self, used: PoolShares) -> PoolShares {
        let margin = self.bytes / MARGIN_DIVISOR;
        let tree = (self.bytes - used.watches.min(self.bytes / 4)).min(TREE_BYTES_MAX);
        let beside_tree = (self.bytes + margin).saturating_sub(used.tree);
        let buffers = (beside_tree.saturating_sub(used.watches) / 2).max(self.buffers_min);
        PoolShares {
            tree: size_or_default(self.tree, tree),
            watches: size_or_default(self.watches, beside_tree.max(margin / 2)),
            buffers: size_or_default(self.buffers, buffers),
        }
    }

    /// The limits while the process is close to the system's limit, although the pool may have
    /// room. `before` are the previous limits. The watches get a little room, so that a short peak
    /// costs no client its connection.
    pub(crate) fn stopped_limits(&self, used: PoolShares, before: PoolShares) -> PoolShares {
        PoolShares {
            tree: before.tree.min(used.tree),
            watches: before.watches.min(used.watches + self.bytes / MARGIN_DIVISOR / 4),
            buffers: before.buffers.min(self.buffers_min),
        }
    }
}

/// The margin is this part of the pool. The tree's reserve is as large.
const MARGIN_DIVISOR: usize = 16;
/// The buffers have room for at least this many frames of the largest size.
pub(crate) const FRAMES_BUFFERED_MIN: usize = 8;
/// The tree can address 32 GiB of short names and data.
const TREE_BYTES_MAX: usize = 28 << 30;

#[cfg(test)]
mod tests {
    use super::{MemoryPool, PoolShares};

    const POOL: MemoryPool =
        MemoryPool { bytes: 640, tree: None, watches: None, buffers: None, buffers_min: 20 };

    fn shares([tree, watches, buffers]: [usize; 3]) -> PoolShares {
        PoolShares { tree, watches, buffers }
    }

    #[test]
    fn each_user_may_take_what_the_others_leave() {
        assert_eq!(POOL.highest_limits(), shares([640, 680, 340]));
        assert_eq!(POOL.limits(shares([400, 100, 50])), shares([540, 280, 90]));
    }

    #[test]
    fn runaway_watches_leave_most_of_the_pool_to_the_tree() {
        assert_eq!(POOL.limits(shares([80, 600, 0])), shares([480, 600, 20]));
    }

    #[test]
    fn full_tree_and_its_reserve_displace_no_ordinary_watches() {
        for watches in [0, 20, 100, 160] {
            let tree = POOL.limits(shares([0, watches, 0])).tree / 16 * 17;
            let limits = POOL.limits(shares([tree, watches, 0]));
            assert!(limits.watches >= watches.max(20) && limits.buffers >= 20, "{watches}");
        }
    }

    #[test]
    fn configured_limits_hold_until_the_process_is_short_of_memory() {
        let pool = MemoryPool { tree: Some(900), watches: Some(70), buffers: Some(60), ..POOL };
        let limits = pool.limits(shares([800, 50, 0]));
        assert_eq!(limits, shares([900, 70, 60]));
        let stopped = pool.stopped_limits(shares([800, 50, 0]), limits);
        assert_eq!(stopped, shares([800, 60, 20]));
        assert_eq!(pool.stopped_limits(shares([810, 60, 0]), stopped), stopped, "they never rise");
    }
}
