//! Connections: the messages that members exchange outside the ring, and the handling of lost
//! connections.

use super::message::{LinkMessage, RingCandidates};
use super::{Replica, TimerKind};
use crate::contract;
use crate::message::Message;
use base::{Lsn, Machine, NodeId, Time};
use broadcast::{LinkId, Output};
use bytes::Bytes;
use replication::{Configuration, LinkReadOutcome};
use std::collections::BTreeSet;
use std::sync::Arc;

impl Replica {
    /// Handles every message that these bytes complete.
    pub(super) fn handle_bytes(
        &mut self,
        link: LinkId,
        bytes: Bytes,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.snapshot_progressed(link, now);
        self.links.buffer_received(link, bytes);
        loop {
            let result = match self.links.read_next(link, now, &mut self.journal, out) {
                LinkReadOutcome::Nothing => return,
                LinkReadOutcome::Message(from, message) => {
                    self.handle_link_message(from, link, message, now, out)
                }
                LinkReadOutcome::Changed => {
                    self.handle_admission_change(now, out);
                    Ok(())
                }
                LinkReadOutcome::Note(_) => Ok(()), // the ring's reports already carry this
                LinkReadOutcome::Ready(_) | LinkReadOutcome::Greeted => {
                    self.handle_admission_change(now, out);
                    if let Some(node) = self.links.node(link) {
                        self.udp.close_link_to(node, out);
                    }
                    self.forget_announcements();
                    self.send_announcement(link, out);
                    self.send_ring_candidates(link, out);
                    self.ring.handle(now, contract::Input::Opened, &mut self.ring_outputs);
                    self.handle_fetch_timer(now, out);
                    Ok(())
                }
                LinkReadOutcome::Bad(reason) => Err(reason),
            };
            if let Err(reason) = result {
                return self.close_with_reason(link, reason, now, out);
            }
        }
    }

    fn handle_link_message(
        &mut self,
        from: NodeId,
        link: LinkId,
        message: LinkMessage,
        now: Time,
        out: &mut Vec<Output>,
    ) -> Result<(), String> {
        match message {
            LinkMessage::Announcement { settings, .. } => {
                let checked = self.handle_announcement((from, link), &settings, now, out);
                checked.inspect_err(|_| self.udp.remove_member(from, out))?;
            }
            LinkMessage::Datagram { datagram, .. } => {
                let input = contract::Input::Received { from, datagram };
                self.ring.handle(now, input, &mut self.ring_outputs);
            }
            LinkMessage::Members { members: candidates, .. } => {
                self.handle_ring_candidates(from, candidates, now, out)
            }
            LinkMessage::Fetch => {} // its sender subscribes next
            LinkMessage::Subscribe { log_end } => self.begin_feed(link, log_end, out),
            LinkMessage::Probe { sent } => self.send_on_link(link, LinkMessage::Echo { sent }, out),
            LinkMessage::Echo { sent } => self.handle_echo(sent, now, out),
            LinkMessage::Entries { first, entries } => {
                self.append_fed_entries(first, entries, now, out)
            }
            LinkMessage::State(base) => self.fetch_snapshot(link, base, now, out)?,
            LinkMessage::Touch { message } => {
                out.push(Output::HeartbeatReceived { from: link, node: from, message });
            }
            LinkMessage::Reversed(message) => {
                self.handle_link_message(from, link, *message, now, out)?
            }
        }
        Ok(())
    }

    /// The nodes that may be in a ring with this member: the members of the committed
    /// configuration, plus any nodes that an uncommitted reconfiguration adds. Such a
    /// reconfiguration counts whether it is in this member's log or another member has reported it.
    fn compute_ring_candidates(&self) -> Configuration {
        let (decided_at, decided) = &self.members;
        // Ignore a configuration from a lagging member. That member will learn the newer
        // configuration later.
        let reported = self.peer_configurations.values().filter(|(index, _)| index >= decided_at);
        let reported = reported.map(|(_, configuration)| configuration);
        let all = reported.chain([self.configuration_in_log()]);
        all.fold(Configuration::clone(decided), |all, more| all.with_learners_from(more))
    }

    /// The configuration according to this member's own log.
    fn configuration_in_log(&self) -> &Arc<Configuration> {
        let (index, latest) = self.log.configuration();
        if index > self.members.0 { latest } else { &self.members.1 }
    }

    fn send_ring_candidates(&mut self, link: LinkId, out: &mut Vec<Output>) {
        let (index, decided) = (self.members.0, Configuration::clone(&self.members.1));
        // Send only the configuration from this member's own log. If members also relayed what they
        // received, they would echo a change back and forth indefinitely.
        let with_added = Configuration::clone(self.configuration_in_log());
        let (candidates, is_back) =
            (RingCandidates { index, decided, with_added }, link.is_accepted());
        self.links.send(
            link,
            &LinkMessage::Members { members: candidates, is_back },
            Lsn::ZERO,
            out,
        );
    }

    fn send_candidates_to_all(&mut self, out: &mut Vec<Output>) {
        let links: Vec<LinkId> = self.links.ready_links().map(|(link, _)| link).collect();
        links.into_iter().for_each(|link| self.send_ring_candidates(link, out));
    }

    fn handle_ring_candidates(
        &mut self,
        from: NodeId,
        candidates: RingCandidates,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let RingCandidates { index, decided, with_added } = candidates;
        // Handle earlier datagrams first, because they may commit the reconfiguration on this
        // member too.
        self.perform_ring_outputs(now, out);
        self.peer_configurations.insert(from, (index, Arc::new(with_added)));
        self.record_committed_members(index, Arc::new(decided), now, out);
        self.update_allowed_nodes(now, out);
    }

    /// Records a committed configuration, learned from the log or from another member.
    pub(super) fn record_committed_members(
        &mut self,
        index: u64,
        configuration: Arc<Configuration>,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if index > self.members.0 {
            let me = self.config.me;
            let is_removed = self.members.1.is_member(me) && !configuration.is_member(me);
            if self.members.1.members().any(|node| !configuration.is_member(node)) {
                self.send_safe_mark_to_all(out);
            }
            self.members = (index, configuration);
            if is_removed {
                // Do not make clients wait until this member detects that the ring has continued
                // without it.
                self.stop_serving(out);
            }
            self.links.disconnect_removed(&self.members.1, out);
            self.send_candidates_to_all(out);
            self.update_allowed_nodes(now, out);
        }
    }

    /// Sends the safe mark (the packet up to which all members have stored everything) on all
    /// connections. A removed member receives nothing more from the ring, but one of its clients
    /// may be waiting for the outcome of the reconfiguration. The member must therefore learn of
    /// the commit before it learns of its removal. Using all connections ensures this order,
    /// regardless of which connection the member reads first.
    fn send_safe_mark_to_all(&mut self, out: &mut Vec<Output>) {
        let datagram = Message::Safe(self.ring.id(), self.ring.safe).encode();
        let links: Vec<LinkId> = self.links.ready_links().map(|(link, _)| link).collect();
        for link in links {
            let message =
                LinkMessage::Datagram { datagram: datagram.clone(), is_back: link.is_accepted() };
            self.links.send(link, &message, Lsn::ZERO, out);
        }
    }

    /// Updates the set of nodes that the ring may include, because a removed node may still try to
    /// join. If this member was itself removed, it still accepts the other members: they may have
    /// added it back in the meantime.
    pub(super) fn update_allowed_nodes(&mut self, now: Time, out: &mut Vec<Output>) {
        let own = Arc::clone(self.configuration_in_log());
        if self.sent_configuration.as_ref() != Some(&own) {
            // Prefer the voters when a ring is formed, because nothing is committed without a
            // quorum of them.
            let voters = own.members().filter(|node| own.is_voter(*node)).collect();
            self.ring.handle(now, contract::Input::Preferred(voters), &mut self.ring_outputs);
            self.sent_configuration = Some(own);
            self.send_candidates_to_all(out);
        }
        (self.ring_candidates, self.has_new_candidates) =
            (self.compute_ring_candidates().into(), true);
        let is_apart = self.stays_out_of_ring() || self.links.admission.is_empty();
        let others = self.ring_candidates.members().filter(|_| !is_apart);
        let nodes: BTreeSet<NodeId> = others.chain([self.config.me]).collect();
        if self.allowed != nodes {
            self.allowed.clone_from(&nodes);
            self.ring.handle(now, contract::Input::Allowed(nodes), &mut self.ring_outputs);
        }
    }

    /// Closes a connection because of invalid input or a timeout.
    pub(super) fn close_with_reason(
        &mut self,
        link: LinkId,
        reason: String,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        self.links.close_with_reason(link, reason, out);
        self.link_down(link, now, out);
    }

    /// Handles a lost connection. If it was the last connection to a member, that member's process
    /// or network has failed. The ring can then react without waiting for the token timeout.
    pub(super) fn link_down(&mut self, link: LinkId, now: Time, out: &mut Vec<Output>) {
        self.abort_snapshot_fetch(link, now, out);
        self.udp.link_down(link);
        let lost = self.links.handle_link_down(link, now, &mut self.rng);
        self.forget_announcements();
        if let Some((node, _)) = lost
            && self.links.any_link_to(node).is_none()
        {
            self.peer_configurations.remove(&node);
            self.udp.remove_member(node, out);
            self.update_allowed_nodes(now, out);
            self.ring.handle(now, contract::Input::Closed { node }, &mut self.ring_outputs);
        }
    }

    /// Runs the periodic tasks. One of them asks the service for its active sessions, to report
    /// them to the first voter. The service responds immediately.
    pub(super) fn heartbeat_due(&mut self, now: Time, out: &mut Vec<Output>) {
        self.update_own_health(now, out);
        self.schedule_heartbeat(now);
        self.reconfigure_from_files(now, out);
        self.report_missing_quorum(now, out);
        self.request_session_report(out);
    }

    pub(super) fn schedule_heartbeat(&mut self, now: Time) {
        self.stall_monitor.heartbeat_at = now + self.config.limits.heartbeat;
        self.timers.set(TimerKind::Heartbeat, self.stall_monitor.heartbeat_at);
    }
}
