//! Plans how a running ensemble gets back the keys and the unfinished sagas of a root that it has lost.

use crate::backup::live::NodesByPath;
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
    let mut sources = backup.suspended_sagas(root).sources;
    sources.extend(backup.idempotency_keys(root).into_iter().map(|path| (path.clone(), path)));
    if sources.is_empty() {
        return (steps, count);
    }
    match present.get(destination) {
        // The root has outlived the backup, and knows what has become of these sagas.
        Some(node) if node.data.as_deref() == domain => return (steps, count),
        Some(_) => {}
        None => {
            let domain = tree::transaction_domain(RandomState::new().hash_one(destination));
            steps.push(create(destination.to_owned(), Some(&domain), acl_of(backup, root)));
        }
    }
    for (path, source) in sources {
        let is_present = |path: &str| present.contains_key(&format!("{destination}{path}"));
        let is_saga = path.contains("/suspended/");
        // An operator may have resumed it after an earlier restore.
        if is_present(&path) || is_saga && is_present(&path.replacen("/suspended/", "/open/", 1)) {
            continue;
        }
        let source = format!("{root}{source}");
        let data = backup.find(&source).and_then(|node| backup.data(node));
        steps.push(create(format!("{destination}{path}"), data, acl_of(backup, &source)));
        count += usize::from(is_saga);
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
