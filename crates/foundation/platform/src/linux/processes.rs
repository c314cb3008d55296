//! Inspects and supervises processes, with `/proc`, pidfds and `prctl`.

use crate::ProcessEntry;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::process::{self, Pid, PidfdFlags, Signal};
use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};

/// Whether [`adopt_orphans`] works, and [`signal_on_parent_exit`] lasts beyond an `exec`.
pub const SUPERVISES_ALL_DESCENDANTS: bool = true;

/// Refers to one process, even if the system reuses its pid.
#[derive(Debug)]
pub struct ProcessHandle {
    pid: Pid,
    pidfd: OwnedFd,
}

impl ProcessHandle {
    /// Returns `None` if there is no such process.
    #[must_use]
    pub fn open(pid: Pid) -> Option<ProcessHandle> {
        Some(ProcessHandle { pid, pidfd: process::pidfd_open(pid, PidfdFlags::empty()).ok()? })
    }

    /// The program's name and arguments. Empty if the process has exited, but was not reaped yet.
    ///
    /// # Errors
    /// If the process cannot be inspected.
    pub fn command_line(&self) -> io::Result<Vec<OsString>> {
        let bytes = fs::read(format!("/proc/{}/cmdline", self.pid))?;
        let words = bytes.split_inclusive(|byte| *byte == 0);
        let words = words.map(|word| word.strip_suffix(&[0]).unwrap_or(word));
        Ok(words.map(|word| OsStr::from_bytes(word).to_owned()).collect())
    }

    /// Sends SIGTERM, and waits for the process to exit. Returns whether it exited in time.
    ///
    /// # Errors
    /// If this process may not signal that one.
    pub fn terminate(&self, timeout: Duration) -> io::Result<bool> {
        process::pidfd_send_signal(&self.pidfd, Signal::TERM)?;
        let timeout = Timespec::try_from(timeout).map_err(io::Error::other)?;
        Ok(poll(&mut [PollFd::new(&self.pidfd, PollFlags::IN)], Some(&timeout))? > 0)
    }
}

/// All processes. The list may include processes that have exited, but were not reaped yet.
#[must_use]
pub fn list_processes() -> Vec<ProcessEntry> {
    let entry = |name: OsString| {
        let pid = Pid::from_raw(name.to_str()?.parse().ok()?)?;
        let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
        let parent = Pid::from_raw(stat_field(&stat, 4)?.try_into().ok()?);
        Some(ProcessEntry { pid, parent, started: stat_field(&stat, 22)? })
    };
    let names = fs::read_dir("/proc").into_iter().flatten().flatten();
    names.filter_map(|name| entry(name.file_name())).collect()
}

/// The CPU time of all threads of a process, in user and system mode.
///
/// # Errors
/// If there is no such process.
pub fn process_cpu_time(pid: u32) -> io::Result<Duration> {
    let stat = fs::read(format!("/proc/{pid}/stat"))?;
    let (user, system) =
        stat_field(&stat, 14).zip(stat_field(&stat, 15)).ok_or(io::ErrorKind::InvalidData)?;
    Ok(Duration::from_millis((user + system) * 1000 / rustix::param::clock_ticks_per_second()))
}

/// A numeric field of a `stat` file, numbered as in proc(5). Field 2 is the program's name in
/// parentheses, and may contain any byte.
fn stat_field(stat: &[u8], number: usize) -> Option<u64> {
    let fields = str::from_utf8(stat.rsplit(|byte| *byte == b')').next()?).ok()?;
    fields.split_whitespace().nth(number - 3)?.parse().ok()
}

/// Has this process receive `signal` when its current parent exits.
///
/// # Errors
/// If the system refuses.
pub fn signal_on_parent_exit(signal: Signal) -> io::Result<()> {
    Ok(process::set_parent_process_death_signal(Some(signal))?)
}

/// Makes this process the parent of each descendant whose own parent exits.
///
/// # Errors
/// If the system refuses.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(process::set_child_subreaper(Some(process::getpid()))?)
}

/// A path that runs this process's program. On Linux it still does so after an upgrade has replaced
/// the file.
///
/// # Errors
/// If the system does not reveal the path.
pub fn running_executable() -> io::Result<PathBuf> {
    Ok("/proc/self/exe".into())
}

#[cfg(test)]
mod tests {
    use super::stat_field;

    #[test]
    fn the_fields_are_found_after_any_name() {
        let stat = b"7 (a) \xff (c) S 1 7 7 0 -1 4194304 1 0 0 0 250 50 0 0 20 0 1 0 9";
        let fields = [4, 14, 15, 22].map(|number| stat_field(stat, number));
        assert_eq!(fields, [1, 250, 50, 9].map(Some));
        assert_eq!(stat_field(b"7 nonsense", 4), None);
    }
}
