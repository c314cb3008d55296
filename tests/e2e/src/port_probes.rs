//! Probes members through their ports: which members listen, and which grant sessions.

use crate::play::Client;
use std::fs;
use std::net::SocketAddr;

/// Whether the server grants a session. If it does, the session is closed again.
pub(crate) fn grants_session(address: SocketAddr) -> bool {
    let Ok(mut client) = Client::open(address) else { return false };
    let _ = client.close();
    true
}

/// The state of a listening socket in the kernel's tables.
const TCP_LISTEN_STATE: &str = "0A";

/// All listening ports in the network namespace of the process `pid`, including those of other
/// processes.
pub(crate) fn listening_ports(pid: u32) -> Vec<u16> {
    let tables = ["tcp", "tcp6"].map(|name| format!("/proc/{pid}/net/{name}"));
    let text: String = tables.iter().filter_map(|table| fs::read_to_string(table).ok()).collect();
    text.lines().filter_map(listening_port).collect()
}

/// The port in a line `sl local_address rem_address st …`, if a process listens on it.
fn listening_port(line: &str) -> Option<u16> {
    let mut columns = line.split_whitespace();
    let (_, port) = columns.nth(1)?.rsplit_once(':')?;
    (columns.nth(1)? == TCP_LISTEN_STATE).then(|| u16::from_str_radix(port, 16).ok())?
}
