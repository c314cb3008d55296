//! Election notifications from other members: which ones count, and how this member responds.

use super::{Role, Zab};
use crate::admission::report_refusal;
use crate::election::{ReceivedNotification, ReceivedVote, Vote, encode_notification};
use crate::founding::history_conflict_reason;
use crate::learner::is_observer;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use trace::Refusal;
use wire::quorum::ServerState;

impl Zab {
    /// Handles bytes received on an election connection.
    pub(super) fn handle_election_bytes(
        &mut self,
        link: LinkId,
        bytes: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        for notification in self.mesh.handle_bytes(&mut self.core, link, bytes, out) {
            if let Err(refusal) = self.check_sender_history(&notification, now, out) {
                return self.refuse_foreign_member(link, notification.from, refusal, now, out);
            }
            if let Err(refusal) = self.check_sender_disk(&notification, now, out) {
                return self.refuse_foreign_member(link, notification.from, refusal, now, out);
            }
            self.core.compare_peer_settings(notification.from, &notification.settings, out);
            if let Some(text) = &notification.configuration {
                self.adopt_configuration(text, now, out);
                let is_new = self.core.record_peer_voters(notification.from, text, out);
                // The sender's voter list differs. Restart the election, because this member may
                // have adopted a vote that the sender cannot accept.
                if is_new && matches!(self.role, Role::Looking(_)) {
                    self.become_looking(now, out);
                }
            }
            self.handle_notification(notification.from, notification.vote, now, out);
        }
    }

    /// Compares the sender's history with this member's. This member leaves its role if that
    /// reveals a conflict, and votes again if it resolves the last one.
    ///
    /// # Errors
    /// The reason to log if the sender belongs to another ensemble.
    fn check_sender_history(
        &mut self,
        notification: &ReceivedNotification,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), Refusal> {
        if let Some(report) = &notification.report {
            self.core.check_forced_recovery(report)?;
            let had_conflict = self.core.has_history_conflict();
            self.core.check_history_conflict(notification.from, report, out);
            if self.core.has_history_conflict() != had_conflict {
                self.restart_election(history_conflict_reason(notification.from), now, out);
            }
            if self.core.outranks_empty_peer(report) {
                return Ok(());
            }
        }
        self.core.check_peer_founding(notification.report.as_ref())?;
        self.core.check_identity(notification.identity, notification.report.as_ref())
    }

    /// Compares the sender's disk generations with this member's.
    ///
    /// # Errors
    /// The reason to log if the sender is a replaced host.
    fn check_sender_disk(
        &mut self,
        notification: &ReceivedNotification,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), Refusal> {
        let Some(report) = &notification.report else { return Ok(()) };
        let addresses = self.core.announced_addresses(notification);
        self.core.check_sender_host(notification.from, report, &addresses)?;
        if self.core.compare_generations(notification.from, report, addresses.first(), out) {
            self.restart_election("this member's disk is outdated".to_owned(), now, out);
        }
        Ok(())
    }

    /// Closes the connection to a member of another ensemble, or to a replaced host. A notification
    /// is sent first, so that the peer can log the reason too. If the peer's identity is only
    /// tentative, the notification makes the peer join this ensemble instead.
    fn refuse_foreign_member(
        &mut self,
        link: LinkId,
        from: NodeId,
        refusal: Refusal,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let (state, vote, round) = self.reported_vote();
        let frame = encode_notification(&self.core, &vote, round, state);
        out.push(Output::Send { link, frame, after: Lsn::ZERO });
        let reason = report_refusal(from, refusal, out);
        self.mesh.close_with_reason(link, Some(from), reason, out);
        self.looking.remove(&from);
        self.core.peer_voter_lists.remove_peer(from);
        self.reachability_changed(now, out);
    }

    /// Handles a vote from another member.
    pub(super) fn handle_notification(
        &mut self,
        from: NodeId,
        received: ReceivedVote,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let (state, vote, round) = self.reported_vote();
        let is_voter = self.core.ensemble.is_voter(from);
        let counts = is_voter && !self.core.has_history_conflict();
        if let (Role::Looking(looking), true) = (&mut self.role, counts) {
            let (member_state, links) = (&mut self.core, &mut self.mesh);
            let outcome = looking.handle_vote(member_state, links, from, received, now, out);
            return self.apply_election_outcome(outcome, now, out);
        }
        self.looking.remove(&from);
        if is_voter && received.is_looking() {
            self.looking.insert(from, received);
            if self.is_joining_former_leader(from, &received) {
                return self.restart_election("the leader has stepped down".to_owned(), now, out);
            }
        }
        if is_voter && let Role::Leading(leader_state) = &mut self.role {
            leader_state.record_vote(&self.core, from, &received);
            // If the same fault recurs after each election, the leader's tick sets the pace.
            let is_urgent = !self.core.was_deserted || self.has_better_candidate();
            if is_urgent && self.step_down_if_deserted(now, out) {
                return;
            }
        }
        // A looking member normally expects a response. The exception is a message from a voter to
        // a non-voter. Voters query only other voters, so such a message is already a response,
        // unless the sender has missed the reconfiguration that took this member's vote.
        let looks = matches!(self.role, Role::Looking(_));
        let may_be_asked =
            self.core.ensemble.is_voter(self.core.me) || self.core.reconfig && !looks;
        if received.is_looking() && (!is_voter || may_be_asked) {
            let message = encode_notification(&self.core, &vote, round, state);
            // Rate limit: two looking members that each consider the other a non-voter would
            // respond to each other endlessly.
            let pause = looks.then_some(self.core.limits.notify_min);
            self.mesh.reply_to_looking_peer(&mut self.core, from, message, (now, pause), out);
        }
        if let (Role::Leading(leader_state), true) = (&self.role, self.looking.contains_key(&from))
        {
            let ended = leader_state.handle_elector_looking(&self.core, from, now, out);
            self.leave_role_if_ended(ended, now, out);
        }
    }

    /// Whether this member is joining a leader that has since begun another election, or has
    /// restarted. If it went on, it could miss every election, or wait on a dead connection.
    fn is_joining_former_leader(&self, from: NodeId, received: &ReceivedVote) -> bool {
        let Role::Learning(learner) = &self.role else { return false };
        // [`Zab::step_down`] stays out of an election by joining the likely winner.
        let awaits_successor = learner.is_leader_designated && self.core.failed_joins <= 1;
        learner.leader == from
            && received.round != self.core.elected_round
            && !learner.is_active()
            && !awaits_successor
    }

    /// Begins an election if this member was elected, but so many of its voters have left that it
    /// cannot be established. Returns whether it did.
    pub(super) fn step_down_if_deserted(&mut self, now: Time, out: &mut Vec<Output>) -> bool {
        let Role::Leading(leader_state) = &self.role else { return false };
        let Some(voter) = leader_state.lost_supporter(&self.core, &self.mesh) else { return false };
        leader_state.warn_if_reconfiguration_blocks(&self.core, out);
        self.core.was_deserted = true;
        if self.has_better_candidate() {
            self.close_role(format!("server {} votes for a better candidate", voter.0), out);
            // In a new round, this member could win the same votes first and lose them again.
            self.vote_in_current_round(now, out);
        } else {
            let reason = format!("server {} has left, and the others are no quorum", voter.0);
            self.restart_election(reason, now, out);
        }
        true
    }

    /// Whether a looking voter names a better candidate than the elected one. That happens if this
    /// member could not reach that candidate, and therefore ended the election without waiting.
    fn has_better_candidate(&self) -> bool {
        self.looking.values().any(|received| {
            received.round >= self.core.elected_round
                && received.vote.beats(&self.core.elected_vote, &self.core)
        })
    }

    /// Tells a candidate that this member has voted for it, but has another leader. The candidate
    /// may have been elected with that vote, and would wait for this member.
    pub(super) fn withdraw_vote(&mut self, candidate: NodeId, out: &mut Vec<Output>) {
        if candidate == self.core.me || !self.mesh.is_connected(candidate) {
            return;
        }
        let (state, vote, round) = self.reported_vote();
        if state != ServerState::Looking && vote.leader != candidate {
            let message = encode_notification(&self.core, &vote, round, state);
            self.mesh.send(&mut self.core, candidate, message, out);
        }
    }

    /// Follows a change of this member's address or founding, so that no new connection gets an
    /// outdated notification.
    #[inline]
    pub(super) fn refresh_election_links(&mut self, was_provisional: bool, out: &mut Vec<Output>) {
        if matches!(self.role, Role::Halted) {
            return;
        }
        if self.mesh.listen_if_listed(&self.core, out) && !matches!(self.role, Role::Looking(_)) {
            // A member that has moved would take its old addresses from a stored notification.
            self.mesh.clear_last_messages();
        }
        if was_provisional && self.core.founding.provisional.is_none() {
            // A member with data and without an identity would refuse a provisional ensemble.
            self.announce_state(out);
        }
    }

    /// Sends a notification to the other voters, so that they learn this member's generation and
    /// founding stage. A member without a leader does that with its next vote.
    pub(super) fn announce_state(&mut self, out: &mut Vec<Output>) {
        let (state, vote, round) = self.reported_vote();
        if state == ServerState::Looking {
            return;
        }
        let (me, message) = (self.core.me, encode_notification(&self.core, &vote, round, state));
        for voter in self.core.ensemble.voters().into_iter().filter(|voter| *voter != me) {
            self.mesh.send(&mut self.core, voter, message.clone(), out);
        }
    }

    /// The state, vote and round that this member reports to others.
    fn reported_vote(&self) -> (ServerState, Vote, i64) {
        let member_state = &self.core;
        let state = match &self.role {
            Role::Looking(looking) => {
                return (
                    ServerState::Looking,
                    looking.advertised_vote(member_state),
                    member_state.round,
                );
            }
            Role::Learning(_) if is_observer(member_state) => ServerState::Observing,
            Role::Learning(_) => ServerState::Following,
            Role::Leading(_) => ServerState::Leading,
            Role::Halted => ServerState::Looking,
        };
        (state, member_state.elected_vote, member_state.elected_round)
    }

    /// During an election, adopts a later configuration that another member reports as committed.
    /// Deviation: this member ignores a configuration that is older than the one in its service's
    /// state. Otherwise a removed member that starts with configuration version 0 could adopt an
    /// outdated configuration from a member that missed the reconfiguration. These two members
    /// could then elect a leader under the outdated configuration.
    fn adopt_configuration(&mut self, text: &str, now: Time, out: &mut Vec<Output>) {
        if !self.core.reconfig || !matches!(self.role, Role::Looking(_)) {
            return;
        }
        let Some(membership) = self.core.parse_configuration(text) else { return };
        if self.core.is_replaced_in(&membership) {
            return;
        }
        // A member that waits to be added has stored only the ids of the voters in force. It needs
        // their addresses, also if its state shows the uncommitted entry that adds it.
        let is_needed = self.core.is_joining
            && membership.version() == self.core.ensemble.active_voter_lists().version;
        if !is_needed && membership.version() < self.core.shown_configuration {
            return;
        }
        let changed = !self.core.ensemble.committed.has_same_members(&membership);
        if !self.core.activate_configuration(membership, out) {
            return;
        }
        if changed {
            self.mesh.listen(&self.core, out);
            self.become_looking(now, out);
        }
    }
}
