//! Randomized simulations: a seed chooses the faults and their timing. The faults eventually stop,
//! and all members must then form one ring.

use super::cluster::Cluster;
use super::ms;
use sim_kit::seeds;
use std::time::Duration;

/// `TOTEM_SEEDS` sets the number of simulations, and `TOTEM_SEED` the first seed.
#[test]
fn random_simulations_uphold_the_protocol_guarantees() {
    seeds::for_each(seeds::from_env("TOTEM", SEEDS), chaos);
}

fn chaos(seed: u64) {
    let mut rng = base::Rng::new(seed ^ 0x70_7465);
    let count = rng.between(1, 5) as usize;
    let mut cluster = Cluster::new(count, seed);
    cluster.net.loss = *rng.pick(&[0, 0, 10, 50, 200]);
    cluster.net.doubled = *rng.pick(&[0, 10, 100]);
    cluster.net.jitter = Duration::from_micros(*rng.pick(&[0, 10, 200, 5000]));
    cluster.detects_closed = rng.one_in(2);
    cluster.disk_latency = Duration::from_micros(*rng.pick(&[0, 100, 3000]));
    cluster.stores = rng.one_in(2);
    for node in 0..count {
        if rng.percent(80) {
            cluster.start(node);
        }
    }
    for _ in 0..rng.between(5, 40) {
        let node = rng.below(count as u64) as usize;
        match rng.below(11) {
            0 if cluster.hosts[node].ring.is_some() => cluster.kill(node),
            0 | 1 if cluster.hosts[node].ring.is_none() => cluster.start(node),
            2 => cluster.pause(node, ms(rng.between(1, 1500))),
            3 => {
                let some: Vec<usize> = (0..count).filter(|_| rng.one_in(2)).collect();
                cluster.split(&some);
            }
            4 => {
                cluster.net.blocked.insert((node, rng.below(count as u64) as usize));
            }
            5 | 6 => cluster.net.blocked.clear(),
            10 if rng.one_in(3) => cluster.leave(node),
            _ => {
                let (number, size) = (rng.between(1, 60), *rng.pick(&[0, 50, 3000, 40_000]));
                cluster.send(node, number as usize, size);
            }
        }
        cluster.ask(rng.below(count as u64) as usize);
        cluster.run(Duration::from_micros(*rng.pick(&[30, 100, 700, 5_000, 100_000, 1_000_000])));
    }
    cluster.net.blocked.clear();
    (cluster.net.loss, cluster.net.jitter) = (0, Duration::ZERO);
    for node in 0..count {
        if cluster.hosts[node].ring.is_none() {
            cluster.start(node);
        }
    }
    // Some members may have to wait until their bans expire.
    let quiet = cluster.timing.quarantine + Duration::from_secs(10);
    cluster.run_until(quiet, |cluster| cluster.is_whole());
    cluster.run(Duration::from_secs(2));
    let last = &cluster.events[cluster.events.len().saturating_sub(20)..];
    assert!(cluster.is_whole(), "no common ring: {:?} {last:?}", cluster.rings());
    cluster.ends();
}

/// The default number of seeds.
const SEEDS: u64 = 800;
