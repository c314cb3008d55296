//! Reconfiguration on the leader, by joint consensus.
//!
//! 1. An item that changes the voters starts a joint configuration as soon as it is in the log.
//! 2. When that item is committed, the leader appends the final configuration.
//! 3. When the final configuration is committed, removed members get a last `Commit` and are
//!    disconnected. A leader that is no longer a voter asks the most up-to-date voter to stand for
//!    election, and steps down.
//!
//! Source: dissertation, section 4.3.

use super::Leader;
use crate::core::CommonMemberState;
use crate::engine::{Raft, Role};
use crate::frames::Message;
use crate::log::EntryPayload;
use crate::progress::Progress;
use base::{Lsn, NodeId, Time};
use broadcast::Output;
use std::sync::Arc;

impl Raft {
    /// Takes the next step of a reconfiguration in progress.
    pub(super) fn advance_reconfiguration(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &mut self.role else { return };
        let state = &mut self.core;
        let (index, configuration) = state.log.configuration();
        let is_committed = index <= state.log.committed();
        if configuration.is_joint() && is_committed && state.log.committed() >= leader.first_index {
            let next = EntryPayload::Configuration(Arc::new(configuration.leave_joint()));
            state.append_control_entry(next, out);
        }
        leader.update_peers(state, now, out);
    }

    /// Starts a reconfiguration towards the members in the configuration files, if one is due.
    pub(super) fn reconfigure_from_files(&mut self, out: &mut Vec<Output>) {
        let (true, Role::Leader(leader)) = (self.may_reconfigure(), &self.role) else { return };
        let (members, state) = (self.core.configuration(), &mut self.core);
        let is_synced = |node| leader.peers.get(&node).is_some_and(Progress::is_synced);
        if let Some(target) = state.links.next_members(&members, is_synced, out) {
            let next = EntryPayload::Configuration(Arc::new(members.enter_joint(&target)));
            state.append_control_entry(next, out);
        }
    }

    /// Steps down if this member was removed from the voters.
    pub(super) fn step_down_if_removed(&mut self, now: Time, out: &mut Vec<Output>) {
        let Role::Leader(leader) = &self.role else { return };
        let state = &mut self.core;
        let (index, configuration) = state.log.configuration();
        if index > state.log.committed() || configuration.is_voter(state.me()) {
            return;
        }
        let voters =
            leader.peers.iter().filter(|(node, p)| p.votes && configuration.is_voter(**node));
        let reachable =
            voters.filter_map(|(node, p)| Some((p.matched, state.links.link_to(*node)?)));
        if let Some((_, link)) = reachable.max_by_key(|(matched, _)| *matched) {
            let message = Message::TimeoutNow { term: state.term };
            state.links.send(link, &message, Lsn::ZERO, out);
        }
        self.step_down("this member votes no more".to_owned(), now, out);
    }
}

impl Leader {
    fn update_peers(&mut self, state: &mut CommonMemberState, now: Time, out: &mut Vec<Output>) {
        let (index, configuration) = state.log.configuration();
        let is_committed = index <= state.log.committed();
        let (known, is_settled) = self.members;
        if (known, is_settled) == (index, is_committed) {
            return;
        }
        self.members = (index, is_committed);
        self.reviews_votes = true;
        let configuration = Arc::clone(configuration);
        let (me, last) = (state.me(), state.log.last_index());
        if known != index {
            for node in configuration.members().filter(|node| *node != me) {
                self.peers.entry(node).or_insert_with(|| Progress::new(last, now));
            }
        }
        if is_committed {
            let is_gone = |node: &NodeId| !configuration.is_member(*node);
            let gone: Vec<NodeId> = self.peers.keys().copied().filter(is_gone).collect();
            for node in gone {
                self.notify_removed_member(state, node, out);
            }
            if self.transfer.target().is_some_and(|to| !configuration.is_voter(to)) {
                self.end_transfer(state);
            }
        }
    }

    /// Sends a removed member the commit index, so that it learns of its removal.
    fn notify_removed_member(
        &mut self,
        state: &mut CommonMemberState,
        node: NodeId,
        out: &mut Vec<Output>,
    ) {
        let Some(progress) = self.peers.remove(&node) else { return };
        if let Some(link) = state.links.link_to(node) {
            let commit = state.log.committed().min(progress.next - 1);
            let message = Message::Commit { term: state.term, commit };
            state.links.send(link, &message, Lsn::ZERO, out);
        }
    }
}
