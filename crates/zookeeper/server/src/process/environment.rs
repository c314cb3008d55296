//! Information about the process and its host, for `envi` and the metrics.

use member_status::{EnviResponse, java_arch};
use rustix::process::{Resource, getrlimit, getuid};

/// The data for `envi`. ZooKeeper reports the sizes of the Java heap. Quorate reports the memory of
/// its process instead, and gives the machine's memory as the maximum heap size. `version` comes
/// from [`crate::Options`].
#[must_use]
pub fn environment(version: &str) -> EnviResponse {
    let uname = rustix::system::uname();
    let variable = |name| std::env::var(name).unwrap_or_default();
    let user = variable("USER");
    let memory = platform::own_memory().unwrap_or_default();
    EnviResponse {
        version: version.to_owned(),
        host_name: platform::host_name(),
        os_name: uname.sysname().to_string_lossy().into_owned(),
        os_arch: java_arch(std::env::consts::ARCH).to_owned(),
        os_version: uname.release().to_string_lossy().into_owned(),
        user_name: if user.is_empty() { getuid().as_raw().to_string() } else { user },
        user_home: variable("HOME"),
        user_dir: std::env::current_dir().unwrap_or_default().display().to_string(),
        memory_free: memory.resident_peak.saturating_sub(memory.resident),
        memory_max: platform::machine_memory().map_or(0, |machine| machine.total),
        memory_total: memory.resident,
    }
}

/// The number of open file descriptors, and the limit; -1 for a value that the system does not
/// report.
#[must_use]
pub fn file_descriptors() -> (i64, i64) {
    let number = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
    let limit = getrlimit(Resource::Nofile).current;
    (platform::open_descriptor_count().map_or(-1, number), limit.map_or(-1, number))
}
