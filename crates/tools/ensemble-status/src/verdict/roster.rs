//! Finds the ensemble's configuration, and the voters that are in sync.

use super::addresses::AddressIdMapping;
use super::shared_ids::shared_ids;
use crate::monitor::{MonitorState, PolledMember};
use crate::{MemberPollReport, Role};
use broadcast::EngineKind;
use member_status::Alarm;
use std::collections::BTreeSet;
use wire::quorum::{Membership, MembershipRules, ServerSpec};

/// Who votes, and who is in sync.
pub(super) struct QuorumStatus {
    pub(super) addresses: AddressIdMapping,
    /// The voters that count toward a quorum now.
    pub(super) in_sync: BTreeSet<i64>,
    /// The same, and the followers that are voters only in other members' configurations.
    pub(super) caught_up: BTreeSet<i64>,
    /// The voters that were not polled, and on which no leader has reported.
    pub(super) unreported: BTreeSet<i64>,
    /// The members that have responded, or that the leader reports as in sync.
    pub(super) running: BTreeSet<i64>,
    pub(super) has_leader: bool,
    /// Whether several members claim to lead. Nothing shows which of them has the right voters.
    pub(super) is_split: bool,
    /// The leader, if it has responded.
    pub(super) leader: Option<i64>,
    /// `None` if this release does not know the engine.
    pub(super) engine: Option<EngineKind>,
    membership: Option<Membership>,
    /// The configurations of voters in sync that differ from `membership`. Each member applies its
    /// own in an election.
    rivals: Vec<Membership>,
    /// The values of `quorate.paxos.writeQuorum` that the members report.
    write_quorums: Vec<usize>,
}

/// A member that has responded to the last poll. Its id may be a guess.
struct RespondingMember<'a> {
    id: i64,
    report: &'a MemberPollReport,
}

impl QuorumStatus {
    pub(super) fn of(state: &MonitorState) -> QuorumStatus {
        let is_split = state.leader_names().len() > 1;
        let mut membership = if is_split { None } else { latest_membership(state) };
        let addresses = AddressIdMapping::of(&state.members, membership.as_ref());
        let responding = responding_members(state, &addresses);
        let leader = responding.iter().find(|member| member.report.role() == Role::Leader);

        let caught_up = caught_up_members(state, &addresses);
        let mut running = caught_up.clone();
        running.extend(responding.iter().map(|member| member.id));

        let mut in_sync = BTreeSet::new();
        let mut unreported = BTreeSet::new();
        let mut rivals = Vec::new();
        if let Some(membership) = &membership {
            unreported = unreported_voters(membership, &addresses, leader);
            in_sync.extend(caught_up.iter().filter(|id| membership.is_voter(**id)));
            rivals = rival_memberships(membership, &responding, &in_sync);
        }
        // Guessed ids are not good enough with groups and weights, where it matters which voter is
        // which.
        if !addresses.are_all_certain() && membership.as_ref().is_some_and(Membership::has_groups) {
            membership = None;
        }

        let write_quorums = state.current_reports().filter_map(|report| report.status.write_quorum);
        QuorumStatus {
            addresses,
            in_sync,
            caught_up,
            unreported,
            running,
            has_leader: state.members.iter().any(has_leader),
            is_split,
            leader: leader.map(|member| member.id),
            engine: reported_engine(&responding),
            membership,
            rivals,
            write_quorums: write_quorums.map(usize::from).collect(),
        }
    }

    pub(super) fn is_zab(&self) -> bool {
        self.engine == Some(EngineKind::Zab)
    }

    pub(super) fn is_totem(&self) -> bool {
        self.engine == Some(EngineKind::Totem)
    }

    /// The voters; empty if they are unknown.
    pub(super) fn voters(&self) -> BTreeSet<i64> {
        self.membership.iter().flat_map(Membership::voters).collect()
    }

    pub(super) fn is_voter(&self, id: i64) -> bool {
        self.membership.as_ref().is_some_and(|membership| membership.is_voter(id))
    }

    /// Whether the member with this role and id is in sync; `None` if that is unknown. The id may be
    /// a guess.
    pub(super) fn is_in_sync(&self, role: Role, id: Option<i64>) -> Option<bool> {
        let may_be_in_sync = matches!(role, Role::Leader | Role::Follower | Role::NotPolled);
        if !may_be_in_sync {
            return Some(false);
        }
        let id = id?;
        if self.membership.is_none() || self.unreported.contains(&id) {
            return None;
        }
        Some(self.in_sync.contains(&id))
    }

    /// The number of voters; 0 if it is unknown.
    pub(super) fn voter_count(&self) -> usize {
        self.membership.as_ref().map_or(0, |membership| membership.voters().count())
    }

    /// Whether these voters can both elect a leader and commit; `None` if the voters are unknown.
    pub(super) fn is_quorum(&self, voters: &BTreeSet<i64>) -> Option<bool> {
        if !self.is_quorum_of(self.membership.as_ref()?, voters) {
            return Some(false);
        }
        // A ZAB leader that remains counts by its own configuration, whatever the others' files say.
        if self.is_zab() && self.leader.is_some_and(|leader| voters.contains(&leader)) {
            return Some(true);
        }
        Some(self.rivals.iter().all(|rival| self.is_quorum_of(rival, voters)))
    }

    fn is_quorum_of(&self, membership: &Membership, voters: &BTreeSet<i64>) -> bool {
        if self.write_quorums.is_empty() {
            return membership.is_quorum(voters.iter().copied());
        }
        let all = membership.voters().count();
        let count = voters.iter().filter(|id| membership.is_voter(**id)).count();
        for &writers in &self.write_quorums {
            let can_write = count >= writers;
            // The voters of an election must overlap every possible write quorum.
            let can_elect = count + writers > all;
            if !can_write || !can_elect {
                return false;
            }
        }
        true
    }

    /// Why a majority of the voters may not be a quorum.
    pub(super) fn non_majority_rule(&self) -> Option<String> {
        if let Some(rival) = self.rivals.first() {
            return Some(format!(
                "Some members count the voters {}",
                super::join_list(rival.voters())
            ));
        }
        if let Some(writers) = self.write_quorums.first() {
            let electors = (self.voter_count() + 1).saturating_sub(*writers);
            return Some(format!("A write needs {writers}, and an election needs {electors}"));
        }
        self.membership.as_ref()?.has_groups().then(|| "Groups and weights apply".to_owned())
    }

    /// The ids of all voters and observers, including those that only some files list, in ascending order.
    pub(super) fn member_ids(&self) -> Vec<i64> {
        let all = self.membership.iter().chain(&self.rivals).flat_map(Membership::servers);
        all.map(ServerSpec::id).collect::<BTreeSet<i64>>().into_iter().collect()
    }

    /// The response to the last poll of the member that certainly has this id.
    pub(super) fn report_of<'a>(
        &self,
        state: &'a MonitorState,
        id: i64,
    ) -> Option<&'a MemberPollReport> {
        for (index, member) in state.members.iter().enumerate() {
            if self.addresses.certain_id(index) == Some(id)
                && let Some(report) = member.current_report()
            {
                return Some(report);
            }
        }
        None
    }
}

fn responding_members<'a>(
    state: &'a MonitorState,
    addresses: &AddressIdMapping,
) -> Vec<RespondingMember<'a>> {
    let mut responding = Vec::new();
    for (member, id) in state.members.iter().zip(&addresses.ids) {
        if let Some(id) = *id
            && let Some(report) = member.current_report()
        {
            responding.push(RespondingMember { id, report });
        }
    }
    responding
}

fn unreported_voters(
    membership: &Membership,
    addresses: &AddressIdMapping,
    leader: Option<&RespondingMember<'_>>,
) -> BTreeSet<i64> {
    // With guessed ids, the leader's list does not show which members were not polled.
    let has_list = leader.is_some_and(|leader| leader.report.status.synced.is_some());
    if has_list && addresses.are_all_certain() {
        return BTreeSet::new();
    }
    membership.voters().filter(|id| !addresses.ids.contains(&Some(*id))).collect()
}

/// Only a member that has a leader serves in one of these roles.
fn has_leader(member: &PolledMember) -> bool {
    matches!(member.role(), Role::Leader | Role::Follower | Role::Observer)
}

/// The engine of the first member that reports one. ZooKeeper reports none, and runs ZAB.
fn reported_engine(responding: &[RespondingMember<'_>]) -> Option<EngineKind> {
    match responding.iter().find(|member| member.report.status.engine.is_some()) {
        Some(member) => member.report.status.engine_kind(),
        None => Some(EngineKind::Zab),
    }
}

/// The leader and the followers that can acknowledge a write now, and the members that are not
/// polled if the leader reports them as in sync.
fn caught_up_members(state: &MonitorState, addresses: &AddressIdMapping) -> BTreeSet<i64> {
    let leader = state.current_reports().find(|report| report.role() == Role::Leader);
    let synced = leader.and_then(|leader| leader.status.synced.as_deref());
    let mut caught_up = BTreeSet::new();
    for (index, member) in state.members.iter().enumerate() {
        let Some(id) = addresses.ids[index] else { continue };
        let Some(report) = member.current_report() else { continue };
        if report.status.is_vote_suspended || report.status.has_alarm(Alarm::DISK_SLOW) {
            continue;
        }
        // The leader's list says nothing about a follower whose id is a guess.
        let is_certain = addresses.certain_id(index).is_some();
        let is_omitted = is_certain && synced.is_some_and(|synced| !synced.contains(&id));
        let role = report.role();
        if role == Role::Leader || (role == Role::Follower && !is_omitted) {
            caught_up.insert(id);
        }
    }
    if let Some(synced) = synced {
        caught_up.extend(addresses.unlisted.iter().filter(|id| synced.contains(id)));
    }
    for id in shared_ids(state).keys() {
        caught_up.remove(id);
    }
    caught_up
}

/// The configurations of the voters in sync that have other voters than `membership`.
fn rival_memberships(
    membership: &Membership,
    responding: &[RespondingMember<'_>],
    in_sync: &BTreeSet<i64>,
) -> Vec<Membership> {
    let mut rivals = Vec::new();
    for member in responding {
        if in_sync.contains(&member.id)
            && let Some(own) = member.report.status.membership.as_deref().and_then(parse_membership)
            && !own.voters().eq(membership.voters())
        {
            rivals.push(own);
        }
    }
    rivals
}

pub(super) fn parse_membership(text: &str) -> Option<Membership> {
    let membership = Membership::parse(text, &PERMISSIVE_RULES).ok()?;
    if membership.voters().count() == 0 {
        return None;
    }
    Some(membership)
}

/// The leader's configuration, or else the newest that any member has reported, or else the one in
/// the tree. Among equals, the last address wins.
fn latest_membership(state: &MonitorState) -> Option<Membership> {
    let mut of_leaders = Vec::new();
    let mut of_others = Vec::new();
    for member in &state.members {
        let Some(membership) = last_reported_membership(member) else { continue };
        if member.role() == Role::Leader {
            of_leaders.push(membership);
        } else {
            of_others.push(membership);
        }
    }
    let candidates = if of_leaders.is_empty() { of_others } else { of_leaders };
    if candidates.is_empty() {
        return parse_membership(state.configuration.as_deref()?);
    }
    candidates.into_iter().max_by_key(Membership::version)
}

/// The configuration in a member's last response, even if a later poll has failed.
fn last_reported_membership(member: &PolledMember) -> Option<Membership> {
    let (_, report) = member.last.as_ref()?;
    let status = &report.status;
    // A restarted Totem member shows the voters of its snapshot until it has a quorum.
    let is_outdated = status.role.is_none() && status.engine_kind() == Some(EngineKind::Totem);
    if is_outdated && let Some(lines) = &status.server_lines {
        return parse_membership(lines);
    }
    parse_membership(status.membership.as_deref()?)
}

/// Accepts every configuration that a server accepts.
const PERMISSIVE_RULES: MembershipRules =
    MembershipRules { multi_address: true, standalone: false };
