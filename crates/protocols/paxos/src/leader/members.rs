//! Reconfiguration on the leader.
//!
//! 1. The old members choose the reconfiguration item, which lists the new members. No later slot
//!    is proposed until then.
//! 2. The new voters promise the leader's ballot and choose a no-op after the item. They then hold
//!    the whole log, know their configuration, and no longer need the old members.
//! 3. The item is delivered. Removed members are notified and disconnected. A leader that is no
//!    longer a voter asks the most up-to-date voter to lead, and steps down.

use super::{Leader, replication::Progress};
use crate::core::CommonMemberState;
use crate::engine::{Paxos, Role};
use crate::members::MembersAndQuorums;
use crate::message::Message;
use crate::run::VoteRunWriter;
use crate::value::{SlotPayload, SlotValue};
use base::{Lsn, NodeId, Time, Zxid};
use broadcast::Output;
use replication::Configuration;

/// A reconfiguration that the engine proposes on its own, to bring the ensemble in line with the
/// members' configuration files.
#[derive(Clone, Debug, Hash)]
pub(super) enum AutoReconfiguration {
    Members(Configuration),
    /// How many voters must accept a value.
    Quorum(u16),
}

impl Paxos {
    /// Steps down if this member was removed from the voters.
    pub(super) fn step_down_if_removed(&mut self, out: &mut Vec<Output>) {
        let Role::Leading(leader) = &self.role else { return };
        let state = &mut self.core;
        let is_voter = state.log.members().1.is_voter(state.me());
        if is_voter || leader.barrier.is_some() || !state.is_reconfiguration_complete() {
            return;
        }
        let members = state.members();
        let voters = leader.peers.iter().filter(|(node, _)| members.is_voter(**node));
        let reachable = voters
            .filter_map(|(node, p)| Some((p.quorum_counted_slot(), state.links.link_to(*node)?)));
        if let Some((_, link)) = reachable.max_by_key(|(accepted, _)| *accepted) {
            state.links.send(link, &Message::HandOver { ballot: leader.ballot }, Lsn::ZERO, out);
        }
        self.step_down("this member votes no more".to_owned(), out);
    }
}

impl Leader {
    /// Queues a reconfiguration if one is needed to match the members' configuration files.
    pub(super) fn reconfigure_from_files(
        &mut self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) {
        if !self.is_established(state) || !self.waiting.is_empty() || !self.may_reconfigure(state) {
            return;
        }
        self.auto_reconfiguration = self.reconfiguration_toward_files(state, out);
    }

    /// A change of the member list, or else of the quorum size. The members that are in sync must
    /// form both quorums after it, or nothing more could be chosen.
    fn reconfiguration_toward_files(
        &self,
        state: &mut CommonMemberState,
        out: &mut Vec<Output>,
    ) -> Option<AutoReconfiguration> {
        let members = state.members();
        let me = state.me();
        let is_synced = |node| self.peers.get(&node).is_some_and(Progress::is_synced);
        let is_available = |node| node == me || is_synced(node);
        if let Some(configuration) =
            state.links.next_members(&members.configuration, is_synced, out)
        {
            let next = MembersAndQuorums { configuration, accept: members.accept };
            if next.has_both_quorums(is_available) {
                return Some(AutoReconfiguration::Members(next.configuration));
            }
        }
        let accept = configured_accept_quorum(state, &members)?;
        let next = MembersAndQuorums { configuration: members.configuration.clone(), accept };
        if !next.has_both_quorums(is_available) {
            return None;
        }
        Some(AutoReconfiguration::Quorum(accept))
    }

    /// Whether the first write must wait. Every log starts with majority quorums, so the write
    /// waits if the configuration files require a larger accept quorum.
    pub(super) fn must_delay_first_write(&self, state: &CommonMemberState) -> bool {
        let members = state.log.members().1;
        let is_larger = |accept| {
            MembersAndQuorums { accept, ..MembersAndQuorums::clone(members) }.accept_size()
                > members.accept_size()
        };
        state.log.delivery_position().at == Zxid::ZERO
            && configured_accept_quorum(state, members).is_some_and(is_larger)
    }

    /// Prepares for a reconfiguration that the service has proposed. New members cannot vote until
    /// a leader readmits them. With a non-default quorum size, the new configuration may therefore
    /// have too few voting members to form a quorum. In that case the leader first switches to
    /// majority quorums.
    pub(super) fn prepare_reconfiguration(
        &mut self,
        configuration: Configuration,
        state: &CommonMemberState,
    ) {
        let next = MembersAndQuorums { configuration, accept: state.log.members().1.accept };
        if next.accept != 0
            && state.links.admission.identity().is_some()
            && !next.has_both_quorums(|node| self.can_vote_now(node, state))
        {
            self.auto_reconfiguration = Some(AutoReconfiguration::Quorum(0));
        }
    }

    /// Whether a node's vote would count. Of one that is not a peer yet, only its link can tell.
    fn can_vote_now(&self, node: NodeId, state: &CommonMemberState) -> bool {
        if node == state.me() {
            return true;
        }
        if let Some(peer) = self.peers.get(&node) {
            return peer.votes;
        }
        state.links.is_able_to_vote(node)
    }

    pub(super) fn put_reconfiguration(
        &mut self,
        state: &CommonMemberState,
        run: &mut VoteRunWriter<'_>,
    ) {
        let Some(reconfiguration) = self.auto_reconfiguration.take() else { return };
        (self.may_propose_items, self.barrier) = (false, Some(self.proposed + 1));
        let (at, payload) = match reconfiguration {
            AutoReconfiguration::Quorum(size) => {
                (state.log.delivery_position().at, SlotPayload::Quorum(size))
            }
            AutoReconfiguration::Members(configuration) => {
                let mut bytes = Vec::new();
                configuration.encode(&mut bytes);
                (Zxid::ZERO, SlotPayload::Item(bytes))
            }
        };
        run.add(&SlotValue { origin: self.ballot, at, payload });
    }

    /// Starts replicating to new members, requests promises from new voters, and drops removed
    /// members.
    pub(super) fn update_peers(
        &mut self,
        state: &mut CommonMemberState,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let key = (state.log.members().0, state.is_reconfiguration_complete());
        if self.peers_version == key {
            return;
        }
        let (members, me) = (state.members(), state.me());
        if self.peers_version.0 != key.0 {
            for node in members.configuration.members().filter(|node| *node != me) {
                self.peers.entry(node).or_insert_with(|| Progress::new(now));
                let is_asked = members.is_voter(node) && !self.promised.contains(&node);
                if let Some(link) = state.links.link_to(node).filter(|_| is_asked) {
                    let message =
                        Message::Prepare { ballot: self.ballot, founds: false, wanted: true };
                    state.links.send(link, &message, Lsn::ZERO, out);
                }
            }
        }
        (self.peers_version, self.is_chosen_current, self.reviews_votes) = (key, false, true);
        if key.1 {
            let is_gone = |node: &NodeId| !members.configuration.is_member(*node);
            let gone: Vec<NodeId> = self.peers.keys().copied().filter(is_gone).collect();
            // This is the last chance to tell these members of their removal.
            self.replicate(state, out);
            gone.iter().for_each(|node| drop(self.peers.remove(node)));
            if self.transfer.target().is_some_and(|to| !members.is_voter(to)) {
                self.transfer.cancel();
            }
        }
    }
}

/// The accept quorum size that the voters' configuration files ask for, if it differs from the
/// current size. The largest configured size wins, because it is the safest. The leader knows the
/// largest size only when every voter is connected, so it reduces the size only then.
fn configured_accept_quorum(state: &CommonMemberState, members: &MembersAndQuorums) -> Option<u16> {
    let size = |accept| MembersAndQuorums { accept, ..members.clone() }.accept_size();
    let of = |node| {
        if node == state.me() {
            Some(state.config.accept)
        } else {
            state.links.peer_write_quorum(node)
        }
    };
    let files: Vec<Option<u16>> = members.configuration.voters().map(of).collect();
    if files.iter().flatten().all(|accept| *accept == members.accept) {
        return None;
    }
    let largest = files.iter().flatten().copied().max_by_key(|accept| (size(*accept), *accept))?;
    let is_allowed = size(largest) > members.accept_size() || !files.contains(&None);
    (is_allowed && largest != members.accept).then_some(largest)
}
