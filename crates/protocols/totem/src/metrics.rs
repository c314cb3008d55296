//! The metrics of a ring.

use std::time::Duration;

/// A ring's metrics since the member started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct RingMetrics {
    /// Rotations of the token.
    pub rotations: u64,
    /// The duration of the last rotation.
    pub rotation: Duration,
    /// Packets that this member has retransmitted for other members.
    pub resent: u64,
    /// Tokens that this member has retransmitted.
    pub tokens_resent: u64,
    /// How often the token was lost.
    pub tokens_lost: u64,
    /// Rings that were installed.
    pub rings: u64,
}
