//! Compares hosts by their addresses. The system resolver blocks the calling thread.

use crate::{bind_udp, resolve_host};
use std::net::SocketAddr;

/// Whether two names or IP addresses are equal, or resolve to a common address. A wildcard is the
/// same only as itself.
#[must_use]
pub fn is_same_host(one: &str, other: &str) -> bool {
    if one.eq_ignore_ascii_case(other) {
        return true;
    }
    let others = addresses_of(other);
    addresses_of(one).iter().any(|address| others.contains(address))
}

/// Whether a server on this machine could listen on this host.
#[must_use]
pub fn is_local_host(host: &str) -> bool {
    addresses_of(host).into_iter().any(|address| bind_udp(address).is_ok())
}

/// Empty if the host does not resolve.
fn addresses_of(host: &str) -> Vec<SocketAddr> {
    resolve_host((host, 0)).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::{is_local_host, is_same_host};

    /// The resolver refuses an empty label without asking a name server.
    const UNKNOWN: &str = "a..b";

    #[test]
    fn a_name_is_the_same_host_as_its_address() {
        assert!(is_same_host("localhost", "127.0.0.1") && is_same_host(UNKNOWN, "A..B"));
        for other in ["127.0.0.2", "0.0.0.0", UNKNOWN] {
            assert!(!is_same_host("localhost", other), "{other}");
        }
        assert!(!is_same_host(UNKNOWN, "c..d"));
    }

    #[test]
    fn a_local_host_can_be_bound() {
        assert!(is_local_host("localhost"));
        assert!(!is_local_host("203.0.113.1") && !is_local_host(UNKNOWN));
    }
}
