//! Epochs: how the members of a ring agree on one history and then extend it.

use super::chosen_history::{ChosenHistory, best_log};
use super::frames::RUNS_MAX;
use super::message::{LogSummary, OrderedMessage};
use super::{Replica, TimerKind, emit_event};
use crate::contract::DeliveredMessage;
use crate::replica::config::EPOCH;
use crate::ring_id::RingId;
use base::{Lsn, NodeId, Time, Zxid};
use broadcast::{Output, Record, ServingRole};
use replication::log::{Entry, EntryPayload};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trace::EnsembleEvent;

/// The progress of the ring's members toward an epoch.
#[derive(Clone, Debug)]
pub(super) enum EpochPhase {
    /// There is no ring, or the ring cannot commit.
    NoQuorum,
    /// The members are exchanging reports about their logs.
    Reporting(BTreeMap<NodeId, LogSummary>),
    /// The members are receiving their missing entries.
    Filling(PendingEpoch),
    /// An epoch has begun, and all members may propose.
    Primary(ActiveEpoch),
    /// An epoch begins without this member, because this member is too far behind. It catches up
    /// from the member with the given id.
    Behind(NodeId),
}

/// An epoch that is about to begin.
#[derive(Clone, Debug)]
pub(super) struct PendingEpoch {
    epoch: ActiveEpoch,
    /// The last index of the epoch's history.
    end: u64,
    ready: BTreeSet<NodeId>,
    /// The journal record which says that this member has the history; `None` until it is written.
    written: Option<Lsn>,
    has_sent_ready: bool,
}

/// A period in which one set of members commits entries.
#[derive(Clone, Debug)]
pub(super) struct ActiveEpoch {
    /// Larger than the number of any earlier epoch. It combines the ring number and the round of
    /// reports.
    pub(super) number: u64,
    pub(super) members: BTreeSet<NodeId>,
    /// The voter with the smallest id, according to the history's configuration. This voter
    /// proposes reconfigurations and time-driven requests, such as session expiry.
    pub(super) timed_request_proposer: Option<NodeId>,
}

impl Replica {
    /// Handles a broken ring. The next ring may take long to form, and meanwhile the other members
    /// can continue without this member and expire its clients' sessions. This member must
    /// therefore stop serving those clients soon.
    pub(super) fn handle_ring_failure(&mut self, now: Time) {
        if matches!(self.phase, EpochPhase::Primary(_)) && !self.is_without_ring {
            self.is_without_ring = true;
            self.timers.set(TimerKind::NoQuorum, now + self.config.limits.election_timeout);
        }
    }

    /// The epoch in which this member serves.
    pub(super) fn serving_epoch(&self) -> Option<&ActiveEpoch> {
        let EpochPhase::Primary(epoch) = &self.phase else { return None };
        (!(self.is_without_ring && self.view == ServingRole::WithoutQuorum)).then_some(epoch)
    }

    /// Ends the epoch. Nothing is committed until the next one has begun.
    pub(super) fn end_epoch(&mut self, now: Time, why: &str, out: &mut Vec<Output>) {
        if let EpochPhase::Primary(epoch) = &self.phase {
            let (epoch, reason) = (epoch.number.cast_signed(), why.to_owned());
            emit_event(EnsembleEvent::SteppedDown { epoch, reason }, out);
            self.timers.set(TimerKind::NoQuorum, now + self.config.limits.election_timeout);
        }
        self.phase = EpochPhase::NoQuorum;
    }

    /// Handles a newly installed ring.
    pub(super) fn ring_installed(&mut self, now: Time, ring: RingId, members: Vec<NodeId>) {
        (self.current_ring, self.is_without_ring) = ((ring, members), false);
        self.packet_map = Default::default();
        self.round = 0;
        self.end_subscription_if_returning();
        self.broadcast_log_report(now);
    }

    fn broadcast_log_report(&mut self, now: Time) {
        self.phase = EpochPhase::Reporting(BTreeMap::new());
        let report = LogSummary {
            round: self.round,
            epoch: self.epoch,
            runs: self.epoch_runs(),
            is_lost: self.is_lost,
            fetches: self.incoming_snapshot.is_some(),
            configuration: replication::Configuration::clone(self.log.configuration().1),
        };
        self.submit_to_ring(now, &OrderedMessage::Report(report));
    }

    /// Summarizes the log as runs of entries that were written in the same epoch.
    fn epoch_runs(&self) -> Vec<(u64, u64)> {
        let (base, term) = self.log.base();
        let mut runs = vec![(term, base)];
        for (index, entry) in (base + 1..).zip(self.log.entries_from(base + 1)) {
            match runs.last_mut() {
                // The first element marks the base of the log, and is never extended.
                Some((term, last)) if *term == entry.term && *last > base => *last = index,
                _ => runs.push((entry.term, index)),
            }
        }
        runs.split_off(runs.len().saturating_sub(RUNS_MAX))
    }

    /// Handles a message that the ring has delivered.
    pub(super) fn handle_delivery(
        &mut self,
        now: Time,
        delivered_message: DeliveredMessage,
        out: &mut Vec<Output>,
    ) {
        let DeliveredMessage { seq, sender, message, .. } = delivered_message;
        self.packet_map.record_delivered(seq);
        match OrderedMessage::decode(&message) {
            Ok(OrderedMessage::Proposed { epoch, items }) => {
                self.append_delivered_proposal(sender, epoch, items, out)
            }
            Ok(OrderedMessage::Report(report)) => self.handle_log_report(now, sender, report, out),
            Ok(OrderedMessage::Fill { epoch, first, entries }) => {
                self.handle_missing_entries(now, epoch, first, entries, out);
            }
            Ok(OrderedMessage::Ready { epoch }) => self.handle_epoch_ready(now, sender, epoch, out),
            Ok(OrderedMessage::Touch { message }) => {
                self.handle_session_report(sender, message, out)
            }
            Ok(OrderedMessage::ReportAgain) => {
                self.end_epoch(now, "a member has caught up", out);
                self.round += 1;
                self.broadcast_log_report(now);
            }
            Ok(OrderedMessage::Members { epoch, configuration }) => {
                if self.is_in_epoch(epoch) {
                    let payload = EntryPayload::Configuration(Arc::new(configuration));
                    self.append_entry(epoch, payload, None, out);
                    self.update_allowed_nodes(now, out);
                }
            }
            Err(reason) => {
                let (link, peer, reason) = (0, Some(sender), reason.to_owned());
                emit_event(EnsembleEvent::LinkRefused { link, peer, reason }, out);
            }
        }
    }

    pub(super) fn is_in_epoch(&self, number: u64) -> bool {
        matches!(&self.phase, EpochPhase::Primary(epoch) if epoch.number == number)
    }

    pub(super) fn append_entry(
        &mut self,
        epoch: u64,
        payload: EntryPayload,
        tag: Option<broadcast::RequestTag>,
        out: &mut Vec<Output>,
    ) {
        debug_assert_eq!(epoch, self.epoch, "new entries belong to the stored epoch");
        let count = if let EntryPayload::Items(items) = &payload { items.count() } else { 0 };
        let mut entry = Entry::new(epoch, Zxid(self.log.last_at().0 + i64::from(count)), payload);
        entry.context = tag;
        self.log.append(entry, &mut self.journal, out);
        self.packet_map.record_journal_write(self.journal.lsn);
        self.packet_map.record_log_index(self.log.last_index());
    }

    /// Commits the entries of the packets up to `seq`, which all members have stored.
    pub(super) fn commit_safe_packets(&mut self, now: Time, seq: u64, out: &mut Vec<Output>) {
        if !matches!(self.phase, EpochPhase::Primary(_)) {
            return; // the next epoch's history determines what is committed
        }
        if let Some(index) = self.packet_map.mark_safe(seq) {
            self.commit_upto(now, index, out);
            self.propose_membership_step(now);
        }
    }

    /// Commits all entries up to this index.
    pub(super) fn commit_upto(&mut self, now: Time, upto: u64, out: &mut Vec<Output>) {
        self.log.commit(upto);
        if !self.feeds.outgoing.is_empty() {
            self.feed_subscribers(out);
        }
        // A member that is catching up takes its last entries from another member's memory.
        if !self.feeds.outgoing.is_empty() || self.has_member_outside_epoch() {
            self.log.retention.needed_after = Some(0);
        }
        self.log.deliver(&self.journal, out);
        let (index, configuration) = self.log.configuration();
        if index <= upto && index > self.members.0 {
            let configuration = Arc::clone(configuration);
            self.record_committed_members(index, configuration, now, out);
        }
    }

    fn has_member_outside_epoch(&self) -> bool {
        matches!(
            &self.phase,
            EpochPhase::Primary(epoch) | EpochPhase::Filling(PendingEpoch { epoch, .. })
                if epoch.members.len() < self.current_ring.1.len()
        )
    }

    /// Handles a member's report. Once all have reported, every member computes the same history.
    fn handle_log_report(
        &mut self,
        now: Time,
        sender: NodeId,
        report: LogSummary,
        out: &mut Vec<Output>,
    ) {
        let round = self.round;
        let EpochPhase::Reporting(reports) = &mut self.phase else { return };
        if report.round != round {
            return;
        }
        reports.insert(sender, report);
        if self.current_ring.1.iter().any(|member| !reports.contains_key(member)) {
            return;
        }
        let reports = std::mem::take(reports);
        self.phase = EpochPhase::NoQuorum;
        self.choose_history(now, &reports, out);
    }

    /// Chooses the ring's history from the reports of all members, and takes this member's first
    /// step toward it.
    fn choose_history(
        &mut self,
        now: Time,
        reports: &BTreeMap<NodeId, LogSummary>,
        out: &mut Vec<Output>,
    ) {
        let Some((owner, best)) = best_log(reports) else { return };
        let history = ChosenHistory::new(owner, best, reports);
        if !history.has_quorum() || self.feeds.subscription.is_some() {
            return self.stop_serving(out);
        }
        if !history.common_indexes.contains_key(&self.config.me) {
            return self.stay_outside_epoch(now, &history, out);
        }
        if !history.has_quorum_without_snapshots() {
            // Some members must fetch a snapshot first.
            return self.stop_serving(out);
        }
        self.prepare_epoch(now, &history, out);
    }

    /// Handles a history that this member cannot obtain from log entries alone.
    fn stay_outside_epoch(
        &mut self,
        now: Time,
        history: &ChosenHistory<'_>,
        out: &mut Vec<Output>,
    ) {
        let fetches = history.fetches_snapshot(self.config.me);
        let end = history.log.last_index();
        if !fetches && end < self.log.committed() {
            // This stops the member. It would otherwise refuse one snapshot after another, and
            // interrupt the others' epoch each time.
            return self.truncate_to(now, end, out);
        }
        if fetches && self.incoming_snapshot.is_none() {
            // This member's snapshot finished installing while the members were reporting. Request
            // a new round of reports, because nothing else would trigger another attempt.
            return self.submit_to_ring(now, &OrderedMessage::ReportAgain);
        }
        self.begin_catch_up(now, history.owner, out);
    }

    /// Drops this member's entries that the history lacks. The history's owner then sends the
    /// entries that any member of the epoch lacks.
    fn prepare_epoch(&mut self, now: Time, history: &ChosenHistory<'_>, out: &mut Vec<Output>) {
        let me = self.config.me;
        let end = history.log.last_index();
        let number = self.current_ring.0.seq << 16 | u64::from(self.round);
        let members: BTreeSet<NodeId> = history.common_indexes.keys().copied().collect();
        self.end_feeds(|node| members.contains(&node));
        let timed_request_proposer =
            members.iter().copied().find(|node| history.log.configuration.is_voter(*node));
        self.phase = EpochPhase::Filling(PendingEpoch {
            epoch: ActiveEpoch { number, members, timed_request_proposer },
            end,
            ready: BTreeSet::new(),
            written: None,
            has_sent_ready: false,
        });
        self.truncate_to(now, history.common_indexes[&me], out);
        if history.owner == me {
            let common_to_all = history.common_indexes.values().copied().min().unwrap_or(end);
            self.broadcast_missing_entries(now, number, common_to_all);
        }
        self.persist_epoch_if_complete(now, out);
    }

    /// Truncates the entries beyond the common history. Stops the member if one is committed.
    fn truncate_to(&mut self, now: Time, share: u64, out: &mut Vec<Output>) {
        if self.log.last_index() <= share {
            return;
        }
        if share < self.log.committed() {
            self.set_view(ServingRole::WithoutQuorum, out);
            return drop(replication::halt_diverged(share + 1, self.log.committed_at(), out));
        }
        self.log.truncate_from(share + 1, &mut self.journal, out);
        self.update_allowed_nodes(now, out);
    }

    /// Broadcasts all entries after the index `behind`.
    fn broadcast_missing_entries(&mut self, now: Time, epoch: u64, behind: u64) {
        let mut first = behind + 1;
        while first <= self.log.last_index() {
            let entries = self.entry_batch(first, self.log.last_index());
            let next = first + entries.len() as u64;
            self.submit_to_ring(now, &OrderedMessage::Fill { epoch, first, entries });
            first = next;
        }
    }

    /// The entries for one message: they start at `first`, and end at `last` or when the message is
    /// full. There is always at least one entry.
    pub(super) fn entry_batch(&self, first: u64, last: u64) -> Vec<Entry> {
        let (mut size, size_max) = (0, self.config.limits.append_size_max);
        let entries = self.log.entries_from(first).zip(first..=last).map(|(entry, _)| entry);
        let entries = entries.take_while(|entry| {
            let is_first = size == 0;
            size += entry.size();
            is_first || size <= size_max
        });
        entries.cloned().collect()
    }

    fn handle_missing_entries(
        &mut self,
        now: Time,
        epoch: u64,
        first: u64,
        entries: Vec<Entry>,
        out: &mut Vec<Output>,
    ) {
        if !matches!(&self.phase, EpochPhase::Filling(pending_epoch) if pending_epoch.epoch.number == epoch)
        {
            return;
        }
        for (index, mut entry) in (first..).zip(entries) {
            if index == self.log.last_index() + 1 {
                entry.context = self.recover_own_context(&entry.payload);
                self.log.append(entry, &mut self.journal, out);
                self.packet_map.record_journal_write(self.journal.lsn);
            }
        }
        self.update_allowed_nodes(now, out);
        self.persist_epoch_if_complete(now, out);
    }

    /// Records that this member takes part in the epoch, once it has the whole history. The history
    /// is written first and the epoch number second, so a crash never leaves the epoch number on
    /// disk without the history.
    fn persist_epoch_if_complete(&mut self, now: Time, out: &mut Vec<Output>) {
        let last = self.log.last_index();
        let EpochPhase::Filling(epoch) = &mut self.phase else { return };
        if epoch.written.is_none() && last == epoch.end {
            let number = epoch.epoch.number;
            debug_assert!(number > self.epoch, "epochs only grow");
            let record = Record::Register { name: EPOCH, value: number.cast_signed() };
            epoch.written = Some(self.journal.persist(record, out));
            self.epoch = number;
        }
        self.send_ready_if_durable(now);
    }

    /// Broadcasts `Ready` once the epoch record is durable.
    pub(super) fn send_ready_if_durable(&mut self, now: Time) {
        let durable = self.journal.durable;
        let EpochPhase::Filling(pending_epoch) = &mut self.phase else { return };
        if !pending_epoch.has_sent_ready && pending_epoch.written.is_some_and(|lsn| lsn <= durable)
        {
            pending_epoch.has_sent_ready = true;
            let epoch = pending_epoch.epoch.number;
            self.submit_to_ring(now, &OrderedMessage::Ready { epoch });
        }
    }

    fn handle_epoch_ready(&mut self, now: Time, sender: NodeId, epoch: u64, out: &mut Vec<Output>) {
        let EpochPhase::Filling(pending_epoch) = &mut self.phase else { return };
        if pending_epoch.epoch.number != epoch {
            return;
        }
        pending_epoch.ready.insert(sender);
        if pending_epoch.epoch.members.is_subset(&pending_epoch.ready) {
            let PendingEpoch { epoch, end, .. } = pending_epoch.clone();
            self.begin_epoch(now, epoch, end, out);
        }
    }

    /// Begins the epoch. All members have the history, so it is committed, and they may extend it.
    fn begin_epoch(&mut self, now: Time, epoch: ActiveEpoch, end: u64, out: &mut Vec<Output>) {
        debug_assert_eq!(self.epoch, epoch.number, "an epoch is stored before it begins");
        self.commit_upto(now, end, out);
        if self.ring.id() != self.current_ring.0 {
            // This member has already left the ring, and is only handling its last messages. Other
            // members may have begun a later epoch without this member.
            self.phase = EpochPhase::NoQuorum;
            return;
        }
        self.restore_own_vote(out);
        self.log.forget_contexts();
        self.proposed.clear();
        self.has_proposed_members = None;
        self.timers.clear(TimerKind::NoQuorum);
        let supporters = epoch.members.iter().copied().collect();
        emit_event(
            EnsembleEvent::Established { epoch: epoch.number.cast_signed(), supporters },
            out,
        );
        self.phase = EpochPhase::Primary(epoch);
        self.set_view(ServingRole::Primary { last: self.log.last_at() }, out);
        if !self.ring.is_operational() {
            self.handle_ring_failure(now); // the ring broke before its last messages were handled
        }
        self.repeat_confirmation_request(now);
        self.propose_membership_step(now);
    }

    /// Sets the configuration that the service wants. The service takes it from an entry that it
    /// has applied, or from a snapshot that it has installed.
    pub fn reconfigure(&mut self, target: replication::Configuration) {
        self.target_configuration = Some(target);
    }

    /// Withdraws the configuration that the service wanted.
    pub fn cancel_reconfiguration(&mut self) {
        self.target_configuration = None;
    }

    /// Reports that the service has applied everything up to `at`.
    pub fn applied(&mut self, now: Time, at: Zxid, out: &mut Vec<Output>) {
        self.applied = at;
        self.propose_membership_step(now);
        if !self.ring_outputs.is_empty() {
            self.drain_ring_outputs(now, out);
        }
    }

    /// On the first voter: proposes the next step toward the configuration that the service wants,
    /// once the previous step is committed. The change passes through a joint configuration, so
    /// that any two quorums intersect.
    fn propose_membership_step(&mut self, now: Time) {
        let EpochPhase::Primary(epoch) = &self.phase else { return };
        if epoch.timed_request_proposer != Some(self.config.me) {
            return;
        }
        let (index, _) = self.log.configuration();
        if index > self.log.committed() || self.has_proposed_members == Some(index) {
            return;
        }
        let Some(configuration) = self.next_configuration(epoch) else { return };
        let message = OrderedMessage::Members { epoch: epoch.number, configuration };
        self.has_proposed_members = Some(index);
        self.submit_to_ring(now, &message);
    }

    /// The configuration that follows the log's last one, if this epoch can commit it.
    fn next_configuration(&self, epoch: &ActiveEpoch) -> Option<replication::Configuration> {
        let (index, current) = self.log.configuration();
        // Under the next configuration, a commit also needs the new voters, so enough of them must
        // be present and up to date. The service cannot check this, because the replicated log does
        // not record which members are present.
        let is_possible = |next: &replication::Configuration| {
            next.is_quorum(|node| epoch.members.contains(&node)) && **current != *next
        };
        if current.is_joint() {
            let next = current.leave_joint();
            return if is_possible(&next) { Some(next) } else { None };
        }
        let wanted = self.target_configuration.as_ref()?;
        // A lagging service may want a configuration that has since been replaced.
        if self.applied < self.log.zxid_at(index) || **current == *wanted {
            return None;
        }
        let joint = current.enter_joint(wanted);
        if is_possible(&joint) {
            return Some(joint);
        }
        // As learners, the new members can join the ring and catch up.
        let with_learners = current.with_target_as_learners(wanted);
        if is_possible(&with_learners) { Some(with_learners) } else { None }
    }
}
