//! Decides which servers are healthy, from what each says about itself and what the leader says
//! about it.
//!
//! Invariant: a server that has not responded is unhealthy. Operators stop the next server on the
//! strength of this result.

use super::requests::ServerReport;
use member_status::{MemberProgress, MemberStatus};
use serde::{Deserialize, Serialize};
use wire::quorum::Membership;

/// The response to `Describe`. Release 1.2 sends only the report.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ServerDescription {
    #[serde(flatten)]
    pub(super) report: ServerReport,
    pub(super) progress: Option<MemberProgress>,
    /// The version that the server reports to Consul's clients.
    pub(super) version: Option<String>,
}

/// The members of an ensemble that has a leader.
#[derive(Clone, Debug)]
pub(crate) struct QuorumHealth {
    pub(super) membership: Membership,
    leader: MemberStatus,
    /// The servers of the leader's ensemble that have responded.
    descriptions: Vec<ServerDescription>,
}

impl QuorumHealth {
    /// `None` if no server leads the ensemble with this identity. Without one, any leader counts.
    pub(super) fn new(
        mut descriptions: Vec<ServerDescription>,
        identity: Option<&str>,
    ) -> Option<QuorumHealth> {
        let reports = descriptions.iter().map(|description| &description.report);
        let leaders = reports.filter(|report| {
            report.is_leader() && (identity.is_none() || identity_of(report) == identity)
        });
        // A deposed leader takes a moment to find out.
        let report = leaders.max_by_key(|report| term_of(report))?.clone();
        descriptions.retain(|other| identity_of(&other.report) == identity_of(&report));
        Some(QuorumHealth {
            membership: report.membership()?,
            leader: report.status?,
            descriptions,
        })
    }

    /// Whether all members are healthy, including those without a vote.
    pub(crate) fn is_healthy(&self) -> bool {
        self.membership.servers().all(|server| self.is_member_healthy(server.id()))
    }

    /// How many more voters may fail before the quorum is lost.
    pub(crate) fn failure_tolerance(&self) -> usize {
        let healthy = self.membership.voters().filter(|id| self.is_member_healthy(*id)).count();
        healthy.saturating_sub(self.membership.voters().count() / 2 + 1)
    }

    /// The progress of the voters other than the leader, as far as they have reported it.
    pub(crate) fn followers(&self) -> impl Iterator<Item = MemberProgress> {
        let followers = self.membership.voters().filter(|id| !self.is_leader(*id));
        followers.filter_map(|id| self.description(id)?.progress)
    }

    pub(super) fn is_leader(&self, id: i64) -> bool {
        self.leader.id == Some(id)
    }

    pub(super) fn is_member_healthy(&self, id: i64) -> bool {
        let status = self.description(id).and_then(|it| it.report.status.as_ref());
        let Some(status) = status else { return false };
        let is_synced =
            self.is_leader(id) || self.leader.synced.iter().flatten().any(|it| *it == id);
        let lacks_vote = self.membership.is_voter(id) && status.is_vote_suspended;
        is_synced && status.mode().is_some() && !lacks_vote
    }

    pub(super) fn description(&self, id: i64) -> Option<&ServerDescription> {
        let id_of = |description: &ServerDescription| description.report.status.as_ref()?.id;
        self.descriptions.iter().find(|description| id_of(description) == Some(id))
    }
}

fn identity_of(report: &ServerReport) -> Option<&str> {
    report.status.as_ref()?.identity.as_deref()
}

/// The last term in which a server has served.
pub(super) fn term_of(report: &ServerReport) -> Option<i64> {
    Some(report.status.as_ref()?.elections.last()?.epoch)
}

#[cfg(test)]
mod tests {
    use super::{MemberStatus, QuorumHealth, ServerDescription, ServerReport};
    use member_status::ElectionRecord;

    /// Three voters and an observer.
    const LINES: &str = "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2\nserver.4=d:1:2:observer\n";

    fn healthy_statuses() -> Vec<MemberStatus> {
        let status = |(id, role): (i64, &str)| MemberStatus {
            id: Some(id),
            role: Some(role.to_owned()),
            identity: Some("ours".to_owned()),
            synced: (role == "leader").then(|| vec![2, 3, 4]),
            elections: vec![ElectionRecord { epoch: 5, ..ElectionRecord::default() }],
            ..MemberStatus::default()
        };
        [(1, "leader"), (2, "follower"), (3, "follower"), (4, "observer")].map(status).into()
    }

    /// Whether all are healthy after this change, and how many voters may fail.
    fn check(change: impl FnOnce(&mut Vec<MemberStatus>)) -> Option<(bool, usize)> {
        let mut statuses = healthy_statuses();
        change(&mut statuses);
        let describe = |status| ServerDescription {
            report: ServerReport {
                lines: Some(LINES.to_owned()),
                status: Some(status),
                ..ServerReport::default()
            },
            ..ServerDescription::default()
        };
        let health = QuorumHealth::new(statuses.into_iter().map(describe).collect(), Some("ours"))?;
        Some((health.is_healthy(), health.failure_tolerance()))
    }

    #[test]
    fn a_voter_is_healthy_only_if_both_it_and_the_leader_say_so() {
        assert_eq!(check(|_| {}), Some((true, 1)));
        assert_eq!(check(|all| drop(all.remove(1))), Some((false, 0)));
        assert_eq!(check(|all| all[0].synced = Some(vec![3, 4])), Some((false, 0)));
        assert_eq!(check(|all| all[1].role = None), Some((false, 0)));
        assert_eq!(check(|all| all[1].is_vote_suspended = true), Some((false, 0)));
        assert_eq!(check(|all| all[1].identity = Some("other".to_owned())), Some((false, 0)));
    }

    #[test]
    fn an_observer_counts_for_the_health_but_not_for_the_tolerance() {
        assert_eq!(check(|all| drop(all.remove(3))), Some((false, 1)));
    }

    #[test]
    fn only_the_latest_leader_of_the_own_ensemble_counts() {
        assert_eq!(check(|all| drop(all.remove(0))), None);
        assert_eq!(check(|all| all[0].identity = Some("other".to_owned())), None);
        let depose = |all: &mut Vec<MemberStatus>| {
            all[1] = MemberStatus { id: Some(2), synced: Some(vec![3]), ..all[0].clone() };
            all[1].elections[0].epoch += 1;
            all.swap(0, 1);
        };
        assert_eq!(check(depose), Some((false, 0)));
    }

    #[test]
    fn a_description_and_the_report_of_release_1_2_read_as_each_other() {
        let old: ServerDescription = serde_json::from_str(r#"{"name":"s"}"#).unwrap();
        assert_eq!((&*old.report.name, old.progress), ("s", None));
        let report: ServerReport =
            serde_json::from_slice(&serde_json::to_vec(&old).unwrap()).unwrap();
        assert_eq!(report.name, "s");
    }
}
