//! Gather: nodes agree on the members of the next ring.
//!
//! Each node announces two sets: the nodes that it knows of, and the subset of those nodes that
//! have failed. It merges the sets that it receives into its own, so all nodes converge on the same
//! sets. When all remaining nodes have announced identical sets, the one with the smallest id
//! creates the ring. Until the ring is created, both sets only grow, which guarantees termination.
//! Source: Amir et al., 1995, section 5.
//!
//! # Deviations
//! - Each node also announces the nodes from which it receives messages, and a ring is formed only
//!   from fully connected nodes. Otherwise a single broken or one-way link would break every ring
//!   as soon as it formed.
//! - A node that stalls the others, or cannot reach all of them, is banned for a while. Otherwise
//!   it would break their ring repeatedly.

use crate::config::RingTimeouts;
use crate::contract::{DiagnosticEvent, Output};
use crate::frames::MEMBERS_MAX;
use crate::message::{JoinMessage, Message};
use crate::ring::{ProtocolState, Ring, TimerKind};
use base::{NodeId, Time};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A period in which a node is kept out of the ring.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct NodeBan {
    pub(crate) until: Time,
    /// From this time on, a Join from the node ends the ban early.
    lenient_from: Time,
}

impl NodeBan {
    pub(crate) fn new(now: Time, time: Duration) -> NodeBan {
        NodeBan { until: now + time, lenient_from: now + (time - time / DRIFT_DIVISOR) }
    }
}

/// The state of a node in the gather state.
#[derive(Clone, Debug, Hash)]
pub(crate) struct GatherState {
    me: NodeId,
    /// All nodes that it knows of, including itself.
    pub(crate) nodes: BTreeSet<NodeId>,
    /// The nodes that are excluded from the next ring.
    pub(crate) failed: BTreeSet<NodeId>,
    /// The nodes that have announced exactly these sets.
    agreed: BTreeSet<NodeId>,
    /// For each node, the nodes from which it receives messages. The map has an entry for this
    /// node, and one for each node that has sent a Join in this gather.
    receives_from: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// Whether this node has waited long enough for nodes that have not responded yet.
    has_waited_for_silent: bool,
    /// Whether this node has already waited once for the others to proceed.
    has_waited: bool,
    /// The preferred nodes, which are excluded only after all others.
    preferred: BTreeSet<NodeId>,
}

impl GatherState {
    /// The members of the next ring, if all agree.
    pub(crate) fn members(&self) -> BTreeSet<NodeId> {
        self.nodes.difference(&self.failed).copied().collect()
    }

    /// Whether all members have announced the same sets and are fully connected.
    fn has_consensus(&self) -> bool {
        let members = self.members();
        let reaches_all =
            |node| self.receives_from.get(node).is_some_and(|heard| members.is_subset(heard));
        members.is_subset(&self.agreed) && members.iter().all(reaches_all)
    }

    /// Whether this node has received messages from all candidates for the next ring.
    fn has_received_from_all(&self) -> bool {
        self.members().is_subset(&self.receives_from[&self.me])
    }

    /// Records the nodes from which `from` receives messages.
    fn record_reachability(&mut self, from: NodeId, hears: BTreeSet<NodeId>) {
        self.receives_from.insert(from, hears);
        self.record_received_from(from);
    }

    /// Records that this node has received a message from `from`.
    pub(crate) fn record_received_from(&mut self, from: NodeId) {
        self.receives_from.entry(self.me).or_default().insert(from);
    }

    /// Whether two nodes can reach each other, as far as this node knows. If `one` and `other` are
    /// the same node, returns whether that node is alive.
    fn are_connected(&self, one: NodeId, other: NodeId) -> bool {
        if one == other {
            return self.receives_from.values().any(|heard| heard.contains(&one));
        }
        let hears = |one, other| self.receives_from.get(&one).map(|heard| heard.contains(&other));
        match (hears(one, other), hears(other, one)) {
            (None, None) => false,
            (here, there) => here.unwrap_or(true) && there.unwrap_or(true),
        }
    }

    /// A fully connected subset of the members. Nodes are removed one at a time until the rest are
    /// fully connected. Nodes that are not preferred are removed first. Ties are broken by the
    /// fewest links, and then by the largest id. The order is deterministic, so all nodes choose
    /// the same subset.
    fn fully_connected_subset(&self) -> BTreeSet<NodeId> {
        let mut circle = self.members();
        loop {
            let links = |node: &NodeId| {
                circle.iter().filter(|other| self.are_connected(*node, **other)).count()
            };
            let all = circle
                .iter()
                .map(|node| (self.preferred.contains(node), links(node), Reverse(*node)));
            let worst = all.filter(|(_, links, _)| *links < circle.len()).min();
            let Some((_, _, Reverse(node))) = worst else { return circle };
            circle.remove(&node);
        }
    }

    /// The nodes to exclude from the next ring after the consensus timeout. `None` if this node
    /// should first wait for the others to proceed.
    fn nodes_to_exclude(&self) -> Option<Vec<NodeId>> {
        let members = self.members();
        if self.has_consensus() {
            // The future representative may still be waiting for other nodes, so give it one more
            // timeout. After that, exclude it.
            let first = members.first().filter(|first| **first != self.me && self.has_waited)?;
            return Some(vec![*first]);
        }
        let circle = self.fully_connected_subset();
        if circle.contains(&self.me) {
            let without = if circle == members { &self.agreed } else { &circle };
            return Some(members.difference(without).copied().collect());
        }
        // This node is not in the fully connected subset. The others will continue without it, so
        // first wait for their announcement.
        let is_lost = |node: &&NodeId| !self.are_connected(self.me, **node);
        self.has_waited.then(|| members.iter().filter(is_lost).copied().collect())
    }
}

impl Ring {
    /// Enters the gather state, or restarts it with new sets.
    pub(crate) fn enter_gather(
        &mut self,
        now: Time,
        mut nodes: BTreeSet<NodeId>,
        mut failed: BTreeSet<NodeId>,
        why: &'static str,
        out: &mut Vec<Output>,
    ) {
        let me = self.config.me;
        let (has_waited_for_silent, receives_from) = match &mut self.state {
            ProtocolState::Gather(gather) => {
                (gather.has_waited_for_silent, std::mem::take(&mut gather.receives_from))
            }
            ProtocolState::Commit(_) | ProtocolState::Recovery(_) | ProtocolState::Operational => {
                out.push(Output::Event(DiagnosticEvent::Gathering { why }));
                self.timers = base::Timers::default();
                self.timers.set(TimerKind::Settle, now + self.config.timing.settle);
                (false, [(me, [me].into())].into())
            }
        };
        nodes.retain(|node| self.is_node_allowed(*node));
        failed.retain(|node| nodes.contains(node));
        self.bans.retain(|_, ban| now < ban.until);
        failed.extend(self.bans.keys().filter(|node| nodes.contains(node)));
        let (agreed, has_waited) = ([me].into(), false);
        let preferred = self.preferred.clone();
        let gather = GatherState {
            me,
            nodes,
            failed,
            agreed,
            receives_from,
            has_waited_for_silent,
            has_waited,
            preferred,
        };
        self.state = ProtocolState::Gather(gather);
        (self.held_token, self.last_sent_token, self.stuck) = (None, None, [None; 2]);
        self.timers.clear(TimerKind::TokenLoss);
        self.timers.set(TimerKind::Consensus, now + self.config.timing.consensus);
        self.send_join(now, out);
        self.try_form_ring(now, out);
    }

    /// Sends a Join with this node's sets to all potential members.
    pub(crate) fn send_join(&mut self, now: Time, out: &mut Vec<Output>) {
        let ProtocolState::Gather(GatherState { nodes, failed, receives_from, .. }) = &self.state
        else {
            return;
        };
        let expelled = self.bans.iter().filter(|(node, _)| failed.contains(node));
        let left = |until: Time| until.since(now).as_millis() as u64;
        let expelled = expelled.map(|(node, ban)| (*node, left(ban.until))).collect();
        let (nodes, failed, receives_from) =
            (nodes.clone(), failed.clone(), receives_from[&self.config.me].clone());
        let join = JoinMessage {
            nodes,
            failed,
            receives_from,
            expelled,
            highest: self.highest_ring_number,
        };
        let datagram = Message::Join(join).encode();
        out.push(Output::Announce { datagram });
        self.timers.set(TimerKind::Join, now + self.config.timing.join);
    }

    /// Handles a Join from another node.
    pub(crate) fn handle_join(
        &mut self,
        now: Time,
        from: NodeId,
        join: &JoinMessage,
        out: &mut Vec<Output>,
    ) {
        let me = self.config.me;
        match &self.state {
            ProtocolState::Operational => {
                // Ignore the Join if its sender has excluded this member, or if it is a stale Join
                // from the gather that formed the current ring.
                if join.failed.contains(&me) || self.is_stale_join(from, join) {
                    return;
                }
                let nodes = self.installed_ring.members.iter().copied().chain([from]).collect();
                self.highest_ring_number = self.highest_ring_number.max(join.highest);
                self.enter_gather(
                    now,
                    nodes,
                    BTreeSet::new(),
                    "another node wants to form a ring",
                    out,
                );
            }
            ProtocolState::Gather(_) => {}
            // Ignore the Join unless its sender is a member of the new ring and knows that ring's
            // number. Only such a Join shows that the new ring was abandoned.
            ProtocolState::Commit(ring) => {
                if !ring.nodes().contains(&from) || join.highest < ring.ring.seq {
                    return;
                }
                let nodes = ring.nodes();
                self.enter_gather(
                    now,
                    nodes,
                    BTreeSet::new(),
                    "a member has abandoned the ring",
                    out,
                );
            }
            ProtocolState::Recovery(recovery) => {
                let members = &recovery.new_ring.members;
                if !members.contains(&from) || join.highest < recovery.new_ring.id.seq {
                    return;
                }
                let nodes = members.iter().copied().collect();
                self.enter_gather(
                    now,
                    nodes,
                    BTreeSet::new(),
                    "a member has abandoned the ring",
                    out,
                );
            }
        }
        self.highest_ring_number = self.highest_ring_number.max(join.highest);
        self.reserve_ring_numbers(out); // during gather, so the disk causes no delay later
        if self.has_member(from) {
            // A ban must end at the same time on all members, so adopt only its remaining time. If
            // each member started a full-length ban when it learned of another member's ban, the
            // members would keep renewing each other's bans.
            for (node, left) in join.expelled.iter().filter(|(node, _)| **node != me) {
                let time = Duration::from_millis(*left).min(self.config.timing.quarantine);
                if self.bans.len() < MEMBERS_MAX {
                    self.bans.entry(*node).or_insert(NodeBan::new(now, time));
                }
            }
        }
        if let ProtocolState::Gather(gather) = &mut self.state {
            let heard_all = gather.has_received_from_all();
            gather.record_reachability(from, join.receives_from.clone());
            if !heard_all && gather.has_received_from_all() {
                self.send_join(now, out); // the others are waiting for this Join
            }
        }
        self.merge_join_sets(now, from, join, out);
    }

    fn is_stale_join(&self, from: NodeId, join: &JoinMessage) -> bool {
        join.highest < self.installed_ring.id.seq && self.has_member(from)
    }

    /// If another node has banned this node, this node bans it in return for the same remaining
    /// time, so that both retry together. With independent timers, each side would always retry
    /// while the other side is still ignoring it.
    pub(crate) fn reciprocate_ban(&mut self, now: Time, from: NodeId, join: &JoinMessage) {
        // Ignore a late Join from before this ring. Banning its sender, which is now a member,
        // would make this node drop that member's tokens.
        let is_old = self.is_operational() && self.is_stale_join(from, join);
        if let Some(left) = join.expelled.get(&self.config.me).filter(|_| !is_old) {
            let time = Duration::from_millis(*left).min(self.config.timing.quarantine);
            let ban = NodeBan::new(now, time);
            if self.bans.get(&from).is_none_or(|own| own.until < ban.until) {
                self.bans.insert(from, ban);
            }
        }
    }

    /// Lifts a ban that is about to end, when a Join arrives from the banned node. Each side times
    /// the ban on its own clock, so the side with the faster clock sends a Join slightly early. If
    /// this node ignored that Join, the sender would ban this node for twice as long. The sender's
    /// next Join would be early again, so the two rings would never merge.
    pub(crate) fn lift_expiring_ban(&mut self, now: Time, from: NodeId, join: &JoinMessage) {
        let is_ending = self.bans.get(&from).is_some_and(|ban| now >= ban.lenient_from);
        if is_ending && !join.failed.contains(&self.config.me) {
            self.bans.remove(&from);
        }
    }

    /// Merges another node's sets into this node's sets. If the sets are equal, records that the
    /// other node agrees.
    fn merge_join_sets(
        &mut self,
        now: Time,
        from: NodeId,
        join: &JoinMessage,
        out: &mut Vec<Output>,
    ) {
        let me = self.config.me;
        // A node that has not been in a ring yet trusts every sender.
        let is_member = self.has_member(from) || self.installed_ring.members.is_empty();
        // Ignore entries about nodes that are not allowed.
        let mut join = join.clone();
        join.nodes.retain(|node| self.is_node_allowed(*node));
        join.failed.retain(|node| self.is_node_allowed(*node));
        let ProtocolState::Gather(gather) = &mut self.state else { return };
        if join.nodes == gather.nodes && join.failed == gather.failed {
            gather.agreed.insert(from);
            return self.try_form_ring(now, out);
        }
        let is_known = join.nodes.is_subset(&gather.nodes) && join.failed.is_subset(&gather.failed);
        if is_known || gather.failed.contains(&from) {
            return; // the sender will learn this node's sets, or is excluded
        }
        let (mut nodes, mut failed) = (gather.nodes.clone(), gather.failed.clone());
        nodes.extend(&join.nodes);
        if nodes.len() > MEMBERS_MAX {
            return;
        }
        if join.failed.contains(&me) {
            failed.insert(from);
        } else if is_member {
            // A node from another ring may not declare members of this ring failed.
            failed.extend(&join.failed);
        }
        if nodes == gather.nodes && failed == gather.failed {
            return;
        }
        self.enter_gather(now, nodes, failed, "a join message changed the membership", out);
        if let ProtocolState::Gather(gather) = &mut self.state
            && join.nodes == gather.nodes
            && join.failed == gather.failed
        {
            gather.agreed.insert(from);
            self.try_form_ring(now, out);
        }
    }

    /// Creates the ring if all members agree and this node is the representative.
    fn try_form_ring(&mut self, now: Time, out: &mut Vec<Output>) {
        let ProtocolState::Gather(gather) = &self.state else { return };
        // The first ring waits for all known nodes; later rings wait for the members of the
        // previous ring.
        let expected = |node: &NodeId| gather.nodes.contains(node) || !self.is_node_allowed(*node);
        let is_whole = if self.installed_ring.members.is_empty() {
            self.config.known.iter().all(expected)
        } else {
            self.installed_ring.members.iter().all(expected)
        };
        let members = gather.members();
        if gather.has_consensus()
            && (is_whole || gather.has_waited_for_silent)
            && members.first() == Some(&self.config.me)
        {
            self.form_ring(now, members, out);
        }
    }

    /// Stops waiting for nodes that have never responded.
    pub(crate) fn stop_waiting_for_silent(&mut self, now: Time, out: &mut Vec<Output>) {
        if let ProtocolState::Gather(gather) = &mut self.state {
            gather.has_waited_for_silent = true;
            self.try_form_ring(now, out);
        }
    }

    /// Handles the consensus timeout by excluding the nodes that have not agreed.
    pub(crate) fn handle_consensus_timeout(&mut self, now: Time, out: &mut Vec<Output>) {
        let ProtocolState::Gather(gather) = &mut self.state else { return };
        let Some(missing) = gather.nodes_to_exclude() else {
            gather.has_waited = true;
            self.timers.set(TimerKind::Consensus, now + self.config.timing.token);
            return;
        };
        let (nodes, mut failed) = (gather.nodes.clone(), gather.failed.clone());
        let hears = |node: &&NodeId| gather.receives_from[&gather.me].contains(*node);
        let heard: Vec<NodeId> = missing.iter().filter(hears).copied().collect();
        failed.extend(missing);
        heard.into_iter().for_each(|node| self.ban_with_backoff(now, node, out));
        self.enter_gather(now, nodes, failed, "some members do not respond", out);
    }

    /// Bans a node that is reachable but with which no ring could be formed. The ban doubles each
    /// time, because every attempt forces the others to leave their ring.
    fn ban_with_backoff(&mut self, now: Time, node: NodeId, out: &mut Vec<Output>) {
        let times = self.ban_counts.entry(node).or_insert(0);
        let RingTimeouts { merge, quarantine, .. } = self.config.timing;
        let time = merge.saturating_mul(1 << *times).min(quarantine);
        *times = (*times + 1).min(BAN_EXPONENT_MAX);
        self.bans.insert(node, NodeBan::new(now, time));
        out.push(Output::Event(DiagnosticEvent::PutOff { node, time }));
    }
}

/// The maximum exponent of the ban's exponential backoff.
const BAN_EXPONENT_MAX: u32 = 16;
/// A ban tolerates clocks whose rates differ by up to `1 / DRIFT_DIVISOR`.
const DRIFT_DIVISOR: u32 = 8;
