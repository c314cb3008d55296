//! Sends signals to processes, and waits for their effects.

use anyhow::{Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::process::{Child, ExitStatus};
use std::time::{Duration, Instant};
use std::{fs, thread};

/// A process that is killed and reaped when it is dropped.
#[derive(Debug)]
pub struct KilledOnDrop(pub Child);

impl Deref for KilledOnDrop {
    type Target = Child;

    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for KilledOnDrop {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for KilledOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Sends a signal to a process.
///
/// # Errors
/// If the process no longer exists.
pub fn signal(child: &Child, signal: Signal) -> Result<()> {
    Ok(kill_process(Pid::from_child(child), signal)?)
}

/// Sends SIGTERM to a process and waits for it to exit.
pub(crate) fn terminate(child: &mut Child) -> Result<ExitStatus> {
    signal(child, Signal::TERM)?;
    let start = Instant::now();
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if start.elapsed() > END_TIME_MAX {
            child.kill()?;
            child.wait()?;
            bail!("the process did not end on SIGTERM within {END_TIME_MAX:?}");
        }
        thread::sleep(Duration::from_millis(1));
    }
}

/// Waits until all threads of the process have stopped. Some threads keep running for a moment
/// after SIGSTOP.
pub(crate) fn wait_until_stopped(child: &Child) -> Result<()> {
    let tasks = PathBuf::from(format!("/proc/{}/task", child.id()));
    let start = Instant::now();
    loop {
        let mut all = true;
        for task in fs::read_dir(&tasks)? {
            // The thread may have exited in the meantime.
            let Ok(stat) = fs::read_to_string(task?.path().join("stat")) else { continue };
            let state = stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
            all &= matches!(state, Some('T' | 't' | 'Z' | 'X'));
        }
        if all {
            return Ok(());
        }
        ensure!(start.elapsed() < STOP_TIME_MAX, "SIGSTOP did not stop every thread");
        thread::sleep(Duration::from_millis(1));
    }
}

/// How long to wait for SIGSTOP to stop all threads of a process.
const STOP_TIME_MAX: Duration = Duration::from_secs(10);
/// How long to wait for a process to exit after SIGTERM.
const END_TIME_MAX: Duration = Duration::from_secs(10);
