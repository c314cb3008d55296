//! The sending side: walks the tree and encodes it in chunks.

use super::{END_MARK, END_SIGNATURE};
use base::Zxid;
use bytes::Bytes;
use jute::{Encode, Writer, put_int, put_long, put_string};
use tree::{SnapshotTraversal, Tree};

/// Sends a tree that may change during the transfer. Writes continue between chunks, so the stream
/// holds everything that was applied when the stream began, and possibly some later changes. The
/// receiver gets the later changes again as transactions and reapplies them. Dropping the sender
/// releases its cursor in the tree.
#[derive(Debug)]
pub struct SnapshotSender {
    walk: SnapshotTraversal,
    section: NextSectionToEncode,
}

/// What to encode next: a count, an element by its position, or nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum NextSectionToEncode {
    SessionCount,
    Session(usize),
    AclCount,
    Acl(usize),
    Nodes,
    Ended,
}

impl SnapshotSender {
    /// Begins a stream of the tree's current state. Any number of senders and snapshots may run
    /// concurrently.
    #[must_use]
    pub fn new(tree: &Tree) -> SnapshotSender {
        SnapshotSender { walk: tree.begin_walk(), section: NextSectionToEncode::SessionCount }
    }

    /// The last zxid that was applied when the stream began, for the SNAP packet.
    #[must_use]
    pub fn zxid(&self) -> Zxid {
        self.walk.start
    }

    /// About the size of a stream of this tree, in bytes.
    #[must_use]
    pub fn expected_bytes(tree: &Tree) -> u64 {
        tree.approximate_data_size() + tree.node_count() as u64 * NODE_STREAM_BYTES
    }

    /// Whether the stream holds no later changes. The tree then keeps the old version of each znode
    /// that changes before the stream has reached it.
    #[must_use]
    pub fn is_exact(&self) -> bool {
        self.walk.exact_digest().is_some()
    }

    /// The next chunk of the stream. Its size is `target_bytes`, plus up to a MiB more. Returns
    /// `None` at the end of the stream, and also if the tree was replaced or has abandoned the
    /// walk. Then [`SnapshotSender::is_complete`] is false, and the caller must close the link,
    /// because the receiver cannot know that the stream is incomplete.
    pub fn next_chunk(&mut self, tree: &Tree, target_bytes: usize) -> Option<Bytes> {
        let mut out = Vec::new();
        while out.len() < target_bytes.max(1) && self.section != NextSectionToEncode::Ended {
            if !self.encode_next_element(tree, &mut out) {
                return None;
            }
        }
        (!out.is_empty()).then(|| Bytes::from(out))
    }

    /// Whether the whole stream was returned.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.section == NextSectionToEncode::Ended
    }

    /// Encodes the next element, or the next few nodes. Returns false if the tree was replaced.
    fn encode_next_element(&mut self, tree: &Tree, out: &mut Vec<u8>) -> bool {
        let SnapshotTraversal { sessions, acls, .. } = &self.walk;
        self.section = match self.section {
            NextSectionToEncode::SessionCount => {
                put_int(out, count_as_i32(sessions.len()));
                NextSectionToEncode::Session(0)
            }
            NextSectionToEncode::Session(at) => match sessions.get(at) {
                Some((session, timeout_ms)) => {
                    put_long(out, session.0);
                    put_int(out, *timeout_ms);
                    NextSectionToEncode::Session(at + 1)
                }
                None => NextSectionToEncode::AclCount,
            },
            NextSectionToEncode::AclCount => {
                put_int(out, count_as_i32(acls.len()));
                NextSectionToEncode::Acl(0)
            }
            NextSectionToEncode::Acl(at) => match acls.get(at) {
                Some((id, list)) => {
                    Writer::new(out).long(*id).vector(list);
                    NextSectionToEncode::Acl(at + 1)
                }
                None => NextSectionToEncode::Nodes,
            },
            NextSectionToEncode::Nodes => return self.encode_nodes(tree, out),
            NextSectionToEncode::Ended => NextSectionToEncode::Ended,
        };
        true
    }

    fn encode_nodes(&mut self, tree: &Tree, out: &mut Vec<u8>) -> bool {
        let traversal = &mut self.walk;
        if tree.walk_next(traversal, NODES_PER_STEP, &mut |node| node.encode(out)) {
            return true;
        }
        if traversal.is_done() {
            put_string(out, END_MARK);
            put_string(out, END_SIGNATURE);
            if traversal.exact_digest().is_some() {
                put_long(out, traversal.start.0);
            }
            self.section = NextSectionToEncode::Ended;
        }
        traversal.is_done()
    }
}

fn count_as_i32(n: usize) -> i32 {
    i32::try_from(n).expect("counts are bounded by memory far below 2^31")
}

/// The number of nodes encoded between checks of the chunk size.
const NODES_PER_STEP: usize = 16;
/// The size of a node in the stream, apart from its path and data.
const NODE_STREAM_BYTES: u64 = 76;
