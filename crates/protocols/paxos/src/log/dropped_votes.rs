//! Keeps a copy of the votes of an earlier run before other values replace them.
//!
//! A member stores only from time to time which slots are chosen, so it may have applied these
//! values. They are normally proposals that were never chosen, but if other members have lost data,
//! they may be the only copy of acknowledged writes.

use super::Log;
use crate::run::VoteRun;
use broadcast::{DROPPED_AFTER, Output, Record};
use replication::JournalSequencer;
use trace::{EnsembleEvent, OperatorNotice};

/// Where the open votes of an earlier run are.
#[derive(Clone, Copy, Debug, Hash)]
pub(super) struct RecoveredVotes {
    /// The index of the first journal record that may hold one.
    first_record: u64,
    last_slot: u64,
}

impl Log {
    /// Call it after replaying the record at `index`. The slots up to `chosen` are not open.
    pub(super) fn track_recovered_votes(&mut self, index: u64, chosen: u64) {
        if self.last_slot() > chosen {
            let first_record = self.recovered.map_or(index, |votes| votes.first_record);
            self.recovered = Some(RecoveredVotes { first_record, last_slot: self.last_slot() });
        }
    }

    /// Has the host keep a copy if this run replaces a recovered item, or a value before one.
    #[cold]
    pub(super) fn back_up_replaced_votes(
        &mut self,
        run: &VoteRun,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        let Some(RecoveredVotes { first_record, last_slot }) = self.recovered else { return };
        if last_slot <= self.chosen {
            // Chosen values are never replaced.
            self.recovered = None;
            return;
        }
        let Some(replaced) = self.first_replaced_slot(run, last_slot) else { return };
        // An item is also void once the value before it is replaced, even if that is a no-op.
        let mut void_votes = self.votes.from(replaced).zip(replaced..=last_slot);
        if !void_votes.any(|(vote, _)| vote.value.item().is_some()) {
            return;
        }
        self.recovered = None;
        let value = (first_record - 1).cast_signed();
        journal.persist(Record::Register { name: DROPPED_AFTER, value }, out);
        let last = self.zxid_at(last_slot);
        let notice = OperatorNotice::Dropped { after: self.position.at, last, committed: false };
        replication::emit(EnsembleEvent::Notice(notice), out);
    }

    /// The first open slot up to `last_slot` for which `run` has another value than this log.
    fn first_replaced_slot(&self, run: &VoteRun, last_slot: u64) -> Option<u64> {
        let open_slots = self.chosen + 1..=last_slot;
        for (slot, new) in run.borrowed_values() {
            if open_slots.contains(&slot)
                && let Some(old) = self.votes.from(slot).next()
                && old.value.origin != new.origin
            {
                return Some(slot);
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Log, LogRecoveryInputs, SlotPosition};
    use crate::{Ballot, MembersAndQuorums, SlotPayload, SlotValue, VoteRun};
    use base::{NodeId, Zxid};
    use broadcast::{LogSlot, Output, SlotKind};
    use replication::{Configuration, JournalSequencer, ReplicationLimits};
    use trace::{EnsembleEvent, Event, OperatorNotice};

    /// A run from slot 1 on. A value is an item, or else a no-op.
    fn run(round: u64, values: &[Option<&str>]) -> VoteRun {
        let origin = Ballot { round, node: NodeId(1) };
        let value = |item: &Option<&str>| SlotValue {
            origin,
            at: Zxid(item.is_some().into()),
            payload: item.map_or(SlotPayload::NoOp, |it| SlotPayload::Item(it.to_owned())),
        };
        VoteRun::from_values(origin, 1, values.iter().map(value))
    }

    /// Whether a member that restarts with the votes `old` keeps a copy when it accepts `new`.
    fn keeps_copy(old: VoteRun, new: VoteRun) -> bool {
        let voter = (NodeId(1), vec!["a:1".to_owned()].into());
        let configuration = Configuration::new([voter], []).unwrap();
        let (at, kind) = (old.last_zxid(), SlotKind::Control);
        let inputs = LogRecoveryInputs {
            base: SlotPosition::default()
                .encode(0, &MembersAndQuorums { configuration, accept: 0 }),
            slots: vec![LogSlot { index: 1, period: old.ballot.round, at, kind, body: old.bytes }],
            applied: Zxid::ZERO,
            chosen: 0,
            retention: ReplicationLimits::default().retention(),
            configuration_parser: |_| None,
        };
        let mut out = Vec::new();
        let mut log = Log::recover(inputs, &mut out).unwrap();
        log.accept_run(new, Vec::new(), &mut JournalSequencer::default(), &mut out);
        out.iter().any(|output| {
            let Output::Trace(Event::Ensemble(event)) = output else { return false };
            matches!(event, EnsembleEvent::Notice(OperatorNotice::Dropped { .. }))
        })
    }

    #[test]
    fn a_copy_is_kept_if_an_item_or_a_value_before_it_is_replaced() {
        assert!(keeps_copy(run(1, &[Some("a")]), run(2, &[None])));
        assert!(keeps_copy(run(1, &[None, Some("a")]), run(2, &[None])));
        assert!(!keeps_copy(run(1, &[None, None]), run(2, &[None])));
        assert!(!keeps_copy(run(1, &[None, Some("a")]), run(1, &[None])));
    }
}
