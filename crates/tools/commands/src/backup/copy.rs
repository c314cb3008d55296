//! Copies a snapshot into a backup item by item, so that memory does not grow with the data.
//!
//! Invariant: the copy gets its checksums only after the source's have been verified. A copy that
//! has failed is thus never a valid snapshot, even if it went to a pipe.

use crate::backup::snapshot::{open_snapshot, reword_corruption_error};
use crate::backup::subtree::{Subtree, partial_marker};
use crate::backup::summary::{IdSet, SnapshotChecker, SnapshotSummary, StateFingerprint};
use anyhow::{Context, Result, bail};
use base::Zxid;
use std::path::{Path, PathBuf};
use storage::{
    Disk, SnapshotDigest, SnapshotItem, SnapshotReader, SnapshotTrailer, SnapshotWriter,
    WrittenSnapshot,
};
use tree::PartialBackupMarker;
use wire::{Acl, AuthId, OPEN_ACL_ID, TxnDigest};

/// A verified snapshot in a temporary file.
#[derive(Debug)]
pub(crate) struct ReceivedSnapshot {
    pub(crate) path: PathBuf,
    pub(crate) summary: SnapshotSummary,
}

/// A durable copy, and the state that it must have when it is read back.
#[derive(Debug)]
pub(crate) struct CopiedSnapshot {
    pub(crate) file: WrittenSnapshot,
    pub(crate) state: StateFingerprint,
    /// Whether the source's znodes differ from its digest. They are still what the server serves,
    /// and may be the only copy, so the file is complete.
    pub(crate) is_suspect: bool,
}

/// Copies all of a snapshot that holds the exact state after `zxid`, in one pass.
///
/// # Errors
/// If the snapshot is damaged, or the copy cannot be written.
pub(crate) fn copy_exact(
    mut reader: SnapshotReader<impl Disk>,
    writer: SnapshotWriter<impl Disk>,
    zxid: Zxid,
) -> Result<CopiedSnapshot> {
    let mut output = CheckedWriter { writer, checker: SnapshotChecker::new() };
    output.writer.begin_sessions(reader.sessions_left());
    while reader.sessions_left() > 0 {
        output.write(&next_item(&mut reader)?)?;
    }
    output.writer.begin_acls(reader.acls_left().map_err(reword_corruption_error)?);
    loop {
        match next_item(&mut reader)? {
            SnapshotItem::End(trailer) => return output.finish(zxid, trailer.digest),
            item @ (SnapshotItem::Session(..) | SnapshotItem::Acl(..) | SnapshotItem::Node(_)) => {
                output.write(&item)?;
            }
        }
    }
}

/// Copies the subtree at `top`, with the sessions and ACLs of its znodes. Those precede the znodes
/// in a snapshot, so this reads the file several times.
///
/// # Errors
/// If there is no such znode, or on an I/O error.
pub(crate) fn copy_subtree(
    source: &ReceivedSnapshot,
    writer: SnapshotWriter<impl Disk>,
    top: &str,
) -> Result<CopiedSnapshot> {
    let selection = Selection::read(source, top)?;
    let mut added = Vec::new();
    if let Some(marker) = partial_marker("", top).or(source.summary.state.partial.clone()) {
        added.push((PartialBackupMarker::ACL_ID, marker.to_acl()));
    }
    if source.summary.without_acl.is_some() {
        let nobody = Acl { perms: 0, id: AuthId::new("world", "anyone") };
        added.push((selection.unused_acl_id, vec![nobody]));
    }
    let mut reader = open_snapshot(&source.path)?;
    let mut output = CheckedWriter { writer, checker: SnapshotChecker::new() };
    output.writer.begin_sessions(selection.session_count);
    while reader.sessions_left() > 0 {
        let item = next_item(&mut reader)?;
        if selection.includes(&item) {
            output.write(&item)?;
        }
    }
    output.writer.begin_acls(selection.acl_count + added.len());
    for (id, list) in &added {
        output.write_acl(*id, list)?;
    }
    while let Some(mut item) = reader.next_item()? {
        if let SnapshotItem::Node(node) = &mut item
            && node.acl_id != OPEN_ACL_ID
            && !selection.defined_acls.contains(node.acl_id)
        {
            // As when a tree is loaded, a znode whose ACL is missing grants nothing.
            node.acl_id = selection.unused_acl_id;
        }
        if selection.includes(&item) {
            output.write(&item)?;
        }
    }
    let copy = output.finish(source.summary.state.zxid, None)?;
    Ok(CopiedSnapshot { is_suspect: source.summary.has_wrong_digest, ..copy })
}

fn next_item<D: Disk>(reader: &mut SnapshotReader<D>) -> Result<SnapshotItem<'_>> {
    Ok(reader.next_item().map_err(reword_corruption_error)?.expect("the end is the last item"))
}

/// The items of a snapshot that belong in the backup of a subtree.
struct Selection {
    subtree: Subtree,
    /// The sessions that own its znodes; `None` if the whole tree, with all sessions, is wanted.
    owners: Option<IdSet>,
    /// The ACLs of its znodes. Other ACLs would give away the password hashes of other subtrees.
    used_acls: IdSet,
    defined_acls: IdSet,
    unused_acl_id: i64,
    session_count: usize,
    acl_count: usize,
}

impl Selection {
    fn read(source: &ReceivedSnapshot, top: &str) -> Result<Selection> {
        let has_node = |path: &str| has_node(&source.path, path);
        let mut selection = Selection {
            subtree: Subtree::new(top, source.summary.state.zxid, has_node)?,
            owners: if top == "/" { None } else { Some(IdSet::default()) },
            used_acls: IdSet::default(),
            defined_acls: IdSet::default(),
            unused_acl_id: 1,
            session_count: 0,
            acl_count: 0,
        };
        selection.find_references(&source.path)?;
        selection.count_sessions_and_acls(&source.path)?;
        Ok(selection)
    }

    fn find_references(&mut self, file: &Path) -> Result<()> {
        let mut reader = open_snapshot(file)?;
        while let Some(item) = reader.next_item()? {
            if let SnapshotItem::Node(node) = item
                && self.subtree.includes(&node.path)
            {
                self.used_acls.insert(node.acl_id);
                if let (Some(owners), Some(session)) = (&mut self.owners, Subtree::owner(&node)) {
                    owners.insert(session.0);
                }
            }
        }
        Ok(())
    }

    fn count_sessions_and_acls(&mut self, file: &Path) -> Result<()> {
        let mut reader = open_snapshot(file)?;
        loop {
            let item = next_item(&mut reader)?;
            let count = usize::from(self.includes(&item));
            match item {
                SnapshotItem::Session(..) => self.session_count += count,
                SnapshotItem::Acl(id, _) => {
                    self.acl_count += count;
                    self.defined_acls.insert(id);
                    self.unused_acl_id = self.unused_acl_id.max(id.saturating_add(1));
                }
                SnapshotItem::Node(_) | SnapshotItem::End(_) => return Ok(()),
            }
        }
    }

    fn includes(&self, item: &SnapshotItem<'_>) -> bool {
        match item {
            SnapshotItem::Session(session, _) => {
                self.owners.as_ref().is_none_or(|owners| owners.contains(session.0))
            }
            // The copy gets a marker and a trailer of its own.
            SnapshotItem::Acl(PartialBackupMarker::ACL_ID | OPEN_ACL_ID, _)
            | SnapshotItem::End(_) => false,
            // A negative id is reserved, and holds the ensemble's settings.
            SnapshotItem::Acl(id, _) => *id < 0 || self.used_acls.contains(*id),
            SnapshotItem::Node(node) => self.subtree.includes(&node.path),
        }
    }
}

fn has_node(file: &Path, path: &str) -> Result<bool> {
    let mut reader = open_snapshot(file)?;
    while let Some(item) = reader.next_item()? {
        if matches!(item, SnapshotItem::Node(node) if node.path == path) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Checks each item before it writes it.
struct CheckedWriter<D: Disk> {
    writer: SnapshotWriter<D>,
    checker: SnapshotChecker,
}

impl<D: Disk> CheckedWriter<D> {
    fn write(&mut self, item: &SnapshotItem<'_>) -> Result<()> {
        self.checker.check(item).context(DAMAGED)?;
        match item {
            SnapshotItem::Session(session, timeout) => self.writer.session(*session, *timeout)?,
            SnapshotItem::Acl(id, list) => self.writer.acl(*id, &list.to_vec())?,
            SnapshotItem::Node(node) => self.writer.node(node)?,
            SnapshotItem::End(_) => unreachable!("`finish` writes the trailer"),
        }
        Ok(())
    }

    fn write_acl(&mut self, id: i64, list: &[Acl]) -> Result<()> {
        self.checker.add_acl(id, list);
        Ok(self.writer.acl(id, list)?)
    }

    /// `expected` is the server's digest, if the copy has all of its znodes.
    fn finish(mut self, zxid: Zxid, expected: Option<SnapshotDigest>) -> Result<CopiedSnapshot> {
        let trailer = SnapshotTrailer { digest: expected, ..SnapshotTrailer::default() };
        self.checker.check(&SnapshotItem::End(trailer)).context(DAMAGED)?;
        let SnapshotSummary { state, without_acl, has_wrong_digest, .. } =
            self.checker.finish(Some(zxid));
        if let Some(path) = without_acl {
            bail!("{DAMAGED}: the ACL of {path:?} is missing");
        }
        let digest = SnapshotDigest { zxid, version: TxnDigest::VERSION, tree: state.digest };
        let file = self.writer.finish(Some(digest), Some(zxid))?;
        Ok(CopiedSnapshot { file, state, is_suspect: has_wrong_digest })
    }
}

const DAMAGED: &str = "the server's snapshot is damaged";
