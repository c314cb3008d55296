//! The progress of a leadership transfer, and its effect on the leader's lease.

use crate::limits::LeaseConfig;
use base::NodeId;
use std::time::Duration;

/// The transfers that a leader has attempted since it was elected.
#[derive(Clone, Copy, Debug, Default, Hash)]
pub struct LeadershipTransfer {
    /// The target of the transfer in progress, and whether it was asked to take over.
    target: Option<(NodeId, bool)>,
    /// Whether any target was asked to take over. If so, this leader no longer uses a lease: the
    /// request may still reach the target at any time, and the voters would then elect the target
    /// even though this leader is alive.
    has_released: bool,
}

impl LeadershipTransfer {
    /// The target of the transfer in progress.
    #[must_use]
    #[inline]
    pub fn target(&self) -> Option<NodeId> {
        self.target.map(|(node, _)| node)
    }

    /// The target of the transfer in progress, if it has not been asked to take over yet.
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
    pub fn mark_takeover_requested(&mut self, to: NodeId) {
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
    pub fn lease(
        &self,
        lease: Option<LeaseConfig>,
        election_timeout: Duration,
    ) -> Option<Duration> {
        let lease = lease.filter(|_| self.target.is_none() && !self.has_released)?;
        // The voters' clocks may run up to `drift_percent` faster, so their election timeout may
        // expire early. Shorten the lease to match.
        Some(election_timeout * 100 / (100 + lease.drift_percent))
    }
}
