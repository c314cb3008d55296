//! Inspects processes and memory with sysinfo, and polls where Linux has notifications.

use crate::{MachineMemory, ProcessEntry, ProcessMemory};
use rustix::process::{Pid, Signal, getpid, getppid, kill_process};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{io, thread};
use sysinfo::{Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System, UpdateKind};

pub const SUPERVISES_ALL_DESCENDANTS: bool = false;

/// Recognizes a reused pid by the start time of its process.
#[derive(Debug)]
pub struct ProcessHandle {
    pid: Pid,
    started: u64,
}

impl ProcessHandle {
    #[must_use]
    pub fn open(pid: Pid) -> Option<ProcessHandle> {
        let started = inspect(to_number(pid), basics(), Process::start_time).ok()?;
        Some(ProcessHandle { pid, started })
    }

    pub fn command_line(&self) -> io::Result<Vec<OsString>> {
        let details = basics().with_cmd(UpdateKind::Always);
        let words = inspect(to_number(self.pid), details, |process| process.cmd().to_vec());
        match words {
            _ if !self.is_running() => Ok(Vec::new()),
            // The system hides the arguments of other users' processes.
            Ok(words) if words.is_empty() => Err(io::ErrorKind::PermissionDenied.into()),
            words => words,
        }
    }

    pub fn terminate(&self, timeout: Duration) -> io::Result<bool> {
        let start = Instant::now();
        if self.is_running() {
            kill_process(self.pid, Signal::TERM)?;
        }
        while self.is_running() && start.elapsed() < timeout {
            thread::sleep(POLL_INTERVAL);
        }
        Ok(!self.is_running())
    }

    fn is_running(&self) -> bool {
        let started = inspect(to_number(self.pid), basics(), Process::start_time);
        started.is_ok_and(|started| started == self.started)
    }
}

#[must_use]
pub fn list_processes() -> Vec<ProcessEntry> {
    let Ok(mut system) = System::new() else { return Vec::new() };
    system.refresh_processes_specifics(ProcessesToUpdate::All, true, basics());
    let to_pid = |pid: sysinfo::Pid| Pid::from_raw(pid.as_u32().try_into().ok()?);
    let entry = |process: &Process| {
        let (pid, parent) = (to_pid(process.pid())?, process.parent().and_then(to_pid));
        Some(ProcessEntry { pid, parent, started: process.start_time() })
    };
    system.processes().values().filter(|process| !has_exited(process)).filter_map(entry).collect()
}

pub fn process_cpu_time(pid: u32) -> io::Result<Duration> {
    inspect(pid, basics().with_cpu(), Process::accumulated_cpu_time).map(Duration::from_millis)
}

#[must_use]
pub fn own_memory() -> Option<ProcessMemory> {
    process_memory(std::process::id()).ok()
}

pub fn process_memory(pid: u32) -> io::Result<ProcessMemory> {
    let resident = inspect(pid, basics().with_memory(), Process::memory)?;
    Ok(ProcessMemory {
        resident,
        resident_peak: resident,
        anonymous: resident,
        mapped_data: resident,
    })
}

#[must_use]
pub fn machine_memory() -> Option<MachineMemory> {
    let mut system = System::new().ok()?;
    system.refresh_memory();
    let (total, available) = (system.total_memory(), system.available_memory());
    (total > 0).then_some(MachineMemory { total, available })
}

/// A thread watches the parent, so the effect ends with an `exec`.
pub fn signal_on_parent_exit(signal: Signal) -> io::Result<()> {
    let parent = getppid();
    let watch = move || {
        while getppid() == parent {
            thread::sleep(POLL_INTERVAL);
        }
        kill_process(getpid(), signal)
    };
    thread::Builder::new().name("parent-watcher".to_owned()).spawn(watch).map(drop)
}

/// Does nothing: see [`SUPERVISES_ALL_DESCENDANTS`].
pub fn adopt_orphans() -> io::Result<()> {
    Ok(())
}

pub fn running_executable() -> io::Result<PathBuf> {
    std::env::current_exe()
}

/// Reads a property of a process that is still running.
fn inspect<T>(
    pid: u32,
    details: ProcessRefreshKind,
    read: impl FnOnce(&Process) -> T,
) -> io::Result<T> {
    let mut system = System::new().map_err(io::Error::other)?;
    let pid = sysinfo::Pid::from_u32(pid);
    system.refresh_processes_specifics(ProcessesToUpdate::Some(&[pid]), true, details);
    let process = system.process(pid).filter(|process| !has_exited(process));
    process.map(read).ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, "no such process"))
}

fn has_exited(process: &Process) -> bool {
    process.status() == ProcessStatus::Zombie
}

/// The parent, the start time and the status, without the threads.
fn basics() -> ProcessRefreshKind {
    ProcessRefreshKind::nothing().without_tasks()
}

fn to_number(pid: Pid) -> u32 {
    pid.as_raw_pid().unsigned_abs()
}

const POLL_INTERVAL: Duration = Duration::from_millis(20);
