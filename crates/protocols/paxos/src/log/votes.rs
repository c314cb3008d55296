//! The votes in memory, by slot. They are stored in the runs in which they arrived.

use super::DeliveryPosition;
use crate::ballot::Ballot;
use crate::run::VoteRun;
use crate::value::BorrowedValue;
use base::Lsn;
use broadcast::RequestTag;
use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

/// A member's vote in one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SlotVote<'l> {
    pub(crate) ballot: Ballot,
    pub(crate) value: BorrowedValue<'l>,
    /// The record that holds it in this member's journal.
    pub(crate) lsn: Lsn,
}

/// Votes that were written to the journal together.
#[derive(Clone, Debug)]
pub(super) struct VoteBatch {
    pub(super) run: VoteRun,
    /// The record that holds them in this member's journal.
    pub(super) lsn: Lsn,
    /// The contexts of this member's pending proposals, by position in the run. Empty if there are
    /// none.
    pub(super) contexts: Vec<Option<RequestTag>>,
    /// The position in the delivery order after the run's last value. Valid once that value is
    /// chosen.
    pub(super) end: DeliveryPosition,
}

impl VoteBatch {
    /// Splits into the votes before `slot` and those from `slot` on.
    fn split(self, slot: u64) -> (Option<VoteBatch>, Option<VoteBatch>) {
        if slot <= self.run.first {
            return (None, Some(self));
        }
        if slot > self.run.last() {
            return (Some(self), None);
        }
        let VoteBatch { run, lsn, contexts: mut tags, end } = self;
        let at = (slot - run.first) as usize;
        let later = tags.split_off(at.min(tags.len()));
        let head = VoteBatch { run: run.slice_slots(run.first..slot), lsn, contexts: tags, end };
        let tail =
            VoteBatch { run: run.slice_slots(slot..run.last() + 1), lsn, contexts: later, end };
        (Some(head), Some(tail))
    }
}

/// Votes for consecutive slots.
#[derive(Clone, Debug, Default)]
pub(super) struct VotesBySlot {
    batches: VecDeque<VoteBatch>,
    /// The number of leading parts that are completely chosen and never change.
    chosen_batches: usize,
}

impl VotesBySlot {
    /// The slot of the last vote.
    pub(super) fn last_slot(&self) -> Option<u64> {
        self.batches.back().map(|batch| batch.run.last())
    }

    /// The votes from this slot on.
    pub(super) fn from(&self, slot: u64) -> impl Iterator<Item = SlotVote<'_>> {
        let first = self.batches.partition_point(|batch| batch.run.last() < slot);
        self.batches.range(first..).flat_map(move |batch| {
            let skipped = slot.saturating_sub(batch.run.first) as usize;
            let values = batch.run.range(skipped..batch.run.len());
            values.map(|value| SlotVote { ballot: batch.run.ballot, value, lsn: batch.lsn })
        })
    }

    /// Inserts votes, replacing existing votes for the same slots. None of these slots may be
    /// chosen yet. Returns the size of the replaced items in bytes.
    pub(super) fn insert(&mut self, new: VoteBatch) -> usize {
        let (first, end) = (new.run.first, new.run.last() + 1);
        let (mut gone, mut behind) = (0, None);
        let mut later = Vec::new();
        while let Some(old) = self.batches.pop_back_if(|old| old.run.last() >= first) {
            let (before, rest) = old.split(first);
            let (over, after) = rest.map_or((None, None), |rest| rest.split(end));
            gone += over.map_or(0, |over| over.run.item_bytes);
            later.extend(after);
            if before.is_some() {
                behind = before;
                break;
            }
        }
        self.batches.extend(behind);
        debug_assert!(self.batches.len() >= self.chosen_batches, "a chosen vote is never replaced");
        debug_assert!(self.last_slot().is_none_or(|last| last + 1 == first), "votes have no gap");
        self.batches.push_back(new);
        self.batches.extend(later.into_iter().rev());
        gone
    }

    /// The part that holds the first open vote, given that all slots before `slot` are chosen.
    pub(super) fn first_unchosen_batch(&mut self, slot: u64) -> &mut VoteBatch {
        while self.batches[self.chosen_batches].run.last() < slot {
            self.chosen_batches += 1;
        }
        &mut self.batches[self.chosen_batches]
    }

    /// All parts, the oldest first.
    pub(super) fn batches(&self) -> impl Iterator<Item = &VoteBatch> {
        self.batches.iter()
    }

    pub(super) fn batches_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut VoteBatch> {
        self.batches.iter_mut()
    }

    /// Removes the oldest part.
    pub(super) fn pop_oldest_batch(&mut self) -> Option<VoteBatch> {
        self.chosen_batches = self.chosen_batches.saturating_sub(1);
        self.batches.pop_front()
    }

    /// Drops the votes for all slots up to this one.
    pub(super) fn drop_upto(&mut self, slot: u64) {
        self.chosen_batches = 0;
        while let Some(old) = self.batches.pop_front_if(|old| old.run.first <= slot) {
            if let (_, Some(rest)) = old.split(slot + 1) {
                self.batches.push_front(rest);
                return;
            }
        }
    }
}

/// Logs with equal votes hash equally, however the votes were grouped into runs.
impl Hash for VotesBySlot {
    fn hash<H: Hasher>(&self, state: &mut H) {
        for VoteBatch { run, lsn, contexts: tags, .. } in &self.batches {
            for (place, (slot, value)) in run.borrowed_values().enumerate() {
                let tag = tags.get(place).copied().flatten();
                (slot, run.ballot, value, lsn, tag).hash(state);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{DeliveryPosition, VoteBatch, VoteRun, VotesBySlot};
    use crate::ballot::Ballot;
    use crate::value::SlotValue;
    use base::{Lsn, NodeId, Rng, Zxid};
    use broadcast::{ItemBytes, RequestTag};
    use std::collections::BTreeMap;

    /// Compares random overlapping runs with a map that holds the last vote of each slot.
    #[test]
    fn the_last_vote_for_a_slot_counts_however_runs_overlap() {
        let mut rng = Rng::new(3);
        for _ in 0..200 {
            let (mut votes, mut expected) = (VotesBySlot::default(), BTreeMap::new());
            let (mut last, mut chosen) = (0, 0);
            for round in 1..20 {
                let first = rng.between(chosen + 1, last + 1);
                let count = rng.between(1, 6);
                let ballot = Ballot { round, node: NodeId(1) };
                let value = |slot| SlotValue::<ItemBytes>::no_op(ballot, Zxid(slot as i64));
                let slots = first..first + count;
                let tags = slots.clone().map(|slot| Some(RequestTag(slot * 100 + round)));
                votes.insert(VoteBatch {
                    run: VoteRun::from_values(ballot, first, slots.clone().map(value)),
                    lsn: Lsn(round),
                    contexts: tags.collect(),
                    end: DeliveryPosition::default(),
                });
                expected.extend(slots.map(|slot| (slot, round)));
                last = last.max(first + count - 1);
                chosen = rng.between(chosen, last);
                if chosen < last {
                    let batch = votes.first_unchosen_batch(chosen + 1);
                    assert!((batch.run.first..=batch.run.last()).contains(&(chosen + 1)));
                }
                if rng.one_in(8) {
                    votes.drop_upto(chosen);
                    expected.retain(|slot, _| *slot > chosen);
                }
                let from = rng.between(1, last + 1);
                let held: Vec<u64> = votes.from(from).map(|vote| vote.ballot.round).collect();
                let wanted: Vec<u64> = expected.range(from..).map(|(_, round)| *round).collect();
                assert_eq!(held, wanted);
                for batch in votes.batches() {
                    for (place, (slot, _)) in batch.run.borrowed_values().enumerate() {
                        let tag = RequestTag(slot * 100 + batch.run.ballot.round);
                        assert_eq!(batch.contexts[place], Some(tag), "marks stay with slots");
                    }
                }
            }
        }
    }
}
