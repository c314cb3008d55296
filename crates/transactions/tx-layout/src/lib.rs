//! The znodes of distributed transactions, and what becomes of them when writes are lost.
//!
//! All of them are below one *root*, whose data is the *domain*, a part of each branch's name. The
//! constants of this crate name the root's children, and [`SagaKind`] names the parents of sagas.
//! Every path in this crate is relative to the root, and has no leading slash.
//!
//! A transaction without a commit record counts as aborted, which is true only in an unbroken
//! history. A saga, too, may have gone further than an old record of it says. So:
//!
//! | after | outcomes | unfinished sagas |
//! |---|---|---|
//! | a restore | are dropped, and the root gets a new domain: [`kept_by_restore`] | are suspended |
//! | a recovery, or an older disk | stay, and the root lists [`LostEpochs`] | are suspended |
//!
//! Coordinators leave the branches of other domains and of lost epochs to an operator.

mod lost_epochs;
mod restore;
mod sagas;

pub use lost_epochs::{LostEpochs, first_epoch_after_recovery};
pub use restore::{KeptZnode, KeptZnodes, kept_by_restore, suspended_sagas};
pub use sagas::{SagaKind, SagaPlace};

/// `live/c-N` is ephemeral: the process with epoch N may record commits.
pub const LIVE: &str = "live";
/// `leases/N` has the first number of epoch N. Its version counts heartbeats.
pub const LEASES: &str = "leases";
/// Its data are the [`LostEpochs`].
pub const LOST: &str = "lost";
/// `log/N/M` has the outcome of transaction N-M.
pub const LOG: &str = "log";
/// `outcomes/N` has the outcomes of epoch N after their records are deleted.
pub const OUTCOMES: &str = "outcomes";
/// `reports/N-M` has a report for the operator about transaction N-M.
pub const REPORTS: &str = "reports";
/// `errors/N` is ephemeral, and has the errors of process N in finishing branches.
pub const ERRORS: &str = "errors";
/// It is written before a read that must not miss a record.
pub const FENCE: &str = "fence";
/// `keys/XX/HASH` is the idempotency key of a transaction.
pub const KEYS: &str = "keys";
/// Its children have the steps that transactions have sent to services.
pub const CALLS: &str = "calls";

/// The number of characters in a domain.
pub const DOMAIN_LENGTH: usize = 8;
/// Five bits per character. Letters and digits that look alike are omitted.
pub const DOMAIN_ALPHABET: &[u8; 32] = b"abcdefghijkmnpqrstuvwxyz23456789";

/// Whether a znode with this data and these children is a root. The roots of all releases have the
/// children that it asks for.
pub fn is_root(data: &[u8], has_child: impl Fn(&str) -> bool) -> bool {
    data.len() == DOMAIN_LENGTH
        && data.iter().all(u8::is_ascii_alphanumeric)
        && [LIVE, LOG, REPORTS, FENCE].into_iter().all(has_child)
}

/// A new domain for a restored root. Members that restore with the same seed get the same one.
#[must_use]
pub fn domain_from_seed(seed: u64) -> [u8; DOMAIN_LENGTH] {
    let mut rng = base::Rng::new(seed);
    std::array::from_fn(|_| *rng.pick(DOMAIN_ALPHABET))
}

/// The lowest epoch that has not been assigned, from the stat of [`LIVE`].
#[must_use]
pub fn next_epoch(cversion: i32, num_children: i32) -> u64 {
    // `cversion` counts both creations and deletions, and an epoch is a number of creations.
    u64::try_from(i32::midpoint(cversion, num_children)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::{FENCE, LOG, domain_from_seed, is_root};

    #[test]
    fn a_root_needs_a_domain_and_its_children() {
        assert!(is_root(&domain_from_seed(1), |_| true));
        assert!(is_root(b"abcdefgh", |name| ["live", "log", "reports", "fence"].contains(&name)));
        assert!(!is_root(b"abcdefgh", |name| [LOG, FENCE].contains(&name)));
        assert!(!is_root(b"abcdefg", |_| true));
        assert!(!is_root(b"abcd efg", |_| true));
    }
}
