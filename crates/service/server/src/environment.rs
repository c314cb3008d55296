//! Facts about the process and its machine, for `envi` and the metrics.

use four_letter_words::{Environment, java_arch};
use rustix::process::{Resource, getrlimit, getuid};
use std::fs;

/// What `envi` shows. Memory stands where ZooKeeper shows Java's heap: the process's, and the
/// machine's as the most that there can be. `version` is that of [`crate::Options`].
#[must_use]
pub fn environment(version: &str) -> Environment {
    let uname = rustix::system::uname();
    let variable = |name| std::env::var(name).unwrap_or_default();
    let user = variable("USER");
    let (memory_total, memory_peak) = memory();
    let sysinfo = rustix::system::sysinfo();
    let unit = u64::from(sysinfo.mem_unit.max(1));
    Environment {
        version: version.to_owned(),
        host_name: uname.nodename().to_string_lossy().into_owned(),
        os_name: uname.sysname().to_string_lossy().into_owned(),
        os_arch: java_arch(std::env::consts::ARCH).to_owned(),
        os_version: uname.release().to_string_lossy().into_owned(),
        user_name: if user.is_empty() { getuid().as_raw().to_string() } else { user },
        user_home: variable("HOME"),
        user_dir: std::env::current_dir().unwrap_or_default().display().to_string(),
        memory_free: memory_peak.saturating_sub(memory_total),
        memory_max: sysinfo.totalram.saturating_mul(unit),
        memory_total,
    }
}

/// Open file descriptors, and how many there may be; -1 where the system does not tell.
#[must_use]
pub fn file_descriptors() -> (i64, i64) {
    let number = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    // Since Linux 6.2 the directory's size is their number. Before that it is 0, and to count them
    // takes milliseconds with many connections.
    let size = fs::metadata(DESCRIPTORS).map_or(0, |directory| directory.len());
    let count = || fs::read_dir(DESCRIPTORS).map_or(-1, |dir| number(dir.count() as u64));
    let open = if size > 0 { number(size) } else { count() };
    (open, getrlimit(Resource::Nofile).current.map_or(-1, number))
}

const DESCRIPTORS: &str = "/proc/self/fd";

/// Bytes of memory that the process uses now, and the most that it ever used.
fn memory() -> (u64, u64) {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let of = |key| kib(&status, key).unwrap_or(0) * 1024;
    (of("VmRSS:"), of("VmHWM:"))
}

/// A size in KiB from a text of `/proc`, which has a line for each key.
pub(crate) fn kib(text: &str, key: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    line.trim().trim_end_matches("kB").trim().parse().ok()
}
