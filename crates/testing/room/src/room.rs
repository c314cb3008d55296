//! The room itself: starts and crashes, steps and the time.

use crate::{Disk, Member, Net, Protocol, Transcript};
use base::{Machine, NodeId, Rng, Time, Zxid};
use broadcast::{Input, Item};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The room. [The crate's page](crate) shows how to use it.
pub struct Room<P: Protocol> {
    /// The time.
    pub now: Time,
    /// What members are told that start from now on.
    pub setup: P,
    /// The members that run.
    pub members: BTreeMap<u64, Member<P::Engine>>,
    /// The disks of all members that have ever run, or were given one.
    pub disks: BTreeMap<u64, Disk>,
    /// The connections.
    pub net: Net,
    /// What happens, a line each.
    pub transcript: Transcript,
    /// Members of another history, which is not compared with that of the others.
    pub strangers: BTreeSet<u64>,
    /// Members that the test plays.
    pub(crate) played: BTreeSet<u64>,
    /// What is applied, wherever.
    order: Vec<(Zxid, Item)>,
    seen: P::Seen,
    pub(crate) installed: usize,
    pub(crate) contexts: u64,
    seed: Rng,
    log: VecDeque<String>,
}

impl<P: Protocol> Room<P> {
    /// Voters 1 to `size`, all running.
    #[must_use]
    pub fn of(size: u64) -> Room<P> {
        let mut room = Room::empty(&(1..=size).collect::<Vec<_>>(), &[]);
        (1..=size).for_each(|id| room.start(id));
        room
    }

    /// Members of which nobody runs yet.
    #[must_use]
    pub fn empty(voters: &[u64], learners: &[u64]) -> Room<P> {
        Room {
            now: Time::ZERO,
            setup: P::new(voters, learners),
            members: BTreeMap::new(),
            disks: BTreeMap::new(),
            net: Net::default(),
            transcript: Transcript::default(),
            strangers: BTreeSet::new(),
            played: BTreeSet::new(),
            order: Vec::new(),
            seen: P::Seen::default(),
            installed: 0,
            contexts: 0,
            seed: Rng::new(7),
            log: VecDeque::new(),
        }
    }

    /// Draws all that is random from this seed.
    #[must_use]
    pub fn seeded(mut self, seed: u64) -> Room<P> {
        self.seed = Rng::new(seed);
        self
    }

    /// Starts a member on what its disk holds.
    pub fn start(&mut self, id: u64) {
        assert!(!self.members.contains_key(&id), "member {id} runs");
        let disk = self.disks.entry(id).or_default();
        let (mut out, rng) = (Vec::new(), self.seed.fork());
        let engine = self.setup.recover(NodeId(id), disk, rng, self.now, &mut out);
        disk.started();
        let member = Member::new(engine, disk.state.clone());
        self.note(format!("{id} starts"));
        self.look(|room, seen| P::started(room, seen, id));
        self.members.insert(id, member);
        self.perform(id, out);
    }

    /// Ends a member: what was not synced is lost but for the first `kept` records, and its
    /// connections break.
    pub fn crash_keeping(&mut self, id: u64, kept: usize) {
        self.note(format!("{id} crashes, keeps {kept}"));
        assert!(self.members.remove(&id).is_some(), "member {id} does not run");
        self.disks.get_mut(&id).expect("it ran").crash(kept, P::GROWING);
        self.net.abandon(id);
    }

    /// Ends a member: what was not synced is lost.
    pub fn crash(&mut self, id: u64) {
        self.crash_keeping(id, 0);
    }

    /// Ends a member, and starts it again.
    pub fn restart(&mut self, id: u64) {
        self.crash(id);
        self.start(id);
    }

    /// Ends a member, and its disk is lost. At its next start it is told so.
    pub fn lose_disk(&mut self, id: u64) {
        self.crash(id);
        self.disks.get_mut(&id).expect("it ran").lose();
    }

    /// Gives a member a fact, and checks everything. Nothing happens if it does not run.
    pub fn give(&mut self, id: u64, input: Input) {
        if !self.members.contains_key(&id) {
            return;
        }
        let mut out = Vec::new();
        if !matches!(input, Input::Received { .. }) {
            let line = format!("{id} <- {input:?}");
            self.note(line);
        }
        let member_engine = &mut self.members.get_mut(&id).expect("it runs").engine;
        member_engine.handle(self.now, input, &mut out);
        self.perform(id, out);
        self.check(id);
    }

    /// Checks the invariants after a step of this member.
    fn check(&mut self, id: u64) {
        if self.strangers.contains(&id) {
            return;
        }
        let Some(member) = self.members.get(&id) else { return };
        assert!(member.fatal.is_none(), "{id}: {:?}", member.fatal);
        self.look(|room, seen| P::check(room, seen, id));
    }

    /// Lets the engine's side look at the room, with what it remembers.
    pub(crate) fn look(&mut self, look: impl FnOnce(&Room<P>, &mut P::Seen)) {
        let mut seen = std::mem::take(&mut self.seen);
        look(self, &mut seen);
        self.seen = seen;
    }

    /// What a member applies is what is applied everywhere.
    pub(crate) fn applied(&mut self, id: u64) {
        let (state, order) = (&self.members[&id].state, &mut self.order);
        let both = state.len().min(order.len());
        let last = both.saturating_sub(1)..both;
        assert_eq!(state[last.clone()], order[last], "{id} applies something else than others");
        order.extend_from_slice(&state[both..]);
    }

    /// All that was ever applied anywhere, in its order.
    #[must_use]
    pub fn order(&self) -> &[(Zxid, Item)] {
        &self.order
    }

    /// The last position that is applied anywhere.
    pub(crate) fn decided(&self) -> Zxid {
        self.order.last().map_or(Zxid::ZERO, |(at, _)| *at)
    }

    /// How many members have led, each in a period of its own.
    #[must_use]
    pub fn led(&self) -> usize {
        P::led(&self.seen)
    }

    /// How many states from other members were installed.
    #[must_use]
    pub const fn installed(&self) -> usize {
        self.installed
    }

    /// Everything that can happen at this moment happens, in order.
    pub fn flow(&mut self) {
        for _ in 0..STEPS_MAX {
            let ids: Vec<u64> = self.members.keys().copied().collect();
            let mut moved = false;
            for id in ids {
                if self.is_writing(id) {
                    self.sync(id, usize::MAX);
                    moved = true;
                }
            }
            for (conn, side) in self.net.deliverable() {
                moved |= self.arrive(conn, side);
            }
            if !moved {
                return;
            }
        }
        panic!("it does not come to rest");
    }

    /// One thing happens that can at this moment: a record becomes durable, or something arrives.
    /// Returns whether there was any.
    pub fn step(&mut self) -> bool {
        if let Some(id) = self.members.keys().copied().find(|id| self.is_writing(*id)) {
            self.sync(id, 1);
            return true;
        }
        self.net.deliverable().into_iter().any(|(conn, side)| self.arrive(conn, side))
    }

    fn is_writing(&self, id: u64) -> bool {
        self.disks.get(&id).is_some_and(|disk| !disk.held && disk.pending() > 0)
    }

    /// Lets time pass.
    pub fn run(&mut self, time: Duration) {
        let until = self.now + time;
        self.run_while(until, |_| true);
        self.now = until;
    }

    /// Lets time pass until this is so; a minute at the most.
    pub fn until(&mut self, what: &str, done: impl Fn(&Room<P>) -> bool) {
        self.run_while(self.now + Duration::from_mins(1), |room| !done(room));
        let states = || -> Vec<String> {
            let members = self.members.iter();
            members.map(|(id, member)| format!("{id}: {}", P::describe(&member.engine))).collect()
        };
        assert!(done(self), "a minute later it is still not so that {what}: {:#?}", states());
    }

    fn run_while(&mut self, until: Time, more: impl Fn(&Room<P>) -> bool) {
        self.flow();
        let mut steps = 0;
        while more(self) {
            steps += 1;
            assert!(steps < STEPS_MAX, "time does not go on");
            let Some((at, id)) = self.next_deadline().filter(|(at, _)| *at <= until) else {
                return;
            };
            self.now = self.now.max(at);
            self.give(id, Input::TimerExpired);
            self.flow();
        }
    }

    /// Which member wants to hear of time next, and when.
    #[must_use]
    pub fn next_deadline(&self) -> Option<(Time, u64)> {
        let awake = self.members.iter().filter(|(_, member)| !member.paused);
        awake.filter_map(|(id, member)| Some((member.engine.deadline()?, *id))).min()
    }

    pub(crate) fn note(&mut self, line: String) {
        let ms = self.now.0 as f64 / 1e6;
        self.log.push_back(format!("{ms:10.3} {line}"));
        if self.log.len() > LINES_KEPT {
            self.log.pop_front();
        }
    }
}

impl<P: Protocol> Drop for Room<P> {
    /// A test that fails shows what happened last.
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.log.iter().for_each(|line| eprintln!("{line}"));
        }
    }
}

const STEPS_MAX: usize = 10_000;
const LINES_KEPT: usize = 300;
