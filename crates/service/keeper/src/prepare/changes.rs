//! What is proposed but not yet applied: the tree as it will be, where it differs.
//!
//! One entry per change, in the order of the transactions; an index leads from a path to its
//! latest. Paths lie in one buffer, so that a change allocates nothing once the buffers have grown.
//! Invariants: the index names the last entry of a path, and only entries that are there; an entry
//! goes when its transaction is applied; without an entry the tree speaks for itself.

use crate::Config;
use base::Zxid;
use hashbrown::HashTable;
use rustc_hash::FxHasher;
use std::collections::VecDeque;
use std::hash::Hasher;
use std::ops::Range;
use std::sync::Arc;
use tree::{DigestPrefix, Foreseen, Neighbourhood, NodeHint, NodeIndex, Tree, digest_of};
use wire::{Acl, ErrorCode, StatPersisted};

/// A node as it will be when everything that was proposed is applied.
#[derive(Clone, Debug)]
pub(crate) struct Pending {
    pub(crate) stat: StatPersisted,
    pub(crate) children: i64,
    /// The size of the data in bytes. For a node of the tree it is 0 if no quota is enforced, since
    /// nothing needs it then.
    pub(crate) data_size: i64,
    pub(crate) acl: AclState,
    /// What the node contributes to the digest of the tree; 0 if there are no digests.
    pub(crate) digest: u32,
    /// The digest of everything but the stat, from which a new one can be computed.
    pub(crate) prefix: Prefix,
    /// Where the tree has the node, if it has it.
    pub(crate) hint: Option<NodeHint>,
}

/// The access list of a pending node.
#[derive(Clone, Debug)]
pub(crate) enum AclState {
    /// Everyone may do everything.
    Open,
    /// The list of this node in the tree.
    InTree(NodeIndex),
    /// A list that the tree does not have yet.
    New(Arc<[Acl]>),
}

/// The part of a node's digest that comes from its path and its data.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Prefix {
    /// No digests are kept.
    Off,
    /// That of this node in the tree; it is computed when it is needed.
    InTree(NodeIndex),
    /// It was mixed into the digest behind the stat, and is not kept apart.
    Behind,
    /// It is known.
    Known(DigestPrefix),
}

impl Pending {
    /// Computes the digest of a node that is new or has new data.
    pub(crate) fn seal(&mut self, path: &str, data: Option<&[u8]>) {
        if !matches!(self.prefix, Prefix::Off) {
            self.prefix = Prefix::Behind;
            self.digest = digest_of(path, data, &self.stat);
        }
    }

    /// Changes the stat, and the digest with it.
    pub(crate) fn restate(
        &mut self,
        tree: &Tree,
        path: &str,
        change: impl FnOnce(&mut StatPersisted),
    ) {
        let prefix = match self.prefix {
            Prefix::Off => return change(&mut self.stat),
            Prefix::InTree(node) => tree.digest_prefix(node, canonical(path)),
            Prefix::Behind => DigestPrefix::behind(path, self.digest, &self.stat),
            Prefix::Known(prefix) => prefix,
        };
        change(&mut self.stat);
        self.prefix = Prefix::Known(prefix);
        self.digest = prefix.with_stat(&self.stat);
    }
}

/// Where a path is in the index, so that a change need not search it again. It holds until the next
/// change of that path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    hash: u64,
    /// The number of the latest change of the path.
    latest: Option<u64>,
}

/// One change of one node.
#[derive(Debug)]
struct Entry {
    /// The transaction that makes it.
    zxid: Zxid,
    /// The position of its path among all bytes that were ever put into [`Changes::paths`].
    path: Range<usize>,
    /// The position of the path in the index before this change.
    before: Place,
    /// The node after it; `None` if it is deleted.
    node: Option<Pending>,
}

/// All changes that are proposed and not applied, in the order of their transactions.
#[derive(Debug, Default)]
pub(crate) struct Changes {
    entries: VecDeque<Entry>,
    /// The number of `entries[0]`. Numbers are not used again.
    first: u64,
    /// The index: for each path the number of its latest change.
    latest: HashTable<u64>,
    /// The paths of all changes, one behind the other.
    paths: Vec<u8>,
    /// How many bytes were ever removed from the front of `paths`.
    paths_start: usize,
    /// The digest of the tree after all of them; `None` while there are none.
    digest: Option<u64>,
    /// The state to go back to if the present multi fails.
    undo: Option<Undo>,
    /// The parent that was found last in the tree. The next request is often for another child of
    /// it, and then saves the walk from the root.
    near: Neighbourhood,
}

#[derive(Debug)]
struct Undo {
    entries: usize,
    digest: Option<u64>,
}

impl Changes {
    /// Takes over the parent that the tree has found last, or gives it back: see [`Tree::swap_near`].
    pub(crate) fn swap_near(&mut self, tree: &mut Tree) {
        tree.swap_near(&mut self.near);
    }

    /// The node as it will be, if it will exist.
    #[inline]
    pub(crate) fn get(
        &mut self,
        tree: &Tree,
        path: &str,
        config: &Config,
    ) -> Result<(Pending, Place), ErrorCode> {
        let path = canonical(path);
        let place = self.place(path);
        if let Some(entry) = self.at(place) {
            return Ok((entry.node.clone().ok_or(ErrorCode::NoNode)?, place));
        }
        let node = tree.find_near(path, &mut self.near).ok_or(ErrorCode::NoNode)?;
        let acl = if tree.is_open(node) { AclState::Open } else { AclState::InTree(node) };
        let pending = Pending {
            stat: tree.stat_persisted(node),
            children: i64::try_from(tree.num_children(node)).unwrap_or(i64::MAX),
            data_size: if config.enforce_quota { super::size(tree.data(node)) } else { 0 },
            acl,
            digest: tree.node_digest(node),
            prefix: if config.digest { Prefix::InTree(node) } else { Prefix::Off },
            hint: Some(tree.hint(node)),
        };
        Ok((pending, place))
    }

    /// Where a path is in the index whose node will not exist; `None` if the node will.
    pub(crate) fn vacant(&mut self, tree: &Tree, path: &str) -> Option<Place> {
        let place = self.place(canonical(path));
        let exists = match self.at(place) {
            Some(entry) => entry.node.is_some(),
            None => tree.find_near(path, &mut self.near).is_some(),
        };
        (!exists).then_some(place)
    }

    /// The paths that will exist with their stats, and those that will not.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, Option<&Pending>)> {
        // In the order of the transactions, a path at its latest one: never in the index's order.
        (self.first..).zip(&self.entries).filter_map(|(number, entry)| {
            let path = self.path(entry);
            let is_latest = self.number_of(entry.before.hash, path) == Some(number);
            is_latest.then_some((path, entry.node.as_ref()))
        })
    }

    /// Notes that the node will be `node` after the transaction `zxid`. `old_digest` is what the
    /// node has contributed until now, and `place` is where its path was found or missed.
    pub(crate) fn put(
        &mut self,
        tree: &Tree,
        zxid: Zxid,
        (path, place): (&str, Place),
        old_digest: u32,
        node: Option<Pending>,
    ) {
        let path = canonical(path);
        debug_assert_eq!(place, self.place(path), "{path} was changed since it was looked for");
        let new_digest = node.as_ref().map_or(0, |node| node.digest);
        let digest = self.digest(tree).wrapping_sub(u64::from(old_digest));
        self.digest = Some(digest.wrapping_add(u64::from(new_digest)));
        let number = self.first + self.entries.len() as u64;
        let start = self.paths_start + self.paths.len();
        self.paths.extend_from_slice(path.as_bytes());
        let path = start..start + path.len();
        self.entries.push_back(Entry { zxid, path, before: place, node });
        let Changes { entries, first, latest, .. } = self;
        let known = place.latest.and_then(|old| latest.find_mut(place.hash, |other| *other == old));
        match known {
            Some(found) => *found = number,
            None => {
                let hash = |number: &u64| entries[at(*first, *number)].before.hash;
                latest.insert_unique(place.hash, number, hash);
            }
        }
    }

    /// The digest of the tree when everything that was proposed is applied.
    pub(crate) fn digest(&self, tree: &Tree) -> u64 {
        self.digest.unwrap_or_else(|| tree.digest())
    }

    /// What the next transaction to be applied, at `zxid`, does to each node.
    pub(crate) fn foreseen(&self, zxid: Zxid) -> impl Iterator<Item = Foreseen> {
        self.entries.iter().take_while(move |entry| entry.zxid == zxid).map(|entry| {
            let node = entry.node.as_ref();
            node.map_or(Foreseen::default(), |n| Foreseen { hint: n.hint, digest: n.digest })
        })
    }

    /// Drops the changes up to `zxid`: the tree holds them now.
    pub(crate) fn applied(&mut self, zxid: Zxid) {
        let mut count = 0;
        for entry in self.entries.iter().take_while(|entry| entry.zxid <= zxid) {
            // The index is told apart by number alone: its latest entry may be a later one.
            let number = self.first + count as u64;
            let hash = entry.before.hash;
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
                self.near = Neighbourhood::default();
            }
            Some(front) => {
                let passed = front.path.start - self.paths_start;
                if passed > PATHS_KEPT_BYTES {
                    self.paths.drain(..passed);
                    self.paths_start += passed;
                }
            }
        }
    }

    /// Drops all changes: the tree holds them now.
    #[inline]
    pub(crate) fn clear(&mut self) {
        self.first += self.entries.len() as u64;
        self.entries.clear();
        if !self.latest.is_empty() {
            // Clearing costs as much as the index has room, so it must not keep that of a large multi.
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

    /// Changes from now on can be taken back.
    pub(crate) fn begin(&mut self) {
        self.undo = Some(Undo { entries: self.entries.len(), digest: self.digest });
    }

    /// Keeps the changes since [`Changes::begin`].
    pub(crate) fn keep(&mut self) {
        self.undo = None;
    }

    /// Takes back the changes since [`Changes::begin`].
    pub(crate) fn roll_back(&mut self) {
        let Some(undo) = self.undo.take() else { return };
        while self.entries.len() > undo.entries {
            let Some(entry) = self.entries.pop_back() else { break };
            let number = self.first + self.entries.len() as u64;
            let Place { hash, latest } = entry.before;
            if let Ok(mut found) = self.latest.find_entry(hash, |other| *other == number) {
                match latest {
                    Some(before) => *found.get_mut() = before,
                    None => drop(found.remove()),
                }
            }
            self.paths.truncate(entry.path.start - self.paths_start);
        }
        self.digest = undo.digest;
    }

    /// Searches a path, in its canonical form.
    fn place(&self, path: &str) -> Place {
        let hash = hash(path);
        Place { hash, latest: self.number_of(hash, path) }
    }

    /// The latest change of the path there.
    fn at(&self, place: Place) -> Option<&Entry> {
        place.latest.map(|number| &self.entries[at(self.first, number)])
    }

    fn number_of(&self, hash: u64, path: &str) -> Option<u64> {
        self.latest.find(hash, |number| self.is_of(*number, path)).copied()
    }

    fn is_of(&self, number: u64, path: &str) -> bool {
        *self.path_bytes(&self.entries[at(self.first, number)]) == *path.as_bytes()
    }

    fn path_bytes(&self, entry: &Entry) -> &[u8] {
        let Range { start, end } = entry.path;
        &self.paths[start - self.paths_start..end - self.paths_start]
    }

    fn path(&self, entry: &Entry) -> &str {
        std::str::from_utf8(self.path_bytes(entry)).expect("stored from a string")
    }
}

/// The index in `entries` of the entry with that number, if the first one has the number `first`.
fn at(first: u64, number: u64) -> usize {
    usize::try_from(number - first).expect("fewer entries than bytes of memory")
}

fn hash(path: &str) -> u64 {
    let mut hasher = FxHasher::default();
    hasher.write(path.as_bytes());
    hasher.finish()
}

/// The root has one name here.
fn canonical(path: &str) -> &str {
    if path == "/" { "" } else { path }
}

/// How many bytes the paths of applied changes may take before they are removed.
const PATHS_KEPT_BYTES: usize = 64 << 10;
/// An index with room for more changes is dropped in place of being cleared.
const INDEX_CLEARED_MAX: usize = 256;
