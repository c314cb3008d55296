//! Measures how latency and memory use change when a member joins and fetches a tree of a million
//! znodes.

use anyhow::Result;
use clap::Parser;
use e2e::joining::{JoinBenchmarkOptions, JoinMeasurements, measure_join};
use e2e::servers::{Config, ServerKind};
use std::time::Duration;

/// While clients write to two members of a three-member ensemble, starts the third member with an
/// empty data directory. Prints the write latencies and each member's memory use.
#[derive(Parser)]
struct Arguments {
    /// Servers to measure, one ensemble after the other: quorate, raft (Quorate over Raft), java38
    /// or java39 (ZooKeeper).
    #[arg(long, value_delimiter = ',', default_value = "quorate,java38")]
    kinds: Vec<String>,
    /// Size of the tree in thousands of znodes, each with 100 bytes of data.
    #[arg(long, default_value_t = 1000)]
    thousands: usize,
    /// Number of clients that write.
    #[arg(long, default_value_t = 10)]
    clients: usize,
    /// Total writes per second across all clients.
    #[arg(long, default_value_t = 1000)]
    rate: u32,
    /// Seconds of load before the third member starts, and again after it has joined.
    #[arg(long, default_value_t = 10)]
    calm: u64,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let clients = u32::try_from(arguments.clients)?;
    let plan = JoinBenchmarkOptions {
        nodes: arguments.thousands * 1000,
        clients: arguments.clients,
        interval: Duration::from_secs(1) * clients / arguments.rate.max(1),
        baseline_duration: Duration::from_secs(arguments.calm),
    };
    for kind in arguments.kinds.iter().map(|k| ServerKind::parse(k)) {
        let kind = kind?;
        // The new member may take two minutes to fetch the tree.
        let lines = ["tickTime=2000", "initLimit=60", "syncLimit=5", "maxClientCnxns=0"];
        print_join_cost(&kind, &measure_join(&kind, Config::from_lines(&lines), plan)?);
    }
    Ok(())
}

fn print_join_cost(kind: &ServerKind, cost: &JoinMeasurements) {
    println!("{kind}: joined in {:.2} s", cost.took.as_secs_f64());
    for (when, times) in
        [("before", &cost.before), ("meanwhile", &cost.meanwhile), ("after", &cost.after)]
    {
        let at = |part: f64| times.get((times.len() as f64 * part) as usize).copied();
        let ms = |part: f64| 1000.0 * at(part).unwrap_or_default().as_secs_f64();
        let (p50, p99, p999) = (ms(0.5), ms(0.99), ms(0.999));
        let most = 1000.0 * times.last().copied().unwrap_or_default().as_secs_f64();
        let count = times.len();
        println!(
            "  {when:<10} {count:>7} writes, p50 {p50:.2} ms, p99 {p99:.2} ms, p99.9 {p999:.2} ms, most {most:.2} ms"
        );
    }
    for (n, [before, most, end]) in cost.memory.iter().enumerate() {
        let mib = |kib: &u64| kib / 1024;
        println!(
            "  member {}: {} MiB before, {} at most, {} at the end",
            n + 1,
            mib(before),
            mib(most),
            mib(end)
        );
    }
}
