//! Changes that are proposed but not yet applied: an overlay that shows the future state of the
//! tree.
//!
//! There is one entry per change, in transaction order, and an index from each path to its latest
//! entry. Paths are stored in one buffer, so a change allocates nothing once the buffers have
//! grown. There are three invariants. The index points only to existing entries, and always to the
//! last entry of a path. An entry is removed when its transaction is applied. For a path without an
//! entry, the tree is authoritative.

use crate::Config;
use crate::auth::NormalizedAcl;
use base::{SessionId, Zxid};
use hashbrown::HashTable;
use rustc_hash::FxHasher;
use std::collections::{BTreeSet, VecDeque};
use std::hash::Hasher;
use std::ops::Range;
use std::sync::Arc;
use tree::{
    LastParentCache, NodeHandle, NodeLookupHint, PartialNodeDigest, PreparedNodeHint, Tree,
    digest_of,
};
use wire::{Acl, ErrorCode, StatPersisted};

/// A znode as it will be once all proposals are applied.
#[derive(Clone, Debug)]
pub(crate) struct PendingZnode {
    pub(crate) stat: StatPersisted,
    pub(crate) children: i64,
    /// The size of the data in bytes. Only quota enforcement needs the size, so for a znode loaded
    /// from the tree it is 0 unless quotas are enforced.
    pub(crate) data_size: i64,
    pub(crate) acl: PendingAcl,
    /// The znode's contribution to the tree digest; 0 if digests are disabled.
    pub(crate) digest: u32,
    /// The digest of everything except the stat. When the stat changes, the new digest is computed
    /// from this value.
    pub(crate) prefix: PendingDigestPrefix,
    /// The znode's location in the tree, if it exists there.
    pub(crate) hint: Option<NodeLookupHint>,
}

/// The ACL of a pending znode.
#[derive(Clone, Debug)]
pub(crate) enum PendingAcl {
    /// The open ACL: all permissions for every client.
    Open,
    /// The ACL of this znode in the tree.
    InTree(NodeHandle),
    /// An ACL that the tree does not have yet.
    New(Arc<[Acl]>),
}

impl PendingAcl {
    #[inline]
    pub(super) fn of(acl: &NormalizedAcl<'_>) -> PendingAcl {
        if acl.is_open() {
            return PendingAcl::Open;
        }
        match acl {
            NormalizedAcl::Unchanged(acls) => PendingAcl::New(acls.to_vec().into()),
            NormalizedAcl::Owned(list) => PendingAcl::New(list.as_slice().into()),
        }
    }
}

/// The part of a znode's digest that covers its path and data.
#[derive(Clone, Copy, Debug)]
pub(crate) enum PendingDigestPrefix {
    /// Digests are disabled.
    Off,
    /// The prefix of this znode in the tree, computed on demand.
    InTree(NodeHandle),
    /// The prefix is not stored, but can be recovered from the full digest and the stat.
    FromDigest,
    /// Already computed.
    Known(PartialNodeDigest),
}

impl PendingZnode {
    /// Computes the digest of a znode that is new or has new data.
    pub(crate) fn compute_digest(&mut self, path: &str, data: Option<&[u8]>) {
        if !matches!(self.prefix, PendingDigestPrefix::Off) {
            self.prefix = PendingDigestPrefix::FromDigest;
            self.digest = digest_of(path, data, &self.stat);
        }
    }

    /// Changes the stat, and the digest with it.
    pub(crate) fn update_stat(
        &mut self,
        tree: &Tree,
        path: &str,
        change: impl FnOnce(&mut StatPersisted),
    ) {
        let prefix = match self.prefix {
            PendingDigestPrefix::Off => return change(&mut self.stat),
            PendingDigestPrefix::InTree(node) => tree.digest_prefix(node, canonical_path(path)),
            PendingDigestPrefix::FromDigest => {
                PartialNodeDigest::from_digest(path, self.digest, &self.stat)
            }
            PendingDigestPrefix::Known(prefix) => prefix,
        };
        change(&mut self.stat);
        self.prefix = PendingDigestPrefix::Known(prefix);
        self.digest = prefix.with_stat(&self.stat);
    }
}

/// A path's position in the index, so that a change need not look it up again. Valid until the next
/// change of that path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PathIndexSlot {
    hash: u64,
    /// The number of the latest change of the path.
    latest: Option<u64>,
}

/// One change to one znode.
#[derive(Debug)]
struct ZnodeChange {
    /// The transaction that makes the change.
    zxid: Zxid,
    /// The byte range of the znode's path, as offsets into all bytes ever appended to
    /// [`PendingChanges::paths`].
    path: Range<usize>,
    /// The position of the path in the index before this change.
    before: PathIndexSlot,
    /// The znode after the change; `None` if it is deleted.
    node: Option<PendingZnode>,
}

/// All changes that are proposed and not yet applied, in transaction order.
#[derive(Debug, Default)]
pub(crate) struct PendingChanges {
    entries: VecDeque<ZnodeChange>,
    /// The sequence number of `entries[0]`. Changes are numbered consecutively, and numbers are
    /// never reused.
    first: u64,
    /// The index: for each path the number of its latest change.
    latest: HashTable<u64>,
    /// The paths of all changes, concatenated.
    paths: Vec<u8>,
    /// The total number of bytes removed from the front of `paths`.
    paths_start: usize,
    /// The tree digest after all pending changes; `None` while there are none.
    digest: Option<u64>,
    /// The numbers of the changes that create ephemeral znodes, by session. Closing a session thus
    /// need not visit the changes of other sessions.
    ephemerals: BTreeSet<(SessionId, u64)>,
    /// The same pairs, in the order of their numbers.
    ephemerals_in_order: VecDeque<(SessionId, u64)>,
    /// The parent that was last looked up in the tree. The next request is often for a sibling,
    /// which then skips the walk from the root.
    parent_cache: LastParentCache,
}

/// A state to which the changes can be rolled back, until the next transaction is applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Savepoint {
    entries: usize,
    digest: Option<u64>,
}

impl PendingChanges {
    /// Exchanges the cached parent (`parent_cache`) with the one that the tree has cached: see
    /// [`Tree::swap_parent_cache`].
    pub(crate) fn swap_parent_cache(&mut self, tree: &mut Tree) {
        tree.swap_parent_cache(&mut self.parent_cache);
    }

    /// The znode after all pending changes, if it will exist.
    #[inline]
    pub(crate) fn get(
        &mut self,
        tree: &Tree,
        path: &str,
        config: &Config,
    ) -> Result<(PendingZnode, PathIndexSlot), ErrorCode> {
        let path = canonical_path(path);
        let place = self.index_slot(path);
        if let Some(change) = self.latest_change_at(place) {
            return Ok((change.node.clone().ok_or(ErrorCode::NoNode)?, place));
        }
        let node =
            tree.find_with_parent_cache(path, &mut self.parent_cache).ok_or(ErrorCode::NoNode)?;
        let acl = if tree.has_open_acl(node) { PendingAcl::Open } else { PendingAcl::InTree(node) };
        let pending = PendingZnode {
            stat: tree.stat_persisted(node),
            children: i64::try_from(tree.num_children(node)).unwrap_or(i64::MAX),
            data_size: if config.enforce_quota { super::data_size(tree.data(node)) } else { 0 },
            acl,
            digest: tree.node_digest(node),
            prefix: if config.digest {
                PendingDigestPrefix::InTree(node)
            } else {
                PendingDigestPrefix::Off
            },
            hint: Some(tree.hint(node)),
        };
        Ok((pending, place))
    }

    /// The path's position in the index if the znode will not exist; `None` if it will.
    pub(crate) fn slot_if_absent(&mut self, tree: &Tree, path: &str) -> Option<PathIndexSlot> {
        let place = self.index_slot(canonical_path(path));
        let exists = match self.latest_change_at(place) {
            Some(change) => change.node.is_some(),
            None => tree.find_with_parent_cache(path, &mut self.parent_cache).is_some(),
        };
        (!exists).then_some(place)
    }

    /// The future state of a znode that has a pending change; `Some(None)` if it will be deleted.
    #[allow(clippy::option_option)]
    pub(crate) fn pending_znode(&self, path: &str) -> Option<Option<&PendingZnode>> {
        self.latest_change_at(self.index_slot(canonical_path(path)))
            .map(|change| change.node.as_ref())
    }

    /// Records that the last change creates an ephemeral znode of this session.
    pub(crate) fn record_ephemeral(&mut self, session: SessionId) {
        let created = (session, self.first + self.entries.len() as u64 - 1);
        self.ephemerals.insert(created);
        self.ephemerals_in_order.push_back(created);
    }

    /// The paths at which pending changes create ephemeral znodes of this session.
    pub(crate) fn ephemerals_created(&self, session: SessionId) -> impl Iterator<Item = &str> {
        let numbers = self.ephemerals.range((session, 0)..=(session, u64::MAX));
        numbers.map(|(_, number)| self.path(&self.entries[entry_index(self.first, *number)]))
    }

    /// Removes the ephemeral znodes of applied changes from their index.
    #[inline]
    fn forget_ephemerals(&mut self) {
        while let Some(created) = self.ephemerals_in_order.pop_front_if(|(_, n)| *n < self.first) {
            self.ephemerals.remove(&created);
        }
    }

    /// Records `node` as the state of the znode after transaction `zxid`. `old_digest` is the
    /// znode's previous contribution to the digest, and `place` is the result of looking up its
    /// path.
    pub(crate) fn record_change(
        &mut self,
        tree: &Tree,
        zxid: Zxid,
        (path, place): (&str, PathIndexSlot),
        old_digest: u32,
        node: Option<PendingZnode>,
    ) {
        let path = canonical_path(path);
        debug_assert!(place == self.index_slot(path), "{path} was changed since it was looked for");
        let new_digest = node.as_ref().map_or(0, |node| node.digest);
        let digest = self.digest(tree).wrapping_sub(u64::from(old_digest));
        self.digest = Some(digest.wrapping_add(u64::from(new_digest)));
        let number = self.first + self.entries.len() as u64;
        let start = self.paths_start + self.paths.len();
        self.paths.extend_from_slice(path.as_bytes());
        let path = start..start + path.len();
        self.entries.push_back(ZnodeChange { zxid, path, before: place, node });
        let PendingChanges { entries, first, latest, .. } = self;
        let known = place.latest.and_then(|old| latest.find_mut(place.hash, |other| *other == old));
        match known {
            Some(found) => *found = number,
            None => {
                let hash = |number: &u64| entries[entry_index(*first, *number)].before.hash;
                latest.insert_unique(place.hash, number, hash);
            }
        }
    }

    /// The tree digest once all proposals are applied.
    pub(crate) fn digest(&self, tree: &Tree) -> u64 {
        self.digest.unwrap_or_else(|| tree.digest())
    }

    /// How the transaction at `zxid`, which is the next one to be applied, changes each znode.
    pub(crate) fn apply_hints(&self, zxid: Zxid) -> impl Iterator<Item = PreparedNodeHint> {
        self.entries.iter().take_while(move |change| change.zxid == zxid).map(|change| {
            let node = change.node.as_ref();
            node.map_or(PreparedNodeHint::default(), |n| PreparedNodeHint {
                hint: n.hint,
                digest: n.digest,
            })
        })
    }

    /// Drops the changes up to `zxid`, which the tree now contains.
    pub(crate) fn drop_applied(&mut self, zxid: Zxid) {
        let mut count = 0;
        for change in self.entries.iter().take_while(|change| change.zxid <= zxid) {
            // Remove the path from the index only if the index points to this entry, and not to a
            // later change of the same path.
            let number = self.first + count as u64;
            let hash = change.before.hash;
            if let Ok(found) = self.latest.find_entry(hash, |other| *other == number) {
                found.remove();
            }
            count += 1;
        }
        self.entries.drain(..count);
        self.first += count as u64;
        match self.entries.front() {
            None => {
                self.clear();
                self.parent_cache = LastParentCache::default();
            }
            Some(front) => {
                let passed = front.path.start - self.paths_start;
                self.forget_ephemerals();
                // Wait until half of the buffer is unused, or a long backlog would be moved for
                // every transaction.
                if passed > PATHS_KEPT_BYTES && passed > self.paths.len() / 2 {
                    self.paths.drain(..passed);
                    self.paths_start += passed;
                }
            }
        }
    }

    /// Drops all changes, which the tree now contains.
    #[inline]
    pub(crate) fn clear(&mut self) {
        self.first += self.entries.len() as u64;
        self.entries.clear();
        self.entries.shrink_to(ENTRIES_KEPT_MAX);
        self.forget_ephemerals();
        if !self.latest.is_empty() {
            // Clearing the index takes time proportional to its capacity, so replace an index that
            // a large multi has grown.
            if self.latest.capacity() > INDEX_CLEARED_MAX {
                self.latest = HashTable::new();
            }
            self.latest.clear();
        }
        self.digest = None;
        self.paths_start += self.paths.len();
        self.paths.clear();
        self.paths.shrink_to(PATHS_KEPT_BYTES);
    }

    /// The current state, for [`PendingChanges::roll_back`].
    #[inline]
    pub(crate) fn savepoint(&self) -> Savepoint {
        Savepoint { entries: self.entries.len(), digest: self.digest }
    }

    /// Undoes the changes since the savepoint.
    pub(crate) fn roll_back(&mut self, undo: Savepoint) {
        let end = self.first + undo.entries as u64;
        while let Some(created) = self.ephemerals_in_order.pop_back_if(|(_, n)| *n >= end) {
            self.ephemerals.remove(&created);
        }
        while self.entries.len() > undo.entries {
            let Some(change) = self.entries.pop_back() else { break };
            let number = self.first + self.entries.len() as u64;
            let PathIndexSlot { hash, latest } = change.before;
            if let Ok(mut found) = self.latest.find_entry(hash, |other| *other == number) {
                match latest {
                    Some(before) => *found.get_mut() = before,
                    None => drop(found.remove()),
                }
            }
            self.paths.truncate(change.path.start - self.paths_start);
        }
        self.digest = undo.digest;
    }

    /// Looks up a path, which must be in canonical form.
    fn index_slot(&self, path: &str) -> PathIndexSlot {
        let hash = hash_path(path);
        PathIndexSlot { hash, latest: self.latest_entry_number(hash, path) }
    }

    /// The latest change of the path at this position.
    fn latest_change_at(&self, place: PathIndexSlot) -> Option<&ZnodeChange> {
        place.latest.map(|number| &self.entries[entry_index(self.first, number)])
    }

    fn latest_entry_number(&self, hash: u64, path: &str) -> Option<u64> {
        self.latest.find(hash, |number| self.entry_has_path(*number, path)).copied()
    }

    fn entry_has_path(&self, number: u64, path: &str) -> bool {
        *self.path_bytes(&self.entries[entry_index(self.first, number)]) == *path.as_bytes()
    }

    fn path_bytes(&self, change: &ZnodeChange) -> &[u8] {
        let Range { start, end } = change.path;
        &self.paths[start - self.paths_start..end - self.paths_start]
    }

    fn path(&self, change: &ZnodeChange) -> &str {
        std::str::from_utf8(self.path_bytes(change)).expect("stored from a string")
    }
}

/// Converts an entry's sequence number to its index in `entries`. `first` is the sequence number of
/// the first entry.
fn entry_index(first: u64, number: u64) -> usize {
    usize::try_from(number - first).expect("fewer entries than bytes of memory")
}

fn hash_path(path: &str) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write(path.as_bytes());
    hasher.finish()
}

/// Normalizes the root, `/`, to the empty path.
fn canonical_path(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

/// The paths of applied changes are removed from `paths` once they occupy this many bytes.
const PATHS_KEPT_BYTES: usize = 64 << 10;
/// The capacity for entries that is kept while there are none.
const ENTRIES_KEPT_MAX: usize = 1 << 14;
/// An index with a larger capacity is dropped instead of cleared.
const INDEX_CLEARED_MAX: usize = 256;
