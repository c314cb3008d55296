//! Replication to the other members, and the leader's record of their progress.
//!
//! ```text
//!                accepted there | in flight   | still to be sent
//! slots          1  2  3  4  5  | 6  7  8  9  | 10  11  12
//!                            ^accepted          ^next   ^proposed
//! ```
//! A member reports its log position when it starts to follow. The leader sends the values after
//! that position in a pipeline, which is possible because a connection is ordered and lossless
//! while it lasts.

use super::readmission::ReadmissionProgress;
use super::{Leader, ResponseHandlerResult};
use crate::core::CommonMemberState;
use crate::engine::{Paxos, Role};
use crate::frames::encode_accept_frame;
use crate::message::{Message, SnapshotBase};
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use replication::{InflightWindow, emit};
use std::time::Duration;
use trace::{EnsembleEvent as Event, SyncMethod};

/// The replication state of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum ReplicationState {
    /// The member has not reported its position yet.
    Waiting,
    /// The leader sends values as soon as they are proposed, up to the limits of the window.
    Streaming,
    /// The leader has sent a snapshot up to this slot, because the member's next slot is compacted
    /// away.
    State(u64),
}

/// A leader's record of one member.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Progress {
    pub(crate) state: ReplicationState,
    next: u64,
    /// The slot up to which the member has either accepted this leader's values or knows that they
    /// are chosen.
    pub(crate) matched: u64,
    /// Whether the member counts towards a quorum; false after it has lost its disk.
    pub(super) votes: bool,
    pub(super) readmission: Option<ReadmissionProgress>,
    /// Whether the member had been silent for an election timeout at the time of the last
    /// heartbeat.
    is_silent: bool,
    window: InflightWindow,
    /// The last chosen slot sent to the member.
    commit_sent: u64,
    /// The last heartbeat round that the member acknowledged.
    pub(super) round: u64,
    /// When the member last responded.
    pub(crate) last_contact: Time,
    /// The last slot of the leader's log when the member began to follow. When the member reaches
    /// this slot, the leader emits a trace event that the member has joined.
    joins_at: Option<u64>,
    /// The slot of the snapshot that the member was sent, if it has not caught up since. The window
    /// then does not limit what it is sent.
    restores_from: Option<u64>,
}

impl Progress {
    /// The initial progress, which gives the member an election timeout to respond.
    pub(super) fn new(now: Time) -> Progress {
        Progress {
            state: ReplicationState::Waiting,
            next: 0,
            matched: 0,
            votes: true,
            readmission: None,
            is_silent: false,
            window: InflightWindow::default(),
            commit_sent: 0,
            round: 0,
            last_contact: now,
            joins_at: None,
            restores_from: None,
        }
    }

    /// The last slot for which the member counts towards a quorum.
    pub(super) fn quorum_counted_slot(&self) -> u64 {
        if self.votes { self.matched } else { 0 }
    }

    /// Whether the member is responsive, has caught up and may vote.
    pub(crate) fn is_synced(&self) -> bool {
        self.has_caught_up() && !self.is_silent && self.votes
    }

    /// Whether it has caught up on its current connection, and so may be serving clients.
    pub(crate) fn has_caught_up(&self) -> bool {
        self.state == ReplicationState::Streaming && self.joins_at.is_none()
    }

    /// Updates this record when a heartbeat is due.
    pub(super) fn on_heartbeat_tick(&mut self, now: Time, timeout: Duration) {
        self.is_silent = now.since(self.last_contact) >= timeout;
        self.readmission.iter_mut().for_each(|step| step.is_sent = false);
    }

    /// Whether the values that follow a snapshot are still too many for a window of `bytes_max`.
    pub(crate) fn has_backlog(&self, bytes_max: usize) -> bool {
        self.restores_from.is_some() && self.window.has_backlog(bytes_max)
    }

    /// Resets the replication state after a connection loss, because everything that was in flight
    /// is lost too.
    fn disconnected(&mut self) {
        let Progress { round, last_contact, votes, .. } = *self;
        *self = Progress { round, votes, ..Progress::new(last_contact) };
    }
}

/// An `Accept` that is encoded once for all members that need the same values.
pub(super) struct EncodedAccept {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) size: usize,
    pub(super) frame: Bytes,
}

impl Paxos {
    /// Announces the leadership on a new connection. The member responds with its position.
    pub(crate) fn announce_leadership(
        &mut self,
        node: NodeId,
        link: LinkId,
        out: &mut Vec<Output>,
    ) {
        let Role::Leading(leader) = &mut self.role else { return };
        let Some(progress) = leader.peers.get_mut(&node) else { return };
        progress.disconnected();
        let (ballot, chosen, round) =
            (leader.ballot, self.core.log.last_chosen_slot(), leader.reads.round());
        let message = Message::Lead { ballot, chosen, round, beat: false };
        self.core.links.send(link, &message, Lsn::ZERO, out);
    }

    /// Handles the loss of the connection to a member.
    pub(crate) fn follower_lost(&mut self, node: NodeId, reason: String, out: &mut Vec<Output>) {
        let Role::Leading(leader) = &mut self.role else { return };
        leader.unreported.remove(&node); // the peer will get a new `Prepare` and report all votes
        if let Some(progress) = leader.peers.get_mut(&node) {
            progress.disconnected();
            emit(Event::LearnerLost { learner: node, reason }, out);
        }
    }

    /// Handles the position of a member that starts to follow.
    pub(crate) fn follow_received(
        &mut self,
        from: NodeId,
        upto: u64,
        now: Time,
        out: &mut Vec<Output>,
    ) -> ResponseHandlerResult {
        let Role::Leading(leader) = &mut self.role else { return Ok(()) };
        let (proposed, log) = (leader.proposed, &self.core.log);
        let Some(progress) = leader.peers.get_mut(&from) else { return Ok(()) };
        if upto > proposed {
            return Err(format!(
                "the member reported slot {upto}, but the last proposed slot is {proposed}"
            ));
        }
        leader.is_chosen_current = false;
        progress.matched = upto;
        progress.votes = self.core.links.is_able_to_vote(from);
        progress.last_contact = now;
        progress.commit_sent = 0;
        progress.restores_from.take_if(|slot| *slot > upto);
        if progress.restores_from.is_some() {
            progress.window.release_upto(upto); // the values after the snapshot are in flight
        } else {
            progress.next = upto + 1;
            progress.window.clear();
        }
        progress.joins_at = Some(proposed);
        progress.state = ReplicationState::Streaming;
        if upto >= log.base_slot() {
            let (learner, method) = (from, SyncMethod::Diff);
            let (from, upto) = (log.zxid_at(upto), log.delivery_position().at);
            emit(Event::LearnerSynced { learner, method, from, upto }, out);
        }
        report_caught_up(&self.core, from, progress, out);
        Ok(())
    }

    /// A member has accepted values.
    pub(crate) fn accepted_received(
        &mut self,
        from: NodeId,
        upto: u64,
        now: Time,
        out: &mut Vec<Output>,
    ) -> ResponseHandlerResult {
        let Role::Leading(leader) = &mut self.role else { return Ok(()) };
        let proposed = leader.proposed;
        let Some(progress) = leader.peers.get_mut(&from) else { return Ok(()) };
        if upto > proposed {
            return Err(format!(
                "the member accepted slot {upto}, but the last proposed slot is {proposed}"
            ));
        }
        leader.is_chosen_current = false;
        progress.matched = progress.matched.max(upto);
        progress.last_contact = now;
        progress.window.release_upto(upto);
        report_caught_up(&self.core, from, progress, out);
        Ok(())
    }

    /// A member has answered a heartbeat.
    pub(crate) fn heartbeat_response_received(&mut self, from: NodeId, round: u64, now: Time) {
        let Role::Leading(leader) = &mut self.role else { return };
        if let Some(progress) = leader.peers.get_mut(&from) {
            progress.last_contact = now;
            progress.round = progress.round.max(round);
        }
    }
}

/// Reports in the trace that a member has caught up.
#[inline]
fn report_caught_up(
    state: &CommonMemberState,
    learner: NodeId,
    progress: &mut Progress,
    out: &mut Vec<Output>,
) {
    if progress.joins_at.is_some_and(|slot| slot <= progress.matched)
        && !progress.has_backlog(state.config.limits.inflight_bytes_max)
    {
        progress.joins_at = None;
        progress.restores_from = None;
        emit(Event::LearnerJoined { learner }, out);
    }
}

impl Leader {
    /// Sends a heartbeat to every member. The responses confirm the leadership.
    pub(super) fn begin_heartbeat_round(
        &mut self,
        state: &mut CommonMemberState,
        beat: bool,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let (ballot, chosen) = (self.ballot, state.log.last_chosen_slot());
        let round = self.reads.begin_round(now);
        for (node, progress) in &mut self.peers {
            let Some(link) = state.links.link_to(*node) else { continue };
            progress.commit_sent = progress.commit_sent.max(chosen.min(progress.matched));
            let message = Message::Lead { ballot, chosen, round, beat };
            state.links.send(link, &message, Lsn::ZERO, out);
        }
    }

    /// Sends newly proposed values to every member that has already been sent all earlier values.
    pub(super) fn send_new_values(
        &mut self,
        state: &mut CommonMemberState,
        new: &EncodedAccept,
        out: &mut Vec<Output>,
    ) {
        let chosen = state.log.last_chosen_slot();
        for (node, progress) in &mut self.peers {
            if progress.next == new.first && may_send(state, progress, self.proposed) {
                send_accept(state, *node, progress, new, chosen, out);
            }
        }
    }

    /// Sends every member as much as its window allows.
    pub(super) fn replicate(&mut self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        let mut encoded_accept: Option<EncodedAccept> = None;
        let (ballot, proposed, chosen) = (self.ballot, self.proposed, state.log.last_chosen_slot());
        for (node, progress) in &mut self.peers {
            while may_send(state, progress, proposed) {
                let first = progress.next;
                if first <= state.log.base_slot() {
                    send_snapshot_to_member(state, ballot, *node, progress, out);
                    continue;
                }
                let again =
                    encoded_accept.take().filter(|encoded_accept| encoded_accept.first == first);
                let accept = again.unwrap_or_else(|| encode_accept(state, ballot, first, proposed));
                send_accept(state, *node, progress, &accept, chosen, out);
                encoded_accept = Some(accept);
            }
            let upto = chosen.min(progress.next.saturating_sub(1));
            if progress.state == ReplicationState::Streaming && progress.commit_sent < upto {
                progress.commit_sent = upto;
                if let Some(link) = state.links.link_to(*node) {
                    let message = Message::Chosen { ballot, chosen: upto };
                    state.links.send(link, &message, Lsn::ZERO, out);
                }
            }
        }
    }
}

fn may_send(state: &CommonMemberState, progress: &Progress, proposed: u64) -> bool {
    let limits = &state.config.limits;
    let window = (limits.inflight_max, limits.inflight_bytes_max);
    let is_due = progress.next <= proposed && progress.state != ReplicationState::Waiting;
    is_due && (progress.window.has_room(window) || progress.restores_from.is_some())
}

fn send_accept(
    state: &mut CommonMemberState,
    node: NodeId,
    progress: &mut Progress,
    accept: &EncodedAccept,
    chosen: u64,
    out: &mut Vec<Output>,
) {
    let Some(link) = state.links.link_to(node) else {
        progress.disconnected();
        return;
    };
    progress.next = accept.last + 1;
    match progress.restores_from {
        None => progress.window.sent(accept.last, accept.size),
        Some(_) => progress.window.sent_after_snapshot(accept.last, accept.size),
    }
    progress.commit_sent = progress.commit_sent.max(chosen.min(accept.last));
    state.links.send_frame(link, accept.frame.clone(), Lsn::ZERO, out);
}

/// Encodes an `Accept` with as many values as fit, but at least one.
fn encode_accept(
    state: &CommonMemberState,
    ballot: crate::ballot::Ballot,
    first: u64,
    proposed: u64,
) -> EncodedAccept {
    let max = state.config.limits.append_size_max;
    let count = usize::try_from(proposed + 1 - first).unwrap_or(usize::MAX);
    let (frame, run) =
        encode_accept_frame(state.log.last_chosen_slot(), (ballot, first), 0, |run| {
            for vote in state.log.votes_from(first).take(count) {
                if !run.has_room(&vote.value, max) {
                    break;
                }
                run.add(&vote.value);
            }
        });
    EncodedAccept { first, last: run.last(), size: frame.len(), frame }
}

/// Sends a snapshot to a member whose next values are compacted away.
fn send_snapshot_to_member(
    state: &mut CommonMemberState,
    ballot: crate::ballot::Ballot,
    node: NodeId,
    progress: &mut Progress,
    out: &mut Vec<Output>,
) {
    let Some(link) = state.links.link_to(node) else { return progress.disconnected() };
    let (position, members) = state.log.snapshot_base(&state.journal);
    let base =
        SnapshotBase { history: state.history_id(), mark: position, members: (*members).clone() };
    state.links.send_snapshot(link, &Message::State { ballot, begin: Box::new(base) }, out);
    progress.state = ReplicationState::State(position.slot);
    progress.next = position.slot + 1;
    progress.restores_from = Some(position.slot);
    progress.joins_at = None;
    progress.window.clear();
    let (learner, method, upto) = (node, SyncMethod::Snap, position.delivery.at);
    emit(Event::LearnerSynced { learner, method, from: base::Zxid::ZERO, upto }, out);
}
