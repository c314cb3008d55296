//! Elections: requesting, granting and counting votes.
//!
//! Invariants: no member votes twice in a term, even across crashes. A vote for another member is
//! therefore sent only when term and vote are durable, and a candidate counts its own vote only
//! once that vote is durable. A PreVote changes no term and no vote on either side.
//! Source: dissertation, sections 3.4, 3.6 and 9.6.

use crate::core::CommonMemberState;
use crate::engine::{Raft, Role};
use crate::follower::Follower;
use crate::frames::Message;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use replication::emit;
use std::collections::BTreeMap;
use trace::EnsembleEvent as Event;

/// A candidate or pre-candidate.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Candidate {
    pub(crate) kind: CampaignKind,
    /// When this stage of the campaign began. A candidate that wins reports how long the stage
    /// took.
    pub(crate) since: Time,
    /// The voters that have answered, and whether they agreed. This member's own vote is included
    /// once that vote is durable.
    votes: BTreeMap<NodeId, bool>,
}

/// The kinds of a campaign. `PreVote` is followed by `Election` if a quorum agrees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum CampaignKind {
    /// PreVote: the member asks whether it would be elected, and changes nothing.
    PreVote,
    /// The member has begun a new term, and asks for votes in it.
    Election,
    /// Like `Election`, but requested by the leader, so voters take part even though that leader is
    /// alive.
    Transfer,
}

/// The fields of a candidate's request: see `Message::Vote`.
pub(crate) struct VoteRequest {
    pub(crate) term: u64,
    pub(crate) last_index: u64,
    pub(crate) last_term: u64,
    pub(crate) pre: bool,
    pub(crate) transfer: bool,
}

impl Candidate {
    /// Whether this is a PreVote.
    pub(crate) fn is_pre_vote(&self) -> bool {
        self.kind == CampaignKind::PreVote
    }

    pub(crate) fn has_vote_of(&self, node: NodeId) -> bool {
        self.votes.get(&node) == Some(&true)
    }

    /// The request that every voter gets.
    fn vote_request(&self, state: &CommonMemberState) -> Message {
        let pre = self.kind == CampaignKind::PreVote;
        let term = if pre { state.term + 1 } else { state.term };
        let (last_index, last_term) = (state.log.last_index(), state.log.last_term());
        let transfer = self.kind == CampaignKind::Transfer;
        Message::Vote { term, last_index, last_term, pre, transfer }
    }
}

impl Raft {
    /// Begins a campaign, and asks every voter that can be reached.
    pub(crate) fn campaign(&mut self, kind: CampaignKind, now: Time, out: &mut Vec<Output>) {
        debug_assert!(!matches!(self.role, Role::Leader(_)), "a leader does not campaign");
        let state = &mut self.core;
        state.service.reset(out);
        let (round, zxid) = (state.term.cast_signed(), state.log.last_at());
        if kind != CampaignKind::PreVote {
            state.enter_term(state.term + 1, out);
            state.vote_for(state.config.me, out);
            let epoch = state.log.last_term().cast_signed();
            emit(Event::ElectionStarted { round: round + 1, zxid, epoch }, out);
        }
        state.last_contact = None;
        state.reset_election_timer(now);
        let mut votes = BTreeMap::new();
        if kind == CampaignKind::PreVote {
            votes.insert(state.config.me, true);
        }
        let candidate = Candidate { kind, since: now, votes };
        let request = candidate.vote_request(state);
        let configuration = state.configuration();
        for node in configuration.members().filter(|node| configuration.is_voter(*node)) {
            if let Some(link) = state.links.link_to(node) {
                state.links.send(link, &request, Lsn::ZERO, out);
            }
        }
        self.role = Role::Candidate(candidate);
    }

    /// Requests the vote of a voter whose connection did not become ready until the campaign had
    /// begun.
    pub(crate) fn request_vote_on_connect(
        &mut self,
        node: NodeId,
        link: LinkId,
        out: &mut Vec<Output>,
    ) {
        let Role::Candidate(candidate) = &self.role else { return };
        if self.core.log.configuration().1.is_voter(node) {
            let request = candidate.vote_request(&self.core);
            self.core.links.send(link, &request, Lsn::ZERO, out);
        }
    }

    /// Answers a candidate's request, or ignores it.
    pub(crate) fn handle_vote_request(
        &mut self,
        from: NodeId,
        link: LinkId,
        request: &VoteRequest,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if !request.transfer && self.refuses_new_leader(now) {
            if request.pre {
                self.send_vote_response(link, true, false, out);
            }
            return; // its later term would depose a healthy leader
        }
        if request.pre {
            let grants = request.term > self.core.term && self.would_vote(from, request);
            let term = if grants { request.term } else { self.core.term };
            let message = Message::VoteResponse { term, pre: true, granted: grants };
            let after = self.core.hard_state_lsn;
            return self.core.links.send(link, &message, after, out);
        }
        if request.term > self.core.term {
            if self.would_vote(from, request) {
                self.become_follower_in_term(request.term, now, out);
            } else {
                self.follow_refused_term(request.term, now, out);
            }
        }
        let is_free = match self.core.vote {
            Some(vote) => vote == from,
            None => self.is_leaderless(),
        };
        let grants = request.term == self.core.term && is_free && self.would_vote(from, request);
        if grants {
            self.core.vote_for(from, out);
            self.core.reset_election_timer(now);
        }
        self.send_vote_response(link, false, grants, out);
    }

    /// Like [`Raft::become_follower_in_term`], but lets a running election timer expire as planned.
    /// Otherwise candidates that cannot win could postpone, term after term, the one that can.
    fn follow_refused_term(&mut self, term: u64, now: Time, out: &mut Vec<Output>) {
        if let Role::Leader(_) = &self.role {
            return self.become_follower_in_term(term, now, out);
        }
        self.enter_later_term(term, out);
        self.core.service.reset(out);
        self.role = Role::Follower(Follower::default());
    }

    fn send_vote_response(
        &mut self,
        link: LinkId,
        pre: bool,
        granted: bool,
        out: &mut Vec<Output>,
    ) {
        let message = Message::VoteResponse { term: self.core.term, pre, granted };
        let after = self.core.hard_state_lsn;
        self.core.links.send(link, &message, after, out);
    }

    /// Whether this member could vote for a candidate with this log.
    fn would_vote(&self, from: NodeId, request: &VoteRequest) -> bool {
        let (state, log) = (&self.core, &self.core.log);
        // A candidate with an empty log has only the configuration that its host gave it, so it
        // could bootstrap a separate ensemble. Vote for such a candidate only if it is a voter in
        // this member's configuration.
        let founds = request.last_index == 0 && !log.configuration().1.is_voter(from);
        // A member that has lost its disk may still vote, because the candidate knows about the
        // loss, and counts the vote only where that is safe.
        let has_ensemble = !state.links.admission.is_empty();
        has_ensemble && !founds && log.is_up_to_date(request.last_term, request.last_index)
    }

    /// Whether this member refuses to elect another leader, because it leads or has had recent
    /// contact with its leader.
    fn refuses_new_leader(&self, now: Time) -> bool {
        let has_leader = match &self.role {
            Role::Leader(_) => true,
            Role::Follower(_) | Role::Candidate(_) => self.core.has_live_leader(now),
            Role::Halted => false,
        };
        has_leader && self.core.config.has_leader_stickiness()
    }

    fn is_leaderless(&self) -> bool {
        matches!(self.role, Role::Follower(_)) && self.core.service.leader().is_none()
    }

    /// Counts a voter's answer, if it belongs to the present campaign.
    pub(crate) fn handle_vote_response(
        &mut self,
        (from, link): (NodeId, LinkId),
        (term, pre): (u64, bool),
        granted: bool,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if term > self.core.term && !(pre && granted) {
            return self.become_follower_in_term(term, now, out);
        }
        let Role::Candidate(candidate) = &mut self.role else { return };
        let is_pre = candidate.kind == CampaignKind::PreVote;
        let is_current = match (is_pre, granted) {
            (true, true) => term == self.core.term + 1,
            (true, false) | (false, _) => term == self.core.term,
        };
        if pre == is_pre && is_current {
            let counts = self.core.links.peer_may_vote(link) || self.core.is_one_of_two_voters();
            candidate.votes.insert(from, granted && counts);
        }
    }

    /// Ends the campaign if it is won or lost.
    pub(crate) fn check_election_result(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Candidate(candidate) = &mut self.role else { return };
        let me = self.core.me();
        let is_durable = self.core.is_hard_state_durable();
        let configuration = self.core.configuration();
        if candidate.kind != CampaignKind::PreVote && is_durable {
            candidate.votes.insert(me, true);
        }
        let voted = |node: &NodeId, how: bool| candidate.votes.get(node) == Some(&how);
        let is_won = configuration.is_quorum(|node| voted(&node, true));
        // The campaign is lost if the voters that have not refused are too few for a quorum.
        let is_lost = !configuration.is_quorum(|node| !voted(&node, false));
        match candidate.kind {
            CampaignKind::PreVote if is_won => {
                self.campaign(CampaignKind::Election, now, out);
                self.check_election_result(now, out);
            }
            CampaignKind::Election | CampaignKind::Transfer if is_won && is_durable => {
                self.become_leader(now, out);
            }
            CampaignKind::PreVote | CampaignKind::Election | CampaignKind::Transfer if is_lost => {
                self.become_follower(now, out);
            }
            CampaignKind::PreVote | CampaignKind::Election | CampaignKind::Transfer => {}
        }
    }

    /// The members that voted for this one.
    pub(crate) fn supporters(&self) -> Vec<NodeId> {
        let Role::Candidate(candidate) = &self.role else { return Vec::new() };
        candidate.votes.iter().filter(|(_, granted)| **granted).map(|(node, _)| *node).collect()
    }
}
