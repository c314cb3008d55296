//! Reads memory sizes from `/proc`.

use crate::{MachineMemory, ProcessMemory};
use std::fs::read_to_string;
use std::io;

/// The memory of this process.
#[must_use]
pub fn own_memory() -> Option<ProcessMemory> {
    Some(parse_status(&read_to_string("/proc/self/status").ok()?))
}

/// The memory of another process.
///
/// # Errors
/// If there is no such process.
pub fn process_memory(pid: u32) -> io::Result<ProcessMemory> {
    Ok(parse_status(&read_to_string(format!("/proc/{pid}/status"))?))
}

/// The memory of the machine.
#[must_use]
pub fn machine_memory() -> Option<MachineMemory> {
    let text = read_to_string("/proc/meminfo").ok()?;
    let total = field_bytes(&text, "MemTotal:")?;
    Some(MachineMemory { total, available: field_bytes(&text, "MemAvailable:").unwrap_or(total) })
}

fn parse_status(status: &str) -> ProcessMemory {
    let resident = field_bytes(status, "VmRSS:").unwrap_or(0);
    let field = |key| field_bytes(status, key).unwrap_or(resident);
    ProcessMemory {
        resident,
        resident_peak: field("VmHWM:"),
        anonymous: field("RssAnon:"),
        mapped_data: field("VmData:"),
    }
}

/// Parses a size in a file that has one line per key, and gives sizes in KiB.
fn field_bytes(text: &str, key: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(key))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}
