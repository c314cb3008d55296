//! The nodes that a [`TreeBuilder`](crate::TreeBuilder) has linked, but not yet added to the index.
//!
//! In a large tree, each addition to the index misses the CPU cache and the TLB. So the nodes wait
//! here, grouped by the part of the index that they belong to, and a whole group is added at once.

use crate::index::{self, SHARDS};
use crate::nodes::NodeStore;

/// The number of groups. With ten million nodes, the tables of one group take 2.4 MB.
const GROUPS: usize = 64;
/// The number of tables of the index per group.
pub(crate) const TABLES_PER_GROUP: usize = SHARDS / GROUPS;
/// The number of nodes whose cache misses the processor is given the chance to overlap.
pub(crate) const RUN_LENGTH: usize = 256;

/// A node whose parent already has a child with the same name.
pub(crate) struct DuplicateNode(pub(crate) u32);

/// The waiting nodes, with their hashes.
pub(crate) struct UnindexedNodes {
    groups: [Vec<(u64, u32)>; GROUPS],
    /// A group is added to the index when it reaches this size.
    group_len_max: usize,
}

impl UnindexedNodes {
    /// Keeps the groups small, so that no call takes longer than a few milliseconds.
    pub(crate) fn bounded() -> UnindexedNodes {
        UnindexedNodes { groups: [const { Vec::new() }; GROUPS], group_len_max: RUN_LENGTH }
    }

    /// Keeps all nodes until [`UnindexedNodes::flush`]. That is fastest, because each table of the
    /// index is then built while it is in the cache.
    pub(crate) fn unbounded() -> UnindexedNodes {
        UnindexedNodes { group_len_max: usize::MAX, ..UnindexedNodes::bounded() }
    }

    /// Queues a linked node. `hash` is [`index::hash_child`] of its parent and name.
    #[inline]
    pub(crate) fn push(
        &mut self,
        nodes: &mut NodeStore,
        hash: u64,
        node: u32,
    ) -> Result<(), DuplicateNode> {
        let group = &mut self.groups[index::shard_of(hash) / TABLES_PER_GROUP];
        group.push((hash, node));
        if group.len() >= self.group_len_max {
            prefetch_and_insert(nodes, group)?;
            group.clear();
        }
        Ok(())
    }

    /// Adds all waiting nodes to the index. Each group is freed at once, so that the next group's
    /// tables can use its memory.
    pub(crate) fn flush(&mut self, nodes: &mut NodeStore) -> Result<(), DuplicateNode> {
        let mut tables = [const { Vec::new() }; TABLES_PER_GROUP];
        for (number, group) in self.groups.iter_mut().map(std::mem::take).enumerate() {
            if group.len() <= RUN_LENGTH {
                prefetch_and_insert(nodes, &group)?;
                continue;
            }
            // One table fits in the fastest cache, and grows only once.
            for (hash, node) in group {
                tables[index::shard_of(hash) % TABLES_PER_GROUP].push((hash, node));
            }
            for (shard, table) in (number * TABLES_PER_GROUP..).zip(&mut tables) {
                nodes.grow_index(shard, table.len());
                insert_into_index(nodes, table)?;
                table.clear();
            }
        }
        Ok(())
    }
}

/// Adds at most [`RUN_LENGTH`] nodes to tables that are probably not in the CPU cache.
fn prefetch_and_insert(nodes: &mut NodeStore, run: &[(u64, u32)]) -> Result<(), DuplicateNode> {
    // This pass almost never finds a twin. It loads the index entries into the cache.
    match run.iter().find(|&&(hash, node)| nodes.has_duplicate(hash, node)) {
        Some(&(_, twin)) => Err(DuplicateNode(twin)),
        None => insert_into_index(nodes, run),
    }
}

fn insert_into_index(nodes: &mut NodeStore, waiting: &[(u64, u32)]) -> Result<(), DuplicateNode> {
    for &(hash, node) in waiting {
        if nodes.has_duplicate(hash, node) {
            return Err(DuplicateNode(node));
        }
        nodes.add_to_index(hash, node);
    }
    Ok(())
}
