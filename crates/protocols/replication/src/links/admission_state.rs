//! Access to the admission state of this member and of its connected peers.

use super::{LinkStage, PeerLinks};
use crate::admission::{AdmissionOutputs, ConfigFileSummary, PeerIntroductions};
use crate::configuration::Configuration;
use crate::identity;
use crate::introduction::{AdmissionMessage, ControlFrame, MemberIntroduction};
use crate::journal_cursor::JournalSequencer;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, MembershipStatus, Output};

impl PeerLinks {
    /// Founds the ensemble or completes its upgrade, if either is due. An engine calls this when a
    /// peer has greeted or has sent a new introduction, and when the engine's deadline is reached.
    pub fn advance_admission(
        &mut self,
        members: &Configuration,
        now: Time,
        journal: &mut JournalSequencer,
        out: &mut Vec<Output>,
    ) {
        if self.admission.may_advance() {
            let peers = introductions(&self.links);
            self.admission.advance_with_peers(
                &peers,
                members,
                now,
                &mut AdmissionOutputs { journal, out },
            );
        }
        self.resend_introduction(out);
    }

    /// Records the contents of this member's configuration file, and reports if the file's member
    /// list differs from `members`.
    pub fn set_config_summary(
        &mut self,
        summary: ConfigFileSummary,
        members: &Configuration,
        out: &mut Vec<Output>,
    ) {
        self.admission.set_config_summary(summary);
        self.admission.report_member_mismatch(members, out);
        self.resend_introduction(out);
    }

    /// Whether the peer on this ready connection reports that it may vote.
    #[must_use]
    pub fn peer_may_vote(&self, id: LinkId) -> bool {
        self.introduction_on(id).is_some_and(MemberIntroduction::may_vote)
    }

    /// Whether `node` is connected, and reports that it may vote.
    #[must_use]
    pub fn is_able_to_vote(&self, node: NodeId) -> bool {
        self.any_link_to(node).is_some_and(|link| self.peer_may_vote(link))
    }

    /// The connected servers that run with this ensemble's identity, but are not among `members`.
    pub(crate) fn joining_servers(&self, members: &Configuration) -> Vec<NodeId> {
        let has_joined =
            |peer: &MemberIntroduction| peer.identity.stage == identity::IdentityStage::Confirmed;
        let peers = self.introductions().into_iter().filter(|(_, peer)| has_joined(peer));
        peers.map(|(node, _)| node).filter(|node| !members.is_member(*node)).collect()
    }

    /// The write quorum in a connected member's configuration file; 0 for a majority.
    #[must_use]
    pub fn peer_write_quorum(&self, node: NodeId) -> Option<u16> {
        Some(self.introduction_on(self.any_link_to(node)?)?.write_quorum)
    }

    /// Sends a note on a ready connection.
    pub fn send_note(&mut self, id: LinkId, note: AdmissionMessage, out: &mut Vec<Output>) {
        self.send_control_frame(id, &ControlFrame::Note(note), Lsn::ZERO, out);
    }

    /// Lets this member vote again, once everything it has written so far is durable.
    pub fn readmit(&mut self, journal: &mut JournalSequencer, out: &mut Vec<Output>) {
        self.admission.restore_vote(&mut AdmissionOutputs { journal, out });
        self.resend_introduction(out);
    }

    /// This member's admission state and configuration differences, for monitoring.
    pub(crate) fn membership_status(&self) -> MembershipStatus {
        let (identity, votes) = (self.admission.identity(), self.admission.may_vote());
        MembershipStatus {
            identity,
            votes,
            differences: self.admission.config_differences(&self.introductions()),
        }
    }

    /// The next reconfiguration step towards the member list in the configuration files; `None` if
    /// no change is due. The member that is responsible for reconfigurations calls this whenever
    /// none is in progress.
    pub fn next_members(
        &mut self,
        members: &Configuration,
        is_synced: impl Fn(NodeId) -> bool,
        out: &mut Vec<Output>,
    ) -> Option<Configuration> {
        self.admission.members_in_file(members)?;
        let ready = self.links.values().filter(|link| link.stage == LinkStage::Ready);
        let peers = ready.filter_map(|link| Some((link.node?, link.peer.as_deref()?))).collect();
        self.admission.next_configuration(&peers, members, is_synced, out)
    }

    pub(super) fn introduction_on(&self, id: LinkId) -> Option<&MemberIntroduction> {
        self.links.get(&id)?.peer.as_deref()
    }

    pub(super) fn introductions(&self) -> PeerIntroductions<'_> {
        introductions(&self.links)
    }

    /// If this member's introduction has changed, sends the new one on every connection that
    /// carried the old one.
    pub(super) fn resend_introduction(&mut self, out: &mut Vec<Output>) {
        if self.admission.take_changed() {
            // An accepted connection has no node until this member has responded to its greeting.
            let open = self.links.iter().filter(|(_, link)| link.stage != LinkStage::Dialling);
            let links: Vec<_> = open.filter_map(|(id, l)| Some((*id, l.node?))).collect();
            links.into_iter().for_each(|(id, node)| self.send_introduction(id, node, out));
        }
    }

    pub(super) fn send_control_frame(
        &mut self,
        id: LinkId,
        control: &ControlFrame,
        after: Lsn,
        out: &mut Vec<Output>,
    ) {
        if let Some(outgoing) = self.send_buffer(id, after, out) {
            control.put(outgoing);
        }
    }
}

/// The introductions on all ready connections. If there are two connections to a member, the
/// introduction on the one that this member dialled is used.
fn introductions(
    links: &std::collections::BTreeMap<LinkId, super::PeerLink>,
) -> PeerIntroductions<'_> {
    let ready = links.values().rev().filter(|link| link.stage == LinkStage::Ready);
    ready
        .filter(|link| link.retired.is_none())
        .filter_map(|link| Some::<(_, &MemberIntroduction)>((link.node?, link.peer.as_deref()?)))
        .collect()
}
