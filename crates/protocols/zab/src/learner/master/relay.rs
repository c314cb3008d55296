//! The messages that a follower relays between its observers and the leader.
//!
//! The leader sees the follower and its observers as a single learner, and does not know which of
//! them sent a request. The leader responds to `sync` requests in arrival order, and identifies
//! session renewals by session id. To route the responses, the follower records the origin of each
//! request: an observer or the follower's own service.

use super::ObserverMaster;
use crate::core::CommonMemberState;
use base::{Lsn, SessionId, Zxid};
use broadcast::{ItemBytes, LinkId, Output};
use bytes::Bytes;
use jute::{Decode, Encode, Reader};
use std::collections::VecDeque;
use trace::Event;
use wire::OpCode;
use wire::quorum::{
    ActiveSessionList, ForwardedRequest, Packet, PacketKind, ReconfigCommit, RevalidateReply,
    RevalidateRequest, packet_len, put_packet, put_packet_with_data, put_touch,
};

/// The origin of a request: an observer's connection, or `None` for this member's own service.
type RequestOrigin = Option<LinkId>;

/// The requests that await a response from the leader.
#[derive(Clone, Debug, Default, Hash)]
pub(super) struct PendingRequests {
    /// The origin of each `sync` request, oldest first.
    syncs: VecDeque<RequestOrigin>,
    /// The session id and origin of each renewal.
    renewals: VecDeque<(i64, RequestOrigin)>,
}

impl PendingRequests {
    /// Records the origin of a packet, if the leader will respond to it.
    fn record_origin(
        &mut self,
        asker: RequestOrigin,
        packet: &Packet<'_>,
    ) -> Result<(), jute::Error> {
        let mut data = Reader::new(packet.data.unwrap_or_default());
        match packet.kind() {
            Some(PacketKind::Request) => {
                if ForwardedRequest::decode(&mut data)?.op == OpCode::Sync.number() {
                    self.syncs.push_back(asker);
                }
            }
            Some(PacketKind::Revalidate) => {
                let session = RevalidateRequest::decode(&mut data)?.session_id;
                self.renewals.push_back((session, asker));
            }
            Some(_) | None => {}
        }
        Ok(())
    }

    /// Removes the request that matches this response from the leader, and returns its origin.
    fn take_origin(&mut self, packet: &Packet<'_>) -> RequestOrigin {
        if packet.kind() == Some(PacketKind::Sync) {
            return self.syncs.pop_front().flatten();
        }
        let mut data = Reader::new(packet.data.unwrap_or_default());
        let session = RevalidateReply::decode(&mut data).ok()?.session_id;
        let place = self.renewals.iter().position(|(asked, _)| *asked == session)?;
        self.renewals.remove(place)?.1
    }
}

impl ObserverMaster {
    /// Handles a packet from an active observer.
    pub(super) fn relay_observer_packet(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        kind: Option<PacketKind>,
        frame: &Bytes,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        match kind {
            Some(PacketKind::Ack) => {
                let at = Zxid(packet.zxid);
                if at.counter() != 0 && at <= state.history.last_zxid() {
                    return Err(format!("an observer acknowledged {at}"));
                }
            }
            Some(PacketKind::Ping) => {
                let touches = ActiveSessionList::decode(packet.data)
                    .map_err(|e| format!("malformed ping: {e}"))?;
                self.touched_sessions.extend(touches.iter());
            }
            Some(PacketKind::Request | PacketKind::Revalidate) => {
                self.pending_requests
                    .record_origin(Some(link), packet)
                    .map_err(|e| format!("invalid request: {e}"))?;
                if kind == Some(PacketKind::Revalidate)
                    && let Some((session, _)) = self.pending_requests.renewals.back()
                {
                    let session = SessionId(*session);
                    out.push(Output::Trace(Event::SessionAsked { session }));
                }
                let (link, frame) = (self.leader, frame.clone());
                out.push(Output::Send { link, frame, after: Lsn::ZERO });
            }
            Some(_) | None => {} // a late progress report, or a packet that no observer sends
        }
        Ok(())
    }

    /// Records the requests that this member's own service has sent to the leader.
    pub(in crate::learner) fn record_own_requests(&mut self, messages: &[u8]) {
        let mut rest = messages;
        while let Ok(Some(size)) = packet_len(rest, usize::MAX) {
            if let Ok(packet) = Packet::decode(&rest[..size]) {
                // The leader cannot parse a malformed request either, and does not respond.
                let _ = self.pending_requests.record_origin(None, &packet);
            }
            rest = &rest[size..];
        }
    }

    /// Relays a response from the leader to the observer that sent the request. Returns false if
    /// the response is for this member's own service.
    pub(in crate::learner) fn relay_response(
        &mut self,
        frame: &Bytes,
        packet: &Packet<'_>,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some(link) = self.pending_requests.take_origin(packet) else { return false };
        if self.owns_link(link) {
            out.push(Output::Send { link, frame: frame.clone(), after: Lsn::ZERO });
        }
        true
    }

    /// Adds the sessions that have been active on observers to this member's ping response.
    pub(in crate::learner) fn append_session_touches(&mut self, message: &mut Vec<u8>) {
        for (session, timeout_ms) in std::mem::take(&mut self.touched_sessions) {
            put_touch(message, session, timeout_ms);
        }
    }

    /// Sends a committed entry to the observers, along with the designated leader if the entry is a
    /// reconfiguration.
    pub(in crate::learner) fn send_inform(
        &mut self,
        state: &CommonMemberState,
        (at, item): (Zxid, &ItemBytes),
        designated_leader: Option<i64>,
        out: &mut Vec<Output>,
    ) {
        if self.observers.is_empty() {
            return;
        }
        let mut frame = Vec::new();
        match designated_leader {
            None => put_packet(&mut frame, PacketKind::Inform, at.0, Some(item)),
            Some(designated_leader) => {
                put_packet_with_data(&mut frame, PacketKind::InformAndActivate, at.0, |data| {
                    ReconfigCommit { designated_leader, txn: item }.encode(data);
                });
            }
        }
        self.send_to_observers(frame, out);
        self.synchronize_all(state, out);
    }
}
