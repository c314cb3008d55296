//! Measures how much slower writes become, and how much memory members need, when an empty member
//! fetches a large tree.
//!
//! Two members of a three-member ensemble serve a large tree, while clients write at a fixed rate.
//! Then the third member starts with an empty directory. The result has the latencies of the writes
//! before, during and after the join, measured from each write's scheduled time.

use crate::ensemble::Ensemble;
use crate::load::{create_open_znode, create_request};
use crate::play::Client;
use crate::program::Request;
use crate::servers::{Config, ServerKind};
use crate::tree;
use crate::writers::{LoopingWriter, WritePace};
use anyhow::{Context, Result, ensure};
use std::fs;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The size of the tree and of the load.
#[derive(Clone, Copy, Debug)]
pub struct JoinBenchmarkOptions {
    /// The number of nodes in the tree. Each has 100 bytes of data.
    pub nodes: usize,
    /// The number of writing clients. They are spread evenly across both members.
    pub clients: usize,
    /// The time between two writes of a client.
    pub interval: Duration,
    /// How long the load runs before the third member starts, and again after it begins to serve.
    pub baseline_duration: Duration,
}

/// The measured cost of the join.
#[derive(Clone, Debug)]
pub struct JoinMeasurements {
    /// The time from the member's start until it granted sessions.
    pub took: Duration,
    /// The latencies of the writes before the join, sorted.
    pub before: Vec<Duration>,
    /// The latencies of the writes scheduled during the join, sorted.
    pub meanwhile: Vec<Duration>,
    /// The latencies of the writes after the join, sorted.
    pub after: Vec<Duration>,
    /// Three values of each member's resident memory, in KiB: before the join (0 for the joining
    /// member), at the peak, and at the end.
    pub memory: Vec<[u64; 3]>,
}

/// The node that the clients write. The rest of the tree is below it.
const PATH: &str = "/joining";
/// The number of nodes that share a parent.
const NODES_PER_PARENT: usize = 1000;

/// Starts two members with a tree and a load, and measures the cost of the third member's join.
///
/// # Errors
/// If a member does not serve, or does not accept writes.
pub fn measure_join(
    kind: &ServerKind,
    config: Config,
    plan: JoinBenchmarkOptions,
) -> Result<JoinMeasurements> {
    let mut ensemble = Ensemble::new(&vec![kind.clone(); 3], config)?;
    ensemble.found_with_quorum();
    ensemble.start(0)?;
    ensemble.start(1)?;
    ensemble.wait_until_all_serve()?;
    fill_tree(&ensemble, plan.nodes).context("cannot create the nodes")?;
    let before = member_memory_usage(&ensemble)?;
    let stop = Arc::new(AtomicBool::new(false));
    let start = |n: usize| {
        LoopingWriter::start(
            &ensemble,
            n % 2,
            PATH,
            WritePace::Every(plan.interval),
            Arc::clone(&stop),
        )
    };
    let writers: Vec<LoopingWriter> = (0..plan.clients).map(start).collect();
    let began = Instant::now();
    thread::sleep(plan.baseline_duration);
    let started = Instant::now();
    ensemble.start(2)?;
    let outcome = ensemble.wait_until_serving(2);
    let joined = Instant::now();
    thread::sleep(plan.baseline_duration);
    let end = Instant::now();
    stop.store(true, Ordering::SeqCst);
    writers.iter().for_each(LoopingWriter::join_thread);
    outcome?;
    let latencies = |from, to| {
        let mut all: Vec<_> = writers.iter().flat_map(|w| w.latencies(from, to)).collect();
        all.sort();
        all
    };
    let after = member_memory_usage(&ensemble)?;
    Ok(JoinMeasurements {
        took: joined - started,
        before: latencies(began, started),
        meanwhile: latencies(started, joined),
        after: latencies(joined, end),
        memory: before.iter().zip(&after).map(|(b, [now, most])| [b[0], *most, *now]).collect(),
    })
}

fn fill_tree(ensemble: &Ensemble, nodes: usize) -> Result<()> {
    let mut client = Client::open(ensemble.address(0))?;
    create_open_znode(&mut client, PATH, "")?;
    let data = "x".repeat(100);
    for parent in 0..nodes.div_ceil(NODES_PER_PARENT) {
        let parent = format!("{PATH}/{parent}");
        create_open_znode(&mut client, &parent, "")?;
        let requests: Vec<Request> = (0..NODES_PER_PARENT)
            .map(|n| create_request(&format!("{parent}/{n}"), &data))
            .collect();
        let replies = tree::send_requests(&mut client, &requests)?;
        ensure!(replies.iter().all(|(header, _)| header.err == 0), "{parent} lacks children");
    }
    client.close()?;
    Ok(())
}

/// The current and peak resident memory of each member, in KiB.
fn member_memory_usage(ensemble: &Ensemble) -> Result<Vec<[u64; 2]>> {
    (0..ensemble.size()).map(|n| ensemble.pid(n).map_or(Ok([0, 0]), resident_memory)).collect()
}

fn resident_memory(pid: u32) -> Result<[u64; 2]> {
    let status = fs::read_to_string(format!("/proc/{pid}/status"))?;
    let field = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        let number = line.and_then(|line| line.split_whitespace().next()?.parse().ok());
        number.with_context(|| format!("no {name} of process {pid}"))
    };
    Ok([field("VmRSS:")?, field("VmHWM:")?])
}
