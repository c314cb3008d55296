//! The command line of [`e2e::soak`].

use anyhow::{Result, ensure};
use clap::Parser;
use e2e::servers::ServerKind;
use e2e::soak::{SoakOptions, run};
use std::thread;
use std::time::Duration;

/// Runs an ensemble of each engine under a memory cap, with mixed clients, kills, partitions,
/// rolling restarts and snapshots. Checks the clients' histories, and that memory, descriptors and
/// disk use stay flat. Requires root.
#[derive(Parser)]
struct Arguments {
    /// Minutes to run, in rounds of one minute; at least 6.
    #[arg(long, default_value_t = 60)]
    minutes: usize,
    /// The engines, which run at the same time.
    #[arg(long, value_delimiter = ',', default_value = "zab,raft,paxos,totem")]
    engines: Vec<String>,
    /// The seed of the faults and of the clients' requests.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

fn main() -> Result<()> {
    let Arguments { minutes, engines, seed } = Arguments::parse();
    let mut runs = Vec::new();
    for engine in engines {
        let (kind, round_time) = (ServerKind::parse(&engine)?, Duration::from_secs(60));
        let options = SoakOptions { kind, rounds: minutes, round_time, seed };
        let report = move |error: &anyhow::Error| eprintln!("{engine}: {error:#}");
        runs.push(thread::spawn(move || run(&options).inspect_err(report)));
    }
    let failures = runs.into_iter().map(|run| run.join()).filter(|it| !matches!(it, Ok(Ok(()))));
    let failures = failures.count();
    ensure!(failures == 0, "{failures} engines failed");
    println!("soak: no violation in {minutes} rounds");
    Ok(())
}
