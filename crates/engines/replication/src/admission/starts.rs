//! Detects a data directory that was replaced by an older copy.
//!
//! A member with such a directory has forgotten acknowledgements, but its files look complete. To
//! detect this, every process start gets a *start number*, and each peer remembers the latest start
//! number that it has seen from the member:
//!
//! ```text
//! | from the disk's token: 24 bits | count of starts: 24 bits | random: 16 bits |
//! ```
//! A member does not increment its count of starts as soon as it starts. It waits for the first
//! peer to connect, compares its count with the count that this peer remembers, and only then
//! increments it. Otherwise an old copy could catch up with the peers' count by restarting in
//! isolation. A copy that was taken after the member's last start is not detected.

use super::registers::{self, SEEN, START};
use base::{NodeId, Rng};
use broadcast::Log;

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Starts {
    /// This member's current start number. Until the first peer connects, it is still the number of
    /// the previous start.
    pub(super) own: u64,
    /// The random part of this start's number, until it is used.
    random: Option<u64>,
    seen: [u64; SEEN.len()],
}

impl Starts {
    pub(super) fn recover(log: &Log, disk: u64, rng: &mut Rng) -> Starts {
        let own = registers::get(log, START).unwrap_or(disk & DISK);
        Starts {
            own,
            random: Some(rng.next_u64() & RANDOM),
            seen: SEEN.map(|name| registers::get(log, name).unwrap_or(0)),
        }
    }

    /// The latest start number that this member has seen from `node`.
    pub(super) fn seen(&self, node: NodeId) -> u64 {
        self.seen[slot(node)]
    }

    /// Records another member's start number. Returns the register to write, if the number is new.
    pub(super) fn see(&mut self, node: NodeId, start: u64) -> Option<&'static str> {
        let seen = &mut self.seen[slot(node)];
        let is_new = !is_same_disk(start, *seen) || start & COUNT > *seen & COUNT;
        is_new.then(|| {
            *seen = start;
            SEEN[slot(node)]
        })
    }

    /// Whether this disk is an old copy. `seen` is the start number that a peer remembers. The disk
    /// is an old copy if that number was issued with this disk, but the disk has no record of it.
    pub(super) fn is_before(&self, seen: u64) -> bool {
        seen != self.own && is_same_disk(seen, self.own) && seen & COUNT >= self.own & COUNT
    }

    /// Updates `own` when a peer connects, and returns whether `own` has changed. `seen` is the
    /// latest start number that the peer remembers for this member. `own` changes when the first
    /// peer connects, and when it must skip past a start that this member has forgotten.
    pub(super) fn advance(&mut self, seen: u64) -> bool {
        let (is_behind, random) = (self.is_before(seen), self.random.take());
        if is_behind || random.is_some() {
            let next = if is_behind { later(seen, FORGOTTEN_MAX) } else { later(self.own, 1) };
            self.own = next | random.unwrap_or(self.own & RANDOM);
        }
        is_behind || random.is_some()
    }
}

/// Whether two start numbers belong to the same disk.
pub(crate) fn is_same_disk(one: u64, other: u64) -> bool {
    (one ^ other) & DISK == 0
}

fn later(start: u64, by: u64) -> u64 {
    start & DISK | ((start & COUNT) + by * (RANDOM + 1)).min(COUNT)
}

fn slot(node: NodeId) -> usize {
    (node.0 % SEEN.len() as u64) as usize
}

/// How far the start count jumps when an old copy is detected. Other peers may remember even later
/// starts than the peer that revealed the copy. The jump skips those starts too, so that these
/// peers do not mark the member as lost again. Skipping them is safe, because one readmission
/// covers everything that the member has forgotten.
const FORGOTTEN_MAX: u64 = 1024;
const DISK: u64 = 0xffff_ff00_0000_0000;
const COUNT: u64 = 0x0000_00ff_ffff_0000;
const RANDOM: u64 = 0xffff;
