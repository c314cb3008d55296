//! Does without the socket options and flags that only Linux has.

use rustix::net::{RecvFlags, SendFlags, sockopt};
use socket2::Socket;
use std::io;
use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::os::fd::AsFd;
use std::os::unix::net::SocketAddr;
use std::time::Duration;

/// Rust programs ignore SIGPIPE, and on macOS the socket libraries also set `SO_NOSIGPIPE`.
pub const SEND_NO_SIGNAL: SendFlags = SendFlags::empty();
pub const SEND_MORE: SendFlags = SendFlags::empty();
pub const RECEIVE_DISCARD: RecvFlags = RecvFlags::empty();
pub const SENDS_DATAGRAM_BATCHES: bool = false;
pub const RECEIVE_BUFFER_SETTING: &str =
    if cfg!(target_os = "linux") { "net.core.rmem_max" } else { "kern.ipc.maxsockbuf" };

/// Does nothing. After a partition, the connection resumes at TCP's next retransmission.
pub fn set_unacknowledged_timeout(_: impl AsFd, _: Option<Duration>) -> io::Result<()> {
    Ok(())
}

/// Does nothing. Only the send buffer limits them.
pub fn limit_unsent_bytes(_: impl AsFd, _: u32) -> io::Result<()> {
    Ok(())
}

pub fn delay_acks(_: impl AsFd) -> io::Result<()> {
    Ok(())
}

/// macOS refuses a size above its limit, instead of using the limit.
pub fn enlarge_receive_buffer(socket: impl AsFd, mut bytes: usize) {
    while bytes > 0 && sockopt::set_socket_recv_buffer_size(&socket, bytes).is_err() {
        bytes /= 2;
    }
}

/// Always fails.
pub fn join_multicast(_: &Socket, _: &Socket, _: IpAddr, _: Option<&str>) -> io::Result<()> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "multicast needs Linux; use unicast"))
}

/// Asks which source address the system would choose for a destination that is reserved for
/// documentation, and so has no route of its own. Connecting a UDP socket sends nothing.
#[must_use]
pub fn has_default_route(_interface: &str, address: IpAddr) -> bool {
    let source = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).and_then(|socket| {
        socket.connect((Ipv4Addr::new(203, 0, 113, 1), 9))?;
        socket.local_addr()
    });
    source.is_ok_and(|source| source.ip() == address)
}

/// Always fails.
pub fn abstract_socket_address(_name: &[u8]) -> io::Result<SocketAddr> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "abstract sockets need Linux"))
}
