//! The interface between a leader-based engine and its service: views, forwarded requests and the
//! reads of a follower.
//!
//! ```text
//! replica's service     follower              leader      primary's service
//!   Forward ----------->   | ---- Forward ----> | ------> Forwarded  (held until it is primary)
//!   Answered <----------   | <--- Answer ------ | <------ Answer     (held until its commit index)
//!   ReadRequested ----->   | ---- Request ----> |
//!   ReadReady <---------   | <--- Response ---- |  once a quorum has confirmed the leadership
//! ```
//! Invariant: the service is a replica only as long as the member follows a leader on the same
//! connection. If that connection breaks, the messages in flight are lost, and a new view tells the
//! service so.

use crate::catch_up::CatchUpTarget;
use crate::links::{EngineMessage, PeerLinks};
use crate::outputs::{emit, reject};
use crate::reads::{ReadIndexMessage, ReadRequester};
use base::{Lsn, NodeId, Zxid};
use broadcast::{LinkId, Output, ReadLevel, RejectionReason, RequestTag, ServingRole};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use trace::{EnsembleEvent as Event, SyncMethod};

/// The view of a member's service, the leader that the member follows, and pending requests.
#[derive(Clone, Debug, Hash)]
pub struct ServiceRoleState {
    /// The last view that the service was given.
    view: ServingRole,
    following: FollowerState,
    /// Whether a snapshot was installed since the service last served. This outlasts the loss of
    /// the leader, whose heartbeats from the time of the transfer may still be waiting to be read.
    has_fuzzy_state: bool,
    /// The number of the last read request. Numbers are never reused, so a late response cannot be
    /// mistaken for the response to a later request.
    reads_sent: u64,
    /// Requests that replicas forwarded to this leader before its service became primary.
    held_requests: Vec<(NodeId, LinkId, Bytes)>,
}

/// The state that a follower discards when it loses its leader or the leader's connection.
#[derive(Clone, Debug, Default, Hash)]
struct FollowerState {
    leader: Option<(NodeId, LinkId)>,
    /// The service's reads that wait for the leader's response, by request number.
    reads: BTreeMap<u64, RequestTag>,
    /// Answers from the primary, oldest first. Each has a log index, and is held back until the log
    /// is delivered up to that index.
    answers: VecDeque<(u64, Bytes)>,
    /// Whether this leader has sent a snapshot.
    has_fetched: bool,
    catch_up: CatchUpTarget,
}

impl Default for ServiceRoleState {
    fn default() -> ServiceRoleState {
        let (state, held_requests) = Default::default();
        ServiceRoleState {
            view: ServingRole::WithoutQuorum,
            following: state,
            has_fuzzy_state: false,
            reads_sent: 0,
            held_requests,
        }
    }
}

impl ServiceRoleState {
    /// Whether the service may propose.
    #[must_use]
    #[inline]
    pub fn is_primary(&self) -> bool {
        matches!(self.view, ServingRole::Primary { .. })
    }

    /// Whether the service may serve clients, as primary or replica.
    #[must_use]
    pub fn is_serving(&self) -> bool {
        self.is_primary() || self.primary_link().is_some()
    }

    /// The leader that this member follows, and the connection on which the leader sends.
    #[must_use]
    #[inline]
    pub fn leader(&self) -> Option<(NodeId, LinkId)> {
        self.following.leader
    }

    /// Whether this member follows a leader on this connection.
    #[must_use]
    #[inline]
    pub fn follows(&self, link: LinkId) -> bool {
        self.leader().is_some_and(|(_, on)| on == link)
    }

    /// Whether this member follows a leader on this connection, and does not serve yet.
    #[must_use]
    #[inline]
    pub fn catches_up_on(&self, link: LinkId) -> bool {
        self.view == ServingRole::WithoutQuorum && self.follows(link)
    }

    /// The connection to the primary, if the service is a replica.
    #[must_use]
    #[inline]
    pub fn primary_link(&self) -> Option<LinkId> {
        self.leader()
            .filter(|_| matches!(self.view, ServingRole::Replica { .. }))
            .map(|(_, link)| link)
    }

    fn set_view(&mut self, role: ServingRole, out: &mut Vec<Output>) {
        if std::mem::replace(&mut self.view, role) != role {
            out.push(Output::View(role));
        }
        self.has_fuzzy_state &= !self.is_serving();
    }

    /// Stops the service without a change of role, for example during a snapshot or leadership
    /// transfer. Pending answers are dropped: each one waits for the delivery of a log entry, and
    /// that entry may now never be delivered on its own.
    pub fn suspend(&mut self, out: &mut Vec<Output>) {
        self.following.answers.clear();
        self.set_view(ServingRole::WithoutQuorum, out);
    }

    /// Stops the service and forgets the leader and all pending requests. The engine calls it
    /// whenever it stops leading or following.
    pub fn reset(&mut self, out: &mut Vec<Output>) {
        (self.following, self.held_requests) = Default::default();
        self.suspend(out);
    }

    /// Stops the service permanently after a disk failure.
    pub fn fail(&mut self, out: &mut Vec<Output>) {
        self.following = FollowerState::default();
        self.set_view(ServingRole::Silent, out);
    }

    /// Lets the service propose, and hands it the requests that were held for it.
    pub fn become_primary(&mut self, last: Zxid, links: &PeerLinks, out: &mut Vec<Output>) {
        self.set_view(ServingRole::Primary { last }, out);
        for (node, from, message) in self.held_requests.drain(..) {
            if links.is_ready(from) {
                out.push(Output::Forwarded { from, node, message });
            }
        }
    }

    /// Passes a forwarded request to the leader's service, or holds the request until the service
    /// is primary.
    #[inline]
    pub fn handle_forwarded_request(
        &mut self,
        node: NodeId,
        from: LinkId,
        message: Bytes,
        out: &mut Vec<Output>,
    ) {
        if self.is_primary() {
            out.push(Output::Forwarded { from, node, message });
        } else {
            self.held_requests.push((node, from, message));
        }
    }

    /// Passes a replica's heartbeat response to the primary.
    pub fn handle_session_touch(
        &self,
        node: NodeId,
        from: LinkId,
        message: Bytes,
        out: &mut Vec<Output>,
    ) {
        if self.is_primary() {
            out.push(Output::HeartbeatReceived { from, node, message });
        }
    }

    /// Starts to follow a leader, or the same leader on a new connection.
    pub fn follow(&mut self, leader: NodeId, link: LinkId, out: &mut Vec<Output>) {
        self.reset(out);
        self.following.leader = Some((leader, link));
        if self.has_fuzzy_state {
            self.following.catch_up = CatchUpTarget::SnapshotInstalled;
        }
    }

    /// Reports the loss of the leader in the trace, if this member follows one.
    pub fn report_leader_lost(&self, reason: String, out: &mut Vec<Output>) {
        if let Some((leader, _)) = self.leader() {
            emit(Event::LeaderLost { leader, reason }, out);
        }
    }

    /// Records a commit index from the leader. The follower counts as caught up once it reaches the
    /// first commit index that the leader sent.
    #[inline]
    pub fn note_commit(&mut self, commit: u64) {
        self.following.catch_up.record_commit(commit);
    }

    /// Records a heartbeat from the leader. If `beat` is set and the service is a replica, asks the
    /// service for its response to the heartbeat.
    pub fn heartbeat(&mut self, beat: bool, out: &mut Vec<Output>) {
        self.following.catch_up.record_heartbeat();
        if let Some(link) = self.primary_link().filter(|_| beat) {
            out.push(Output::HeartbeatDue { link });
        }
    }

    /// Records that a snapshot is installed. Returns whether it came from the current leader.
    pub fn snapshot_installed(&mut self, link: LinkId) -> bool {
        let is_from_leader = self.follows(link);
        self.following.has_fetched |= is_from_leader;
        self.has_fuzzy_state = true;
        self.following.catch_up = CatchUpTarget::SnapshotInstalled;
        is_from_leader
    }

    /// Whether the follower has caught up, given the index and zxid up to which it has delivered
    /// the log. After a snapshot, this method first asks the leader for its commit position. That
    /// request is sent once `gate` is durable.
    pub fn poll_caught_up<M: EngineMessage + From<ReadIndexMessage>>(
        &mut self,
        (committed, at): (u64, Zxid),
        links: &mut PeerLinks,
        gate: Lsn,
        out: &mut Vec<Output>,
    ) -> bool {
        if let (CatchUpTarget::SnapshotInstalled, Some((_, link))) =
            (self.following.catch_up, self.leader())
        {
            let request = self.next_read(ReadLevel::Linearizable);
            links.send(link, &M::from(request), gate, out);
            self.following.catch_up = CatchUpTarget::Requested(self.reads_sent);
        }
        self.following.catch_up.is_reached(committed, at)
    }

    /// Lets the service of a follower that has caught up serve as a replica.
    pub fn become_replica(&mut self, period: u64, out: &mut Vec<Output>) {
        let Some((leader, _)) = self.leader() else { return };
        let method = if self.following.has_fetched { SyncMethod::Snap } else { SyncMethod::Diff };
        emit(Event::Joined { leader, epoch: period.cast_signed(), method }, out);
        self.set_view(ServingRole::Replica { primary: leader }, out);
    }

    /// Queues an answer from the primary until the log is delivered up to the index `after`.
    #[inline]
    pub fn queue_answer(&mut self, after: u64, message: Bytes) {
        if self.primary_link().is_some() {
            self.following.answers.push_back((after, message));
        }
    }

    /// Passes to the service the answers that were waiting for entries up to `committed`.
    #[inline]
    pub fn release_answers(&mut self, committed: u64, out: &mut Vec<Output>) {
        let answers = &mut self.following.answers;
        while let Some((_, message)) = answers.pop_front_if(|(after, _)| *after <= committed) {
            out.push(Output::Answered { message });
        }
    }

    /// Handles a read on a member that does not lead. If the read is from this member's own service
    /// and that service is a replica, the read is sent to the leader once `gate` is durable. Any
    /// other read is refused.
    pub fn forward_read<M: EngineMessage + From<ReadIndexMessage>>(
        &mut self,
        (requester, level): (ReadRequester, ReadLevel),
        links: &mut PeerLinks,
        gate: Lsn,
        out: &mut Vec<Output>,
    ) {
        match (requester, self.primary_link()) {
            (ReadRequester::Local(tag), Some(link)) => {
                links.send(link, &M::from(self.next_read(level)), gate, out);
                self.following.reads.insert(self.reads_sent, tag);
            }
            (ReadRequester::Local(tag), None) => reject(tag, RejectionReason::NotPrimary, out),
            (ReadRequester::Remote(link, number), _) => links.refuse_read::<M>(link, number, out),
        }
    }

    fn next_read(&mut self, level: ReadLevel) -> ReadIndexMessage {
        self.reads_sent += 1;
        ReadIndexMessage::Request { number: self.reads_sent, level }
    }

    /// Handles the response to a read request, unless it is from a former leader.
    pub fn read_answered(
        &mut self,
        link: LinkId,
        number: u64,
        at: Option<Zxid>,
        out: &mut Vec<Output>,
    ) {
        if !self.follows(link) || self.following.catch_up.record_response(number, at) {
            return;
        }
        let Some(tag) = self.following.reads.remove(&number) else { return };
        match at {
            Some(at_least) => out.push(Output::ReadReady { context: tag, at_least }),
            None => reject(tag, RejectionReason::NotPrimary, out),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ServiceRoleState;
    use base::{NodeId, Zxid};
    use broadcast::LinkId;

    /// A member loses its leader while it stores a snapshot, and then reads that leader's
    /// heartbeats from the time of the transfer.
    #[test]
    fn old_heartbeats_do_not_let_a_fuzzy_snapshot_serve() {
        let (mut service, out) = (ServiceRoleState::default(), &mut Vec::new());
        service.follow(NodeId(1), LinkId(1), out);
        service.reset(out);
        assert!(!service.snapshot_installed(LinkId(1)));
        service.follow(NodeId(1), LinkId(1), out);
        service.note_commit(5);
        assert!(!service.following.catch_up.is_reached(5, Zxid(5)));
    }
}
