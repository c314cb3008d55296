//! Performs the engine's outputs, and passes the service's outputs to the engine.

use super::Member;
use super::gates::QueuedEngineOutput;
use crate::contract::Output;
use crate::packets::split_into_packets;
use crate::shared::SharedTreeAccess;
use base::{Lsn, Time, Zxid};
use broadcast::{LinkId, Record, RejectionReason, ServingRole, UndeliveredOutcome};
use bytes::Bytes;
use keeper::{EngineRequests, ReplicaMessage};
use trace::{EnsembleEvent, Event, OperatorNotice};
use tree::Tree;
use wire::quorum::CONFIGURATION;

impl<S: SharedTreeAccess> Member<S> {
    pub(super) fn pass_outgoing_to_engine(&mut self, now: Time, out: &mut Vec<Output>) {
        let Member { engine, keeper, outgoing: requests, engine_out, .. } = self;
        if requests.is_empty() {
            return;
        }
        let mut feed = |input| engine.handle(now, input, engine_out);
        let EngineRequests { proposals, messages, answers, touches, reads, refused } = requests;
        if !proposals.is_empty() {
            feed(broadcast::Input::Proposed(std::mem::take(proposals)));
        }
        if !touches.is_empty() {
            let peer_message = Bytes::from(std::mem::take(touches));
            feed(broadcast::Input::Heartbeat { link: LinkId::NONE, message: peer_message });
        }
        for (context, level) in reads.drain(..) {
            feed(broadcast::Input::ReadRequested { context, level });
        }
        if !messages.is_empty() {
            feed(broadcast::Input::Forward { message: Bytes::from(std::mem::take(messages)) });
        }
        for (to, message) in answers.drain(..) {
            feed(broadcast::Input::Answer { to, message });
        }
        for keeper::LinkToClose { link, reason } in refused.drain(..) {
            out.push(Output::Close { link });
            keeper.link_lost(link);
            feed(broadcast::Input::LinkDown { link, reason: reason.to_owned() });
        }
    }

    pub(super) fn perform_engine_outputs(&mut self, now: Time, out: &mut Vec<Output>) {
        while !self.engine_out.is_empty() {
            let mut engine_out = std::mem::take(&mut self.engine_out);
            engine_out.drain(..).for_each(|output| self.perform_engine_output(now, output, out));
            if self.engine_out.is_empty() {
                self.engine_out = engine_out;
            }
        }
    }

    fn perform_engine_output(
        &mut self,
        now: Time,
        output: broadcast::Output,
        out: &mut Vec<Output>,
    ) {
        match output {
            broadcast::Output::Persist { lsn, record } => {
                self.persist_record(now, lsn, record, out)
            }
            broadcast::Output::Deliver { at, context, item, after } => {
                debug_assert!(after <= self.persisted, "an entry is logged before its delivery");
                if let Some(tracker) = &mut self.run_ahead {
                    tracker.record_delivered(now, after, self.durable, item.len());
                }
                self.gated.push_back(QueuedEngineOutput::Delivery { at, context, item, after });
            }
            broadcast::Output::View(role) => {
                self.view_changed(now, role);
                if role == ServingRole::Silent {
                    self.mark_if_diverged(out);
                }
            }
            broadcast::Output::Outcome {
                decision: UndeliveredOutcome::Rejected(RejectionReason::Full),
                ..
            } => {
                // The engine would keep leading while the service is silent, so that no member
                // could write. Stopping lets the others elect a leader.
                self.keeper.become_failed();
                let reason = "the engine refused a transaction as too large: its limits must be \
                              above those of the service";
                out.push(Output::Fatal { reason: reason.to_owned() });
            }
            broadcast::Output::Outcome { .. } => self.keeper.become_failed(),
            broadcast::Output::ReadReady { context, at_least } => {
                self.gated.push_back(QueuedEngineOutput::Read { context, at_least });
            }
            broadcast::Output::Forwarded { from, node, message: bytes } => {
                let message = |bytes| ReplicaMessage { from, node, bytes };
                self.messages.extend(split_into_packets(bytes).map(message));
            }
            broadcast::Output::Answered { message } => {
                self.gated.extend(split_into_packets(message).map(QueuedEngineOutput::Message));
            }
            broadcast::Output::HeartbeatDue { link } => self.send_session_heartbeat(now, link),
            broadcast::Output::HeartbeatReceived { from, message, .. } => {
                self.last_heartbeat = now;
                self.keeper.record_session_activity(from, &message, now, &mut self.outgoing);
            }
            broadcast::Output::Trace(event) => {
                if matches!(event, Event::Ensemble(EnsembleEvent::ConfigurationChanged { .. })) {
                    self.sync_tree_configuration();
                }
                if let Event::Ensemble(EnsembleEvent::Notice(OperatorNotice::Diverged { zxid })) =
                    event
                {
                    return self.history_diverged(now, zxid);
                }
                self.events.push(event);
            }
            broadcast::Output::Send { link, frame, after } => {
                if let Some(frame) = self.sends.push(link, frame, after, self.durable) {
                    out.push(Output::Send { link, frame });
                }
            }
            broadcast::Output::SendSnapshot { link } => self.send_snapshot(now, link, out),
            broadcast::Output::FetchSnapshot { link, at, rest } => {
                self.begin_receiving_tree(now, link, at, rest, out);
            }
            broadcast::Output::ResetTo { at } => self.request_tree_reload(at, out),
            broadcast::Output::Close { link } => self.close_link(link, out),
            broadcast::Output::Listen { channel, addresses } => {
                out.push(Output::Listen { channel, addresses });
            }
            broadcast::Output::Unlisten { channel } => out.push(Output::Unlisten { channel }),
            broadcast::Output::Dial { link, channel, addresses } => {
                out.push(Output::Dial { link, channel, addresses });
            }
            broadcast::Output::ReadLog { link, from } => out.push(Output::ReadLog { link, from }),
            // A member that has diverged stays up without serving, so that monitoring can detect
            // it.
            broadcast::Output::Fatal { .. } if self.keeper.diverged_at().is_some() => {}
            broadcast::Output::Fatal { reason } => out.push(Output::Fatal { reason }),
        }
    }

    fn view_changed(&mut self, now: Time, role: ServingRole) {
        self.defers = false;
        match role {
            // Earlier deliveries are applied first, because the service continues from that state.
            ServingRole::Primary { last } => {
                if !self.write_path.has_primary() {
                    // The engine reports `View::Primary` with every ring change. Only the latest
                    // view counts, and all earlier proposals are now void.
                    self.gated
                        .retain(|gated| !matches!(gated, QueuedEngineOutput::BecomePrimary { .. }));
                    self.keeper.await_view(&mut self.outgoing);
                }
                self.gated.extend(self.configuration_for_tree());
                self.gated.push_back(QueuedEngineOutput::BecomePrimary { last });
            }
            ServingRole::Replica { .. } => {
                self.gated.extend(self.configuration_for_tree());
                self.gated.push_back(QueuedEngineOutput::BecomeReplica);
            }
            // The loss of the quorum is handled immediately instead of being queued, so that the
            // service proposes nothing more. Earlier deliveries are still applied.
            ServingRole::WithoutQuorum => {
                // First reply to the clients whose writes are committed. One of those writes may be
                // the reconfiguration that has ended this member's role.
                self.release_gated_outputs(now);
                self.reply_to_completed_reconfig();
                self.messages.clear();
                self.gated.retain(|gated| matches!(gated, QueuedEngineOutput::Delivery { .. }));
                self.is_tree_committed = false;
                self.keeper.lose_quorum();
                if !self.write_path.has_primary() {
                    self.outgoing.proposals.clear(); // not yet passed to the engine
                }
            }
            ServingRole::Silent => {
                self.messages.clear();
                self.gated.clear();
                self.is_tree_committed = false;
                self.keeper.become_failed();
            }
        }
    }

    /// Updates the configuration in the tree if the engine has changed the membership to match the
    /// configuration files.
    pub(super) fn sync_tree_configuration(&mut self) {
        if self.engine.take_followed() && self.is_tree_committed {
            self.gated.extend(self.configuration_for_tree());
        }
    }

    /// The configuration that the tree should show; `None` if the entry with that configuration has
    /// not been delivered yet.
    pub(super) fn configuration_for_tree(&self) -> Option<QueuedEngineOutput> {
        let configuration = self.engine.configuration()?;
        let (version, text) = (Zxid(configuration.version()), configuration.to_string());
        let zxid_of = |gated: &QueuedEngineOutput| {
            if let QueuedEngineOutput::Delivery { at, .. } = gated { Some(*at) } else { None }
        };
        let delivered = self.gated.iter().rev().find_map(zxid_of);
        let delivered = delivered.unwrap_or_else(|| self.shared.read(Tree::last_zxid));
        let is_delivered = version.counter() == 0 || version <= delivered;
        is_delivered.then_some(QueuedEngineOutput::Configuration { version, text })
    }

    fn send_session_heartbeat(&mut self, now: Time, link: LinkId) {
        self.last_heartbeat = now;
        let Member { shared, keeper, .. } = self;
        let message = shared.with_clients(|tree, clients| {
            keeper.note_time(tree, now);
            keeper.take_session_activity(clients, now)
        });
        let input = broadcast::Input::Heartbeat { link, message };
        self.engine.handle(now, input, &mut self.engine_out);
    }

    fn persist_record(&mut self, now: Time, lsn: Lsn, record: Record, out: &mut Vec<Output>) {
        debug_assert!(lsn > self.persisted, "an engine numbers its records in order");
        let is_due = self.count_logged(&record);
        let output = match record {
            Record::Entry { at, item: record } => Output::Append { lsn, at, record },
            Record::Truncate { to } => Output::Truncate { lsn, to },
            Record::Register { name, value } => Output::Register { lsn, name, value },
            Record::Text { name, text } => Output::Text { lsn, name, text },
            Record::Slot(slot) => Output::Slot { lsn, slot },
            Record::Cut { from } => {
                self.back_up_before_truncate(from, out);
                Output::Cut { lsn, from }
            }
            Record::Base(base) => {
                self.backlog.base_moved(base.index);
                Output::Base { lsn, base }
            }
            Record::Announced(base) => {
                self.back_up_before_snapshot(&base, out);
                Output::Announced { lsn, base }
            }
        };
        out.push(output);
        self.persisted = lsn;
        if is_due {
            self.snapshot_wanted = true;
            self.snapshot_if_wanted(now, out);
        }
    }

    /// Counts the transactions that are logged. Returns whether a snapshot is due after them.
    fn count_logged(&mut self, record: &Record) -> bool {
        let (trigger, backlog, mut is_due) = (&mut self.checkpoint, &mut self.backlog, false);
        let mut count = |_, item: &[u8]| {
            is_due |= trigger.count_record(item.len() as u64);
            backlog.record_logged(item.len() as u64);
        };
        if let Record::Entry { at, item } = record {
            count(*at, item);
        } else if let Record::Slot(slot) = record {
            self.engine.each_item(slot, &mut count);
            self.backlog.slot_logged(slot.index);
        }
        if is_due {
            self.planner.is_regular_due = true;
            return true;
        }
        self.backlog.needs_snapshot() && !self.snapshot_wanted
    }

    /// Asks the host to persist a configuration from a log entry, for operators and for the next
    /// start. The request is delayed until the engine has completed the reconfiguration. Until then
    /// the engine may still need the members that are being removed, and such a member would refuse
    /// to restart if its file no longer listed it.
    pub(super) fn persist_configuration(&mut self, out: &mut Vec<Output>) {
        if let Some(changed) = self.engine.take_changed() {
            self.unwritten = Some(changed);
            self.sync_tree_configuration();
        }
        if let Some(changed) = self.unwritten.take_if(|_| self.engine.has_reconfigured()) {
            let (lsn, text) = (self.persisted, Some(changed.to_string()));
            out.push(Output::Text { lsn, name: CONFIGURATION, text });
        }
    }

    /// Asks the host to persist a marker that the tree has diverged, so that the member does not
    /// serve the tree after a restart. The engine has already stopped writing, so the marker is the
    /// last record.
    fn mark_if_diverged(&self, out: &mut Vec<Output>) {
        if let Some(zxid) = self.keeper.diverged_at() {
            let text = Some(storage::diverged_text(zxid));
            out.push(Output::Text { lsn: self.persisted, name: storage::DIVERGED, text });
        }
    }

    /// Transfers leadership to another member, if this member leads and its engine supports that.
    pub(super) fn transfer_leadership(&mut self, now: Time, out: &mut Vec<Output>) {
        if let Some(to) = self.engine.successor() {
            self.feed_engine_and_exchange(now, broadcast::Input::TransferRequested { to }, out);
        }
    }

    /// Takes a snapshot if one is due and everything in the tree is committed. Until a member has a
    /// role, the tail of its log may still be discarded, so that tail must not be included in a
    /// snapshot.
    #[inline]
    pub(super) fn snapshot_if_wanted(&mut self, now: Time, out: &mut Vec<Output>) {
        if self.snapshot_wanted {
            self.snapshot_if_possible(now, out);
        }
    }

    #[cold]
    fn snapshot_if_possible(&mut self, now: Time, out: &mut Vec<Output>) {
        let is_urgent = self.backlog.needs_snapshot() || self.backlog.needs_retry(now);
        // A member that catches up may log much before it has a role.
        if !(self.is_tree_committed || is_urgent && self.has_committed_tree()) {
            return;
        }
        self.snapshot_wanted = false;
        let began = if is_urgent {
            self.snapshots.begin_at_once(now)
        } else {
            self.snapshots.try_begin(now)
        };
        if !began {
            return out.push(Output::Event(Event::SnapshotSkipped));
        }
        self.planner.plan.kind = self.planner.take_due_kind();
        self.backlog.snapshot_began();
        // Deviation: ZooKeeper also starts a log file for a snapshot that it skips. Each file takes
        // several syncs, so a slow disk would log only `snapCount` entries in that time.
        out.push(Output::Roll);
        out.push(Output::TakeSnapshot);
    }
}
