//! Runs this binary again, as another `quorate` command.

use std::os::unix::process::CommandExt;
use std::process::Command;

/// A command that runs this binary under the name `quorate`, even if it was invoked under the name
/// of one of ZooKeeper's scripts.
pub(crate) fn command() -> Command {
    // `current_exe` reads /proc, which a chroot may lack.
    let invoked = || std::env::args_os().next().unwrap_or_default().into();
    let mut command = Command::new(std::env::current_exe().unwrap_or_else(|_| invoked()));
    command.arg0("quorate");
    command
}
