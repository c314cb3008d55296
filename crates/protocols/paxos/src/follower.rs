//! A follower: votes for its leader's proposals and delivers the chosen values.
//!
//! Non-voters follow in the same way, but the leader does not count their votes. Invariants: a vote
//! is acknowledged only when it is durable. The follower marks a slot as chosen only if it knows
//! that its log holds the leader's value in that slot, because a vote from an older ballot may be
//! for another value.

use crate::ballot::Ballot;
use crate::core::TimerKind;
use crate::engine::{CloseReason, Paxos, Role};
use crate::message::Message;
use crate::run::VoteRun;
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use replication::emit;
use trace::EnsembleEvent as Event;

impl Paxos {
    /// Checks the ballot of a message from a leader. If the ballot is current, this member follows
    /// the sender, and the result is true.
    ///
    /// # Errors
    /// If no correct member could have sent the message.
    pub(crate) fn handle_leader_contact(
        &mut self,
        from: NodeId,
        link: LinkId,
        ballot: Ballot,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<bool, CloseReason> {
        if ballot < self.core.promised {
            let message = Message::Nack { ballot, promised: self.core.promised };
            self.core.links.send(link, &message, self.core.promise_lsn, out);
            return Ok(false);
        }
        if ballot.node != from || from == self.core.me() {
            return Err(format!("member {} claims to lead ballot {ballot}", from.0));
        }
        if ballot > self.core.promised {
            self.yield_to_ballot(ballot, out);
        }
        let is_new = match &self.role {
            Role::Following => self.core.service.leader() != Some((from, link)),
            Role::Preparing(_) | Role::Leading(_) | Role::Halted => {
                return Err(format!("{ballot} is this member's own ballot"));
            }
        };
        if is_new {
            self.check_outdated_sole_voter(out)?;
            self.begin_following(from, link, out);
        }
        self.core.last_contact = Some(now);
        self.core.leader_search = None;
        self.core.timers.set(TimerKind::Election, now + self.core.config.limits.election_timeout);
        Ok(true)
    }

    /// Starts to follow a leader, and reports this member's log position so that the leader knows
    /// where to start sending.
    fn begin_following(&mut self, leader: NodeId, link: LinkId, out: &mut Vec<Output>) {
        let state = &mut self.core;
        state.service.follow(leader, link, out);
        state.unacknowledged.clear();
        state.connectivity.reset_election();
        state.connectivity.record_leader(leader);
        let epoch = state.promised.round.cast_signed();
        emit(Event::EpochPromised { leader, epoch }, out);
        if !self.core.snapshot_fetcher.is_active() {
            self.send_last_chosen(link, out);
            self.send_log_position(link, out);
        }
    }

    /// Reports to the leader how far this member's log matches the leader's log. The report is sent
    /// once those slots are durable.
    pub(crate) fn send_log_position(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let state = &mut self.core;
        state.matched = state.matched.max(state.log.last_chosen_slot());
        state.unacknowledged.clear();
        let (ballot, upto, votes) = (state.promised, state.matched, state.may_vote());
        let message = Message::Follow { ballot, upto, votes };
        state.links.send(link, &message, state.journal.lsn, out);
    }

    /// Votes for a run: the values of consecutive slots.
    ///
    /// # Errors
    /// If the run would leave a gap in the log.
    pub(crate) fn accept_received(
        &mut self,
        (chosen, run): (u64, VoteRun),
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let Role::Following = self.role else { return Ok(()) };
        let state = &mut self.core;
        if state.snapshot_fetcher.is_active() {
            return Ok(()); // nothing is appended while a snapshot is incoming
        }
        assert_eq!(run.ballot, state.promised, "an acceptor never votes below its promise");
        let (first, last) = (run.first, run.last());
        if first > state.matched + 1 || last < first {
            return Err(format!("slots {first} to {last} do not follow slot {}", state.matched));
        }
        state.service.note_commit(chosen);
        // Earlier chosen slots must take effect first: see `CommonMemberState::mark_chosen`.
        state.mark_chosen(chosen.min(state.matched), out);
        state.log.accept_run(run, Vec::new(), &mut state.journal, out);
        state.matched = state.matched.max(last);
        self.mark_chosen_upto(chosen, out);
        // The acknowledgement waits until all records written so far are durable, not only the
        // votes. If the run extends past a reconfiguration, one of those records marks the
        // reconfiguration as chosen. This member must not lose that record, because the old members
        // may shut down as soon as this vote counts.
        self.core.unacknowledged.push_back((self.core.journal.lsn, last));
        Ok(())
    }

    /// Acknowledges the votes that have become durable. A message that waited for the disk in the
    /// connection would also delay the writes that this member forwards.
    pub(crate) fn acknowledge_durable_votes(&mut self, out: &mut Vec<Output>) {
        let state = &mut self.core;
        let durable =
            state.unacknowledged.partition_point(|(lsn, _)| *lsn <= state.journal.durable);
        let last = state.unacknowledged.drain(..durable).next_back();
        if let (Some((after, upto)), Some((_, link))) = (last, state.service.leader()) {
            state.links.send(link, &Message::Accepted { ballot: state.promised, upto }, after, out);
        }
    }

    /// Marks slots as chosen up to the leader's last chosen slot, but only as far as this log is
    /// known to match the leader's.
    pub(crate) fn mark_chosen_upto(&mut self, chosen: u64, out: &mut Vec<Output>) {
        let Role::Following = self.role else { return };
        self.core.service.note_commit(chosen);
        let upto = chosen.min(self.core.matched);
        if !self.core.snapshot_fetcher.is_active() && upto > self.core.log.last_chosen_slot() {
            self.core.mark_chosen(upto, out);
            self.core.service.release_answers(self.core.log.last_chosen_slot(), out);
        }
    }

    /// Answers the leader's heartbeat.
    pub(crate) fn heartbeat_received(
        &mut self,
        link: LinkId,
        (chosen, round): (u64, u64),
        beat: bool,
        out: &mut Vec<Output>,
    ) {
        self.mark_chosen_upto(chosen, out);
        let state = &mut self.core;
        let message = Message::Led { ballot: state.promised, round };
        state.links.send(link, &message, state.promise_lsn, out);
        state.service.heartbeat(beat, out);
    }

    /// Lets the service start serving clients once it has caught up. The service must have applied
    /// two things: everything that was chosen when this member began to follow, and a value that
    /// the current leader itself proposed.
    pub(crate) fn advance_follower(&mut self, out: &mut Vec<Output>) {
        let state = &mut self.core;
        if state.service.leader().is_none() {
            return;
        }
        if state.snapshot_fetcher.is_active() || state.service.primary_link().is_some() {
            return;
        }
        let place = state.log.delivery_position();
        let position = (state.log.last_chosen_slot(), place.at);
        let is_caught_up = state.service.poll_caught_up::<Message>(
            position,
            &mut state.links,
            state.promise_lsn,
            out,
        );
        // Wait for readmission, because operators assume that a serving member also votes.
        if is_caught_up
            && state.may_vote()
            && state.is_reconfiguration_complete()
            && place.origin == Some(state.promised)
        {
            state.service.become_replica(state.promised.round, out);
        }
    }

    /// Handles the loss of the leader or of the connection to it. Without leases, this member may
    /// follow a new leader immediately.
    pub(crate) fn leader_lost(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        self.core.service.report_leader_lost(reason, out);
        self.core.service.reset(out);
        self.core.timers.clear(TimerKind::Election);
        if self.core.config.lease.is_none() {
            self.core.last_contact = None;
        } else if let Some(last_contact) = self.core.last_contact {
            let free = last_contact + self.core.config.limits.election_timeout;
            self.core.timers.set(TimerKind::Election, free.max(now));
        }
    }
}
