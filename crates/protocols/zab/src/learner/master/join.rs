//! How an observer joins a follower. The packets are the same as for joining the leader.

use super::ObserverMaster;
use crate::config::DiskLogSyncLimit;
use crate::core::CommonMemberState;
use crate::ensemble::to_node_id;
use crate::leader::handshake::{
    check_new_leader_ack, read_epoch_ack, read_learner_info, write_leader_info,
};
use crate::leader::peers::{LearnerStage, has_too_many_syncs, replaced_link};
use crate::leader::sync::SyncPlan;
use crate::leader::synchronize::{
    HistoryDiff, choose_plan_from_disk, choose_plan_from_memory, established_prefix,
};
use base::{Lsn, Time, Zxid};
use broadcast::{ItemBytes, LinkId, Output};
use bytes::Bytes;
use wire::quorum::{Packet, PacketKind};

impl ObserverMaster {
    /// Handles one packet of an observer. An error closes its connection.
    pub(super) fn handle_packet(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        frame: &Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        let packet = Packet::decode(frame).map_err(|error| format!("malformed packet: {error}"))?;
        let kind = packet.kind();
        let Some(observer) = self.observers.get_mut(&link) else { return Ok(()) };
        match observer.stage {
            LearnerStage::Unidentified => {
                self.handle_observer_info(state, link, kind, &packet, now, out)
            }
            LearnerStage::EpochOffered => {
                observer.stage = LearnerStage::Promised(read_epoch_ack(&packet)?);
                self.synchronize_observer(state, link, out);
                Ok(())
            }
            LearnerStage::Synced if kind == Some(PacketKind::UpToDate) => Ok(()), // it is alive
            LearnerStage::Synced => {
                check_new_leader_ack(&packet, self.epoch)?;
                observer.send_up_to_date(state, link, out);
                self.synchronize_all(state, out);
                Ok(())
            }
            LearnerStage::Installed | LearnerStage::Active => {
                self.relay_observer_packet(state, link, kind, frame, &packet, out)
            }
            LearnerStage::Registered | LearnerStage::Promised(_) | LearnerStage::ReadingLog(_) => {
                Err(format!("unexpected packet {}", packet.kind))
            }
        }
    }

    /// Handles OBSERVERINFO, with which an observer identifies itself.
    fn handle_observer_info(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        kind: Option<PacketKind>,
        packet: &Packet<'_>,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        if kind != Some(PacketKind::ObserverInfo) {
            return Err(format!("expected OBSERVERINFO, got packet {}", packet.kind));
        }
        let (info, _) = read_learner_info(state, packet, out)?;
        let who = to_node_id(info.server_id);
        if let Some(old) = replaced_link(state, &self.observers, who, (now, state.limits.tick))? {
            self.drop_observer(old, "the observer has reconnected".to_owned(), out);
        }
        let Some(observer) = self.observers.get_mut(&link) else { return Ok(()) };
        (observer.node, observer.is_observer, observer.stage) =
            (who, true, LearnerStage::EpochOffered);
        // A quorum has promised this epoch already, and it is on this member's disk.
        let frame = write_leader_info(state, self.epoch).into();
        out.push(Output::Send { link, frame, after: Lsn::ZERO });
        Ok(())
    }

    /// Synchronizes an observer, if it is waiting for synchronization. An observer that is ahead of
    /// this member keeps waiting.
    pub(super) fn synchronize_observer(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        out: &mut Vec<Output>,
    ) {
        let stage = self.observers.get(&link).map(|observer| observer.stage);
        let Some(LearnerStage::Promised(learner_zxid)) = stage else { return };
        let (last, committed_count) = established_prefix(state);
        // The observer is ahead of this member within this epoch. The observer's extra entries are
        // committed and must not be truncated, so the observer waits until this member has caught
        // up.
        if learner_zxid > last
            && i64::from(learner_zxid.epoch()) == self.epoch
            && learner_zxid.counter() > 0
        {
            return;
        }
        let plan = if state.limits.force_snapshot {
            SyncPlan::Snap
        } else {
            choose_plan_from_memory(state, learner_zxid, (last, committed_count))
        };
        if has_too_many_syncs(state, &self.observers, plan) {
            return;
        }
        let Some(observer) = self.observers.get_mut(&link) else { return };
        if plan == SyncPlan::ReadLog && state.limits.read_log == DiskLogSyncLimit::Host {
            observer.stage = LearnerStage::ReadingLog(learner_zxid);
            return out.push(Output::ReadLog { link, from: learner_zxid });
        }
        let diff = HistoryDiff { learner_zxid, plan, log: &[], last, committed_count };
        observer.send_history_diff(state, link, self.epoch, diff, out);
    }

    /// Synchronizes all waiting observers that no longer need to wait.
    pub(super) fn synchronize_all(&mut self, state: &CommonMemberState, out: &mut Vec<Output>) {
        let waits = |stage| matches!(stage, LearnerStage::Promised(_));
        let waiting = self.observers.iter().filter(|(_, observer)| waits(observer.stage));
        for link in waiting.map(|(link, _)| *link).collect::<Vec<_>>() {
            self.synchronize_observer(state, link, out);
        }
    }

    /// Continues an observer's synchronization after the host has read the log for it.
    pub(crate) fn handle_log_read(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        log: &[(Zxid, ItemBytes)],
        out: &mut Vec<Output>,
    ) {
        let stage = self.observers.get(&link).map(|observer| observer.stage);
        let Some(LearnerStage::ReadingLog(learner_zxid)) = stage else { return };
        let (last, committed_count) = established_prefix(state);
        let (plan, log) = choose_plan_from_disk(state, learner_zxid, log, (last, committed_count));
        let is_throttled = has_too_many_syncs(state, &self.observers, plan);
        let Some(observer) = self.observers.get_mut(&link) else { return };
        if is_throttled {
            observer.stage = LearnerStage::Promised(learner_zxid);
        } else {
            let diff = HistoryDiff { learner_zxid, plan, log, last, committed_count };
            observer.send_history_diff(state, link, self.epoch, diff, out);
        }
    }
}
