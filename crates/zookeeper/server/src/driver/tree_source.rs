//! Streams the tree to another member in chunks, while the server continues to serve clients.
//!
//! The tree is locked for one chunk at a time, so writes never wait for the whole stream.

use crate::peers::ChunkSource;
use crate::state::shared::TreeAndConnections;
use bytes::Bytes;
use node::SnapshotSender;
use std::sync::Arc;

/// A stream of the shared tree.
pub(crate) struct TreeChunkSource {
    shared: Arc<TreeAndConnections>,
    sender: SnapshotSender,
    rests: bool,
    expected_bytes: u64,
}

impl TreeChunkSource {
    /// Starts streaming the current tree. With `rests`, the stream pauses between chunks to leave
    /// time for clients.
    pub(crate) fn begin(connections: &Arc<TreeAndConnections>, rests: bool) -> TreeChunkSource {
        let tree = connections.tree();
        let (sender, expected_bytes) =
            (SnapshotSender::new(&tree), SnapshotSender::expected_bytes(&tree));
        TreeChunkSource { shared: Arc::clone(connections), sender, rests, expected_bytes }
    }
}

impl ChunkSource for TreeChunkSource {
    fn next_chunk(&mut self, size_max: usize) -> Result<Option<Bytes>, String> {
        let chunk = self.sender.next_chunk(&self.shared.tree(), size_max);
        if chunk.is_none() && !self.sender.is_complete() {
            return Err(INCOMPLETE.to_owned());
        }
        Ok(chunk)
    }

    fn expected_bytes(&self) -> u64 {
        self.expected_bytes
    }

    fn holds_memory(&self) -> bool {
        self.sender.is_exact()
    }

    fn pauses_between_chunks(&self) -> bool {
        self.rests
    }
}

const INCOMPLETE: &str =
    "the tree was replaced while it was being sent, or more of it changed than fits in memory";

#[cfg(test)]
mod tests {
    use super::TreeChunkSource;
    use crate::peers::ChunkSource;
    use crate::state::shared::{MemberSharedState, TreeAndConnections};
    use base::Zxid;
    use node::{SharedTreeAccess, SnapshotProgress, SnapshotReceiver};
    use std::sync::Arc;
    use tree::Tree;
    use wire::EphemeralOwnerCodec;

    const CONFIG: tree::Config = tree::Config {
        digest: true,
        owners: EphemeralOwnerCodec { extended_types: true, emulate_353_ttl: false },
    };

    #[test]
    fn stream_reproduces_the_tree_and_fails_if_it_is_replaced() {
        let connections = Arc::new(TreeAndConnections::new(Tree::new(CONFIG)));
        let mut source = TreeChunkSource::begin(&connections, true);
        let mut receiver = SnapshotReceiver::new(CONFIG, Zxid::ZERO);
        let mut received = None;
        while let Some(chunk) = source.next_chunk(10).unwrap() {
            if let SnapshotProgress::Done { tree, rest } = receiver.feed(chunk).unwrap() {
                assert!(rest.is_empty());
                received = Some(tree);
            }
        }
        assert_eq!(received.unwrap().digest(), connections.tree().digest());
        let mut source = TreeChunkSource::begin(&connections, true);
        assert!(source.next_chunk(1).unwrap().is_some());
        let shared =
            MemberSharedState { shared: Arc::clone(&connections), published: Arc::default() };
        shared.write(|tree, _, _| *tree = Tree::new(CONFIG));
        let mut result = source.next_chunk(1);
        while let Ok(Some(_)) = result {
            result = source.next_chunk(1);
        }
        assert_eq!(result.unwrap_err(), super::INCOMPLETE);
    }
}
