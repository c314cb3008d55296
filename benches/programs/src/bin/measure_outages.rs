//! Measures how long writes are unavailable during partial network partitions of an ensemble.

use anyhow::Result;
use clap::Parser;
use e2e::outages::measure_outage;
use e2e::servers::{Config, ServerKind};
use sim_kit::partial_partition::PartialPartition;

/// Breaks some of the connections between real members in network namespaces, and prints how long
/// no client could write. Requires root.
#[derive(Parser)]
struct Arguments {
    /// Servers to measure: quorate; raft, paxos or totem (Quorate over that engine); java38 or
    /// java39 (ZooKeeper).
    #[arg(long, value_delimiter = ',', default_value = "quorate,raft,paxos")]
    kinds: Vec<String>,
}

fn main() -> Result<()> {
    let Arguments { kinds } = Arguments::parse();
    println!("| damage | {} |\n|---{}|", kinds.join(" | "), "|---".repeat(kinds.len()));
    for partition in PartialPartition::ALL {
        let mut cells = Vec::new();
        for kind in &kinds {
            let lines = ["tickTime=2000", "initLimit=10", "syncLimit=5", "maxClientCnxns=0"];
            cells.push(PartialPartition::format_outage(measure_outage(
                &ServerKind::parse(kind)?,
                Config::from_lines(&lines),
                partition,
            )?));
        }
        println!("| {} | {} |", partition.name(), cells.join(" | "));
    }
    Ok(())
}
