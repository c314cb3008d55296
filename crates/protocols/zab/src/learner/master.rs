//! The observer master: a follower that serves observers, to take load off the leader.
//!
//! The follower first sends each observer its own history, and then sends each new entry when the
//! entry is committed (INFORM). It relays the observers' requests to the leader, and the responses
//! back.
//!
//! Invariants: an observer receives only committed entries, in order and without gaps. An observer
//! that is ahead of this follower waits for the follower to catch up, and never truncates its log.
//!
//! Source: ZooKeeper's `ObserverMaster`, `LearnerHandler` and `Follower`. Deviation: an observer's
//! missing entries are sent from the history in one step, without a separate queue.

mod join;
mod relay;

use crate::OBSERVERS;
use crate::core::{CommonMemberState, emit_event};
use crate::leader::LISTEN_RETRY;
use crate::leader::peers::{LearnerConnection, LearnerStage, LearnersByLink, timed_out_links};
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use relay::PendingRequests;
use std::collections::BTreeMap;
use trace::EnsembleEvent as Event;
use wire::quorum::{PacketKind, packet_len, put_packet};

/// A follower's observer port and the connections on it.
#[derive(Clone, Debug, Hash)]
pub(crate) struct ObserverMaster {
    /// The leader's epoch.
    epoch: i64,
    /// The connection to the leader.
    leader: LinkId,
    pub(crate) observers: LearnersByLink,
    /// When to ping the observers next. Pings are sent twice per tick.
    tick_at: Time,
    /// The next attempt to open the port, if the last one failed.
    listen_at: Option<Time>,
    /// Requests that were relayed to the leader and await a response.
    pending_requests: PendingRequests,
    /// The sessions that have been active on observers since this follower last responded to the
    /// leader's ping. Each session is stored with its timeout in ms.
    touched_sessions: BTreeMap<i64, i32>,
}

impl ObserverMaster {
    /// Opens the observer port, if one is configured.
    pub(super) fn begin(
        state: &CommonMemberState,
        (epoch, leader): (i64, LinkId),
        now: Time,
        out: &mut Vec<Output>,
    ) -> Option<ObserverMaster> {
        state.observer_port?;
        let mut master = ObserverMaster {
            epoch,
            leader,
            observers: LearnersByLink::new(),
            tick_at: now + state.limits.tick / 2,
            listen_at: None,
            pending_requests: PendingRequests::default(),
            touched_sessions: BTreeMap::new(),
        };
        master.listen(state, out);
        Some(master)
    }

    fn listen(&mut self, state: &CommonMemberState, out: &mut Vec<Output>) {
        self.listen_at = None;
        if let Some(addresses) = state.observer_addresses(state.me) {
            let addresses = state.listen_addresses(&addresses);
            out.push(Output::Listen { channel: OBSERVERS, addresses });
        }
    }

    /// Handles a failure to open the port by scheduling a retry.
    pub(crate) fn listen_failed(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        emit_event(Event::ListenFailed { port: "observer master", reason }, out);
        self.listen_at = Some(now + LISTEN_RETRY);
    }

    /// Whether this is the connection of an observer.
    pub(crate) fn owns_link(&self, link: LinkId) -> bool {
        self.observers.contains_key(&link)
    }

    /// The observers that serve clients.
    pub(crate) fn active_observers(&self) -> Vec<NodeId> {
        let active = |observer: &&LearnerConnection| observer.stage == LearnerStage::Active;
        self.observers.values().filter(active).map(|observer| observer.node).collect()
    }

    /// Closes the port and the connections of all observers.
    pub(super) fn close_all(&self, out: &mut Vec<Output>) {
        out.push(Output::Unlisten { channel: OBSERVERS });
        out.extend(self.observers.keys().map(|&link| Output::Close { link }));
    }

    /// Handles the loss of an observer's connection.
    pub(crate) fn link_down(&mut self, link: LinkId, reason: String, out: &mut Vec<Output>) {
        let Some(observer) = self.observers.remove(&link) else { return };
        let event = if observer.stage == LearnerStage::Unidentified {
            Event::LinkRefused { link: link.0, peer: None, reason }
        } else {
            Event::LearnerLost { learner: observer.node, reason }
        };
        emit_event(event, out);
    }

    /// Closes an observer's connection.
    fn drop_observer(&mut self, link: LinkId, reason: String, out: &mut Vec<Output>) {
        if self.owns_link(link) {
            out.push(Output::Close { link });
            self.link_down(link, reason, out);
        }
    }

    /// Handles bytes received from an observer.
    pub(crate) fn handle_bytes(
        &mut self,
        state: &CommonMemberState,
        link: LinkId,
        bytes: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let Some(observer) = self.observers.get_mut(&link) else { return };
        observer.last_contact = now;
        observer.inbound.push(bytes);
        let limit = state.limits.packet_size_max;
        while let Some(observer) = self.observers.get_mut(&link) {
            let taken = match observer.inbound.next(|bytes| packet_len(bytes, limit)) {
                Ok(Some(frame)) => self.handle_packet(state, link, &frame, now, out),
                Ok(None) => return,
                Err(error) => Err(format!("malformed packet: {error}")),
            };
            if let Err(reason) = taken {
                self.drop_observer(link, reason, out);
            }
        }
    }

    /// The next time at which [`ObserverMaster::handle_timeout`] has something to do.
    pub(super) fn deadline(&self) -> Time {
        self.listen_at.map_or(self.tick_at, |listen| self.tick_at.min(listen))
    }

    /// Handles an expired deadline.
    pub(super) fn handle_timeout(
        &mut self,
        state: &CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if self.listen_at.is_some_and(|at| at <= now) {
            self.listen(state, out);
        }
        if self.tick_at > now {
            return;
        }
        self.tick_at = now + state.limits.tick / 2;
        let mut frame = Vec::new();
        put_packet(&mut frame, PacketKind::Ping, state.history.committed_zxid().0, None);
        self.send_to_observers(frame, out);
        self.drop_silent_observers(state, now, out);
        self.synchronize_all(state, out);
    }

    fn drop_silent_observers(
        &mut self,
        state: &CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        for (link, silence) in timed_out_links(state, &self.observers, now) {
            let reason = format!("no message from the observer for {} ms", silence.as_millis());
            self.observers[&link].warn_if_sync_timed_out(state, out);
            self.drop_observer(link, reason, out);
        }
    }

    /// Sends to all observers that have this member's history.
    fn send_to_observers(&self, frame: Vec<u8>, out: &mut Vec<Output>) {
        let frame = Bytes::from(frame);
        for (&link, observer) in &self.observers {
            if observer.receives_new_entries() {
                out.push(Output::Send { link, frame: frame.clone(), after: Lsn::ZERO });
            }
        }
    }
}
