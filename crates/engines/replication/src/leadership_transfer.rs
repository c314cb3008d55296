//! The progress of a leadership transfer, and its effect on the leader's lease.

use crate::limits::Lease;
use base::NodeId;
use std::time::Duration;

/// The transfers of one leadership.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct LeadershipTransfer {
    /// The target of the transfer in progress, and whether it was asked to take over.
    target: Option<(NodeId, bool)>,
    /// Whether any target was asked to take over. If so, the leader has no lease any more: the
    /// request can reach the target at any time, and voters then elect the target although this
    /// leader is alive.
    has_released: bool,
}

impl LeadershipTransfer {
    /// The target of the transfer in progress.
    #[must_use]
    #[inline]
    pub fn target(&self) -> Option<NodeId> {
        self.target.map(|(node, _)| node)
    }

    /// The target, until it has been asked to take over.
    #[must_use]
    #[inline]
    pub fn pending(&self) -> Option<NodeId> {
        self.target.filter(|(_, is_asked)| !is_asked).map(|(node, _)| node)
    }

    /// Starts a transfer, which replaces the one in progress.
    pub fn begin(&mut self, to: NodeId) {
        self.target = Some((to, false));
    }

    /// Records that the target was asked to take over.
    pub fn release(&mut self, to: NodeId) {
        self.target = Some((to, true));
        self.has_released = true;
    }

    /// Abandons the transfer in progress.
    pub fn cancel(&mut self) {
        self.target = None;
    }

    /// The duration of the lease: how long the voters elect no other leader after they have
    /// acknowledged a heartbeat round.
    #[must_use]
    pub fn lease(&self, lease: Option<Lease>, election_timeout: Duration) -> Option<Duration> {
        let lease = lease.filter(|_| self.target.is_none() && !self.has_released)?;
        // The voters' clocks may run faster, so their timeout may expire that much earlier.
        Some(election_timeout * 100 / (100 + lease.drift_percent))
    }
}
