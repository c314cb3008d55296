//! Wakes ZooKeeper 3.8.0 servers that have missed a commit.
//!
//! In that version, a member can miss a commit that arrives just as the member checks its queue. It
//! then sleeps until another request arrives, so a lone client never gets its response
//! (ZOOKEEPER-4537, fixed in 3.8.1). Single-client tests hit this on a busy machine. This module
//! sends the extra request.
//!
//! Invariant: only ZooKeeper 3.8 servers are woken, so that a missing reply from any other server
//! still fails the test.

use crate::raw::framed;
use crate::servers::ServerKind;
use jute::Encode;
use std::collections::HashSet;
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::sync::{LazyLock, Mutex, PoisonError};
use std::time::Duration;
use wire::{ConnectRequest, OpCode, RequestHeader};

/// How long a server may be silent before it is woken.
pub(crate) const SILENCE_TIME_MAX: Duration = Duration::from_secs(1);
/// The timeout of the session that wakes a server, in ms.
const TIMEOUT_MS: i32 = 1_000;

static SERVERS_TO_WAKE: LazyLock<Mutex<HashSet<SocketAddr>>> = LazyLock::new(Mutex::default);

/// Remembers which kind of server starts at this address.
pub(crate) fn record_server_start(address: SocketAddr, kind: &ServerKind) {
    let mut sleepers = SERVERS_TO_WAKE.lock().unwrap_or_else(PoisonError::into_inner);
    if *kind == ServerKind::Reference38 {
        sleepers.insert(address);
    } else {
        sleepers.remove(&address);
    }
}

/// Whether the server at this address may have to be woken.
pub(crate) fn may_miss_commit(address: SocketAddr) -> bool {
    SERVERS_TO_WAKE.lock().unwrap_or_else(PoisonError::into_inner).contains(&address)
}

/// Wakes the server at this address by opening and closing a session. The response is ignored.
pub(crate) fn wake_server(address: SocketAddr) {
    let Ok(mut stream) = TcpStream::connect_timeout(&address, SILENCE_TIME_MAX) else { return };
    let hello = ConnectRequest {
        protocol_version: 0,
        last_zxid_seen: 0,
        timeout_ms: TIMEOUT_MS,
        session_id: 0,
        password: &[0; 16],
        read_only: Some(false),
    };
    let mut payload = Vec::new();
    hello.encode(&mut payload);
    let mut bytes = framed(&payload);
    payload.clear();
    RequestHeader { xid: 1, op: OpCode::CloseSession.number() }.encode(&mut payload);
    bytes.extend(framed(&payload));
    let _ = stream.set_read_timeout(Some(SILENCE_TIME_MAX));
    if stream.write_all(&bytes).is_ok() {
        let _ = stream.read_to_end(&mut Vec::new());
    }
}

#[cfg(test)]
mod tests {
    use super::{may_miss_commit, record_server_start};
    use crate::servers::ServerKind;
    use std::net::{Ipv4Addr, SocketAddr};

    #[test]
    fn only_the_version_with_the_defect_is_woken() {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        record_server_start(address, &ServerKind::Reference38);
        assert!(may_miss_commit(address));
        record_server_start(address, &ServerKind::Reference39);
        assert!(!may_miss_commit(address));
        record_server_start(address, &ServerKind::QUORATE);
        assert!(!may_miss_commit(address));
    }
}
