//! The membership state that a reconfiguration is validated against.

use std::collections::BTreeSet;
use wire::quorum::Membership;

/// The members of the ensemble, as the primary sees them.
#[derive(Clone, Debug)]
pub struct ReconfigContext {
    /// The version of the committed configuration.
    pub committed: i64,
    /// The last configuration that was proposed. If it is newer than the committed one, a
    /// reconfiguration is in progress.
    pub last_seen: Membership,
    /// The members that have the primary's whole history, including the primary. They must form a
    /// quorum of the new configuration.
    pub synced: BTreeSet<i64>,
    /// Whether hierarchical quorums (groups) are supported.
    pub knows_groups: bool,
}

/// A callback that returns the membership if this member is the primary of an ensemble. It is
/// called only for a reconfiguration.
pub type ReconfigContextFn<'a> = &'a dyn Fn() -> Option<ReconfigContext>;
