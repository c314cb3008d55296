//! The part of the checker that tracks configurations: which one is in effect at an entry, and what
//! its quorums are.

use crate::engines::change::Members;
use crate::engines::history::Chain;
use crate::engines::judge::{Change, Checker, Step, violated};
use crate::engines::quorums::Quorums;
use base::NodeId;

impl Checker {
    /// Whether a member is able to vote. This does not check whether any configuration lists the
    /// member as a voter.
    pub(crate) fn has_vote(&self, index: usize) -> bool {
        !self.lost[index] && !self.waiting[index]
    }

    /// Whether a member can elect itself in some configuration: as the only voter, or by its weight.
    pub(crate) fn may_have_led_alone(&self, index: usize) -> bool {
        self.changes.values().any(|change| change.quorums.can_elect(|member| member == index))
    }

    /// Whether a member with this history can decide without any other.
    pub(crate) fn decides_alone(&self, index: usize, chain: Chain) -> bool {
        // Check the previous configuration too, because the member may not know that the last
        // change is decided.
        let last = self.configuration(chain);
        let is_alone = |member: usize| member == index;
        [&last.quorums, &self.changes[&last.before].quorums]
            .iter()
            .any(|quorums| quorums.can_elect(is_alone) && quorums.is_quorum(is_alone))
    }

    /// Whether these members are enough to decide the last entry of a history.
    pub(super) fn may_decide(
        &self,
        quorums: &Quorums,
        chain: Chain,
        is_in: impl Fn(usize) -> bool,
    ) -> bool {
        quorums.is_quorum(&is_in)
            || self.fallback.covers(self.zxid_of(chain))
                && quorums.clone().accepting(0).is_quorum(is_in)
    }

    /// Records that an entry is a membership change.
    pub(crate) fn changes(&mut self, chain: Chain, members: &Members) {
        let Some(entry) = self.entries.get_mut(&chain) else { return };
        if entry.configuration == chain {
            return;
        }
        let before = std::mem::replace(&mut entry.configuration, chain);
        let votes = |index: &usize| members.voters.contains(&self.nodes[*index]);
        let quorums = Quorums::majorities((0..self.nodes.len()).filter(votes));
        let quorums = quorums.accepting(self.accept);
        self.changes.insert(chain, Change { members: members.clone(), quorums, before });
    }

    /// The configuration at the end of a history.
    pub(super) fn configuration(&self, chain: Chain) -> &Change {
        let last = self.entries.get(&chain).map_or(Chain::ROOT, |entry| entry.configuration);
        &self.changes[&last]
    }

    /// The last membership change in a history, with its zxid.
    pub(crate) fn last_change(&self, chain: Chain) -> Option<(base::Zxid, Members)> {
        let change = self.entries.get(&chain)?.configuration;
        (change != Chain::ROOT)
            .then(|| (self.zxid_of(change), self.changes[&change].members.clone()))
    }

    /// Checks that a decided membership change is also durable on a quorum of the previous
    /// configuration.
    pub(super) fn check_change(&self, chain: Chain) -> Step {
        let Some(change) = self.changes.get(&chain) else { return Ok(()) };
        let depth = self.entries[&chain].depth;
        let holds =
            |member: usize| self.lost[member] || self.position(self.holdings[member].tip) >= depth;
        if self.may_decide(&self.changes[&change.before].quorums, chain, holds) {
            return Ok(());
        }
        let evidence =
            format!("{} is decided without a quorum of the old members", self.describe(chain));
        violated("a reconfiguration needs a quorum of both configurations", evidence)
    }

    /// The number of decided membership changes.
    pub(crate) fn decided_changes(&self) -> u64 {
        self.order.iter().filter(|chain| self.changes.contains_key(chain)).count() as u64
    }

    /// The members after the last decided change.
    pub(crate) fn members(&self) -> &Members {
        &self.configuration(self.frontier()).members
    }

    /// Whether a node is a member after the last decided change.
    pub(crate) fn is_member(&self, index: usize) -> bool {
        self.members().has(self.nodes[index])
    }

    /// Whether a node is a voter in any configuration that ever existed.
    pub(crate) fn may_have_voted(&self, index: usize) -> bool {
        self.changes.values().any(|change| change.quorums.weighs(index))
    }

    /// Whether a quorum of these voters can still vote. A voter whose disk was wiped cannot.
    pub(crate) fn is_able(&self, members: &Members, lacks_vote: impl Fn(usize) -> bool) -> bool {
        let votes = |node: &&NodeId| {
            let index = self.nodes.iter().position(|other| other == *node);
            index.is_some_and(|index| self.has_vote(index) && !lacks_vote(index))
        };
        let (able, all) = (members.voters.iter().filter(votes).count(), members.voters.len());
        match usize::from(self.accept).min(all) {
            0 => able * 2 > all,
            accept => able >= accept && able + accept > all,
        }
    }

    /// Whether these members, excluding any that lost their vote, can elect a leader in the current
    /// configuration.
    pub(crate) fn can_elect_now(&self, is_in: impl Fn(usize) -> bool) -> bool {
        let votes = |member: usize| self.has_vote(member) && is_in(member);
        let quorums = &self.configuration(self.frontier()).quorums;
        quorums.can_elect(votes) && quorums.is_quorum(votes)
    }

    /// Whether these members, excluding any that lost their vote, can elect a leader. They must be
    /// a quorum of the current configuration, of the previous one, and of every configuration that
    /// may still be decided.
    pub(crate) fn can_elect(&self, is_in: impl Fn(usize) -> bool) -> bool {
        let votes = |member: usize| self.has_vote(member) && is_in(member);
        let in_force = self.configuration(self.frontier());
        let may_come = self.changes.iter().filter(|(chain, _)| {
            self.entries.get(chain).is_some_and(|entry| entry.depth > self.order.len())
        });
        let changes = may_come.map(|(_, change)| change).chain([in_force]);
        let can = |quorums: &Quorums| quorums.can_elect(votes) && quorums.is_quorum(votes);
        changes
            .into_iter()
            .all(|change| can(&change.quorums) && can(&self.changes[&change.before].quorums))
    }

    /// Records the history that ends with this slot, for an engine with its own log. All members
    /// must have the same history for the slot.
    pub(crate) fn slot(&mut self, by: NodeId, slot: (u64, u64), chain: Chain) -> Step {
        let known = *self.slots.entry(slot).or_insert(chain);
        if known == chain {
            return Ok(());
        }
        let ((period, index), other) = (slot, self.describe(known));
        let evidence = format!(
            "slot {index} of {period} ends with {other}, but at node {} with {}",
            by.0,
            self.describe(chain)
        );
        violated("R3 equal slots have equal histories", evidence)
    }
}
