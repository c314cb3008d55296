//! Names the cause of a lost quorum, and what the operator should do next.
//!
//! The advice never suggests an action that could destroy the only copy of the data, and suggests
//! `quorate recover` only if no return of a member or repair of a link would do.

use super::links::LinkState;
use super::refusals::advice_beside_quorum;
use super::roster::{QuorumStatus, parse_membership};
use super::{Health, HealthAssessment, join_list};
use crate::monitor::MonitorState;
use broadcast::EngineKind;
use member_status::{Alarm, MemberStatus};
use std::collections::{BTreeMap, BTreeSet};
use trace::RefusalReason;

/// The voters that have responded to the last poll, by id.
struct RunningVoters<'a>(BTreeMap<i64, &'a MemberStatus>);

impl HealthAssessment {
    /// The advice for an ensemble whose members have no leader, or refuse each other.
    pub(super) fn next_step(&self, state: &MonitorState, health: Health) -> Option<String> {
        if self.roster.has_leader {
            return advice_beside_quorum(state, &self.roster);
        }
        let mistake = configuration_mistake(state);
        let repair = if health == Health::Down { self.repair(state) } else { None };
        match (mistake, repair) {
            (Some(mistake), Some(repair)) => Some(format!("{mistake} Otherwise: {repair}")),
            (mistake, repair) => mistake.or(repair),
        }
    }

    /// The advice for the first cause that applies. The causes whose repair loses no data are first.
    fn repair(&self, state: &MonitorState) -> Option<String> {
        let running = RunningVoters::of(state, &self.roster);
        if let Some(advice) = refusal_advice(&running) {
            return Some(self.with_silent_voters(advice, &running));
        }
        // Such a member also refuses connections, which must not look like a network fault.
        let unwritable = running.ids_where(|status| status.has_alarm(Alarm::DISK_FAILURE));
        if !unwritable.is_empty() {
            return Some(cannot_write(&unwritable));
        }
        if !self.links.between(&running.ids(), LinkState::Down).is_empty() {
            return Some(LINKS_DOWN.to_owned());
        }
        let stalled =
            running.ids_where(|status| status.has_alarm(Alarm::DISK_SLOW) || status.is_silent());
        if !stalled.is_empty() {
            return Some(cannot_write(&stalled));
        }
        self.missing_votes_advice(state, &running)
    }

    /// A voter that does not respond may be serving, or complete the quorum of one side.
    fn with_silent_voters(&self, advice: &str, running: &RunningVoters<'_>) -> String {
        let silent = &self.roster.voters() - &running.ids();
        if silent.is_empty() {
            return advice.to_owned();
        }
        format!(
            "First start the members {}, or make them reachable, and ask again: a quorum that serves \
             must keep its data. If they cannot run: {advice}",
            join_list(silent)
        )
    }

    /// How to recover from the members that respond with data; `None` if there are none.
    fn recovery_advice(&self, state: &MonitorState, able: &BTreeSet<i64>) -> Option<String> {
        let mut observers = BTreeSet::new();
        for id in self.roster.member_ids() {
            let report = self.roster.report_of(state, id);
            if !self.roster.is_voter(id) && report.is_some_and(|it| !it.status.is_empty) {
                observers.insert(id);
            }
        }
        let survivors = able | &observers;
        if survivors.is_empty() {
            return None;
        }
        let note = if observers.is_empty() { "" } else { OBSERVERS };
        Some(format!("{RECOVER} {}; {RECOVERY_PAGE}.{note}", join_list(survivors)))
    }

    /// The advice if no running voter reports a fault; `None` if the voters are unknown.
    fn missing_votes_advice(
        &self,
        state: &MonitorState,
        running: &RunningVoters<'_>,
    ) -> Option<String> {
        let down = &self.roster.voters() - &running.ids();
        let without_vote = running.ids_where(|status| status.is_empty || status.is_vote_suspended);
        let able = &running.ids() - &without_vote;
        let has_enough_votes = self.roster.is_quorum(&able)?;
        let down_ids = join_list(&down);
        let recovery = self.recovery_advice(state, &able);

        if recovery.is_none() && !down.is_empty() && running.are_all_empty() {
            return Some(format!(
                "No running member has data, and a new ensemble needs all voters. Start the members \
                 {down_ids}."
            ));
        }
        if !has_enough_votes && !down.is_empty() {
            let mut advice = format!("Too few voters are running. Start the members {down_ids}.");
            if let Some(recovery) = recovery {
                advice += &format!(" If their data is lost for good, {recovery}");
            }
            return Some(advice);
        }
        let lost = running.ids_where(has_had_data);
        if running.are_all_empty() && recovery.is_none() && !lost.is_empty() {
            return Some(format!(
                "No member has data, and the members {} have had some. Put their volumes back, or \
                 restore a backup. To start anew instead, stop all members, and move everything but \
                 myid out of their dataDir and dataLogDir.",
                join_list(&lost)
            ));
        }
        if recovery.is_none() && running.are_all_awaiting_init() {
            return Some(INIT.to_owned());
        }
        if !has_enough_votes && let Some(recovery) = recovery {
            return Some(format!(
                "The members {} have lost their data, and cannot catch up without a quorum. Put their \
                 volumes back, or finish a restore with its --token. Otherwise {recovery}",
                join_list(&without_vote)
            ));
        }
        if down.is_empty() {
            return Some(ELECTION.to_owned());
        }
        Some(format!(
            "An election may be in progress. If this lasts, start the members {down_ids}."
        ))
    }
}

impl<'a> RunningVoters<'a> {
    fn of(state: &'a MonitorState, roster: &QuorumStatus) -> RunningVoters<'a> {
        let mut running = BTreeMap::new();
        for id in roster.voters() {
            if let Some(report) = roster.report_of(state, id) {
                running.insert(id, &report.status);
            }
        }
        RunningVoters(running)
    }

    fn ids(&self) -> BTreeSet<i64> {
        self.0.keys().copied().collect()
    }

    fn ids_where(&self, condition: impl Fn(&MemberStatus) -> bool) -> BTreeSet<i64> {
        self.0.iter().filter(|(_, status)| condition(status)).map(|(id, _)| *id).collect()
    }

    fn has_refusal(&self, reason: RefusalReason) -> bool {
        self.0.values().any(|status| status.has_refusal(reason))
    }

    fn are_all_empty(&self) -> bool {
        !self.0.is_empty() && self.0.values().all(|status| status.is_empty)
    }

    fn are_all_awaiting_init(&self) -> bool {
        !self.0.is_empty() && self.0.values().all(|status| status.awaits_init)
    }
}

/// Whether an empty member is known to have lost its data. With the other engines than ZAB, a new
/// member that waits for `quorate init` has no vote either.
fn has_had_data(status: &MemberStatus) -> bool {
    status.is_vote_suspended && (status.engine.as_deref() == Some("zab") || !status.awaits_init)
}

/// The advice if a voter refuses a peer, or is refused by one.
fn refusal_advice(running: &RunningVoters<'_>) -> Option<&'static str> {
    if running.has_refusal(RefusalReason::TwoHistories) {
        return Some(TWO_HISTORIES);
    }
    if running.has_refusal(RefusalReason::OtherEnsemble)
        || running.has_refusal(RefusalReason::BeforeRecovery)
        || running.has_refusal(RefusalReason::OtherInitialState)
    {
        return Some(OTHER_ENSEMBLE);
    }
    if running.0.values().any(|status| !status.refusals.is_empty()) {
        return Some("The members refuse each other. Correct what the lines above name.");
    }
    None
}

fn cannot_write(members: &BTreeSet<i64>) -> String {
    format!(
        "These members cannot write: {}. Free space or repair their disks, as their alarms say, and \
         restart them if they do not resume.",
        join_list(members)
    )
}

/// A likely cause in the members' files. Both can also be harmless, as on a single host.
fn configuration_mistake(state: &MonitorState) -> Option<String> {
    if let Some(id) = state.current_reports().find_map(|report| peer_with_wildcard(&report.status))
    {
        return Some(format!(
            "Other members list server.{id} with a wildcard address. Stop all members, write the real \
             hosts into their server lines, also in dynamic files, and start them."
        ));
    }
    let id = repeated_id(state)?;
    Some(format!(
        "Several addresses respond as member {id}. Give each server its own myid. If one then \
         refuses its journal, move that aside."
    ))
}

/// The first other server that a ZAB member lists with a wildcard address.
fn peer_with_wildcard(status: &MemberStatus) -> Option<i64> {
    if status.engine_kind() != Some(EngineKind::Zab) {
        return None;
    }
    let membership = parse_membership(status.membership.as_deref()?)?;
    for server in membership.servers() {
        let is_self = status.id == Some(server.id());
        if !is_self && server.addresses()[0].quorum().is_wildcard() {
            return Some(server.id());
        }
    }
    None
}

/// The first id that a second address reports.
fn repeated_id(state: &MonitorState) -> Option<i64> {
    let mut seen = BTreeSet::new();
    for report in state.current_reports() {
        if let Some(id) = report.status.id
            && !seen.insert(id)
        {
            return Some(id);
        }
    }
    None
}

const ELECTION: &str = "An election may be in progress. If this lasts, compare the members' server \
                        lines, and read their logs.";
const LINKS_DOWN: &str = "Running members cannot connect to each other. Repair the links that are down: \
    check the network, the passwords and the certificates, and stop a member that still runs at its old \
    address. No data is lost.";
const RECOVER: &str = "stop all members, and run `quorate recover --check ZOO_CFG` on";
const RECOVERY_PAGE: &str = "see \"Recover from a lost quorum\" in docs/operating/runbook.md";
const OBSERVERS: &str = " An observer can take over, unless it has syncEnabled=false: such an \
                         observer loses its data when it stops.";
const INIT: &str = "No member has data. For a new ensemble, run `quorate init ZOO_CFG` on one voter. \
                    Otherwise put the volumes back, or restore a backup.";
const TWO_HISTORIES: &str = "Choose the history to keep; see \"Two histories\" in \
                             docs/operating/ensembles.md.";
const OTHER_ENSEMBLE: &str = "The members have data of different ensembles. After a restore, stop \
    the members that were left out, and restore them with the first member's --token. Otherwise check \
    the server lines and the volumes; see \"Members refuse each other\" in docs/operating/runbook.md.";
