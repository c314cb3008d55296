//! What a host asks and tells an engine about its connections and its admission, beyond the inputs
//! and outputs of the contract. The engine's [`PeerLinks`] do the work.

use crate::admission::ConfigFileSummary;
use crate::configuration::Configuration;
use crate::links::PeerLinks;
use base::{Machine, NodeId, Time};
use broadcast::{BootstrapPolicy, Input, MembershipStatus, Output};

/// An engine whose members are connected by [`PeerLinks`]: Raft, Paxos or Totem.
pub trait MeshEngine: Machine<Input = Input, Output = Output> {
    /// This member's connections.
    fn links(&self) -> &PeerLinks;

    /// The same, for the other methods of this trait to change.
    fn links_mut(&mut self) -> &mut PeerLinks;

    /// The configuration that the engine uses for quorums.
    fn members_in_force(&self) -> &Configuration;

    /// Tells the engine what this member's configuration file contains, so that the engine can
    /// compare it with the peers' files.
    fn set_config_summary(&mut self, summary: ConfigFileSummary, out: &mut Vec<Output>);

    /// This member's admission state, and the settings in which its peers differ.
    fn membership_status(&self) -> MembershipStatus {
        self.links().membership_status()
    }

    /// The connected servers that wait to be added to the ensemble.
    fn joining_servers(&self) -> Vec<NodeId> {
        self.links().joining_servers(self.members_in_force())
    }

    /// Sets when this member founds an ensemble if it has no data. Call it right after the start,
    /// and whenever the value changes.
    fn set_bootstrap(&mut self, bootstrap: BootstrapPolicy, now: Time) {
        self.links_mut().admission.set_bootstrap(bootstrap, now);
    }

    /// Takes the addresses of a configuration file that this member has reread.
    fn reload_addresses(&mut self, file: &Configuration) {
        self.links_mut().reload_addresses(file);
    }

    /// Dials the members at their addresses in the log from now on. Call it when an entry has set
    /// newer addresses than those with which the engine was started.
    fn follow_addresses_of_log(&mut self) {
        self.links_mut().addresses.clear();
    }
}
