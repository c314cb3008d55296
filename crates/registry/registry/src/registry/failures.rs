//! Tells the failure of other hosts from a failure of this agent's own network.
//!
//! A host's failure is *unconfirmed* if this agent alone has found it silent. The agent keeps the
//! last view of such a host. If it has only one peer to lose, there is no cluster that could
//! contradict it, so its verdict stands.

use super::{Registry, emit_changed};
use crate::contract::{MembershipState, Output, WatchTopic};
use base::Time;

impl Registry {
    /// Reports that no other agent has confirmed the silence of this member. Call it just before
    /// the input that declares the member failed.
    pub fn report_unconfirmed_failure(&mut self, name: &str) {
        let has_other_peer = self.replica.alive_peers().iter().any(|peer| **peer != *name);
        if has_other_peer || self.directory.has_unconfirmed_failures() {
            self.directory.add_unconfirmed_failure(name);
        }
    }

    /// Reports that this agent is not cut off, so the members that it sees as failed have failed.
    pub fn confirm_failures(&mut self, now: Time, out: &mut Vec<Output>) {
        emit_changed(self.directory.confirm_failures(now), out);
    }

    /// The agents in the catalog that have failed or left, except for the unconfirmed failures.
    pub fn dead_owners(&self) -> impl Iterator<Item = &str> {
        self.replica.absent_owners().filter(|name| !self.directory.is_failure_unconfirmed(name))
    }

    /// The agents that own records, but that no membership input has named so far.
    pub fn unnamed_owners(&self) -> impl Iterator<Item = &str> {
        self.replica.unnamed_owners()
    }

    /// Declares the owners failed that have not appeared in the membership in time.
    pub(super) fn fail_missing_owners(&mut self, now: Time) -> Vec<WatchTopic> {
        let missing = self.replica.missing_owners();
        let is_cut_off = missing.len() > 1 && self.replica.alive_peers().is_empty();
        let mut topics = Vec::new();
        for name in missing {
            if is_cut_off {
                self.directory.add_unconfirmed_failure(&name);
            }
            topics.extend(self.directory.apply_membership(now, &name, MembershipState::Failed));
        }
        topics
    }
}
