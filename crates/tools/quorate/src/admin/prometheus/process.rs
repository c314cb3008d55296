//! Process metrics, under the standard names of Prometheus client libraries.

use std::fs;

/// Renders the metrics. Values that the operating system does not report are omitted.
pub(super) fn process_metrics() -> String {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    let stat = read("/proc/self/stat");
    let boot = number_after(&read("/proc/stat"), "btime ");
    let limits = read("/proc/self/limits");
    let (open, _) = server::file_descriptors();
    let open = (open >= 0).then_some(open as f64);
    let stats = ProcessStats::parse(&stat, &read("/proc/self/status"), boot, &limits);
    [
        ("process_cpu_seconds_total", "counter", "CPU time.", stats.cpu_seconds),
        (
            "process_start_time_seconds",
            "gauge",
            "Start time of the process, as Unix time.",
            stats.started,
        ),
        ("process_open_fds", "gauge", "Open file descriptors.", open),
        ("process_max_fds", "gauge", "Maximum number of open file descriptors.", stats.files_max),
        ("process_virtual_memory_bytes", "gauge", "Virtual memory size.", stats.virtual_bytes),
        ("process_resident_memory_bytes", "gauge", "Resident memory size.", stats.resident_bytes),
        ("process_threads", "gauge", "Threads.", stats.threads),
    ]
    .into_iter()
    .filter_map(|(name, kind, help, value)| {
        let value = value?;
        Some(format!("# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n"))
    })
    .collect()
}

#[derive(Debug, Default, PartialEq)]
struct ProcessStats {
    cpu_seconds: Option<f64>,
    started: Option<f64>,
    threads: Option<f64>,
    virtual_bytes: Option<f64>,
    resident_bytes: Option<f64>,
    files_max: Option<f64>,
}

impl ProcessStats {
    /// Parses `stat`, `status` and `limits` of `/proc/self` (see proc(5)). `boot` is the system's
    /// boot time, in seconds since 1970.
    fn parse(stat: &str, status: &str, boot: Option<f64>, limits: &str) -> ProcessStats {
        // The second field is the program name, which may contain spaces and parentheses.
        let fields = stat.rsplit_once(')').map_or_default(|(_, rest)| rest);
        let fields: Vec<&str> = fields.split_whitespace().collect();
        let field = |number: usize| fields.get(number - 3)?.parse::<f64>().ok();
        let cpu = field(14).zip(field(15)).map(|(user, system)| (user + system) / TICKS_PER_SECOND);
        ProcessStats {
            cpu_seconds: cpu,
            started: boot.zip(field(22)).map(|(boot, since)| boot + since / TICKS_PER_SECOND),
            threads: field(20),
            virtual_bytes: field(23),
            // `stat` counts resident memory in pages, whose size differs between machines.
            resident_bytes: number_after(status, "VmRSS:").map(|kib| kib * 1024.0),
            files_max: number_after(limits, "Max open files"),
        }
    }
}

/// The first number in the line that begins with `label`.
fn number_after(text: &str, label: &str) -> Option<f64> {
    text.lines().find_map(|line| line.strip_prefix(label)?.split_whitespace().next()?.parse().ok())
}

/// Linux reports times in hundredths of a second on every machine.
const TICKS_PER_SECOND: f64 = 100.0;

#[cfg(test)]
mod tests {
    use super::{ProcessStats, process_metrics};

    #[test]
    fn proc_files_are_parsed() {
        let stat =
            "7 (a (b) c) S 1 7 7 0 -1 4194304 9 0 0 0 250 50 0 0 20 0 3 0 1000 8192 2 18446 0";
        let limits = "Limit  Soft Limit  Hard Limit Units\nMax open files   1024   4096  files\n";
        let status = "VmHWM:\t     192 kB\nVmRSS:\t     128 kB\n"; // two pages of 64 KiB
        let expected = ProcessStats {
            cpu_seconds: Some(3.0),
            started: Some(110.0),
            threads: Some(3.0),
            virtual_bytes: Some(8192.0),
            resident_bytes: Some(131_072.0),
            files_max: Some(1024.0),
        };
        assert_eq!(ProcessStats::parse(stat, status, Some(100.0), limits), expected);
        assert_eq!(ProcessStats::parse("", "", None, ""), ProcessStats::default());
        assert!(process_metrics().contains("\nprocess_resident_memory_bytes "));
    }
}
