//! Loads a snapshot file into a tree, and writes a tree to a snapshot file.
//!
//! A file is loaded completely before it is used. Loading verifies every checksum, and that every
//! node has a parent. The digest then shows whether the nodes are the exact state after one
//! transaction. That is not guaranteed, because a server's snapshots are fuzzy: the server keeps
//! applying transactions while it writes a snapshot.

use crate::backup::disk::ReadOnlyDisk;
use crate::backup::progress::Progress;
use crate::backup::subtree::is_in_subtree;
use anyhow::{Context, Result, anyhow, bail, ensure};
use base::Zxid;
use jute::Encode;
use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use storage::{
    Compression, Disk, Error, SnapshotDigest, SnapshotItem, SnapshotReader, SnapshotTrailer,
    SnapshotWriter, StdDisk,
};
use tempfile::TempDir;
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
    let name = || path.display().to_string();
    let damaged = || format!("{}: damaged", path.display());
    let compression = detect_compression(path)?;
    let size = std::fs::metadata(path).with_context(name)?.len();
    let disk = ReadOnlyDisk::new(Progress::new(&format!("reading {}", path.display()), size));
    let mut builder = TreeBuilder::new(TREE_CONFIG);
    let mut reader =
        SnapshotReader::open(&disk, path, compression).map_err(reword_corruption_error)?;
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
    let digest = trailer
        .digest
        .filter(|digest| digest.version == TxnDigest::VERSION && digest.tree == tree.digest());
    if digest.is_none() {
        tree.expect_fuzzy();
    }
    // Prefer the digest's zxid to `last`. The server computed the digest after it had read all
    // nodes, so transactions that it applied later are not in the file. But use `last` if the
    // digest is from another epoch, because the start of a new epoch has no digest of its own.
    let zxid = digest.filter(|digest| digest.zxid.epoch() == last.epoch());
    Ok(TreeSnapshot {
        is_exact: digest.is_some() || begun == Some(last),
        zxid: zxid.map_or(last, |digest| digest.zxid),
        partial: tree.partial().cloned(),
        tree,
    })
}

/// Rewords a corruption error for a backup file. The storage crate's message assumes a server's own
/// files.
fn reword_corruption_error(error: Error) -> anyhow::Error {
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

/// A backup file to be written. It gets its final name once it is complete, durable and verified.
#[derive(Debug)]
pub(crate) struct BackupDestination {
    /// The temporary directory in which the file is written first, next to its destination. It is
    /// removed afterwards.
    temp_dir: TempDir,
    /// The directory of the file.
    dir: PathBuf,
    /// The name that the caller chose; `None` for the standard snapshot name.
    name: Option<PathBuf>,
}

/// The result of writing a backup.
#[derive(Debug)]
pub(crate) struct WrittenBackup {
    pub(crate) path: PathBuf,
    pub(crate) nodes: usize,
    /// The length of the file in bytes.
    pub(crate) size: u64,
    /// Whether a file with the same state already existed, and was left unchanged.
    pub(crate) already_existed: bool,
}

impl BackupDestination {
    /// Targets the file `path`, or a file inside `path` if it is a directory. Nothing is ever
    /// overwritten.
    ///
    /// # Errors
    /// If the file already exists, or cannot be created.
    pub(crate) fn new(path: &Path) -> Result<BackupDestination> {
        let (dir, name) = if path.is_dir() {
            (path, None)
        } else {
            ensure!(!path.exists(), "{}: already exists: choose another name", path.display());
            let parent = path.parent().filter(|dir| !dir.as_os_str().is_empty());
            (parent.unwrap_or(Path::new(".")), Some(path.to_owned()))
        };
        // Only the owner may have access: a backup contains all data and all password hashes.
        let workshop = tempfile::Builder::new().prefix(UNFINISHED_PREFIX).tempdir_in(dir);
        let temp_dir = workshop.with_context(|| dir.display().to_string())?;
        Ok(BackupDestination { temp_dir, dir: dir.to_owned(), name })
    }

    /// Chooses another name in the same directory.
    pub(crate) fn rename(&mut self, path: PathBuf) {
        self.name = Some(path);
    }

    /// A directory for temporary files that are needed only until the backup is written.
    pub(crate) fn temp_dir(&self) -> &Path {
        self.temp_dir.path()
    }

    /// Writes a state, reads it back, and renames the file to its final name.
    ///
    /// # Errors
    /// On an I/O error, or if the state read back differs.
    pub(crate) fn write(self, snapshot: &TreeSnapshot) -> Result<WrittenBackup> {
        let unnamed = self.write_and_verify(snapshot)?;
        let path = match &self.name {
            Some(name) => name.clone(),
            None => self.dir.join(unnamed.file_name().context("a snapshot has a name")?),
        };
        let (nodes, size) = (node_count(&snapshot.tree), fs::metadata(&unnamed)?.len());
        if path.exists() {
            let there = load(&path, Some(snapshot.zxid))?;
            ensure!(
                self.name.is_none() && is_same(snapshot, &there),
                "{}: already exists with different contents: choose another name",
                path.display()
            );
            return Ok(WrittenBackup { path, nodes, size, already_existed: true });
        }
        let context = || path.display().to_string();
        fs::set_permissions(&unnamed, Permissions::from_mode(0o600)).with_context(context)?;
        fs::rename(&unnamed, &path).with_context(context)?;
        StdDisk.sync_dir(&self.dir).with_context(context)?;
        Ok(WrittenBackup { path, nodes, size, already_existed: false })
    }

    /// Writes a state and reads it back. The returned file is unlinked, and exists only until it is
    /// closed.
    ///
    /// # Errors
    /// As for [`BackupDestination::write`].
    pub(crate) fn write_unnamed(self, snapshot: &TreeSnapshot) -> Result<File> {
        Ok(File::open(self.write_and_verify(snapshot)?)?)
    }

    fn write_and_verify(&self, snapshot: &TreeSnapshot) -> Result<PathBuf> {
        let compression = self.name.as_deref().map_or(Compression::None, compression_by_name);
        let unnamed = write(snapshot, self.temp_dir(), compression)?;
        let check = load(&unnamed, Some(snapshot.zxid))?;
        ensure!(is_same(snapshot, &check), "{}: differs when read back", unnamed.display());
        Ok(unnamed)
    }
}

fn is_same(one: &TreeSnapshot, other: &TreeSnapshot) -> bool {
    let sum = |snapshot: &TreeSnapshot| {
        let tree = &snapshot.tree;
        (snapshot.zxid, tree.digest(), tree.node_count(), tree.sessions().count())
    };
    sum(one) == sum(other) && one.partial == other.partial
}

fn compression_by_name(path: &Path) -> Compression {
    let is = |compression: &Compression| {
        let extension = compression.extension().trim_start_matches('.');
        path.extension().is_some_and(|found| found == extension)
    };
    [Compression::Gzip, Compression::Snappy].into_iter().find(is).unwrap_or_default()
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
) -> Result<PathBuf> {
    let (tree, zxid) = (&snapshot.tree, snapshot.zxid);
    let progress = Progress::new("writing", tree.node_count() as u64);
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
        progress.add(count);
        if !has_more {
            break;
        }
    }
    let digest = SnapshotDigest { zxid, version: TxnDigest::VERSION, tree: tree.digest() };
    Ok(writer.finish(Some(digest), Some(zxid))?.path)
}

/// How many nodes are written between progress updates.
const NODES_PER_STEP: usize = 4096;
/// The prefix of temporary directories. Leftovers with this prefix are from unfinished backups, and
/// can be removed.
const UNFINISHED_PREFIX: &str = ".quorate-unfinished-";
