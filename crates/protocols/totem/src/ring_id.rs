//! The id of a ring.

use base::NodeId;
use std::fmt;

/// The id of a ring. A ring is a set of members that pass one token. Two rings have different ids
/// even if they have the same members. The ids of a node's successive rings always increase, even
/// across crashes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RingId {
    /// The ring number.
    pub seq: u64,
    /// The representative: the member with the smallest id, which created the ring.
    pub representative: NodeId,
}

impl fmt::Display for RingId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.seq, self.representative.0)
    }
}
