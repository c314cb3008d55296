//! Finds the memory limit of the process's cgroup, as Docker, Kubernetes, systemd and ECS set it,
//! and what the kernel charges against it.
//!
//! Source: `memory.stat` in the kernel's `cgroup-v2.rst`, and in `mm/memcontrol.c`.

use std::path::{Path, PathBuf};

/// The lowest memory limit of this process's cgroup and its ancestors, in version 1 or 2.
pub(super) fn memory_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let mut limits = Vec::new();
    for directory in directories(&read) {
        if let Some(statistics) = read(&directory.join("memory.stat")) {
            limits.extend(inherited_limit(&statistics));
        }
        for file in ["memory.max", "memory.high", "memory.limit_in_bytes"] {
            let Some(text) = read(&directory.join(file)) else { continue };
            // Without a limit, the text is `max`.
            if let Ok(limit) = text.trim().parse() {
                limits.push(limit);
            }
        }
    }
    limits.into_iter().min()
}

/// The limit in `memory.stat` of version 1. It also covers the ancestors that a container cannot
/// see, such as an ECS task or a Kubernetes pod.
fn inherited_limit(statistics: &str) -> Option<u64> {
    let limit =
        statistics.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "))?;
    limit.trim().parse().ok()
}

/// The `memory.stat` of this process's cgroup. An ancestor's would include other services, so it
/// is used only if the cgroup has no memory controller.
pub(super) fn statistics_file(read: impl Fn(&Path) -> Option<String>) -> Option<PathBuf> {
    let mut files = directories(&read).into_iter().map(|directory| directory.join("memory.stat"));
    files.find(|file| read(file).is_some())
}

/// The bytes in a `memory.stat` that the kernel cannot reclaim without swap.
pub(super) fn unreclaimable_bytes(statistics: &str) -> u64 {
    let is_version_1 = statistics.lines().any(|line| line.starts_with("total_rss "));
    let keys = if is_version_1 { UNRECLAIMABLE_IN_VERSION_1 } else { UNRECLAIMABLE_IN_VERSION_2 };
    let fields = statistics.lines().filter_map(|line| line.split_once(' '));
    let counted = fields.filter(|(key, _)| keys.contains(key));
    counted.filter_map(|(_, bytes)| bytes.parse::<u64>().ok()).sum()
}

/// The directories of this process's cgroup and its ancestors, from the inside out.
pub(super) fn directories(read: impl Fn(&Path) -> Option<String>) -> Vec<PathBuf> {
    let groups = read(Path::new("/proc/self/cgroup")).unwrap_or_default();
    let mounts = read(Path::new("/proc/self/mountinfo")).unwrap_or_default();
    groups.lines().flat_map(|line| visible_directories(line, &mounts)).collect()
}

/// The directories of the cgroup in this line of `/proc/self/cgroup` and of its ancestors, if it
/// may have the memory controller.
fn visible_directories(line: &str, mounts: &str) -> Vec<PathBuf> {
    let Some((controllers, group)) = line.split_once(':').and_then(|it| it.1.split_once(':'))
    else {
        return Vec::new();
    };
    let (kind, usual) = match controllers {
        "" => ("cgroup2", "/sys/fs/cgroup"),
        _ if has_memory(controllers) => ("cgroup", "/sys/fs/cgroup/memory"),
        _ => return Vec::new(),
    };
    // A container may mount only its own part of the hierarchy, whose path is the mount's root.
    let inside = |(root, point)| Some((Path::new(group).strip_prefix(root).ok()?, point));
    let mounted = mounts.lines().filter_map(|line| parse_mount(line, kind)).find_map(inside);
    let (group, point) = mounted.unwrap_or((Path::new(group.trim_start_matches('/')), usual));
    group.ancestors().map(|group| Path::new(point).join(group)).collect()
}

/// The root and the mount point in a line of `mountinfo`, if it is of this kind of cgroup.
fn parse_mount<'a>(line: &'a str, kind: &str) -> Option<(&'a str, &'a str)> {
    let (mount, filesystem) = line.split_once(" - ")?;
    let (mut mount, mut filesystem) = (mount.split(' '), filesystem.split(' '));
    let is_it = filesystem.next()? == kind && (kind == "cgroup2" || has_memory(filesystem.nth(1)?));
    is_it.then_some((mount.nth(3)?, mount.next()?))
}

fn has_memory(list: &str) -> bool {
    list.split(',').any(|name| name == "memory")
}

/// Version 1 does not charge sockets, and does not tell which kernel memory is reclaimable.
const UNRECLAIMABLE_IN_VERSION_1: &[&str] = &["total_rss", "total_shmem"];
/// The key `kernel` would include caches of files, and older kernels lack it.
const UNRECLAIMABLE_IN_VERSION_2: &[&str] = &[
    "anon",
    "shmem",
    "sock",
    "kernel_stack",
    "pagetables",
    "percpu",
    "vmalloc",
    "slab_unreclaimable",
];

#[cfg(test)]
mod tests {
    use std::path::Path;

    fn read(groups: &str, mounts: &str, files: &[(&str, &str)], path: &Path) -> Option<String> {
        let own = [("/proc/self/cgroup", groups), ("/proc/self/mountinfo", mounts)];
        let found = own.iter().chain(files).find(|(name, _)| Path::new(name) == path);
        found.map(|(_, text)| (*text).to_owned())
    }

    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        super::memory_limit(|path| read(groups, mounts, files, path))
    }

    const VERSION_2: &str = "30 24 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n";
    const VERSION_1: &str = "41 33 0:35 /ecs/t/c /sys/fs/cgroup/cpu ro - cgroup cgroup rw,cpu\n\
                             42 33 0:36 /ecs/t/c /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n";

    #[test]
    fn systemd_limits_a_service_or_its_slice() {
        let files = [
            ("/sys/fs/cgroup/system.slice/quorate.service/memory.max", "max\n"),
            ("/sys/fs/cgroup/system.slice/memory.max", "500\n"),
            ("/sys/fs/cgroup/user.slice/memory.max", "100\n"),
        ];
        assert_eq!(limit("0::/system.slice/quorate.service\n", VERSION_2, &files), Some(500));
        assert_eq!(limit("0::/\n", VERSION_2, &files), None);
    }

    #[test]
    fn container_in_a_cgroup_namespace_finds_its_limit_at_the_mount_point() {
        let (max, high) =
            (("/sys/fs/cgroup/memory.max", "400\n"), ("/sys/fs/cgroup/memory.high", "380\n"));
        assert_eq!(limit("0::/\n", VERSION_2, &[max]), Some(400));
        assert_eq!(limit("0::/\n", "", &[max, high]), Some(380), "the kernel throttles above it");
    }

    #[test]
    fn requests_and_reservations_are_no_limits() {
        let files =
            [("/sys/fs/cgroup/memory.low", "100\n"), ("/sys/fs/cgroup/memory.min", "100\n")];
        assert_eq!(limit("0::/\n", VERSION_2, &files), None);
        let files = [("/sys/fs/cgroup/memory/memory.soft_limit_in_bytes", "100\n")];
        assert_eq!(limit("4:memory:/ecs/t/c\n", VERSION_1, &files), None);
    }

    #[test]
    fn container_of_version_1_finds_its_own_limit_and_that_of_its_task() {
        let own = ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "300\n");
        assert_eq!(limit("5:cpu:/ecs/t/c\n4:memory:/ecs/t/c\n", VERSION_1, &[own]), Some(300));
        let task = ("/sys/fs/cgroup/memory/memory.stat", "rss 5\nhierarchical_memory_limit 200\n");
        assert_eq!(limit("4:memory:/ecs/t/c\n", VERSION_1, &[own, task]), Some(200));
        let service = ("/sys/fs/cgroup/memory/q.service/memory.limit_in_bytes", "100\n");
        assert_eq!(limit("4:memory:/ecs/t/c/q.service\n", VERSION_1, &[own, service]), Some(100));
    }

    #[test]
    fn charges_are_those_of_the_innermost_cgroup_with_a_memory_controller() {
        let files = [("/sys/fs/cgroup/memory.stat", ""), ("/sys/fs/cgroup/a/memory.stat", "")];
        let found = super::statistics_file(|path| read("0::/a/b\n", VERSION_2, &files, path));
        assert_eq!(found.as_deref(), Some(Path::new(files[1].0)));
    }

    #[test]
    fn sockets_and_shared_memory_count_but_caches_do_not() {
        let version_2 = "anon 1\nfile 9000\nkernel 9000\nkernel_stack 2\npagetables 4\npercpu 8\n\
                         sock 16\nvmalloc 32\nshmem 64\nanon_thp 9000\nslab_reclaimable 9000\n\
                         slab_unreclaimable 128\nslab 9000\n";
        assert_eq!(super::unreclaimable_bytes(version_2), 255);
        let version_1 = "rss 1\nshmem 2\ntotal_cache 9000\ntotal_rss 4\ntotal_shmem 8\n";
        assert_eq!(super::unreclaimable_bytes(version_1), 12);
    }

    #[test]
    fn hierarchy_may_be_mounted_anywhere() {
        let mounts = "42 33 0:36 / /cgroup/memory rw - cgroup cgroup rw,memory\n";
        let files = [("/cgroup/memory/docker/a/memory.limit_in_bytes", "300\n")];
        assert_eq!(limit("4:memory:/docker/a\n0::/\n", mounts, &files), Some(300));
    }
}
