//! Writes a snapshot one batch of nodes at a time, while the member keeps serving.
//!
//! Writes continue between batches. The file is named after the last transaction that was applied
//! when the snapshot began, and may also hold later changes (a fuzzy snapshot). Recovery replays
//! the log from that zxid. Replay is idempotent, so the later changes in the file do not affect the
//! resulting tree. If the engine orders requests, replay is not idempotent, so the file holds
//! exactly the state at that zxid ([`Tree::walk_exactly`]).

use base::Zxid;
use jute::Encode;
use std::path::Path;
use storage::{Compression, Disk, Error, SnapshotDigest, SnapshotWriter, WrittenSnapshot};
use tree::{SnapshotTraversal, Tree};
use wire::TxnDigest;

/// How snapshots are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotOptions {
    /// How snapshots are compressed.
    pub compression: Compression,
    /// Whether snapshots include the tree's digest.
    pub digest: bool,
    /// Whether snapshots include the last zxid, as ZooKeeper's do since 3.9.
    pub last_zxid: bool,
}

/// The tree's digest and last zxid at the time when a snapshot's last node was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SnapshotTrailerValues {
    digest: (Zxid, u64),
    last_zxid: Zxid,
}

/// A snapshot in progress.
#[allow(missing_debug_implementations)]
pub struct SnapshotTask<D: Disk> {
    writer: SnapshotWriter<D>,
    walk: SnapshotTraversal,
    options: SnapshotOptions,
}

impl<D: Disk> SnapshotTask<D> {
    /// Begins a snapshot of the tree's current state.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn begin(
        disk: D,
        dir: &Path,
        tree: &Tree,
        options: SnapshotOptions,
    ) -> Result<SnapshotTask<D>, Error> {
        SnapshotTask::start(disk, dir, tree.begin_walk(), options)
    }

    /// Begins a snapshot from a tree traversal (`traversal`) that the caller has already started,
    /// so the tree need not be locked.
    ///
    /// # Errors
    /// If the file cannot be created.
    pub fn start(
        disk: D,
        dir: &Path,
        traversal: SnapshotTraversal,
        options: SnapshotOptions,
    ) -> Result<SnapshotTask<D>, Error> {
        let mut writer = SnapshotWriter::create(disk, dir, traversal.start, options.compression)?;
        writer.sessions(traversal.sessions.iter().copied())?;
        writer.acls(traversal.acls.iter().map(|(id, list)| (*id, &**list)))?;
        Ok(SnapshotTask { writer, walk: traversal, options })
    }

    /// The zxid in the snapshot's file name.
    #[must_use]
    pub fn zxid(&self) -> Zxid {
        self.walk.start
    }

    /// Encodes the next nodes into memory. Returns whether there may be more. Call
    /// [`SnapshotTask::write`] after it, when the tree is no longer locked.
    pub fn encode_next_nodes(&mut self, tree: &Tree) -> bool {
        let SnapshotTask { walk: traversal, writer, .. } = self;
        let nodes = writer.nodes();
        tree.walk_next(traversal, NODES_PER_LOOK_MAX, &mut |node| node.encode(nodes))
    }

    /// Whether the tree had no memory for this snapshot; see [`Tree::limit_walk_memory`]. The host
    /// should abort it, and may begin another in its place.
    #[must_use]
    pub fn is_abandoned_by(&self, tree: &Tree) -> bool {
        tree.has_abandoned(&self.walk)
    }

    /// Writes the encoded nodes to the file.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn write(&mut self) -> Result<(), Error> {
        self.writer.write()
    }

    /// Like [`SnapshotTask::write`], for a host that decides when to sync. Returns how many bytes
    /// of the file are not synced.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn write_without_sync(&mut self) -> Result<u64, Error> {
        self.writer.write_without_sync()
    }

    /// Syncs what has been written to the file.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn sync(&mut self) -> Result<(), Error> {
        self.writer.sync()
    }

    /// Completes the file. `end` is what [`SnapshotTask::end`] returned after the last batch.
    ///
    /// # Errors
    /// If the disk fails, or the tree that was walked has been replaced by another.
    pub fn finish(self, end: SnapshotTrailerValues) -> Result<WrittenSnapshot, Error> {
        if !self.walk.is_done() {
            let path = self.writer.path().to_owned();
            self.writer.abort()?;
            return Err(Error::Superseded { path });
        }
        let exact = self
            .walk
            .exact_digest()
            .map(|digest| SnapshotTrailerValues { digest, last_zxid: self.zxid() });
        let SnapshotTrailerValues { digest: (zxid, tree), last_zxid } = exact.unwrap_or(end);
        let digest = SnapshotDigest { zxid, version: TxnDigest::VERSION, tree };
        let last_zxid = self.options.last_zxid.then_some(last_zxid);
        self.writer.finish(self.options.digest.then_some(digest), last_zxid)
    }

    /// Removes the unfinished file.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn abort(self) -> Result<(), Error> {
        self.writer.abort()
    }

    /// The values for the file's trailer: the tree's digest and its last transaction.
    pub fn end(tree: &Tree) -> SnapshotTrailerValues {
        SnapshotTrailerValues { digest: tree.digest_applied(), last_zxid: tree.last_txn() }
    }

    /// Writes a whole snapshot in one call. The tree must not change meanwhile.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn take(
        disk: D,
        dir: &Path,
        tree: &Tree,
        options: SnapshotOptions,
    ) -> Result<WrittenSnapshot, Error> {
        let mut task = SnapshotTask::begin(disk, dir, tree, options)?;
        loop {
            let more = task.encode_next_nodes(tree);
            task.write()?;
            if !more {
                return task.finish(Self::end(tree));
            }
        }
    }
}

/// The maximum number of nodes per batch. Each node costs about one cache miss, and the tree stays
/// locked for the whole batch.
const NODES_PER_LOOK_MAX: usize = 256;
