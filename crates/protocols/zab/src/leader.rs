//! The leader role: discovery, synchronization and broadcast.
//!
//! Invariants:
//! - The leader sends the epoch to other members only after its own promise is durable.
//! - The service becomes primary only after a quorum has the initial history and the epoch on disk.
//! - A proposal is committed when a quorum has stored that proposal and all earlier proposals on
//!   disk. Like any other member, the leader counts toward that quorum only with the entries that
//!   are durable on its own disk.
//!
//! Source: ZooKeeper's `Leader` and `LearnerHandler`.

mod broadcast;
pub(crate) mod catch_up;
mod discovery;
pub(crate) mod handshake;
mod liveness;
pub(crate) mod peers;
mod reads;
mod supporters;
pub(crate) mod sync;
pub(crate) mod synchronize;

use crate::QUORUM;
use crate::core::{CommonMemberState, emit_event, epoch_start_zxid};
use crate::founding::history_conflict_reason;
use ::broadcast::{LinkId, Output};
use base::{Lsn, NodeId, Time, Zxid};
use bytes::Bytes;
pub(crate) use liveness::LISTEN_RETRY;
use peers::{LearnerConnection, LearnerStage, LearnersByLink};
use reads::PendingReads;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use supporters::Supporters;
use trace::EnsembleEvent as Event;
use wire::quorum::{Packet, PacketKind, packet_len};

/// The state of a leader. It starts fresh each time the member is elected.
#[derive(Clone, Debug, Hash)]
pub(crate) struct LeaderState {
    phase: LeaderPhase,
    /// The epoch, once it is proposed.
    epoch: i64,
    /// The epoch and last zxid of this member's history when it was elected. A learner with a
    /// better history is rejected, because it may have committed entries that this leader lacks.
    initial_rank: (i64, Zxid),
    /// All connections of learners.
    pub(crate) learners: LearnersByLink,
    /// The connected voters, including this member, each with the largest epoch that it had
    /// promised. Once they form a quorum, discovery proposes a later epoch.
    connected: BTreeMap<NodeId, i64>,
    /// The voters that have promised this leader's epoch.
    promised: BTreeSet<NodeId>,
    /// The voters that have the initial history and the epoch on their disks.
    installed: BTreeSet<NodeId>,
    /// Voters that joined as observers, because they did not know the latest configuration yet.
    /// They will connect again as followers. Until then, the leader counts them as alive.
    rejoining_voters: BTreeSet<NodeId>,
    /// The leader designated by the configuration that took effect with this epoch, if it is
    /// another member.
    successor: Option<NodeId>,
    /// The deadline of the current phase. During broadcast, the deadline for the voters in
    /// `rejoining_voters`.
    phase_deadline: Time,
    /// When to ping the learners next. Pings are sent twice per tick.
    tick_at: Time,
    /// The number of ping intervals that have elapsed.
    ticks: u64,
    /// The next attempt to open the port for learners, if the last one failed.
    listen_at: Option<Time>,
    reads: PendingReads,
    supporters: Supporters,
    /// A voter that has promised a later epoch than this leader's, and the epoch that it promised.
    /// Such a voter can never join this leader, so the leader steps down. This field is set only
    /// after the leader is established.
    later_epoch_voter: Option<(NodeId, i64)>,
    /// A voter with a history that this leader's new ensemble lacks. The leader steps down.
    conflicting_voter: Option<NodeId>,
    /// The voters of a provisional ensemble that have joined, as last reported with a ping.
    announced_voters: Option<BTreeSet<NodeId>>,
    /// True once synchronization has taken longer than a tick. From then on, the leader sends a
    /// learner a snapshot even if that discards the learner's log, because the learner is needed
    /// for a quorum.
    is_sync_overdue: bool,
    /// The commit points at the recent ticks, oldest first. See [`catch_up`].
    recent_commits: VecDeque<Zxid>,
}

/// The phases of a leader. Each ends when a quorum has done its part.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum LeaderPhase {
    /// Waiting for a quorum to connect.
    Discovery,
    /// Waiting for a quorum to promise the epoch. Holds the journal record of the leader's own
    /// promise.
    Promising(Lsn),
    /// Waiting for a quorum to store the history and the epoch. Holds the journal record of the
    /// leader's own current epoch.
    Synchronization(Lsn),
    /// The leader is established, and its service is primary.
    Broadcast,
}

/// The reason why a member stops leading, as text for the trace.
pub(crate) type StepDownReason = String;

impl LeaderState {
    /// Opens the port for learners. `electors` are the voters that elected this member.
    pub(crate) fn begin(
        state: &mut CommonMemberState,
        electors: BTreeSet<NodeId>,
        now: Time,
        out: &mut Vec<Output>,
    ) -> LeaderState {
        let mut leader_state = LeaderState {
            phase: LeaderPhase::Discovery,
            epoch: 0,
            initial_rank: state.history_rank(),
            learners: LearnersByLink::new(),
            connected: BTreeMap::from([(state.me, state.accepted_epoch)]),
            promised: BTreeSet::new(),
            installed: BTreeSet::new(),
            rejoining_voters: BTreeSet::new(),
            successor: None,
            phase_deadline: now + state.limits.post_election_timeout(),
            tick_at: now + state.limits.tick / 2,
            ticks: 0,
            listen_at: None,
            reads: PendingReads::default(),
            supporters: Supporters::new(electors, now),
            later_epoch_voter: None,
            conflicting_voter: None,
            announced_voters: None,
            is_sync_overdue: false,
            recent_commits: VecDeque::new(),
        };
        leader_state.listen(state, out);
        leader_state.try_propose_epoch(state, now, out);
        leader_state
    }

    fn listen(&mut self, state: &CommonMemberState, out: &mut Vec<Output>) {
        self.listen_at = None;
        if let Some(addresses) = state.ensemble.quorum_addresses(state.me) {
            let addresses = state.listen_addresses(&addresses);
            out.push(Output::Listen { channel: QUORUM, addresses });
        }
    }

    /// Handles a failure to open the port by retrying until the phase times out.
    pub(crate) fn listen_failed(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        emit_event(Event::ListenFailed { port: "quorum", reason }, out);
        self.listen_at = Some(now + liveness::LISTEN_RETRY);
    }

    /// Whether a quorum has this leader's history, so that its service is primary.
    pub(crate) fn is_established(&self) -> bool {
        self.phase == LeaderPhase::Broadcast
    }

    /// Whether the leader is in the synchronization phase.
    pub(crate) fn is_synchronizing(&self) -> bool {
        matches!(self.phase, LeaderPhase::Synchronization(_))
    }

    /// The epoch; 0 before there is one.
    pub(crate) fn epoch(&self) -> i64 {
        self.epoch
    }

    /// The learners that serve clients: followers, then observers.
    pub(crate) fn active_learners(&self) -> (Vec<NodeId>, Vec<NodeId>) {
        let active = |observes: bool| {
            let learners = self.learners.values();
            let these =
                learners.filter(|l| l.stage == LearnerStage::Active && l.is_observer == observes);
            these.map(|learner| learner.node).collect()
        };
        (active(false), active(true))
    }

    /// The number of learners that have identified themselves.
    pub(crate) fn identified_learner_count(&self) -> usize {
        self.learners.values().filter(|learner| learner.stage > LearnerStage::Unidentified).count()
    }

    /// The number of `sync` requests that are waiting for earlier proposals to commit.
    pub(crate) fn pending_syncs(&self) -> usize {
        self.reads.pending_syncs()
    }

    /// The voters that have this leader's history on their disks, itself included.
    pub(crate) fn synced_voters(&self, me: NodeId) -> Vec<NodeId> {
        let learners = self.learners.values().filter(|learner| learner.counts_for_quorum());
        std::iter::once(me).chain(learners.map(|learner| learner.node)).collect()
    }

    /// Closes the port and the connections of all learners.
    pub(crate) fn close_all(&self, out: &mut Vec<Output>) {
        out.push(Output::Unlisten { channel: QUORUM });
        out.extend(self.learners.keys().map(|&link| Output::Close { link }));
    }

    /// Handles the loss of a learner's connection.
    pub(crate) fn link_down(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        reason: String,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        let Some(learner) = self.learners.remove(&link) else { return Ok(()) };
        self.handle_learner_lost(state, link, &learner, reason, out)?;
        self.commit_by_oracle(state, out)
    }

    /// Closes a learner's connection.
    fn drop_learner(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        reason: String,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        let Some(learner) = self.learners.remove(&link) else { return Ok(()) };
        out.push(Output::Close { link });
        self.handle_learner_lost(state, link, &learner, reason, out)
    }

    fn handle_learner_lost(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        learner: &LearnerConnection,
        reason: String,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        if learner.stage == LearnerStage::Unidentified {
            emit_event(Event::LinkRefused { link: link.0, peer: None, reason }, out);
            return Ok(());
        }
        if self.phase == LeaderPhase::Discovery {
            self.connected.remove(&learner.node);
        }
        emit_event(Event::LearnerLost { learner: learner.node, reason }, out);
        if self.is_established() {
            self.synchronize_all(state, out); // a throttled learner may now proceed
        }
        self.check_quorum(state)
    }

    /// Handles bytes received from a learner.
    pub(crate) fn handle_bytes(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        bytes: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StepDownReason> {
        let Some(learner) = self.learners.get_mut(&link) else { return Ok(()) };
        learner.last_contact = now;
        if bytes.is_empty() {
            learner.record_link_progress();
        }
        learner.inbound.push(bytes);
        if self.is_synchronizing() {
            self.extend_synchronization(state, link, now);
        }
        let limit = state.limits.packet_size_max;
        while let Some(learner) = self.learners.get_mut(&link) {
            let frame = match learner.inbound.next(|bytes| packet_len(bytes, limit)) {
                Ok(Some(frame)) => frame,
                Ok(None) => break,
                Err(error) => {
                    let reason = format!("malformed packet: {error}");
                    return self.drop_learner(state, link, reason, out);
                }
            };
            if let Err(reason) = self.handle_packet(state, link, &frame, now, out) {
                self.drop_learner(state, link, reason, out)?;
            }
        }
        if let Some(who) = self.conflicting_voter {
            return Err(history_conflict_reason(who));
        }
        if let Some((who, promised)) = self.later_epoch_voter {
            let who = who.0;
            return Err(format!("server {who} has promised the later epoch {promised:#x}"));
        }
        // Commit once after all these packets are handled, so that the COMMITs share a frame.
        self.commit_acknowledged(state, out)
    }

    /// Handles one packet of a learner. An error closes its connection.
    fn handle_packet(
        &mut self,
        state: &mut CommonMemberState,
        link: LinkId,
        frame: &Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let packet = Packet::decode(frame).map_err(|error| format!("malformed packet: {error}"))?;
        let kind = packet.kind();
        let Some(learner) = self.learners.get_mut(&link) else { return Ok(()) };
        match learner.stage {
            LearnerStage::Unidentified => {
                self.handle_learner_info(state, link, kind, &packet, now, out)
            }
            LearnerStage::EpochOffered => self.handle_epoch_ack(state, link, &packet, now, out),
            LearnerStage::Synced | LearnerStage::Installed
                if kind == Some(PacketKind::UpToDate) =>
            {
                self.handle_progress_report(state, link, Zxid(packet.zxid), out);
                Ok(())
            }
            LearnerStage::Synced => self.handle_new_leader_ack(state, link, &packet, out),
            LearnerStage::Installed | LearnerStage::Active => {
                self.handle_active_packet(state, link, kind, frame, &packet, out)
            }
            LearnerStage::Registered | LearnerStage::Promised(_) | LearnerStage::ReadingLog(_) => {
                Err(format!("unexpected packet {}", packet.kind))
            }
        }
    }

    fn handle_active_packet(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        kind: Option<PacketKind>,
        frame: &Bytes,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let Some(learner) = self.learners.get_mut(&link) else { return Ok(()) };
        let node = learner.node;
        match kind {
            Some(PacketKind::Ack) => {
                let at = Zxid(packet.zxid);
                if at.counter() == 0 || at > state.history.last_zxid() {
                    return Ok(()); // the ACK of UPTODATE, or of an unknown zxid
                }
                if learner.is_observer {
                    return Err(format!("an observer acknowledged {at}"));
                }
                learner.acknowledged = learner.acknowledged.max(at);
            }
            Some(PacketKind::Ping) => {
                if let Some(round) = learner.pings.pop_front() {
                    learner.acked_ping_round = round;
                }
                let message = packet.data.map_or_else(Bytes::new, |data| frame.slice_ref(data));
                out.push(Output::HeartbeatReceived { from: link, node, message });
                self.advance_reads(state, out);
            }
            Some(PacketKind::Request | PacketKind::Revalidate) => {
                if self.is_established() {
                    out.push(Output::Forwarded { from: link, node, message: frame.clone() });
                }
            }
            Some(_) | None => {} // a late progress report, or a packet that no learner sends
        }
        Ok(())
    }

    /// Sends a message from this leader's service to a learner's service.
    pub(crate) fn send_service_response(&self, to: LinkId, message: Bytes, out: &mut Vec<Output>) {
        if self.learners.get(&to).is_some_and(LearnerConnection::receives_new_entries) {
            out.push(Output::Send { link: to, frame: message, after: Lsn::ZERO });
        }
    }

    fn send_frame(&self, link: LinkId, frame: Vec<u8>, after: Lsn, out: &mut Vec<Output>) {
        out.push(Output::Send { link, frame: Bytes::from(frame), after });
    }

    /// The zxid at which the epoch begins.
    fn epoch_start_zxid(&self) -> Zxid {
        epoch_start_zxid(self.epoch)
    }
}
