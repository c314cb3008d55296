//! The log of one member: its votes as an acceptor, and the prefix that is chosen.
//!
//! ```text
//!             in snapshot  in memory
//! slot    ...  4    5    | 6    7    8    9    10   11
//!                    ^base            ^chosen       ^last
//! vote                     -    -    -  | 3.1  3.1  2.2     the ballot in which it was cast
//! ```
//! Votes after `chosen` are *open*: a later leader may get a different value chosen in their slots.
//! In each ballot, a member votes for consecutive slots, starting at the first slot that it does
//! not know to be chosen. The log therefore has no gaps, and an open vote never has a higher ballot
//! than the open vote before it.
//!
//! # Void items
//! A leader prepares each transaction on top of the previous one, but Paxos decides every slot
//! independently:
//!
//! ```text
//! leader 1 proposes  slot 7: "a"   slot 8: "b", which depends on "a"
//! only one vote for slot 8 survives, and is reported to leader 2
//! chosen             slot 7: no-op slot 8: "b"
//! ```
//! Applying "b" would modify a tree that never contained "a". An item is therefore valid only if
//! the previous slot holds the value that the item's own proposer put there. Otherwise the item is
//! void on every member.
//!
//! This rule also covers a leader's first item. A leader starts with a no-op, which it proposes
//! only when all earlier slots are chosen. An item that directly follows that no-op was therefore
//! computed from exactly those slots.

mod consistency;
mod dropped_votes;
mod position;
mod records;
mod votes;

pub use position::{DeliveryPosition, SlotPosition, imported_state_base};
pub(crate) use votes::SlotVote;

use crate::ballot::Ballot;
use crate::members::MembersAndQuorums;
use crate::run::{VoteRun, VoteRunWriter};
use crate::value::{SlotPayload, SlotValue};
use base::{Lsn, Zxid};
use broadcast::{ItemBytes, LogBase, LogSlot, Output, Record, RequestTag, SlotKind};
use bytes::Bytes;
use dropped_votes::RecoveredVotes;
use records::JournalRecordTracker;
use replication::{CompactionPoints, Configuration, JournalSequencer, RetentionPolicy};
use std::collections::VecDeque;
use std::sync::Arc;
use votes::{VoteBatch, VotesBySlot};

/// A chosen item that is not delivered yet.
#[derive(Clone, Debug, Hash)]
struct UndeliveredItem {
    at: Zxid,
    context: Option<RequestTag>,
    item: ItemBytes,
    after: Lsn,
}

impl From<UndeliveredItem> for Output {
    fn from(undelivered_item: UndeliveredItem) -> Output {
        let UndeliveredItem { at, context: tag, item, after } = undelivered_item;
        Output::Deliver { at, context: tag, item, after }
    }
}

/// The log; the module documentation shows its layout.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Log {
    /// The last slot that is not in memory.
    base: SlotPosition,
    votes: VotesBySlot,
    /// The last slot that is known to be chosen, as are all before it.
    chosen: u64,
    /// The position in the delivery order at the slot `chosen`.
    position: DeliveryPosition,
    /// A chosen reconfiguration item whose delivery waits until the next slot is chosen too. That
    /// slot needs a quorum of the new members, so once it is chosen, the old members are no longer
    /// needed.
    held_reconfiguration: Option<UndeliveredItem>,
    /// Bytes of the chosen values that stay in memory for lagging members.
    chosen_bytes: usize,
    /// The total size of the open votes, in bytes. A leader limits this size.
    unchosen_bytes: usize,
    /// Each configuration, by the slot that introduced it.
    members: VecDeque<(u64, Arc<MembersAndQuorums>)>,
    records: JournalRecordTracker,
    /// Positions later in the log. Each can become the base on disk once a checkpoint has reached
    /// it.
    base_candidates: CompactionPoints<SlotPosition>,
    disk_base: u64,
    /// The votes of an earlier run that were not known to be chosen, until a copy of them is kept.
    recovered: Option<RecoveredVotes>,
    pub(crate) retention: RetentionPolicy,
    configuration_parser: fn(&[u8]) -> Option<Configuration>,
}

/// The inputs for recovering a log.
pub(crate) struct LogRecoveryInputs {
    pub(crate) base: LogBase,
    pub(crate) slots: Vec<LogSlot>,
    pub(crate) applied: Zxid,
    /// The last slot that an earlier run knew to be chosen.
    pub(crate) chosen: u64,
    pub(crate) retention: RetentionPolicy,
    pub(crate) configuration_parser: fn(&[u8]) -> Option<Configuration>,
}

impl Log {
    /// Recovers the log from disk. Delivers the values that the previous run knew to be chosen and
    /// that the service's state does not contain yet.
    pub(crate) fn recover(inputs: LogRecoveryInputs, out: &mut Vec<Output>) -> Result<Log, String> {
        let LogRecoveryInputs { base, slots, applied, chosen, retention, configuration_parser } =
            inputs;
        let (position, members) = SlotPosition::decode(&base)?;
        let mut log = Log {
            base: position,
            votes: VotesBySlot::default(),
            chosen: position.slot,
            position: position.delivery,
            held_reconfiguration: None,
            chosen_bytes: 0,
            unchosen_bytes: 0,
            members: [(position.slot, Arc::new(members))].into(),
            records: JournalRecordTracker::starting_after(base.index),
            base_candidates: CompactionPoints::default(),
            disk_base: position.slot,
            recovered: None,
            retention,
            configuration_parser,
        };
        for slot in slots {
            let index = slot.index;
            log.replay_record(slot)?;
            log.track_recovered_votes(index, chosen);
        }
        let mut known = Vec::new();
        while log.position.at < applied {
            if log.chosen == log.last_slot() {
                let at = log.position.at;
                return Err(format!("the state is at {applied}, the log ends at {at}"));
            }
            log.choose_and_deliver(log.chosen + 1, &JournalSequencer::default(), &mut known);
        }
        log.choose_and_deliver(
            chosen.min(log.last_slot()),
            &JournalSequencer::default(),
            &mut known,
        );
        let is_new =
            |output: &Output| matches!(output, Output::Deliver { at, .. } if *at > applied);
        log.held_reconfiguration.take_if(|item| item.at <= applied);
        out.extend(known.into_iter().filter(is_new));
        Ok(log)
    }

    /// Reads a record of an earlier run.
    fn replay_record(&mut self, slot: LogSlot) -> Result<(), String> {
        let bad = |error: &str| format!("record {}: {error}", slot.index);
        if !self.records.is_next(slot.index) {
            return Err(bad("the one before it is missing"));
        }
        let run = match slot.kind {
            SlotKind::Empty => VoteRun::from_values(Ballot::ZERO, 1, [] as [SlotValue; 0]),
            SlotKind::Control => VoteRun::read(&slot.body).map_err(bad)?,
            SlotKind::Item | SlotKind::Items => return Err(bad("it holds no votes")),
        };
        if run.first > self.last_slot() + 1 && !run.is_empty() {
            return Err(bad("it leaves a gap in the log"));
        }
        self.records.add(if run.is_empty() { 0 } else { run.last() }, run.bytes.len());
        self.insert_run(run, Lsn::ZERO, Vec::new());
        Ok(())
    }

    /// The last slot that this member has a vote for, or knows to be chosen.
    pub(crate) fn last_slot(&self) -> u64 {
        self.votes.last_slot().unwrap_or(self.base.slot)
    }

    pub(crate) fn last_chosen_slot(&self) -> u64 {
        self.chosen
    }

    /// The position in the order at the last chosen slot.
    pub(crate) fn delivery_position(&self) -> DeliveryPosition {
        self.position
    }

    pub(crate) fn unchosen_bytes(&self) -> usize {
        self.unchosen_bytes
    }

    /// The last slot that is not in memory.
    pub(crate) fn base_slot(&self) -> u64 {
        self.base.slot
    }

    /// The zxid of the value in this slot; the base's zxid if the slot is not in memory.
    pub(crate) fn zxid_at(&self, slot: u64) -> Zxid {
        let vote = (slot > self.base.slot).then(|| self.votes.from(slot).next()).flatten();
        vote.map_or(self.base.delivery.at, |vote| vote.value.at)
    }

    /// The votes from this slot on.
    pub(crate) fn votes_from(&self, slot: u64) -> impl Iterator<Item = SlotVote<'_>> {
        self.votes.from(slot)
    }

    /// The members that decide the slots after the last chosen slot, and the slot of the
    /// reconfiguration that introduced these members.
    pub(crate) fn members(&self) -> (u64, &Arc<MembersAndQuorums>) {
        let (slot, members) = self.members.back().expect("the base has members");
        (*slot, members)
    }

    /// The members before the last change, if that is known.
    pub(crate) fn previous_members(&self) -> Option<&Arc<MembersAndQuorums>> {
        let before = self.members.len().checked_sub(2)?;
        self.members.get(before).map(|(_, members)| members)
    }

    fn members_at(&self, slot: u64) -> &Arc<MembersAndQuorums> {
        let behind = self.members.partition_point(|(from, _)| *from <= slot);
        &self.members[behind - 1].1
    }

    /// The new members, if this value changes them.
    pub(crate) fn members_changed_by<I: AsRef<[u8]>>(
        &self,
        value: &SlotValue<I>,
    ) -> Option<MembersAndQuorums> {
        members_after(self.configuration_parser, self.members().1, value)
    }

    /// Votes for a whole run and has the host persist it. If a slot of the run is already known to
    /// be chosen, the log holds the same value there.
    ///
    /// `tags` identify this member's own proposals.
    pub(crate) fn accept_run(
        &mut self,
        run: VoteRun,
        tags: Vec<Option<RequestTag>>,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) -> Lsn {
        debug_assert!(run.first <= self.last_slot() + 1, "the log has no gap");
        if self.recovered.is_some() {
            self.back_up_replaced_votes(&run, journal, out);
        }
        let index = self.records.add(run.last(), run.bytes.len());
        let (period, at) = (run.ballot.round, run.last_zxid());
        let (kind, body) = (SlotKind::Control, run.bytes.clone());
        let lsn = journal.persist(Record::Slot(LogSlot { index, period, at, kind, body }), out);
        self.insert_run(run, lsn, tags);
        lsn
    }

    fn insert_run(&mut self, run: VoteRun, lsn: Lsn, mut tags: Vec<Option<RequestTag>>) {
        if run.is_empty() || run.last() <= self.chosen {
            return;
        }
        let known = (self.chosen + 1).saturating_sub(run.first);
        let run = if known == 0 { run } else { run.slice_slots(self.chosen + 1..run.last() + 1) };
        tags.drain(..tags.len().min(known as usize));
        self.unchosen_bytes += run.item_bytes;
        self.unchosen_bytes -= self.votes.insert(VoteBatch {
            run,
            lsn,
            contexts: tags,
            end: DeliveryPosition::default(),
        });
    }

    /// Marks everything up to this slot as chosen, and delivers the new items. The log must hold
    /// the chosen values.
    pub(crate) fn choose_and_deliver(
        &mut self,
        upto: u64,
        journal: &JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        if upto <= self.chosen {
            return;
        }
        assert!(upto <= self.last_slot(), "only slots in the log can be chosen");
        let count = (upto - self.chosen) as usize;
        out.reserve(count);
        while self.chosen < upto {
            let batch = self.votes.first_unchosen_batch(self.chosen + 1);
            let from = (self.chosen + 1 - batch.run.first) as usize;
            let to = (upto.min(batch.run.last()) + 1 - batch.run.first) as usize;
            let mut bytes = 0;
            for (place, value) in (from..to).zip(batch.run.range(from..to)) {
                if let Some(undelivered_item) = self.held_reconfiguration.take() {
                    out.push(undelivered_item.into());
                }
                self.chosen += 1;
                bytes += value.len();
                if !self.position.advance(&value) {
                    continue; // it is void
                }
                let (_, members) = self.members.back().expect("the base has members");
                let changed = members_after(self.configuration_parser, members, &value);
                let is_held = changed.is_some();
                if let Some(members) = changed {
                    self.members.push_back((self.chosen, Arc::new(members)));
                }
                let Some(item) = value.item().copied() else { continue };
                let tag = batch.contexts.get_mut(place).and_then(Option::take);
                let (at, item, after) = (value.at, batch.run.owned_item(item), batch.lsn);
                if is_held {
                    self.held_reconfiguration =
                        Some(UndeliveredItem { at, context: tag, item, after });
                } else {
                    out.push(Output::Deliver { at, context: tag, item, after });
                }
            }
            batch.end = self.position;
            self.unchosen_bytes -= bytes;
            self.chosen_bytes += bytes;
        }
        self.evict_delivered(RetentionPolicy::drops_max(count), journal);
    }

    /// The last slot that is both chosen and delivered.
    fn last_delivered_slot(&self) -> u64 {
        self.chosen - u64::from(self.held_reconfiguration.is_some())
    }

    /// Stops reporting outcomes for the proposals that are not chosen yet.
    pub(crate) fn drop_proposal_contexts(&mut self) {
        let open = |batch: &&mut VoteBatch| batch.run.last() > self.chosen;
        self.votes.batches_mut().rev().take_while(open).for_each(|batch| batch.contexts.clear());
        if let Some(item) = &mut self.held_reconfiguration {
            item.context = None;
        }
    }

    /// Drops the oldest delivered values from memory, one whole run at a time, while the log
    /// exceeds a retention limit of [`replication::ReplicationLimits`].
    fn evict_delivered(&mut self, drops_max: usize, journal: &JournalSequencer) {
        let delivered = self.last_delivered_slot();
        let limit = self.base.slot + drops_max as u64;
        while self.base.slot < limit {
            let Some(VoteBatch { run, lsn, end, .. }) = self.votes.batches().next() else { return };
            let (last, bytes) = (run.last(), run.item_bytes);
            if last > delivered || *lsn > journal.durable {
                return;
            }
            if !self.retention.may_drop(last, delivered - last, self.chosen_bytes) {
                return;
            }
            self.base = SlotPosition { slot: last, delivery: *end };
            self.chosen_bytes -= bytes;
            self.votes.pop_oldest_batch();
            let last = self.base_candidates.last().map_or(self.disk_base, |position| position.slot);
            if self.base_candidates.count_evicted_bytes(bytes)
                || self.base.slot >= last + MARK_EVERY.min(self.retention.entries as u64 + 1)
            {
                self.base_candidates.push(self.base);
            }
        }
    }

    /// The service has checkpointed its state up to this zxid, so the log on disk may start at the
    /// last mark that the checkpoint covers.
    pub(crate) fn checkpointed(
        &mut self,
        at: Zxid,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        let Some(position) =
            self.base_candidates.take_reached(|position| position.delivery.at <= at)
        else {
            return;
        };
        let Some(index) = self.records.last_obsolete(position.slot) else { return };
        let members = Arc::clone(self.members_at(position.slot));
        assert!(position.slot <= self.chosen, "only chosen slots are compacted");
        self.disk_base = position.slot;
        journal.persist(Record::Base(position.encode(index, &members)), out);
        while self.members.get(1).is_some_and(|(slot, _)| *slot <= position.slot) {
            self.members.pop_front();
        }
    }

    /// The log base for a snapshot that is sent now. It is the last slot that is both delivered and
    /// durable, because the service might not have applied later slots yet.
    pub(crate) fn snapshot_base(
        &self,
        journal: &JournalSequencer,
    ) -> (SlotPosition, Arc<MembersAndQuorums>) {
        let (mut position, delivered) = (self.base, self.last_delivered_slot());
        for VoteBatch { run, end, .. } in
            self.votes.batches().take_while(|batch| batch.lsn <= journal.durable)
        {
            if run.last() > delivered {
                let rest = run.borrowed_values().take_while(|(slot, _)| *slot <= delivered);
                rest.for_each(|(_, value)| position.advance(&value));
                break;
            }
            position = SlotPosition { slot: run.last(), delivery: *end };
        }
        (position, Arc::clone(self.members_at(position.slot)))
    }

    /// Records the log base of an incoming snapshot. The old base stays valid until the snapshot is
    /// durable, so after a crash the member has either its old log and state, or its new log and
    /// state.
    ///
    /// Votes for slots after the snapshot are kept, because other members may depend on them. They
    /// are rewritten, so that all earlier records can be deleted.
    pub(crate) fn record_incoming_base(
        &mut self,
        position: SlotPosition,
        members: &MembersAndQuorums,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        let (index, at) = (self.records.add(0, 0), position.delivery.at);
        let (kind, body) = (SlotKind::Empty, Bytes::new());
        let slot = LogSlot { index, period: position.ballot_round(), at, kind, body };
        journal.persist(Record::Slot(slot), out);
        for run in self.runs_from(position.slot + 1, usize::MAX) {
            let index = self.records.add(run.last(), run.bytes.len());
            let (period, kind, body) = (run.ballot.round, SlotKind::Control, run.bytes);
            journal.persist(Record::Slot(LogSlot { index, period, at, kind, body }), out);
        }
        journal.persist(Record::Announced(position.encode(index, members)), out);
    }

    /// Restarts the log after an installed snapshot.
    pub(crate) fn reset_to_snapshot(&mut self, position: SlotPosition, members: MembersAndQuorums) {
        assert!(position.slot >= self.chosen, "a snapshot never moves the log backwards");
        self.votes.drop_upto(position.slot);
        self.unchosen_bytes = self.votes.batches().map(|batch| batch.run.item_bytes).sum();
        self.chosen_bytes = 0;
        self.base = position;
        self.chosen = position.slot;
        self.position = position.delivery;
        self.disk_base = position.slot;
        self.held_reconfiguration = None;
        self.base_candidates = CompactionPoints::default();
        self.records.reset_after_snapshot();
        self.members = [(position.slot, Arc::new(members))].into();
    }

    /// The votes from this slot on, grouped into runs. Each run has a single ballot and is about
    /// `size_max` bytes long.
    pub(crate) fn runs_from(&self, slot: u64, size_max: usize) -> Vec<VoteRun> {
        let (mut runs, mut next) = (Vec::new(), slot.max(self.base.slot + 1));
        let mut votes = self.votes_from(next).peekable();
        while let Some(ballot) = votes.peek().map(|vote| vote.ballot) {
            let mut bytes = Vec::new();
            let mut run = VoteRunWriter::new(&mut bytes, ballot, next);
            while let Some(SlotVote { value, .. }) =
                votes.next_if(|vote| vote.ballot == ballot && run.has_room(&vote.value, size_max))
            {
                run.add(&value);
            }
            let run = run.finish().into_run(bytes.into());
            next = run.last() + 1;
            runs.push(run);
        }
        runs
    }
}

/// The members after this value, if it changes them.
fn members_after<I: AsRef<[u8]>>(
    configuration_parser: fn(&[u8]) -> Option<Configuration>,
    now: &MembersAndQuorums,
    value: &SlotValue<I>,
) -> Option<MembersAndQuorums> {
    match &value.payload {
        SlotPayload::NoOp => None,
        SlotPayload::Item(item) => {
            let configuration = match value.item() {
                Some(item) => configuration_parser(item.as_ref())?,
                None => Configuration::decode(item.as_ref()).ok()?,
            };
            Some(MembersAndQuorums { configuration, accept: now.accept })
        }
        SlotPayload::Quorum(accept) => {
            Some(MembersAndQuorums { configuration: now.configuration.clone(), accept: *accept })
        }
    }
}

/// The interval between marks, in slots. Up to this many obsolete slots may stay on disk.
const MARK_EVERY: u64 = 1024;
