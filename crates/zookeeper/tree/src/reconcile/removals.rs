//! Finds the nodes to delete while the caller walks the tree. The walk visits parents first, but
//! the deletes are produced children first.

use crate::reconcile::ReconcileOp;

/// Whether an existing node is kept or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemovalDecision {
    /// The node is kept, unless an ancestor is deleted.
    Keep,
    /// The node is deleted, with all its descendants.
    Delete,
    /// The node belongs to a session. It is kept, and so are its ancestors.
    Ephemeral,
}

/// The nodes that are to be deleted once all their children have been visited. There is at most one
/// such node per level.
#[derive(Debug, Default)]
pub struct DeletePlanner {
    pending: Vec<PendingDelete>,
    /// The number of ephemeral nodes visited.
    pub ephemerals: usize,
}

#[derive(Debug)]
struct PendingDelete {
    path: String,
    version: i32,
    /// Whether an ephemeral node is below it.
    is_kept: bool,
}

impl DeletePlanner {
    /// Visits the next node. Nodes must be in pre-order: each after its parent, and its whole
    /// subtree before its next sibling. `version` is the version that the node must have for its
    /// delete to succeed, or -1 for any version.
    pub fn visit(
        &mut self,
        path: &str,
        decision: RemovalDecision,
        version: i32,
        ops: &mut Vec<ReconcileOp>,
    ) {
        while self.pending.last().is_some_and(|last| !is_ancestor(&last.path, path)) {
            self.finish_last_node(ops);
        }
        match decision {
            RemovalDecision::Ephemeral => {
                self.ephemerals += 1;
                self.pending.iter_mut().for_each(|above| above.is_kept = true);
            }
            RemovalDecision::Keep if self.pending.is_empty() => {}
            RemovalDecision::Keep | RemovalDecision::Delete => {
                self.pending.push(PendingDelete { path: path.to_owned(), version, is_kept: false });
            }
        }
    }

    /// Ends the walk, and appends the remaining deletes.
    pub fn end(&mut self, ops: &mut Vec<ReconcileOp>) {
        while !self.pending.is_empty() {
            self.finish_last_node(ops);
        }
    }

    /// Finishes the last node, all of whose children have been listed.
    fn finish_last_node(&mut self, ops: &mut Vec<ReconcileOp>) {
        if let Some(PendingDelete { path, version, is_kept: false }) = self.pending.pop() {
            ops.push(ReconcileOp::Delete { path, version });
        }
    }
}

/// Whether `above` is an ancestor of `path`. Neither may be the root.
pub(crate) fn is_ancestor(above: &str, path: &str) -> bool {
    !above.is_empty() && path.strip_prefix(above).is_some_and(|rest| rest.starts_with('/'))
}
