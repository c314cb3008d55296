//! Recognizes the subtrees in which distributed transactions store their outcomes.
//!
//! A transaction without a commit record counts as aborted. An older copy of such a subtree would
//! therefore make coordinators roll back transactions that have committed, so restores skip it.
//! They keep only its idempotency keys, and its unfinished sagas, in a place where no server
//! continues them. The layout is that of the crates `quorate-tx` and `tx-server`.

use crate::{NodeHandle, Tree};
use std::collections::{BTreeMap, BTreeSet};

/// A new domain for a root. Coordinators leave the branches of other domains to an operator.
#[must_use]
pub fn transaction_domain(seed: u64) -> [u8; DOMAIN_LENGTH] {
    let mut rng = base::Rng::new(seed);
    std::array::from_fn(|_| *rng.pick(DOMAIN_ALPHABET))
}

/// The znodes that hold the unfinished sagas of a root after a restore.
#[derive(Debug, Default)]
pub struct SuspendedSagas {
    /// For each path below the root, such as `/sagas/suspended/NAME`, the path below the root of the
    /// znode whose data and ACL it gets. Parents come first.
    pub sources: BTreeMap<String, String>,
    /// The number of sagas.
    pub count: usize,
}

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

    /// Where a restore keeps the sagas of this root that are open, or are suspended already.
    #[must_use]
    pub fn suspended_sagas(&self, root: &str) -> SuspendedSagas {
        let mut sagas = SuspendedSagas::default();
        for kind in SAGA_KINDS {
            let parent = format!("/{kind}/suspended");
            let mut of_kind = BTreeMap::new();
            for source in [parent.clone(), format!("/{kind}/open")] {
                let Some(node) = self.find(&format!("{root}{source}")) else { continue };
                for name in self.children(node) {
                    of_kind.insert(format!("{parent}/{name}"), format!("{source}/{name}"));
                }
            }
            if !of_kind.is_empty() {
                sagas.count += of_kind.len();
                sagas.sources.append(&mut of_kind);
                sagas.sources.insert(format!("/{kind}"), format!("/{kind}"));
                sagas.sources.insert(parent, format!("/{kind}"));
            }
        }
        sagas
    }

    /// The idempotency keys of this root with their ancestors, as paths below the root. Without
    /// them, a retry after a restore would do its work again.
    #[must_use]
    pub fn idempotency_keys(&self, root: &str) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        let of_sagas = SAGA_KINDS.map(|kind| format!("/{kind}/ended"));
        for store in of_sagas.into_iter().chain(["/keys".to_owned()]) {
            let Some(node) = self.find(&format!("{root}{store}")) else { continue };
            for bucket in self.children(node) {
                let Some(bucket_node) = self.child(node, bucket) else { continue };
                for key in self.children(bucket_node) {
                    insert_with_ancestors(&mut paths, &format!("{store}/{bucket}/{key}"));
                }
            }
        }
        paths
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

fn insert_with_ancestors(paths: &mut BTreeSet<String>, mut path: &str) {
    while !path.is_empty() && paths.insert(path.to_owned()) {
        path = path.rsplit_once('/').map_or("", |(parent, _)| parent);
    }
}

/// The root's data is the domain, which is part of the name of each branch.
const DOMAIN_LENGTH: usize = 8;
/// Characters that `quorate-tx` accepts in a domain.
const DOMAIN_ALPHABET: &[u8] = b"abcdefghijkmnpqrstuvwxyz23456789";
const SAGA_KINDS: [&str; 3] = ["sagas", "messages", "dtm"];
