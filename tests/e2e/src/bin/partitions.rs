//! A long run of an ensemble whose members are partitioned, killed and paused.

use anyhow::Result;
use clap::Parser;
use e2e::partitions::{PartitionTestOptions, run};
use e2e::registers::RegisterLoadOptions;
use e2e::servers::ServerKind;
use sim_kit::checker::registers::LinearizableReadScope;
use std::time::Duration;

/// Partitions, kills and pauses members while clients record a history. Then checks that writes are
/// linearizable, that no session sees an older state than before, and that watch events arrive in
/// time. Requires root.
#[derive(Parser)]
struct Arguments {
    /// Minutes to run.
    #[arg(long, default_value_t = 10)]
    minutes: u64,
    /// Minimum number of requests that must get a response in the whole run.
    #[arg(long, default_value_t = 100_000)]
    operations: usize,
    /// Duration of each recorded history in seconds. Each history is checked when it ends, and the
    /// next one uses the next seed.
    #[arg(long, default_value_t = 120)]
    seconds: u64,
    /// Server to run, one per member: quorate, raft (Quorate over Raft), java38 or java39
    /// (ZooKeeper).
    #[arg(long, value_delimiter = ',', default_value = "quorate,quorate,quorate")]
    kinds: Vec<String>,
    /// Extra lines for `zoo.cfg`, for example `quorate.leaseDriftPercent=5`.
    #[arg(long, value_delimiter = ',')]
    lines: Vec<String>,
    /// Number of clients in each member's network namespace.
    #[arg(long, default_value_t = 4)]
    clients: usize,
    /// Number of register groups. Each group has three registers, and a multi writes to registers
    /// of only one group.
    #[arg(long, default_value_t = 8)]
    groups: usize,
    /// Constant packet loss between members, in percent. Requires nftables.
    #[arg(long, default_value_t = 0, value_parser = clap::value_parser!(u8).range(..100))]
    loss: u8,
    /// Seed of the first history.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Request linearizable reads from the servers, and check that all reads are linearizable.
    #[arg(long)]
    linearizable_reads: bool,
    /// Check that all reads are linearizable, but do not request linearizable reads from the
    /// servers. Such a run is expected to fail.
    #[arg(long)]
    strict: bool,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let kinds = arguments.kinds.iter().map(|k| ServerKind::parse(k)).collect::<Result<Vec<_>>>()?;
    let linearizable_reads = arguments.linearizable_reads;
    let histories = (60 * arguments.minutes).div_ceil(arguments.seconds).max(1);
    let (mut operations, mut faults) = (0, 0);
    for history in 0..histories {
        let options = PartitionTestOptions {
            kinds: kinds.clone(),
            lines: arguments.lines.clone(),
            shape: RegisterLoadOptions {
                clients: arguments.clients,
                groups: arguments.groups,
                size: 3,
                linearizable_reads,
                pause: Duration::ZERO,
            },
            seed: arguments.seed + history,
            loss_percent: arguments.loss,
            time: Duration::from_secs(arguments.seconds),
            operations: arguments.operations.div_ceil(usize::try_from(histories)?),
            reads: if linearizable_reads || arguments.strict {
                LinearizableReadScope::All
            } else {
                LinearizableReadScope::Marked
            },
        };
        let report = run(&options)?;
        operations += report.coverage.operations;
        faults += report.faults.len();
        let seed = options.seed;
        println!("seed {seed}: {} faults, {:?}", report.faults.len(), report.coverage);
        println!("seed {seed}: judged in {:?}", report.check_time);
        let faults: Vec<String> = report.faults.iter().map(ToString::to_string).collect();
        println!("seed {seed}: {}", faults.join(", "));
    }
    println!("{histories} histories, {operations} operations, {faults} faults: no violation");
    Ok(())
}
