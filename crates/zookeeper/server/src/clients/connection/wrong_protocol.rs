//! Recognizes a client that speaks another protocol, and logs which port it should use.

use crate::process::sync::lock;
use crate::service::SharedServerState;
use std::net::SocketAddr;

/// Describes a connection that begins with these bytes. As a length, each of them would announce a
/// connect request of hundreds of megabytes.
pub(super) fn describe(head: [u8; 4]) -> Option<&'static str> {
    match &head {
        b"GET " | b"HEAD" | b"POST" | b"PUT " | b"DELE" | b"OPTI" | b"PATC" | b"PRI " => Some(
            "closed an HTTP request: the client port speaks ZooKeeper's protocol; use `quorate \
             shell`, `quorate console` or the admin server",
        ),
        [0x16, 0x03, ..] => Some(
            "closed a TLS handshake: this port is not encrypted; use the secureClientPort, or \
             turn TLS off in the client",
        ),
        _ => None,
    }
}

#[cold]
pub(super) fn log(service: &SharedServerState, head: [u8; 4], remote: SocketAddr) {
    if let Some(message) = describe(head)
        && let Some(more) = lock(&service.wrong_protocol_log).try_log()
    {
        tracing::warn!(more, %remote, "{message}");
    }
}
