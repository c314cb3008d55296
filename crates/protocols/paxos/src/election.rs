//! Leader election by connectivity. Each voter reports which peers it receives messages from. A
//! voter can become leader if it can both send to and receive from a quorum.
//!
//! A voter that has lost its leader is *free*. It reports this immediately, and again at every
//! heartbeat interval. A free voter *stands* (starts a ballot) if it has two-way connections to
//! enough free voters to form a quorum. Its log need not be up to date, because it learns the
//! missing values from that quorum.
//!
//! ```text
//! quorum-loss       all, even leader 5, reach only 1:   5 steps down, 1 stands
//! constrained       the same, and 1 is behind:          1 stands, and learns from the others
//! chained           2 - 1 - 3, 3 leads:                 2 is free, 1 is not: nothing changes
//! ```
//! If several voters could stand, the one with the highest priority does so immediately, and the
//! others wait for their turn. If two ballots still block each other, a random back-off resolves
//! the conflict.
//!
//! Source: Ng, Haridi, Carbone, "Omni-Paxos: Breaking the barriers of partial connectivity", 2023.

use crate::core::{CommonMemberState, TimerKind};
use crate::engine::{Paxos, Role};
use crate::members::MembersAndQuorums;
use crate::message::Message;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use replication::{LeaderSearchTimer, emit, random_below};
use std::collections::BTreeMap;
use std::time::Duration;
use trace::EnsembleEvent as Event;

/// A voter's connectivity report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct ConnectivityReport {
    /// The highest round that the sender has seen.
    pub(crate) round: u64,
    /// The last slot that the sender knows to be chosen.
    pub(crate) chosen: u64,
    /// [`crate::Config::priority`].
    pub(crate) priority: u32,
    /// Whether the sender would follow a new leader.
    pub(crate) is_free: bool,
    /// The voters that the sender receives reports from.
    pub(crate) receives_from: Vec<NodeId>,
}

/// The connectivity reports of the other voters, and this member's election state.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct ElectionState {
    /// Each voter's last report and its arrival time.
    reports: BTreeMap<NodeId, (Time, ConnectivityReport)>,
    /// Whether this member's last report said that it is free.
    reported_free: bool,
    /// Whether the set of reachable voters has changed since this member's last report.
    has_changed: bool,
    /// The time since which a quorum has been willing to follow this member.
    supported_since: Option<Time>,
    /// The earliest time at which this member may start a ballot. It is set after a failed ballot,
    /// and while another member prepares a ballot.
    not_before: Time,
    /// The number of consecutive failed ballots.
    failures: u32,
    /// This member's handover attempts to voters with a higher priority. For each voter: the number
    /// of attempts, and the earliest time for a retry. An entry is removed when that voter is seen
    /// to lead.
    hand_overs: BTreeMap<NodeId, (u32, Time)>,
}

impl ElectionState {
    /// Resets the election state, because a leader was found.
    pub(crate) fn reset_election(&mut self) {
        (self.supported_since, self.failures, self.not_before) = (None, 0, Time::ZERO);
    }

    /// Records an attempt to hand over leadership to a voter with a higher priority. Every failed
    /// attempt interrupts writes, so the wait before the next attempt doubles.
    pub(crate) fn record_hand_over(&mut self, to: NodeId, now: Time, timeout: Duration) {
        let (attempts, retry_at) = self.hand_overs.entry(to).or_default();
        *attempts = (*attempts + 1).min(HAND_OVER_DOUBLINGS_MAX);
        *retry_at = now + timeout * (2 << *attempts);
    }

    /// Records that this voter has become leader, which resets the back-off for handovers to it.
    pub(crate) fn record_leader(&mut self, leader: NodeId) {
        self.hand_overs.remove(&leader);
    }

    /// Drops the report of a member that has disconnected or reconnected.
    pub(crate) fn remove_report(&mut self, node: NodeId) {
        self.has_changed |= self.reports.remove(&node).is_some();
    }

    /// Delays this member's own ballot, so that another member that is preparing a ballot has time
    /// to become leader.
    pub(crate) fn defer_ballot(&mut self, until: Time) {
        (self.not_before, self.supported_since) = (until, None);
    }

    /// Delays the next ballot after a failed one, by a random time whose bound doubles each time.
    fn back_off(state: &mut CommonMemberState, now: Time) {
        let limits = state.config.limits;
        state.connectivity.failures = (state.connectivity.failures + 1).min(FAILURES_MAX);
        let longest = (limits.heartbeat / 2 * (1 << state.connectivity.failures))
            .min(limits.election_timeout);
        state.connectivity.not_before = now + random_below(&mut state.rng, longest);
        state.connectivity.supported_since = None;
    }

    /// The highest chosen slot that any connected member without a leader has reported, and the id
    /// of that member.
    pub(crate) fn highest_chosen(
        &self,
        now: Time,
        state: &CommonMemberState,
    ) -> Option<(u64, NodeId)> {
        let free = self.reports.keys().filter_map(|node| {
            let report = self.report_of(*node, now, state).filter(|report| report.is_free)?;
            state.links.link_to(*node).map(|_| (report.chosen, *node))
        });
        free.max()
    }

    /// A voter's last report, unless it has expired.
    fn report_of(
        &self,
        node: NodeId,
        now: Time,
        state: &CommonMemberState,
    ) -> Option<&ConnectivityReport> {
        let (at, report) = self.reports.get(&node)?;
        (now.since(*at) < state.config.limits.election_timeout).then_some(report)
    }
}

/// Ranks the voters that could lead. The fields are compared in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct CandidateRank {
    priority: u32,
    /// A leader that lags far behind must catch up before any client can write.
    is_nearly_current: bool,
    node: NodeId,
}

impl CandidateRank {
    const LOWEST: CandidateRank =
        CandidateRank { priority: 0, is_nearly_current: false, node: NodeId(0) };
}

impl Paxos {
    /// Whether this member would follow a new leader.
    fn would_follow_new_leader(&self, now: Time) -> bool {
        match &self.role {
            Role::Leading(_) | Role::Halted => false,
            Role::Following => {
                self.core.service.leader().is_none() && !self.core.has_live_leader(now)
            }
            Role::Preparing(_) => !self.core.has_live_leader(now),
        }
    }

    /// This member's current report.
    fn connectivity_report(&self, now: Time) -> ConnectivityReport {
        let state = &self.core;
        let receives_from = state.connectivity.reports.keys().copied();
        ConnectivityReport {
            round: state.seen,
            chosen: state.log.last_chosen_slot(),
            priority: state.config.priority,
            is_free: self.would_follow_new_leader(now),
            receives_from: receives_from
                .filter(|node| state.connectivity.report_of(*node, now, state).is_some())
                .collect(),
        }
    }

    fn broadcast_connectivity(&mut self, now: Time, out: &mut Vec<Output>) {
        let members = self.core.members();
        let me = self.core.me();
        if !self.core.takes_part_in_elections() {
            return;
        }
        let report = self.connectivity_report(now);
        (self.core.connectivity.reported_free, self.core.connectivity.has_changed) =
            (report.is_free, false);
        let message = Message::Reach(report);
        for node in members.configuration.voters().filter(|node| *node != me) {
            if let Some(link) = self.core.links.link_to(node) {
                self.core.links.send(link, &message, Lsn::ZERO, out);
            }
        }
    }

    /// Sends a report to a voter as soon as the connection is ready, because the voter may be
    /// waiting for the report.
    pub(crate) fn send_connectivity_to(
        &mut self,
        node: NodeId,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if self.core.takes_part_in_elections() && self.core.log.members().1.is_voter(node) {
            let message = Message::Reach(self.connectivity_report(now));
            self.core.links.send(link, &message, Lsn::ZERO, out);
        }
    }

    /// Responds to a voter's report if this member sends no periodic reports to that voter. That
    /// happens when this member has missed a reconfiguration, and so does not know that the sender,
    /// or this member itself, has become a voter.
    pub(crate) fn reply_with_connectivity(
        &mut self,
        to: NodeId,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let gets_reports =
            self.core.takes_part_in_elections() && self.core.log.members().1.is_voter(to);
        if !gets_reports && self.core.may_vote() {
            let message = Message::ReachBack(self.connectivity_report(now));
            self.core.links.send(link, &message, Lsn::ZERO, out);
        }
    }

    /// Handles another voter's report.
    pub(crate) fn connectivity_received(
        &mut self,
        from: NodeId,
        report: ConnectivityReport,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let state = &mut self.core.connectivity;
        let left =
            report.is_free && self.core.service.leader().is_some_and(|(node, _)| node == from);
        self.core.seen = self.core.seen.max(report.round);
        state.has_changed |= state.reports.insert(from, (now, report)).is_none();
        if left {
            self.leader_lost("the leader stepped down".to_owned(), now, out);
        }
    }

    /// Sends the periodic report.
    pub(crate) fn connectivity_report_due(&mut self, now: Time, out: &mut Vec<Output>) {
        self.core
            .timers
            .set(TimerKind::ConnectivityReport, now + self.core.config.limits.heartbeat);
        self.core.persist_chosen(out);
        self.broadcast_connectivity(now, out);
        if self.would_follow_new_leader(now) {
            self.report_leader_search(now, out);
        }
    }

    /// Sends a connectivity report if a change cannot wait for the periodic one, and starts a
    /// ballot if it is this member's turn.
    pub(crate) fn advance_election(&mut self, now: Time, out: &mut Vec<Output>) {
        let is_free = self.would_follow_new_leader(now);
        if is_free != self.core.connectivity.reported_free
            || (is_free && self.core.connectivity.has_changed)
        {
            self.broadcast_connectivity(now, out);
        }
        if is_free && matches!(self.role, Role::Following) && self.may_start_ballot() {
            self.try_start_ballot(now, out);
        }
    }

    /// Whether this member may begin a ballot: it is a voter, has not lost its disk, and is not
    /// receiving a snapshot.
    pub(crate) fn may_start_ballot(&self) -> bool {
        self.core.takes_part_in_elections() && !self.core.snapshot_fetcher.is_active()
    }

    /// Starts a ballot if a quorum would follow this member, and no higher-ranked voter is about to
    /// start one.
    fn try_start_ballot(&mut self, now: Time, out: &mut Vec<Output>) {
        let members = self.core.members();
        let backers = self.supporters(&members, now);
        let backs = |node: NodeId| backers.contains_key(&node);
        let state = &self.core;
        // A member that has lost its disk takes no part in elections, but it does follow a leader.
        let is_lost =
            |node| state.links.link_to(node).is_some_and(|link| !state.links.peer_may_vote(link));
        let accepts = |node: NodeId| backs(node) || is_lost(node) && state.counts_lost_members();
        if !members.is_promise_quorum(backs) || !members.is_accept_quorum(accepts) {
            self.core.connectivity.supported_since = None;
            return;
        }
        let limits = self.core.config.limits;
        let since = *self.core.connectivity.supported_since.get_or_insert(now);
        let own = backers.get(&self.core.me());
        let better = backers.values().filter(|rank| Some(*rank) > own).count();
        let turn = limits.heartbeat / 2 * u32::try_from(better).unwrap_or(u32::MAX);
        let at = self.core.connectivity.not_before.max(since + turn);
        if now >= at {
            self.start_ballot(false, now, out);
        } else {
            self.core.timers.set(TimerKind::Election, at);
        }
    }

    /// The voters that would follow this member, with their ranks. They are this member itself, and
    /// every voter that has no leader and has a two-way connection to this member. Voters that
    /// could not lead have the lowest rank.
    fn supporters(
        &self,
        members: &MembersAndQuorums,
        now: Time,
    ) -> BTreeMap<NodeId, CandidateRank> {
        let me = self.core.me();
        let own_report = self.connectivity_report(now);
        let mut free = BTreeMap::from([(me, &own_report)]);
        for node in members.configuration.voters().filter(|node| *node != me) {
            if let Some(report) = self.core.connectivity.report_of(node, now, &self.core)
                && self.core.links.link_to(node).is_some()
                && report.is_free
                && report.receives_from.contains(&me)
            {
                free.insert(node, report);
            }
        }
        let furthest = free.values().map(|report| report.chosen).max().unwrap_or(0);
        let lag_max = self.core.config.limits.recent_entries as u64;
        let mut ranks = BTreeMap::new();
        for (&node, report) in &free {
            let would_follow = |other: NodeId| {
                other == node
                    || (free.contains_key(&other) && report.receives_from.contains(&other))
            };
            let can_lead =
                members.is_promise_quorum(would_follow) && members.is_accept_quorum(would_follow);
            let is_nearly_current = report.chosen + lag_max >= furthest;
            let rank = CandidateRank { priority: report.priority, is_nearly_current, node };
            ranks.insert(node, if can_lead { rank } else { CandidateRank::LOWEST });
        }
        ranks
    }

    /// Abandons this member's ballot and backs off.
    pub(crate) fn abandon_ballot(&mut self, now: Time, out: &mut Vec<Output>) {
        ElectionState::back_off(&mut self.core, now);
        self.become_follower(out);
    }

    /// The voter to which this leader should hand over: one with a higher priority that has the
    /// whole log and is connected to a quorum in both directions. If there are several, it is the
    /// last of those with the highest priority.
    pub(crate) fn preferred_leader(&self, now: Time) -> Option<NodeId> {
        let Role::Leading(leader) = &self.role else { return None };
        let state = &self.core;
        let mut preferred = None;
        let mut highest_priority = 0;
        for node in state.log.members().1.configuration.voters() {
            let Some(report) = state.connectivity.report_of(node, now, state) else { continue };
            let is_candidate = report.priority > state.config.priority
                && self.can_take_over(node, report, now)
                && leader.has_accepted(node, state.log.last_chosen_slot());
            if is_candidate && report.priority >= highest_priority {
                preferred = Some(node);
                highest_priority = report.priority;
            }
        }
        preferred
    }

    /// Whether a voter is connected to both quorums, and the delay after the last hand-over to it
    /// has passed.
    fn can_take_over(&self, node: NodeId, report: &ConnectivityReport, now: Time) -> bool {
        if let Some((_, retry_at)) = self.core.connectivity.hand_overs.get(&node)
            && now < *retry_at
        {
            return false;
        }
        let is_connected = |other| self.is_connected_both_ways(node, report, other, now);
        let members = self.core.log.members().1;
        members.is_promise_quorum(is_connected) && members.is_accept_quorum(is_connected)
    }

    /// Whether `node`, which has sent `report`, and `other` receive each other's messages.
    ///
    /// It is not enough that `node` receives messages. It sends its `Prepare` on its outgoing
    /// connections, and only the receiving members can confirm that those connections work.
    fn is_connected_both_ways(
        &self,
        node: NodeId,
        report: &ConnectivityReport,
        other: NodeId,
        now: Time,
    ) -> bool {
        if other == node {
            return true;
        }
        if !report.receives_from.contains(&other) {
            return false;
        }
        if other == self.core.me() {
            // The report has arrived here.
            return true;
        }
        let others_report = self.core.connectivity.report_of(other, now, &self.core);
        others_report.is_some_and(|report| report.receives_from.contains(&node))
    }

    /// Reports a long search for a leader in the trace.
    fn report_leader_search(&mut self, now: Time, out: &mut Vec<Output>) {
        let timeout = self.core.config.limits.election_timeout;
        let Some(since_ms) = LeaderSearchTimer::poll(&mut self.core.leader_search, now, timeout)
        else {
            return;
        };
        let members = self.core.members();
        let backers = self.supporters(&members, now);
        let voters = members.configuration.voters();
        let (voted, missing) = voters.partition(|node| backers.contains_key(node));
        let round = self.core.seen.cast_signed();
        emit(Event::ElectionStalled { round, since_ms, voted, missing }, out);
    }
}

/// The back-off stops growing after this many failed ballots.
const FAILURES_MAX: u32 = 6;
/// The wait after a failed handover grows from 4 to 32 election timeouts.
const HAND_OVER_DOUBLINGS_MAX: u32 = 4;
