//! Refuses a host that starts again after another host has taken over its id.
//!
//! ZooKeeper's handshakes identify a member by its id alone. The old host could therefore join
//! while its successor is down, and make the successor's disk look outdated (`generations`).
//!
//! A peer's own server line may differ from this member's line for it: behind NAT, or in another
//! spelling. A difference therefore counts only if a later disk has announced exactly the address
//! that this member lists. Addresses are compared as text, so it does not matter what names resolve
//! to. Two hosts that have the same own line, or a wildcard, cannot be told apart.
//!
//! Deviation: ZooKeeper accepts any host that presents a known id.

use crate::core::CommonMemberState;
use crate::election::ReceivedNotification;
use crate::ensemble::to_server_id;
use crate::state::PeerHistoryReport;
use base::NodeId;
use trace::{Refusal, RefusalReason};
use wire::quorum::{Address, Membership, PeerAddress};

impl CommonMemberState {
    /// The election addresses that the sender's own configuration gives the sender.
    pub(crate) fn announced_addresses(&self, notification: &ReceivedNotification) -> Vec<Address> {
        let Some(text) = &notification.configuration else { return Vec::new() };
        let Some(lines) = self.parse_configuration(text) else { return Vec::new() };
        election_addresses(&lines, notification.from)
    }

    /// Checks the sender of a notification, which has announced these addresses.
    ///
    /// # Errors
    /// If the sender is a replaced host.
    pub(crate) fn check_sender_host(
        &mut self,
        from: NodeId,
        report: &PeerHistoryReport,
        announced: &[Address],
    ) -> Result<(), Refusal> {
        let Some(generation) = disk_generation(report) else { return Ok(()) };
        if self.is_replaced_host(from, generation, announced) {
            self.disk_generations.refused.insert(from, generation);
            return Err(replaced_host_refusal(from));
        }
        if self.disk_generations.refused.get(&from) == Some(&generation) {
            self.disk_generations.refused.remove(&from);
        }
        Ok(())
    }

    /// Checks a learner. It announces no address, but it has sent a notification before.
    ///
    /// # Errors
    /// If the learner is a replaced host.
    pub(crate) fn check_learner_host(
        &self,
        learner: NodeId,
        report: &PeerHistoryReport,
    ) -> Result<(), Refusal> {
        let Some(refused) = self.disk_generations.refused.get(&learner) else { return Ok(()) };
        if disk_generation(report) == Some(*refused) {
            return Err(replaced_host_refusal(learner));
        }
        Ok(())
    }

    /// Whether this configuration gives this member's id to another host, which has served since.
    /// If this member adopted it, it would announce its successor's address as its own.
    pub(crate) fn is_replaced_in(&self, membership: &Membership) -> bool {
        let listed = election_addresses(membership, self.me);
        let own = election_addresses(&self.ensemble.committed, self.me);
        self.has_outdated_disk() && is_elsewhere(&own, &listed)
    }

    fn is_replaced_host(&self, peer: NodeId, generation: u64, announced: &[Address]) -> bool {
        let stored = &self.disk_generations.stored;
        if stored.seen.get(&peer).is_none_or(|latest| generation >= *latest) {
            return false;
        }
        let Some(of_latest_disk) = stored.addresses.get(&peer) else { return false };
        let listed = election_addresses(&self.ensemble.committed, peer);
        let is_latest_disk_listed =
            listed.iter().any(|address| address.to_string().eq_ignore_ascii_case(of_latest_disk));
        is_latest_disk_listed && is_elsewhere(announced, &listed)
    }
}

/// Whether two lines are known to have no address in common.
fn is_elsewhere(own: &[Address], listed: &[Address]) -> bool {
    if own.is_empty() || listed.is_empty() || own.iter().any(Address::is_wildcard) {
        return false;
    }
    !own.iter().any(|address| listed.iter().any(|other| other.is_same(address)))
}

fn election_addresses(lines: &Membership, member: NodeId) -> Vec<Address> {
    let Some(line) = lines.server(to_server_id(member)) else { return Vec::new() };
    line.addresses().iter().map(PeerAddress::election).collect()
}

fn disk_generation(report: &PeerHistoryReport) -> Option<u64> {
    let (_, generation) = report.state.as_ref()?.generations.own?;
    Some(generation)
}

fn replaced_host_refusal(peer: NodeId) -> Refusal {
    RefusalReason::WrongMember.with_text(format!(
        "a replaced host runs as member {}: the server lines no longer list its address, and the \
         host that they list has served since. Stop the old host, and disable its service. If it \
         is the listed host, correct its own server line",
        peer.0
    ))
}
