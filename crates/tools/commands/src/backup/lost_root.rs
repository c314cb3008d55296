//! Plans how a running ensemble gets back the keys and the unfinished sagas of a root that it has lost.

use crate::backup::live::NodesByPath;
use node::migration::transactions::kept_by_restore;
use quorate_client::{Acl, Bytes};
use std::hash::{BuildHasher, RandomState};
use tree::Tree;
use tree::reconcile::ReconcileOp;
use wire::ZnodeLifetime;

/// The steps that add the idempotency keys of `root` in the backup to `destination`, and its sagas
/// as suspended. Also returns the number of those sagas.
pub(super) fn lost_root_steps(
    backup: &Tree,
    root: &str,
    destination: &str,
    present: &NodesByPath,
) -> (Vec<ReconcileOp>, usize) {
    let domain = backup.find(root).and_then(|node| backup.data(node));
    let (mut steps, mut count) = (Vec::new(), 0);
    let kept = kept_by_restore(backup, root);
    if kept.is_empty() {
        return (steps, count);
    }
    match present.get(destination) {
        // The root has outlived the backup, and knows what has become of these sagas.
        Some(node) if node.data.as_deref() == domain => return (steps, count),
        Some(_) => {}
        None => {
            let domain = tx_layout::domain_from_seed(RandomState::new().hash_one(destination));
            steps.push(create(destination.to_owned(), Some(&domain), acl_of(backup, root)));
        }
    }
    let is_present = |path: &str| present.contains_key(&format!("{destination}/{path}"));
    for (path, znode) in kept {
        // An operator may have resumed a saga after an earlier restore.
        if is_present(&path) || znode.open_path.as_deref().is_some_and(is_present) {
            continue;
        }
        let source = format!("{root}/{}", znode.source);
        let data = backup.find(&source).and_then(|node| backup.data(node));
        steps.push(create(format!("{destination}/{path}"), data, acl_of(backup, &source)));
        count += usize::from(znode.is_saga());
    }
    (steps, count)
}

fn acl_of(backup: &Tree, path: &str) -> Vec<Acl> {
    backup.find(path).and_then(|node| backup.acl(node)).map_or_else(Acl::open, <[Acl]>::to_vec)
}

fn create(path: String, data: Option<&[u8]>, acl: Vec<Acl>) -> ReconcileOp {
    let data = data.map(Bytes::copy_from_slice);
    ReconcileOp::Create { path, data, acl, kind: ZnodeLifetime::Persistent }
}
