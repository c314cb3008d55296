//! `quorate held`: the two hidden stages between `quorate lock` and its command.
//!
//! The first stage is a supervisor. It survives a `kill -9` of `quorate lock` and adopts the
//! command's orphans, so it can terminate the whole process tree. The second stage asks the kernel
//! to send it SIGTERM if the supervisor dies too, and then execs the command. Systems other than
//! Linux can do neither: see [`platform::SUPERVISES_ALL_DESCENDANTS`].

use crate::connect::block_on_new_runtime;
use crate::lock::EXIT_LOCK_FAILED;
use crate::lock::child::{KILL_NOW, STOP_SIGNAL, exit_code, supervisor_command};
use crate::lock::processes::Descendants;
use crate::lock::run::ShutdownSignals;
use anyhow::{Context, Result};
use clap::Args;
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitOptions, getpgid, getppid, kill_process, kill_process_group, wait,
};
use std::ffi::OsString;
use std::io::{ErrorKind, IsTerminal};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{Instant, timeout};

/// Run a command that terminates when its parent exits.
#[derive(Debug, Args)]
pub struct SupervisorArguments {
    /// The process ID of the parent
    parent: i32,
    /// Supervise the command, and give it this many milliseconds to exit
    #[arg(long)]
    grace_ms: Option<u64>,
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

impl SupervisorArguments {
    /// Returns the command's exit code, or a code that indicates why it could not be run.
    pub(crate) fn run(&self) -> Result<u8> {
        if let Some(grace_ms) = self.grace_ms {
            return block_on_new_runtime(self.supervise(Duration::from_millis(grace_ms)));
        }
        self.signal_on_parent_exit(Signal::TERM)?;
        let [program, words @ ..] = &self.command[..] else { return Ok(NOT_FOUND) };
        let error = Command::new(program).args(words).exec();
        eprintln!("quorate: {}: {error}", program.display());
        Ok(if error.kind() == ErrorKind::NotFound { NOT_FOUND } else { NOT_EXECUTABLE })
    }

    fn signal_on_parent_exit(&self, signal: Signal) -> Result<Pid> {
        platform::signal_on_parent_exit(signal)?;
        // The parent may have died before the death signal was set up.
        getppid()
            .filter(|pid| pid.as_raw_pid() == self.parent)
            .context("the lock holder has exited")
    }

    async fn supervise(&self, grace: Duration) -> Result<u8> {
        let mut signals = ShutdownSignals::install()?;
        let mut stop = signal(SignalKind::from_raw(STOP_SIGNAL.as_raw()))?;
        let mut kill_now = signal(SignalKind::from_raw(KILL_NOW.as_raw()))?;
        let parent = self.signal_on_parent_exit(STOP_SIGNAL)?;
        platform::adopt_orphans()?;
        // If stdin is a terminal, the command joins the parent's process group. That is the
        // foreground group, and no other group may read from the terminal.
        let has_group = !std::io::stdin().is_terminal();
        let group = if has_group { 0 } else { getpgid(Some(parent))?.as_raw_pid() };
        let process = supervisor_command(&[], &self.command)?.process_group(group).spawn();
        let pid = Pid::from_child(&process.context("starting the command")?);
        let mut exits = reap(pid);
        let mut descendants = Descendants::default();
        let mut is_stopping = false;
        let code = loop {
            tokio::select! {
                code = exits.recv() => break code.unwrap_or(EXIT_LOCK_FAILED),
                _ = stop.recv() => {
                    is_stopping = true;
                    break EXIT_LOCK_FAILED;
                }
                signal = signals.next() => {
                    is_stopping |= signal != Signal::HUP;
                    descendants.refresh(); // the signal may orphan some
                    let send = if has_group { kill_process_group } else { kill_process };
                    let _ = send(pid, signal); // it may have exited already
                }
            }
        };
        if is_stopping {
            descendants.signal(Signal::TERM);
            tokio::select! {
                _ = timeout(grace, wait_for_all_exits(&mut exits, &mut descendants)) => {}
                _ = kill_now.recv() => {}
            }
            kill_all(&mut exits, &mut descendants).await;
        }
        Ok(code)
    }
}

/// Reaps all children, including adopted ones. The channel receives the exit code of `command`, and
/// closes when no child is left.
fn reap(command: Pid) -> UnboundedReceiver<u8> {
    let (sender, exits) = unbounded_channel();
    std::thread::spawn(move || {
        loop {
            match wait(WaitOptions::empty()) {
                Ok(Some((pid, status))) if pid == command => {
                    let _ = sender.send(exit_code(ExitStatus::from_raw(status.as_raw())));
                }
                Ok(_) | Err(Errno::INTR) => {}
                Err(_) => return,
            }
        }
    });
    exits
}

async fn wait_for_all_exits(exits: &mut UnboundedReceiver<u8>, descendants: &mut Descendants) {
    while exits.recv().await.is_some() {}
    // What remains are orphans that this process could not adopt.
    descendants.refresh();
    while !descendants.pids().is_empty() {
        tokio::time::sleep(KILL_INTERVAL).await;
        descendants.refresh();
    }
}

/// Sends SIGKILL repeatedly, because a descendant may fork after the descendants were listed and
/// before the signal arrives.
async fn kill_all(exits: &mut UnboundedReceiver<u8>, descendants: &mut Descendants) {
    let deadline = Instant::now() + KILL_TIME_MAX;
    loop {
        descendants.signal(Signal::KILL);
        if timeout(KILL_INTERVAL, wait_for_all_exits(exits, descendants)).await.is_ok() {
            return;
        }
        if Instant::now() >= deadline {
            let pids = descendants.pids();
            return eprintln!("quorate: cannot kill these processes of the command: {pids:?}");
        }
    }
}

/// The shell's exit codes for a command that is not found, or cannot be executed.
const NOT_FOUND: u8 = 127;
const NOT_EXECUTABLE: u8 = 126;
const KILL_INTERVAL: Duration = Duration::from_millis(20);
/// The time limit for killing. Processes of another user, and processes blocked on a failed disk,
/// cannot be killed.
const KILL_TIME_MAX: Duration = Duration::from_secs(10);
