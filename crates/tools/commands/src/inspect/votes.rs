//! Decodes a Paxos journal for display: promises, the votes for each slot, and where the log
//! begins.
//!
//! Either of two records identifies a journal as a Paxos journal: a base (the start of the log)
//! that names a slot, or the round number of a promise. Such a record always comes early: it is the
//! journal's first record, or the oldest remaining segment repeats it. After that record, an entry
//! without votes counts as damage, since a member would reject it. A copy of dropped entries has
//! neither record, so an entry with valid votes identifies it. Source: `docs/internals/journal.md`.

use crate::inspect::slots::describe_payload;
use crate::inspect::txn_text::DetailLevel;
use base::NodeId;
use broadcast::{LogBase, LogSlot, SlotKind};
use paxos::{Ballot, CHOSEN, NODE, ROUND, SlotPayload, SlotPosition, SlotValue, VoteRun};
use std::fmt::Write;
use storage::journal::Record;

/// Decodes records in order, and counts them.
#[derive(Debug, Default)]
pub(crate) struct PaxosJournalDecoder {
    /// Whether the journal has been recognized as a Paxos journal.
    is_recognised: bool,
    /// The current values of the promise registers.
    promised: Ballot,
    chosen: i64,
    counts: PaxosJournalCounts,
}

#[derive(Debug, Default)]
struct PaxosJournalCounts {
    transactions: u64,
    no_ops: u64,
    sizes: u64,
    /// Votes for slots that already had a vote.
    repeated: u64,
    slots: Option<(u64, u64)>,
    ballots: Option<(Ballot, Ballot)>,
    /// The ballots that were promised.
    promises: Vec<Ballot>,
    /// Whether the previous record wrote the round number of a promise. If so, the next record may
    /// supply the proposer of that promise.
    has_partial_promise: bool,
    unreadable: u64,
}

impl PaxosJournalDecoder {
    /// Describes a record; `None` if it is not a Paxos record, or needs no explanation.
    pub(crate) fn describe_record(
        &mut self,
        record: &Record<'_>,
        detail: DetailLevel,
    ) -> Option<String> {
        self.track_record(record);
        if !self.is_recognised {
            return None;
        }
        match record {
            Record::Entry { at, bytes } => {
                let index = at.0.cast_unsigned();
                Some(format!("{index}, {}", self.describe_entry(index, bytes, detail)))
            }
            Record::Register { name, value } => {
                let meaning = match *name {
                    ROUND | NODE => self.describe_promise(*name == ROUND)?,
                    CHOSEN => format!("all slots up to {value} are chosen"),
                    _ => return None,
                };
                Some(format!("{name} = {value}, {meaning}"))
            }
            Record::Truncate { .. }
            | Record::Checkpoint { .. }
            | Record::Text { .. }
            | Record::Mark { .. }
            | Record::Successor { .. } => None,
        }
    }

    /// Updates the tracked state from a record, without counting the record.
    pub(crate) fn track_record(&mut self, record: &Record<'_>) {
        match record {
            Record::Checkpoint { at, state } => {
                let base = LogBase::decode(at.0.cast_unsigned(), state);
                self.is_recognised |= base.is_some_and(|base| SlotPosition::decode(&base).is_ok());
            }
            Record::Register { name: ROUND, value } => {
                (self.is_recognised, self.promised.round) = (true, value.cast_unsigned());
            }
            Record::Register { name: NODE, value } => {
                self.promised.node = NodeId(value.cast_unsigned());
            }
            Record::Register { name: CHOSEN, value } => self.chosen = *value,
            Record::Entry { at, bytes } if !self.is_recognised => {
                self.is_recognised =
                    LogSlot::decode(at.0.cast_unsigned(), bytes).is_some_and(|slot| {
                        slot.kind == SlotKind::Control
                            && VoteRun::read(&slot.body)
                                .is_ok_and(|run| run.ballot.round == slot.period)
                    });
            }
            Record::Register { .. }
            | Record::Entry { .. }
            | Record::Truncate { .. }
            | Record::Text { .. }
            | Record::Mark { .. }
            | Record::Successor { .. } => {}
        }
    }

    /// How many entries hold no votes.
    pub(crate) fn unreadable_count(&self) -> u64 {
        self.counts.unreadable
    }

    /// Handles a write to one of the two registers that hold the promise. The engine writes a new
    /// round number first, and then the proposer if it has changed.
    fn describe_promise(&mut self, is_round: bool) -> Option<String> {
        let PaxosJournalCounts { promises, has_partial_promise, .. } = &mut self.counts;
        if std::mem::replace(has_partial_promise, is_round) && !is_round {
            promises.pop();
        }
        promises.push(self.promised);
        let is_whole = self.promised.node.0 > 0;
        is_whole.then(|| format!("promised ballot {}", self.promised))
    }

    fn describe_entry(&mut self, index: u64, bytes: &[u8], detail: DetailLevel) -> String {
        self.counts.has_partial_promise = false;
        let read = match LogSlot::decode(index, bytes) {
            Some(LogSlot { kind: SlotKind::Empty, .. }) => {
                return "no votes: the log restarts after this entry".to_owned();
            }
            Some(LogSlot { kind: SlotKind::Control, body, .. }) => VoteRun::read(&body),
            Some(LogSlot { kind: SlotKind::Item | SlotKind::Items, .. }) | None => {
                Err("wrong entry type")
            }
        };
        match read {
            Ok(run) => {
                self.counts.add_votes(&run);
                describe_votes(&run, detail)
            }
            Err(error) => {
                self.counts.unreadable += 1;
                format!("no votes ({error}), {} bytes", bytes.len())
            }
        }
    }

    /// Formats the counts as lines; empty if this is not a Paxos journal.
    pub(crate) fn summary(&self, member: NodeId) -> Vec<String> {
        if !self.is_recognised {
            return Vec::new();
        }
        let PaxosJournalCounts {
            transactions,
            no_ops,
            sizes,
            repeated,
            slots,
            ballots,
            promises,
            ..
        } = &self.counts;
        let mut lines = vec![format!(
            "Votes, replaced ones too: {transactions} transactions, {no_ops} no-ops, {sizes} sizes \
             of quorums"
        )];
        if let (Some((first, last)), Some((lowest, highest))) = (slots, ballots) {
            lines.push(format!("Slots: {first} to {last}, chosen at least to {}", self.chosen));
            lines.push(format!("Ballots: {lowest} to {highest}"));
        }
        let own = promises.iter().filter(|ballot| ballot.node == member).count();
        lines.push(format!("Voted again: {repeated} slots"));
        lines.push(format!("Promises: {}, of which {own} for its own ballots", promises.len()));
        if self.promised != Ballot::ZERO {
            lines.push(format!("Promised: {}", self.promised));
        }
        lines
    }
}

impl PaxosJournalCounts {
    fn add_votes(&mut self, run: &VoteRun) {
        if run.last() < run.first {
            return;
        }
        for (_, value) in run.values() {
            match value.payload {
                SlotPayload::NoOp => self.no_ops += 1,
                SlotPayload::Item(_) => self.transactions += 1,
                SlotPayload::Quorum(_) => self.sizes += 1,
            }
        }
        let (first, last) = self.slots.unwrap_or((run.first, run.first - 1));
        // Count the slots up to `last` as repeated votes. The log has no gaps, so each of them
        // already had a vote, or was covered by a state transfer.
        self.repeated += (last.min(run.last()) + 1).saturating_sub(run.first);
        self.slots = Some((first.min(run.first), last.max(run.last())));
        let (lowest, highest) = self.ballots.unwrap_or((run.ballot, run.ballot));
        self.ballots = Some((lowest.min(run.ballot), highest.max(run.ballot)));
    }
}

/// Formats the votes of a record, one per line.
fn describe_votes(run: &VoteRun, detail: DetailLevel) -> String {
    let mut text = format!("votes in ballot {}", run.ballot);
    for (slot, SlotValue { origin, at, payload }) in run.values() {
        let what = match payload {
            SlotPayload::NoOp => format!("no-op, zxid {at}"),
            SlotPayload::Item(item) => describe_payload(at, &item, detail),
            SlotPayload::Quorum(0) => format!("a majority accepts a value from now on, zxid {at}"),
            SlotPayload::Quorum(size) => format!("{size} accept a value from now on, zxid {at}"),
        };
        let is_first = origin == run.ballot;
        let first = if is_first { String::new() } else { format!(", proposed in {origin}") };
        let _ = write!(text, "\n  slot {slot}{first}: {what}"); // cannot fail
    }
    text
}

/// Describes where the log begins, if this is a Paxos base.
pub(crate) fn describe_base(base: &LogBase) -> Option<String> {
    let (SlotPosition { slot, delivery }, members) = SlotPosition::decode(base).ok()?;
    let ids = |ids: &mut dyn Iterator<Item = NodeId>| -> String {
        let ids: Vec<String> = ids.map(|id| id.0.to_string()).collect();
        ids.join(",")
    };
    let (index, at) = (base.index, delivery.at);
    let origin = delivery.origin.map_or_default(|ballot| format!(", proposed in {ballot}"));
    let voters = ids(&mut members.configuration.voters());
    let learners = Some(ids(&mut members.configuration.learners())).filter(|ids| !ids.is_empty());
    let learners = learners.map_or_default(|ids| format!(", learners {ids}"));
    let accept = members.accept_size();
    Some(format!(
        "{index}, after slot {slot}{origin}, zxid {at}, voters {voters}, of which {accept} accept \
         a value{learners}"
    ))
}
