//! Detects a data directory that was replaced by an older copy, or by the member's earlier disk.
//!
//! A member with such a directory has forgotten acknowledgements, but its files look complete. To
//! detect this, every process start gets a *generation*, and all members remember the latest
//! generation of each member:
//!
//! ```text
//! | from the disk's token: 24 bits | count of starts: 24 bits | tag: 4 bits | random: 12 bits |
//! ```
//! A member does not increment its count of starts as soon as it starts. It waits for the first
//! peer to connect, compares its count with the count that this peer remembers, and only then
//! increments it. Otherwise an old copy could catch up with the peers' count by restarting in
//! isolation. A new disk continues the count of the earlier one. A copy that was taken after the
//! member's last start is not detected.
//!
//! Members pass on the numbers that they learn. The quorum that confirms a readmission therefore
//! knows of the member's new disk, even if it has no connection to that member. The start of a
//! member without a vote is recorded only once such a quorum is connected. Until then the member
//! can have acknowledged nothing, so its earlier disk is still valid. If most members start without
//! their volumes, the ensemble therefore resumes when the volumes are back.

use super::folded::{self, TABLE_LEN};
use super::registers::{self, GENERATION, PEER_GENERATIONS};
use super::vote::VoteEvent;
use super::{AdmissionOutputs, AdmissionState, PeerIntroductions};
use crate::configuration::Configuration;
use crate::identity::IdentityStage;
use crate::introduction::MemberIntroduction;
use base::{NodeId, Rng};
use broadcast::RecoveredJournal;
use std::collections::BTreeMap;

/// The latest known generation of each other member.
pub(crate) type GenerationTable = BTreeMap<NodeId, u64>;

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct OutdatedDiskDetector {
    /// This member's current generation. Until the first peer connects, it is still the number of
    /// the previous start.
    pub(super) own: u64,
    /// Tells this member's generations from others that a peer on 1.0 keeps at the same index.
    tag: u64,
    /// The random part of this start's number, until it is used.
    random: Option<u64>,
    pub(super) table: GenerationTable,
    /// Whether a peer without a vote may have a start that is not in the table.
    pub(super) has_unrecorded: bool,
}

impl AdmissionState {
    /// Compares this member's start with what a peer remembers, and learns what the peer knows.
    pub(super) fn compare_generations(
        &mut self,
        from: NodeId,
        peer: &MemberIntroduction,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        if self.disk_token.is_none() {
            return;
        }
        // The disks that an empty peer has seen may never have belonged to the ensemble.
        let is_member = peer.identity.stage != IdentityStage::Empty;
        let is_same = is_same_disk(peer.seen, self.generations.own);
        if self.generations.is_outdated(peer.seen) && (is_member || is_same) {
            self.change_vote(VoteEvent::MetLaterGeneration { is_same_disk: is_same }, effects);
        }
        if self.generations.advance_generation(peer.seen) {
            self.persist_register(GENERATION, self.generations.own, effects);
            self.is_changed = true;
        }
        let theirs = self.records_of(peer).filter(|_| is_member).unwrap_or_default().generations;
        let sender = peer.may_vote().then_some((from, peer.generation));
        self.record_generations(theirs.into_iter().chain(sender), effects);
        self.generations.has_unrecorded |= !peer.may_vote();
    }

    /// Records the starts of the peers without a vote, if those could now be readmitted.
    pub(super) fn record_lost_peer_generations(
        &mut self,
        peers: &PeerIntroductions<'_>,
        members: &Configuration,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        let has_vote = |node| match peers.get(&node) {
            Some(peer) => peer.may_vote(),
            None => node == self.me && self.may_vote(),
        };
        // With two voters or a write quorum, fewer than a majority may suffice for a readmission.
        let is_voter = self.may_vote() && members.is_voter(self.me);
        let may_readmit = members.is_quorum(has_vote)
            || is_voter && (members.voters().count() <= 2 || self.files.write_quorum != 0);
        let lost = || peers.iter().filter(|(_, peer)| !peer.may_vote());
        if may_readmit && self.disk_token.is_some() {
            self.record_generations(lost().map(|(node, peer)| (*node, peer.generation)), effects);
        }
        self.generations.has_unrecorded = !may_readmit && lost().next().is_some();
    }

    /// Raises the count of a member that is being readmitted. Another of its disks may have reached
    /// the same count without ever getting a vote. A peer that has been cut off since it saw that
    /// disk would otherwise take this one for outdated.
    pub(super) fn outnumber_abandoned_disks(&mut self, effects: &mut AdmissionOutputs<'_>) {
        if self.disk_token.is_some() {
            self.generations.skip_starts(READMISSION_STEP);
            self.persist_register(GENERATION, self.generations.own, effects);
        }
    }

    /// Stores those generations that are later than the known ones. Introductions do not wait for
    /// these records, so a slow disk delays no messages.
    fn record_generations(
        &mut self,
        reported: impl Iterator<Item = (NodeId, u64)>,
        effects: &mut AdmissionOutputs<'_>,
    ) {
        let mut folded_records = Vec::new();
        for (node, generation) in reported {
            let is_later = count_of(generation) > count_of(self.generations.latest_of(node));
            if is_later && node != self.me && self.make_room_for(node) {
                self.generations.table.insert(node, generation);
                let index = folded::table_index(node);
                let latest = folded::latest_at(&self.generations.table, index);
                folded_records.push(registers::register_record(PEER_GENERATIONS[index], latest));
            }
        }
        if folded_records.is_empty() {
            return;
        }
        self.is_changed = true;
        // The full ids come first. After a crash, a folded record alone might be ambiguous.
        if self.needs_full_ids() {
            self.persist_full_ids(effects);
        }
        for record in folded_records {
            effects.journal.persist(record, effects.out);
        }
    }

    /// Whether the table can hold `node`. In a full table, a member of the file replaces a former
    /// member.
    fn make_room_for(&mut self, node: NodeId) -> bool {
        let table = &mut self.generations.table;
        if table.len() < GENERATIONS_MAX || table.contains_key(&node) {
            return true;
        }
        let former = table.keys().copied().find(|other| !self.initial.is_member(*other));
        self.initial.is_member(node) && former.and_then(|former| table.remove(&former)).is_some()
    }
}

impl OutdatedDiskDetector {
    pub(super) fn recover(
        journal: &RecoveredJournal,
        (me, disk): (NodeId, u64),
        rng: &mut Rng,
    ) -> OutdatedDiskDetector {
        OutdatedDiskDetector {
            own: registers::read_register(journal, GENERATION).unwrap_or(disk & DISK_MASK),
            tag: tag_of(me),
            random: Some(rng.next_u64() & RANDOM_MASK),
            table: GenerationTable::new(),
            has_unrecorded: false,
        }
    }

    /// The latest known generation of `node`.
    pub(super) fn latest_of(&self, node: NodeId) -> u64 {
        self.table.get(&node).copied().unwrap_or(0)
    }

    /// Whether this disk is outdated. `seen` is the generation that a peer remembers. The disk is
    /// outdated if this member has issued that number, but the disk has no record of it.
    fn is_outdated(&self, seen: u64) -> bool {
        let is_own = is_same_disk(seen, self.own) || seen & TAG_MASK == self.tag;
        is_own && seen != self.own && seen & COUNT_MASK >= (self.own & COUNT_MASK).max(COUNT_UNIT)
    }

    fn skip_starts(&mut self, starts: u64) {
        let count = ((self.own & COUNT_MASK) + starts * COUNT_UNIT).min(COUNT_MASK);
        self.own = self.own & !COUNT_MASK | count;
    }

    /// Updates `own` when a peer connects, and returns whether `own` has changed. `seen` is the
    /// latest generation that the peer remembers for this member. `own` changes when the first
    /// peer connects, and when it must skip past a start that this member has forgotten.
    fn advance_generation(&mut self, seen: u64) -> bool {
        let is_behind = self.is_outdated(seen);
        let random = self.random.take();
        if is_behind || random.is_some() {
            let step = if is_behind { FORGOTTEN_MAX * COUNT_UNIT } else { COUNT_UNIT };
            let count = ((self.own & COUNT_MASK).max(seen & COUNT_MASK) + step).min(COUNT_MASK);
            self.own =
                self.own & DISK_MASK | count | self.tag | random.unwrap_or(self.own & RANDOM_MASK);
        }
        is_behind || random.is_some()
    }
}

/// Whether two generations belong to the same disk.
pub(crate) fn is_same_disk(one: u64, other: u64) -> bool {
    (one ^ other) & DISK_MASK == 0
}

/// The count of starts, by which the generations of one member are ordered.
pub(super) fn count_of(generation: u64) -> u64 {
    (generation & COUNT_MASK) / COUNT_UNIT
}

pub(super) fn tag_in(generation: u64) -> u64 {
    (generation & TAG_MASK) / TAG_UNIT
}

pub(super) fn has_tag_of(generation: u64, node: NodeId) -> bool {
    generation & TAG_MASK == tag_of(node)
}

fn tag_of(node: NodeId) -> u64 {
    (node.0 / TABLE_LEN as u64).wrapping_mul(TAG_UNIT) & TAG_MASK
}

/// The number of present and former members whose generations are kept: four times the largest
/// ensemble, and 16 KiB of an introduction.
const GENERATIONS_MAX: usize = 1024;
/// How far the start count jumps when an outdated disk is detected. Other peers may remember even
/// later starts than the peer that revealed it. The jump skips those starts too, so that these
/// peers do not mark the member as lost again. Skipping them is safe, because one readmission
/// covers everything that the member has forgotten.
const FORGOTTEN_MAX: u64 = 1024;
/// How far the count jumps at a readmission. The next disk's jump must exceed this one, because its
/// peers may not know of this one.
const READMISSION_STEP: u64 = FORGOTTEN_MAX / 2;
const DISK_MASK: u64 = 0xffff_ff00_0000_0000;
const COUNT_MASK: u64 = 0x0000_00ff_ffff_0000;
/// A count of 1.
const COUNT_UNIT: u64 = 0x1_0000;
const TAG_MASK: u64 = 0xf000;
const TAG_UNIT: u64 = 0x1000;
const RANDOM_MASK: u64 = 0x0fff;

#[cfg(test)]
mod tests {
    use super::{OutdatedDiskDetector, READMISSION_STEP};
    use base::{NodeId, Rng};
    use broadcast::RecoveredJournal;

    /// A member's first start with a new disk, after a peer has reported `seen`.
    fn started(id: u64, disk: u64, seen: u64) -> OutdatedDiskDetector {
        let mut starts = OutdatedDiskDetector::recover(
            &RecoveredJournal::default(),
            (NodeId(id), disk << 40),
            &mut Rng::new(1),
        );
        assert!(starts.advance_generation(seen));
        starts
    }

    #[test]
    fn earlier_disk_is_outdated_and_the_later_one_is_not() {
        let earlier = started(1, 0xa, 0);
        let later = started(1, 0xb, earlier.own);
        assert!(earlier.is_outdated(later.own));
        assert!(!later.is_outdated(earlier.own) && !later.is_outdated(later.own));
    }

    #[test]
    fn a_readmitted_disk_outdates_an_abandoned_one_but_not_the_next() {
        let first = started(1, 0xa, 0);
        let (abandoned, mut readmitted) = (started(1, 0xb, first.own), started(1, 0xc, first.own));
        let next = started(1, 0xd, readmitted.own);
        readmitted.skip_starts(READMISSION_STEP);
        assert!(!readmitted.is_outdated(abandoned.own) && abandoned.is_outdated(readmitted.own));
        assert!(readmitted.is_outdated(next.own));
    }

    #[test]
    fn members_that_share_a_folded_index_do_not_outdate_each_other() {
        let mut one = started(1, 0xa, 0);
        let other = started(25, 0xb, one.own);
        assert!(!one.is_outdated(other.own) && !one.advance_generation(other.own));
    }
}
