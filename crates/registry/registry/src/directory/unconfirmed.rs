//! Failures that only this agent has seen, and that it may have seen because it is cut off.
//!
//! An agent that is cut off declares all others dead, and would have no instance left to offer. So
//! the guard covers such hosts even if it is off, until the agent is in contact with others again.

use super::ServiceDirectory;
use crate::contract::WatchTopic;
use base::Time;

impl ServiceDirectory {
    /// Call it before the host's membership state becomes `Failed`.
    pub(crate) fn add_unconfirmed_failure(&mut self, name: &str) {
        self.unconfirmed_failures.insert(name.into());
    }

    pub(crate) fn has_unconfirmed_failures(&self) -> bool {
        !self.unconfirmed_failures.is_empty()
    }

    pub(crate) fn is_failure_unconfirmed(&self, name: &str) -> bool {
        self.unconfirmed_failures.contains(name)
    }

    pub(crate) fn confirm_failures(&mut self, now: Time) -> Vec<WatchTopic> {
        if !self.has_unconfirmed_failures() {
            return Vec::new();
        }
        self.index += 1;
        for name in std::mem::take(&mut self.unconfirmed_failures) {
            self.mark_host_dirty(&name);
        }
        self.reevaluate_dirty(now)
    }

    /// Whether the guard may offer the instances of this host if it is lost.
    pub(super) fn is_covered_by_guard(&self, name: &str) -> bool {
        self.health.has_guard || self.unconfirmed_failures.contains(name)
    }
}
