//! Reports the members that refuse each other, and advises on those that a serving quorum refuses.
//!
//! Invariant: no advice touches the data of a member that belongs to a serving quorum, because that
//! quorum alone has the latest writes.

use super::join_list;
use super::roster::QuorumStatus;
use crate::monitor::MonitorState;
use member_status::{MemberStatus, PeerRefusal, ServerMode};
use std::collections::{BTreeMap, BTreeSet};
use trace::RefusalReason;

/// One line for each reason for which a member and its peers refuse each other.
pub(super) fn refusal_messages(state: &MonitorState) -> Vec<String> {
    let mut lines = Vec::new();
    for polled in &state.members {
        let Some(report) = polled.current_report() else { continue };
        let mut by_reason: BTreeMap<&str, Vec<&PeerRefusal>> = BTreeMap::new();
        for refusal in &report.status.refusals {
            by_reason.entry(&refusal.reason).or_default().push(refusal);
        }
        for refusals in by_reason.into_values() {
            // The text may be from any host that can reach a member.
            let message = refusals[0].message.replace(char::is_control, " ");
            let peers = join_list(refusals.iter().map(|refusal| refusal.peer));
            lines.push(format!("Member {} cannot work with {peers}: {message}", polled.name()));
        }
    }
    lines
}

/// The advice if a quorum serves, and refuses other members or is refused by them.
pub(super) fn advice_beside_quorum(state: &MonitorState, roster: &QuorumStatus) -> Option<String> {
    let statuses = Vec::from_iter(state.current_reports().map(|report| &report.status));
    let (serving, others): (Vec<&MemberStatus>, Vec<_>) =
        statuses.into_iter().partition(|status| has_quorum(status));
    let identities = BTreeSet::from_iter(serving.iter().filter_map(|it| it.identity.as_deref()));
    if roster.is_split || identities.len() > 1 {
        return None; // nothing shows which of two serving ensembles the operator means
    }
    let mut quorum = roster.caught_up.clone();
    quorum.extend(serving.iter().filter_map(|status| status.id));

    let mut with_other_data = BTreeSet::new();
    let mut misconfigured = BTreeSet::new();
    for status in others {
        let Some(id) = status.id.filter(|id| !quorum.contains(id)) else { continue };
        // A member of the quorum's own ensemble may be restarting, and remember an old refusal.
        let is_own = status.identity.as_deref().is_some_and(|own| identities.contains(own));
        for refusal in status.refusals.iter().filter(|refusal| quorum.contains(&refusal.peer)) {
            if !is_about_data(refusal) {
                misconfigured.insert(id);
            } else if !is_own {
                with_other_data.insert(id);
            }
        }
    }

    let step = if !with_other_data.is_empty() {
        format!("The members {} {OTHER_DATA}", join_list(with_other_data))
    } else if !misconfigured.is_empty() {
        format!("On the members {}, correct what the lines above name.", join_list(misconfigured))
    } else {
        return None;
    };
    Some(format!(
        "The members {} serve, and alone have the latest writes: leave their data as it is. {step}",
        join_list(quorum)
    ))
}

fn has_quorum(status: &MemberStatus) -> bool {
    matches!(status.mode(), Some(ServerMode::Leader | ServerMode::Follower | ServerMode::Observer))
}

fn is_about_data(refusal: &PeerRefusal) -> bool {
    DATA_CONFLICTS.iter().any(|reason| reason.name() == refusal.reason)
}

const DATA_CONFLICTS: [RefusalReason; 4] = [
    RefusalReason::TwoHistories,
    RefusalReason::OtherEnsemble,
    RefusalReason::BeforeRecovery,
    RefusalReason::OtherInitialState,
];
const OTHER_DATA: &str = "have other data. If their server lines and volumes are right, stop them, \
    move everything but myid out of their data directories, and start them. Keep those files, which \
    may be the only copy of other writes.";
