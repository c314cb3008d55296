//! Random worlds by seed: whatever can happen happens in any order, with faults; then all is
//! healed, and the members must come together. The room checks its invariants after every step.

use crate::{Protocol, Room, members_item, ms};
use base::{NodeId, Rng};
use broadcast::{Input, ReadLevel};
use std::ops::AddAssign;

/// What worlds reached, so that a green run proves something.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Reached {
    /// Items in the order.
    pub applied: usize,
    /// Members that led, each in a period of its own.
    pub led: usize,
    /// Reads that could run.
    pub reads: usize,
    /// States from other members that were installed.
    pub states: usize,
    /// Changes of the members that were proposed.
    pub changes: usize,
}

impl AddAssign for Reached {
    fn add_assign(&mut self, other: Reached) {
        self.applied += other.applied;
        self.led += other.led;
        self.reads += other.reads;
        self.states += other.states;
        self.changes += other.changes;
    }
}

/// Runs the worlds of the first `seeds` seeds, and says what all of them reached.
///
/// With `NAME_SEED` in the environment only this one runs, and there is no sum; `NAME_SEEDS` is
/// another number of seeds.
///
/// # Panics
/// If an invariant is broken, or the members of a world do not come together.
#[must_use]
pub fn run<P: Protocol>(name: &str, seeds: u64) -> Option<Reached> {
    let env = |what: &str| std::env::var(format!("{name}_{what}")).ok()?.parse::<u64>().ok();
    let one = env("SEED");
    let seeds = one.map_or(0..env("SEEDS").unwrap_or(seeds), |seed| seed..seed + 1);
    let mut all = Reached::default();
    for seed in seeds {
        let run = std::panic::catch_unwind(|| {
            let mut world = World::<P>::new(seed);
            (0..STEPS).for_each(|_| world.step());
            world.heal()
        });
        let Ok(reached) = run else { panic!("seed {seed}; again with {name}_SEED={seed}") };
        all += reached;
    }
    println!("{all:?}");
    one.is_none().then_some(all)
}

/// A random world.
pub struct World<P: Protocol> {
    /// The room in which it happens.
    pub room: Room<P>,
    rng: Rng,
    ids: Vec<u64>,
    down: Vec<u64>,
    changes: usize,
}

impl<P: Protocol> World<P> {
    /// A world of its own: members, their settings, and all that happens follow from the seed.
    #[must_use]
    pub fn new(seed: u64) -> World<P> {
        let mut rng = Rng::new(seed);
        let voters: Vec<u64> = (1..=rng.between(2, 5)).collect();
        let learners: Vec<u64> = (6..6 + rng.below(3)).collect();
        let mut room = Room::<P>::empty(&voters, &learners).seeded(seed);
        room.setup.vary(&mut rng);
        let ids = [voters, learners].concat();
        for id in &ids {
            room.start(*id);
            room.hold_disk(*id);
        }
        World { room, rng, ids, down: Vec::new(), changes: 0 }
    }

    fn one(&mut self) -> u64 {
        *self.rng.pick(&self.ids)
    }

    fn running(&mut self) -> Option<u64> {
        let id = self.one();
        self.room.members.contains_key(&id).then_some(id)
    }

    /// One thing happens.
    pub fn step(&mut self) {
        match self.rng.below(100) {
            0..45 => {
                let all = self.room.net.deliverable();
                if !all.is_empty() {
                    let (conn, side) = *self.rng.pick(&all);
                    self.room.arrive(conn, side);
                }
            }
            45..70 => {
                let Some(id) = self.running() else { return };
                let pending = self.room.disks[&id].pending() as u64;
                if pending > 0 {
                    let count = self.rng.between(1, pending) as usize;
                    self.room.sync(id, count);
                }
            }
            70..78 => {
                if let Some((at, id)) = self.room.next_deadline() {
                    self.room.now = self.room.now.max(at);
                    self.room.give(id, Input::TimerExpired);
                }
            }
            78..84 => {
                if let Some(id) = self.room.primary() {
                    let texts = ["a", "bb", "a longer one that takes a frame of its own"];
                    let count = self.rng.between(1, 3) as usize;
                    self.room.propose_only(id, &texts[..count]);
                }
            }
            84..88 => {
                if let Some(id) = self.running() {
                    let level = *self.rng.pick(&[ReadLevel::Linearizable, ReadLevel::Proposed]);
                    self.room.read_only(id, level);
                }
            }
            _ => self.fault(),
        }
    }

    fn fault(&mut self) {
        match self.rng.below(40) {
            0..2 => {
                let Some(id) = self.running() else { return };
                let kept = self.rng.below(5) as usize;
                self.room.crash_keeping(id, kept);
                self.down.push(id);
            }
            2..10 => {
                if let Some(id) = self.down.pop() {
                    self.room.start(id);
                    self.room.hold_disk(id);
                }
            }
            10..13 => {
                let (one, other) = (self.one(), self.one());
                self.room.net.block(one, other);
                if self.rng.one_in(2) {
                    self.room.net.block(other, one);
                }
            }
            13..20 => self.room.net.unblock_all(),
            20..22 => {
                let all = self.room.net.all();
                if !all.is_empty() {
                    let conn = *self.rng.pick(&all);
                    self.room.net.reset(conn);
                }
            }
            22..24 => {
                if let Some(id) = self.running() {
                    self.room.pause(id);
                }
            }
            24..30 => {
                let ids: Vec<u64> = self.room.members.keys().copied().collect();
                ids.into_iter().for_each(|id| self.room.resume(id));
            }
            30..36 => {
                if let Some(id) = self.running() {
                    self.room.checkpoint(id);
                }
            }
            36..38 => {
                let to = NodeId(self.one());
                if let Some(id) = self.room.primary() {
                    self.room.give(id, Input::TransferRequested { to });
                }
            }
            _ => self.change(),
        }
    }

    /// Other members, if that may be asked for now.
    fn change(&mut self) {
        let Some(id) = self.room.primary() else { return };
        if !P::may_reconfigure(&self.room.members[&id].engine) {
            return;
        }
        let (mut voters, mut learners) = (Vec::new(), Vec::new());
        for id in self.ids.clone() {
            match self.rng.below(4) {
                0 => learners.push(id),
                1 if !voters.is_empty() => {}
                _ => voters.push(id),
            }
        }
        if voters.is_empty() {
            return;
        }
        self.room.propose_only(id, &[&members_item(&voters, &learners)]);
        self.changes += 1;
    }

    /// Everything works again, and the members must come together.
    ///
    /// # Panics
    /// If they do not.
    pub fn heal(mut self) -> Reached {
        for id in std::mem::take(&mut self.down) {
            self.room.start(id);
        }
        for id in self.ids.clone() {
            self.room.resume(id);
            self.room.disks.get_mut(&id).expect("it has one").held = false;
        }
        self.room.heal_anew();
        let room = &mut self.room;
        let members = |room: &Room<P>| {
            let primary = &room.members[&room.primary()?];
            P::members(&primary.engine)
        };
        room.until("the members come together", |room| {
            let serves = |id: &u64| P::is_serving(&room.members[id].engine);
            members(room).is_some_and(|members| members.iter().all(serves))
        });
        let primary = room.primary().expect("it was seen");
        let mut context = room.propose(primary, &["the end"])[0];
        let mut read = room.read(primary, ReadLevel::Linearizable);
        room.run(ms(2_000));
        if P::PROPOSES_AGAIN && room.outcome(primary, context).is_none() {
            context = room.propose(primary, &["the end"])[0];
            read = room.read(primary, ReadLevel::Linearizable);
            room.run(ms(2_000));
        }
        assert_eq!(room.outcome(primary, context), Some(None), "it is delivered");
        assert!(room.read_at(primary, read).is_some(), "it is answered");
        let order = room.order().len();
        for id in members(room).expect("nobody changes them") {
            assert_eq!(room.members[&id].state.len(), order, "{id} has all");
        }
        Reached {
            applied: order,
            led: room.led(),
            reads: room.members.values().map(|member| member.ready.len()).sum(),
            states: room.installed(),
            changes: self.changes,
        }
    }
}

/// How much happens in a world before it is healed.
const STEPS: usize = 1500;
