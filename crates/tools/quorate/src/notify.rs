//! Reports the server's status to the process that started it, using systemd's `sd_notify`
//! protocol: one datagram per step, sent to the socket in `NOTIFY_SOCKET`.
//!
//! The crate `sd-notify` cannot send to an abstract socket, and blocks if the reader is slow.

use std::ffi::{OsStr, OsString};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use tempfile::TempDir;

/// Sends one status update, if `NOTIFY_SOCKET` is set.
pub(crate) fn send_status(step: &str) {
    let Some(socket) = std::env::var_os(SOCKET_VARIABLE).filter(|name| !name.is_empty()) else {
        return;
    };
    if let Err(error) = send_to_socket(&socket, step) {
        tracing::debug!(%error, "cannot send {step} to {SOCKET_VARIABLE}");
    }
}

fn send_to_socket(socket: &OsStr, step: &str) -> io::Result<()> {
    let to = match socket.as_bytes() {
        [b'@', name @ ..] => platform::abstract_socket_address(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    // A slow reader must not block the server.
    let from = UnixDatagram::unbound()?;
    from.set_nonblocking(true)?;
    from.send_to_addr(step.as_bytes(), &to).map(|_| ())
}

/// A socket that receives the status updates of a server that this process starts.
pub(crate) struct StatusReceiver {
    pub(crate) socket: UnixDatagram,
    /// The value for `NOTIFY_SOCKET`.
    pub(crate) name: OsString,
    /// Holds the socket's file, on systems without abstract sockets.
    _directory: Option<TempDir>,
}

impl StatusReceiver {
    pub(crate) fn bind() -> io::Result<StatusReceiver> {
        let name = format!("quorate-start-{}", std::process::id());
        if let Ok(address) = platform::abstract_socket_address(name.as_bytes()) {
            let (socket, name) = (UnixDatagram::bind_addr(&address)?, format!("@{name}").into());
            return Ok(StatusReceiver { socket, name, _directory: None });
        }
        let directory = tempfile::tempdir()?;
        let path = directory.path().join("status");
        let socket = UnixDatagram::bind(&path)?;
        Ok(StatusReceiver { socket, name: path.into(), _directory: Some(directory) })
    }
}

pub(crate) const SOCKET_VARIABLE: &str = "NOTIFY_SOCKET";
