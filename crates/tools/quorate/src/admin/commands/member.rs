//! Commands about the server's role in its ensemble.

use super::CommandInput;
use crate::admin::json::JsonObject;
use member_status::{ServerDataSource, ServerMode};
use server::ServerView;
use wire::quorum::{PeerState, PeerStatus, PeerType, ServerSpec};

pub(super) fn leader(view: &mut ServerView) -> JsonObject {
    let Some(status) = ensemble_status(view) else {
        return JsonObject::default().with("error", "server is not initialized");
    };
    let leader = status.leader.map(|leader| leader.0.cast_signed());
    let line = leader.and_then(|leader| status.configuration.server(leader));
    let hosts = |line: &ServerSpec| -> Vec<String> {
        line.addresses().iter().map(|address| address.host.clone()).collect()
    };
    JsonObject::default()
        .with("is_leader", status.role == PeerState::Leading)
        .with("leader_id", leader.unwrap_or(-1))
        .with("leader_ip", line.map_or_default(hosts).join("|"))
}

pub(super) fn voting_view(server_view: &mut ServerView) -> JsonObject {
    let mut view = JsonObject::default();
    if let (Some(status), Some(ensemble)) =
        (ensemble_status(server_view), &server_view.config().ensemble)
    {
        let me = ensemble.me.0.cast_signed();
        let voters = status.configuration.servers().filter(|s| s.role() == PeerType::Participant);
        for server in voters {
            let own = (server.id() == me).then(|| own_client_address(server_view));
            view.set(server.id().to_string(), server_json(server, own));
        }
    }
    JsonObject::default().with("current_config", view)
}

fn server_json(server: &ServerSpec, own: Option<String>) -> JsonObject {
    let all = |port: fn(&wire::quorum::PeerAddress) -> u16| -> Vec<String> {
        server.addresses().iter().map(|address| host_port(&address.host, port(address))).collect()
    };
    let client = server.client().map(|address| host_port(&address.host, address.port));
    JsonObject::default()
        .with("server_addresses", all(|address| address.quorum_port))
        .with("election_addresses", all(|address| address.election_port))
        .with("client_address", client.or(own).unwrap_or_default())
        .with("learner_type", "participant")
}

/// The observers that are synchronized with this server. ZooKeeper also reports packet counts for
/// each observer; Quorate reports only their ids.
pub(super) fn observers(view: &mut ServerView) -> JsonObject {
    let observers = ensemble_status(view).map_or_default(|status| status.observers.clone());
    let one = |id: &base::NodeId| JsonObject::default().with("sid", id.0);
    JsonObject::default()
        .with("synced_observers", observers.len())
        .with("observers", observers.iter().map(one).collect::<Vec<_>>())
}

/// There are no per-observer counters, so there is nothing to reset.
pub(super) fn reset_observer_stats(_: &mut ServerView) -> JsonObject {
    JsonObject::default()
}

pub(super) fn zab_state(asked: &mut CommandInput<'_>) -> JsonObject {
    let nothing = || JsonObject::default().with("voting", false).with("zabstate", "");
    let Some(view) = asked.view.as_ref().filter(|view| view.mode().is_some()) else {
        return nothing();
    };
    let (Some(status), Some(ensemble)) = (ensemble_status(view), &view.config().ensemble) else {
        return nothing();
    };
    let me = ensemble.me.0.cast_signed();
    let own = status.configuration.server(me).unwrap_or(ensemble.own_server());
    let zxid = view.last_zxid();
    JsonObject::default()
        .with("myid", me)
        .with("is_leader", status.role == PeerState::Leading)
        .with("quorum_address", format_server_addresses(own, |address| address.quorum_port))
        .with("election_address", format_server_addresses(own, |address| address.election_port))
        .with("client_address", own_client_address(view))
        .with("voting", status.configuration.is_voter(me))
        .with("last_zxid", zxid.to_string())
        .with("zab_epoch", zxid.epoch())
        .with("zab_counter", zxid.counter())
        .with("zabstate", zab_phase_name(status))
}

/// The addresses in a server's configuration line. Reachability is not tested: the first address is
/// reported as the reachable one.
fn format_server_addresses(
    server: &ServerSpec,
    port: fn(&wire::quorum::PeerAddress) -> u16,
) -> JsonObject {
    let all = server.addresses();
    let shown: Vec<String> =
        all.iter().map(|address| host_port(&address.host, port(address))).collect();
    let ports: Vec<u16> = all.iter().map(port).collect();
    let wildcards: Vec<String> = ports.iter().map(|port| host_port("0.0.0.0", *port)).collect();
    let hosts: Vec<&str> = all.iter().map(|address| address.host.as_str()).collect();
    let first = shown.first().cloned().unwrap_or_default();
    JsonObject::default()
        .with("empty", all.is_empty())
        .with("all_addresses", shown.clone())
        .with("wildcard_addresses", wildcards)
        .with("all_ports", ports)
        .with("all_host_strings", hosts)
        .with("reachable_address", first.as_str())
        .with("all_reachable_addresses", shown.clone())
        .with("all_reachable_addresses_or_all", shown)
        .with("reachable_or_one", first.as_str())
        .with("one", first.as_str())
}

fn zab_phase_name(status: &PeerStatus) -> &'static str {
    match (status.serving, status.synchronizing, status.role) {
        (true, _, _) => "broadcast",
        (false, true, _) => "synchronization",
        (false, false, PeerState::Looking | PeerState::Silent) => "election",
        (false, false, PeerState::Leading | PeerState::Following | PeerState::Observing) => {
            "discovery"
        }
    }
}

/// The member's ensemble status; `None` unless the member is part of a quorum. As in ZooKeeper, a
/// read-only server does not show its ensemble.
fn ensemble_status(view: &ServerView) -> Option<&PeerStatus> {
    view.ensemble_status().filter(|_| view.mode() != Some(ServerMode::ReadOnly))
}

fn own_client_address(view: &ServerView) -> String {
    let listen = &view.config().listen;
    host_port(listen.address.as_deref().unwrap_or("0.0.0.0"), listen.port)
}

/// Formats `host:port`, with brackets around an IPv6 address.
fn host_port(host: &str, port: u16) -> String {
    let is_bare_v6 = host.contains(':') && !host.starts_with('[');
    if is_bare_v6 { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
