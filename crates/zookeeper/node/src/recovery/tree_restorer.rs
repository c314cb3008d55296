//! The target into which a recovery feeds a snapshot and the log.

use super::close_orphan_sessions;
use crate::recent::{RecentEntries, RecentEntryLimits};
use base::{SessionId, Zxid};
use broadcast::ItemBytes;
use storage::{RestoreStart, RestoreTarget, SnapshotTrailer};
use tree::{Tree, TreeBuilder};
use wire::{EncodedAclList, NodeRecord, TxnDigest, TxnRecord};

/// Builds the tree from the parts of a snapshot, and then applies transactions to it.
pub(crate) struct TreeRestorer<'a> {
    config: tree::Config,
    builder: Option<TreeBuilder>,
    pub(crate) tree: Option<Tree>,
    recent: RecentEntries,
    /// The bytes of log that were replayed since the last check for fragmentation.
    unchecked_bytes: usize,
    snapshot_loaded: &'a mut dyn FnMut(),
}

impl<'a> TreeRestorer<'a> {
    pub(crate) fn new(
        config: tree::Config,
        recent: RecentEntryLimits,
        snapshot_loaded: &'a mut dyn FnMut(),
    ) -> TreeRestorer<'a> {
        let recent = RecentEntries::new(recent);
        TreeRestorer {
            config,
            builder: None,
            tree: None,
            recent,
            unchecked_bytes: 0,
            snapshot_loaded,
        }
    }

    fn builder(&mut self) -> &mut TreeBuilder {
        self.builder.get_or_insert_with(|| TreeBuilder::bulk(self.config))
    }

    pub(super) fn finish(self) -> (Tree, Vec<(Zxid, ItemBytes)>) {
        let mut tree = self.tree.unwrap_or_else(|| Tree::new(self.config));
        close_orphan_sessions(&mut tree);
        (tree, self.recent.into_entries())
    }
}

impl RestoreTarget for TreeRestorer<'_> {
    type Error = tree::RestoreError;

    fn begin(&mut self, start: RestoreStart) -> Result<(), Self::Error> {
        self.builder = None;
        self.recent.clear();
        self.tree = match start {
            RestoreStart::Snapshot(_) => None,
            RestoreStart::Empty => Some(Tree::new(self.config)),
        };
        Ok(())
    }

    fn session(&mut self, session: SessionId, timeout_ms: i32) -> Result<(), Self::Error> {
        self.builder().session(session, timeout_ms);
        Ok(())
    }

    fn acl(&mut self, id: i64, acl: &EncodedAclList<'_>) -> Result<(), Self::Error> {
        self.builder().acl(id, acl.to_vec());
        Ok(())
    }

    fn node(&mut self, node: &NodeRecord<'_>) -> Result<(), Self::Error> {
        self.builder().node(node)
    }

    fn digest_function(&self) -> fn(&NodeRecord<'_>) -> u32 {
        |node| tree::digest_of(&node.path, node.data, &node.stat)
    }

    fn idle_work(&mut self) -> Box<dyn FnMut() -> bool + Send> {
        let reserve = self.builder().reserve();
        Box::new(move || reserve.refill())
    }

    fn node_with_digest(&mut self, node: &NodeRecord<'_>, digest: u32) -> Result<(), Self::Error> {
        self.builder().node_with_digest(node, digest)
    }

    fn snapshot_done(&mut self, zxid: Zxid, trailer: &SnapshotTrailer) -> Result<(), Self::Error> {
        let builder = self.builder.take().unwrap_or_else(|| TreeBuilder::new(self.config));
        let mut tree = builder.finish(zxid)?;
        // A snapshot that was taken while the tree was still fuzzy has no valid digest. Its digest
        // is stored with zxid 0, so ignore such a digest.
        let digest = trailer.digest.filter(|digest| digest.zxid > Zxid::ZERO);
        match digest.filter(|digest| digest.version == TxnDigest::VERSION) {
            Some(digest) => drop(tree.expect_digest(digest.zxid, digest.tree)),
            // Like a tree received from another member, this tree may contain changes later than
            // its zxid. Digest checks therefore start only once a transaction's digest has matched.
            None => tree.expect_fuzzy(),
        }
        self.tree = Some(tree);
        (self.snapshot_loaded)();
        Ok(())
    }

    fn txn(&mut self, txn: &TxnRecord<'_>, payload: &[u8]) -> Result<(), Self::Error> {
        let tree = self.tree.get_or_insert_with(|| Tree::new(self.config));
        // Records up to the snapshot's zxid are passed in too. They are skipped, because only later
        // records can safely be reapplied.
        let at = Zxid(txn.header.zxid);
        if at > tree.last_zxid() {
            tree.replay(txn);
            self.recent.push(at, payload);
            self.unchecked_bytes += payload.len();
        }
        // ZooKeeper's log can be longer than the memory, and can change every znode's size.
        let tolerated = (tree.memory() / 16).max(FRAGMENTED_BYTES_MIN);
        if self.unchecked_bytes > tolerated {
            self.unchecked_bytes = 0;
            if tree.reclaimable_bytes() > tolerated {
                while tree.compact_next_nodes() {}
            }
        }
        Ok(())
    }
}

/// A replay does not compact the tree to free less than this.
const FRAGMENTED_BYTES_MIN: usize = 1 << 20;
