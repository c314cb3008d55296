//! Recognizes the subtrees in which distributed transactions store their outcomes.
//!
//! A transaction without a commit record counts as aborted. An older copy of such a subtree would
//! therefore make coordinators roll back transactions that have committed, so restores skip it.
//! The layout is that of the crate `quorate-tx`.

use crate::{NodeHandle, Tree};

/// Whether a znode with this data and these children is the root of such a subtree.
pub fn is_transaction_root(data: &[u8], has_child: impl Fn(&str) -> bool) -> bool {
    data.len() == DOMAIN_LENGTH
        && data.iter().all(u8::is_ascii_alphanumeric)
        && ["live", "log", "reports", "fence"].into_iter().all(has_child)
}

impl Tree {
    /// The paths of all roots of transactions. The call visits every znode.
    #[must_use]
    pub fn transaction_roots(&self) -> Vec<String> {
        let (mut walk, mut roots) = (self.begin_stats_walk(), Vec::new());
        while self.walk_next(&mut walk, usize::MAX, &mut |node| {
            if let Some(parent) = node.path.strip_suffix("/fence")
                && self.find(parent).is_some_and(|node| self.is_transaction_root(node))
            {
                roots.push(parent.to_owned());
            }
        }) {}
        roots
    }

    /// Whether the path is a root of transactions, or below one. Its znode need not exist.
    pub(crate) fn holds_transactions(&self, path: &str) -> bool {
        let mut names = path.split('/').skip(1);
        std::iter::successors(self.find("/"), |node| self.child(*node, names.next()?))
            .any(|node| self.is_transaction_root(node))
    }

    fn is_transaction_root(&self, node: NodeHandle) -> bool {
        let has_child = |name: &str| self.child(node, name).is_some();
        is_transaction_root(self.data(node).unwrap_or_default(), has_child)
    }
}

/// The root's data is the domain, which is part of the name of each branch.
const DOMAIN_LENGTH: usize = 8;
