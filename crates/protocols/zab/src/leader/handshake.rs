//! The handshake packets with which a learner joins. Used by leaders and by followers that serve
//! observers.

use super::catch_up::CatchUpProgress;
use super::peers::{LearnerConnection, LearnerStage};
use super::sync::SyncPlan;
use crate::admission::report_refusal;
use crate::core::{CommonMemberState, EPOCH_MAX, emit_event, epoch_start_zxid};
use crate::ensemble::to_node_id;
use crate::identity::EnsembleIdentity;
use crate::state::PeerHistoryReport;
use base::{Lsn, Zxid};
use broadcast::{LinkId, Output};
use trace::{EnsembleEvent as Event, SyncMethod};
use wire::quorum::{
    LearnerInfo, PROTOCOL_VERSION, Packet, PacketKind, encode_leader_info, put_packet,
};

/// Parses FOLLOWERINFO or OBSERVERINFO: the learner's id and the largest epoch that it has
/// promised.
///
/// # Errors
/// The reason why the learner cannot join: it sent no id, its protocol is too old, it belongs to
/// another ensemble, it is a replaced host, or it has a later configuration.
pub(crate) fn read_learner_info(
    state: &CommonMemberState,
    packet: &Packet<'_>,
    out: &mut Vec<Output>,
) -> Result<(LearnerInfo, i64), String> {
    let info = LearnerInfo::decode(packet.data).map_err(|error| error.to_string())?;
    let info = info.ok_or("the learner did not send its id")?;
    if info.protocol_version < PROTOCOL_VERSION {
        return Err(format!(
            "the learner's protocol version {:#x} is too old",
            info.protocol_version
        ));
    }
    let mut refuse = |refusal| report_refusal(to_node_id(info.server_id), refusal, out);
    // Check the learner's identity only if it is confirmed. A learner with a tentative identity
    // replaces it with this member's.
    state.check_identity(sender_identity(packet), None).map_err(&mut refuse)?;
    let accepted = i64::from(Zxid(packet.zxid).epoch());
    if accepted >= EPOCH_MAX {
        return Err(format!("the learner's accepted epoch {accepted:#x} is invalid"));
    }
    // This cannot wait for ACKEPOCH. By then the learner has promised this leader's epoch, and its
    // own ensemble would continue after that epoch.
    let report = PeerHistoryReport::from_packet(packet.data)
        .unwrap_or_else(|| PeerHistoryReport::inferred(accepted, epoch_start_zxid(accepted)));
    state.check_forced_recovery(&report).map_err(&mut refuse)?;
    state.check_learner_host(to_node_id(info.server_id), &report).map_err(refuse)?;
    let committed = state.ensemble.committed.version();
    if info.config_version > committed {
        let version = info.config_version;
        return Err(format!("the learner's configuration {version:x} is newer than {committed:x}"));
    }
    Ok((info, accepted))
}

/// Writes LEADERINFO: the epoch that a learner must promise.
pub(crate) fn write_leader_info(state: &CommonMemberState, epoch: i64) -> Vec<u8> {
    let mut frame = Vec::new();
    let (at, mut data) = (epoch_start_zxid(epoch).0, encode_leader_info().to_vec());
    state.put_report_and_identity(&mut data);
    put_packet(&mut frame, PacketKind::LeaderInfo, at, Some(&data));
    frame
}

/// The identity that the sender of a packet has appended to it.
pub(crate) fn sender_identity(packet: &Packet<'_>) -> Option<EnsembleIdentity> {
    EnsembleIdentity::split_suffix(packet.data?).1
}

/// Parses ACKEPOCH and returns the learner's last zxid.
///
/// # Errors
/// If the packet is of another kind.
pub(crate) fn read_epoch_ack(packet: &Packet<'_>) -> Result<Zxid, String> {
    if packet.kind() != Some(PacketKind::AckEpoch) {
        return Err(format!("expected ACKEPOCH, got packet {}", packet.kind));
    }
    Ok(Zxid(packet.zxid))
}

/// Checks the ACK of NEWLEADER, which confirms that the learner has the history and the epoch.
///
/// # Errors
/// If the packet is of another kind or for another epoch.
pub(crate) fn check_new_leader_ack(packet: &Packet<'_>, epoch: i64) -> Result<(), String> {
    let start = epoch_start_zxid(epoch);
    if packet.kind() != Some(PacketKind::Ack) || Zxid(packet.zxid) != start {
        let (kind, at) = (packet.kind, Zxid(packet.zxid));
        return Err(format!("expected ACK of {start}, got packet {kind} of {at}"));
    }
    Ok(())
}

impl LearnerConnection {
    /// Records that the learner has been sent everything up to the zxid `upto`. Before that, its
    /// history ended at the zxid `from`.
    pub(crate) fn record_synced_upto(
        &mut self,
        plan: SyncPlan,
        from: Zxid,
        upto: Zxid,
        out: &mut Vec<Output>,
    ) {
        let method = sync_method_of(plan);
        self.stage = LearnerStage::Synced;
        self.synced_upto = upto;
        self.catch_up = Some(CatchUpProgress::default());
        self.was_sent_snapshot = method == SyncMethod::Snap;
        emit_event(Event::LearnerSynced { learner: self.node, method, from, upto }, out);
    }

    /// Sends UPTODATE: the learner may serve clients. The packet reports the voters in force.
    pub(crate) fn send_up_to_date(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        out: &mut Vec<Output>,
    ) {
        self.stage = LearnerStage::Active;
        emit_event(Event::LearnerJoined { learner: self.node }, out);
        let (mut frame, mut report) = (Vec::new(), Vec::new());
        state.put_history_report(&mut report);
        let data = Some(&report[..]).filter(|data| !data.is_empty());
        put_packet(&mut frame, PacketKind::UpToDate, -1, data);
        out.push(Output::Send { link, frame: frame.into(), after: Lsn::ZERO });
    }
}

fn sync_method_of(plan: SyncPlan) -> SyncMethod {
    match plan {
        SyncPlan::Diff { .. } => SyncMethod::Diff,
        SyncPlan::Trunc { .. } => SyncMethod::Trunc,
        SyncPlan::Snap | SyncPlan::ReadLog => SyncMethod::Snap,
    }
}
