//! Compares and edits server lines. Two lines can describe the same server and still differ, because
//! a line may omit parts of an address.

use std::collections::BTreeSet;
use wire::quorum::{Membership, ServerSpec};

/// Whether `lines` give this server another address. A member may list itself with a wildcard, and
/// the client port may be a separate setting. A client port without a host says nothing about the host.
#[must_use]
pub fn is_elsewhere(lines: &Membership, server: &ServerSpec) -> bool {
    let Some(listed) = lines.server(server.id()) else { return false };
    if comparable_addresses(listed, listed) != comparable_addresses(server, listed) {
        return true;
    }
    match (listed.client(), server.client()) {
        (Some(one), Some(other)) if one.is_wildcard() || other.is_wildcard() => {
            one.port != other.port
        }
        (Some(one), Some(other)) => !one.is_same(other),
        (None, _) | (_, None) => false,
    }
}

/// Whether a server's line has a wildcard in place of its host.
#[must_use]
pub fn has_wildcard(server: &ServerSpec) -> bool {
    server.addresses().iter().any(|address| address.quorum().is_wildcard())
}

/// Whether a file has the wanted servers, with their roles and addresses.
pub(super) fn has_same_lines(file: &Membership, wanted: &Membership) -> bool {
    has_same_roles(file, wanted) && !wanted.servers().any(|server| is_elsewhere(file, server))
}

pub(super) fn has_same_roles(one: &Membership, other: &Membership) -> bool {
    one.voters().eq(other.voters()) && one.observers().eq(other.observers())
}

/// Adds a server's line, or replaces the line with its id. The result has no version.
pub(super) fn with_server(lines: &Membership, server: ServerSpec) -> Membership {
    membership_of(lines.servers().cloned().chain([server]))
}

pub(super) fn membership_of(servers: impl IntoIterator<Item = ServerSpec>) -> Membership {
    Membership::from_servers(servers).expect("the lines include a voter")
}

/// A peer address without the parts that cannot be compared.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ComparableAddress {
    host: Option<String>,
    quorum_port: u16,
    election_port: Option<u16>,
}

/// The peer addresses of `server`, reduced to the parts that the line `listed` states.
fn comparable_addresses(server: &ServerSpec, listed: &ServerSpec) -> BTreeSet<ComparableAddress> {
    let has_hosts = !has_wildcard(listed);
    // The log of Raft, Paxos and Totem has no election ports.
    let has_election_ports = listed.addresses().iter().all(|address| address.election_port != 0);
    let mut addresses = BTreeSet::new();
    for address in server.addresses() {
        addresses.insert(ComparableAddress {
            host: if has_hosts { Some(address.host.to_ascii_lowercase()) } else { None },
            quorum_port: address.quorum_port,
            election_port: if has_election_ports { Some(address.election_port) } else { None },
        });
    }
    addresses
}
