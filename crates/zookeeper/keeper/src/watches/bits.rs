//! The bit sets that link paths and watchers, in both directions.
//!
//! Both store only the blocks of 64 numbers that have a member. A watch therefore takes less than a
//! byte if many connections watch the same paths, and a block on each side at worst.

use super::{PERSISTENT, RECURSIVE, STANDARD, WatchModes};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// The numbers of the paths that one connection watches.
#[derive(Debug, Default)]
pub(super) struct PathNumbers(BTreeMap<u32, u64>);

impl PathNumbers {
    pub(super) fn insert(&mut self, number: u32) {
        *self.0.entry(block_of(number)).or_default() |= bit_of(number);
    }

    pub(super) fn remove(&mut self, number: u32) {
        let Entry::Occupied(mut block) = self.0.entry(block_of(number)) else { return };
        *block.get_mut() &= !bit_of(number);
        if *block.get() == 0 {
            block.remove();
        }
    }

    /// The numbers in order, without those below `first`.
    pub(super) fn starting_at(&self, first: u32) -> impl Iterator<Item = u32> {
        let blocks = self.0.range(block_of(first)..);
        let numbers = blocks.flat_map(|(block, bits)| members(*block, *bits));
        numbers.skip_while(move |number| *number < first)
    }

    pub(super) fn block_count(&self) -> usize {
        self.0.len()
    }
}

/// The numbers and modes of the watchers of one path.
#[derive(Debug)]
pub(super) enum PathWatchers {
    /// Most paths have one watcher, which needs no allocation. It has no modes once it has left.
    One(u32, WatchModes),
    /// Sorted by block. Connections are few enough that a copy for each new block is cheap.
    Many(Box<[WatcherBlock]>),
}

/// A bit for each of 64 watchers, in each mode.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct WatcherBlock {
    block: u32,
    one_shot: u64,
    persistent: u64,
    recursive: u64,
}

impl PathWatchers {
    pub(super) fn modes(&self, watcher: u32) -> WatchModes {
        match self {
            PathWatchers::One(only, modes) if *only == watcher => *modes,
            PathWatchers::One(..) => WatchModes::default(),
            PathWatchers::Many(blocks) => match find_block(blocks, watcher) {
                Ok(at) => blocks[at].modes(watcher),
                Err(_) => WatchModes::default(),
            },
        }
    }

    pub(super) fn set_modes(&mut self, watcher: u32, modes: WatchModes) {
        match self {
            PathWatchers::One(only, old) if *only == watcher => *old = modes,
            PathWatchers::One(other, of_other) => {
                let mut blocks = Box::default();
                set_modes_in_blocks(&mut blocks, *other, *of_other);
                set_modes_in_blocks(&mut blocks, watcher, modes);
                *self = PathWatchers::Many(blocks);
            }
            PathWatchers::Many(blocks) => set_modes_in_blocks(blocks, watcher, modes),
        }
    }

    /// Visits each watcher, with whether it has no watch left, and removes the one-shot watches.
    pub(super) fn fire(&mut self, mut visit: impl FnMut(u32, bool)) {
        match self {
            PathWatchers::One(only, modes) => {
                *modes = modes.without(STANDARD);
                visit(*only, modes.is_empty());
            }
            PathWatchers::Many(blocks) => {
                for block in blocks.iter_mut() {
                    let lasting = block.persistent | block.recursive;
                    for watcher in members(block.block, block.one_shot | lasting) {
                        visit(watcher, lasting & bit_of(watcher) == 0);
                    }
                    block.one_shot = 0;
                }
                remove_empty_blocks(blocks);
            }
        }
    }

    pub(super) fn for_each_recursive(&self, mut visit: impl FnMut(u32)) {
        match self {
            PathWatchers::One(only, modes) if modes.has(RECURSIVE) => visit(*only),
            PathWatchers::One(..) => {}
            PathWatchers::Many(blocks) => {
                for block in blocks {
                    members(block.block, block.recursive).for_each(&mut visit);
                }
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        match self {
            PathWatchers::One(_, modes) => modes.is_empty(),
            PathWatchers::Many(blocks) => blocks.is_empty(),
        }
    }

    pub(super) fn block_count(&self) -> usize {
        match self {
            PathWatchers::One(..) => 0,
            PathWatchers::Many(blocks) => blocks.len(),
        }
    }
}

impl WatcherBlock {
    fn modes(&self, watcher: u32) -> WatchModes {
        let mut modes = WatchModes::default();
        let sets =
            [(STANDARD, self.one_shot), (PERSISTENT, self.persistent), (RECURSIVE, self.recursive)];
        for (mode, bits) in sets {
            if bits & bit_of(watcher) != 0 {
                modes = modes.with(mode);
            }
        }
        modes
    }

    fn set_modes(&mut self, watcher: u32, modes: WatchModes) {
        for (mode, bits) in [
            (STANDARD, &mut self.one_shot),
            (PERSISTENT, &mut self.persistent),
            (RECURSIVE, &mut self.recursive),
        ] {
            if modes.has(mode) {
                *bits |= bit_of(watcher);
            } else {
                *bits &= !bit_of(watcher);
            }
        }
    }

    fn is_empty(&self) -> bool {
        self.one_shot | self.persistent | self.recursive == 0
    }
}

fn set_modes_in_blocks(blocks: &mut Box<[WatcherBlock]>, watcher: u32, modes: WatchModes) {
    let at = match find_block(blocks, watcher) {
        Ok(at) => at,
        Err(at) => {
            let new = WatcherBlock { block: block_of(watcher), ..WatcherBlock::default() };
            *blocks = [&blocks[..at], &[new], &blocks[at..]].concat().into();
            at
        }
    };
    blocks[at].set_modes(watcher, modes);
    if blocks[at].is_empty() {
        remove_empty_blocks(blocks);
    }
}

fn find_block(blocks: &[WatcherBlock], watcher: u32) -> Result<usize, usize> {
    blocks.binary_search_by_key(&block_of(watcher), |block| block.block)
}

fn remove_empty_blocks(blocks: &mut Box<[WatcherBlock]>) {
    let mut kept = std::mem::take(blocks).into_vec();
    kept.retain(|block| !block.is_empty());
    *blocks = kept.into();
}

/// The numbers whose bits are set in a block.
fn members(block: u32, mut bits: u64) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        if bits == 0 {
            return None;
        }
        let lowest = bits.trailing_zeros();
        bits &= !(1 << lowest);
        Some(block * BLOCK_SIZE + lowest)
    })
}

fn block_of(number: u32) -> u32 {
    number / BLOCK_SIZE
}

fn bit_of(number: u32) -> u64 {
    1 << (number % BLOCK_SIZE)
}

/// The numbers in a block.
pub(super) const BLOCK_SIZE: u32 = u64::BITS;
