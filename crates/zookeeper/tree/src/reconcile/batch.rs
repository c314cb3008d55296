//! Groups steps into requests.

use crate::reconcile::ReconcileOp;

/// The bytes that a step takes in a request besides its path, data and ACL, at most.
const STEP_SIZE: usize = 64;

/// How many of the next steps fit into one request within these limits; at least one. ACL changes
/// are sent individually, because ZooKeeper does not allow them in a multi.
///
/// # Panics
/// If there are no steps.
#[must_use]
pub fn batch_len(ops: &[ReconcileOp], steps_max: usize, size_max: usize) -> usize {
    if matches!(ops[0], ReconcileOp::SetAcl { .. }) {
        return 1;
    }
    let mut size = 0;
    let fits = ops.iter().take(steps_max).take_while(|op| {
        size += request_size(op);
        size <= size_max && !matches!(op, ReconcileOp::SetAcl { .. })
    });
    let len = fits.count().max(1);
    // If a create is followed by a delete of the same path, keep both in one request. Such a pair
    // serves only to raise a sequence counter, and clients must never see its temporary node.
    let is_pair = |at: usize| {
        matches!(
            ops.get(at - 1..=at),
            Some([ReconcileOp::Create { path, .. }, ReconcileOp::Delete { path: gone, .. }]) if path == gone
        )
    };
    if is_pair(len) { len + 1 } else { len }
}

/// An upper bound for the size of a step in a request, in bytes.
#[must_use]
pub fn request_size(op: &ReconcileOp) -> usize {
    let data = match op {
        ReconcileOp::Create { data, .. } | ReconcileOp::Set { data, .. } => {
            data.as_ref().map_or(0, |d| d.len())
        }
        ReconcileOp::Delete { .. } | ReconcileOp::SetAcl { .. } => 0,
    };
    let acl = match op {
        ReconcileOp::Create { acl, .. } | ReconcileOp::SetAcl { acl, .. } => &acl[..],
        ReconcileOp::Set { .. } | ReconcileOp::Delete { .. } => &[],
    };
    let entries = acl.iter().map(|entry| wire::Acl::entry_size(&entry.id.scheme, &entry.id.id));
    op.path().len() + data + entries.sum::<usize>() + STEP_SIZE
}
