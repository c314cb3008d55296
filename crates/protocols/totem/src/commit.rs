//! Commit: the commit token of a new ring makes two rotations before any member uses the ring.
//!
//! The node with the smallest id creates the commit token. In the first rotation, each member adds
//! the state of its old ring and thereby agrees to the new ring. When the token returns, all
//! members have agreed to exactly this ring. In the second rotation, each member learns of this
//! agreement and enters recovery. If the token is lost in the meantime, the ring is abandoned, and
//! the next ring gets a larger number.

use crate::contract::Output;
use crate::message::{CommitToken, CommitTokenMember, Message, OldRingState, Token};
use crate::recovery::RecoveryState;
use crate::ring::{ProtocolState, Ring, TimerKind};
use crate::ring_id::RingId;
use crate::ring_state::{RingOrderingState, successor};
use base::{NodeId, Time};
use bytes::Bytes;
use std::collections::BTreeSet;

/// A ring that is being committed and is not in use yet.
#[derive(Clone, Debug, Hash)]
pub(crate) struct PendingRing {
    pub(crate) ring: RingId,
    members: Vec<NodeId>,
    /// The hop number of the commit token at its last visit.
    hop: u64,
    /// The commit token, while it waits for the ring number to become durable.
    blocked: Option<CommitToken>,
}

impl PendingRing {
    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        self.members.iter().copied().collect()
    }
}

impl Ring {
    /// Creates a ring of these members, all of which have agreed.
    pub(crate) fn form_ring(
        &mut self,
        now: Time,
        members: BTreeSet<NodeId>,
        out: &mut Vec<Output>,
    ) {
        // The numbers between `highest` and the new ring number stay unused, so that nodes that
        // know different ring numbers do not choose the same one.
        let ring =
            RingId { seq: self.highest_ring_number + RING_STEP, representative: self.config.me };
        let entries =
            members.into_iter().map(|node| CommitTokenMember { node, old_ring: None }).collect();
        self.add_state_to_commit_token(now, CommitToken { ring, hop: 0, entries }, out);
    }

    /// Handles a commit token.
    pub(crate) fn handle_commit_token(
        &mut self,
        now: Time,
        commit: CommitToken,
        out: &mut Vec<Output>,
    ) {
        match &mut self.state {
            ProtocolState::Gather(gather) => {
                let is_agreed = gather.members().into_iter().eq(commit.members());
                if is_agreed
                    && commit.ring.seq > self.installed_ring.id.seq
                    && !commit.is_complete()
                {
                    self.add_state_to_commit_token(now, commit, out);
                } else if commit.ring.seq > self.highest_ring_number {
                    // The other members are waiting for this node to commit, but its sets of known
                    // and failed nodes have changed since it agreed. Send a Join that carries the
                    // new ring's number, so that the other members abandon the new ring.
                    self.highest_ring_number = commit.ring.seq;
                    self.send_join(now, out);
                }
            }
            ProtocolState::Commit(ring) => {
                let is_ours = commit.ring == ring.ring && commit.members() == ring.members;
                if is_ours && commit.hop > ring.hop && commit.is_complete() {
                    self.begin_recovery(now, commit, out);
                }
            }
            // The token has returned to the representative a second time, so every member knows
            // that all have agreed.
            ProtocolState::Recovery(recovery) => {
                let is_first = recovery.new_ring.members.first() == Some(&self.config.me);
                let is_back = commit.ring == recovery.new_ring.id && commit.hop > recovery.hop;
                if is_back && is_first && !recovery.has_token {
                    self.create_first_token(now, out);
                }
            }
            ProtocolState::Operational => {}
        }
    }

    /// Adds the state of this member's old ring to the commit token, and passes the token on.
    fn add_state_to_commit_token(
        &mut self,
        now: Time,
        mut commit: CommitToken,
        out: &mut Vec<Output>,
    ) {
        let store = &self.installed_ring.store;
        let state = OldRingState {
            ring: self.installed_ring.id,
            aru: store.aru(),
            high: store.highest_seq(),
            safe: self.safe,
            obligation_set: self.obligation_set.clone(),
        };
        let me = self.config.me;
        let own = commit.entries.iter_mut().find(|entry| entry.node == me);
        own.expect("it was compared with this node's").old_ring = Some(state);
        self.highest_ring_number = self.highest_ring_number.max(commit.ring.seq);
        let (ring, members) = (commit.ring, commit.members());
        self.timers = base::Timers::default();
        self.timers.set(TimerKind::TokenLoss, now + self.config.timing.token);
        commit.hop += 1;
        let hop = commit.hop;
        self.state =
            ProtocolState::Commit(PendingRing { ring, members, hop, blocked: Some(commit) });
        self.reserve_ring_numbers(out);
        self.forward_commit_if_durable(now, out);
    }

    /// Passes the commit token on once the ring number is durable. Otherwise, after a crash, this
    /// node could create another ring with the same id.
    pub(crate) fn forward_commit_if_durable(&mut self, now: Time, out: &mut Vec<Output>) {
        if let ProtocolState::Commit(ring) = &mut self.state
            && ring.ring.seq <= self.reserved
            && let Some(commit) = ring.blocked.take()
        {
            let next = successor(&ring.members, self.config.me);
            if next == self.config.me {
                return self.begin_recovery(now, commit, out);
            }
            self.send_token(now, next, Message::Commit(commit).encode(), out);
        }
    }

    /// Sends a token to the next member, and schedules a retransmission. The token is retransmitted
    /// unless this member sees evidence that it arrived.
    pub(crate) fn send_token(
        &mut self,
        now: Time,
        to: NodeId,
        datagram: Bytes,
        out: &mut Vec<Output>,
    ) {
        self.last_sent_token = Some((to, datagram.clone()));
        self.timers.set(TimerKind::Retransmit, now + self.config.timing.retransmit);
        self.timers.set(TimerKind::TokenLoss, now + self.config.timing.token);
        out.push(Output::Send { to, datagram });
    }

    /// Enters recovery, once all members have agreed to the ring.
    fn begin_recovery(&mut self, now: Time, mut commit: CommitToken, out: &mut Vec<Output>) {
        let recovery = RecoveryState::new(self, &commit);
        let next = recovery.new_ring.successor(self.config.me);
        self.state = ProtocolState::Recovery(Box::new(recovery));
        if next == self.config.me {
            return self.create_first_token(now, out);
        }
        commit.hop += 1;
        self.send_token(now, next, Message::Commit(commit).encode(), out);
    }

    /// On the representative: creates the first regular token of the new ring.
    fn create_first_token(&mut self, now: Time, out: &mut Vec<Output>) {
        let ProtocolState::Recovery(recovery) = &mut self.state else { return };
        let RingOrderingState { id: ring, members, .. } = &recovery.new_ring;
        let (ring, recovering, stored) = (*ring, members.len() as u64, vec![0; members.len()]);
        let last_sender = self.config.me;
        let token = Token { ring, recovering, last_sender, stored, ..Token::default() };
        self.handle_recovery_token(now, token, out);
    }
}

/// The amount by which a new ring's number exceeds the highest one that its members know.
const RING_STEP: u64 = 4;
