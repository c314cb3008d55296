//! A learner that serves clients: it logs and acknowledges each proposal, and applies the proposal
//! when it is committed.

use super::{
    JoinStage, LearnerState, StopFollowingReason, is_observer, packet_data, parse_config_activation,
};
use crate::core::CommonMemberState;
use crate::ensemble::to_node_id;
use crate::history::is_direct_successor;
use crate::leader::handshake::sender_identity;
use crate::state::PeerHistoryReport;
use base::{Lsn, Zxid};
use broadcast::{ItemBytes, Output};
use bytes::Bytes;
use wire::quorum::{PACKET_SIZE_MIN, Packet, PacketKind, put_packet};

impl LearnerState {
    pub(super) fn handle_active_packet(
        &mut self,
        state: &mut CommonMemberState,
        kind: PacketKind,
        frame: &Bytes,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let at = Zxid(packet.zxid);
        match kind {
            PacketKind::Proposal => {
                append_proposal(state, at, packet_data(frame, packet.data)?, out)
            }
            PacketKind::Commit => self.commit(state, at, None, out),
            PacketKind::CommitAndActivate => {
                let designated = parse_config_activation(packet.data)?.designated_leader;
                self.activate_configuration(state, at, designated, out)
            }
            PacketKind::Inform => {
                append_proposal(state, at, packet_data(frame, packet.data)?, out)?;
                self.commit(state, at, None, out)
            }
            PacketKind::InformAndActivate => {
                let activation = parse_config_activation(packet.data)?;
                append_proposal(state, at, frame.slice_ref(activation.txn), out)?;
                self.activate_configuration(state, at, activation.designated_leader, out)
            }
            PacketKind::Ping => {
                if let Some(identity) = sender_identity(packet) {
                    state.adopt_identity(identity, out);
                }
                if let Some(report) = PeerHistoryReport::from_packet(packet.data) {
                    state.adopt_founding_state(report.state.as_ref(), out);
                }
                state.persist_deferred_state(out);
                self.pings.push_back(packet.zxid);
                out.push(Output::HeartbeatDue { link: self.link });
                Ok(())
            }
            // A leader sends a REQUEST packet only if it runs Quorate. The packet is the response
            // to a linearizable read.
            PacketKind::Revalidate | PacketKind::Sync | PacketKind::Request => {
                if let Some(observers) = &mut self.observers
                    && observers.relay_response(frame, packet, out)
                {
                    return Ok(());
                }
                out.push(Output::Answered { message: frame.clone() });
                Ok(())
            }
            // A leader never sends these to an active learner.
            PacketKind::Ack
            | PacketKind::NewLeader
            | PacketKind::FollowerInfo
            | PacketKind::UpToDate
            | PacketKind::Diff
            | PacketKind::Trunc
            | PacketKind::Snap
            | PacketKind::ObserverInfo
            | PacketKind::LeaderInfo
            | PacketKind::AckEpoch => Ok(()),
        }
    }

    /// Activates a configuration. The member leaves the learner role if the configuration
    /// designates another leader, changes the leader's addresses, or changes this member's own
    /// role.
    fn activate_configuration(
        &mut self,
        state: &mut CommonMemberState,
        at: Zxid,
        designated: i64,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let before = state.role_and_leader_addresses(self.leader);
        self.commit(state, at, Some(designated), out)?;
        if to_node_id(designated) == self.leader
            && state.role_and_leader_addresses(self.leader) == before
        {
            return Ok(());
        }
        state.set_designated_leader(designated);
        Err(format!(
            "the new configuration makes {designated} the leader, or changes this member's role or \
             the leader's address"
        ))
    }

    /// Commits the next entry. If the entry is a reconfiguration, the member `designated` leads
    /// from now on.
    fn commit(
        &mut self,
        state: &mut CommonMemberState,
        at: Zxid,
        designated: Option<i64>,
        out: &mut Vec<Output>,
    ) -> Result<(), StopFollowingReason> {
        let next = state.history.uncommitted().next();
        let next = next.ok_or_else(|| format!("commit of {at}, which was not proposed"))?;
        if next.at != at {
            return Err(format!("commit of {at}, but {} is next", next.at));
        }
        match &mut self.observers {
            None => state.commit_next_entry(at, out),
            Some(observers) => {
                let item = next.item.clone();
                state.commit_next_entry(at, out);
                observers.send_inform(state, (at, &item), designated, out);
            }
        }
        Ok(())
    }

    /// Acknowledges the newly durable entries that the `Ack` of NEWLEADER did not cover.
    pub(crate) fn handle_durable(
        &mut self,
        state: &CommonMemberState,
        entries: &[Zxid],
        out: &mut Vec<Output>,
    ) {
        let is_logging =
            self.is_active() || self.stage == JoinStage::Installed && !self.joined_as_observer;
        if !is_logging || is_observer(state) {
            return;
        }
        let mut frame = Vec::with_capacity(entries.len() * PACKET_SIZE_MIN);
        for at in entries.iter().filter(|at| **at > self.acknowledged) {
            put_packet(&mut frame, PacketKind::Ack, at.0, None);
        }
        if !frame.is_empty() {
            self.send_frame(frame, Lsn::ZERO, out);
        }
    }
}

fn append_proposal(
    state: &mut CommonMemberState,
    at: Zxid,
    item: ItemBytes,
    out: &mut Vec<Output>,
) -> Result<(), StopFollowingReason> {
    let last = state.history.last_zxid();
    if !is_direct_successor(last, at) {
        return Err(format!("proposal {at} does not follow {last}"));
    }
    state.append_entry(at, item, None, out);
    Ok(())
}
