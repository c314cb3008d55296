//! Measures a cache that holds a given number of znodes: the time and memory that the initial load
//! takes, how quickly changes reach the cache, and how long the cache takes to catch up after a
//! connection loss.
//!
//! `cargo run --release -p measurements --bin measure_cache -- 127.0.0.1:2181 100000 [single]`

// The proxy is shared with the tests.
#![allow(clippy::unwrap_used, missing_docs, unreachable_pub, dead_code)]

#[path = "../../../../crates/clients/quorate-client/tests/proxy.rs"]
mod proxy;

use proxy::Proxy;
use quorate_client::{Client, Error};
use std::time::Instant;

/// The number of children per parent znode.
const CHILDREN_PER_PARENT: usize = 1000;
/// The number of changes to wait for.
const CHANGES: usize = 10_000;

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> Result<(), Error> {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let [server, count, single @ ..] = &words[..] else { panic!("copy SERVER COUNT [single]") };
    let count: usize = count.parse().unwrap();
    let writer = Client::connect(server).await?;
    let root = format!("/copy-{count}");
    fill(&writer, &root, count).await?;

    let proxy = Proxy::start(server).await;
    let client = Client::connect(&proxy.address()).await?;
    let before = memory_bytes();
    let start = Instant::now();
    let open = client.cache(&root);
    let cache = if single.is_empty() { open.await? } else { open.single_watches().await? };
    let (time, nodes) = (start.elapsed(), cache.nodes().len());
    let memory = (memory_bytes() - before) / nodes;
    println!("{nodes} nodes copied in {time:.2?}, with {memory} bytes of memory for each");

    let start = Instant::now();
    let bytes: usize = cache.nodes().iter().map(|(_, node)| node.data.len()).sum();
    println!("all {bytes} bytes of data read in {:.2?}", start.elapsed());

    let mut changes = cache.changes();
    let start = Instant::now();
    let set = |n: usize| writer.set(&path(&root, n % count), "changed", None);
    let futures: Vec<_> = (0..CHANGES).map(set).collect();
    for _ in 0..CHANGES {
        changes.next().await;
    }
    println!("{CHANGES} changes known in {:.2?}", start.elapsed());
    drop(futures);

    proxy.cut();
    while cache.is_current() {
        tokio::task::yield_now().await;
    }
    let start = Instant::now();
    cache.current().await?;
    println!("current again {:.2?} after a lost connection", start.elapsed());
    Ok(())
}

fn path(root: &str, n: usize) -> String {
    format!("{root}/{}/node-{n}", n / CHILDREN_PER_PARENT)
}

/// Creates the znodes, unless they already exist.
async fn fill(client: &Client, root: &str, count: usize) -> Result<(), Error> {
    if client.exists(root).await?.is_some() {
        return Ok(());
    }
    client.create(root, "").await?;
    for directory in 0..count.div_ceil(CHILDREN_PER_PARENT) {
        let mut futures = vec![client.create(&format!("{root}/{directory}"), "").send()];
        let nodes =
            directory * CHILDREN_PER_PARENT..count.min((directory + 1) * CHILDREN_PER_PARENT);
        futures.extend(nodes.map(|n| client.create(&path(root, n), [b'x'; 100].to_vec()).send()));
        for future in futures {
            future.await?;
        }
    }
    Ok(())
}

/// The resident memory of this process.
fn memory_bytes() -> usize {
    let pages = std::fs::read_to_string("/proc/self/statm").unwrap();
    pages.split(' ').nth(1).unwrap().parse::<usize>().unwrap() * 4096
}
