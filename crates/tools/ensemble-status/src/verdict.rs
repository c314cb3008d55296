//! Answers "is the ensemble healthy, and may I restart this member now?" from the last poll, for
//! the console and for `quorate ensemble`.
//!
//! The advice errs on the safe side. A voter counts as in sync only if no evidence says otherwise.
//! A member that the console cannot reach never counts as in sync, and a link counts only if there
//! is evidence that it works.

mod addresses;
mod advice;
mod election;
mod links;
mod next_step;
mod refusals;
mod releases;
mod roster;
mod shared_ids;
mod status;
#[cfg(test)]
mod tests;

pub use links::{LinkState, MemberLink};
pub use status::{EnsembleStatus, MemberState};

use crate::monitor::{MonitorState, PolledMember};
use crate::{Health, Member, MemberPollReport, Overview, Role};
use broadcast::EngineKind;
use links::MemberLinks;
use member_status::{Alarm, Word};
use releases::short_version;
use roster::QuorumStatus;
use std::collections::{BTreeMap, BTreeSet};
use trace::RefusalReason;

/// What the last poll shows about the ensemble as a whole.
struct HealthAssessment {
    roster: QuorumStatus,
    links: MemberLinks,
    conflicts: Vec<String>,
}

/// What keeps a member from serving, if it responds and does not serve.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OutageCause {
    SlowDisk,
    StateTransfer,
    NoQuorum,
}

pub(crate) fn overview(state: &MonitorState, now: u64) -> Overview {
    let mut overview = HealthAssessment::of(state).overview(state, now);
    for member in overview.members.iter_mut().filter(|it| it.role == Role::Unreachable) {
        member.may_restart = None;
        "It does not respond. If it is down, start it.".clone_into(&mut member.restart_advice);
    }
    overview
}

impl HealthAssessment {
    fn of(state: &MonitorState) -> HealthAssessment {
        let status = QuorumStatus::of(state);
        HealthAssessment {
            links: MemberLinks::of(state, &status),
            roster: status,
            conflicts: ensemble_mismatches(state),
        }
    }

    fn overview(&self, state: &MonitorState, now: u64) -> Overview {
        let mut members = self.member_rows(state);
        let mut problems = self.conflicts.clone();
        problems.extend(shared_ids::shared_id_messages(state));
        let transfers = transfer_messages(state);
        // The rows of members that are not polled come last, and have no problems.
        for (index, polled) in state.members.iter().enumerate() {
            let id = self.roster.addresses.certain_id(index);
            let outage = if waits_only_for_disk(polled) {
                OutageCause::SlowDisk
            } else if id.is_some_and(|id| transfers.contains_key(&id)) {
                OutageCause::StateTransfer
            } else {
                OutageCause::NoQuorum
            };
            problems.extend(member_problems(&members[index], outage, now));
        }
        for link in self.links.between(&self.roster.running, LinkState::Down) {
            problems.push(link.describe());
        }
        problems.extend(state.members.iter().filter_map(differing_settings_warning));
        problems.extend(state.members.iter().flat_map(alarm_messages));
        problems.extend(refusals::refusal_messages(state));
        problems.extend(releases::skipped_release_messages(state));
        problems.extend(state.members.iter().filter_map(multicast_warning));
        problems.extend(transfers.into_values());
        let (health, summary) = summarize_health(&members, &self.roster, &problems);
        if health == Health::Unknown {
            for member in members.iter_mut().filter(|it| it.may_restart.is_some()) {
                member.may_restart = None;
                member.restart_advice = format!("{summary}.");
            }
        }
        let elections = state.elections.values().rev().cloned().collect();
        let mut hints = operator_hints(state, &self.roster);
        hints.extend(releases::upgrade_hint(state));
        hints.extend(self.next_step(state, health));
        Overview { now, health, summary, problems, hints, members, elections }
    }

    /// A row for each polled address, and then one for each member that is missing from `--server`.
    fn member_rows(&self, state: &MonitorState) -> Vec<Member> {
        let addresses = &self.roster.addresses;
        let mut rows = Vec::new();
        for (index, polled) in state.members.iter().enumerate() {
            let mut row = member_row(polled);
            row.id = addresses.certain_id(index).map(|id| id.to_string());
            let mut row = self.with_stop_advice(row, addresses.ids[index]);
            // A guessed id is good enough for a no. A yes could count one server twice.
            if row.id.is_none() && row.may_restart == Some(true) {
                row.may_restart = None;
                "Several addresses have not reported their ids."
                    .clone_into(&mut row.restart_advice);
            }
            rows.push(row);
        }
        for &id in &addresses.unlisted {
            let detail = match self.roster.is_in_sync(Role::NotPolled, Some(id)) {
                Some(true) => "The leader reports it as in sync",
                Some(false) if !self.roster.is_voter(id) => "It is an observer",
                Some(false) => "The leader does not report it as in sync",
                None => "It is unknown whether it is in sync",
            };
            let row = Member {
                id: Some(id.to_string()),
                detail: Some(detail.to_owned()),
                ..Member::default()
            };
            rows.push(self.with_stop_advice(row, Some(id)));
        }
        rows
    }

    fn with_stop_advice(&self, row: Member, id: Option<i64>) -> Member {
        let advice = self.stop_advice(row.role, id);
        Member { may_restart: advice.may_stop, restart_advice: advice.reason, ..row }
    }
}

fn member_row(polled: &PolledMember) -> Member {
    let base = Member {
        address: Some(polled.host.to_string()),
        role: polled.role(),
        detail: polled
            .failure
            .clone()
            .or_else(|| polled.current_report().and_then(not_serving_reason)),
        is_stale: polled.failure.is_some(),
        samples: polled.samples.iter().cloned().collect(),
        ..Member::default()
    };
    let Some((seen_at, report @ MemberPollReport { status, .. })) = &polled.last else {
        return base;
    };
    let sample = polled.samples.back().filter(|sample| sample.at == *seen_at);
    // A member without a quorum reports its counters only through `qsts`.
    let known = |number| (report.is_native || status.role.is_some()).then_some(number);
    Member {
        seen_at: Some(*seen_at),
        version: status.version.split(',').next().filter(|it| !it.is_empty()).map(short_version),
        engine: status.engine.clone(),
        zxid: Some(status.zxid.clone()).filter(|zxid| !zxid.is_empty()),
        lag: sample.and_then(|sample| sample.lag),
        latency_ms: sample.and_then(|sample| sample.latency_ms),
        connections: known(status.connections),
        outstanding: known(status.outstanding),
        znodes: known(status.znodes),
        disk_used_bytes: status.disk_used_bytes,
        disk_free_bytes: status.disk_free_bytes,
        certificate_expires_at: status
            .certificate_expiry
            .map(|seconds| u64::try_from(seconds).unwrap_or(0).saturating_mul(1_000)),
        ..base
    }
}

/// The reason why a reachable member does not serve or vote.
fn not_serving_reason(report: &MemberPollReport) -> Option<String> {
    let (status, mut parts) = (&report.status, Vec::new());
    if waits_for_disk(report) {
        parts.push("it is waiting for its disk".to_owned());
    } else if status.has_refusal(RefusalReason::TwoHistories) {
        // Neither an election nor catching up would help.
        return Some("the members have two histories, and an operator must choose".to_owned());
    } else if status.is_empty && report.role() == Role::NotServing {
        return Some("it has no data".to_owned());
    } else if matches!(report.role(), Role::NotServing | Role::ReadOnly) {
        let is_ring = status.engine_kind() == Some(EngineKind::Totem);
        parts.push(match status.phase.as_deref() {
            Some(_) if status.is_looking() && is_ring => "it is forming a ring".to_owned(),
            Some(_) if status.is_looking() => "it is looking for a leader".to_owned(),
            Some(phase) => format!("it is in the phase \"{phase}\""),
            None => "it has no leader, or is synchronizing".to_owned(),
        });
        parts.extend(status.cause.iter().map(|cause| format!("it {cause}")));
        if !status.missing_voters.is_empty() {
            parts.push(format!(
                "it is waiting for the voters {}",
                join_list(&status.missing_voters)
            ));
        }
    }
    if status.is_vote_suspended {
        parts.push("it does not vote until it has caught up".to_owned());
    }
    Some(parts.join("; ")).filter(|detail| !detail.is_empty())
}

fn waits_for_disk(report: &MemberPollReport) -> bool {
    report.role() == Role::NotServing && report.status.has_alarm(Alarm::DISK_SLOW)
}

fn waits_only_for_disk(polled: &PolledMember) -> bool {
    let Some(report) = polled.current_report() else { return false };
    waits_for_disk(report) && !report.status.is_vote_suspended
}

fn summarize_health(
    members: &[Member],
    status: &QuorumStatus,
    problems: &[String],
) -> (Health, String) {
    if status.is_split {
        return (Health::Unknown, "Unknown: several members claim to lead".to_owned());
    }
    let is_standalone = count_roles(members, &[Role::Standalone]) > 0;
    if !is_standalone && !status.has_leader {
        return summarize_without_leader(members, status);
    }
    // Only a leader knows whether the other members are in sync.
    let is_leader_unasked = count_roles(members, &[Role::Leader]) == 0
        && (count_roles(members, &[Role::NotPolled]) > 0 || status.is_zab());
    if !is_standalone && is_leader_unasked && problems.is_empty() {
        let text = "Serving: the ensemble has a quorum, but its leader was not asked";
        return (Health::Degraded, text.to_owned());
    }
    let unknown = status.unreported.len();
    if unknown > 0 && problems.is_empty() && status.in_sync.len() + unknown >= status.voter_count()
    {
        let text = "Serving: the ensemble has a quorum, but not all of its voters were asked";
        return (Health::Degraded, text.to_owned());
    }
    let state = if is_standalone {
        "a standalone server".to_owned()
    } else if status.voter_count() == 0 {
        let serving = count_roles(members, &[Role::Leader, Role::Follower, Role::Observer]);
        format!("{serving} members serve")
    } else {
        let (in_sync, all) = (status.in_sync.len(), status.voter_count());
        match unknown {
            0 => format!("{in_sync} of {all} voters are in sync"),
            _ => format!("{in_sync} of {all} voters are in sync, and {unknown} not asked"),
        }
    };
    if problems.is_empty() && status.in_sync.len() >= status.voter_count() {
        (Health::Healthy, format!("Healthy: {state}"))
    } else {
        (Health::Degraded, format!("Degraded: {state}"))
    }
}

fn summarize_without_leader(members: &[Member], status: &QuorumStatus) -> (Health, String) {
    let running = count_roles(members, &[Role::NotServing, Role::ReadOnly]);
    if running == 0 {
        return (Health::Unknown, "Unknown: no member responds".to_owned());
    }
    // The voters that were not polled could have a leader of their own.
    let unlisted = status.addresses.unlisted.iter().copied();
    let unlisted_voters = unlisted.filter(|id| status.is_voter(*id)).collect();
    if status.is_quorum(&unlisted_voters) == Some(true) {
        return (Health::Unknown, "Unknown: the polled members have no leader".to_owned());
    }
    let all = members.len();
    let lack =
        if status.is_totem() { "none is in a ring that commits" } else { "none has a leader" };
    (Health::Down, format!("No quorum: {running} of {all} members respond, and {lack}"))
}

fn count_roles(members: &[Member], roles: &[Role]) -> usize {
    members.iter().filter(|member| roles.contains(&member.role)).count()
}

/// Returns evidence that the polled addresses do not belong to a single ensemble.
fn ensemble_mismatches(state: &MonitorState) -> Vec<String> {
    let identities: BTreeSet<&str> =
        state.current_reports().filter_map(|report| report.status.identity.as_deref()).collect();
    let leaders = state.leader_names();
    let mut conflicts = Vec::new();
    if identities.len() > 1 {
        conflicts
            .push(format!("The members belong to different ensembles: {}", join_list(&identities)));
    }
    if leaders.len() > 1 {
        conflicts.push(format!("Several members claim to lead: {}", join_list(&leaders)));
    }
    if state.members.len() > 1 {
        for member in state.members.iter().filter(|member| member.role() == Role::Standalone) {
            conflicts.push(format!("{} is standalone, not a member of an ensemble", member.host));
        }
    }
    conflicts
}

fn member_problems(member: &Member, outage: OutageCause, now: u64) -> Vec<String> {
    let mut found = Vec::new();
    match (member.role, &member.detail) {
        (Role::NotPolled, _) | (_, None) => {}
        (Role::Unreachable, Some(why)) => found.push(format!("does not respond: {why}")),
        (_, Some(why)) if outage == OutageCause::SlowDisk => {
            found.push(format!("does not serve: {why}"))
        }
        // The transfer has a line of its own, and the ensemble has a quorum.
        (Role::NotServing | Role::ReadOnly, _) if outage == OutageCause::StateTransfer => {}
        (Role::NotServing | Role::ReadOnly, Some(why)) => {
            found.push(format!("has no quorum: {why}"))
        }
        (_, Some(why)) => found.push(format!("serves, but {why}")),
    }
    if let Some(lag) = member.lag.filter(|lag| *lag > LAG_MAX && !member.is_stale) {
        found.push(format!("is {lag} transactions behind the leader"));
    }
    if let Some(free) = member.disk_free_bytes.filter(|free| *free < FREE_BYTES_MIN) {
        found.push(format!("has only {} MiB of free disk space", free >> 20));
    }
    match member.certificate_expires_at.map(|at| at.checked_sub(now).map(|ms| ms / DAY_MS)) {
        Some(None) => found.push("has an expired certificate".to_owned()),
        Some(Some(days @ ..CERTIFICATE_DAYS_MIN)) => {
            found.push(format!("has a certificate that expires within {} days", days + 1));
        }
        Some(Some(_)) | None => {}
    }
    let name = member.id.as_ref().or(member.address.as_ref()).cloned().unwrap_or_default();
    found.into_iter().map(|problem| format!("Member {name} {problem}")).collect()
}

fn differing_settings_warning(polled: &PolledMember) -> Option<String> {
    let settings =
        Some(&polled.current_report()?.status.differing_settings).filter(|it| !it.is_empty())?;
    let mut text =
        format!("Member {} differs from others in {}", polled.name(), join_list(settings));
    if settings.iter().any(|name| name == "voters") {
        text += ": `quorate ensemble change` with the wanted server lines names the next step";
    }
    Some(text)
}

fn multicast_warning(polled: &PolledMember) -> Option<String> {
    let status = &polled.current_report()?.status;
    let peers =
        status.multicast_unreachable.iter().filter(|id| !status.udp_unreachable.contains(id));
    let peers = Some(join_list(peers)).filter(|it| !it.is_empty())?;
    Some(format!(
        "Multicast from member {} does not reach {peers}, so it sends unicast copies",
        polled.name()
    ))
}

fn alarm_messages(polled: &PolledMember) -> impl Iterator<Item = String> {
    let raised = polled.current_report().into_iter().flat_map(|report| &report.status.alarms);
    raised.map(|alarm| format!("Member {} has the {alarm}", polled.name()))
}

/// The progress of each member that is catching up. The sender knows more, but may be a ZooKeeper.
fn transfer_messages(state: &MonitorState) -> BTreeMap<i64, String> {
    let reports = state.members.iter().filter_map(PolledMember::current_report);
    let of_receivers = reports.clone().filter_map(|MemberPollReport { status, .. }| {
        let (id, size) = (status.id?, status.received_snapshot_bytes? / 1_000_000);
        let text = format!("Member {id} is catching up: {size} MB of a snapshot received");
        status.role.is_none().then_some((id, text))
    });
    let mut messages = BTreeMap::from_iter(of_receivers);
    messages.extend(reports.flat_map(|it| &it.status.transfers).map(|it| (it.to, it.to_string())));
    messages
}

fn operator_hints(state: &MonitorState, status: &QuorumStatus) -> Vec<String> {
    let mut words = BTreeSet::new();
    for report in state.current_reports() {
        words.extend(report.refused_words.iter().map(|word| word.name()));
    }
    if words.contains(Word::Qsts.name()) {
        words = BTreeSet::from([Word::Qsts.name()]); // it has all that the others have
    }
    let mut hints = Vec::new();
    if !words.is_empty() {
        hints.push(format!("For more data, add {} to 4lw.commands.whitelist.", join_list(&words)));
    }
    if !status.addresses.unlisted.is_empty() {
        hints.push(format!(
            "To see the members {}, add them to --server.",
            join_list(&status.addresses.unlisted)
        ));
    }
    hints
}

fn join_list<T: ToString>(items: impl IntoIterator<Item = T>) -> String {
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(", ")
}

/// The lag that is still considered normal. The members are polled a few milliseconds apart, so a
/// busy follower always seems to lag a little.
const LAG_MAX: u64 = 20_000;
/// A log file grows in steps of 64 MiB, and a snapshot needs room too.
const FREE_BYTES_MIN: u64 = 512 << 20;
const CERTIFICATE_DAYS_MIN: u64 = 14;
const DAY_MS: u64 = 86_400_000;
