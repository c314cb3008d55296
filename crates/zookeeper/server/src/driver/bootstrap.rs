//! The driver's part in founding an ensemble.

use super::MemberDriver;

impl MemberDriver {
    /// Sets when the member founds an ensemble if it has no data.
    pub(crate) fn set_bootstrap(&mut self, bootstrap: broadcast::BootstrapPolicy) {
        if !self.has_stopped {
            self.member.set_bootstrap(self.clock.now(), bootstrap, &mut self.outputs);
            self.perform_outputs();
            self.peers.flush();
        }
    }

    /// Whether the member has an ensemble's identity or transactions.
    pub(crate) fn has_ensemble(&self) -> bool {
        self.member.membership_status().is_some_and(|relations| relations.identity.is_some())
            || self.shared.tree().last_txn().counter() > 0
    }
}
