//! Detects a member that starts on an earlier disk: a restored copy, a volume that it has replaced
//! since, or a copy of another member's files.
//!
//! Such a disk lacks acknowledgements, so its vote could elect a lagging member. A member therefore
//! increments the *generation* of its disk once it serves after a start, and announces the new
//! value to the voters, which store it. Every notification carries the values that its sender has
//! stored. A member that learns of a later generation than its disk has abstains like an empty
//! member (`election::empty`).
//!
//! The same values show an empty member that it is not new. A disk gets its first generation
//! together with its first epoch, so the voters learn of it before the member serves.
//!
//! Deviation: ZooKeeper counts the vote of any disk.

use crate::core::{CommonMemberState, emit_event};
use crate::founding::EMPTY_HISTORY_RANK;
use crate::state::PeerHistoryReport;
use base::{Lsn, NodeId};
use broadcast::Output;
use std::collections::{BTreeMap, BTreeSet};
use trace::{EnsembleEvent as Event, OperatorNotice};
use wire::quorum::Address;

/// The generations that a member stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct DiskGenerations {
    /// The member that has written this disk, and the disk's generation.
    pub(crate) own: Option<(NodeId, u64)>,
    /// The latest generation that each other member has announced.
    pub(crate) seen: BTreeMap<NodeId, u64>,
    /// The election address that each member has announced with that generation (`replaced_hosts`).
    pub(crate) addresses: BTreeMap<NodeId, String>,
}

/// What a running member knows about its disk and those of its peers.
#[derive(Clone, Debug, Hash)]
pub(crate) struct DiskGenerationTracker {
    pub(crate) stored: DiskGenerations,
    /// This disk's generation as far as it is durable. Only this value may be announced, or a crash
    /// would make the disk look outdated.
    pub(crate) durable: Option<(NodeId, u64)>,
    /// The record of the last increment; `None` if there was none since the start.
    incremented: Option<Lsn>,
    /// The latest generation of this member that a peer has reported.
    reported: u64,
    /// The epoch of the latest recovery that a peer has reported while this member was empty.
    reported_recovery: i64,
    /// The peers that have a history, and have known this member as a voter with a disk.
    witnesses: BTreeSet<NodeId>,
    /// For each id, the generation of a replaced host that this member has refused.
    pub(crate) refused: BTreeMap<NodeId, u64>,
}

impl DiskGenerationTracker {
    pub(crate) fn new(me: NodeId, mut stored: DiskGenerations) -> DiskGenerationTracker {
        stored.own.take_if(|(owner, _)| *owner != me);
        stored.seen.remove(&me);
        DiskGenerationTracker {
            durable: stored.own,
            stored,
            incremented: None,
            reported: 0,
            reported_recovery: 0,
            witnesses: BTreeSet::new(),
            refused: BTreeMap::new(),
        }
    }

    fn generation(&self) -> u64 {
        self.stored.own.map_or(0, |(_, generation)| generation)
    }

    fn is_disk_outdated(&self) -> bool {
        self.reported > self.generation()
    }
}

impl CommonMemberState {
    /// Whether this member has started on an earlier disk, and has not caught up yet.
    pub(crate) fn has_outdated_disk(&self) -> bool {
        self.disk_generations.is_disk_outdated()
            && self.guards_empty_vote
            && !self.has_served
            && self.history_rank() != EMPTY_HISTORY_RANK
    }

    /// Whether this empty member has had another disk, and waits for a quorum of the others even if
    /// all voters are up. That disk may be the only one with some entries, and may come back. The
    /// member does not wait if every quorum needs it. A lost member may pass on votes, because its
    /// promise never counts.
    pub(crate) fn awaits_other_voters(&self) -> bool {
        let others = || self.ensemble.voters().into_iter().filter(|voter| *voter != self.me);
        self.history_rank() == EMPTY_HISTORY_RANK
            && !self.is_lost()
            && self.guards_empty_vote
            && !self.disk_generations.witnesses.is_empty()
            && self.ensemble.is_quorum(&others().collect())
    }

    /// Compares a peer's generations with this member's. Returns whether that changes if this
    /// member may vote.
    pub(crate) fn compare_generations(
        &mut self,
        from: NodeId,
        report: &PeerHistoryReport,
        address: Option<&Address>,
        out: &mut Vec<Output>,
    ) -> bool {
        let Some(peer) = &report.state else { return false };
        // The disk of a founder that gives way to this member's history has had none of its entries.
        if self.has_entries() && report.is_provisional() && !self.has_identity(report.identity) {
            return false;
        }
        let was_waiting = self.awaits_other_voters();
        let (theirs, was_outdated) = (&peer.generations, self.has_outdated_disk());
        let is_empty = self.history_rank() == EMPTY_HISTORY_RANK;
        let tracker = &mut self.disk_generations;
        // A recovery gives up all other disks, so an empty member must not wait for one of them.
        if is_empty && peer.recovery_epoch < tracker.reported_recovery {
            return false;
        }
        if is_empty && peer.recovery_epoch > tracker.reported_recovery {
            tracker.reported = 0;
            tracker.reported_recovery = peer.recovery_epoch;
            tracker.witnesses.clear();
        }
        let seen = theirs.seen.get(&self.me).copied().unwrap_or(0);
        tracker.reported = tracker.reported.max(seen);
        // If only empty members remember a disk, no history is left that could be protected. Nor
        // has the ensemble depended on a member that was removed, and is now added again.
        let is_in_force = peer.voters.lists.iter().all(|list| list.contains(self.me));
        if seen > 0 && report.epoch > 0 && is_in_force {
            tracker.witnesses.insert(from);
        } else {
            tracker.witnesses.remove(&from);
        }
        if let Some((_, generation)) = theirs.own {
            self.store_peer_disk(from, generation, address, out);
        }
        let is_revealed = self.has_outdated_disk() && !was_outdated;
        if is_revealed {
            emit_event(
                Event::Notice(OperatorNotice::VoteSuspended { reason: OUTDATED_DISK_REASON }),
                out,
            );
        }
        is_revealed || self.awaits_other_voters() != was_waiting
    }

    /// Stores the generation and the address that a member has announced, unless a later disk of
    /// that member is known.
    fn store_peer_disk(
        &mut self,
        from: NodeId,
        generation: u64,
        address: Option<&Address>,
        out: &mut Vec<Output>,
    ) {
        let (ensemble, stored) = (&self.ensemble, &mut self.disk_generations.stored);
        let is_member =
            |node: NodeId| ensemble.peer_addresses(node).is_some() || ensemble.is_voter(node);
        let latest = stored.seen.get(&from).copied();
        if !is_member(from) || latest > Some(generation) {
            return;
        }
        if latest < Some(generation) {
            stored.seen.retain(|node, _| is_member(*node));
            stored.seen.insert(from, generation);
            stored.addresses.retain(|node, _| *node != from && is_member(*node));
        }
        if let Some(address) = address {
            stored.addresses.insert(from, address.to_string());
        }
        self.store_ensemble_state(out);
    }

    /// Persists what can wait for the first ping of an epoch, so that the write does not delay a
    /// failover: the starts of epochs, and the next generation.
    pub(crate) fn persist_deferred_state(&mut self, out: &mut Vec<Output>) {
        if self.has_served
            && (self.disk_generations.incremented.is_none()
                || self.disk_generations.is_disk_outdated())
        {
            self.increment_generation(out);
        }
        self.store_epoch_starts(out);
    }

    /// Makes a new or outdated disk the latest one, so that the member keeps its vote after a
    /// restart, and its peers notice if it loses this disk. Call it after persisting an epoch: the
    /// disk then has all that the member has acknowledged.
    pub(crate) fn supersede_other_disks(&mut self, out: &mut Vec<Output>) {
        if self.disk_generations.is_disk_outdated() || self.disk_generations.generation() == 0 {
            self.increment_generation(out);
        }
    }

    fn increment_generation(&mut self, out: &mut Vec<Output>) {
        if self.stores_ensemble_state() {
            let latest = self.disk_generations.generation().max(self.disk_generations.reported);
            self.disk_generations.stored.own = Some((self.me, latest.saturating_add(1)));
            self.store_ensemble_state(out);
            self.disk_generations.incremented = Some(self.history.last_lsn());
        }
    }

    /// Whether a new generation has become durable since the last call, and must be announced.
    #[inline]
    pub(crate) fn take_new_generation(&mut self) -> bool {
        let tracker = &mut self.disk_generations;
        let is_new = tracker.durable != tracker.stored.own
            && tracker.incremented.is_some_and(|lsn| self.history.is_durable(lsn));
        if is_new {
            assert!(tracker.stored.own > tracker.durable, "an announced generation only grows");
            tracker.durable = tracker.stored.own;
        }
        is_new
    }
}

const OUTDATED_DISK_REASON: &str = "this member's files are a copy, or it has used another disk since; it still \
                      votes if all voters are up";
