//! The third part of a server line, `server.N=host:2888:3888;2181;2281`: the port for TLS clients.

use super::{ClientAddress, agrees_with_port};
use crate::settings::{RawSetting, ResolvedSettings};
use wire::quorum::{Address, ServerSpec};

/// Sets `secureClientPort` and `secureClientPortAddress` from this server's line. If these keys are
/// also set explicitly, they must agree with the line.
pub(super) fn apply_secure_port(
    settings: &mut ResolvedSettings,
    line: &RawSetting,
    server: &ServerSpec,
) {
    let Some(secure) = server.secure_client() else { return };
    let client = ClientAddress { address: secure.listen_host(), port: secure.port };
    if !agrees_with_port(settings, PORT_KEY, line, &client) {
        return;
    }
    if settings.int_if_set(PORT_KEY).is_none() && !settings.is_mentioned("ssl.keyStore.location") {
        let text = "its TLS client port stays closed: ssl.keyStore.location is not set";
        return settings.warn(&line.at, format!("{}: {text}", line.key));
    }
    settings.set_implied(PORT_KEY, &secure.port.to_string(), &line.at);
    if let Some(address) = client.address {
        settings.set_implied(ADDRESS_KEY, &address, &line.at);
    } else if settings.defaults_to_loopback && settings.setting(ADDRESS_KEY).is_none() {
        // In a server line, a port without a host means all addresses.
        settings.set_implied(ADDRESS_KEY, Address::ANY_HOST, &line.at);
    }
}

const PORT_KEY: &str = "secureClientPort";
const ADDRESS_KEY: &str = "secureClientPortAddress";
