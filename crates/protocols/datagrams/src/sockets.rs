//! Opens sockets, with buffers as large as the system allows.

use crate::options::BroadcastMode;
use platform::{RECEIVE_BUFFER_SETTING, enlarge_receive_buffer};
use rustix::net::sockopt;
use socket2::{Domain, Protocol, SockAddr, Socket, Type};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::time::Duration;

/// Creates the socket that receives datagrams.
pub(crate) fn open_receive_socket(address: SocketAddr) -> io::Result<UdpSocket> {
    let socket = new_udp_socket(address)?;
    if address.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    enlarge_receive_buffer(&socket, RECEIVE_BUFFER_BYTES);
    socket.bind(&address.into()).map_err(|error| error_with_context(address, &error))?;
    Ok(socket.into())
}

/// Creates a socket connected to one address. Its source IP is this member's listen address.
pub(crate) fn open_connected_socket(from: SocketAddr, to: SocketAddr) -> io::Result<UdpSocket> {
    let socket = open_send_socket(to)?;
    if from.is_ipv4() == to.is_ipv4() && !from.ip().is_unspecified() {
        socket.bind(&SocketAddr::new(from.ip(), 0).into())?;
    }
    socket.connect(&to.into())?;
    Ok(socket.into())
}

/// Creates the receiving and the sending socket for multicast or broadcast. Returns `None` for
/// unicast.
pub(crate) fn open_group_sockets(
    from: SocketAddr,
    mode: &BroadcastMode,
) -> io::Result<Option<(UdpSocket, UdpSocket)>> {
    let Some(address) = mode.group() else { return Ok(None) };
    let (inlet, outlet) = (new_udp_socket(address)?, open_send_socket(address)?);
    // Several members of a group may be on one host.
    inlet.set_reuse_address(true)?;
    enlarge_receive_buffer(&inlet, RECEIVE_BUFFER_BYTES);
    // Bind to the group address, to avoid receiving other traffic for the same port.
    inlet.bind(&address.into()).map_err(|error| error_with_context(address, &error))?;
    match mode {
        BroadcastMode::Multicast { group, interface, hops } => {
            let place = interface.clone().unwrap_or_else(|| group.to_string());
            platform::join_multicast(&inlet, &outlet, group.ip(), interface.as_deref())
                .and_then(|()| set_multicast_range(&outlet, *group, *hops))
                .map_err(|error| error_with_context(place, &error))?;
        }
        BroadcastMode::Broadcast(_) => outlet.set_broadcast(true)?,
        BroadcastMode::Each => {}
    }
    if from.is_ipv4() == address.is_ipv4() && !from.ip().is_unspecified() {
        outlet.bind(&SocketAddr::new(from.ip(), 0).into())?;
    }
    outlet
        .connect(&SockAddr::from(address))
        .map_err(|error| error_with_context(address, &error))?;
    Ok(Some((inlet.into(), outlet.into())))
}

/// Enables multicast loopback too, so that members on the same host can reach each other.
fn set_multicast_range(outlet: &Socket, group: SocketAddr, hops: u32) -> io::Result<()> {
    if group.is_ipv4() {
        outlet.set_multicast_loop_v4(true)?;
        outlet.set_multicast_ttl_v4(hops)
    } else {
        outlet.set_multicast_loop_v6(true)?;
        outlet.set_multicast_hops_v6(hops)
    }
}

/// Returns a warning for the operator if the socket's receive buffer is too small.
pub(crate) fn receive_buffer_warning(socket: &UdpSocket) -> Option<String> {
    // Linux reports twice the requested size, because it reserves half for bookkeeping.
    let factor = if cfg!(target_os = "linux") { 2 } else { 1 };
    let size = sockopt::socket_recv_buffer_size(socket).ok()? / factor;
    (size < BUFFER_MIN).then(|| {
        format!(
            "the system limits socket buffers to {size} bytes, so datagrams will be lost under \
             load: set {RECEIVE_BUFFER_SETTING} to {RECEIVE_BUFFER_BYTES}"
        )
    })
}

fn new_udp_socket(address: SocketAddr) -> io::Result<Socket> {
    Socket::new(Domain::for_address(address), Type::DGRAM, Some(Protocol::UDP))
}

/// Creates a sending socket that blocks only briefly when its send buffer is full.
fn open_send_socket(to: SocketAddr) -> io::Result<Socket> {
    let socket = new_udp_socket(to)?;
    socket.set_write_timeout(Some(SEND_TIME_MAX))?;
    let _ = socket.set_send_buffer_size(BUFFER_MIN); // the default size works too
    Ok(socket)
}

fn error_with_context(place: impl std::fmt::Display, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{place}: {error}"))
}

/// Receive buffer size: the data a ring can have in flight, plus headroom for a briefly stalled
/// member.
const RECEIVE_BUFFER_BYTES: usize = 8 << 20;
/// The smallest adequate buffer size. A few 64 KiB datagrams would fill a smaller buffer.
const BUFFER_MIN: usize = 1 << 20;
/// Send timeout, after which a datagram counts as lost. A NIC drains a full buffer in less time.
const SEND_TIME_MAX: Duration = Duration::from_millis(10);

#[cfg(test)]
mod tests {
    use super::{open_receive_socket, receive_buffer_warning};
    use socket2::SockRef;

    #[test]
    fn a_small_buffer_is_worth_a_warning() {
        let socket = open_receive_socket(([127, 0, 0, 1], 0).into()).unwrap();
        SockRef::from(&socket).set_recv_buffer_size(100_000).unwrap();
        let text = receive_buffer_warning(&socket).expect("it is small");
        assert!(text.contains("100000 bytes") && text.ends_with("rmem_max to 8388608"), "{text}");
    }
}
