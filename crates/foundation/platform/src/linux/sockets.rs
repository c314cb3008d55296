//! Socket options and flags that only Linux has.

use rustix::net::{RecvFlags, SendFlags, netdevice, sockopt};
use socket2::{InterfaceIndexOrAddress, SockRef, Socket};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::SocketAddr;
use std::time::Duration;

/// Makes a send on a closed connection fail without raising SIGPIPE.
pub const SEND_NO_SIGNAL: SendFlags = SendFlags::NOSIGNAL;
/// Lets the system hold data back, to send it in one packet with what follows.
pub const SEND_MORE: SendFlags = SendFlags::MORE;
/// Lets a receive on a TCP socket drop the data instead of copying it.
pub const RECEIVE_DISCARD: RecvFlags = RecvFlags::TRUNC;
/// Whether one system call can send several datagrams on a connected socket.
pub const SENDS_DATAGRAM_BATCHES: bool = true;
/// The kernel setting that limits a socket's receive buffer.
pub const RECEIVE_BUFFER_SETTING: &str = "net.core.rmem_max";

/// Has the system close a TCP connection on which sent data stays unacknowledged for this long.
///
/// # Errors
/// If the descriptor is not a TCP socket.
pub fn set_unacknowledged_timeout(socket: impl AsFd, timeout: Option<Duration>) -> io::Result<()> {
    SockRef::from(&socket).set_tcp_user_timeout(timeout)
}

/// Makes a TCP socket accept no more data while `bytes` of it have not been sent. Data in flight
/// does not count, so unlike a small send buffer, this does not slow a distant peer. The socket is
/// reported as writable below half of `bytes`. Accepted sockets inherit the limit.
///
/// # Errors
/// If the descriptor is not a TCP socket.
pub fn limit_unsent_bytes(socket: impl AsFd, bytes: u32) -> io::Result<()> {
    SockRef::from(&socket).set_tcp_notsent_lowat(bytes)
}

/// Suppresses separate TCP ACKs, so that an ACK travels with the next data.
///
/// # Errors
/// If the descriptor is not a TCP socket.
pub fn delay_acks(socket: impl AsFd) -> io::Result<()> {
    Ok(sockopt::set_tcp_quickack(socket, false)?)
}

/// Sets the receive buffer to `bytes`, or to the largest size that the system allows.
pub fn enlarge_receive_buffer(socket: impl AsFd, bytes: usize) {
    // Root may exceed the kernel's limit. Other users get the largest size allowed.
    if sockopt::set_socket_recv_buffer_size_force(&socket, bytes).is_err() {
        let _ = sockopt::set_socket_recv_buffer_size(&socket, bytes);
    }
}

/// Joins `receiver` to a multicast group on an interface, and makes `sender` send through that
/// interface. `receiver` gets no traffic for groups that other programs have joined on other
/// interfaces. Without a name, the system chooses the interface.
///
/// # Errors
/// If there is no such interface, or it has no multicast.
pub fn join_multicast(
    receiver: &Socket,
    sender: &Socket,
    group: IpAddr,
    interface: Option<&str>,
) -> io::Result<()> {
    let index = interface.map_or(Ok(0), |name| netdevice::name_to_index(receiver, name))?;
    match group {
        IpAddr::V4(group) => {
            receiver.set_multicast_all_v4(false)?;
            receiver.join_multicast_v4_n(&group, &InterfaceIndexOrAddress::Index(index))?;
            let any = Ipv4Addr::UNSPECIFIED;
            Ok(sockopt::set_ip_multicast_if_with_ifindex(sender, &any, &any, index)?)
        }
        IpAddr::V6(group) => {
            receiver.set_multicast_all_v6(false)?;
            receiver.join_multicast_v6(&group, index)?;
            sender.set_multicast_if_v6(index)
        }
    }
}

/// Whether the interface with this name and address has the default route for IPv4.
#[must_use]
pub fn has_default_route(interface: &str, _address: IpAddr) -> bool {
    let routes = std::fs::read_to_string("/proc/net/route").unwrap_or_default();
    routes.contains(&format!("\n{interface}\t00000000\t"))
}

/// The address of a Unix socket that needs no file.
///
/// # Errors
/// If the name is too long.
pub fn abstract_socket_address(name: &[u8]) -> io::Result<SocketAddr> {
    SocketAddr::from_abstract_name(name)
}
