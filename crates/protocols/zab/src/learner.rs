//! The learner role (follower or observer): adopts the leader's history, then receives each new
//! entry.
//!
//! Invariants:
//! - A promise is durable before it is sent.
//! - The learner makes the whole initial history durable, then the epoch, and only then
//!   acknowledges NEWLEADER. It acknowledges no proposal before that.
//! - Until the leader is established, only entries that were already committed are delivered.
//!
//! Source: ZooKeeper's `Learner` and `Follower`. Deviation: a leader sends some COMMITs before it
//! has a quorum. This learner delays the delivery of those entries until UPTODATE, or a commit in
//! the new epoch, shows that the quorum exists.

mod active;
mod catch_up;
mod join;
pub(crate) mod master;
mod queue;

use crate::core::CommonMemberState;
use crate::ensemble::to_server_id;
use crate::identity::EnsembleIdentity;
use crate::leader::peers;
use crate::state::StoredEnsembleState;
use crate::voters::ActiveVoterLists;
use crate::{OBSERVERS, QUORUM};
use base::{Lsn, NodeId, Time, Zxid};
use broadcast::InboundFrameBuffer;
use broadcast::{LinkId, Output};
use bytes::Bytes;
use jute::{Decode, Encode, Reader};
use master::ObserverMaster;
use queue::SyncProposalQueue;
use std::collections::VecDeque;
use std::time::Duration;
use trace::SyncMethod;
use wire::quorum::{
    LearnerInfo, Packet, PacketKind, PeerType, ReconfigCommit, packet_len, put_packet,
    put_packet_with_data,
};

/// The state of a learner. It starts fresh with each new leader or connection.
#[derive(Clone, Debug, Hash)]
pub(crate) struct LearnerState {
    pub(crate) leader: NodeId,
    /// Whether this member joins the leader without an election.
    pub(crate) is_leader_designated: bool,
    /// The member that this learner is connected to: the leader or, for an observer, possibly a
    /// follower.
    pub(crate) master: NodeId,
    /// The followers to try next if `master` is unreachable.
    masters: VecDeque<NodeId>,
    link: LinkId,
    stage: JoinStage,
    /// Received bytes that have not been parsed yet.
    inbound: InboundFrameBuffer,
    /// When this member began to follow. It stops trying to connect after [`DIAL_MAX`].
    began: Time,
    /// When data last arrived from the leader, or the current stage began.
    last_contact: Time,
    /// When to report progress next; `None` unless this learner is synchronizing, and the leader
    /// takes such reports.
    report_at: Option<Time>,
    /// The backoff before the next connection attempt.
    retry: Duration,
    /// The epoch of the leader, once it is known.
    epoch: i64,
    /// The ensemble identity received with LEADERINFO. The learner does not store the identity
    /// until NEWLEADER arrives, because only one leader per epoch can send NEWLEADER.
    identity: Option<EnsembleIdentity>,
    /// The leader's state, if LEADERINFO has reported it.
    state: Option<StoredEnsembleState>,
    /// The voters that NEWLEADER has named, if the leader itself sent it.
    voters: Option<ActiveVoterLists>,
    /// Whether this learner has connected as an observer.
    joined_as_observer: bool,
    /// The synchronization method, once the leader has chosen it.
    method: SyncMethod,
    /// Proposals received during synchronization that are not in the log yet.
    queue: SyncProposalQueue,
    /// The configuration received with NEWLEADER. It takes effect at UPTODATE, if it is committed.
    configuration: Option<wire::quorum::Membership>,
    /// The end of the history that the `Ack` of NEWLEADER covers. Each later entry needs its own
    /// `Ack`.
    acknowledged: Zxid,
    /// The zxids of the pings that this member's service has not responded to yet, oldest first.
    pings: VecDeque<i64>,
    /// Why the connection was lost, if that happened while the service's state was being replaced.
    /// The member leaves the learner role only after the replacement has finished.
    lost: Option<StopFollowingReason>,
    /// The observers that this follower serves, if it has a port for them.
    pub(crate) observers: Option<Box<ObserverMaster>>,
}

/// The stages of a learner, in order. After `Promised`, a DIFF leads directly to `Syncing`. A SNAP
/// passes through `Fetching` and `Storing`, and a TRUNC passes through `Resetting` if the truncated
/// entries had been applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum JoinStage {
    /// The learner is connecting to the leader.
    Dialling,
    /// The leader was unreachable. The learner retries at this time.
    Pausing(Time),
    /// It has sent FOLLOWERINFO or OBSERVERINFO, and waits for LEADERINFO.
    Registered,
    /// It has promised the epoch, and waits for DIFF, TRUNC or SNAP.
    Promised,
    /// It is receiving the missing entries, up to NEWLEADER.
    Syncing,
    /// It is receiving the leader's snapshot.
    Fetching,
    /// The snapshot has arrived and is being written to disk. Nothing else may happen in the
    /// meantime.
    Storing,
    /// The service's state is being rolled back to the truncation point.
    Resetting,
    /// It has written the history and its epoch to the log, and waits for UPTODATE.
    Installed,
    /// It serves clients.
    Active,
}

/// The reason why a member stops following, as text for the trace.
pub(crate) type StopFollowingReason = String;

impl LearnerState {
    /// Connects to the leader, after a backoff if earlier attempts failed.
    pub(crate) fn begin(
        member_state: &mut CommonMemberState,
        leader: NodeId,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<LearnerState, StopFollowingReason> {
        let mut learner_state = LearnerState {
            leader,
            is_leader_designated: false,
            master: leader,
            masters: member_state.observer_master_candidates(leader),
            link: LinkId(0),
            stage: JoinStage::Dialling,
            inbound: InboundFrameBuffer::default(),
            began: now,
            last_contact: now,
            report_at: None,
            retry: RETRY_FIRST,
            epoch: 0,
            identity: None,
            state: None,
            voters: None,
            joined_as_observer: false,
            method: SyncMethod::Diff,
            queue: SyncProposalQueue::default(),
            configuration: None,
            acknowledged: Zxid::ZERO,
            pings: VecDeque::new(),
            lost: None,
            observers: None,
        };
        if member_state.failed_joins == 0 {
            learner_state.dial_master(member_state, out)?;
        } else {
            // If the leader keeps rejecting this learner, the learner must not reconnect in a tight
            // loop.
            let doubled = RETRY_FIRST * 2_u32.saturating_pow(member_state.failed_joins.min(16));
            learner_state.stage =
                JoinStage::Pausing(now + doubled.min(member_state.limits.connect_retry));
        }
        member_state.failed_joins = member_state.failed_joins.saturating_add(1);
        Ok(learner_state)
    }

    /// Whether this is the connection to the leader.
    pub(crate) fn owns_link(&self, link: LinkId) -> bool {
        self.link == link
    }

    /// Whether this member serves clients.
    pub(crate) fn is_active(&self) -> bool {
        self.stage == JoinStage::Active
    }

    /// The synchronization method; `None` until the leader has chosen it.
    pub(crate) fn sync_method(&self) -> Option<SyncMethod> {
        match self.stage {
            JoinStage::Dialling
            | JoinStage::Pausing(_)
            | JoinStage::Registered
            | JoinStage::Promised => None,
            JoinStage::Syncing
            | JoinStage::Fetching
            | JoinStage::Storing
            | JoinStage::Resetting
            | JoinStage::Installed
            | JoinStage::Active => Some(self.method),
        }
    }

    /// Whether the service's state is being replaced. The member must stay in the learner role
    /// until the state matches the history again.
    fn is_replacing_state(&self) -> bool {
        matches!(self.stage, JoinStage::Storing | JoinStage::Resetting)
    }

    /// Ends the learner role, at once or when the service's state has been replaced.
    pub(crate) fn stop_following(
        &mut self,
        reason: StopFollowingReason,
    ) -> Result<(), StopFollowingReason> {
        if !self.is_replacing_state() {
            return Err(reason);
        }
        self.lost = Some(reason);
        Ok(())
    }

    /// Closes the connection to the leader, and those of observers.
    pub(crate) fn close_all(&self, out: &mut Vec<Output>) {
        if !matches!(self.stage, JoinStage::Pausing(_)) {
            out.push(Output::Close { link: self.link });
        }
        if let Some(observers) = &self.observers {
            observers.close_all(out);
        }
    }

    /// An observer has connected.
    pub(crate) fn observer_connected(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        match &mut self.observers {
            Some(master) => peers::accept_connection(&mut master.observers, link, now, out),
            None => out.push(Output::Close { link }), // this member no longer serves observers
        }
    }

    /// Runs `act` on the observers that this member serves, if it has a port for them.
    pub(crate) fn with_observers(&mut self, act: impl FnOnce(&mut ObserverMaster)) {
        if let Some(observers) = &mut self.observers {
            act(observers);
        }
    }

    /// The next time at which [`LearnerState::handle_timeout`] has something to do.
    pub(crate) fn deadline(&self, state: &CommonMemberState) -> Time {
        let own = self.own_deadline(state);
        let own = self.report_at.map_or(own, |at| own.min(at));
        self.observers.as_ref().map_or(own, |observers| own.min(observers.deadline()))
    }

    fn own_deadline(&self, state: &CommonMemberState) -> Time {
        match self.stage {
            JoinStage::Pausing(until) => until,
            JoinStage::Dialling | JoinStage::Registered => {
                self.last_contact + state.limits.post_election_timeout()
            }
            JoinStage::Promised
            | JoinStage::Syncing
            | JoinStage::Fetching
            | JoinStage::Storing
            | JoinStage::Resetting => self.last_contact + state.limits.init_time(),
            JoinStage::Installed | JoinStage::Active => {
                self.last_contact + state.limits.sync_time()
            }
        }
    }

    /// Handles an expired deadline.
    pub(crate) fn handle_timeout(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        if let Some(observers) = &mut self.observers {
            observers.handle_timeout(state, now, out);
        }
        self.report_progress(state, now, out);
        if self.own_deadline(state) > now {
            return Ok(());
        }
        if let JoinStage::Pausing(_) = self.stage {
            return self.dial_master(state, out);
        }
        if self.is_replacing_state() {
            self.last_contact = now; // the local disk is slow, not the leader
            return Ok(());
        }
        let ms = now.since(self.last_contact).as_millis();
        Err(format!("no message from the leader for {ms} ms"))
    }

    /// Connects to the leader, or to the next follower that may serve this observer.
    fn dial_master(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        if self.masters.is_empty() {
            self.masters = state.observer_master_candidates(self.leader);
        }
        self.master = self.masters.pop_front().unwrap_or(self.leader);
        let (channel, addresses) = match self.master == self.leader {
            true => (QUORUM, state.ensemble.quorum_addresses(self.leader)),
            false => (OBSERVERS, state.observer_addresses(self.master)),
        };
        let addresses = addresses.ok_or("the leader's address is unknown")?;
        self.link = state.allocate_link_id();
        self.inbound = InboundFrameBuffer::default();
        self.stage = JoinStage::Dialling;
        out.push(Output::Dial { link: self.link, channel, addresses });
        Ok(())
    }

    /// Handles a lost or failed connection.
    pub(crate) fn link_down(
        &mut self,
        state: &mut CommonMemberState,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        // A leader that takes no progress reports, such as ZooKeeper, may have run out of time.
        let is_syncing = self.sync_method().is_some() && !self.is_active();
        if is_syncing
            && self.report_at.is_none()
            && now.since(self.began) >= state.limits.init_time()
        {
            state.log_sync_timeout(self.master, out);
        }
        // A proxy accepts a connection to a port that is not open yet, and then closes it.
        let is_unanswered = matches!(self.stage, JoinStage::Dialling | JoinStage::Registered);
        if is_unanswered && !self.masters.is_empty() {
            self.last_contact = now;
            return self.dial_master(state, out);
        }
        if !is_unanswered || now.since(self.began) > DIAL_MAX {
            return self.stop_following(reason);
        }
        self.stage = JoinStage::Pausing(now + self.retry);
        self.retry = (self.retry * 2).min(state.limits.connect_retry);
        Ok(())
    }

    /// Sends FOLLOWERINFO or OBSERVERINFO on the newly established connection.
    pub(crate) fn link_up(&mut self, state: &CommonMemberState, now: Time, out: &mut Vec<Output>) {
        self.stage = JoinStage::Registered;
        self.last_contact = now;
        self.joined_as_observer = is_observer(state);
        let kind = if self.joined_as_observer {
            PacketKind::ObserverInfo
        } else {
            PacketKind::FollowerInfo
        };
        let version = state.ensemble.committed.version();
        let info = LearnerInfo::new(to_server_id(state.me), version);
        let mut frame = Vec::new();
        let zxid = crate::core::epoch_start_zxid(state.accepted_epoch).0;
        put_packet_with_data(&mut frame, kind, zxid, |data| {
            info.encode(data);
            state.put_report_and_identity(data);
        });
        // This packet reports the promised epoch, so the promise must be durable before the packet
        // is sent.
        self.send_frame(frame, state.history.last_lsn(), out);
    }

    fn send_frame(&self, frame: Vec<u8>, after: Lsn, out: &mut Vec<Output>) {
        out.push(Output::Send { link: self.link, frame: Bytes::from(frame), after });
    }

    /// Handles bytes received from the leader.
    pub(crate) fn handle_bytes(
        &mut self,
        state: &mut CommonMemberState,
        bytes: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        self.last_contact = now;
        self.inbound.push(bytes);
        self.handle_buffered_packets(state, out)
    }

    /// Handles the buffered packets. They stay buffered while the state is being replaced.
    fn handle_buffered_packets(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let limit = state.limits.packet_size_max;
        while !matches!(self.stage, JoinStage::Fetching | JoinStage::Storing | JoinStage::Resetting)
        {
            let frame = self.inbound.next(|bytes| packet_len(bytes, limit));
            let frame =
                frame.map_err(|error| format!("malformed packet from the leader: {error}"))?;
            let Some(frame) = frame else { break };
            self.handle_packet(state, &frame, out)?;
        }
        Ok(())
    }

    fn handle_packet(
        &mut self,
        state: &mut CommonMemberState,
        frame: &Bytes,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let packet = Packet::decode(frame).map_err(|error| format!("malformed packet: {error}"))?;
        let Some(kind) = packet.kind() else { return Ok(()) }; // unknown kind, from a later release
        match self.stage {
            JoinStage::Registered => self.handle_leader_info(state, kind, &packet, out),
            JoinStage::Promised => self.handle_sync_method(state, kind, &packet, out),
            JoinStage::Syncing => self.handle_sync_packet(state, kind, frame, &packet, out),
            JoinStage::Installed => {
                self.handle_sync_packet(state, kind, frame, &packet, out)?;
                self.apply_backlog(state, out);
                Ok(())
            }
            JoinStage::Active => self.handle_active_packet(state, kind, frame, &packet, out),
            JoinStage::Dialling
            | JoinStage::Pausing(_)
            | JoinStage::Fetching
            | JoinStage::Storing
            | JoinStage::Resetting => Ok(()),
        }
    }

    /// Responds to the leader's oldest unanswered ping. The response lists the active sessions that
    /// this member's service reported.
    pub(crate) fn respond_to_ping(&mut self, message: &[u8], out: &mut Vec<Output>) {
        let Some(zxid) = self.pings.pop_front() else { return };
        let mut message = message.to_vec();
        if let Some(observers) = &mut self.observers {
            observers.append_session_touches(&mut message);
        }
        let mut frame = Vec::new();
        put_packet(&mut frame, PacketKind::Ping, zxid, Some(&message));
        self.send_frame(frame, Lsn::ZERO, out);
    }

    /// Sends a message from this member's service to the leader's service.
    pub(crate) fn forward_to_leader(&mut self, message: Bytes, out: &mut Vec<Output>) {
        if self.is_active() {
            if let Some(observers) = &mut self.observers {
                observers.record_own_requests(&message);
            }
            out.push(Output::Send { link: self.link, frame: message, after: Lsn::ZERO });
        }
    }
}

/// Whether this member is an observer by the committed configuration, and no list in force makes it
/// a voter.
pub(crate) fn is_observer(state: &CommonMemberState) -> bool {
    let server = state.ensemble.committed.server(to_server_id(state.me));
    server.is_some_and(|server| server.role() == PeerType::Observer)
        && !state.ensemble.is_voter_in_earlier_list(state.me)
}

/// A packet's data as a slice of its frame, without a copy.
fn packet_data(frame: &Bytes, data: Option<&[u8]>) -> Result<Bytes, StopFollowingReason> {
    let data = data.ok_or("a proposal has no transaction")?;
    Ok(frame.slice_ref(data))
}

/// Reads the data of COMMITANDACTIVATE or INFORMANDACTIVATE.
fn parse_config_activation(data: Option<&[u8]>) -> Result<ReconfigCommit<'_>, StopFollowingReason> {
    let data = data.ok_or("an activation packet has no data")?;
    ReconfigCommit::decode(&mut Reader::new(data))
        .map_err(|error| format!("malformed packet: {error}"))
}

/// The backoff before the second connection attempt. It is short, because a new leader opens its
/// port immediately.
const RETRY_FIRST: Duration = Duration::from_millis(2);
/// How long a leader may be unreachable before this member starts a new election.
const DIAL_MAX: Duration = Duration::from_secs(1);
