//! How a learner joins: it promises the leader's epoch, then adopts the leader's history.
//!
//! [`wire::quorum::PacketKind`] shows the sequence of packets.

use super::master::ObserverMaster;
use super::{
    JoinStage, LearnerState, StopFollowingReason, is_observer, packet_data, parse_config_activation,
};
use crate::admission::report_refusal;
use crate::core::{CommonMemberState, EPOCH_MAX, NOT_INITIALISED, emit_event, epoch_start_zxid};
use crate::founding::{FoundingStage, two_histories};
use crate::leader::catch_up::REPORTS_WELCOME;
use crate::leader::handshake::sender_identity;
use crate::state::PeerHistoryReport;
use base::{Lsn, Time, Zxid};
use broadcast::{ItemBytes, LinkId, Output, ServingRole};
use bytes::Bytes;
use trace::{EnsembleEvent as Event, Refusal, SyncMethod};
use wire::quorum::{Packet, PacketKind, encode_epoch_ack, put_packet};

impl LearnerState {
    /// Handles LEADERINFO: promises the epoch and responds with ACKEPOCH, unless this member has
    /// promised a later epoch.
    pub(super) fn handle_leader_info(
        &mut self,
        state: &mut CommonMemberState,
        kind: PacketKind,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        if kind != PacketKind::LeaderInfo {
            return Err(format!("expected LEADERINFO, got {kind:?}"));
        }
        let epoch = i64::from(Zxid(packet.zxid).epoch());
        if epoch > EPOCH_MAX {
            return Err(format!("the leader's epoch {epoch:#x} is invalid"));
        }
        self.identity = sender_identity(packet);
        self.check_leader_identity(state, PeerHistoryReport::from_packet(packet.data), out)
            .map_err(|refusal| report_refusal(self.leader, refusal, out))?;
        let promised = state.accepted_epoch;
        if epoch < promised {
            return Err(format!(
                "the leader's epoch {epoch:#x} is older than the promised {promised:#x}"
            ));
        }
        self.epoch = epoch;
        let current = u32::try_from(state.current_epoch).unwrap_or(u32::MAX);
        let current = if epoch > promised {
            state.promise_epoch(epoch, out);
            (!state.has_abstained()).then_some(current)
        } else {
            None // already promised, perhaps to another leader; a promise counts only once
        };
        // A member that lost its disk requests a new snapshot. It may have a snapshot from an
        // earlier attempt to join, but not the entries that followed that snapshot.
        state.wants_snapshot |= state.is_lost();
        let last = match (state.is_lost(), state.wants_snapshot) {
            (true, _) => NOT_INITIALISED,
            (false, true) => Zxid::ZERO,
            (false, false) => state.history.last_zxid(),
        };
        let mut frame = Vec::new();
        put_packet(&mut frame, PacketKind::AckEpoch, last.0, Some(&encode_epoch_ack(current)));
        self.send_frame(frame, state.history.last_lsn(), out);
        self.stage = JoinStage::Promised;
        emit_event(Event::EpochPromised { leader: self.leader, epoch }, out);
        Ok(())
    }

    /// Checks that the leader belongs to this member's ensemble.
    fn check_leader_identity(
        &mut self,
        state: &mut CommonMemberState,
        sent: Option<PeerHistoryReport>,
        out: &mut Vec<Output>,
    ) -> Result<(), Refusal> {
        let report = sent.unwrap_or_else(|| PeerHistoryReport::inferred(0, Zxid::ZERO)).of_leader();
        state.check_history_conflict(self.leader, &report, out);
        if state.has_history_conflict() {
            return Err(two_histories(self.leader));
        }
        state.check_peer_founding(Some(&report))?;
        state.check_identity(self.identity, Some(&report))?;
        self.state = report.state;
        Ok(())
    }

    /// Joins or leaves a provisional ensemble. This must be durable before any of the leader's
    /// history is. Otherwise, after a crash, that history would seem to be of another ensemble.
    fn update_founding_state(&self, member_state: &mut CommonMemberState, out: &mut Vec<Output>) {
        // A member with a history but without voters could lead under any file.
        if let Some(state) = &self.state
            && member_state.ensemble.active_voter_lists().lists.is_empty()
        {
            member_state.store_voter_lists(state.voters.clone(), out);
        }
        let was_provisional = member_state.founding_stage() != FoundingStage::Complete;
        member_state.adopt_founding_state(self.state.as_ref(), out);
        if was_provisional || (member_state.stores_ensemble_state() && !member_state.has_entries())
        {
            self.identity
                .into_iter()
                .for_each(|identity| member_state.adopt_identity(identity, out));
        }
    }

    /// Handles DIFF, TRUNC or SNAP, the leader's choice of synchronization method.
    pub(super) fn handle_sync_method(
        &mut self,
        member_state: &mut CommonMemberState,
        kind: PacketKind,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let at = Zxid(packet.zxid);
        if kind == PacketKind::Snap && member_state.may_have_missed_recovery(self.epoch) {
            member_state.back_up_dropped_txns(Zxid::ZERO, out);
        }
        if kind != PacketKind::Ping {
            self.update_founding_state(member_state, out);
            let first_report = self.last_contact + member_state.limits.tick / 2;
            self.report_at = (packet.data == Some(REPORTS_WELCOME)).then_some(first_report);
        }
        match kind {
            PacketKind::Diff | PacketKind::Trunc if member_state.wants_snapshot => {
                let reason = "the leader cannot send a snapshot, and this member cannot roll back \
                              to the leader's state: move version-2 aside and restart";
                out.push(Output::Fatal { reason: reason.to_owned() });
                return Err(reason.to_owned());
            }
            PacketKind::Snap | PacketKind::Trunc if would_lose_standalone_data(member_state) => {
                out.push(Output::Fatal { reason: STANDALONE_DATA.to_owned() });
                return Err(STANDALONE_DATA.to_owned());
            }
            PacketKind::Diff => {
                self.method = SyncMethod::Diff;
                self.stage = JoinStage::Syncing;
            }
            PacketKind::Trunc => return self.truncate(member_state, at, out),
            PacketKind::Snap => {
                self.method = SyncMethod::Snap;
                self.stage = JoinStage::Fetching;
                let starts = self.state.as_ref().map_or(&[][..], |state| &state.starts);
                member_state.back_up_replaced_txns(self.epoch, starts, out);
                let rest = self.inbound.take_rest();
                out.push(Output::FetchSnapshot { link: self.link, at, rest });
            }
            PacketKind::Ping => {}
            PacketKind::Request
            | PacketKind::Proposal
            | PacketKind::Ack
            | PacketKind::Commit
            | PacketKind::Revalidate
            | PacketKind::Sync
            | PacketKind::Inform
            | PacketKind::CommitAndActivate
            | PacketKind::NewLeader
            | PacketKind::FollowerInfo
            | PacketKind::UpToDate
            | PacketKind::ObserverInfo
            | PacketKind::LeaderInfo
            | PacketKind::AckEpoch
            | PacketKind::InformAndActivate => {
                return Err(format!("expected DIFF, TRUNC or SNAP, got {kind:?}"));
            }
        }
        Ok(())
    }

    fn truncate(
        &mut self,
        state: &mut CommonMemberState,
        to: Zxid,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let last = state.history.last_zxid();
        if to > last {
            return Err(format!(
                "the leader asks to truncate the log to {to}, but it ends at {last}"
            ));
        }
        self.method = SyncMethod::Trunc;
        self.stage = JoinStage::Syncing;
        state.back_up_dropped_txns(to, out);
        if state.history.truncate(to, out) {
            self.stage = JoinStage::Resetting;
            out.push(Output::ResetTo { at: to });
        }
        Ok(())
    }

    /// Continues after the service's state has been rolled back to the truncation point.
    pub(crate) fn handle_rollback_done(
        &mut self,
        state: &mut CommonMemberState,
        recent: Vec<(Zxid, ItemBytes)>,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        if self.stage != JoinStage::Resetting {
            return Ok(());
        }
        let last = state.history.last_zxid();
        state.history.reset(last, recent);
        state.reconcile_next_configuration(out);
        self.resume_sync(state, now, out)
    }

    /// Continues after the leader's snapshot has been installed and is durable.
    pub(crate) fn snapshot_installed(
        &mut self,
        state: &mut CommonMemberState,
        (link, at): (LinkId, Zxid),
        rest: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        if self.stage != JoinStage::Storing || self.link != link {
            return Ok(());
        }
        state.history.reset(at, Vec::new());
        state.reconcile_next_configuration(out);
        state.wants_snapshot = false;
        self.inbound.push(rest);
        self.resume_sync(state, now, out)
    }

    /// Resumes once the service's state matches the history again. Handles the buffered packets, or
    /// leaves the learner role if the connection was lost in the meantime.
    fn resume_sync(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        self.stage = JoinStage::Syncing;
        self.last_contact = now;
        if let Some(reason) = self.lost.take() {
            return Err(reason);
        }
        self.handle_buffered_packets(state, out)
    }

    /// Notes that the snapshot has arrived and is being written to disk.
    pub(crate) fn snapshot_received(&mut self, link: LinkId) {
        if self.stage == JoinStage::Fetching && self.link == link {
            self.stage = JoinStage::Storing;
        }
    }

    /// Handles a snapshot that was invalid or could not be stored.
    pub(crate) fn snapshot_refused(
        &mut self,
        link: LinkId,
        reason: String,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        if self.link != link {
            return Ok(());
        }
        if self.stage == JoinStage::Storing {
            // The tree in memory is already the leader's, but the tree on disk is not.
            out.push(Output::Fatal { reason: format!("the leader's snapshot: {reason}") });
        }
        Err(format!("the leader's snapshot could not be installed: {reason}"))
    }

    /// Handles a failed rollback of the service's state. The next leader must send a snapshot.
    pub(crate) fn handle_rollback_failed(
        &mut self,
        state: &mut CommonMemberState,
        reason: &str,
    ) -> Result<(), StopFollowingReason> {
        if self.stage != JoinStage::Resetting {
            return Ok(());
        }
        state.wants_snapshot = true;
        Err(format!("cannot roll back the state: {reason}; a full snapshot is needed"))
    }

    /// Handles a packet that arrives after DIFF, TRUNC or SNAP and before UPTODATE. Proposals are
    /// queued. Proposals before NEWLEADER belong to the history that the ACK of NEWLEADER covers;
    /// later proposals belong to the new epoch.
    pub(super) fn handle_sync_packet(
        &mut self,
        state: &mut CommonMemberState,
        kind: PacketKind,
        frame: &Bytes,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let at = Zxid(packet.zxid);
        let last = state.history.last_zxid();
        match kind {
            PacketKind::Proposal => self.queue.push(last, at, packet_data(frame, packet.data)?),
            PacketKind::Commit | PacketKind::CommitAndActivate => self.queue.mark_committed(at),
            PacketKind::Inform => {
                self.queue.push(last, at, packet_data(frame, packet.data)?)?;
                self.queue.mark_committed(at)
            }
            PacketKind::InformAndActivate => {
                let activation = parse_config_activation(packet.data)?;
                self.queue.push(last, at, frame.slice_ref(activation.txn))?;
                self.queue.mark_committed(at)
            }
            PacketKind::NewLeader if self.stage == JoinStage::Syncing => {
                self.handle_new_leader(state, packet, out)
            }
            PacketKind::UpToDate if self.stage == JoinStage::Installed => {
                let before = state.role_and_leader_addresses(self.leader);
                self.adopt_ensemble_state(state, PeerHistoryReport::from_packet(packet.data), out);
                self.handle_up_to_date(state, out);
                if state.role_and_leader_addresses(self.leader) == before
                    && self.joined_as_observer == is_observer(state)
                {
                    return Ok(());
                }
                state.set_designated_leader(crate::ensemble::to_server_id(self.leader));
                Err("the new configuration changes this member's role or the leader's address"
                    .to_owned())
            }
            PacketKind::UpToDate | PacketKind::NewLeader => Err(format!("unexpected {kind:?}")),
            PacketKind::Request
            | PacketKind::Ack
            | PacketKind::Ping
            | PacketKind::Revalidate
            | PacketKind::Sync
            | PacketKind::FollowerInfo
            | PacketKind::Diff
            | PacketKind::Trunc
            | PacketKind::Snap
            | PacketKind::ObserverInfo
            | PacketKind::LeaderInfo
            | PacketKind::AckEpoch => Ok(()),
        }
    }

    /// Handles NEWLEADER, which completes the history. The history is written first, then the
    /// epoch, and the `Ack` waits for both.
    fn handle_new_leader(
        &mut self,
        member_state: &mut CommonMemberState,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let epoch = i64::from(Zxid(packet.zxid).epoch());
        if epoch != self.epoch {
            return Err(format!(
                "NEWLEADER for epoch {epoch:#x}, but the promised epoch is {:#x}",
                self.epoch
            ));
        }
        if let Some(identity) = self.identity {
            member_state.adopt_identity(identity, out);
        }
        self.record_leader_configuration(member_state, packet.data, out);
        if let Some(state) = &self.state {
            member_state.store_voter_lists(state.voters.clone(), out);
        } else if self.master == self.leader {
            let text = String::from_utf8_lossy(packet.data.unwrap_or_default());
            self.voters = member_state
                .parse_configuration(&text)
                .map(|it| member_state.voter_lists_for_epoch(&it, epoch));
        }
        while let Some((at, item)) = self.queue.pop_committed() {
            member_state.append_entry(at, item, None, out);
        }
        self.acknowledged = member_state.history.last_zxid();
        let lsn = member_state.set_current_epoch(epoch, out);
        self.acknowledge_epoch(lsn, out);
        self.stage = JoinStage::Installed;
        Ok(())
    }

    fn record_leader_configuration(
        &mut self,
        state: &mut CommonMemberState,
        data: Option<&[u8]>,
        out: &mut Vec<Output>,
    ) {
        let Some(text) = data.filter(|data| state.reconfig && data.len() > 1) else { return };
        let text = String::from_utf8_lossy(text);
        if let Some(membership) = state.parse_configuration(&text) {
            state.store_next_configuration(membership.clone(), out);
            self.configuration = Some(membership);
        }
    }

    fn acknowledge_epoch(&self, after: Lsn, out: &mut Vec<Output>) {
        let mut frame = Vec::new();
        put_packet(&mut frame, PacketKind::Ack, epoch_start_zxid(self.epoch).0, None);
        self.send_frame(frame, after, out);
    }

    /// Stores the state of the established leader. If the leader reports none, the voters in its
    /// file are in force.
    fn adopt_ensemble_state(
        &mut self,
        member_state: &mut CommonMemberState,
        report: Option<PeerHistoryReport>,
        out: &mut Vec<Output>,
    ) {
        let state = report.and_then(|report| report.state);
        member_state.adopt_founding_state(state.as_ref(), out);
        // NEWLEADER may have named a configuration that is only proposed.
        let decided = self.committed_zxid(member_state).0;
        let named = self.voters.take().filter(|named| named.version <= decided).unwrap_or_default();
        let (voters, starts) = state.map_or((named, Vec::new()), |it| (it.voters, it.starts));
        member_state.store_voter_lists(voters, out);
        member_state.adopt_epoch_starts(starts);
    }

    /// The end of the history that UPTODATE shows to be committed.
    pub(super) fn committed_zxid(&self, state: &CommonMemberState) -> Zxid {
        state.history.last_zxid().max(epoch_start_zxid(self.epoch))
    }

    /// Handles UPTODATE: the leader is established, so its whole history is committed.
    ///
    /// A snapshot is fuzzy: it may include only some of the entries that were committed during the
    /// transfer. This member therefore applies all entries received during synchronization before
    /// it serves clients. Deviation: ZooKeeper starts serving first, so its clients can see such a
    /// mixed state.
    fn handle_up_to_date(&mut self, state: &mut CommonMemberState, out: &mut Vec<Output>) {
        self.stage = JoinStage::Active;
        self.report_at = None;
        state.failed_joins = 0;
        state.was_deserted = false;
        state.has_served = true;
        state.elected_vote.epoch = self.epoch;
        // A configuration that the leader has only proposed takes effect when it is committed.
        // Deviation: ZooKeeper activates it immediately, and reports it to others as committed.
        let decided = self.committed_zxid(state);
        // NEWLEADER carries only the latest configuration. If that configuration is uncommitted,
        // the committed one has to be taken from the history.
        if let Some(membership) = state.latest_committed_config(self.configuration.take(), decided)
        {
            state.activate_configuration(membership, out);
        }
        self.acknowledge_epoch(Lsn::ZERO, out);
        state.history.commit(state.history.last_zxid(), out);
        while let Some((at, item)) = self.queue.pop_committed() {
            state.append_entry(at, item, None, out);
            state.commit_next_entry(at, out);
        }
        let (leader, epoch, method) = (self.master, self.epoch, self.method);
        emit_event(Event::Joined { leader, epoch, method }, out);
        out.push(Output::View(ServingRole::Replica { primary: self.leader }));
        while let Some((at, item)) = self.queue.pop() {
            state.append_entry(at, item, None, out);
        }
        debug_assert!(!self.joined_as_observer || state.history.uncommitted().next().is_none());
        if !is_observer(state) {
            let master = ObserverMaster::begin(state, (epoch, self.link), self.last_contact, out);
            self.observers = master.map(Box::new);
        }
    }
}

/// Whether joining this leader could lose data that this member wrote as a standalone server. That
/// is the case if nothing shows that the leader's history includes this member's standalone
/// entries. The standalone server acknowledged those entries to clients, although no quorum has
/// them.
fn would_lose_standalone_data(state: &CommonMemberState) -> bool {
    let (epoch, last) = state.history_rank();
    let elected = state.elected_vote.zxid;
    let is_standalone = epoch == 0 && last > Zxid::ZERO && last.epoch() == 0;
    let is_continued = elected.epoch() == 0 && elected >= last;
    state.guards_standalone_data && is_standalone && !is_continued && !state.wants_snapshot
}

const STANDALONE_DATA: &str = "this server has the data of a standalone server, which the leader \
                               would overwrite. Save it with `quorate backup --from-data`; \
                               `quorate restore --server` can copy it into the ensemble. To join \
                               with the leader's data, then move this server's version-2 \
                               directories aside";
