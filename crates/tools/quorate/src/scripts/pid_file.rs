//! A server's pid file, and the process that it refers to.
//!
//! Invariant: a process is signalled only if it is a server that runs this binary with the same
//! `zoo.cfg`. A pid that the system has reused for another process is detected as stale.

use platform::ProcessHandle;
use rustix::process::Pid;
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The path of a pid file.
#[derive(Debug)]
pub(super) struct PidFile(pub(super) PathBuf);

/// A running server.
#[derive(Debug)]
pub(super) struct RunningServer {
    pub(super) pid: u32,
    handle: ProcessHandle,
}

impl PidFile {
    /// Returns the server whose pid is in the file, if it is running with `config`. Fails with a
    /// message for the operator if the file or the process cannot be inspected, or if the process
    /// is not that server.
    pub(super) fn running_server(&self, config: &Path) -> Result<Option<RunningServer>, String> {
        let path = self.0.display();
        let text = match std::fs::read_to_string(&self.0) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(format!("{path}: {error}")),
        };
        let number = text.trim().parse().ok().filter(|pid: &i32| *pid > 0);
        let pid =
            number.and_then(Pid::from_raw).ok_or(format!("{path}: contains no process id"))?;
        let Some(handle) = ProcessHandle::open(pid) else { return Ok(None) };
        let command = handle.command_line().map_err(|error| format!("process {pid}: {error}"))?;
        if command.is_empty() {
            return Ok(None); // a zombie: it has exited, but was not reaped yet
        }
        if !is_server(&command, config) {
            let config = config.display();
            return Err(format!("{path}: process {pid} is not a Quorate server with {config}"));
        }
        Ok(Some(RunningServer { pid: pid.as_raw_nonzero().get().unsigned_abs(), handle }))
    }
}

impl RunningServer {
    /// Sends SIGTERM, and waits for the server to exit. Returns whether it exited in time.
    pub(super) fn stop(&self, at_most: Duration) -> io::Result<bool> {
        self.handle.terminate(at_most)
    }
}

/// Whether a command line is that of `quorate serve` with this configuration.
fn is_server(words: &[OsString], config: &Path) -> bool {
    let config = std::path::absolute(config).unwrap_or_else(|_| config.to_owned());
    words.first().is_some_and(|name| name.as_encoded_bytes().ends_with(b"quorate"))
        && words.iter().any(|word| word == "serve")
        && words.contains(&config.into_os_string())
}
