//! Reads from the connections to other members, and handles their opening and closing.

use super::{Paxos, Role};
use base::{NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use replication::LinkReadOutcome;

impl Paxos {
    /// Appends received bytes to the connection's buffer, and handles every message that is now
    /// complete.
    pub(crate) fn handle_bytes(
        &mut self,
        link: LinkId,
        bytes: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if !self.core.service.is_serving() {
            self.record_transfer_progress(link, &bytes, now, out);
        }
        self.core.links.buffer_received(link, bytes);
        loop {
            let result = match self.core.links.read_next(link, now, &mut self.core.journal, out) {
                LinkReadOutcome::Nothing => return,
                LinkReadOutcome::Message(from, message) => {
                    self.handle_message(from, link, message, now, out)
                }
                LinkReadOutcome::Ready(node) => {
                    self.handle_admission_change(now, out);
                    self.link_ready(node, link, now, out);
                    Ok(())
                }
                LinkReadOutcome::Greeted => {
                    if let Some(node) = self.core.links.node(link) {
                        self.core.connectivity.remove_report(node); // the peer has reconnected
                    }
                    self.handle_admission_change(now, out);
                    self.handle_replaced_links(now, out);
                    Ok(())
                }
                LinkReadOutcome::Changed => {
                    self.handle_admission_change(now, out);
                    Ok(())
                }
                LinkReadOutcome::Note(note) => self.handle_admission_note(link, note, out),
                LinkReadOutcome::Bad(reason) => Err(reason),
            };
            if let Err(reason) = result {
                return self.close_with_reason(link, reason, now, out);
            }
        }
    }

    /// Closes a connection after a protocol error or a timeout.
    pub(crate) fn close_with_reason(
        &mut self,
        link: LinkId,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.core.links.close_with_reason(link, reason.clone(), out);
        self.link_down(link, reason, now, out);
    }

    /// Handles an outgoing connection to another member that has become ready.
    fn link_ready(&mut self, node: NodeId, link: LinkId, now: Time, out: &mut Vec<Output>) {
        self.send_connectivity_to(node, link, now, out);
        let members = self.core.log.members().1;
        let is_needed = match &self.role {
            Role::Preparing(proposer) => !proposer.promises.contains_key(&node),
            Role::Leading(leader) => {
                !leader.promised.contains(&node) && !leader.has_promise_quorum(members)
            }
            Role::Following | Role::Halted => false,
        };
        if is_needed && members.is_voter(node) {
            self.send_prepare(link, out);
        }
        self.announce_leadership(node, link, out);
    }

    pub(super) fn link_down(
        &mut self,
        link: LinkId,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.abort_snapshot_fetch(link, out);
        let state = &mut self.core;
        match state.links.handle_link_down(link, now, &mut state.rng) {
            Some((node, true)) => {
                self.retry_learning(node);
                self.forget_promise(node);
                self.follower_lost(node, reason.clone(), out);
            }
            Some((node, false)) => state.connectivity.remove_report(node),
            None => {}
        }
        self.check_leader_link(reason, now, out);
    }

    /// Cleans up after a peer has reconnected. The reconnect closes that peer's earlier
    /// connections, and one of those may have been the connection to the leader, or may have
    /// carried an incoming snapshot.
    fn handle_replaced_links(&mut self, now: Time, out: &mut Vec<Output>) {
        if let Some(link) = self.core.snapshot_fetcher.link()
            && !self.core.links.is_ready(link)
        {
            self.abort_snapshot_fetch(link, out);
        }
        self.check_leader_link("the peer reconnected".to_owned(), now, out);
    }

    fn check_leader_link(&mut self, reason: String, now: Time, out: &mut Vec<Output>) {
        if self.core.service.leader().is_some_and(|(_, link)| !self.core.links.is_ready(link)) {
            self.leader_lost(reason, now, out);
        }
    }
}
