//! The memory budget: how much memory the server may use, and how that is divided.
//!
//! The shares add up to three quarters. The rest covers the program itself, the allocator's
//! overhead and short-lived copies. A member that receives another member's state holds two trees
//! for a while, but has no clients then, so the second tree fits in the clients' shares and that
//! rest.

use rustix::process::{Resource, getrlimit};
use std::path::Path;

/// The memory that the server may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MemoryBudget {
    pub(crate) bytes: usize,
    /// Where the number comes from, for the log.
    pub(crate) source: &'static str,
}

impl MemoryBudget {
    /// The configured budget, or else the lowest limit that the system imposes.
    pub(crate) fn new(configured: Option<u64>) -> MemoryBudget {
        let configured = configured.map(|bytes| (bytes, "quorate.memoryBudget"));
        let of_system = || system_limit().map(|(bytes, source, _)| (bytes, source));
        let (bytes, source) =
            configured.or_else(of_system).unwrap_or((FALLBACK_BUDGET_BYTES, "default"));
        MemoryBudget { bytes: usize::try_from(bytes).unwrap_or(usize::MAX), source }
    }

    /// The share for znodes, ACLs and sessions.
    pub(crate) fn tree_bytes(self) -> usize {
        self.percent(35)
    }

    /// The share for the watches of all connections.
    pub(crate) fn watch_bytes(self) -> usize {
        self.percent(20)
    }

    /// The share for the requests and replies that connections have buffered.
    pub(crate) fn buffer_bytes(self) -> usize {
        self.percent(10)
    }

    /// The share for log entries that are kept in memory or queued for other members.
    pub(crate) fn log_bytes(self) -> usize {
        self.percent(10)
    }

    fn percent(self, percent: usize) -> usize {
        percent_of(self.bytes, percent)
    }
}

/// A share of `bytes`. It cannot overflow.
pub(crate) fn percent_of(bytes: usize, percent: usize) -> usize {
    bytes / 100 * percent
}

/// The limit that the system imposes on the whole process, whatever the configured budget.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcessMemoryLimit {
    pub(crate) bytes: usize,
    measure: MemoryMeasure,
}

/// The memory to which a limit applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum MemoryMeasure {
    Resident,
    Mapped,
}

impl ProcessMemoryLimit {
    pub(crate) fn of_system() -> Option<ProcessMemoryLimit> {
        let (bytes, _, measure) = system_limit()?;
        Some(ProcessMemoryLimit { bytes: usize::try_from(bytes).ok()?, measure })
    }

    /// The memory that the process uses now, in bytes.
    pub(crate) fn used(self) -> Option<usize> {
        let memory = platform::own_memory()?;
        let bytes = match self.measure {
            MemoryMeasure::Resident => memory.anonymous,
            MemoryMeasure::Mapped => memory.mapped_data,
        };
        usize::try_from(bytes).ok()
    }
}

/// Whether the system limits the process to so little memory that its threads should share one
/// heap.
///
/// The queues to other members have a fixed maximum size. In a small process, their copies in the
/// heaps of several threads can use up the margin between the guard's last resort and the limit.
#[must_use]
pub fn has_little_memory() -> bool {
    system_limit().is_some_and(|(bytes, ..)| bytes < LITTLE_MEMORY)
}

/// The memory that a temporary copy of a tree may take, in bytes: half of the machine's free
/// memory, or less if the process would come within a tenth of its limit.
pub(crate) fn memory_for_tree_copy() -> usize {
    let free = platform::machine_memory().and_then(|it| usize::try_from(it.available).ok());
    let room =
        |limit: ProcessMemoryLimit| Some((limit.bytes / 10 * 9).saturating_sub(limit.used()?));
    let rooms = [free.map(|bytes| bytes / 2), ProcessMemoryLimit::of_system().and_then(room)];
    rooms.into_iter().flatten().min().unwrap_or(usize::MAX)
}

/// The lowest limit in bytes, its source, and what it applies to.
fn system_limit() -> Option<(u64, &'static str, MemoryMeasure)> {
    let read = |path: &Path| std::fs::read_to_string(path).ok();
    let (resident, mapped) = (MemoryMeasure::Resident, MemoryMeasure::Mapped);
    let limits = [
        (platform::machine_memory().map(|it| it.total), "the machine's memory", resident),
        (cgroup_limit(read), "the cgroup's memory limit", resident),
        (getrlimit(Resource::Data).current, "ulimit -d", mapped),
        // Allocators and thread stacks reserve much address space that they never use.
        (getrlimit(Resource::As).current.map(|bytes| bytes / 2), "half of ulimit -v", mapped),
    ];
    limits.into_iter().filter_map(|(bytes, source, measure)| Some((bytes?, source, measure))).min()
}

/// The lowest memory limit of this process's cgroup and its ancestors, in version 1 or 2.
///
/// In a container, the cgroup's path may name directories that are not mounted there. The mount
/// point itself, which is the last ancestor, is then the container's cgroup.
fn cgroup_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"))?;
    let limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (mount, files) = match controllers {
            "" => ("/sys/fs/cgroup", &["memory.max", "memory.high"][..]),
            _ if controllers.split(',').any(|name| name == "memory") => {
                ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..])
            }
            _ => return None,
        };
        let groups = Path::new(group.trim_start_matches('/')).ancestors();
        let paths = groups.flat_map(|group| {
            files.iter().map(move |file| Path::new(mount).join(group).join(file))
        });
        paths.filter_map(|path| read(&path)?.trim().parse::<u64>().ok()).min()
    };
    groups.lines().filter_map(limit).min()
}

/// The budget on a system that reports no limit and no memory size.
const FALLBACK_BUDGET_BYTES: u64 = 8 << 30;
/// See [`has_little_memory`].
const LITTLE_MEMORY: u64 = 2 << 30;

#[cfg(test)]
mod tests {
    use super::{MemoryBudget, cgroup_limit};
    use std::path::Path;

    fn limit(groups: &str, files: &[(&str, &str)]) -> Option<u64> {
        cgroup_limit(|path| {
            let own = [("/proc/self/cgroup", groups)];
            let found = own.iter().chain(files).find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| (*text).to_owned())
        })
    }

    #[test]
    fn lowest_limit_among_the_ancestors_of_the_cgroup_counts() {
        let files = [
            ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "max\n"),
            ("/sys/fs/cgroup/system.slice/memory.max", "500\n"),
            ("/sys/fs/cgroup/user.slice/memory.max", "100\n"),
        ];
        assert_eq!(limit("0::/system.slice/quorate.service\n", &files), Some(500));
        assert_eq!(limit("0::/\n", &files), None);
    }

    #[test]
    fn container_finds_its_limit_at_the_mount_point() {
        assert_eq!(limit("0::/\n", &[("/sys/fs/cgroup/memory.max", "400\n")]), Some(400));
        let version_1 = [("/sys/fs/cgroup/memory/memory.limit_in_bytes", "300\n")];
        assert_eq!(limit("5:cpu:/docker/a\n4:memory:/docker/a\n", &version_1), Some(300));
    }

    #[test]
    fn configured_budget_overrides_the_system() {
        assert_eq!(MemoryBudget::new(Some(1000)).tree_bytes(), 350);
        assert_ne!(MemoryBudget::new(None).source, "quorate.memoryBudget");
    }
}
