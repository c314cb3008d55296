//! Opens listening sockets and resolves host names the way ZooKeeper and Consul do. Also reports
//! a peer that keeps a command waiting.
//!
//! # Invariants
//!
//! - As in Java and Go, both `0.0.0.0` and `::` mean every IPv4 and IPv6 address of this machine.
//!   On a machine without IPv6, they mean every IPv4 address.
//! - All sockets are non-blocking.

#[cfg(unix)]
mod control;
mod hosts;
mod wait_notice;

#[cfg(unix)]
pub use control::{CONTROL_SOCKET, ControlListener, connect_to_control_socket};
pub use hosts::{is_local_host, is_same_host};
pub use wait_notice::with_wait_notice;

use socket2::{Domain, Socket, TcpKeepalive, Type};
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, ToSocketAddrs, UdpSocket};

/// Listens for TCP connections. Accepted connections have `TCP_NODELAY`, and keepalive if
/// requested.
///
/// # Errors
/// If the address is in use, or does not belong to this machine.
pub fn listen(address: SocketAddr, backlog: i32, keepalive: bool) -> io::Result<TcpListener> {
    open_dual_stack(address, |address| {
        let socket = socket_for(address, Type::STREAM)?;
        // Recently closed connections must not prevent the next process from binding the port.
        socket.set_reuse_address(true)?;
        // Accepted sockets inherit these two options, which saves a system call for each.
        socket.set_tcp_nodelay(true)?;
        if keepalive {
            socket.set_tcp_keepalive(&TcpKeepalive::new())?;
        }
        socket.bind(&address.into())?;
        socket.listen(backlog)?;
        Ok(socket.into())
    })
}

/// Binds a UDP socket.
///
/// # Errors
/// As for [`listen`].
pub fn bind_udp(address: SocketAddr) -> io::Result<UdpSocket> {
    open_dual_stack(address, |address| {
        let socket = socket_for(address, Type::DGRAM)?;
        socket.bind(&address.into())?;
        Ok(socket.into())
    })
}

/// Resolves a host name. As in Java, IPv4 addresses come first: a host that has both IPv4 and IPv6
/// addresses is usually reached and bound over IPv4. The system resolver blocks the thread.
///
/// # Errors
/// If the name does not resolve.
pub fn resolve_host(host: impl ToSocketAddrs) -> io::Result<Vec<SocketAddr>> {
    let mut found: Vec<SocketAddr> = host.to_socket_addrs()?.collect();
    found.sort_by_key(SocketAddr::is_ipv6);
    found.dedup();
    Ok(found)
}

/// A peer's address in canonical form. A dual-stack socket reports an IPv4 peer with an IPv4-mapped
/// IPv6 address, which would not match ACLs and limits that name the IPv4 address.
#[must_use]
pub fn canonical_address(remote: SocketAddr) -> SocketAddr {
    SocketAddr::new(remote.ip().to_canonical(), remote.port())
}

fn open_dual_stack<T>(
    address: SocketAddr,
    open: impl Fn(SocketAddr) -> io::Result<T>,
) -> io::Result<T> {
    if !address.ip().is_unspecified() {
        return open(address);
    }
    match open((Ipv6Addr::UNSPECIFIED, address.port()).into()) {
        // The kernel has no IPv6 support.
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => {
            open((Ipv4Addr::UNSPECIFIED, address.port()).into())
        }
        result => result,
    }
}

fn socket_for(address: SocketAddr, kind: Type) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), kind, None)?;
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        socket.set_only_v6(false)?; // the system default may differ
    }
    socket.set_nonblocking(true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::{bind_udp, listen, open_dual_stack, resolve_host};
    use std::io::ErrorKind;
    use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};

    const WILDCARDS: [IpAddr; 2] =
        [IpAddr::V4(Ipv4Addr::UNSPECIFIED), IpAddr::V6(Ipv6Addr::UNSPECIFIED)];

    #[test]
    fn wildcard_address_listens_on_ipv4_and_ipv6() {
        let has_ipv6 = listen((Ipv6Addr::LOCALHOST, 0).into(), 1, false).is_ok();
        for all in WILDCARDS {
            let listener = listen((all, 0).into(), 1, false).unwrap();
            let port = listener.local_addr().unwrap().port();
            assert!(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok(), "{all}");
            assert_eq!(TcpStream::connect((Ipv6Addr::LOCALHOST, port)).is_ok(), has_ipv6, "{all}");
            let udp = bind_udp((all, 0).into()).unwrap();
            assert!(udp.local_addr().unwrap().is_ipv6() || !has_ipv6, "{all}");
        }
    }

    #[test]
    fn wildcard_address_falls_back_to_ipv4_unless_the_port_is_in_use() {
        let open = |all, ipv6_error: ErrorKind| {
            let open = |at: SocketAddr| if at.is_ipv6() { Err(ipv6_error.into()) } else { Ok(at) };
            open_dual_stack(SocketAddr::new(all, 7), open).ok()
        };
        for all in WILDCARDS {
            assert_eq!(open(all, ErrorKind::Unsupported), Some((Ipv4Addr::UNSPECIFIED, 7).into()));
            assert_eq!(open(all, ErrorKind::AddrInUse), None);
        }
    }

    #[test]
    fn lookup_returns_ipv4_addresses_first() {
        let [v4, other]: [SocketAddr; 2] =
            ["192.0.2.1:1", "192.0.2.2:1"].map(|a| a.parse().unwrap());
        let v6: SocketAddr = "[2001:db8::1]:1".parse().unwrap();
        assert_eq!(resolve_host(&[v6, v4, v4, other][..]).unwrap(), [v4, other, v6]);
    }
}
