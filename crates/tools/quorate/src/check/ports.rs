//! Finds ports that a server could not open: two that collide, or one on an address that this
//! machine does not have. Ports that other processes use are not examined, because the server
//! itself may be running.

use super::findings::{Findings, Unknown};
use config::{ClientListener, Config, EnsembleConfig};
use server::EngineKind;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use wire::quorum::{Address, PeerType};

/// A TCP port of the server.
struct ConfiguredPort {
    /// The setting that defines the port.
    key: &'static str,
    address: Address,
    /// Whether the server exits if it cannot open the port. It retries the ports for members, whose
    /// address may appear later, and runs without the admin server.
    is_required: bool,
}

/// Returns a message for every error. A port that the server can start without is a finding.
pub(super) fn find_port_problems(config: &Config, findings: &mut Findings) -> Vec<String> {
    let mut errors = Vec::new();
    let mut earlier: Vec<(ConfiguredPort, Vec<SocketAddr>)> = Vec::new();
    for port in configured_ports(config) {
        let ConfiguredPort { key, address, is_required } = &port;
        let resolved = bindable_addresses(address).unwrap_or_else(|error| {
            let text = format!("{key}: cannot listen on {address}: {error}");
            if *is_required {
                errors.push(text);
            } else {
                findings.unknown(Unknown::Ports, text);
            }
            Vec::new()
        });
        let collision = earlier.iter().find(|(other, addresses)| {
            are_open_together(key, other.key) && addresses_overlap(&resolved, addresses)
        });
        if let Some((other, _)) = collision {
            errors.push(format!("{} and {key} both use port {}", other.key, address.port));
        }
        earlier.push((port, resolved));
    }
    errors
}

fn configured_ports(config: &Config) -> Vec<ConfiguredPort> {
    let port = |key, host: &str, port, is_required| ConfiguredPort {
        key,
        address: Address::new(host, port),
        is_required,
    };
    let for_clients = |listen: &ClientListener| {
        let is_secure = listen.tls_mode == config::TlsMode::Tls;
        let key = if is_secure { "secureClientPort" } else { "clientPort" };
        port(key, listen.address.as_deref().unwrap_or(Address::ANY_HOST), listen.port, true)
    };
    let mut all = vec![for_clients(&config.listen)];
    all.extend(config.tls.listen.as_ref().map(for_clients));
    if let Some(admin) = &config.web.admin {
        all.push(port("admin.serverPort", &admin.address, admin.port, false));
    }
    if let Some(metrics) = &config.web.metrics {
        // If both numbers are equal, one port accepts plaintext and TLS.
        let https = metrics.https.filter(|https| Some(*https) != metrics.http);
        let numbers =
            [("metricsProvider.httpPort", metrics.http), ("metricsProvider.httpsPort", https)];
        for (key, number) in numbers {
            all.extend(number.map(|number| port(key, &metrics.address, number, true)));
        }
    }
    all.extend(config.ensemble.iter().flat_map(member_ports));
    all
}

/// The ports that the engine opens. An unused port in the server line cannot collide.
fn member_ports(ensemble: &EnsembleConfig) -> Vec<ConfiguredPort> {
    let is_zab = ensemble.engine.kind == EngineKind::Zab;
    let is_voter = ensemble.role() == PeerType::Participant;
    let mut all = Vec::new();
    for own in ensemble.own_server().addresses() {
        let host = if ensemble.listen_on_all_addresses { Address::ANY_HOST } else { &own.host };
        let numbers = [
            (QUORUM_PORT, (is_voter || !is_zab).then_some(own.quorum_port)),
            ("the election port", is_zab.then_some(own.election_port)),
            (OBSERVER_PORT, ensemble.observer_port.filter(|_| is_zab && is_voter)),
        ];
        all.extend(numbers.into_iter().filter_map(|(key, number)| {
            Some(ConfiguredPort { key, address: Address::new(host, number?), is_required: false })
        }));
    }
    all
}

/// A port is opened once even if several addresses name it. With ZAB, only a leader opens the
/// quorum port, and only a follower opens the port for observers.
fn are_open_together(key: &str, other: &str) -> bool {
    key != other && ![key, other].iter().all(|key| [QUORUM_PORT, OBSERVER_PORT].contains(key))
}

fn addresses_overlap(some: &[SocketAddr], others: &[SocketAddr]) -> bool {
    let collide = |one: &SocketAddr, other: &SocketAddr| {
        let has_wildcard = one.ip().is_unspecified() || other.ip().is_unspecified();
        one.port() != 0 && one.port() == other.port() && (has_wildcard || one.ip() == other.ip())
    };
    some.iter().any(|one| others.iter().any(|other| collide(one, other)))
}

/// The addresses of a host that this process may bind. The test binds UDP sockets, because a TCP
/// socket could get in the way of a server that is starting.
fn bindable_addresses(address: &Address) -> io::Result<Vec<SocketAddr>> {
    let mut found = sockets::resolve_host((base::resolvable_host(&address.host), address.port))?;
    let port = if address.port < UNPRIVILEGED_PORT_MIN { address.port } else { 0 };
    let mut last = io::Error::other("the host has no address");
    found.retain(|found| {
        let mut probe = *found;
        probe.set_port(port);
        match sockets::bind_udp(probe) {
            Err(error) if error.kind() != ErrorKind::AddrInUse => {
                last = error;
                false
            }
            Ok(_) | Err(_) => true,
        }
    });
    if found.is_empty() { Err(last) } else { Ok(found) }
}

const QUORUM_PORT: &str = "the quorum port";
const OBSERVER_PORT: &str = "observerMasterPort";
/// Binding a lower port may need a privilege.
const UNPRIVILEGED_PORT_MIN: u16 = 1024;
