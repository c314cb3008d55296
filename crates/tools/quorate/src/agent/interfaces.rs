//! Lists this host's network interfaces, for the address templates in Consul's configuration.

use agent::config::{Interface, IpNetwork};
use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use nix::sys::socket::SockaddrStorage;
use std::net::IpAddr;

/// All interfaces that have an IP address. Empty if the system does not reveal them.
pub(super) fn list_interfaces() -> Vec<Interface> {
    let mut all: Vec<Interface> = Vec::new();
    for entry in getifaddrs().into_iter().flatten() {
        let Some((address, mask)) = to_ip_address(entry.address).zip(to_ip_address(entry.netmask))
        else {
            continue;
        };
        let ones = match mask {
            IpAddr::V4(mask) => mask.to_bits().count_ones(),
            IpAddr::V6(mask) => mask.to_bits().count_ones(),
        };
        let (name, network) =
            (entry.interface_name, IpNetwork { address, prefix_length: ones as u8 });
        let has_default_route = platform::has_default_route(&name, address);
        if let Some(known) = all.iter_mut().find(|known| known.name == name) {
            known.addresses.push(network);
            known.has_default_route |= has_default_route;
            continue;
        }
        let flags = FLAG_NAMES.iter().filter(|(flag, _)| entry.flags.contains(*flag));
        all.push(Interface {
            addresses: vec![network],
            flags: flags.map(|(_, name)| (*name).to_owned()).collect(),
            has_default_route,
            name,
        });
    }
    all
}

fn to_ip_address(address: Option<SockaddrStorage>) -> Option<IpAddr> {
    let address = address?;
    let v4 = address.as_sockaddr_in().map(|address| address.ip().into());
    v4.or(address.as_sockaddr_in6().map(|address| address.ip().into()))
}

const FLAG_NAMES: [(InterfaceFlags, &str); 5] = [
    (InterfaceFlags::IFF_UP, "up"),
    (InterfaceFlags::IFF_BROADCAST, "broadcast"),
    (InterfaceFlags::IFF_LOOPBACK, "loopback"),
    (InterfaceFlags::IFF_POINTOPOINT, "point-to-point"),
    (InterfaceFlags::IFF_MULTICAST, "multicast"),
];
