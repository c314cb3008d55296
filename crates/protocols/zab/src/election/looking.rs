//! The looking state: a member sends its vote, counts the votes of others, and decides the
//! election.
//!
//! Source: ZooKeeper's `FastLeaderElection`.

use super::count::{VotesByVoter, is_confirmed_by_leader, supporters};
use super::empty::{self, EmptyVoteGuard};
use super::mesh::ElectionLinks;
use super::vote::{ReceivedVote, Vote, encode_notification};
use crate::admission::VoteEvent;
use crate::core::{CommonMemberState, NOT_INITIALISED, emit_event, millis};
use crate::founding::EMPTY_HISTORY_RANK;
use base::{NodeId, Time};
use broadcast::Output;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trace::{EnsembleEvent as Event, OperatorNotice};
use wire::quorum::ServerState;

/// An election as one member sees it.
#[derive(Clone, Debug, Hash)]
pub(crate) struct LookingState {
    /// The best vote seen so far, which this member sends to the others.
    proposal: Vote,
    /// When the election began. The election's duration is reported once a leader is found.
    began: Time,
    /// The last vote of each voter in this round, including this member's own. Votes from members
    /// that already have a leader are included if they are for this round.
    received_votes: VotesByVoter,
    /// The last votes of members that already have a leader, from any round.
    established_votes: VotesByVoter,
    /// The last vote of each looking voter, with its arrival time. Used only if this member has no
    /// vote of its own.
    looking_votes: BTreeMap<NodeId, (ReceivedVote, Time)>,
    /// The time at which this member will return to an earlier round, provided that the voters are
    /// still in that round.
    rejoin_round_at: Option<Time>,
    /// The current interval between retransmissions of the vote.
    resend_interval: Duration,
    /// When to retransmit the vote, for members that missed it.
    resend_at: Time,
    /// When to connect again to the voters that have no connection. Retransmissions do that too,
    /// but after a long partition they are a minute apart.
    reconnect_at: Time,
    /// When the election will be decided unless a better vote arrives first. `None` while no quorum
    /// agrees.
    decide_at: Option<Time>,
    empty_guard: EmptyVoteGuard,
    /// For each voter that already has a leader and whose file lists different voters: that leader.
    other_leaders: BTreeMap<NodeId, NodeId>,
}

/// The outcome of an election: the winning vote, and the voters that agreed.
#[derive(Clone, Debug, Hash)]
pub(crate) struct ElectionOutcome {
    pub(crate) vote: Vote,
    pub(crate) supporters: BTreeSet<NodeId>,
}

impl LookingState {
    /// This member's candidate, and the voters that are known to vote for it. `None` if this member
    /// has no vote.
    pub(crate) fn tally(&self) -> Option<(NodeId, Vec<NodeId>)> {
        let agree = self.received_votes.iter().filter(|(_, it)| it.vote == self.proposal);
        (self.proposal != Vote::NONE)
            .then(|| (self.proposal.leader, agree.map(|(node, _)| *node).collect()))
    }

    /// Begins to vote in the current round.
    pub(crate) fn begin(
        state: &mut CommonMemberState,
        links: &mut ElectionLinks,
        now: Time,
        out: &mut Vec<Output>,
    ) -> LookingState {
        state.change_vote(VoteEvent::ElectionStarted);
        let (epoch, zxid) = state.history_rank();
        emit_event(Event::ElectionStarted { round: state.round, zxid, epoch }, out);
        let resend_interval = state.limits.notify_min;
        let mut looking = LookingState {
            proposal: Vote::for_self(state),
            began: now,
            received_votes: VotesByVoter::new(),
            established_votes: VotesByVoter::new(),
            looking_votes: BTreeMap::new(),
            rejoin_round_at: None,
            resend_interval,
            resend_at: now + resend_interval,
            reconnect_at: now + state.limits.tick,
            decide_at: None,
            empty_guard: EmptyVoteGuard::default(),
            other_leaders: BTreeMap::new(),
        };
        looking.broadcast_vote(state, links, out);
        looking.check_quorum(state, links, now);
        looking
    }

    /// The next time to retransmit the vote, decide the election or return to an earlier round.
    pub(crate) fn deadline(&self) -> Time {
        let next = self.resend_at.min(self.reconnect_at);
        [self.decide_at, self.rejoin_round_at].into_iter().flatten().fold(next, Time::min)
    }

    /// When the election began, for measuring its duration.
    pub(crate) fn started_at(&self) -> Time {
        self.began
    }

    /// The vote that this member currently sends.
    pub(crate) fn advertised_vote(&self, state: &CommonMemberState) -> Vote {
        if self.empty_guard.must_abstain(state) { Vote::NONE } else { self.proposal }
    }

    /// Sends the vote to all other voters and counts it as this member's own.
    pub(crate) fn broadcast_vote(
        &mut self,
        state: &mut CommonMemberState,
        links: &mut ElectionLinks,
        out: &mut Vec<Output>,
    ) {
        let message = encode_notification(
            state,
            &self.advertised_vote(state),
            state.round,
            ServerState::Looking,
        );
        for voter in state.ensemble.voters() {
            if voter == state.me {
                let vote = self.own_vote(state);
                self.received_votes.insert(voter, vote);
            } else {
                links.send(state, voter, message.clone(), out);
            }
        }
    }

    fn own_vote(&self, member_state: &CommonMemberState) -> ReceivedVote {
        let state = ServerState::Looking;
        ReceivedVote { vote: self.proposal, round: member_state.round, state, version: 2 }
    }

    /// Handles an expired deadline. Returns the outcome if the election is now decided.
    pub(crate) fn handle_timeout(
        &mut self,
        state: &mut CommonMemberState,
        links: &mut ElectionLinks,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Option<ElectionOutcome> {
        self.join_voters_round(state, links, now, out);
        self.check_quorum(state, links, now);
        if let Some(outcome) = self.outcome(state, now) {
            return Some(outcome);
        }
        if self.resend_at <= now {
            self.resend_interval = (self.resend_interval * 2).min(state.limits.notify_max);
            self.resend_at = now + self.resend_interval;
            if self.resend_interval >= STALLED_MIN {
                self.report_stalled_election(state, now, out);
            }
            self.reconnect_at = now + state.limits.tick;
            self.broadcast_vote(state, links, out);
        }
        if self.reconnect_at <= now {
            self.reconnect_at = now + state.limits.tick;
            links.dial_voters(state, now, out);
        }
        None
    }

    fn report_stalled_election(&self, state: &CommonMemberState, now: Time, out: &mut Vec<Output>) {
        let has_voted = |voter: &NodeId| self.received_votes.contains_key(voter);
        let (voted, missing): (_, Vec<_>) =
            state.ensemble.voters().into_iter().partition(has_voted);
        let is_founding = (self.proposal.epoch, self.proposal.zxid) == EMPTY_HISTORY_RANK;
        if is_founding && state.founds_with_all_voters() && !missing.is_empty() {
            let notice = OperatorNotice::FoundingAwaitsVoters { missing: missing.clone() };
            emit_event(Event::Notice(notice), out);
        }
        let since_ms = millis(now.since(self.began));
        emit_event(Event::ElectionStalled { round: state.round, since_ms, voted, missing }, out);
        state.log_founding_wait(out);
        state.log_voter_mismatch(out);
    }

    /// Counts the vote of a voter. Returns the outcome if that decides the election.
    pub(crate) fn handle_vote(
        &mut self,
        state: &mut CommonMemberState,
        links: &mut ElectionLinks,
        from: NodeId,
        heard: ReceivedVote,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Option<ElectionOutcome> {
        self.looking_votes.remove(&from);
        self.other_leaders.remove(&from);
        let abstained = self.empty_guard.must_abstain(state);
        if self.empty_guard.record_vote(state, from, &heard) && heard.is_looking() {
            emit_event(
                Event::Notice(OperatorNotice::VoteSuspended {
                    reason: empty::abstention_reason(state),
                }),
                out,
            );
        }
        match heard.state {
            ServerState::Looking => self.handle_looking_vote(state, links, from, heard, now, out),
            ServerState::Following | ServerState::Leading => {
                if state.peer_voter_lists.has_different_list(from) {
                    self.other_leaders.insert(from, heard.vote.leader);
                }
                let abstains =
                    self.empty_guard.must_abstain_for(state, &heard.vote, &self.proposal);
                let (me, settled) = (state.me, self.handle_established_vote(state, from, heard));
                // The other members may have elected this member without knowing that it has lost
                // entries, or that the configuration files conflict.
                let may_lead = |ElectionOutcome { vote, supporters }: &ElectionOutcome| {
                    vote.leader != me
                        || !(abstains
                            || overstates_own_history(state, vote)
                            || self.could_split_brain(state, links, supporters))
                };
                let may_found = |ElectionOutcome { vote, supporters }: &ElectionOutcome| {
                    state.may_found((vote.epoch, vote.zxid), supporters)
                };
                if let Some(outcome) = settled.filter(may_lead).filter(may_found) {
                    if abstains {
                        state.change_vote(VoteEvent::Abstained);
                    }
                    return Some(outcome);
                }
            }
            ServerState::Observing => return None,
        }
        if self.empty_guard.must_abstain(state) != abstained {
            self.broadcast_vote(state, links, out);
        }
        self.check_quorum(state, links, now);
        self.outcome(state, now)
    }

    fn handle_looking_vote(
        &mut self,
        state: &mut CommonMemberState,
        links: &mut ElectionLinks,
        from: NodeId,
        heard: ReceivedVote,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let names_a_voter =
            heard.vote.zxid != NOT_INITIALISED && is_eligible_candidate(state, &heard.vote);
        if names_a_voter && self.has_no_own_vote(state) {
            self.looking_votes.insert(from, (heard, now));
            self.join_voters_round(state, links, now, out);
        }
        if heard.round < state.round {
            // The sender is in an earlier round. If this member is a voter, it responds with its
            // vote for the current round.
            if !state.ensemble.is_voter(state.me) {
                return;
            }
            let message = encode_notification(
                state,
                &self.advertised_vote(state),
                state.round,
                ServerState::Looking,
            );
            return links.send(state, from, message, out);
        }
        if !names_a_voter {
            if heard.round > state.round {
                self.retract_echoed_vote(state, links, out);
            }
            return;
        }
        if heard.round > state.round {
            state.round = heard.round;
            self.received_votes.clear();
            let own = Vote::for_self(state);
            self.proposal = if heard.vote.beats(&own, state) { heard.vote } else { own };
            self.announce_changed_vote(state, links, out);
        } else if heard.vote.beats(&self.proposal, state) {
            self.proposal = heard.vote;
            self.announce_changed_vote(state, links, out);
        }
        self.received_votes.insert(from, heard);
    }

    /// Stops echoing a vote that no voter sends any more. This member cannot join a round whose
    /// candidate it rejects, and an empty voter waits for every vote of an earlier round.
    fn retract_echoed_vote(
        &mut self,
        state: &mut CommonMemberState,
        links: &mut ElectionLinks,
        out: &mut Vec<Output>,
    ) {
        let is_echo = Vote::for_self(state) == Vote::NONE && self.proposal != Vote::NONE;
        if is_echo && self.looking_votes.is_empty() {
            self.proposal = Vote::NONE;
            self.broadcast_vote(state, links, out);
        }
    }

    /// Whether the voters ignore this member's round, because it sends them no vote.
    fn has_no_own_vote(&self, state: &CommonMemberState) -> bool {
        Vote::for_self(state) == Vote::NONE || self.empty_guard.must_abstain(state)
    }

    /// Moves a member that has no vote of its own into the latest round of any connected voter, and
    /// makes it echo the best vote of that round.
    ///
    /// Such a member must vote, because a voter that knows of a later configuration may need it for
    /// a quorum and would otherwise wait indefinitely. Two rules prevent this member from switching
    /// rounds endlessly:
    /// - It considers the last votes of all voters together, instead of reacting to each message as
    ///   it arrives. Otherwise it would switch back and forth between the rounds of two voters that
    ///   cannot reach each other.
    /// - It returns to an earlier round only after a delay. Otherwise two members without a vote
    ///   would keep switching to each other's rounds, as fast as the network delivers their
    ///   messages.
    ///
    /// Deviation: ZooKeeper never returns to an earlier round.
    fn join_voters_round(
        &mut self,
        state: &mut CommonMemberState,
        links: &mut ElectionLinks,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let (lasts, lacks_vote) = (state.limits.notify_max * 2, self.has_no_own_vote(state));
        self.looking_votes.retain(|voter, (_, at)| {
            lacks_vote && links.is_connected(*voter) && now.since(*at) <= lasts
        });
        let words = self.looking_votes.iter().map(|(voter, (heard, _))| (*voter, *heard));
        let round = words.clone().map(|(_, heard)| heard.round).max();
        let Some(round) = round.filter(|round| *round != state.round) else {
            self.rejoin_round_at = None;
            return;
        };
        let pause = state.limits.notify_min;
        if round < state.round && *self.rejoin_round_at.get_or_insert(now + pause) > now {
            return;
        }
        self.rejoin_round_at = None;
        state.round = round;
        self.received_votes = words.filter(|(_, heard)| heard.round == round).collect();
        self.empty_guard.retain_compared_voters(|voter| self.received_votes.contains_key(voter));
        let votes = self.received_votes.values().map(|heard| heard.vote);
        let better = |best: Vote, vote: Vote| if vote.beats(&best, state) { vote } else { best };
        self.proposal = votes.fold(Vote::for_self(state), better);
        self.announce_changed_vote(state, links, out);
    }

    fn announce_changed_vote(
        &mut self,
        state: &mut CommonMemberState,
        links: &mut ElectionLinks,
        out: &mut Vec<Output>,
    ) {
        self.decide_at = None;
        let Vote { leader, zxid, epoch } = self.proposal;
        emit_event(Event::VoteChanged { round: state.round, leader, zxid, epoch }, out);
        self.broadcast_vote(state, links, out);
    }

    /// Counts the vote of a member that already has a leader. This member follows that leader on
    /// two conditions: a quorum of the committed configuration reports the same leader, and the
    /// leader itself confirms that it leads.
    ///
    /// This member may have seen a later configuration that no other member has. It does not wait
    /// for a quorum of that configuration, because such a quorum may need its own vote. Deviation:
    /// ZooKeeper requires a quorum of both configurations, so in this case its member never joins.
    fn handle_established_vote(
        &mut self,
        state: &mut CommonMemberState,
        from: NodeId,
        heard: ReceivedVote,
    ) -> Option<ElectionOutcome> {
        if !is_eligible_candidate(state, &heard.vote) {
            return None;
        }
        let leader = heard.vote.leader;
        if heard.round == state.round {
            self.received_votes.insert(from, heard);
            let supporters = supporters(&self.received_votes, &heard);
            if state.ensemble.is_committed_quorum(&supporters)
                && is_confirmed_by_leader(state, &self.received_votes, leader, heard.round)
            {
                return Some(ElectionOutcome { vote: heard.vote, supporters });
            }
        }
        self.established_votes.insert(from, heard);
        let supporters = supporters(&self.established_votes, &heard);
        let is_quorum = state.ensemble.is_committed_quorum(&supporters)
            || state.peer_voter_lists.is_quorum_for(leader, &supporters);
        if is_quorum && is_confirmed_by_leader(state, &self.established_votes, leader, heard.round)
        {
            state.round = heard.round;
            return Some(ElectionOutcome { vote: heard.vote, supporters });
        }
        if heard.state == ServerState::Leading
            && leader == from
            && state.ensemble.oracle_chose_other()
        {
            state.round = heard.round;
            return Some(ElectionOutcome { vote: heard.vote, supporters });
        }
        None
    }

    /// Checks whether a quorum agrees with this member's vote, and sets how long to wait for a
    /// better one. There is no wait if every other voter agrees or is unreachable.
    fn check_quorum(&mut self, state: &CommonMemberState, links: &ElectionLinks, now: Time) {
        let supporters = supporters(&self.received_votes, &self.own_vote(state));
        let could_split = self.could_split_brain(state, links, &supporters);
        if !self.has_enough_supporters(state, &supporters)
            || could_split
            || self.empty_guard.must_abstain(state)
        {
            self.decide_at = None;
            return;
        }
        let nobody_else = state.ensemble.voters().iter().all(|voter| {
            supporters.contains(voter) || *voter == state.me || links.is_unreachable(*voter)
        });
        // In an ensemble of two voters with an oracle, a member that has just started may lack
        // entries that the other voter committed alone. This member therefore gives the other voter
        // time to start too. Deviation: ZooKeeper proceeds immediately and loses those entries.
        let is_new = state.elected_vote == Vote::NONE && !state.ensemble.is_quorum(&supporters);
        let latest = match nobody_else {
            _ if is_new => now.max(self.began + state.limits.sync_time()),
            true => now,
            false => now + state.limits.finalize_wait,
        };
        self.decide_at = Some(self.decide_at.map_or(latest, |at| at.min(latest)));
    }

    /// Whether these supporters can make the proposed member the leader. If that member has a later
    /// epoch, the lists in force that this member knows of may be outdated.
    fn has_enough_supporters(
        &self,
        state: &CommonMemberState,
        supporters: &BTreeSet<NodeId>,
    ) -> bool {
        let Vote { epoch, zxid, .. } = self.proposal;
        let is_quorum = state.ensemble.can_decide(supporters)
            || (epoch > state.current_epoch && state.ensemble.is_configured_quorum(supporters));
        is_quorum
            && self.proposal != Vote::NONE
            && !overstates_own_history(state, &self.proposal)
            && state.may_found((epoch, zxid), supporters)
    }

    /// Whether members with a different configuration file have a leader other than the proposed
    /// one, or could elect such a leader.
    fn could_split_brain(
        &self,
        state: &CommonMemberState,
        links: &ElectionLinks,
        supporters: &BTreeSet<NodeId>,
    ) -> bool {
        let has_other_leader = |(voter, leader): (&NodeId, &NodeId)| {
            state.peer_voter_lists.has_different_list(*voter) && *leader != self.proposal.leader
        };
        state.peer_voter_lists.has_competing_quorum(supporters, links)
            || self.other_leaders.iter().any(has_other_leader)
    }

    fn outcome(&self, state: &CommonMemberState, now: Time) -> Option<ElectionOutcome> {
        self.decide_at.filter(|at| *at <= now)?;
        let supporters = supporters(&self.received_votes, &self.own_vote(state));
        Some(ElectionOutcome { vote: self.proposal, supporters })
    }
}

/// Whether the candidate in this vote may lead. The candidate must be a voter with a known address.
/// A vote for this member counts only if this member can also vote for itself. If it cannot, the
/// vote dates from before this member lost its disk, and this member would lead with an empty
/// history. Deviation: ZooKeeper accepts such a vote.
fn is_eligible_candidate(state: &CommonMemberState, vote: &Vote) -> bool {
    if state.ensemble.peer_addresses(vote.leader).is_none() {
        return false;
    }
    state.ensemble.is_voter(vote.leader)
        && (vote.leader != state.me || Vote::for_self(state) != Vote::NONE)
}

/// Whether a vote for this member names a later history than it has. The member cast that vote
/// before a restart on another disk, and must not lead with it, because no voter has compared its
/// present history. The voters that hold the vote fail to connect, and begin a new round.
fn overstates_own_history(state: &CommonMemberState, vote: &Vote) -> bool {
    vote.leader == state.me && (vote.epoch, vote.zxid) > state.history_rank()
}

/// Once the retransmission interval reaches this value, the election has lasted for seconds, and
/// each retransmission is reported in the trace.
const STALLED_MIN: Duration = Duration::from_secs(3);
