//! Copy-on-write state for exact walks: nodes as they were when the walk began.
//!
//! When a node changes for the first time after the walk began, the tree first saves the node's old
//! state here, unless the walk has already listed the node. Memory is therefore needed only for
//! nodes that change while the walk is in progress. That can be all of them, so a host may limit
//! it, at the price of walks that must start over.

use crate::acl_cache::AclCache;
use crate::nodes::NodeStore;
use base::Zxid;
use std::borrow::Cow;
use std::collections::BTreeMap;
use wire::{NodeRecord, StatPersisted};

/// The saved state of one walk.
#[derive(Debug)]
pub(crate) struct WalkBeforeImages {
    /// The last transaction that the walk shows. Nodes that were created later are omitted.
    start: Zxid,
    /// One bit per node slot, set once the walk has listed the node in that slot. If the slot is
    /// reused, its bit is stale. But that bit is never read, because the new node was created after
    /// the walk began and is omitted anyway.
    emitted: Vec<u64>,
    /// Nodes that were changed or deleted and are not listed yet, by path.
    saved: BTreeMap<String, NodeBeforeImage>,
    /// The estimated memory of `saved`.
    bytes: usize,
    /// Whether `saved` was dropped, so that the walk can never be completed.
    is_abandoned: bool,
}

#[derive(Debug)]
struct NodeBeforeImage {
    data: Option<Box<[u8]>>,
    acl_id: i64,
    stat: StatPersisted,
}

impl WalkBeforeImages {
    pub(crate) fn new(start: Zxid) -> WalkBeforeImages {
        WalkBeforeImages {
            start,
            emitted: Vec::new(),
            saved: BTreeMap::new(),
            bytes: 0,
            is_abandoned: false,
        }
    }

    pub(crate) fn memory(&self) -> usize {
        self.bytes
    }

    pub(crate) fn abandon(&mut self) {
        *self = WalkBeforeImages { is_abandoned: true, ..WalkBeforeImages::new(self.start) };
    }

    pub(crate) fn is_abandoned(&self) -> bool {
        self.is_abandoned
    }

    /// Saves a node that is about to change, if the walk still has to list it.
    pub(crate) fn save(&mut self, nodes: &NodeStore, acls: &AclCache, node: u32) {
        let stat = nodes.stat(node);
        if stat.czxid > self.start.0 || self.is_emitted(node) || self.is_abandoned {
            return;
        }
        let mut path = String::new();
        nodes.push_path(node, &mut path);
        self.saved.entry(path).or_insert_with_key(|path| {
            let data = nodes.blob(node).data.map(Box::from);
            let image = NodeBeforeImage { data, acl_id: acls.id(nodes.record(node).acl), stat };
            self.bytes += image.memory(path);
            image
        });
    }

    /// Lists the node in this slot as it was when the walk began. Returns its size in bytes.
    pub(crate) fn emit_node(
        &mut self,
        node: u32,
        now: NodeRecord<'_>,
        list: &mut impl FnMut(NodeRecord<'_>),
    ) -> usize {
        if now.stat.czxid > self.start.0 {
            return 0;
        }
        self.mark_emitted(node);
        match self.saved.remove(&*now.path) {
            Some(saved_node) => {
                self.bytes -= saved_node.memory(&now.path);
                saved_node.emit(&now.path, list)
            }
            None => {
                let size = record_size(&now);
                list(now);
                size
            }
        }
    }

    /// Lists the deleted nodes, parents first. They are listed after all other nodes. Returns
    /// whether more remain to be listed.
    pub(crate) fn emit_deleted(
        &mut self,
        nodes_max: usize,
        size_max: usize,
        list: &mut impl FnMut(NodeRecord<'_>),
    ) -> bool {
        let (mut nodes, mut size) = (0, 0);
        while nodes < nodes_max
            && size < size_max
            && let Some((path, node)) = self.saved.pop_first()
        {
            self.bytes -= node.memory(&path);
            size += node.emit(&path, list);
            nodes += 1;
        }
        !self.is_done()
    }

    /// Whether no deleted nodes remain to be listed.
    pub(crate) fn is_done(&self) -> bool {
        self.saved.is_empty() && !self.is_abandoned
    }

    #[inline]
    pub(crate) fn mark_emitted(&mut self, node: u32) {
        let (word, bit) = bit_position(node);
        if self.emitted.len() <= word {
            self.emitted.resize(word + 1, 0);
        }
        self.emitted[word] |= bit;
    }

    pub(crate) fn is_emitted(&self, node: u32) -> bool {
        let (word, bit) = bit_position(node);
        self.emitted.get(word).is_some_and(|word| word & bit != 0)
    }
}

impl NodeBeforeImage {
    fn memory(&self, path: &str) -> usize {
        IMAGE_MEMORY + path.len() + self.data.as_deref().map_or(0, <[u8]>::len)
    }

    fn emit(self, path: &str, list: &mut impl FnMut(NodeRecord<'_>)) -> usize {
        let NodeBeforeImage { data, acl_id, stat } = self;
        let record = NodeRecord { path: Cow::Borrowed(path), data: data.as_deref(), acl_id, stat };
        let size = record_size(&record);
        list(record);
        size
    }
}

fn record_size(record: &NodeRecord<'_>) -> usize {
    record.path.len() + record.data.map_or(0, <[u8]>::len)
}

/// The word index and the bit mask of a node.
fn bit_position(node: u32) -> (usize, u64) {
    (node as usize / 64, 1 << (node % 64))
}

/// The memory of a saved node apart from its path and data, in a map that is half full.
const IMAGE_MEMORY: usize = 256;
