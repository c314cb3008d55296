//! Who begins a ballot: members tell each other whom they hear, and one that reaches a quorum in both
//! directions leads.
//!
//! A voter that has lost its leader is *free*. It says so to all others at once, and repeats it with
//! each heartbeat. A free voter *stands*, which means that it begins a ballot, if free voters that it
//! hears, and that hear it, make up a quorum. What its log holds does not matter: it learns from that
//! quorum what it lacks.
//!
//! ```text
//! quorum-loss       all see only 1, the leader 5 too:   5 hears no quorum and steps down, 1 stands
//! constrained       the same, and 1 is behind:          1 stands, and learns from the others
//! chained           2 - 1 - 3, 3 leads:                 2 is free, 1 is not: nothing changes
//! ```
//! If several could stand, the one with the highest priority does at once, and the others wait for
//! their turn. If two begin ballots all the same and block each other, random waits end that.
//!
//! Source: Ng, Haridi, Carbone, "Omni-Paxos: Breaking the barriers of partial connectivity", 2023.

use crate::core::{Core, Timer};
use crate::engine::{Paxos, Role};
use crate::members::Members;
use crate::message::Message;
use base::{Lsn, NodeId, Time};
use broadcast::{LinkId, Output};
use replication::{Search, emit, random_below};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use trace::Ensemble as Event;

/// What a voter tells the others.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Reach {
    /// The highest round that it has heard of.
    pub(crate) round: u64,
    /// How far it knows that all is chosen.
    pub(crate) chosen: u64,
    /// [`crate::Config::priority`].
    pub(crate) priority: u32,
    /// Whether it would follow a new leader.
    pub(crate) is_free: bool,
    /// The voters that it hears.
    pub(crate) hears: Vec<NodeId>,
}

/// What a member knows of the voters around it.
#[derive(Clone, Debug, Default, Hash)]
pub(crate) struct Surroundings {
    /// What each has said last, and when.
    heard: BTreeMap<NodeId, (Time, Reach)>,
    /// Whether the others know that this member is free.
    told_free: bool,
    /// Whether this member hears others than it has told.
    is_new: bool,
    /// Since when a quorum would follow this member.
    backed: Option<Time>,
    /// After a ballot in vain, or while another member prepares one: this member does not stand
    /// before.
    not_before: Time,
    /// How many ballots in a row were in vain.
    vain: u32,
    /// The voters to which this member has handed over because of their priority, and which it has
    /// not seen leading since: how often it tried, and when it may try again.
    hand_overs: BTreeMap<NodeId, (u32, Time)>,
}

impl Surroundings {
    /// A leader was found.
    pub(crate) fn settle(&mut self) {
        (self.backed, self.vain, self.not_before) = (None, 0, Time::ZERO);
    }

    /// This member hands over to a voter with a higher priority. Every failed attempt interrupts
    /// writes, so the wait before the next one doubles.
    pub(crate) fn note_hand_over(&mut self, to: NodeId, now: Time, timeout: Duration) {
        let (attempts, retry_at) = self.hand_overs.entry(to).or_default();
        *attempts = (*attempts + 1).min(HAND_OVER_DOUBLINGS_MAX);
        *retry_at = now + timeout * (2 << *attempts);
    }

    /// This voter leads, so earlier attempts to hand over to it no longer count against it.
    pub(crate) fn note_leader(&mut self, leader: NodeId) {
        self.hand_overs.remove(&leader);
    }

    /// A member is gone, or has begun anew.
    pub(crate) fn forget(&mut self, node: NodeId) {
        self.is_new |= self.heard.remove(&node).is_some();
    }

    /// Another member prepares a ballot: this one leaves it the time to lead.
    pub(crate) fn defer(&mut self, until: Time) {
        (self.not_before, self.backed) = (until, None);
    }

    /// A ballot was in vain: the next one begins after a random time, which can be twice as long
    /// each time.
    fn back_off(core: &mut Core, now: Time) {
        let limits = core.config.limits;
        core.around.vain = (core.around.vain + 1).min(VAIN_MAX);
        let longest = (limits.heartbeat / 2 * (1 << core.around.vain)).min(limits.election_timeout);
        core.around.not_before = now + random_below(&mut core.rng, longest);
        core.around.backed = None;
    }

    /// The free member that knows the most slots to be chosen, with their number, among those that
    /// can be asked.
    pub(crate) fn furthest(&self, now: Time, core: &Core) -> Option<(u64, NodeId)> {
        let free = self.heard.keys().filter_map(|node| {
            let reach = self.of(*node, now, core).filter(|reach| reach.is_free)?;
            core.links.to(*node).map(|_| (reach.chosen, *node))
        });
        free.max()
    }

    /// What a voter has said, if that is not too old.
    fn of(&self, node: NodeId, now: Time, core: &Core) -> Option<&Reach> {
        let (at, reach) = self.heard.get(&node)?;
        (now.since(*at) < core.config.limits.election_timeout).then_some(reach)
    }
}

/// By what two voters are compared that could both lead.
type Rank = (u32, bool, NodeId);

impl Paxos {
    /// Whether this member would follow a new leader.
    fn is_free(&self, now: Time) -> bool {
        match &self.role {
            Role::Leading(_) | Role::Silent => false,
            Role::Following => self.core.service.leader().is_none() && !self.core.hears_leader(now),
            Role::Preparing(_) => !self.core.hears_leader(now),
        }
    }

    /// What this member tells the others now.
    fn reach(&self, now: Time) -> Reach {
        let core = &self.core;
        let hears = core.around.heard.keys().copied();
        Reach {
            round: core.seen,
            chosen: core.log.chosen(),
            priority: core.config.priority,
            is_free: self.is_free(now),
            hears: hears.filter(|node| core.around.of(*node, now, core).is_some()).collect(),
        }
    }

    fn tell_reach(&mut self, now: Time, out: &mut Vec<Output>) {
        let members = self.core.members();
        let me = self.core.me();
        if !self.core.stands() {
            return;
        }
        let reach = self.reach(now);
        (self.core.around.told_free, self.core.around.is_new) = (reach.is_free, false);
        let message = Message::Reach(reach);
        for node in members.configuration.voters().filter(|node| *node != me) {
            if let Some(link) = self.core.links.to(node) {
                self.core.links.send(link, &message, Lsn::ZERO, out);
            }
        }
    }

    /// A connection to another voter is ready: it is told at once, since it may be waiting for that.
    pub(crate) fn reach_to(
        &mut self,
        node: NodeId,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        if self.core.stands() && self.core.log.members().1.is_voter(node) {
            let message = Message::Reach(self.reach(now));
            self.core.links.send(link, &message, Lsn::ZERO, out);
        }
    }

    /// Answers a voter that this member does not tell by itself. If this member has missed a
    /// reconfiguration, it may not know that the other one votes, or that it votes itself.
    pub(crate) fn reach_back(
        &mut self,
        to: NodeId,
        link: LinkId,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let is_told = self.core.stands() && self.core.log.members().1.is_voter(to);
        if !is_told && self.core.votes() {
            let message = Message::ReachBack(self.reach(now));
            self.core.links.send(link, &message, Lsn::ZERO, out);
        }
    }

    /// Another voter tells whom it hears.
    pub(crate) fn reach_heard(
        &mut self,
        from: NodeId,
        reach: Reach,
        now: Time,
        out: &mut Vec<Output>,
    ) {
        let around = &mut self.core.around;
        let left =
            reach.is_free && self.core.service.leader().is_some_and(|(node, _)| node == from);
        self.core.seen = self.core.seen.max(reach.round);
        around.is_new |= around.heard.insert(from, (now, reach)).is_none();
        if left {
            self.leader_lost("it leads no more".to_owned(), now, out);
        }
    }

    /// It is time to tell the others again.
    pub(crate) fn reach_due(&mut self, now: Time, out: &mut Vec<Output>) {
        self.core.timers.set(Timer::Reach, now + self.core.config.limits.heartbeat);
        self.core.note_chosen(out);
        self.tell_reach(now, out);
        if self.is_free(now) {
            self.search_goes_on(now, out);
        }
    }

    /// Tells the others what they must know at once, and begins a ballot if that is this member's
    /// business.
    pub(crate) fn settle_election(&mut self, now: Time, out: &mut Vec<Output>) {
        let is_free = self.is_free(now);
        if is_free != self.core.around.told_free || (is_free && self.core.around.is_new) {
            self.tell_reach(now, out);
        }
        if is_free && matches!(self.role, Role::Following) && self.may_stand() {
            self.consider(now, out);
        }
    }

    /// Whether this member may begin a ballot: it votes, has not lost its disk, and is not
    /// receiving a state.
    pub(crate) fn may_stand(&self) -> bool {
        self.core.stands() && !self.core.fetching.is_active()
    }

    /// Stands if a quorum would follow this member, and no better one is about to.
    fn consider(&mut self, now: Time, out: &mut Vec<Output>) {
        let members = self.core.members();
        let backers = self.backers(&members, now);
        let backs = |node: NodeId| backers.contains_key(&node);
        let core = &self.core;
        // A lost member says nothing in elections, but it follows.
        let is_lost =
            |node| core.links.to(node).and_then(|link| core.links.peer_votes(link)) == Some(false);
        let accepts = |node: NodeId| backs(node) || is_lost(node) && core.counts_lost();
        if !members.can_promise(backs) || !members.can_accept(accepts) {
            self.core.around.backed = None;
            return;
        }
        let limits = self.core.config.limits;
        let since = *self.core.around.backed.get_or_insert(now);
        let own = backers.get(&self.core.me());
        let better = backers.values().filter(|rank| Some(*rank) > own).count();
        let turn = limits.heartbeat / 2 * u32::try_from(better).unwrap_or(u32::MAX);
        let at = self.core.around.not_before.max(since + turn);
        if now >= at {
            self.prepare(false, now, out);
        } else {
            self.core.timers.set(Timer::Election, at);
        }
    }

    /// The free voters that hear this member and are heard by it, itself included, with their ranks.
    /// Those that could not lead themselves have the lowest.
    fn backers(&self, members: &Members, now: Time) -> BTreeMap<NodeId, Rank> {
        let (core, me) = (&self.core, self.core.me());
        let own = self.reach(now);
        let mut free: BTreeMap<NodeId, &Reach> = BTreeMap::from([(me, &own)]);
        for node in members.configuration.voters().filter(|node| *node != me) {
            let said = core.around.of(node, now, core).filter(|_| core.links.to(node).is_some());
            if let Some(reach) = said.filter(|reach| reach.is_free && reach.hears.contains(&me)) {
                free.insert(node, reach);
            }
        }
        let furthest = free.values().map(|reach| reach.chosen).max().unwrap_or(0);
        let rank = |(node, reach): (&NodeId, &&Reach)| {
            let hears: BTreeSet<NodeId> = reach.hears.iter().copied().collect();
            let is_backed = |other: NodeId| {
                other == *node || free.contains_key(&other) && hears.contains(&other)
            };
            let is_able = members.can_promise(is_backed) && members.can_accept(is_backed);
            // One that lacks much would have to fetch it before anybody could write.
            let is_near = reach.chosen + core.config.limits.recent_entries as u64 >= furthest;
            let rank =
                if is_able { (reach.priority, is_near, *node) } else { (0, false, NodeId(0)) };
            (*node, rank)
        };
        free.iter().map(rank).collect()
    }

    /// The ballot that this member has begun is in vain.
    pub(crate) fn ballot_in_vain(&mut self, now: Time, out: &mut Vec<Output>) {
        Surroundings::back_off(&mut self.core, now);
        self.become_follower(out);
    }

    /// The voter to which this leader should hand over: one with a higher priority that has all of
    /// the log, and is connected to a quorum in both directions.
    ///
    /// That it receives from a quorum is not enough: it prepares its ballot on the connections that
    /// it has dialled itself, and only the members at their other ends can confirm that these work.
    pub(crate) fn preferred(&self, now: Time) -> Option<NodeId> {
        let Role::Leading(leader) = &self.role else { return None };
        let (core, members) = (&self.core, self.core.log.members().1);
        let is_better = |node: &NodeId| {
            let Some(reach) = core.around.of(*node, now, core) else { return false };
            let is_heard_by = |other: NodeId| {
                let theirs = core.around.of(other, now, core);
                other == core.me() || theirs.is_some_and(|theirs| theirs.hears.contains(node))
            };
            let is_connected = |other: NodeId| {
                other == *node || reach.hears.contains(&other) && is_heard_by(other)
            };
            reach.priority > core.config.priority
                && core.around.hand_overs.get(node).is_none_or(|(_, retry_at)| now >= *retry_at)
                && members.can_promise(is_connected)
                && members.can_accept(is_connected)
                && leader.is_level(*node, core.log.chosen())
        };
        let voters = members.configuration.voters().filter(is_better);
        voters.max_by_key(|node| core.around.of(*node, now, core).map(|reach| reach.priority))
    }

    /// There is no leader still: says so if it has lasted long.
    fn search_goes_on(&mut self, now: Time, out: &mut Vec<Output>) {
        let timeout = self.core.config.limits.election_timeout;
        let Some(since_ms) = Search::poll(&mut self.core.search, now, timeout) else { return };
        let members = self.core.members();
        let backers = self.backers(&members, now);
        let voters = members.configuration.voters();
        let (voted, missing) = voters.partition(|node| backers.contains_key(node));
        let round = self.core.seen.cast_signed();
        emit(Event::ElectionStalled { round, since_ms, voted, missing }, out);
    }
}

/// So many ballots in vain make the random wait longer.
const VAIN_MAX: u32 = 6;
/// The wait after a failed hand-over grows from 4 election timeouts to 32.
const HAND_OVER_DOUBLINGS_MAX: u32 = 4;
