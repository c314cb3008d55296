//! The file with the number of a server's process, and the process itself.
//!
//! Guarantee: only a server of this binary, with the same `zoo.cfg`, is ever signalled. A number
//! that the system has meanwhile given to another process is recognised as old.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fd::OwnedFd;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Where the number stands.
#[derive(Debug)]
pub(super) struct PidFile(pub(super) PathBuf);

/// A server that runs.
#[derive(Debug)]
pub(super) struct Running {
    pub(super) pid: u32,
    /// Stands for this very process, even if its number is given to another one.
    handle: OwnedFd,
}

impl PidFile {
    /// The server whose number the file has, if it runs `config`. The error is for people: the file
    /// or the process cannot be looked at, or the process is something else.
    pub(super) fn running(&self, config: &Path) -> Result<Option<Running>, String> {
        let path = self.0.display();
        let text = match std::fs::read_to_string(&self.0) {
            Ok(text) => text,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(format!("{path}: {error}")),
        };
        let number = text.trim().parse().ok().filter(|pid: &i32| *pid > 0);
        let pid =
            number.and_then(Pid::from_raw).ok_or(format!("{path}: contains no process id"))?;
        let Ok(handle) = pidfd_open(pid, PidfdFlags::empty()) else { return Ok(None) };
        // The handle came first: what /proc says now is said of the process that it stands for.
        let command = std::fs::read(format!("/proc/{pid}/cmdline"));
        let command = command.map_err(|error| format!("process {pid}: {error}"))?;
        if command.is_empty() {
            return Ok(None); // it has ended, and its parent has not noticed yet
        }
        if !is_server(&command, config) {
            let config = config.display();
            return Err(format!("{path}: process {pid} is not a Quorate server with {config}"));
        }
        Ok(Some(Running { pid: pid.as_raw_nonzero().get().unsigned_abs(), handle }))
    }
}

impl Running {
    /// Asks the server to stop, and waits for its end; returns whether it came in time.
    pub(super) fn stop(&self, at_most: Duration) -> io::Result<bool> {
        pidfd_send_signal(&self.handle, Signal::TERM)?;
        let mut ended = [PollFd::new(&self.handle, PollFlags::IN)];
        let at_most = Timespec::try_from(at_most).map_err(io::Error::other)?;
        Ok(poll(&mut ended, Some(&at_most))? > 0)
    }
}

/// Whether the words of a command line, each with a null byte behind it, are those of
/// `quorate serve` with this configuration.
fn is_server(command: &[u8], config: &Path) -> bool {
    let words: Vec<&[u8]> = command.split(|byte| *byte == 0).collect();
    let config = std::path::absolute(config).unwrap_or_else(|_| config.to_owned());
    words.first().is_some_and(|name| name.ends_with(b"quorate"))
        && words.contains(&b"serve".as_slice())
        && words.contains(&config.as_os_str().as_bytes())
}
