//! Reads the CPU time and memory usage of processes, and checks the open file limit.

use anyhow::{Context, Result, ensure};
use rustix::process::Resource;
use rustix::time::ClockId;

/// The resource usage of a process so far.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ProcessUsage {
    /// CPU time of all threads, user and system, in s.
    pub(crate) cpu: f64,
    /// Current resident memory, in bytes.
    pub(crate) resident: u64,
    /// Peak resident memory, in bytes.
    pub(crate) resident_peak: u64,
}

/// Reads the resource usage of the process `pid`.
pub(crate) fn read_usage(pid: u32) -> Result<ProcessUsage> {
    let context = || format!("process {pid}");
    let cpu = platform::process_cpu_time(pid).with_context(context)?.as_secs_f64();
    let memory = platform::process_memory(pid).with_context(context)?;
    Ok(ProcessUsage { cpu, resident: memory.resident, resident_peak: memory.resident_peak })
}

/// The CPU time of this process, in s.
pub(crate) fn own_cpu_seconds() -> f64 {
    let time = rustix::time::clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 + time.tv_nsec as f64 / 1e9
}

/// Fails if the open file limit is too low for this many connections.
pub(crate) fn check_file_limit(connections: usize) -> Result<()> {
    let limit = rustix::process::getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    ensure!(
        connections as u64 + FILES_BESIDE <= limit,
        "{connections} connections need more open files than the limit of {limit}: see `ulimit -n`"
    );
    Ok(())
}

/// The number of files that are open in addition to the connections, with some margin.
const FILES_BESIDE: u64 = 32;

#[cfg(test)]
mod tests {
    use super::{check_file_limit, own_cpu_seconds, read_usage};

    #[test]
    fn more_connections_than_files_are_refused() {
        assert!(check_file_limit(10).is_ok());
        let error = check_file_limit(usize::MAX / 2).expect_err("the limit is lower than that");
        assert!(error.to_string().contains("ulimit -n"), "{error}");
    }

    #[test]
    fn usage_of_own_process_is_nonzero() {
        let mut x = 1u64;
        while own_cpu_seconds() < 0.03 {
            x = x.wrapping_mul(3);
        }
        let usage = read_usage(std::process::id()).unwrap();
        assert!(usage.cpu > 0.0 && usage.resident > 100_000, "{usage:?} {x}");
        assert!(usage.resident_peak >= usage.resident);
    }
}
