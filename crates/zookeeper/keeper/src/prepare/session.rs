//! Prepares the closing of a session.

use super::{PrepareResult, WritePreparer, put_txn_body};
use jute::Reader;
use std::collections::BTreeSet;
use wire::{EncodedStringList, OpCode, Txn, ZnodeLifetime};

impl WritePreparer<'_> {
    /// closeSession: lists the session's ephemeral znodes, in deletion order.
    pub(crate) fn close_session(&mut self, out: &mut Vec<u8>) -> PrepareResult<OpCode> {
        let mut paths = self.ephemerals();
        for path in &paths {
            if let Some((parent_path, _)) = wire::parent_and_name(path)
                && let (Ok(parent), Ok(node)) =
                    (self.pending_node(parent_path), self.pending_node(path))
            {
                self.record_deletion((path, &node), (parent_path, parent));
            }
        }
        let mut raw = Vec::new();
        let listed = if self.config.close_session_txn {
            let size_max = self.size_max.min(self.config.field_size_max);
            truncate_path_list(&mut paths, size_max.saturating_sub(CLOSE_OVERHEAD));
            Txn::encode_paths(&mut raw, &paths);
            EncodedStringList::decode(&mut Reader::new(&raw)).expect("written above")
        } else {
            None
        };
        Ok(put_txn_body(out, &Txn::CloseSession { paths: listed }, false))
    }

    /// The session's ephemeral znodes once all pending changes are applied, with siblings in name
    /// order.
    fn ephemerals(&self) -> Vec<String> {
        let mut paths: Vec<String> =
            self.changes.ephemerals_created(self.session).map(str::to_owned).collect();
        if paths.is_empty() && self.tree.ephemeral_usage(self.session).count == 0 {
            return paths;
        }
        paths.extend(self.tree.ephemerals(self.session));
        // A pending change may delete the znode, or replace it with one that has another owner.
        paths.retain(|path| {
            self.changes.pending_znode(path).is_none_or(|node| {
                let owner = node.map(|node| self.config.owners.kind(node.stat.ephemeral_owner));
                owner == Some(ZnodeLifetime::Ephemeral(self.session))
            })
        });
        paths.sort_unstable();
        paths.dedup();
        paths
    }
}

/// Drops paths until the encoded list has at most `size_max` bytes.
///
/// The session still ends in one transaction, because every server deletes all of a session's
/// znodes, listed or not. The list exists for a replay onto a fuzzy snapshot, which must update the
/// parents of znodes that the snapshot lacks. One path for each parent is enough for that. Our own
/// snapshots need no list at all, because they keep the znodes that the list omits.
fn truncate_path_list(paths: &mut Vec<String>, size_max: usize) {
    let encoded_size = |path: &String| 4 + path.len();
    if paths.iter().map(encoded_size).sum::<usize>() <= size_max {
        return;
    }
    let (mut parents, mut room) = (BTreeSet::new(), size_max);
    paths.retain(|path| {
        let parent = wire::parent_and_name(path).map_or("", |(parent, _)| parent);
        let stays = encoded_size(path) <= room && !parents.contains(parent);
        if stays {
            room -= encoded_size(path);
            parents.insert(parent.to_owned());
        }
        stays
    });
}

/// The size of the transaction without its paths: the header, the count and the digest.
const CLOSE_OVERHEAD: usize = 48;
