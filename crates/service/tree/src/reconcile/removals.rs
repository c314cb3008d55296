//! Finds the nodes to delete while the caller walks the tree. The walk visits parents first, but
//! the deletes are produced children first.

use crate::reconcile::Step;

/// Whether an existing node is kept or deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// The node is kept, unless an ancestor is deleted.
    Stays,
    /// The node is deleted, with all its descendants.
    Goes,
    /// The node belongs to a session. It is kept, and so are its ancestors.
    Ephemeral,
}

/// The nodes that are to be deleted once all their children have been visited. There is at most one
/// such node per level.
#[derive(Debug, Default)]
pub struct Removals {
    going: Vec<PendingDelete>,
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

impl Removals {
    /// Visits the next node. Nodes must be in pre-order: each after its parent, and its whole
    /// subtree before its next sibling. `version` is the version that the node must have for its
    /// delete to succeed, or -1 for any version.
    pub fn visit(&mut self, path: &str, fate: Fate, version: i32, steps: &mut Vec<Step>) {
        while self.going.last().is_some_and(|last| !is_above(&last.path, path)) {
            self.close(steps);
        }
        match fate {
            Fate::Ephemeral => {
                self.ephemerals += 1;
                self.going.iter_mut().for_each(|above| above.is_kept = true);
            }
            Fate::Stays if self.going.is_empty() => {}
            Fate::Stays | Fate::Goes => {
                self.going.push(PendingDelete { path: path.to_owned(), version, is_kept: false });
            }
        }
    }

    /// Ends the walk, and appends the remaining deletes.
    pub fn end(&mut self, steps: &mut Vec<Step>) {
        while !self.going.is_empty() {
            self.close(steps);
        }
    }

    /// Finishes the last node, all of whose children have been listed.
    fn close(&mut self, steps: &mut Vec<Step>) {
        if let Some(PendingDelete { path, version, is_kept: false }) = self.going.pop() {
            steps.push(Step::Delete { path, version });
        }
    }
}

/// Whether `above` is an ancestor of `path`. Neither may be the root.
pub(crate) fn is_above(above: &str, path: &str) -> bool {
    !above.is_empty() && path.strip_prefix(above).is_some_and(|rest| rest.starts_with('/'))
}
