//! The memory budget: how much memory the server may use, and what the system allows.
//!
//! The tree, the watches and the buffers draw on one pool of three quarters of the budget; see
//! [`crate::settings::pool`]. The rest covers the program itself, the allocator's overhead, and
//! the queues of writes on their way to disks and to other members.

use super::cgroup;
use rustix::process::{Resource, getrlimit};
use std::path::{Path, PathBuf};

/// The memory that the server may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemoryBudget {
    pub(crate) bytes: usize,
    /// Where the number comes from, for the log.
    pub(crate) source: &'static str,
    /// What an idle server takes of it.
    program_bytes: usize,
}

impl MemoryBudget {
    /// The configured budget, or else the lowest limit that the system imposes.
    pub(crate) fn new(configured: Option<u64>, system: SystemMemoryLimit) -> MemoryBudget {
        let configured = configured.map(|bytes| MemoryBudget {
            bytes: usize::try_from(bytes).unwrap_or(usize::MAX),
            source: "quorate.memoryBudget",
            program_bytes: PROGRAM_BYTES,
        });
        configured.unwrap_or(MemoryBudget {
            bytes: system.bytes,
            source: system.source,
            program_bytes: PROGRAM_BYTES + system.stack_bytes(),
        })
    }

    /// What the tree and the watches may take together: as much as a JVM's usual heap.
    pub(crate) fn pool_bytes(self) -> usize {
        percent_of(self.without_program(), 75)
    }

    /// The size of each queue of writes: the recent log entries, and the frames for another member.
    pub(crate) fn queue_bytes(self) -> usize {
        (self.bytes / 40).min(QUEUE_BYTES_MAX)
    }

    /// How much log a member may have to load at its next start, beside a tree of this size. A
    /// starting member has no clients. Its log may exceed this limit by a third.
    pub(crate) fn startup_log_bytes(self, tree_bytes: usize) -> usize {
        let free = self.without_program().saturating_sub(tree_bytes + tree_bytes / 16);
        (free / 3 * 2).clamp(self.bytes / 10, self.bytes / 10 * 3)
    }

    fn without_program(self) -> usize {
        self.bytes - self.program_bytes.min(self.bytes / 2)
    }
}

/// A share of `bytes`. It cannot overflow.
pub(crate) fn percent_of(bytes: usize, percent: usize) -> usize {
    bytes / 100 * percent
}

/// The lowest limit that the system imposes on the whole process, whatever the configured budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SystemMemoryLimit {
    pub(crate) bytes: usize,
    source: &'static str,
    scope: LimitScope,
}

/// What counts toward a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum LimitScope {
    /// The resident memory of the process.
    Resident,
    /// That, and the [`OtherCharges`].
    Cgroup,
    /// All memory that the process has mapped, resident or not.
    Mapped,
}

/// Reads what a cgroup is charged for beside the memory of this process, and cannot reclaim: socket
/// buffers, kernel memory, files in tmpfs, and other processes.
#[derive(Debug)]
pub(crate) struct OtherCharges {
    /// `None` if the limit is not a cgroup's.
    statistics: Option<PathBuf>,
}

/// The memory of this process, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ProcessSize {
    /// What counts toward the system's limit.
    pub(crate) charged: usize,
    pub(crate) resident: usize,
}

impl SystemMemoryLimit {
    /// Reads the limit, which an operator can change at any time.
    pub(crate) fn read() -> SystemMemoryLimit {
        use LimitScope::{Cgroup, Mapped, Resident};
        let limits = [
            (platform::machine_memory().map(|it| it.total), "the machine's memory", Resident),
            (cgroup::memory_limit(read_file), "the cgroup's memory limit", Cgroup),
            (getrlimit(Resource::Data).current, "ulimit -d", Mapped),
            // Allocators and thread stacks reserve much address space that they never use.
            (getrlimit(Resource::As).current.map(|bytes| bytes / 2), "half of ulimit -v", Mapped),
        ];
        let limits = limits.into_iter().filter_map(|(bytes, source, scope)| {
            Some(SystemMemoryLimit { bytes: usize::try_from(bytes?).ok()?, source, scope })
        });
        limits.min().unwrap_or(FALLBACK)
    }

    /// What the unused stacks of threads take of the limit.
    pub(crate) fn stack_bytes(self) -> usize {
        if self.scope == LimitScope::Mapped { STACK_BYTES } else { 0 }
    }

    /// The memory that the process uses now.
    pub(crate) fn process_size(self) -> ProcessSize {
        let memory = platform::own_memory().unwrap_or_default();
        let charged =
            if self.scope == LimitScope::Mapped { memory.mapped_data } else { memory.anonymous };
        let [charged, resident] =
            [charged, memory.anonymous].map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
        ProcessSize { charged, resident }
    }

    /// Finds the reader of what else counts toward the limit.
    pub(crate) fn other_charges(self) -> OtherCharges {
        let statistics = match self.scope {
            LimitScope::Cgroup => cgroup::statistics_file(read_file),
            LimitScope::Resident | LimitScope::Mapped => None,
        };
        OtherCharges { statistics }
    }
}

impl OtherCharges {
    /// Their size now. The kernel first sums its counters of all CPUs, which can take milliseconds.
    pub(crate) fn bytes(&self) -> usize {
        let Some(file) = &self.statistics else { return 0 };
        let own = || platform::own_memory().unwrap_or_default().anonymous;
        let before = own();
        let all = cgroup::unreclaimable_bytes(&read_file(file).unwrap_or_default());
        // What this process allocates or frees meanwhile must not look like another's.
        usize::try_from(all.saturating_sub(before.max(own()))).unwrap_or(usize::MAX)
    }
}

pub(super) fn read_file(path: &Path) -> Option<String> {
    std::fs::read_to_string(path).ok()
}

/// Whether the system limits the process to so little memory that its threads should share one
/// heap. A thread cannot reuse the free memory in another thread's heap.
#[must_use]
pub fn has_little_memory() -> bool {
    SystemMemoryLimit::read().bytes < LITTLE_MEMORY
}

/// The memory that a temporary copy of a tree may take, in bytes.
pub(crate) fn memory_for_tree_copy() -> usize {
    allocator::release_free_memory();
    spare_memory(90)
}

/// Whether the process may take this many more bytes for a short time. This can take milliseconds.
#[must_use]
pub fn has_spare_memory(bytes: usize) -> bool {
    if bytes <= spare_memory(SPARE_PERCENT) {
        return true;
    }
    allocator::release_free_memory();
    bytes <= spare_memory(SPARE_PERCENT)
}

/// Half of the machine's free memory, or less if the process would exceed this share of its limit.
fn spare_memory(percent: usize) -> usize {
    let free = platform::machine_memory().and_then(|it| usize::try_from(it.available).ok());
    let limit = SystemMemoryLimit::read();
    let left = limit.bytes.saturating_sub(limit.other_charges().bytes());
    let room = percent_of(left, percent).saturating_sub(limit.process_size().charged);
    free.map_or(room, |bytes| room.min(bytes / 2))
}

/// The limit on a system that reports no limit and no memory size.
const FALLBACK: SystemMemoryLimit =
    SystemMemoryLimit { bytes: 8 << 30, source: "default", scope: LimitScope::Resident };
/// See [`has_spare_memory`]. It is well below the shares at which a member stops growing or restarts.
const SPARE_PERCENT: usize = 80;
/// See [`has_little_memory`].
const LITTLE_MEMORY: usize = 2 << 30;
/// About what an idle server needs.
const PROGRAM_BYTES: usize = 16 << 20;
/// A member has about 16 threads, with 2 MiB each.
const STACK_BYTES: usize = 32 << 20;
/// A fast network carries this much in half a second.
const QUEUE_BYTES_MAX: usize = 64 << 20;

#[cfg(test)]
mod tests {
    use super::{FALLBACK, LimitScope, MemoryBudget, SystemMemoryLimit};

    #[test]
    fn configured_budget_overrides_the_system() {
        assert_eq!(MemoryBudget::new(Some(1000), FALLBACK).bytes, 1000);
        assert_eq!(MemoryBudget::new(None, FALLBACK).bytes, 8 << 30);
    }

    #[test]
    fn pool_leaves_room_for_stacks_if_the_limit_counts_them() {
        let pool_mib = |scope| {
            let limit = SystemMemoryLimit { bytes: 449 << 20, scope, ..FALLBACK };
            MemoryBudget::new(None, limit).pool_bytes() >> 20
        };
        assert_eq!((pool_mib(LimitScope::Cgroup), pool_mib(LimitScope::Mapped)), (324, 300));
    }

    #[test]
    fn longest_log_fits_beside_any_tree_that_the_pool_admits() {
        for mib in [128, 400, 1024, 16_384] {
            let budget = MemoryBudget::new(Some(mib << 20), FALLBACK);
            for tree in (0..=10).map(|tenths| budget.pool_bytes() / 10 * tenths) {
                let log = budget.startup_log_bytes(tree) / 3 * 4;
                assert!(tree + log + super::PROGRAM_BYTES < budget.bytes, "{mib} MiB, {tree}");
            }
        }
    }
}
