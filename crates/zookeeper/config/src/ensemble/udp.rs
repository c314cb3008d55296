//! Reads the UDP transport settings of a Totem ring.

use crate::model::TotemUdpConfig;
use crate::settings::ResolvedSettings;
use std::net::SocketAddr;
use std::path::PathBuf;
use wire::quorum::Membership;

/// The keys that apply only to an engine that uses datagrams.
pub(super) const KEYS: &[&str] = &[TRANSPORT_KEY, GROUP_KEY, INTERFACE_KEY, KEY_FILE];

/// Returns `None` if datagrams are sent over the members' TCP connections.
pub(super) fn read_udp_transport(
    settings: &mut ResolvedSettings,
    committed: &Membership,
) -> Option<TotemUdpConfig> {
    if !settings.text(TRANSPORT_KEY).is_some_and(|name| name.eq_ignore_ascii_case("udp")) {
        for key in [GROUP_KEY, INTERFACE_KEY, KEY_FILE] {
            settings.warn_of_no_effect(key, &format!("{TRANSPORT_KEY} is tcp"));
        }
        return None;
    }
    let key_file = settings.text(KEY_FILE).map(PathBuf::from);
    let guard = ["sslQuorum", "quorum.auth.enableSasl"].into_iter().find(|key| settings.bool(key));
    if let (Some(guard), None) = (guard, &key_file) {
        let wrong = format!("{guard} does not protect datagrams");
        settings.reject_key(TRANSPORT_KEY, &wrong, &format!("tcp, or udp with {KEY_FILE}"));
    }
    let group = multicast_group_address(settings, committed);
    if !group.is_some_and(|group| group.ip().is_multicast()) {
        settings
            .warn_of_no_effect(INTERFACE_KEY, &format!("{GROUP_KEY} is not a multicast address"));
    }
    Some(TotemUdpConfig { group, interface: settings.text(INTERFACE_KEY), key_file })
}

fn multicast_group_address(
    settings: &mut ResolvedSettings,
    committed: &Membership,
) -> Option<SocketAddr> {
    let mut addresses = committed.servers().flat_map(|server| server.addresses());
    let wrong = match settings.text(GROUP_KEY)?.parse::<SocketAddr>() {
        Err(_) => "not an address with a port",
        Ok(group) if group.port() == 0 || group.ip().is_unspecified() => {
            "not an address with a port"
        }
        Ok(group) if group.is_ipv6() && !group.ip().is_multicast() => "IPv6 has no broadcast",
        Ok(group) if addresses.any(|address| address.quorum_port == group.port()) => {
            "a server already uses this port"
        }
        Ok(group) => return Some(group),
    };
    let allowed = "a multicast or broadcast address with its own port, such as 239.192.0.1:2889";
    settings.reject_key(GROUP_KEY, wrong, allowed);
    None
}

const TRANSPORT_KEY: &str = "quorate.totem.transport";
const GROUP_KEY: &str = "quorate.totem.group";
const INTERFACE_KEY: &str = "quorate.totem.interface";
const KEY_FILE: &str = "quorate.totem.keyFile";
