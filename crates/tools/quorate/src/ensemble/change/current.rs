//! Derives the state of the ensemble from a poll, or the reason why it allows no step.

use super::{ChangeError, GROUPS};
use ensemble_status::EnsembleStatus;
use member_status::{MemberStatus, ServerMode};
use server::EngineKind;
use server::member_change::{EnsembleState, RunningMember};
use wire::quorum::{Membership, ServerSpec};

/// The servers that the members list. A server appears once for each list that has it.
pub(super) fn reported_servers(status: &EnsembleStatus) -> Vec<ServerSpec> {
    let has_leader = status.reports.iter().any(is_leader);
    let mut lists = Vec::new();
    for report in &status.reports {
        lists.extend(parse(report.membership.as_deref()));
        if !has_leader {
            // The leader may be a server that only the lines before a reload have.
            lists.extend(parse(report.former_server_lines.as_deref()));
        }
    }
    lists.iter().flat_map(Membership::servers).cloned().collect()
}

pub(super) fn ensemble_state(status: &EnsembleStatus) -> Result<EnsembleState, ChangeError> {
    let reports = &status.reports;
    if reports.iter().any(|report| report.mode() == Some(ServerMode::Standalone)) {
        return Err(ChangeError::Permanent(STANDALONE.to_owned()));
    }
    let mut running = Vec::new();
    for report in reports {
        let Some(member) = running_member(report, &status.voters) else {
            return Err(ChangeError::Permanent(UNSUPPORTED.to_owned()));
        };
        running.push(member);
    }

    let leaders: Vec<&MemberStatus> = reports.iter().filter(|report| is_leader(report)).collect();
    let [leader] = leaders[..] else { return Err(no_leader(status)) };
    let Some(leader_id) = leader.id else { return Err(no_leader(status)) };
    let Some(members) = parse(leader.membership.as_deref()) else { return Err(no_leader(status)) };
    if members.has_groups() {
        return Err(ChangeError::Permanent(GROUPS.to_owned()));
    }
    if let Some(id) = unseen_follower(leader, &members, &running) {
        let text = format!(
            "Member {id} follows the leader, but does not respond: add it to --server or --admin."
        );
        return Err(ChangeError::Temporary(text));
    }
    let foreign = reports.iter().find(|report| is_foreign(report, leader));
    if let Some(id) = foreign.and_then(|report| report.id) {
        return Err(ChangeError::Permanent(format!("Server {id} {FOREIGN}")));
    }

    // Under ZAB a new server catches up before it becomes a member. But with Kerberos, the leader
    // accepts only the hosts that it lists. The server must then become a member first, as with the
    // other engines.
    let runs_zab = leader.engine_kind() == Some(EngineKind::Zab);
    let is_zab = runs_zab && !leader_rejects_new_server(reports, leader_id, &members);
    let is_dynamic = leader.is_reconfig_enabled;
    Ok(EnsembleState { members, leader: leader_id, running, is_dynamic, is_zab })
}

/// `None` if the server does not report its id and the lines of its file.
fn running_member(report: &MemberStatus, voters: &[i64]) -> Option<RunningMember> {
    let id = report.id?;
    let lines = parse(report.server_lines.as_deref())?;
    let serves = matches!(
        report.mode(),
        Some(ServerMode::Leader | ServerMode::Follower | ServerMode::Observer)
    );
    let lacks_its_vote = report.is_vote_suspended && voters.contains(&id);
    Some(RunningMember { id, lines, is_ready: serves && !lacks_its_vote })
}

fn is_leader(report: &MemberStatus) -> bool {
    report.mode() == Some(ServerMode::Leader)
}

fn no_leader(status: &EnsembleStatus) -> ChangeError {
    let mut lines = vec![status.summary.clone()];
    lines.extend(status.problems.clone());
    lines.extend(status.next_step.clone());
    ChangeError::Temporary(lines.join("\n"))
}

/// A member that is in sync with the leader, but has not responded. The steps would treat it as
/// stopped.
fn unseen_follower(
    leader: &MemberStatus,
    members: &Membership,
    running: &[RunningMember],
) -> Option<i64> {
    for &id in leader.synced.as_ref()? {
        let has_responded = running.iter().any(|member| member.id == id);
        if members.server(id).is_some() && !has_responded {
            return Some(id);
        }
    }
    None
}

/// Whether a server's settings or data keep it from ever joining this leader.
fn is_foreign(server: &MemberStatus, leader: &MemberStatus) -> bool {
    if server.engine != leader.engine || server.is_reconfig_enabled != leader.is_reconfig_enabled {
        return true;
    }
    match (&server.identity, &leader.identity) {
        (Some(own), Some(leaders)) => own != leaders,
        // A server without data has no identity yet.
        (None, _) | (_, None) => false,
    }
}

/// Whether the leader has refused the credentials of a server that is not a member yet.
fn leader_rejects_new_server(
    reports: &[MemberStatus],
    leader_id: i64,
    members: &Membership,
) -> bool {
    for report in reports {
        let is_new = report.id.is_some_and(|id| members.server(id).is_none());
        let mut links = report.links.iter().flatten();
        if is_new && links.any(|link| link.to == leader_id && link.is_login_rejected()) {
            return true;
        }
    }
    false
}

fn parse(lines: Option<&str>) -> Option<Membership> {
    Membership::of_text(lines?.as_bytes(), true)
}

const STANDALONE: &str = "A server is standalone. To grow it, first restart it with a myid file, its \
                          own server line and standaloneEnabled=false.";
const UNSUPPORTED: &str = "A server lacks qsts in 4lw.commands.whitelist, or runs ZooKeeper. \
    `quorate ensemble status` shows which.\n\
    Add qsts to the whitelist in each member's zoo.cfg, and run `quorate ensemble reload ZOO_CFG` \
    there. That needs no restart.\n\
    Or pass --admin, or see \"By hand\" in docs/operating/hosts.md.";
const FOREIGN: &str = "differs from the leader in engine or reconfigEnabled, or has data of another \
                       ensemble. Correct its zoo.cfg, or move its data directories aside.";
