//! Finds the nodes that have to go, children first, while somebody walks the tree parents first.

use crate::reconcile::Step;

/// What becomes of a node that is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It stays, unless a node above it goes.
    Stays,
    /// It goes, with all below it.
    Goes,
    /// It belongs to a session. It stays, and so do the nodes above it.
    Ephemeral,
}

/// The nodes that go and whose children are still being listed: one for each level at most.
#[derive(Debug, Default)]
pub struct Removals {
    going: Vec<Going>,
    /// How many ephemeral nodes were met.
    pub ephemerals: usize,
}

#[derive(Debug)]
struct Going {
    path: String,
    version: i32,
    /// Whether an ephemeral node is below it.
    is_kept: bool,
}

impl Removals {
    /// Takes the next node. Each one must come behind its parent, and its whole subtree before the
    /// node's next sibling. `version` is that which may be deleted, or -1.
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
                self.going.push(Going { path: path.to_owned(), version, is_kept: false });
            }
        }
    }

    /// Takes note that there are no more nodes.
    pub fn end(&mut self, steps: &mut Vec<Step>) {
        while !self.going.is_empty() {
            self.close(steps);
        }
    }

    /// All children of the last node were listed.
    fn close(&mut self, steps: &mut Vec<Step>) {
        if let Some(Going { path, version, is_kept: false }) = self.going.pop() {
            steps.push(Step::Delete { path, version });
        }
    }
}

/// Whether a node is somewhere above another one. Neither is the root.
pub(crate) fn is_above(above: &str, path: &str) -> bool {
    !above.is_empty() && path.strip_prefix(above).is_some_and(|rest| rest.starts_with('/'))
}
