//! Measures how long writes are unavailable during partial network partitions. The simulator makes
//! the same measurement with only the engines (`sim outages`).

use crate::ensemble::Ensemble;
use crate::load::create_open_znode;
use crate::network::Network;
use crate::play::Client;
use crate::servers::{Config, ServerKind};
use crate::writers::{LoopingWriter, WritePace};
use anyhow::Result;
use sim_kit::partial_partition::PartialPartition;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// Applies `partition` to an ensemble in network namespaces, with a client at each member. Returns
/// the total time in which no client could write.
///
/// # Errors
/// If the members do not serve beforehand, or the namespaces cannot be created.
pub fn measure_outage(
    kind: &ServerKind,
    config: Config,
    partition: PartialPartition,
) -> Result<Duration> {
    let kinds = vec![kind.clone(); partition.member_count()];
    let mut network = Network::new(kinds.len())?;
    let mut ensemble = Ensemble::in_namespaces(&kinds, config, &network.namespaces)?;
    ensemble.start_all()?;
    let leader = ensemble.wait_for_leader()?;
    let hub = (leader + 1) % kinds.len();
    let address = ensemble.address(hub);
    ensemble.run_in_namespace(hub, || create_open_znode(&mut Client::open(address)?, PATH, ""))?;
    let stop = Arc::new(AtomicBool::new(false));
    let start = |n| {
        LoopingWriter::start(
            &ensemble,
            n,
            PATH,
            WritePace::Every(WRITE_INTERVAL),
            Arc::clone(&stop),
        )
    };
    let writers: Vec<LoopingWriter> = (0..kinds.len()).map(start).collect();
    thread::sleep(LOAD_TIME);
    let began = apply_partition(&mut network, partition, (leader, hub));
    stop.store(true, Ordering::SeqCst);
    let (began, ended) = (began?, Instant::now());
    network.heal()?;
    writers.iter().for_each(LoopingWriter::join_thread);
    let mut written: Vec<Instant> = Vec::new();
    for writer in &writers {
        let times = writer.acknowledged_writes().iter().map(|(_, at)| *at).collect::<Vec<_>>();
        written.extend(times.into_iter().filter(|at| *at > began && *at < ended));
    }
    written.extend([began, ended]);
    written.sort();
    let waits = written.windows(2).map(|pair| pair[1].duration_since(pair[0]));
    Ok(waits.filter(|wait| *wait >= PartialPartition::STOP_MIN).sum())
}

/// Cuts the links that `partition` specifies, for the duration of the scenario. Returns the time at
/// which the scenario began.
fn apply_partition(
    network: &mut Network,
    partition: PartialPartition,
    (leader, hub): (usize, usize),
) -> Result<Instant> {
    if partition == PartialPartition::Constrained {
        network.set_blocked_pairs(&BTreeSet::from([(leader, hub), (hub, leader)]))?;
        thread::sleep(PartialPartition::LAG);
    }
    let blocked: BTreeSet<_> = partition.blocked_links(leader, hub).into_iter().collect();
    network.set_blocked_pairs(&blocked)?;
    let (began, mut is_cut) = (Instant::now(), true);
    while began.elapsed() < PartialPartition::LASTS {
        thread::sleep(STEP);
        let is_due = partition.is_active_at(began.elapsed());
        if is_due != is_cut {
            network.set_blocked_pairs(if is_due {
                &blocked
            } else {
                const { &BTreeSet::new() }
            })?;
            is_cut = is_due;
        }
    }
    Ok(began)
}

/// The node that the clients write.
const PATH: &str = "/outages";
/// The time between two writes of a client.
const WRITE_INTERVAL: Duration = Duration::from_millis(20);
/// How long the clients write before the damage begins.
const LOAD_TIME: Duration = Duration::from_secs(1);
const STEP: Duration = Duration::from_millis(10);
