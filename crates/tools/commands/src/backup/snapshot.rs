//! Snapshot files: loading one into a tree, and writing a tree into one.
//!
//! A file is loaded whole before anything is done with it: then every seal was good, every node has
//! its parent, and the digest says whether the nodes are the state after one transaction. A server
//! writes its snapshots while writes go on, so the nodes may be of different moments.

use crate::backup::disk::ReadOnly;
use crate::backup::progress::Progress;
use anyhow::{Context, Result, anyhow, bail, ensure};
use base::Zxid;
use jute::Encode;
use std::fs::{self, File, Permissions};
use std::io::Read;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use storage::{
    Compression, Disk, Error, SnapshotDigest, SnapshotItem, SnapshotReader, SnapshotTrailer,
    SnapshotWriter, StdDisk,
};
use tempfile::TempDir;
use tree::{Config, Partial, Tree, TreeBuilder};
use wire::{OwnerRules, TxnDigest};

/// How trees are built here. Owners are read with all kinds of nodes that a server may have.
pub(crate) const TREE: Config =
    Config { digest: true, owners: OwnerRules { extended_types: true, emulate_353_ttl: false } };

/// A state, and how well it is known.
#[allow(missing_debug_implementations)]
pub(crate) struct State {
    pub(crate) tree: Tree,
    /// The last transaction of which it has everything or something.
    pub(crate) zxid: Zxid,
    /// Whether it is the state after one transaction. Otherwise later ones may be in it in part.
    pub(crate) is_exact: bool,
    /// Which part of the ensemble's tree it is, unless it is all of it.
    pub(crate) partial: Option<Partial>,
}

/// How a snapshot is compressed, by its first bytes: operators rename files.
///
/// # Errors
/// If the file cannot be read, or is no snapshot.
pub(crate) fn compression(path: &Path) -> Result<Compression> {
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

/// Loads a snapshot with any name. `begun` is the last transaction before the server began it, if
/// that is known.
///
/// # Errors
/// If it is damaged, cut short or no snapshot.
pub(crate) fn load(path: &Path, begun: Option<Zxid>) -> Result<State> {
    let name = || path.display().to_string();
    let compression = compression(path)?;
    let size = std::fs::metadata(path).with_context(name)?.len();
    let disk = ReadOnly::new(Progress::new(&format!("reading {}", path.display()), size));
    let mut builder = TreeBuilder::new(TREE);
    let mut reader = SnapshotReader::open(&disk, path, compression).map_err(explain)?;
    let (mut trailer, mut latest) = (SnapshotTrailer::default(), Zxid::ZERO);
    while let Some(item) = reader.next_item().map_err(explain)? {
        match item {
            SnapshotItem::Session(session, timeout_ms) => builder.session(session, timeout_ms),
            SnapshotItem::Acl(id, acl) => builder.acl(id, acl.to_vec()),
            SnapshotItem::Node(node) => {
                latest = latest.max(Zxid(node.stat.mzxid.max(node.stat.pzxid)));
                builder.node(&node).with_context(name)?;
            }
            SnapshotItem::End(end) => trailer = end,
        }
    }
    let last = trailer.last_zxid.or(begun).unwrap_or(latest);
    let tree = builder.finish(last).with_context(name)?;
    let digest = trailer
        .digest
        .filter(|digest| digest.version == TxnDigest::VERSION && digest.tree == tree.digest());
    // Behind the digest a server may have applied more, but it had read the nodes by then. A new
    // epoch has no digest.
    let zxid = digest.filter(|digest| digest.zxid.epoch() == last.epoch());
    Ok(State {
        is_exact: digest.is_some() || begun == Some(last),
        zxid: zxid.map_or(last, |digest| digest.zxid),
        partial: tree.partial().cloned(),
        tree,
    })
}

/// Says what damage means for a backup; the storage speaks of a server's own files.
fn explain(error: Error) -> anyhow::Error {
    if let Error::Corrupt { path, offset, damage, .. } = error {
        return anyhow!("{}: damaged or truncated: {damage} at byte {offset}", path.display());
    }
    error.into()
}

/// A file to be written. It gets its name when it is whole, durable and verified.
#[derive(Debug)]
pub(crate) struct Target {
    /// Where it is written first, beside its final place. Removed at the end.
    workshop: TempDir,
    /// The directory of the file.
    dir: PathBuf,
    /// The name that the caller wants; `None` for a snapshot's own.
    name: Option<PathBuf>,
}

/// What was written.
#[derive(Debug)]
pub(crate) struct Written {
    pub(crate) path: PathBuf,
    pub(crate) nodes: usize,
    /// The length of the file in bytes.
    pub(crate) size: u64,
    /// Whether the same state was there already, and was left alone.
    pub(crate) was_there: bool,
}

impl Target {
    /// A file with this path, or in this directory if it is one. Nothing is ever overwritten.
    ///
    /// # Errors
    /// If there is such a file, or none can be made.
    pub(crate) fn new(path: &Path) -> Result<Target> {
        let (dir, name) = if path.is_dir() {
            (path, None)
        } else {
            ensure!(!path.exists(), "{}: already exists: choose another name", path.display());
            let parent = path.parent().filter(|dir| !dir.as_os_str().is_empty());
            (parent.unwrap_or(Path::new(".")), Some(path.to_owned()))
        };
        // Only the owner gets in: a backup has all data and all hashes of passwords.
        let workshop = tempfile::Builder::new().prefix(UNFINISHED_PREFIX).tempdir_in(dir);
        let workshop = workshop.with_context(|| dir.display().to_string())?;
        Ok(Target { workshop, dir: dir.to_owned(), name })
    }

    /// A directory for what is needed only until the file is written.
    pub(crate) fn workshop(&self) -> &Path {
        self.workshop.path()
    }

    /// Writes a state, reads it back, and gives the file its name.
    ///
    /// # Errors
    /// If the disk fails, or what is read back is something else.
    pub(crate) fn write(self, state: &State) -> Result<Written> {
        let unnamed = self.write_and_verify(state)?;
        let path = match &self.name {
            Some(name) => name.clone(),
            None => self.dir.join(unnamed.file_name().context("a snapshot has a name")?),
        };
        let (nodes, size) = (count(&state.tree), fs::metadata(&unnamed)?.len());
        if path.exists() {
            let there = load(&path, Some(state.zxid))?;
            ensure!(
                self.name.is_none() && is_same(state, &there),
                "{}: already exists with different contents: choose another name",
                path.display()
            );
            return Ok(Written { path, nodes, size, was_there: true });
        }
        let context = || path.display().to_string();
        fs::set_permissions(&unnamed, Permissions::from_mode(0o600)).with_context(context)?;
        fs::rename(&unnamed, &path).with_context(context)?;
        StdDisk.sync_dir(&self.dir).with_context(context)?;
        Ok(Written { path, nodes, size, was_there: false })
    }

    /// Writes a state and reads it back. The file is removed, and lives until it is closed.
    ///
    /// # Errors
    /// As for [`Target::write`].
    pub(crate) fn write_unnamed(self, state: &State) -> Result<File> {
        Ok(File::open(self.write_and_verify(state)?)?)
    }

    fn write_and_verify(&self, state: &State) -> Result<PathBuf> {
        let compression = self.name.as_deref().map_or(Compression::None, compression_by_name);
        let unnamed = write(state, self.workshop(), compression)?;
        let check = load(&unnamed, Some(state.zxid))?;
        ensure!(is_same(state, &check), "{}: differs when read back", unnamed.display());
        Ok(unnamed)
    }
}

fn is_same(one: &State, other: &State) -> bool {
    let sum = |state: &State| {
        let tree = &state.tree;
        (state.zxid, tree.digest(), tree.node_count(), tree.sessions().count())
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

/// How many nodes there are. ZooKeeper counts the root twice.
pub(crate) fn count(tree: &Tree) -> usize {
    tree.node_count() - 1
}

/// Writes a state as the snapshot of its zxid, durably.
pub(crate) fn write(state: &State, dir: &Path, compression: Compression) -> Result<PathBuf> {
    let (tree, zxid) = (&state.tree, state.zxid);
    let progress = Progress::new("writing", tree.node_count() as u64);
    let mut writer = SnapshotWriter::create(StdDisk, dir, zxid, compression)?;
    let mut walk = tree.begin_walk();
    writer.sessions(walk.sessions.iter().copied())?;
    walk.acls.extend(state.partial.iter().map(|mark| (Partial::ACL_ID, mark.to_acl().into())));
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

/// How many nodes are written between two looks at the progress.
const NODES_PER_STEP: usize = 4096;
/// What is left under such a name was not finished, and can be removed.
const UNFINISHED_PREFIX: &str = ".quorate-unfinished-";
