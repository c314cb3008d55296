//! Decides whether a server may run the member in its files, and whether it has lost that member.
//!
//! Invariant: a renamed server does not start its member while it knows another live server with
//! that id, because one of them has a copy of the other's directory. An empty member does not
//! count.

use super::facts::{MemberFacts, Observation, ServerFacts};
use super::lines::{ServerLine, ServerLines};

/// Why a server whose line has another name must not start its member yet.
pub(super) fn reason_to_wait(
    line: &ServerLine,
    seen: &Observation,
    others: &[ServerFacts],
) -> Option<String> {
    if !seen.has_met_cluster {
        return Some(format!(
            "it has the data of the server {}, and has reached none of its join addresses to find \
             out whether that server still runs",
            line.name
        ));
    }
    let mut servers = seen.servers.clone();
    for other in others.iter().filter(|it| it.member.as_ref().is_some_and(|it| it.is_empty)) {
        servers.retain(|server| server.name != other.name);
    }
    let other = line.other_holder(&seen.own.name, &servers)?;
    Some(format!("gossip lists the server {} as running the member with this data", other.name))
}

/// Why a renamed server must never start the member `id`: another server has shown that it runs
/// it, with a vote. If that server fails later, this one's data is outdated.
pub(super) fn reason_to_stay_out(id: i64, others: &[ServerFacts]) -> Option<String> {
    let votes =
        |member: &MemberFacts| member.id == id && !member.is_empty && !member.is_vote_suspended;
    let runs_member = |server: &&ServerFacts| server.member.as_ref().is_some_and(votes);
    Some(format!(
        "the server {} runs the member whose data this one has. To add this server, restart it with \
         another, empty data directory",
        others.iter().find(runs_member)?.name
    ))
}

/// Whether the leader's lines lack the member `id`, or give it to another server that votes.
pub(super) fn has_lost_member(
    id: i64,
    leaders_lines: &ServerLines,
    others: &[ServerFacts],
) -> bool {
    let Some(line) = leaders_lines.with_id(id) else { return true };
    others.iter().any(|server| server.name == line.name && server.id_in_sync() == Some(id))
}
