//! Host names as operators write them.

use std::net::Ipv6Addr;

/// Converts a host to the form that the system resolver accepts. Removes brackets, and removes the
/// zone from an IPv6 address unless the address is link-local. For example, Java accepts `::1%lo`,
/// but `getaddrinfo` does not.
#[must_use]
pub fn resolvable_host(host: &str) -> &str {
    let host = host.trim_matches(['[', ']']);
    let needs_no_zone =
        |address: &&str| address.parse().is_ok_and(|ip: Ipv6Addr| !ip.is_unicast_link_local());
    host.split_once('%').map(|(address, _)| address).filter(needs_no_zone).unwrap_or(host)
}

#[cfg(test)]
mod tests {
    use super::resolvable_host;

    #[test]
    fn only_link_local_addresses_keep_their_zone() {
        let hosts = ["::1%lo", "[fd00::1%eth0]", "[fe80::1%eth0]", "[::1]", "a%b"];
        assert_eq!(hosts.map(resolvable_host), ["::1", "fd00::1", "fe80::1%eth0", "::1", "a%b"]);
    }
}
