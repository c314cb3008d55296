//! Tells the process that started the server how far it is, by the protocol of systemd's
//! `sd_notify`: one datagram for each step, to the socket that `NOTIFY_SOCKET` names.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Sends one step, if somebody asked for that.
pub(crate) fn tell(step: &str) {
    let Some(socket) = std::env::var_os(VARIABLE).filter(|name| !name.is_empty()) else { return };
    if let Err(error) = send(&socket, step) {
        tracing::debug!(%error, "cannot send {step} to {VARIABLE}");
    }
}

fn send(socket: &OsStr, step: &str) -> io::Result<()> {
    let to = match socket.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    // A reader that is slow must not hold up the server.
    let from = UnixDatagram::unbound()?;
    from.set_nonblocking(true)?;
    from.send_to_addr(step.as_bytes(), &to).map(|_| ())
}

pub(crate) const VARIABLE: &str = "NOTIFY_SOCKET";
