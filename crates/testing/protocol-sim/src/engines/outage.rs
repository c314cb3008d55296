//! Measures write downtime under partial network partitions.
//!
//! While an ensemble serves clients, some of its links fail. There are no other faults. Engines
//! differ in how well they cope with such a partition.

use crate::engines::events::World;
use crate::engines::options::Options;
use crate::engines::subject::{AnySubject, Setup, Subject};
use crate::engines::{PaxosSubject, RaftSubject, TotemSubject, ZabSubject};
use base::Rng;
use broadcast::EngineKind;
use sim_kit::damage::Damage;
use sim_kit::{Run, Simulation};
use std::time::Duration;

/// Runs an ensemble with a server's default settings, and applies this partition to it. Returns the
/// total time in which no write succeeded.
///
/// # Panics
/// If the engine violates an invariant, or there is no leader before the partition.
#[must_use]
pub fn outage(engine: EngineKind, seed: u64, damage: Damage) -> Duration {
    let setup = Setup::voters(damage.members() as u64);
    let subject = match engine {
        EngineKind::Zab => AnySubject::new(ZabSubject::usual(&setup)),
        EngineKind::Raft => AnySubject::new(RaftSubject::usual(&setup)),
        EngineKind::Paxos => AnySubject::new(PaxosSubject::usual(&setup)),
        EngineKind::Totem => AnySubject::new(TotemSubject::usual(&setup)),
    };
    let options = Options::calm(setup, Duration::from_millis(20));
    let mut world = World::new(subject, options, Rng::new(seed), Run::new(seed));
    world.begin();
    world.measure_outage(damage).unwrap_or_else(|violation| panic!("seed {seed}: {violation}"))
}

impl World {
    fn measure_outage(&mut self, damage: Damage) -> Result<Duration, sim_kit::Violation> {
        self.run_for(WARM_UP)?;
        let leader = self.primary().expect("an ensemble without faults has a leader");
        let hub = (leader + 1) % self.members.len();
        if damage == Damage::Constrained {
            // The hub is the one member that the others will still reach. First cut it off from the
            // leader briefly, so that its log falls behind before it notices the partition.
            let both = [(leader, hub), (hub, leader)];
            self.net.block(&both);
            self.run_for(Damage::LAG)?;
        }
        let blocked = damage.blocked(leader, hub);
        self.net.block(&blocked);
        let began = self.now;
        let (mut written, mut since, mut stopped) = (self.judge.decided(), began, Duration::ZERO);
        let mut is_cut = true;
        while self.now.since(began) < Damage::LASTS {
            self.run_for(STEP)?;
            let stands = self.now.since(since);
            let is_over = self.now.since(began) >= Damage::LASTS;
            if self.judge.decided() > written || is_over {
                stopped += if stands < Damage::STOP_MIN { Duration::ZERO } else { stands };
                (written, since) = (self.judge.decided(), self.now);
            }
            let is_due = damage.is_on(self.now.since(began));
            if is_due != is_cut {
                self.flip(&blocked, is_due);
                is_cut = is_due;
            }
        }
        Ok(stopped)
    }

    fn flip(&mut self, pairs: &[(usize, usize)], cuts: bool) {
        if cuts {
            self.net.block(pairs);
        } else {
            self.net.unblock(self.now, pairs);
            self.plan_net();
        }
    }
}

/// Long enough for any engine to elect a leader.
const WARM_UP: Duration = Duration::from_secs(20);
/// The resolution of the measurement.
const STEP: Duration = Duration::from_millis(1);
