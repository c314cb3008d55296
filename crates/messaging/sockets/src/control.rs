//! The address of a server's control socket, which is in its data directory.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

/// The name of the socket's file.
pub const CONTROL_SOCKET: &str = "quorate.sock";

/// Calls `open` with a path of the socket. A socket's path is limited to about 100 bytes, so on
/// Linux a longer one is replaced by a path through the open directory.
///
/// # Errors
/// Those of `open`, or if the directory cannot be opened.
pub fn at_control_socket<T>(dir: &Path, open: impl Fn(&Path) -> io::Result<T>) -> io::Result<T> {
    match open(&dir.join(CONTROL_SOCKET)) {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput && cfg!(target_os = "linux") => {
            let dir = File::open(dir)?;
            open(format!("/proc/self/fd/{}/{CONTROL_SOCKET}", dir.as_raw_fd()).as_ref())
        }
        opened => opened,
    }
}
