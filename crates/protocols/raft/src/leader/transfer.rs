//! Leadership transfer to a voter that the service names.
//!
//! 1. The service stops being primary, so nothing new is proposed.
//! 2. When the target has the whole log, it gets `TimeoutNow` and stands for election immediately.
//! 3. The target's new term ends the old leader's leadership. If that does not happen within an
//!    election timeout, the old leader resumes. It no longer uses leases, because `TimeoutNow` may
//!    still reach the target.
//!
//! Source: dissertation, section 3.10.

use super::Leader;
use crate::core::{CommonMemberState, TimerKind};
use crate::engine::{Raft, Role};
use crate::frames::Message;
use base::{Lsn, NodeId, Time};
use broadcast::Output;

impl Raft {
    /// Starts a transfer to `to`. Does nothing if the target is this member or not a voter.
    pub(crate) fn transfer_leadership(&mut self, to: NodeId, now: Time, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let state = &mut self.core;
        let votes = state.log.configuration().1.voters().any(|voter| voter == to);
        let is_same = leader.transfer.target() == Some(to);
        if to == state.me() || !votes || is_same {
            return;
        }
        leader.transfer.begin(to);
        state.log.forget_contexts();
        state.service.suspend(out);
        state.timers.set(TimerKind::Transfer, now + state.config.limits.election_timeout);
    }

    /// The target has not taken over in time.
    pub(crate) fn handle_transfer_timeout(&mut self) {
        if let Role::Leader(leader) = &mut self.role {
            leader.end_transfer(&mut self.core);
        }
    }

    /// Closes the connections to all members after a failed transfer. The leader dropped the
    /// requests that their services forwarded during the transfer, and closing the connections lets
    /// the services detect that loss.
    pub(super) fn disconnect_after_failed_transfer(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        if !std::mem::take(&mut leader.must_disconnect) {
            return;
        }
        let nodes: Vec<NodeId> = leader.peers.keys().copied().collect();
        for node in nodes {
            if let Some(link) = self.core.links.link_to(node) {
                self.close_with_reason(link, "the leadership transfer failed".to_owned(), now, out);
            }
        }
    }
}

impl Leader {
    pub(super) fn end_transfer(&mut self, state: &mut CommonMemberState) {
        self.transfer.cancel();
        self.must_disconnect = true;
        state.timers.clear(TimerKind::Transfer);
    }

    pub(super) fn advance_transfer(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        let Some(to) = self.transfer.pending() else { return };
        let Some(link) = state.links.link_to(to) else { return };
        if self.peers.get(&to).is_some_and(|progress| progress.matched == state.log.last_index()) {
            self.transfer.mark_takeover_requested(to);
            let message = Message::TimeoutNow { term: state.term };
            state.links.send(link, &message, Lsn::ZERO, out);
        }
    }
}
