//! How many changes go into one request.

use crate::reconcile::Step;

/// What a change adds to a request besides its path and data, in bytes: an access list and numbers.
const STEP_SIZE: usize = 128;

/// How many of the next steps go into one request with these limits: at least one. Access lists are
/// changed one by one, for ZooKeeper has no such operation in a multi.
///
/// # Panics
/// If there are no steps.
#[must_use]
pub fn batch_len(steps: &[Step], steps_max: usize, size_max: usize) -> usize {
    if matches!(steps[0], Step::SetAcl { .. }) {
        return 1;
    }
    let mut size = 0;
    let fits = steps.iter().take(steps_max).take_while(|step| {
        size += size_of(step);
        size <= size_max && !matches!(step, Step::SetAcl { .. })
    });
    let len = fits.count().max(1);
    // A node that is made only to be deleted must never be seen.
    let is_pair = |at: usize| {
        matches!(
            steps.get(at - 1..=at),
            Some([Step::Create { path, .. }, Step::Delete { path: gone, .. }]) if path == gone
        )
    };
    if is_pair(len) { len + 1 } else { len }
}

/// About how many bytes a step takes in a request.
fn size_of(step: &Step) -> usize {
    let data = match step {
        Step::Create { data, .. } | Step::Set { data, .. } => data.as_ref().map_or(0, |d| d.len()),
        Step::Delete { .. } | Step::SetAcl { .. } => 0,
    };
    step.path().len() + data + STEP_SIZE
}
