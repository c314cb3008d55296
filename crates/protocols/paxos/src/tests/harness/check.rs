//! The invariants, named (P4 and so on) as in `docs/internals/protocols.md`.
//!
//! The checker derives chosen values from the disks alone: a value is chosen as soon as enough
//! voters have durably voted for it in one ballot, whether or not any member knows that. The
//! harness itself checks P6 (for applied items) and P11 (for reads), because these two invariants
//! hold for every engine.

use super::{Cluster, promised};
use crate::log::{SlotPosition, SlotVote};
use crate::members::MembersAndQuorums;
use crate::message::Message;
use crate::run::VoteRun;
use crate::status::Role;
use crate::value::{SlotPayload, SlotValue};
use crate::{Ballot, HISTORY};
use base::{NodeId, Zxid};
use broadcast::{ItemBytes, SlotKind};
use sim_kit::cluster::{Disk, parse_members_item};
use std::collections::{BTreeMap, BTreeSet};

/// Everything observed during the run.
#[derive(Default)]
pub(in crate::tests) struct Checker {
    /// For each ballot that had a leader, how many times that member had been started when it led.
    pub(super) led: BTreeMap<Ballot, u64>,
    /// How often each member was started.
    starts: BTreeMap<u64, u64>,
    /// Each member's promised ballot. After a restart it must be at least the ballot on disk.
    promised: BTreeMap<u64, Ballot>,
    /// The last record that was checked on each disk.
    read: BTreeMap<u64, u64>,
    /// Every vote that was ever durable: the value and its voters.
    votes: BTreeMap<(u64, Ballot), (SlotValue, BTreeSet<u64>)>,
    /// The value that was first proposed for each slot and ballot.
    named: BTreeMap<(u64, Ballot), SlotValue>,
    /// The chosen values, from the first slot on.
    chosen: BTreeMap<u64, ChosenValue>,
    /// The members that choose the next slot.
    members: Option<MembersAndQuorums>,
    /// The slot that introduced those members.
    changed: u64,
    /// The slot up to which each member's chosen values have been checked.
    known: BTreeMap<u64, u64>,
}

struct ChosenValue {
    ballot: Ballot,
    value: SlotValue,
    order: OrderPosition,
}

/// A position in the order: the last zxid, and the proposer of the last value unless that value is
/// void.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct OrderPosition {
    at: Zxid,
    origin: Option<Ballot>,
}

impl OrderPosition {
    /// Adds the value of the next slot. An item counts only if it was first proposed in the same
    /// ballot as the value of the previous slot. Otherwise it is void.
    fn then(self, value: &SlotValue) -> (OrderPosition, bool) {
        let is_on_top = self.origin == Some(value.origin);
        let (at, counts) = match &value.payload {
            SlotPayload::NoOp => (self.at, true),
            SlotPayload::Quorum(_) => (self.at, is_on_top),
            SlotPayload::Item(_) if is_on_top && value.at.0 == self.at.0 + 1 => (value.at, true),
            SlotPayload::Item(_) => (self.at, false),
        };
        (OrderPosition { at, origin: counts.then_some(value.origin) }, counts)
    }
}

impl Checker {
    fn last(&self) -> u64 {
        self.chosen.last_key_value().map_or(0, |(slot, _)| *slot)
    }

    /// Records a vote that has become durable.
    fn voted(&mut self, id: u64, (slot, ballot): (u64, Ballot), value: &SlotValue) {
        let entry = self.votes.entry((slot, ballot));
        let (first, voters) = entry.or_insert_with(|| (value.clone(), BTreeSet::new()));
        assert_eq!(first, value, "P2: slot {slot} in ballot {ballot}, at {id}");
        voters.insert(id);
        let first = self.named.entry((slot, value.origin)).or_insert_with(|| value.clone());
        assert_eq!(first, value, "P7: slot {slot}, at {id}");
        if let Some(chosen) = self.chosen.get(&slot).filter(|chosen| chosen.ballot < ballot) {
            assert_eq!(*value, chosen.value, "P4: slot {slot} was chosen in {}", chosen.ballot);
        }
    }

    /// Records a chosen value and its effect on the order and the members.
    fn choose(&mut self, slot: u64, ballot: Ballot, value: &SlotValue) {
        for ((_, later), (other, _)) in self.votes.range((slot, ballot)..=(slot, HIGHEST)) {
            assert_eq!(other, value, "P4: slot {slot} is chosen in {ballot}, voted in {later}");
        }
        let before =
            self.chosen.get(&(slot - 1)).map_or(OrderPosition::default(), |chosen| chosen.order);
        let (order, counts) = before.then(value);
        let old = self.members.clone();
        let members = self.members.as_mut().expect("a member was started");
        match &value.payload {
            SlotPayload::Quorum(size) if counts => members.accept = *size,
            SlotPayload::Item(item) if counts => {
                if let Some((voters, learners)) = parse_members_item(item) {
                    members.configuration = super::members(&voters, &learners);
                }
            }
            SlotPayload::NoOp | SlotPayload::Item(_) | SlotPayload::Quorum(_) => {}
        }
        if self.members != old {
            self.changed = slot;
        }
        self.chosen.insert(slot, ChosenValue { ballot, value: value.clone(), order });
    }

    /// Whether this ballot's proposer knew the configuration that chooses the next slot. The result
    /// is false if the proposer proposed a different value in the slot that introduced this
    /// configuration, because it then counted the votes of a different set of voters.
    fn knows_members(&self, ballot: Ballot) -> bool {
        let Some((value, _)) = self.votes.get(&(self.changed, ballot)) else { return true };
        self.chosen.get(&self.changed).is_none_or(|chosen| chosen.value == *value)
    }

    /// Scans all disks for new votes and newly chosen values.
    fn look(&mut self, cluster: &Cluster) {
        // If every voter must accept a value, the voters that kept their disks hold all chosen
        // values, so the votes of lost members count too.
        let needs_all =
            |it: &MembersAndQuorums| it.accept_size() == it.configuration.voters().count();
        let counts_lost = self.members.as_ref().is_some_and(needs_all);
        for (id, disk) in &cluster.disks {
            if disk.is_lost() && !counts_lost || cluster.foreign.contains(id) {
                continue; // it has no vote
            }
            let read = self.read.get(id).copied().unwrap_or(0);
            let new = disk.slots().partition_point(|slot| slot.index <= read);
            for run in runs(&disk.slots()[new..]) {
                for (slot, value) in run.values() {
                    self.voted(*id, (slot, run.ballot), &value);
                }
            }
            let last = disk.slots().last().map_or(read, |slot| slot.index);
            self.read.insert(*id, last.max(read));
        }
        while let Some((slot, ballot, value)) = self.next_chosen(cluster) {
            self.choose(slot, ballot, &value);
        }
    }

    fn next_chosen(&self, cluster: &Cluster) -> Option<(u64, Ballot, SlotValue)> {
        let (slot, members) = (self.last() + 1, self.members.as_ref()?);
        if is_played(members, cluster) {
            return None; // the votes of members that the test plays are unknown
        }
        let mut votes = self.votes.range((slot, Ballot::ZERO)..=(slot, HIGHEST));
        votes.find_map(|((_, ballot), (value, voters))| {
            let is_quorum = members.is_accept_quorum(|node| voters.contains(&node.0));
            (is_quorum && self.knows_members(*ballot)).then(|| (slot, *ballot, value.clone()))
        })
    }
}

/// An owned copy of a vote's value.
fn kept(vote: &SlotVote<'_>) -> SlotValue {
    vote.value.map(ItemBytes::copy_from_slice)
}

fn is_played(members: &MembersAndQuorums, cluster: &Cluster) -> bool {
    members.configuration.voters().any(|node| cluster.is_fake_peer(node.0))
}

fn runs(slots: &[broadcast::LogSlot]) -> impl DoubleEndedIterator<Item = VoteRun> {
    let votes = slots.iter().filter(|slot| slot.kind == SlotKind::Control);
    votes.map(|slot| VoteRun::read(&slot.body).expect("it was written by a member"))
}

/// A member has restarted from its durable state.
pub(super) fn started(cluster: &Cluster, checker: &mut Checker, id: u64) {
    if cluster.foreign.contains(&id) {
        return;
    }
    let disk = &cluster.disks[&id];
    if checker.members.is_none() {
        let (configuration, accept) = (cluster.setup.initial.clone(), cluster.setup.accept);
        checker.members = Some(MembersAndQuorums { configuration, accept });
        if disk.register_value(HISTORY) != 0 {
            let position = mark(disk);
            let order =
                OrderPosition { at: position.delivery.at, origin: position.delivery.origin };
            let value = SlotValue::no_op(Ballot::ZERO, position.delivery.at);
            let ballot = Ballot::ZERO;
            checker.chosen.insert(position.slot, ChosenValue { ballot, value, order });
        }
    }
    if disk.slots().is_empty() {
        checker.read.remove(&id); // a new disk numbers its records from the beginning
    }
    checker.look(cluster);
    checker.promised.insert(id, promised(disk));
    checker.known.remove(&id);
    *checker.starts.entry(id).or_default() += 1;
}

/// The last slot that the state on a disk covers.
fn mark(disk: &Disk) -> SlotPosition {
    let reached = disk.log_bases().into_iter().filter(|base| base.at <= disk.snapshot_position());
    let positions =
        reached.map(|base| SlotPosition::decode(&base).expect("it was written by a member").0);
    positions.max_by_key(|position| position.slot).unwrap_or_default()
}

/// Checks the invariants after a step of this member.
pub(super) fn check(cluster: &Cluster, checker: &mut Checker, id: u64) {
    checker.look(cluster);
    let state = &cluster.members[&id].engine.core;
    let before = checker.promised.insert(id, state.promised);
    assert!(before <= Some(state.promised), "P1: the promise of {id} went back");
    let highest = state.log.votes_from(1).map(|vote| vote.ballot).max();
    assert!(highest <= Some(state.promised), "P1: {id} has voted above its promise");
    check_chosen(cluster, checker, id);
    if cluster.members[&id].engine.status().role == Role::Leader {
        check_leader(cluster, checker, id);
    }
}

/// P5, P12: every value that a member considers chosen is chosen.
fn check_chosen(cluster: &Cluster, checker: &mut Checker, id: u64) {
    let state = &cluster.members[&id].engine.core;
    let chosen = state.log.last_chosen_slot();
    let is_played = checker.members.as_ref().is_some_and(|members| is_played(members, cluster));
    if is_played && chosen == state.log.base_slot() && chosen > checker.last() {
        // The test has sent this member a snapshot.
        let (at, origin) = (state.log.delivery_position().at, state.log.delivery_position().origin);
        let (value, order) = (SlotValue::no_op(state.promised, at), OrderPosition { at, origin });
        checker.chosen.insert(chosen, ChosenValue { ballot: state.promised, value, order });
    }
    let known = checker.known.insert(id, chosen).unwrap_or(0);
    assert!(known <= chosen, "P12: {id} knew more");
    let from = known.max(state.log.base_slot()) + 1;
    for (slot, vote) in (from..=chosen).zip(state.log.votes_from(from)) {
        if is_played && slot == checker.last() + 1 {
            checker.choose(slot, state.promised, &kept(&vote));
        }
        let seen = checker.chosen.get(&slot).map(|chosen| &chosen.value);
        assert_eq!(seen, Some(&kept(&vote)), "P5, P12: {id} wrongly considers slot {slot} chosen");
    }
    if let Some(ChosenValue { order, .. }) = checker.chosen.get(&chosen) {
        let place = state.log.delivery_position();
        let own = OrderPosition { at: place.at, origin: place.origin };
        assert_eq!(own, *order, "P6: the order at {id} after slot {chosen}");
    }
}

fn check_leader(cluster: &Cluster, checker: &mut Checker, id: u64) {
    let state = &cluster.members[&id].engine.core;
    let (ballot, start) = (state.promised, checker.starts[&id]);
    assert_eq!(ballot.node, NodeId(id), "P2: it leads in its own ballot");
    let first = *checker.led.entry(ballot).or_insert(start);
    assert_eq!(first, start, "P2: {id} leads in {ballot} again");
    assert!(promised(&cluster.disks[&id]) >= ballot, "P8: {id} could forget {ballot}");
    let open = state.log.votes_from(state.log.last_chosen_slot() + 1);
    let mut behind =
        open.skip_while(|vote| state.log.members_changed_by(&vote.value).is_none()).skip(1);
    let is_behind = behind.any(|vote| vote.ballot == ballot);
    assert!(!is_behind, "P9: {id} proposes after an open reconfiguration");
}

/// P8: everything that a message claims to be durable is on its sender's disk.
pub(super) fn check_sent(cluster: &Cluster, checker: &Checker, from: u64, message: &Message) {
    let disk = &cluster.disks[&from];
    match message {
        Message::Promise { ballot, .. } | Message::Led { ballot, .. } => {
            let durable = promised(disk);
            assert!(durable >= *ballot, "P8: {from} promises {ballot}, durable is {durable}");
        }
        Message::Accepted { ballot, upto } | Message::Follow { ballot, upto, .. } => {
            let is_held = |run: &VoteRun| {
                let chosen = checker.chosen.get(upto).map(|chosen| &chosen.value);
                let value = run.values().find(|(slot, _)| slot == upto).map(|(_, value)| value);
                value.is_some() && (run.ballot == *ballot || value.as_ref() == chosen)
            };
            let is_durable =
                *upto <= mark(disk).slot || runs(disk.slots()).rev().any(|run| is_held(&run));
            assert!(
                is_durable,
                "P8: {from} has accepted {upto} in {ballot}, which it could forget"
            );
        }
        _ => {}
    }
}

const HIGHEST: Ballot = Ballot { round: u64::MAX, node: NodeId(u64::MAX) };
