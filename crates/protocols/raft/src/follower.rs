//! A follower: appends the leader's entries and acknowledges them once they are durable.
//!
//! Invariants: an entry is acknowledged only if it is known to be the leader's, and only when the
//! entry, all earlier entries and the term are durable. Committed entries are never replaced.
//! Non-voters follow in the same way (`non_voter`).
//! Source: dissertation, sections 3.5 and 3.8.

use crate::core::CommonMemberState;
use crate::engine::{Raft, Role};
use crate::frames::Message;
use crate::log::{Entry, EntryPayload};
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use replication::emit;
use trace::EnsembleEvent as Event;

/// A follower's replication state, which is reset when the leader or its connection is lost.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Follower {
    /// The last index acknowledged on the leader's connection.
    acknowledged: u64,
    /// Whether this member has yet to acknowledge an `Append` from the leader. Even an `Append`
    /// without new entries gets a response, because it may be a probe that the leader is waiting
    /// on.
    needs_ack: bool,
    /// Whether this member ignored entries from the current leader while it was installing an
    /// earlier leader's snapshot.
    has_ignored_entries: bool,
}

/// The fields of an `Append`, without its term.
pub(crate) struct AppendRequest {
    pub(crate) prev_index: u64,
    pub(crate) prev_term: u64,
    pub(crate) commit: u64,
    pub(crate) entries: Vec<Entry>,
}

/// The reason for closing a connection, for the trace.
pub(crate) type CloseReason = String;

impl Follower {
    /// The leader's snapshot is installed, and must be acknowledged.
    pub(crate) fn snapshot_installed(&mut self) {
        self.acknowledged = 0;
        self.needs_ack = true;
    }
}

impl Raft {
    /// Starts or continues to follow the sender of a message. Only the leader of the current term
    /// sends such a message.
    ///
    /// # Errors
    /// If another member is known to lead this term, which is a protocol violation.
    pub(crate) fn handle_leader_contact(
        &mut self,
        from: NodeId,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let term = self.core.term;
        match (&self.role, self.core.service.leader()) {
            (Role::Follower(_), Some((leader, _))) if leader != from => {
                return Err(format!(
                    "member {} leads term {term}, but member {} claims to",
                    leader.0, from.0
                ));
            }
            (Role::Follower(_), Some((_, on))) if on == link => {}
            (Role::Follower(_), _) => self.begin_following(from, link, out),
            (Role::Candidate(_), _) => {
                self.become_follower(now, out);
                self.begin_following(from, link, out);
            }
            (Role::Leader(_), _) => {
                return Err(format!(
                    "this member leads term {term}, but member {} claims to",
                    from.0
                ));
            }
            (Role::Halted, _) => {}
        }
        self.core.last_contact = Some(now);
        self.core.leader_search = None;
        self.core.reset_election_timer(now);
        Ok(())
    }

    /// Starts to follow a leader, or the same leader on a new connection.
    fn begin_following(&mut self, leader: NodeId, link: LinkId, out: &mut Vec<Output>) {
        self.role = Role::Follower(Follower::default());
        self.core.service.follow(leader, link, out);
        self.send_last_committed(link, out);
        emit(Event::EpochPromised { leader, epoch: self.core.term.cast_signed() }, out);
    }

    /// Appends the leader's entries, or rejects them. A rejection includes a hint: the index at
    /// which the logs may match.
    ///
    /// # Errors
    /// If no correct leader could have sent them.
    pub(crate) fn handle_append(
        &mut self,
        link: LinkId,
        append: AppendRequest,
        out: &mut Vec<Output>,
    ) -> Result<(), CloseReason> {
        let Role::Follower(follower) = &mut self.role else { return Ok(()) };
        let state = &mut self.core;
        if state.snapshot_fetcher.is_active() {
            follower.has_ignored_entries |= !append.entries.is_empty();
            return Ok(()); // nothing is appended while a snapshot is incoming
        }
        // The leader assumes a lossless connection and would not retransmit the ignored entries, so
        // close the connection.
        if follower.has_ignored_entries {
            return Err("entries were ignored during an earlier leader's snapshot".to_owned());
        }
        let AppendRequest { prev_index, prev_term, commit, entries } = append;
        state.service.note_commit(commit);
        let committed = state.log.committed();
        if state.log.contradicts(prev_index, prev_term) {
            return Err(stop_diverged(state, prev_index, out));
        }
        let agrees =
            prev_index <= committed || state.log.term(prev_index).is_some_and(|t| t == prev_term);
        if !agrees {
            let hint = state.log.find_conflict(prev_index, prev_term);
            let hint = Some(hint.unwrap_or(state.log.base()));
            let message = Message::AppendResponse { term: state.term, index: prev_index, hint };
            state.links.send(link, &message, state.hard_state_lsn, out);
            return Ok(());
        }
        let end = prev_index + entries.len() as u64;
        for (index, entry) in (prev_index + 1..).zip(entries) {
            append_entry(state, index, entry, out)?;
        }
        // Committed entries are in every later leader's log, so they match.
        state.matched = state.matched.max(end).max(state.log.committed());
        follower.needs_ack = true;
        self.commit_upto(commit, out);
        Ok(())
    }

    /// Commits up to the leader's commit index, but only as far as this log is known to match the
    /// leader's.
    pub(crate) fn commit_upto(&mut self, commit: u64, out: &mut Vec<Output>) {
        let Role::Follower(_) = &self.role else { return };
        let upto = commit.min(self.core.matched);
        if !self.core.snapshot_fetcher.is_active() && upto > self.core.log.committed() {
            self.core.log.commit(upto);
            self.core.log.deliver(&self.core.journal, out);
            self.core.service.release_answers(self.core.log.committed(), out);
        }
    }

    /// Answers the leader's heartbeat.
    pub(crate) fn handle_heartbeat(
        &mut self,
        link: LinkId,
        (commit, round): (u64, u64),
        beat: bool,
        out: &mut Vec<Output>,
    ) {
        self.core.service.note_commit(commit);
        self.commit_upto(commit, out);
        let state = &mut self.core;
        let message = Message::HeartbeatResponse { term: state.term, round };
        state.links.send(link, &message, state.hard_state_lsn, out);
        state.service.heartbeat(beat, out);
    }

    /// Acknowledges newly durable entries. Also lets the service start serving once it has applied
    /// two things: everything that was committed when this member joined, and an entry of the
    /// leader's term.
    pub(crate) fn advance_follower(&mut self, out: &mut Vec<Output>) {
        let Role::Follower(follower) = &mut self.role else { return };
        let state = &mut self.core;
        let Some((_, link)) = state.service.leader() else { return };
        if state.snapshot_fetcher.is_active() {
            return;
        }
        let upto = state.matched.min(state.log.durable_index(&state.journal));
        let is_new = upto > follower.acknowledged || (follower.needs_ack && upto == state.matched);
        if is_new && state.is_hard_state_durable() {
            follower.needs_ack = upto < state.matched;
            follower.acknowledged = upto;
            let message = Message::AppendResponse { term: state.term, index: upto, hint: None };
            state.links.send(link, &message, state.journal.durable, out);
        }
        if state.service.primary_link().is_some() {
            return;
        }
        let position = (state.log.committed(), state.log.committed_at());
        let is_caught_up = state.service.poll_caught_up::<Message>(
            position,
            &mut state.links,
            state.hard_state_lsn,
            out,
        );
        // Operators assume that a member that serves clients also votes. A member that has lost its
        // disk therefore does not serve until it is readmitted.
        if is_caught_up && state.votes && state.log.term(position.0) == Some(state.term) {
            state.service.become_replica(state.term, out);
        }
    }

    /// Handles the loss of the leader's connection. Without leases this member may elect another
    /// leader immediately.
    pub(crate) fn leader_lost(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        let Some((leader, _)) = self.core.service.leader() else { return };
        self.role = Role::Follower(Follower::default());
        self.core.service.report_leader_lost(reason, out);
        self.core.service.reset(out);
        if self.core.config.lease.is_none() {
            self.core.last_contact = None;
            self.core.schedule_early_election(leader, now);
        }
    }
}

/// Appends one entry from the leader. If the log already has an identical entry at that index, that
/// entry is kept. If it has a conflicting entry, that entry and all later ones are removed.
fn append_entry(
    state: &mut CommonMemberState,
    index: u64,
    entry: Entry,
    out: &mut Vec<Output>,
) -> Result<(), CloseReason> {
    if index <= state.log.committed() {
        let differs = state.log.contradicts(index, entry.term);
        return if differs { Err(stop_diverged(state, index, out)) } else { Ok(()) };
    }
    match state.log.term(index) {
        Some(term) if term == entry.term => return Ok(()),
        Some(_) => {
            state.log.truncate_from(index, &mut state.journal, out);
            // A correct leader never replaces its own entries, but a faulty one must not make this
            // member commit an index that is gone.
            state.matched = state.matched.min(index - 1);
        }
        None => {}
    }
    assert_eq!(index, state.log.last_index() + 1, "the log has no gap");
    let (term, at) = (state.log.last_term(), state.log.last_at());
    let follows = match entry.payload {
        EntryPayload::Item(_) => entry.at > at,
        EntryPayload::Items(_) => false, // Raft has an entry for each item
        EntryPayload::NoOp | EntryPayload::Configuration(_) => entry.at == at,
    };
    if !follows || entry.term < term || entry.term > state.term {
        let (entry_term, next) = (entry.term, entry.at);
        return Err(format!("entry {index} of term {entry_term} at {next} cannot follow {at}"));
    }
    state.log.append(entry, &mut state.journal, out);
    Ok(())
}

/// Stops this member, because it has committed an entry that differs from the leader's.
pub(crate) fn stop_diverged(
    state: &mut CommonMemberState,
    index: u64,
    out: &mut Vec<Output>,
) -> CloseReason {
    state.service.suspend(out);
    replication::halt_diverged(index, state.log.committed_at(), out)
}
