//! Gather: nodes agree on the members of the next ring.
//!
//! Each one says whom it has heard of, and which of them have failed. What it hears it adds to its own,
//! so all of them come to the same sets. When everybody in them has said the same, the one with the
//! smallest id makes the ring. Both sets only grow until then: so it ends. Source: Amir et al., 1995,
//! section 5.
//!
//! # Deviations
//! - Each one also says whom it hears, and a ring is made only of nodes that all hear each other. Else
//!   one link that works in no or in one direction would break each ring as soon as it is there.
//! - A node that holds the others up, or cannot hear all of them, is kept out for a while, or it would
//!   break their ring again and again.

use crate::config::Timing;
use crate::contract::{Event, Output};
use crate::frames::MEMBERS_MAX;
use crate::message::{Join, Message};
use crate::ring::{Ring, State, Timer};
use base::{NodeId, Time};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A period in which a node is kept out of the ring.
#[derive(Clone, Copy, Debug, Hash)]
pub(crate) struct Ban {
    pub(crate) until: Time,
    /// From this time on, a join from the node ends the ban early.
    lenient_from: Time,
}

impl Ban {
    pub(crate) fn new(now: Time, time: Duration) -> Ban {
        Ban { until: now + time, lenient_from: now + (time - time / DRIFT_DIVISOR) }
    }
}

/// What a node has heard.
#[derive(Clone, Debug, Hash)]
pub(crate) struct Gather {
    me: NodeId,
    /// All that it knows of, itself included.
    pub(crate) nodes: BTreeSet<NodeId>,
    /// Those that the next ring has to do without.
    pub(crate) failed: BTreeSet<NodeId>,
    /// Those that have named exactly these sets.
    agreed: BTreeSet<NodeId>,
    /// Whom each one hears that has spoken since this node looks for others, itself included.
    hears: BTreeMap<NodeId, BTreeSet<NodeId>>,
    /// Whether it has waited long enough for others that it has not heard yet.
    has_settled: bool,
    /// Whether it has already left it to others for a while to go on.
    has_waited: bool,
    /// Who is left out last.
    vital: BTreeSet<NodeId>,
}

impl Gather {
    /// The members of the next ring, if all agree.
    pub(crate) fn members(&self) -> BTreeSet<NodeId> {
        self.nodes.difference(&self.failed).copied().collect()
    }

    /// Whether all have said the same, and hear each other.
    fn is_agreed(&self) -> bool {
        let members = self.members();
        let hears_all = |node| self.hears.get(node).is_some_and(|heard| members.is_subset(heard));
        members.is_subset(&self.agreed) && members.iter().all(hears_all)
    }

    /// Whether this node has heard all that may be in the next ring.
    fn hears_all(&self) -> bool {
        self.members().is_subset(&self.hears[&self.me])
    }

    /// Notes whom another node hears.
    fn hear(&mut self, from: NodeId, hears: BTreeSet<NodeId>) {
        self.hears.insert(from, hears);
        self.is_heard(from);
    }

    /// Notes that this node hears another one.
    pub(crate) fn is_heard(&mut self, from: NodeId) {
        self.hears.entry(self.me).or_default().insert(from);
    }

    /// Whether two nodes hear each other, or one is alive, as far as this node can know.
    fn is_linked(&self, one: NodeId, other: NodeId) -> bool {
        if one == other {
            return self.hears.values().any(|heard| heard.contains(&one));
        }
        let hears = |one, other| self.hears.get(&one).map(|heard| heard.contains(&other));
        match (hears(one, other), hears(other, one)) {
            (None, None) => false,
            (here, there) => here.unwrap_or(true) && there.unwrap_or(true),
        }
    }

    /// Those that all hear each other. Of the others the one goes first that is not vital, then the one
    /// that fewest hear; of several, that with the largest id. So all nodes choose alike.
    fn circle(&self) -> BTreeSet<NodeId> {
        let mut circle = self.members();
        loop {
            let links = |node: &NodeId| {
                circle.iter().filter(|other| self.is_linked(*node, **other)).count()
            };
            let all =
                circle.iter().map(|node| (self.vital.contains(node), links(node), Reverse(*node)));
            let worst = all.filter(|(_, links, _)| *links < circle.len()).min();
            let Some((_, _, Reverse(node))) = worst else { return circle };
            circle.remove(&node);
        }
    }

    /// Whom the next ring has to do without, because the time to agree is over. `None` if this node
    /// leaves it to others once more.
    fn missing(&self) -> Option<Vec<NodeId>> {
        let members = self.members();
        if self.is_agreed() {
            // The one that is to make the ring may still wait for others, but not for ever.
            let first = members.first().filter(|first| **first != self.me && self.has_waited)?;
            return Some(vec![*first]);
        }
        let circle = self.circle();
        if circle.contains(&self.me) {
            let without = if circle == members { &self.agreed } else { &circle };
            return Some(members.difference(without).copied().collect());
        }
        // The others go on without this node, and will say so.
        let is_lost = |node: &&NodeId| !self.is_linked(self.me, **node);
        self.has_waited.then(|| members.iter().filter(is_lost).copied().collect())
    }
}

impl Ring {
    /// Begins to look for the members of a new ring, or begins anew with other sets.
    pub(crate) fn gather(
        &mut self,
        now: Time,
        mut nodes: BTreeSet<NodeId>,
        mut failed: BTreeSet<NodeId>,
        why: &'static str,
        out: &mut Vec<Output>,
    ) {
        let me = self.config.me;
        let (has_settled, hears) = match &mut self.state {
            State::Gather(gather) => (gather.has_settled, std::mem::take(&mut gather.hears)),
            State::Commit(_) | State::Recovery(_) | State::Operational => {
                out.push(Output::Event(Event::Gathering { why }));
                self.timers = base::Timers::default();
                self.timers.set(Timer::Settle, now + self.config.timing.settle);
                (false, [(me, [me].into())].into())
            }
        };
        nodes.retain(|node| self.is_allowed(*node));
        failed.retain(|node| nodes.contains(node));
        self.expelled.retain(|_, ban| now < ban.until);
        failed.extend(self.expelled.keys().filter(|node| nodes.contains(node)));
        let (agreed, has_waited) = ([me].into(), false);
        let vital = self.vital.clone();
        let gather = Gather { me, nodes, failed, agreed, hears, has_settled, has_waited, vital };
        self.state = State::Gather(gather);
        (self.held, self.copy, self.stuck) = (None, None, [None; 2]);
        self.timers.clear(Timer::TokenLoss);
        self.timers.set(Timer::Consensus, now + self.config.timing.consensus);
        self.say_join(now, out);
        self.try_commit(now, out);
    }

    /// Tells all that may be there what this node knows.
    pub(crate) fn say_join(&mut self, now: Time, out: &mut Vec<Output>) {
        let State::Gather(Gather { nodes, failed, hears, .. }) = &self.state else { return };
        let expelled = self.expelled.iter().filter(|(node, _)| failed.contains(node));
        let left = |until: Time| until.since(now).as_millis() as u64;
        let expelled = expelled.map(|(node, ban)| (*node, left(ban.until))).collect();
        let (nodes, failed, hears) =
            (nodes.clone(), failed.clone(), hears[&self.config.me].clone());
        let join = Join { nodes, failed, hears, expelled, highest: self.highest };
        let datagram = Message::Join(join).encode();
        out.push(Output::Announce { datagram });
        self.timers.set(Timer::Join, now + self.config.timing.join);
    }

    /// Another node looks for members.
    pub(crate) fn joins(&mut self, now: Time, from: NodeId, join: &Join, out: &mut Vec<Output>) {
        let me = self.config.me;
        match &self.state {
            State::Operational => {
                // It wants nothing of this ring, or has wanted the ring that is there now.
                if join.failed.contains(&me) || self.is_before_this_ring(from, join) {
                    return;
                }
                let nodes = self.circle.members.iter().copied().chain([from]).collect();
                self.highest = self.highest.max(join.highest);
                self.gather(now, nodes, BTreeSet::new(), "another node wants to form a ring", out);
            }
            State::Gather(_) => {}
            // Only a member that knows the new ring can have given it up.
            State::Commit(forming) => {
                if !forming.nodes().contains(&from) || join.highest < forming.ring.seq {
                    return;
                }
                let nodes = forming.nodes();
                self.gather(now, nodes, BTreeSet::new(), "a member has abandoned the ring", out);
            }
            State::Recovery(recovery) => {
                let members = &recovery.circle.members;
                if !members.contains(&from) || join.highest < recovery.circle.id.seq {
                    return;
                }
                let nodes = members.iter().copied().collect();
                self.gather(now, nodes, BTreeSet::new(), "a member has abandoned the ring", out);
            }
        }
        self.highest = self.highest.max(join.highest);
        self.reserve(out); // beside the agreement, which the disk would hold up later
        if self.has_member(from) {
            // They come back at the same time for all. If each one began to count when it hears of
            // them, one after the other would tell the rest to wait anew.
            for (node, left) in join.expelled.iter().filter(|(node, _)| **node != me) {
                let time = Duration::from_millis(*left).min(self.config.timing.quarantine);
                if self.expelled.len() < MEMBERS_MAX {
                    self.expelled.entry(*node).or_insert(Ban::new(now, time));
                }
            }
        }
        if let State::Gather(gather) = &mut self.state {
            let heard_all = gather.hears_all();
            gather.hear(from, join.hears.clone());
            if !heard_all && gather.hears_all() {
                self.say_join(now, out); // the others wait for it
            }
        }
        self.compare(now, from, join, out);
    }

    fn is_before_this_ring(&self, from: NodeId, join: &Join) -> bool {
        join.highest < self.circle.id.seq && self.has_member(from)
    }

    /// Another node may have put this one off. Then both try again at the same time: if each had a time
    /// of its own, one would always call while the other does not listen.
    pub(crate) fn is_put_off(&mut self, now: Time, from: NodeId, join: &Join) {
        // A late message from before this ring would make this node drop the sender's tokens.
        let is_old = self.is_operational() && self.is_before_this_ring(from, join);
        if let Some(left) = join.expelled.get(&self.config.me).filter(|_| !is_old) {
            let time = Duration::from_millis(*left).min(self.config.timing.quarantine);
            let ban = Ban::new(now, time);
            if self.expelled.get(&from).is_none_or(|own| own.until < ban.until) {
                self.expelled.insert(from, ban);
            }
        }
    }

    /// Both sides time a ban on their own clocks, so the side with the faster clock calls first. If
    /// that call were ignored, the caller would ban this node for twice as long, and would be early
    /// again after that: the two would never meet.
    pub(crate) fn lift_ending_ban(&mut self, now: Time, from: NodeId, join: &Join) {
        let is_ending = self.expelled.get(&from).is_some_and(|ban| now >= ban.lenient_from);
        if is_ending && !join.failed.contains(&self.config.me) {
            self.expelled.remove(&from);
        }
    }

    /// Adds what another node knows, or notes that it agrees.
    fn compare(&mut self, now: Time, from: NodeId, join: &Join, out: &mut Vec<Output>) {
        let me = self.config.me;
        // Who has had no ring yet knows nothing better.
        let is_member = self.has_member(from) || self.circle.members.is_empty();
        // What is said of nodes that may not be here does not count.
        let mut join = join.clone();
        join.nodes.retain(|node| self.is_allowed(*node));
        join.failed.retain(|node| self.is_allowed(*node));
        let State::Gather(gather) = &mut self.state else { return };
        if join.nodes == gather.nodes && join.failed == gather.failed {
            gather.agreed.insert(from);
            return self.try_commit(now, out);
        }
        let is_known = join.nodes.is_subset(&gather.nodes) && join.failed.is_subset(&gather.failed);
        if is_known || gather.failed.contains(&from) {
            return; // it hears what this node knows, or has no say in this ring
        }
        let (mut nodes, mut failed) = (gather.nodes.clone(), gather.failed.clone());
        nodes.extend(&join.nodes);
        if nodes.len() > MEMBERS_MAX {
            return;
        }
        if join.failed.contains(&me) {
            failed.insert(from);
        } else if is_member {
            // What nodes of other rings think of the members of this one does not count.
            failed.extend(&join.failed);
        }
        if nodes == gather.nodes && failed == gather.failed {
            return;
        }
        self.gather(now, nodes, failed, "a join message changed the membership", out);
        if let State::Gather(gather) = &mut self.state
            && join.nodes == gather.nodes
            && join.failed == gather.failed
        {
            gather.agreed.insert(from);
            self.try_commit(now, out);
        }
    }

    /// Makes the ring if all agree, and this node is the one to do it.
    fn try_commit(&mut self, now: Time, out: &mut Vec<Output>) {
        let State::Gather(gather) = &self.state else { return };
        // At the very first, all that may be there are expected; later the members of the last ring.
        let expected = |node: &NodeId| gather.nodes.contains(node) || !self.is_allowed(*node);
        let is_whole = if self.circle.members.is_empty() {
            self.config.known.iter().all(expected)
        } else {
            self.circle.members.iter().all(expected)
        };
        let members = gather.members();
        if gather.is_agreed()
            && (is_whole || gather.has_settled)
            && members.first() == Some(&self.config.me)
        {
            self.make_ring(now, members, out);
        }
    }

    /// This node has waited for others that it has never heard.
    pub(crate) fn settled(&mut self, now: Time, out: &mut Vec<Output>) {
        if let State::Gather(gather) = &mut self.state {
            gather.has_settled = true;
            self.try_commit(now, out);
        }
    }

    /// Some have not agreed in time: the ring goes on without them.
    pub(crate) fn consensus_missed(&mut self, now: Time, out: &mut Vec<Output>) {
        let State::Gather(gather) = &mut self.state else { return };
        let Some(missing) = gather.missing() else {
            gather.has_waited = true;
            self.timers.set(Timer::Consensus, now + self.config.timing.token);
            return;
        };
        let (nodes, mut failed) = (gather.nodes.clone(), gather.failed.clone());
        let hears = |node: &&NodeId| gather.hears[&gather.me].contains(*node);
        let heard: Vec<NodeId> = missing.iter().filter(hears).copied().collect();
        failed.extend(missing);
        heard.into_iter().for_each(|node| self.put_off(now, node, out));
        self.gather(now, nodes, failed, "some members do not respond", out);
    }

    /// A node is heard, and yet no ring with it comes about. Each time it has to wait twice as long for
    /// the next attempt, for which the others have to leave their ring.
    fn put_off(&mut self, now: Time, node: NodeId, out: &mut Vec<Output>) {
        let times = self.put_off.entry(node).or_insert(0);
        let Timing { merge, quarantine, .. } = self.config.timing;
        let time = merge.saturating_mul(1 << *times).min(quarantine);
        *times = (*times + 1).min(PUT_OFF_MAX);
        self.expelled.insert(node, Ban::new(now, time));
        out.push(Output::Event(Event::PutOff { node, time }));
    }
}

/// The largest exponent by which a node is put off.
const PUT_OFF_MAX: u32 = 16;
/// A ban tolerates clocks whose rates differ by one part in this many.
const DRIFT_DIVISOR: u32 = 8;
