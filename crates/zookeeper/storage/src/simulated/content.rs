//! A file on a simulated disk: its cached content, its durable content, and the dirty sectors.

use super::SECTOR_SIZE;
use base::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Sparse file content. Missing sectors read as zeros.
#[derive(Clone, Debug, Default)]
struct SparseFileContent {
    len: u64,
    sectors: BTreeMap<u64, Arc<Sector>>,
}

type Sector = [u8; SECTOR_SIZE as usize];

/// A file's cached and durable state.
#[derive(Clone, Debug, Default)]
pub(super) struct Inode {
    cached: SparseFileContent,
    durable: SparseFileContent,
    /// Sectors written since the last sync.
    dirty: BTreeSet<u64>,
    /// If the file was truncated since the last sync, the shortest length that it has had.
    cut_to: Option<u64>,
}

impl Inode {
    pub(super) fn len(&self) -> u64 {
        self.cached.len
    }

    pub(super) fn contents(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.cached.len as usize];
        self.cached.read_at(0, &mut bytes);
        bytes
    }

    pub(super) fn set_durable_contents(&mut self, bytes: &[u8]) {
        self.write_at(0, bytes);
        self.sync();
    }

    pub(super) fn read_at(&self, offset: u64, buffer: &mut [u8]) -> usize {
        self.cached.read_at(offset, buffer)
    }

    pub(super) fn write_at(&mut self, offset: u64, bytes: &[u8]) {
        self.cached.write_at(offset, bytes);
        if !bytes.is_empty() {
            let last = (offset + bytes.len() as u64 - 1) / SECTOR_SIZE;
            self.dirty.extend(offset / SECTOR_SIZE..=last);
        }
    }

    pub(super) fn set_len(&mut self, len: u64) {
        if len < self.cached.len {
            self.cut_to = Some(self.cut_to.map_or(len, |earlier| earlier.min(len)));
            self.dirty.retain(|sector| sector * SECTOR_SIZE < len);
        }
        self.cached.set_len(len);
    }

    /// Dirty sectors and the length become durable.
    pub(super) fn sync(&mut self) {
        if let Some(len) = self.cut_to.take() {
            self.durable.set_len(len.min(self.durable.len));
        }
        for sector in std::mem::take(&mut self.dirty) {
            self.durable.copy_sector(&self.cached, sector);
        }
        self.durable.set_len(self.cached.len);
    }

    /// Simulates a failed sync: the pages are marked clean although they never reached the disk.
    pub(super) fn lose_unsynced(&mut self) {
        self.dirty.clear();
    }

    /// Simulates a power failure. `rng` decides which unsynced changes survive.
    pub(super) fn crash(&mut self, rng: &mut Rng) {
        let survival = *rng.pick(&SURVIVAL_PERCENT);
        let (dirty, cut_to) = (std::mem::take(&mut self.dirty), self.cut_to.take());
        if let Some(len) = cut_to {
            if !rng.percent(survival.clamp(10, 90)) {
                // The truncation did not reach the disk, so none of the writes after it may survive
                // either.
                self.cached = self.durable.clone();
                return;
            }
            self.durable.set_len(len.min(self.durable.len));
        }
        let len = match rng.below(3) {
            0 => self.durable.len,
            1 => self.cached.len,
            _ => {
                let (low, high) = (self.durable.len, self.cached.len);
                rng.between(low.min(high), low.max(high))
            }
        };
        for sector in dirty {
            if rng.percent(survival) {
                self.durable.copy_sector(&self.cached, sector);
            }
        }
        // Extend the content and then shrink it, so that the bytes of the last sector that lie
        // beyond the new end become zero.
        self.durable.len = self.cached.len.max(self.durable.len);
        self.durable.set_len(len);
        self.cached = self.durable.clone();
    }

    pub(super) fn flip_bit(&mut self, bit: u64) -> bool {
        let offset = bit / 8;
        if offset >= self.cached.len {
            return false;
        }
        for content in [&mut self.cached, &mut self.durable] {
            let mut byte = [0];
            if content.read_at(offset, &mut byte) == 1 {
                content.write_at(offset, &[byte[0] ^ (1 << (bit % 8))]);
            }
        }
        true
    }
}

impl SparseFileContent {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> usize {
        let available = self.len.saturating_sub(offset).min(buffer.len() as u64) as usize;
        let mut done = 0;
        while done < available {
            let at = offset + done as u64;
            let (sector, within) = (at / SECTOR_SIZE, (at % SECTOR_SIZE) as usize);
            let size = (SECTOR_SIZE as usize - within).min(available - done);
            let target = &mut buffer[done..done + size];
            match self.sectors.get(&sector) {
                Some(bytes) => target.copy_from_slice(&bytes[within..within + size]),
                None => target.fill(0),
            }
            done += size;
        }
        available
    }

    fn write_at(&mut self, offset: u64, bytes: &[u8]) {
        let mut done = 0;
        while done < bytes.len() {
            let at = offset + done as u64;
            let (sector, within) = (at / SECTOR_SIZE, (at % SECTOR_SIZE) as usize);
            let size = (SECTOR_SIZE as usize - within).min(bytes.len() - done);
            let target = self.sectors.entry(sector).or_insert_with(|| Arc::new([0; 512]));
            Arc::make_mut(target)[within..within + size].copy_from_slice(&bytes[done..done + size]);
            done += size;
        }
        self.len = self.len.max(offset + bytes.len() as u64);
    }

    fn set_len(&mut self, len: u64) {
        if len < self.len {
            self.sectors.split_off(&len.div_ceil(SECTOR_SIZE));
            let within = (len % SECTOR_SIZE) as usize;
            if within > 0
                && let Some(last) = self.sectors.get_mut(&(len / SECTOR_SIZE))
            {
                Arc::make_mut(last)[within..].fill(0);
            }
        }
        self.len = len;
    }

    /// Copies one sector from `other`. The caller sets the length.
    fn copy_sector(&mut self, other: &SparseFileContent, sector: u64) {
        match other.sectors.get(&sector) {
            Some(bytes) => self.sectors.insert(sector, Arc::clone(bytes)),
            None => self.sectors.remove(&sector),
        };
    }
}

/// The possible chances, in percent, that an unsynced sector survives. Each crash picks one of
/// these values. They include 0 and 100, because all-or-nothing crashes are common in practice.
const SURVIVAL_PERCENT: [u64; 5] = [0, 100, 10, 50, 90];
