//! Loads a snapshot file into a tree, and writes a tree to a snapshot file.
//!
//! A file is loaded completely before it is used. Loading verifies every checksum, and that every
//! node has a parent. The digest then shows whether the nodes are the exact state after one
//! transaction. That is not guaranteed, because a server's snapshots are fuzzy: the server keeps
//! applying transactions while it writes a snapshot.

use crate::backup::copy::CopiedSnapshot;
use crate::backup::disk::ReadOnlyDisk;
use crate::backup::subtree::is_in_subtree;
use crate::backup::summary::StateFingerprint;
use crate::progress::progress_line;
use anyhow::{Context, Result, anyhow, bail};
use base::Zxid;
use jute::Encode;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use storage::{
    Compression, Error, SnapshotDigest, SnapshotItem, SnapshotReader, SnapshotTrailer,
    SnapshotWriter, StdDisk,
};
use tree::{Config, PartialBackupMarker, Tree, TreeBuilder};
use wire::{EphemeralOwnerCodec, TxnDigest};

/// The configuration of the trees built here. It enables all node types that a server may encode in
/// a node's ephemeral owner field.
pub(crate) const TREE_CONFIG: Config = Config {
    digest: true,
    owners: EphemeralOwnerCodec { extended_types: true, emulate_353_ttl: false },
};

/// What [`Tree::is_fuzzy`] means to an operator.
pub(crate) const INCOMPLETE_TEXT: &str =
    "the snapshot is incomplete: it holds parts of later transactions";

/// A tree, with its position in history and whether it is exact and complete.
#[allow(missing_debug_implementations)]
pub(crate) struct TreeSnapshot {
    pub(crate) tree: Tree,
    /// The last transaction that the tree reflects, fully or partly.
    pub(crate) zxid: Zxid,
    /// Whether the tree is the exact state after one transaction. Otherwise it may partly reflect
    /// later transactions.
    pub(crate) is_exact: bool,
    /// The part of the ensemble's tree that this state covers; `None` for the whole tree.
    pub(crate) partial: Option<PartialBackupMarker>,
}

impl TreeSnapshot {
    /// Raises the zxid of an incomplete snapshot to the highest one in its stats, so that a server
    /// that starts from it does not use those zxids again.
    pub(crate) fn raise_zxid_to_stats(&mut self) {
        let mut walk = self.tree.begin_stats_walk();
        while self.tree.walk_next(&mut walk, NODES_PER_STEP, &mut |node| {
            self.zxid = self.zxid.max(Zxid(node.stat.mzxid.max(node.stat.pzxid)));
        }) {}
    }

    /// When a client last created or set one of these znodes.
    pub(crate) fn latest_mtime(&self) -> i64 {
        let (mut walk, mut latest) = (self.tree.begin_walk(), 0);
        while self.tree.walk_next(&mut walk, NODES_PER_STEP, &mut |node| {
            // A member sets /zookeeper/config whenever it starts.
            if !is_in_subtree(&node.path, "/zookeeper") {
                latest = latest.max(node.stat.mtime);
            }
        }) {}
        latest
    }

    /// The znodes whose ACL grants nothing. A znode gets such an ACL if its own was first used
    /// while the snapshot was written, and no log has supplied it.
    pub(crate) fn inaccessible_paths(&self) -> Vec<String> {
        let (mut walk, mut paths) = (self.tree.begin_walk(), Vec::new());
        let denying = walk.acls.iter().filter(|(_, acl)| acl.iter().all(|entry| entry.perms == 0));
        let denying: BTreeSet<i64> = denying.map(|(id, _)| *id).collect();
        while self.tree.walk_next(&mut walk, NODES_PER_STEP, &mut |node| {
            if denying.contains(&node.acl_id) {
                paths.push(if node.path.is_empty() { "/" } else { &node.path }.to_owned());
            }
        }) {}
        paths
    }
}

/// Detects the compression of a snapshot from its first bytes, because operators rename files.
///
/// # Errors
/// If the file cannot be read, or is not a snapshot.
pub(crate) fn detect_compression(path: &Path) -> Result<Compression> {
    let name = || path.display().to_string();
    let (mut start, size) = (Vec::new(), Compression::BEGINNING_SIZE as u64);
    File::open(path).with_context(name)?.take(size).read_to_end(&mut start).with_context(name)?;
    Ok(match &start[..] {
        [b'Z', b'K', b'S', b'N', ..] => Compression::None,
        [b'Z', b'K', b'L', b'G', ..] => {
            bail!(
                "{}: a transaction log, not a snapshot: use --from-data to read logs",
                path.display()
            )
        }
        [] => bail!("{}: the file is empty", path.display()),
        start => match Compression::of(start) {
            Compression::None => bail!("{}: not a ZooKeeper or Quorate snapshot", path.display()),
            compressed @ (Compression::Gzip | Compression::Snappy) => compressed,
        },
    })
}

/// Loads a snapshot, whatever its file name. `begun` is the last transaction before the server
/// started writing the snapshot, if known.
///
/// # Errors
/// If the file is corrupt, truncated or not a snapshot.
pub(crate) fn load(path: &Path, begun: Option<Zxid>) -> Result<TreeSnapshot> {
    let damaged = || format!("{}: damaged", path.display());
    let mut reader = open_snapshot(path)?;
    let mut builder = TreeBuilder::new(TREE_CONFIG);
    let (mut trailer, mut latest) = (SnapshotTrailer::default(), Zxid::ZERO);
    while let Some(item) = reader.next_item().map_err(reword_corruption_error)? {
        match item {
            SnapshotItem::Session(session, timeout_ms) => builder.session(session, timeout_ms),
            SnapshotItem::Acl(id, acl) => builder.acl(id, acl.to_vec()),
            SnapshotItem::Node(node) => {
                latest = latest.max(Zxid(node.stat.mzxid.max(node.stat.pzxid)));
                builder.node(&node).with_context(damaged)?;
            }
            SnapshotItem::End(end) => trailer = end,
        }
    }
    let last = trailer.last_zxid.or(begun).unwrap_or(latest);
    let mut tree = builder.finish(last).with_context(damaged)?;
    let Position { zxid, is_exact, is_confirmed } =
        Position::new(&trailer, tree.digest(), begun, last);
    if !is_confirmed {
        tree.expect_fuzzy();
    }
    Ok(TreeSnapshot { is_exact, zxid, partial: tree.partial().cloned(), tree })
}

/// Opens a snapshot, whatever its file name, and shows the progress of reading it.
///
/// # Errors
/// If the file cannot be read, or is not a snapshot.
pub(crate) fn open_snapshot(path: &Path) -> Result<SnapshotReader<ReadOnlyDisk>> {
    let compression = detect_compression(path)?;
    let size = std::fs::metadata(path).with_context(|| path.display().to_string())?.len();
    let disk = ReadOnlyDisk::new(progress_line("reading the snapshot", size));
    SnapshotReader::open(&disk, path, compression).map_err(reword_corruption_error)
}

/// Where the nodes of a snapshot are in the ensemble's history.
pub(crate) struct Position {
    pub(crate) zxid: Zxid,
    pub(crate) is_exact: bool,
    /// Whether the nodes have the digest that the file records.
    is_confirmed: bool,
}

impl Position {
    /// `digest` is that of the nodes, and `last` the last transaction that they may reflect.
    pub(crate) fn new(
        trailer: &SnapshotTrailer,
        digest: u64,
        begun: Option<Zxid>,
        last: Zxid,
    ) -> Position {
        let recorded =
            trailer.digest.filter(|it| it.version == TxnDigest::VERSION && it.tree == digest);
        // Prefer the digest's zxid to `last`. The server computed the digest after it had read all
        // nodes, so transactions that it applied later are not in the file. But use `last` if the
        // digest is from another epoch, because the start of a new epoch has no digest of its own.
        let in_epoch = recorded.filter(|it| it.zxid.epoch() == last.epoch());
        Position {
            zxid: in_epoch.map_or(last, |it| it.zxid),
            is_exact: recorded.is_some() || begun == Some(last),
            is_confirmed: recorded.is_some(),
        }
    }
}

/// Rewords a corruption error for a backup file. The storage crate's message assumes a server's own
/// files.
pub(crate) fn reword_corruption_error(error: Error) -> anyhow::Error {
    if let Error::Corrupt { path, offset, damage, .. } = error {
        let advice = if offset == 0 {
            "; if it is an archive of a data directory, unpack it, and run `quorate backup --from-data`"
        } else {
            ""
        };
        return anyhow!(
            "{}: damaged or truncated: {damage} at byte {offset}{advice}",
            path.display()
        );
    }
    error.into()
}

/// The number of nodes. The tree's own count includes the root twice, as ZooKeeper's does.
pub(crate) fn node_count(tree: &Tree) -> usize {
    tree.node_count() - 1
}

/// Durably writes a state as a snapshot named after its zxid.
pub(crate) fn write(
    snapshot: &TreeSnapshot,
    dir: &Path,
    compression: Compression,
) -> Result<CopiedSnapshot> {
    let (tree, zxid) = (&snapshot.tree, snapshot.zxid);
    let progress = progress_line("writing", tree.node_count() as u64);
    let mut writer = SnapshotWriter::create(StdDisk, dir, zxid, compression)?;
    let mut walk = tree.begin_walk();
    writer.sessions(walk.sessions.iter().copied())?;
    walk.acls.extend(
        snapshot.partial.iter().map(|mark| (PartialBackupMarker::ACL_ID, mark.to_acl().into())),
    );
    writer.acls(walk.acls.iter().map(|(id, list)| (*id, &**list)))?;
    loop {
        let (nodes, mut count) = (writer.nodes(), 0);
        let has_more = tree.walk_next(&mut walk, NODES_PER_STEP, &mut |node| {
            node.encode(nodes);
            count += 1;
        });
        writer.write()?;
        progress.inc(count);
        if !has_more {
            break;
        }
    }
    let digest = SnapshotDigest { zxid, version: TxnDigest::VERSION, tree: tree.digest() };
    let state = StateFingerprint {
        zxid,
        digest: tree.digest(),
        nodes: node_count(tree),
        sessions: walk.sessions.len(),
        partial: snapshot.partial.clone(),
    };
    Ok(CopiedSnapshot { file: writer.finish(Some(digest), Some(zxid))?, state, is_suspect: false })
}

/// How many nodes are written between progress updates.
const NODES_PER_STEP: usize = 4096;
