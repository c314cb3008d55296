//! How much more memory the processes of this container can take, together.
//!
//! The page cache counts as free, because the kernel reclaims it before it kills a process. So does
//! the swap space that the container may use. Files in a tmpfs count as used.

use super::cgroup::{directories, memory_limit, unreclaimable_bytes};
use super::memory::read_file;
use std::path::{Path, PathBuf};

/// The cgroups that limit this process to less than the machine's memory.
#[derive(Debug)]
pub struct Container {
    /// The directory and the limit of each.
    groups: Vec<(PathBuf, u64)>,
}

/// The memory of a container at one moment, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ContainerRoom {
    /// What its processes can still allocate.
    pub free: u64,
    /// Its limit.
    pub limit: u64,
    /// The size of its files in a tmpfs.
    pub tmpfs: u64,
}

impl Container {
    /// Returns `None` if there is no such cgroup.
    #[must_use]
    pub fn find() -> Option<Container> {
        let total = platform::machine_memory()?.total;
        let mut groups = Vec::new();
        for group in directories(read_file) {
            if let Some(limit) = limit_of(&group)
                && limit < total
            {
                groups.push((group, limit));
            }
        }
        if groups.is_empty() { None } else { Some(Container { groups }) }
    }

    /// Reads the cgroup that has the least room.
    #[must_use]
    pub fn room(&self) -> Option<ContainerRoom> {
        self.groups.iter().filter_map(|(group, limit)| room_of(group, *limit, &read_file)).min()
    }
}

/// The limit of one cgroup, without those of the others.
fn limit_of(group: &Path) -> Option<u64> {
    memory_limit(|path| {
        let is_relevant = path.starts_with("/proc") || path.parent() == Some(group);
        if is_relevant { read_file(path) } else { None }
    })
}

fn room_of(
    group: &Path,
    limit: u64,
    read: &impl Fn(&Path) -> Option<String>,
) -> Option<ContainerRoom> {
    let stat = read(&group.join("memory.stat"))?;
    let number = |file: &str| read(&group.join(file))?.trim().parse::<u64>().ok();
    let sum = |keys: &[&str]| keys.iter().filter_map(|key| field(&stat, key)).sum::<u64>();
    let (tmpfs, swap_allowed);
    if field(&stat, "total_rss").is_some() {
        tmpfs = sum(&["total_shmem"]);
        swap_allowed = if number("memory.swappiness") == Some(0) {
            0
        } else {
            let with_swap = field(&stat, "hierarchical_memsw_limit").unwrap_or(u64::MAX);
            with_swap.saturating_sub(limit + sum(&["total_swap"]))
        };
    } else {
        tmpfs = sum(&["shmem"]);
        let swap_max = number("memory.swap.max").unwrap_or(u64::MAX);
        swap_allowed = swap_max.saturating_sub(number("memory.swap.current").unwrap_or(0));
    }
    let machine = read(Path::new("/proc/meminfo")).unwrap_or_default();
    let swap = swap_allowed.min(field(&machine, "SwapFree:").unwrap_or(0) << 10);
    let used = unreclaimable_bytes(&stat);
    Some(ContainerRoom { free: (limit + swap).saturating_sub(used), limit, tmpfs })
}

/// The number after `key`, in a file that has one key in each line.
fn field(text: &str, key: &str) -> Option<u64> {
    let rest = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(' '))?;
    rest.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::room_of;
    use std::path::Path;

    fn free(files: &[(&str, &str)]) -> u64 {
        let read = |path: &Path| Some(files.iter().find(|it| path.ends_with(it.0))?.1.to_owned());
        room_of(Path::new("/group"), 1000, &read).unwrap().free
    }

    const SWAP: (&str, &str) = ("meminfo", "SwapFree:       1 kB\n");

    #[test]
    fn version_1_counts_tmpfs_and_swap_but_no_page_cache() {
        let stat = "rss 1\ntotal_cache 600\ntotal_rss 300\ntotal_rss_huge 9\ntotal_shmem 50\n\
                    total_swap 20\nhierarchical_memsw_limit 1100\n";
        let stat = ("memory.stat", stat);
        assert_eq!(free(&[stat]), 650);
        assert_eq!(free(&[stat, SWAP]), 730);
        assert_eq!(free(&[stat, SWAP, ("memory.swappiness", "0\n")]), 650);
    }

    #[test]
    fn version_2_also_counts_sockets_and_the_kernel() {
        let stat = "anon 300\nfile 600\nshmem 50\nanon_thp 9\nsock 20\npagetables 5\n\
                    slab_reclaimable 70\nslab_unreclaimable 5\n";
        let stat = ("memory.stat", stat);
        assert_eq!(free(&[stat]), 620);
        assert_eq!(free(&[stat, SWAP, ("memory.swap.max", "0\n")]), 620);
        assert_eq!(free(&[stat, SWAP, ("memory.swap.max", "max\n")]), 620 + 1024);
    }
}
