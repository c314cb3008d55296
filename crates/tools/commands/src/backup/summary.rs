//! Verifies a snapshot item by item, without building its tree, and summarizes it.
//!
//! The reader verifies the checksums. This module computes the digest, and checks that there is one
//! root, that parents precede their children, and that each znode's ACL is in the file. Its memory
//! is fixed, apart from one bit for each ACL. So it does not remember paths: only the digest shows
//! that a znode occurs twice.

use crate::backup::snapshot::{Position, open_snapshot, reword_corruption_error};
use crate::backup::stream::Stream;
use crate::backup::subtree::is_in_subtree;
use anyhow::{Context, Result, ensure};
use base::Zxid;
use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{Read, Seek};
use std::path::Path;
use std::sync::{Arc, Mutex};
use storage::{Compression, Disk, SnapshotItem, SnapshotReader, SnapshotTrailer};
use tree::{PartialBackupMarker, RestoreError, digest_of};
use wire::{Acl, NodeRecord, OPEN_ACL_ID, TxnDigest};

/// What tells the states in two snapshots apart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateFingerprint {
    pub(crate) zxid: Zxid,
    pub(crate) digest: u64,
    pub(crate) nodes: usize,
    pub(crate) sessions: usize,
    /// The part of the ensemble's tree that the state covers; `None` for the whole tree.
    pub(crate) partial: Option<PartialBackupMarker>,
}

/// A verified snapshot.
#[derive(Clone, Debug, Default)]
pub(crate) struct SnapshotSummary {
    pub(crate) state: StateFingerprint,
    /// Whether this is the exact state after one transaction.
    pub(crate) is_exact: bool,
    /// Whether the server recorded another digest for this very state.
    pub(crate) has_wrong_digest: bool,
    /// When a client last created or set one of the znodes.
    pub(crate) latest_mtime: i64,
    /// Whether there are znodes besides the root and `/zookeeper`.
    pub(crate) has_client_znodes: bool,
    /// A znode whose ACL is not in the file. Only a fuzzy snapshot may have one.
    pub(crate) without_acl: Option<String>,
}

/// Verifies a snapshot, whatever its file name. `begun` is the last transaction before the server
/// started writing the snapshot, if known.
///
/// # Errors
/// If the file is corrupt, truncated or not a snapshot.
pub(crate) fn summarize(path: &Path, begun: Option<Zxid>) -> Result<SnapshotSummary> {
    check_items(open_snapshot(path)?, path, begun, &mut |_| {})
}

/// Verifies an open backup, and passes each znode to `visit`. `zxid` is that of the exact state
/// that the backup must have, if known.
///
/// # Errors
/// If the backup is damaged, which may show only after its last znode.
pub fn read_znodes(
    backup: &File,
    zxid: Option<Zxid>,
    visit: &mut dyn FnMut(&NodeRecord<'_>),
) -> Result<()> {
    let (name, mut file, mut beginning) =
        (Path::new("the backup"), backup.try_clone()?, Vec::new());
    file.rewind()?;
    (&file).take(Compression::BEGINNING_SIZE as u64).read_to_end(&mut beginning)?;
    file.rewind()?;
    let stream = Stream::Input(Arc::new(Mutex::new(file)));
    let reader = SnapshotReader::open(&stream, name, Compression::of(&beginning));
    let summary = check_items(reader.map_err(reword_corruption_error)?, name, zxid, visit)?;
    ensure!(!summary.has_wrong_digest, "the znodes do not match the server's digest");
    Ok(())
}

fn check_items(
    mut reader: SnapshotReader<impl Disk>,
    path: &Path,
    begun: Option<Zxid>,
    visit: &mut dyn FnMut(&NodeRecord<'_>),
) -> Result<SnapshotSummary> {
    let damaged = || format!("{}: damaged", path.display());
    let mut checker = SnapshotChecker::new();
    while let Some(item) = reader.next_item().map_err(reword_corruption_error)? {
        checker.check(&item).with_context(damaged)?;
        if let SnapshotItem::Node(node) = &item {
            visit(node);
        }
    }
    Ok(checker.finish(begun))
}

/// Takes the items of one snapshot, in file order.
#[derive(Debug)]
pub(crate) struct SnapshotChecker {
    summary: SnapshotSummary,
    trailer: SnapshotTrailer,
    /// The highest zxid in the stats.
    latest: Zxid,
    acls: IdSet,
    /// The last znode. It and its ancestors are known to be in the snapshot.
    previous: String,
    seen: PathFilter,
}

impl SnapshotChecker {
    pub(crate) fn new() -> SnapshotChecker {
        SnapshotChecker {
            summary: SnapshotSummary::default(),
            trailer: SnapshotTrailer::default(),
            latest: Zxid::ZERO,
            acls: IdSet::default(),
            previous: String::new(),
            seen: PathFilter(vec![0; FILTER_BYTES]),
        }
    }

    /// # Errors
    /// If no tree could be built from the items so far.
    pub(crate) fn check(&mut self, item: &SnapshotItem<'_>) -> Result<(), RestoreError> {
        match item {
            SnapshotItem::Session(..) => self.summary.state.sessions += 1,
            SnapshotItem::Acl(id, list) => self.add_acl(*id, &list.to_vec()),
            SnapshotItem::Node(node) => {
                self.check_parent(&node.path)?;
                self.add_node(node);
            }
            SnapshotItem::End(_) if self.summary.state.nodes == 0 => {
                return Err(RestoreError::NoRoot);
            }
            SnapshotItem::End(trailer) => self.trailer = *trailer,
        }
        Ok(())
    }

    pub(crate) fn add_acl(&mut self, id: i64, list: &[Acl]) {
        if id == PartialBackupMarker::ACL_ID {
            self.summary.state.partial = Some(PartialBackupMarker::from_acl(list));
        } else {
            self.acls.insert(id);
        }
    }

    /// The summary of all items. `begun` is as for [`summarize`].
    pub(crate) fn finish(mut self, begun: Option<Zxid>) -> SnapshotSummary {
        let last = self.trailer.last_zxid.or(begun).unwrap_or(self.latest);
        let position = Position::new(&self.trailer, self.summary.state.digest, begun, last);
        self.summary.state.zxid = position.zxid;
        self.summary.is_exact = position.is_exact;
        // A server that has applied no transaction yet records the digest 0.
        self.summary.has_wrong_digest = begun == Some(last)
            && self.trailer.digest.is_some_and(|recorded| {
                recorded.zxid == last
                    && recorded.version == TxnDigest::VERSION
                    && recorded.tree != 0
                    && recorded.tree != self.summary.state.digest
            });
        self.summary
    }

    fn check_parent(&self, path: &str) -> Result<(), RestoreError> {
        let missing = || RestoreError::MissingParent(path.to_owned());
        if self.summary.state.nodes == 0 {
            return if path.is_empty() { Ok(()) } else { Err(missing()) };
        }
        if is_in_subtree(&self.previous, path) {
            return Err(RestoreError::Duplicate(path.to_owned()));
        }
        let (parent, _) = wire::parent_and_name(path).ok_or_else(missing)?;
        // Snapshots are in pre-order, except that the znodes which were deleted while a snapshot
        // was written come last. Only those need the filter.
        if is_in_subtree(&self.previous, parent) || self.seen.may_contain(parent) {
            Ok(())
        } else {
            Err(missing())
        }
    }

    fn add_node(&mut self, node: &NodeRecord<'_>) {
        let (path, summary) = (&*node.path, &mut self.summary);
        let digest = digest_of(path, node.data, &node.stat);
        summary.state.digest = summary.state.digest.wrapping_add(u64::from(digest));
        summary.state.nodes += 1;
        // A member sets /zookeeper/config whenever it starts.
        if !is_in_subtree(path, "/zookeeper") {
            summary.latest_mtime = summary.latest_mtime.max(node.stat.mtime);
            summary.has_client_znodes |= !path.is_empty();
        }
        if node.acl_id != OPEN_ACL_ID && !self.acls.contains(node.acl_id) {
            summary.without_acl.get_or_insert_with(|| path.to_owned());
        }
        self.latest = self.latest.max(Zxid(node.stat.mzxid.max(node.stat.pzxid)));
        self.seen.insert(path);
        path.clone_into(&mut self.previous);
    }
}

/// A set of ACL or session ids. Servers issue them in sequence, so each takes about one bit.
#[derive(Debug, Default)]
pub(crate) struct IdSet(BTreeMap<i64, u64>);

impl IdSet {
    pub(crate) fn insert(&mut self, id: i64) {
        *self.0.entry(id.div_euclid(64)).or_default() |= 1 << id.rem_euclid(64);
    }

    pub(crate) fn contains(&self, id: i64) -> bool {
        self.0.get(&id.div_euclid(64)).is_some_and(|bits| bits & (1 << id.rem_euclid(64)) != 0)
    }
}

/// A Bloom filter of fixed size. It never denies a path that it has. With millions of paths, it
/// often admits others.
#[derive(Debug)]
struct PathFilter(Vec<u8>);

impl PathFilter {
    fn insert(&mut self, path: &str) {
        let (index, bit) = filter_position(path);
        self.0[index] |= bit;
    }

    fn may_contain(&self, path: &str) -> bool {
        let (index, bit) = filter_position(path);
        self.0[index] & bit != 0
    }
}

fn filter_position(path: &str) -> (usize, u8) {
    let mut hasher = DefaultHasher::new();
    path.hash(&mut hasher);
    let hash = hasher.finish() as usize;
    (hash / 8 % FILTER_BYTES, 1 << (hash % 8))
}

const FILTER_BYTES: usize = 1 << 20;
