//! Finds ids that several running servers have, as when a replaced host starts again.
//!
//! The other members keep one connection for each id, so such servers displace each other. Neither
//! can be relied on for a quorum, whatever it reports at the moment.

use super::roster::parse_membership;
use crate::Role;
use crate::monitor::{MonitorState, PolledMember};
use member_status::MemberStatus;
use std::collections::BTreeMap;

/// One address of each server that shares its id with another server, by id.
pub(super) fn shared_ids(state: &MonitorState) -> BTreeMap<i64, Vec<&PolledMember>> {
    let mut by_id: BTreeMap<i64, Vec<&PolledMember>> = BTreeMap::new();
    for member in &state.members {
        let Some(report) = member.current_report() else { continue };
        let Some(id) = report.status.id else { continue };
        let servers = by_id.entry(id).or_default();
        let mut known = servers.iter().filter_map(|server| server.current_report());
        if !known.any(|other| other.status.is_same_server(&report.status)) {
            servers.push(member);
        }
    }
    by_id.retain(|_, servers| servers.len() > 1);
    by_id
}

/// One problem for each shared id.
pub(super) fn shared_id_messages(state: &MonitorState) -> Vec<String> {
    let leader = state.current_reports().find(|report| report.role() == Role::Leader);
    let mut messages = Vec::new();
    for (id, servers) in shared_ids(state) {
        let places = Vec::from_iter(servers.iter().map(|server| describe_server(server, id)));
        let listed = leader.and_then(|leader| listed_address(&leader.status, id));
        let listed = listed.map_or_default(|it| format!(" The leader lists it at {it}."));
        messages.push(format!(
            "Several servers run as member {id}, and disturb each other: {}.{listed} Stop the host \
             that was replaced and disable its service, or correct the myid that is wrong.",
            places.join(" and ")
        ));
    }
    if let Some(leader) = leader {
        messages.extend(displaced_messages(state, &leader.status));
    }
    messages
}

/// The operator rarely asks a replaced host, but the leader shows that it has taken the place of a
/// server that was asked.
fn displaced_messages(state: &MonitorState, leader: &MemberStatus) -> Vec<String> {
    let shared = shared_ids(state);
    let mut messages = Vec::new();
    for id in leader.synced.iter().flatten().filter(|id| !shared.contains_key(id)) {
        let is_outside = |status: &MemberStatus| status.id == Some(*id) && status.mode().is_none();
        if state.current_reports().any(|report| is_outside(&report.status)) {
            messages.push(format!(
                "Member {id} does not serve, but the leader has a member {id} in sync. If that \
                 lasts, another server has this id: stop the host that was replaced."
            ));
        }
    }
    messages
}

fn describe_server(server: &PolledMember, id: i64) -> String {
    match server.current_report().and_then(|report| listed_address(&report.status, id)) {
        Some(address) => format!("{} (its own line has {address})", server.host),
        None => server.host.to_string(),
    }
}

/// The first quorum address that this server's file gives the member `id`.
fn listed_address(status: &MemberStatus, id: i64) -> Option<String> {
    let lines = parse_membership(status.server_lines.as_deref()?)?;
    Some(lines.server(id)?.addresses()[0].quorum().to_string())
}
