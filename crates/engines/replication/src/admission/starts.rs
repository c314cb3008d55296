//! Detects a data directory that was replaced by an older copy.
//!
//! A member with such a directory has forgotten acknowledgements, but its files look complete.
//! Every start therefore gets a number, and peers remember the latest one that they have seen:
//!
//! ```text
//! | from the disk's token: 24 bits | count of starts: 24 bits | random: 16 bits |
//! ```
//! The count grows only after the member has compared it with the count that its first connected
//! peer remembers; otherwise restarts in isolation would hide an old copy. A copy that was taken
//! after the member's last start is not detected.

use super::registers::{self, SEEN, START};
use base::{NodeId, Rng};
use broadcast::Log;

#[derive(Clone, Debug, Default, Hash)]
pub(super) struct Starts {
    /// The number of this start, or of the previous start until the first peer connects.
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

    /// The latest start that was seen of a member.
    pub(super) fn seen(&self, node: NodeId) -> u64 {
        self.seen[slot(node)]
    }

    /// Notes another member's start. Returns the register to write, if the start is new.
    pub(super) fn see(&mut self, node: NodeId, start: u64) -> Option<&'static str> {
        let seen = &mut self.seen[slot(node)];
        let is_new = !is_same_disk(start, *seen) || start & COUNT > *seen & COUNT;
        is_new.then(|| {
            *seen = start;
            SEEN[slot(node)]
        })
    }

    /// Whether `seen` is a start that this disk has made but has no record of, which shows that the
    /// disk is an old copy.
    pub(super) fn is_before(&self, seen: u64) -> bool {
        seen != self.own && is_same_disk(seen, self.own) && seen & COUNT >= self.own & COUNT
    }

    /// Handles a peer whose latest known start of this member is `seen`. Returns whether `own` has
    /// changed. It changes when the first peer connects, and when it must skip past a start that
    /// this member has forgotten.
    pub(super) fn advance(&mut self, seen: u64) -> bool {
        let (is_behind, random) = (self.is_before(seen), self.random.take());
        if is_behind || random.is_some() {
            let next = if is_behind { later(seen, FORGOTTEN_MAX) } else { later(self.own, 1) };
            self.own = next | random.unwrap_or(self.own & RANDOM);
        }
        is_behind || random.is_some()
    }
}

/// Whether two starts are of the same disk.
pub(crate) fn is_same_disk(one: u64, other: u64) -> bool {
    (one ^ other) & DISK == 0
}

fn later(start: u64, by: u64) -> u64 {
    start & DISK | ((start & COUNT) + by * (RANDOM + 1)).min(COUNT)
}

fn slot(node: NodeId) -> usize {
    (node.0 % SEEN.len() as u64) as usize
}

/// How far the start count jumps when an old copy is detected. Other peers may have seen later
/// starts than the peer that revealed the copy. One readmission covers those starts too, so the
/// jump prevents these peers from marking the member as lost again.
const FORGOTTEN_MAX: u64 = 1024;
const DISK: u64 = 0xffff_ff00_0000_0000;
const COUNT: u64 = 0x0000_00ff_ffff_0000;
const RANDOM: u64 = 0xffff;
