//! What a member stores and passes on about other members: missing voters and generations.
//!
//! Ids in full are stored as the [extra registers](broadcast::EXTRA_REGISTERS) `missing.ID`,
//! `conflict.ID` and `seen.ID`. After a rollback, 1.0 keeps those unchanged and updates only the
//! [folded] registers, so recovery combines both.

use super::folded::{self, FoldedRecords};
use super::founding::MissingInitialVoters;
use super::generations::GenerationTable;
use super::registers::{CONFLICTING_VOTERS, MISSING_VOTERS, PEER_GENERATIONS, read_register};
use super::{AdmissionOutputs, AdmissionState};
use crate::introduction::{AdmissionGossip, MemberIntroduction, VotersAndLearners};
use base::{Lsn, NodeId};
use broadcast::{Record, RecoveredJournal};

/// The missing voters, the conflicts and the generations, with ids in full.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct MemberRecords {
    pub(crate) provisional: MissingInitialVoters,
    pub(crate) generations: GenerationTable,
}

impl AdmissionState {
    pub(super) fn recover_records(&mut self, journal: &RecoveredJournal) {
        let register = |name| read_register(journal, name).unwrap_or(0);
        let folded = FoldedRecords {
            missing: register(MISSING_VOTERS),
            conflicts: register(CONFLICTING_VOTERS),
            generations: PEER_GENERATIONS.map(register),
        };
        let ids = |prefix| read_by_id(journal, prefix).map(|(node, _)| node).collect();
        let known = MissingInitialVoters { missing: ids(MISSING), conflicts: ids(CONFLICT) };
        let listed = VotersAndLearners::of(&self.initial);
        self.provisional = folded.unfold_voters(&known, &listed).after_join_of(self.me);
        let mut table: GenerationTable = read_by_id(journal, SEEN).collect();
        table.extend(folded.unfold_generations(&table, &listed));
        table.remove(&self.me);
        self.generations.table = table;
    }

    /// Whether the folded form would lose or confuse any id.
    pub(super) fn needs_full_ids(&self) -> bool {
        let recorded = self.provisional.missing.iter().chain(self.generations.table.keys());
        recorded.copied().chain(self.initial.members()).any(folded::is_folded)
    }

    pub(super) fn persist_full_ids(&self, effects: &mut AdmissionOutputs<'_>) -> Lsn {
        let missing = self.provisional.missing.iter().map(|node| (MISSING, node, 1));
        let conflicts = self.provisional.conflicts.iter().map(|node| (CONFLICT, node, 1));
        let seen = self.generations.table.iter().map(|(node, it)| (SEEN, node, it.cast_signed()));
        let all = missing.chain(conflicts).chain(seen);
        let registers = all.map(|(prefix, node, value)| (format!("{prefix}{}", node.0), value));
        effects.journal.persist(Record::extra_registers(registers), effects.out)
    }

    pub(super) fn gossip(&self) -> AdmissionGossip {
        AdmissionGossip {
            folded: FoldedRecords::of(&self.provisional, &self.generations.table),
            full: self.needs_full_ids().then(|| MemberRecords {
                provisional: self.provisional.clone(),
                generations: self.generations.table.clone(),
            }),
        }
    }

    /// What a peer has passed on; `None` if its release passes nothing on.
    pub(super) fn records_of(&self, peer: &MemberIntroduction) -> Option<MemberRecords> {
        let AdmissionGossip { folded, full } = peer.shared.as_ref()?;
        Some(full.clone().unwrap_or_else(|| MemberRecords {
            provisional: folded.unfold_voters(&self.provisional, &peer.initial),
            generations: folded.unfold_generations(&self.generations.table, &peer.initial),
        }))
    }
}

fn read_by_id(journal: &RecoveredJournal, prefix: &str) -> impl Iterator<Item = (NodeId, u64)> {
    journal.registers.iter().filter_map(move |(name, value)| {
        Some((NodeId(name.strip_prefix(prefix)?.parse().ok()?), value.cast_unsigned()))
    })
}

const MISSING: &str = "missing.";
const CONFLICT: &str = "conflict.";
const SEEN: &str = "seen.";

#[cfg(test)]
mod tests;
