//! The compact form in which members store and send what they know about other members.
//!
//! That form *folds* ids: a voter is the bit `id % 64` of a set, and a generation has the index
//! `id % 24` in a table. It is the only form as long as all ids are below 24, and in data of 1.0.
//! If any id is 24 or more, members also write the ids in full. No decision is made on folded ids:
//! they are unfolded where they are read, with the help of the server lines.

use super::founding::MissingInitialVoters;
use super::generations::{GenerationTable, count_of, has_tag_of, tag_in};
use crate::introduction::VotersAndLearners;
use base::NodeId;
use std::collections::BTreeSet;

/// The missing voters, the conflicts and the generations, by folded id.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct FoldedRecords {
    pub(crate) missing: u64,
    pub(crate) conflicts: u64,
    pub(crate) generations: [u64; TABLE_LEN],
}

impl FoldedRecords {
    pub(super) fn of(voters: &MissingInitialVoters, table: &GenerationTable) -> FoldedRecords {
        let fold = |set: &BTreeSet<NodeId>| set.iter().fold(0, |bits, node| bits | bit(*node));
        FoldedRecords {
            missing: fold(&voters.missing),
            conflicts: fold(&voters.conflicts),
            generations: std::array::from_fn(|index| latest_at(table, index)),
        }
    }

    /// The sets of voters. `known` is what the reader knows in full, and `listed` are the members
    /// in the writer's file.
    pub(super) fn unfold_voters(
        &self,
        known: &MissingInitialVoters,
        listed: &VotersAndLearners,
    ) -> MissingInitialVoters {
        let missing = unfold_set(self.missing, &known.missing, listed);
        let conflicts = &unfold_set(self.conflicts, &known.conflicts, listed) & &missing;
        MissingInitialVoters { missing, conflicts }
    }

    /// The generations that are later than all that `known` has at the same index.
    pub(super) fn unfold_generations(
        &self,
        known: &GenerationTable,
        listed: &VotersAndLearners,
    ) -> GenerationTable {
        let all = self.generations.into_iter().enumerate();
        all.filter(|(index, it)| count_of(*it) > count_of(latest_at(known, *index)))
            .map(|(index, generation)| (owner(index, generation, listed), generation))
            .collect()
    }
}

/// Whether folding loses a part of this id.
pub(super) fn is_folded(node: NodeId) -> bool {
    node.0 >= TABLE_LEN as u64
}

pub(super) fn table_index(node: NodeId) -> usize {
    (node.0 % TABLE_LEN as u64) as usize
}

/// The entry of the folded table: the latest generation of the members that share the index.
pub(super) fn latest_at(table: &GenerationTable, index: usize) -> u64 {
    let sharing = table.iter().filter(|(node, _)| table_index(**node) == index);
    sharing.map(|(_, generation)| *generation).max_by_key(|it| count_of(*it)).unwrap_or(0)
}

/// The member that a generation at this index belongs to. Its tag has four more bits of the id,
/// except in releases before 1.0, where those bits are random.
fn owner(index: usize, generation: u64, listed: &VotersAndLearners) -> NodeId {
    let at_index = || listed.members().filter(|node| table_index(*node) == index);
    if let Some(tagged) = at_index().filter(|node| has_tag_of(generation, *node)).min() {
        return tagged;
    }
    let smallest_with_tag = NodeId(tag_in(generation) * TABLE_LEN as u64 + index as u64);
    if is_folded(smallest_with_tag)
        && let Some(member) = at_index().min()
    {
        // No listed member has this tag, so its bits may be random.
        return member;
    }
    smallest_with_tag
}

fn unfold_set(bits: u64, known: &BTreeSet<NodeId>, listed: &VotersAndLearners) -> BTreeSet<NodeId> {
    // 1.0 clears a bit when any member with that bit joins, which shows nothing about the others.
    let is_shared = |node| listed.members().any(|other| other != node && bit(other) == bit(node));
    let stays = |node: &NodeId| bits & bit(*node) != 0 || is_shared(*node);
    let mut set: BTreeSet<NodeId> = known.iter().copied().filter(stays).collect();
    for smallest in (0..64).map(NodeId).filter(|node| bits & bit(*node) != 0) {
        let has_bit = |node: &NodeId| bit(*node) == bit(smallest);
        if !set.iter().any(has_bit) {
            set.extend(listed.voters.iter().copied().filter(has_bit));
        }
        if !set.iter().any(has_bit) {
            set.insert(smallest);
        }
    }
    set
}

fn bit(node: NodeId) -> u64 {
    1 << (node.0 % 64)
}

pub(super) const TABLE_LEN: usize = 24;
