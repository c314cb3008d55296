//! The verdict in the form that `quorate ensemble` prints.

use super::roster::QuorumStatus;
use super::{HealthAssessment, MemberLink};
use crate::monitor::{MonitorState, PolledMember};
use crate::{Health, Member, Role};
use member_status::PeerRefusal;
use serde::{Serialize, Serializer};

/// The state of an ensemble. This is the output of `quorate ensemble status --json`.
#[derive(Clone, Debug, Serialize)]
pub struct EnsembleStatus {
    /// Whether the ensemble accepts writes.
    pub health: Health,
    /// One line, such as "Healthy: 3 of 3 voters are in sync".
    pub summary: String,
    /// The voters in force; empty if they are unknown.
    pub voters: Vec<i64>,
    /// The members, ordered by id.
    pub members: Vec<MemberState>,
    /// The link between each pair of members.
    pub links: Vec<MemberLink>,
    /// Everything that needs attention.
    pub problems: Vec<String>,
    /// Advice on settings that would give more data, and then `next_step`.
    pub hints: Vec<String>,
    /// Without a quorum, or if the quorum refuses a member: the cause, and what to do.
    pub next_step: Option<String>,
    /// The responses of the members.
    #[serde(skip)]
    pub reports: Vec<member_status::MemberStatus>,
}

/// The state of one member. A value is `None` if it is unknown.
#[derive(Clone, Debug, Serialize)]
pub struct MemberState {
    /// Its `myid`.
    pub id: Option<i64>,
    /// The address at which it was asked.
    pub address: Option<String>,
    /// Its role. The JSON has [`Role::name`].
    #[serde(serialize_with = "serialize_role")]
    pub state: Role,
    /// Why it does not serve or vote, or cannot be reached.
    pub detail: Option<String>,
    /// Whether it is a voter that counts toward a quorum now.
    pub in_sync: Option<bool>,
    /// The product and its version.
    pub version: Option<String>,
    /// The engine.
    pub engine: Option<String>,
    /// The last transaction that it has applied.
    pub zxid: Option<String>,
    /// Whether the ensemble keeps committing without it.
    pub can_stop: Option<bool>,
    /// The reason for `can_stop`.
    pub reason: String,
    /// If it does not serve, the peers that it has recently refused, or that have refused it.
    pub refusals: Vec<PeerRefusal>,
}

impl EnsembleStatus {
    pub(crate) fn of(state: &MonitorState, now: u64) -> EnsembleStatus {
        let assessment = HealthAssessment::of(state);
        let roster = &assessment.roster;
        let overview = assessment.overview(state, now);
        let mut members = Vec::new();
        for (index, row) in overview.members.into_iter().enumerate() {
            members.push(member_state(row, index, state, roster));
        }
        members.sort_by_key(|member| member.id.unwrap_or(i64::MAX));
        EnsembleStatus {
            health: overview.health,
            summary: overview.summary,
            voters: roster.voters().into_iter().collect(),
            members,
            links: assessment.links.all().cloned().collect(),
            problems: overview.problems,
            hints: overview.hints,
            next_step: assessment.next_step(state, overview.health),
            reports: state.current_reports().map(|report| report.status.clone()).collect(),
        }
    }
}

/// Converts a row of the overview, which lists the polled members and then the unlisted ones.
fn member_state(
    row: Member,
    index: usize,
    state: &MonitorState,
    roster: &QuorumStatus,
) -> MemberState {
    let polled = state.members.get(index);
    let id = match polled {
        Some(_) => roster.addresses.certain_id(index),
        None => Some(roster.addresses.unlisted[index - state.members.len()]),
    };
    // The summary counts the members with guessed ids too.
    let counted_id = if polled.is_some() { roster.addresses.ids[index] } else { id };
    let report = polled.and_then(PolledMember::current_report);
    MemberState {
        id,
        address: row.address,
        state: row.role,
        detail: row.detail,
        in_sync: roster.is_in_sync(row.role, counted_id),
        version: row.version,
        engine: row.engine,
        zxid: row.zxid,
        can_stop: row.may_restart,
        reason: row.restart_advice,
        refusals: report.map_or_default(|report| report.status.refusals.clone()),
    }
}

fn serialize_role<S: Serializer>(role: &Role, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(role.name())
}
