//! UDP checks: whether an empty datagram gets any response.
//!
//! The check fails if there is no response, because nothing else distinguishes a hung server from a
//! working one.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use tokio::net::{UdpSocket, lookup_host};
use web::services::HostPort;

pub(crate) async fn run(address: &str) -> Result<(), String> {
    let HostPort { host, port } = HostPort::parse(address)?;
    let addresses = lookup_host((host.as_str(), port)).await;
    let addresses = addresses.map_err(|error| format!("cannot resolve the host: {error}"))?;
    let mut error = "the host has no address".to_owned();
    for address in addresses {
        match send_probe(address).await {
            Ok(()) => return Ok(()),
            Err(wrong) => error = wrong.to_string(),
        }
    }
    Err(error)
}

/// Sends the probe on a connected socket. Such a socket receives datagrams and ICMP errors only for
/// the address that it is connected to.
async fn send_probe(to: SocketAddr) -> std::io::Result<()> {
    let any =
        if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).await?;
    socket.connect(to).await?;
    socket.send(&[]).await?;
    socket.recv(&mut [0; 1]).await.map(drop)
}
