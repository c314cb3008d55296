//! Randomized simulations: a seed chooses the faults and their timing. The faults eventually stop,
//! and all members must then form one ring.

use super::ms;
use super::world::{Manners, World};
use std::time::Duration;

/// `TOTEM_SEEDS` sets the number of simulations, and `TOTEM_SEED` the first seed.
#[test]
fn random_simulations_uphold_the_protocol_guarantees() {
    let number = |name| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let first = number("TOTEM_SEED");
    let count = number("TOTEM_SEEDS").unwrap_or(if first.is_some() { 1 } else { SEEDS });
    for seed in (first.unwrap_or(0)..).take(count as usize) {
        println!("TOTEM_SEED={seed}"); // shown if the test fails
        chaos(seed);
    }
}

fn chaos(seed: u64) {
    let mut rng = base::Rng::new(seed ^ 0x70_7465);
    let count = rng.between(1, 5) as usize;
    let mut world = World::new(count, seed);
    world.manners = Manners {
        lost: *rng.pick(&[0, 0, 1, 5, 20]),
        doubled: *rng.pick(&[0, 1, 10]),
        jitter: Duration::from_micros(*rng.pick(&[0, 10, 200, 5000])),
        tells_closed: rng.one_in(2),
        disk: Duration::from_micros(*rng.pick(&[0, 100, 3000])),
    };
    world.stores = rng.one_in(2);
    for node in 0..count {
        if rng.percent(80) {
            world.start(node);
        }
    }
    for _ in 0..rng.between(5, 40) {
        let node = rng.below(count as u64) as usize;
        match rng.below(11) {
            0 if world.hosts[node].ring.is_some() => world.kill(node),
            0 | 1 if world.hosts[node].ring.is_none() => world.start(node),
            2 => world.pause(node, ms(rng.between(1, 1500))),
            3 => {
                let some: Vec<usize> = (0..count).filter(|_| rng.one_in(2)).collect();
                world.split(&some);
            }
            4 => {
                world.cut.insert((node, rng.below(count as u64) as usize));
            }
            5 | 6 => world.cut.clear(),
            10 if rng.one_in(3) => world.leave(node),
            _ => {
                let (number, size) = (rng.between(1, 60), *rng.pick(&[0, 50, 3000, 40_000]));
                world.send(node, number as usize, size);
            }
        }
        world.ask(rng.below(count as u64) as usize);
        world.run(Duration::from_micros(*rng.pick(&[30, 100, 700, 5_000, 100_000, 1_000_000])));
    }
    world.cut.clear();
    (world.manners.lost, world.manners.jitter) = (0, Duration::ZERO);
    for node in 0..count {
        if world.hosts[node].ring.is_none() {
            world.start(node);
        }
    }
    // Some members may have to wait until their bans expire.
    let quiet = world.timing.quarantine + Duration::from_secs(10);
    world.run_until(quiet, |world| world.is_whole());
    world.run(Duration::from_secs(2));
    let last = &world.events[world.events.len().saturating_sub(20)..];
    assert!(world.is_whole(), "no common ring: {:?} {last:?}", world.rings());
    world.ends();
}

/// The default number of seeds.
const SEEDS: u64 = 800;
