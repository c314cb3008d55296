//! Decides whether one member may stop, and says why.

use super::election::{RemainingVoters, filter_ids};
use super::links::LinkState;
use super::{HealthAssessment, join_list};
use crate::Role;
use std::collections::BTreeSet;

/// Whether one member may stop.
pub(super) struct StopAdvice {
    /// Whether the ensemble keeps committing without the member; `None` if that is unknown.
    pub(super) may_stop: Option<bool>,
    /// The reason, in whole sentences.
    pub(super) reason: String,
}

impl StopAdvice {
    fn yes(reason: impl Into<String>) -> StopAdvice {
        StopAdvice { may_stop: Some(true), reason: reason.into() }
    }

    fn no(reason: impl Into<String>) -> StopAdvice {
        StopAdvice { may_stop: Some(false), reason: reason.into() }
    }

    fn unknown(reason: impl Into<String>) -> StopAdvice {
        StopAdvice { may_stop: None, reason: reason.into() }
    }
}

impl HealthAssessment {
    /// The advice for the member with this role and id. The id may be a guess, or unknown.
    pub(super) fn stop_advice(&self, role: Role, id: Option<i64>) -> StopAdvice {
        let roster = &self.roster;
        if !self.conflicts.is_empty() {
            return StopAdvice::unknown("The members contradict each other.");
        }
        if role == Role::Standalone {
            return StopAdvice::no("It is the only server: clients wait until it is back.");
        }
        let is_voter = id.is_some_and(|id| roster.is_voter(id));
        if role == Role::Observer && !is_voter {
            return StopAdvice::yes("An observer does not vote.");
        }
        if !roster.has_leader {
            return StopAdvice::no("There is no quorum. Start or repair the missing voters first.");
        }
        let ready = filter_ids(&roster.caught_up, |other| Some(other) != id);
        let count = ready.iter().filter(|other| roster.is_voter(**other)).count();
        let remain = format!("{count} of {} voters would remain", roster.voter_count());
        match roster.is_quorum(&ready) {
            None => StopAdvice::unknown("It is unknown which voters form a quorum."),
            Some(true) => self.stop_advice_from_links(id, &ready, &remain),
            Some(false) if role == Role::NotPolled => {
                StopAdvice::unknown("The quorum may depend on it, but it is missing from --server.")
            }
            Some(false) if roster.is_quorum(&(&ready | &roster.unreported)) == Some(true) => {
                StopAdvice::unknown("The quorum depends on voters that are missing from --server.")
            }
            Some(false) => {
                let missing = self.describe_missing_voters(id);
                StopAdvice::no(format!("{remain}, which is not a quorum.{missing}"))
            }
        }
    }

    /// The advice if the members in `ready` are numerous enough. It is yes if the links that are
    /// known to work suffice, and no if even all links that may work do not.
    fn stop_advice_from_links(
        &self,
        id: Option<i64>,
        ready: &BTreeSet<i64>,
        remain: &str,
    ) -> StopAdvice {
        let roster = &self.roster;
        let running =
            filter_ids(&roster.running, |other| Some(other) != id && roster.is_voter(other));
        let electable = if roster.is_zab() { running.clone() } else { BTreeSet::new() };
        let is_up = |a, b| self.links.state(a, b) == LinkState::Up;
        let may_be_up = |a, b| self.links.state(a, b) != LinkState::Down;

        let worst_case = RemainingVoters {
            ready,
            leader: self.remaining_leader(ready),
            electable: &electable,
            is_quorum: &|voters| roster.is_quorum(voters) == Some(true),
            is_up: &is_up,
            may_be_up: &may_be_up,
        };
        if worst_case.can_commit() {
            let leads = id.is_some() && id == roster.leader && !roster.is_totem();
            let result = if leads { "and elect a new leader" } else { "which is a quorum" };
            return StopAdvice::yes(format!("{remain}, {result}."));
        }

        let best_case = RemainingVoters { is_up: &may_be_up, ..worst_case };
        if best_case.can_commit() {
            let unknown = self.describe_links(LinkState::Unknown, &running);
            return StopAdvice::unknown(format!(
                "{remain}, but they may not reach each other.{unknown}"
            ));
        }

        let down = self.describe_links(LinkState::Down, &running);
        StopAdvice::no(format!("{remain}, but their links would not sustain a quorum.{down}"))
    }

    /// The leader, if it keeps leading when only the members in `ready` remain.
    fn remaining_leader(&self, ready: &BTreeSet<i64>) -> Option<i64> {
        if self.roster.is_totem() {
            return None; // the members form a new ring whenever one of them leaves
        }
        self.roster.leader.filter(|leader| ready.contains(leader))
    }

    /// One sentence for each link between two of `members` that is in this state.
    fn describe_links(&self, state: LinkState, members: &BTreeSet<i64>) -> String {
        let mut text = String::new();
        for link in self.links.between(members, state) {
            text += &format!(" {}.", link.describe());
        }
        text
    }

    /// Names the other voters that do not count, and quorum rules other than a majority.
    fn describe_missing_voters(&self, id: Option<i64>) -> String {
        let roster = &self.roster;
        let mut text = String::new();
        // With guessed ids, the text could name the wrong members.
        if roster.addresses.are_all_certain() {
            let others = filter_ids(&roster.voters(), |voter| Some(voter) != id);
            let absent = &others - &roster.in_sync;
            let behind = &absent & &roster.running;
            let silent = &absent - &roster.running;
            if !behind.is_empty() {
                text += &format!(" Not caught up, or without a vote: {}.", join_list(behind));
            }
            if !silent.is_empty() {
                text += &format!(" No report from: {}.", join_list(silent));
            }
        }
        if let Some(rule) = roster.non_majority_rule() {
            text += &format!(" {rule}.");
        }
        text
    }
}
