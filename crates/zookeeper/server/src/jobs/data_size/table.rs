//! The sizes of the znodes that a log writes, and how transactions change them.
//!
//! A znode is known only by a 64-bit hash of its path, its key. A collision would miscount one
//! znode.

use super::totals::{Totals, Znode};
use base::SessionId;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};
use wire::Txn;

/// The znodes whose keys are in one range. The range shrinks whenever the table is full.
#[derive(Debug)]
pub(super) struct ZnodeTable {
    znodes: BTreeMap<u64, Znode>,
    first_key: u64,
    /// The lowest key that is left for a later table.
    end_key: Option<u64>,
    len_max: usize,
}

impl ZnodeTable {
    pub(super) fn new(first_key: u64, len_max: usize) -> ZnodeTable {
        ZnodeTable { znodes: BTreeMap::new(), first_key, end_key: None, len_max }
    }

    pub(super) fn is_first_part(&self) -> bool {
        self.first_key == 0
    }

    /// Where the next table's range begins; `None` if this one has the last range.
    pub(super) fn next_first_key(&self) -> Option<u64> {
        self.end_key
    }

    /// About how many znodes all parts have, if this one is full. Keys are evenly distributed.
    pub(super) fn estimate_all_parts(&self) -> usize {
        let keys = self.end_key.unwrap_or(u64::MAX) - self.first_key;
        self.znodes.len().saturating_mul((u64::MAX / keys.max(1)) as usize)
    }

    pub(super) fn znodes(&self) -> impl Iterator<Item = &Znode> {
        self.znodes.values()
    }

    pub(super) fn find(&self, key: u64) -> Option<Znode> {
        self.znodes.get(&key).copied()
    }

    /// Adds or replaces a znode, if its key is in the range.
    pub(super) fn insert(&mut self, key: u64, znode: Znode) {
        if key < self.first_key || self.end_key.is_some_and(|end| key >= end) {
            return;
        }
        self.znodes.insert(key, znode);
        if self.znodes.len() > self.len_max {
            self.end_key = self.znodes.pop_last().map(|(key, _)| key);
        }
    }

    pub(super) fn remove(&mut self, key: u64) {
        self.znodes.remove(&key);
    }

    /// Applies a transaction. A fuzzy snapshot may already have a znode that is created here. The
    /// create replaces it, and the later transactions bring it up to date again.
    pub(super) fn apply(
        &mut self,
        session: i64,
        txn: &Txn<'_>,
        changed: &PathFilter,
        totals: &mut Totals,
    ) {
        match txn {
            Txn::Create(create) => {
                let acl = totals.acl_index(&create.acl.to_vec());
                let owner = create.ephemeral.then_some(SessionId(session));
                let znode = Znode::new(&create.path, create.data, acl, owner);
                let key = path_key(&create.path);
                if changed.may_contain(key) {
                    self.insert(key, znode);
                } else if self.is_first_part() {
                    totals.add(&znode);
                }
            }
            Txn::Delete { path, .. } => self.remove(path_key(path)),
            Txn::SetData { path, data, .. } => {
                self.znodes.entry(path_key(path)).and_modify(|it| *it = it.with_data(*data));
            }
            Txn::SetAcl { path, acl, .. } => {
                let acl = totals.acl_index(&acl.to_vec());
                self.znodes.entry(path_key(path)).and_modify(|znode| znode.acl = acl);
            }
            Txn::CreateSession { .. } => _ = totals.sessions.insert(SessionId(session)),
            Txn::CloseSession { paths } => {
                // The totals omit the znodes of closed sessions anyway. This only frees their room.
                let paths = paths.iter().flat_map(|paths| paths.iter());
                paths.for_each(|path| self.remove(path_key(&path)));
                totals.close_session(SessionId(session));
            }
            Txn::Multi(multi) if !multi.has_failed() => {
                multi.iter().for_each(|(_, txn)| self.apply(session, &txn, changed, totals));
            }
            Txn::Multi(_) | Txn::Check { .. } | Txn::Error(_) => {}
        }
    }
}

/// The paths that a log writes.
#[derive(Debug, Default)]
pub(super) struct WrittenPaths {
    pub(super) created: PathFilter,
    /// The paths that need the table, because a write depends on the znode's earlier size.
    pub(super) changed: PathFilter,
}

impl WrittenPaths {
    pub(super) fn add_txn(&mut self, txn: &Txn<'_>) {
        match txn {
            Txn::Create(create) => self.created.add(&create.path),
            Txn::Delete { path, .. } | Txn::SetData { path, .. } | Txn::SetAcl { path, .. } => {
                self.changed.add(path);
            }
            Txn::Multi(multi) => multi.iter().for_each(|(_, txn)| self.add_txn(&txn)),
            Txn::Check { .. }
            | Txn::CreateSession { .. }
            | Txn::CloseSession { .. }
            | Txn::Error(_) => {}
        }
    }
}

/// A set of paths in constant memory: a Bloom filter with one hash. A false positive only puts a
/// znode into the table that need not be there.
#[derive(Debug)]
pub(super) struct PathFilter(Vec<u8>);

impl Default for PathFilter {
    fn default() -> PathFilter {
        PathFilter(vec![0; FILTER_BYTES])
    }
}

impl PathFilter {
    pub(super) fn add(&mut self, path: &str) {
        let (byte, bit) = filter_position(path_key(path));
        self.0[byte] |= bit;
    }

    pub(super) fn may_contain(&self, key: u64) -> bool {
        let (byte, bit) = filter_position(key);
        self.0[byte] & bit != 0
    }
}

fn filter_position(key: u64) -> (usize, u8) {
    ((key / 8) as usize % FILTER_BYTES, 1 << (key % 8))
}

/// The root's path is empty in a snapshot, and `/` in the log.
pub(super) fn path_key(path: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(if path == "/" { b"" } else { path.as_bytes() });
    hasher.finish()
}

/// With a million written paths, 3 % of the other paths are false positives.
const FILTER_BYTES: usize = 4 << 20;
