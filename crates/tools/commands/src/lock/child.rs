//! The handle through which `quorate lock` controls its command, by way of the supervisor in
//! [`crate::lock::supervisor`].

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};
use std::ffi::OsString;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Command, ExitStatus};
use std::time::Duration;
use tokio::sync::watch;

/// Makes the supervisor terminate the process tree, with the grace period.
pub(crate) const STOP_SIGNAL: Signal = Signal::USR1;
/// Makes the supervisor skip the rest of the grace period.
pub(crate) const KILL_NOW: Signal = Signal::USR2;

const LIMITED_SUPERVISION: &str = "on this system, the command can outlive the lock if it starts \
    a daemon, or if its supervisor (`quorate held`) is killed";

/// The running command.
///
/// A dedicated thread waits for the command to exit. Using tokio's process support instead would
/// make every runtime in this binary check for exited processes each time it parks. A server's
/// threads would then contend for one cache line.
pub(crate) struct SupervisedChild {
    status: watch::Receiver<Option<ExitStatus>>,
    supervisor: Pid,
    grace: Duration,
}

impl SupervisedChild {
    pub(crate) fn start(
        command: &[OsString],
        token: i64,
        grace: Duration,
    ) -> Result<SupervisedChild> {
        if !platform::SUPERVISES_ALL_DESCENDANTS {
            eprintln!("quorate: warning: {LIMITED_SUPERVISION}");
        }
        let mut starter =
            supervisor_command(&["--grace-ms", &grace.as_millis().to_string()], command)?;
        // Give the supervisor its own process group, so that it survives a signal to this process's
        // group.
        starter.env("QUORATE_TOKEN", token.to_string()).process_group(0);
        let mut process = starter.spawn().context("starting the command")?;
        let supervisor = Pid::from_child(&process);
        let (ended, status) = watch::channel(None);
        std::thread::spawn(move || ended.send(process.wait().ok()));
        Ok(SupervisedChild { status, supervisor, grace })
    }

    /// Waits for the command to exit.
    pub(crate) async fn wait_for_exit(&mut self) -> Result<u8> {
        let status = *self
            .status
            .wait_for(Option::is_some)
            .await
            .context("cannot get the command's exit status")?;
        if status.is_some_and(|status| status.signal().is_some()) {
            // The supervisor was killed, so the kernel has sent SIGTERM to the command. This
            // process cannot observe the command's exit, and waits for the grace period instead.
            tokio::time::sleep(self.grace).await;
        }
        Ok(status.map_or(super::EXIT_LOCK_FAILED, exit_code))
    }

    pub(crate) fn signal(&self, signal: Signal) {
        if self.status.borrow().is_none() {
            let _ = kill_process(self.supervisor, signal); // it may have exited already
        }
    }

    /// Terminates the command and all its descendants, and kills them after `time_left` at the
    /// latest.
    pub(crate) async fn stop(&mut self, time_left: Duration) -> Result<u8> {
        self.signal(STOP_SIGNAL);
        if let Ok(code) = tokio::time::timeout(time_left, self.wait_for_exit()).await {
            return code;
        }
        self.signal(KILL_NOW);
        self.wait_for_exit().await
    }
}

/// Builds the command line that runs this binary again as `quorate held`.
pub(crate) fn supervisor_command(options: &[&str], command: &[OsString]) -> Result<Command> {
    let mut starter = Command::new(platform::running_executable()?);
    starter.arg0("quorate").args(["held", &std::process::id().to_string()]);
    starter.args(options).arg("--").args(command);
    Ok(starter)
}

/// The exit code as a shell reports it.
pub(crate) fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(super::EXIT_LOCK_FAILED)
}
