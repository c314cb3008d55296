//! Finds the memory limit of the process's cgroup, as Docker, Kubernetes, systemd and ECS set it.

use std::path::{Path, PathBuf};

/// The lowest memory limit of this process's cgroup and its ancestors, in version 1 or 2.
pub(super) fn memory_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let groups = read(Path::new("/proc/self/cgroup"))?;
    let mounts = read(Path::new("/proc/self/mountinfo")).unwrap_or_default();
    let directories = groups.lines().flat_map(|line| visible_directories(line, &mounts));
    let limits = directories.flat_map(|directory| {
        let value = |file| read(&directory.join(file));
        // In version 1, this line also covers the ancestors that a container cannot see, such as an
        // ECS task or a Kubernetes pod.
        let inherited = value("memory.stat").and_then(|text| {
            let mut lines = text.lines();
            lines.find_map(|line| Some(line.strip_prefix("hierarchical_memory_limit ")?.to_owned()))
        });
        [value("memory.max"), value("memory.high"), value("memory.limit_in_bytes"), inherited]
    });
    limits.filter_map(|text| text?.trim().parse().ok()).min()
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

#[cfg(test)]
mod tests {
    use std::path::Path;

    fn limit(groups: &str, mounts: &str, files: &[(&str, &str)]) -> Option<u64> {
        super::memory_limit(|path| {
            let own = [("/proc/self/cgroup", groups), ("/proc/self/mountinfo", mounts)];
            let found = own.iter().chain(files).find(|(name, _)| Path::new(name) == path);
            found.map(|(_, text)| (*text).to_owned())
        })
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
    fn hierarchy_may_be_mounted_anywhere() {
        let mounts = "42 33 0:36 / /cgroup/memory rw - cgroup cgroup rw,memory\n";
        let files = [("/cgroup/memory/docker/a/memory.limit_in_bytes", "300\n")];
        assert_eq!(limit("4:memory:/docker/a\n0::/\n", mounts, &files), Some(300));
    }
}
