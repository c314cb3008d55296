//! The command line of the simulator.

use clap::{Args, Parser, Subcommand};
use std::process::ExitCode;
use std::time::Duration;
use protocol_sim::gossip::measure::Measure;
use protocol_sim::gossip::{Report, run_seed};
use sim_kit::Campaign;

/// Simulates clusters of the gossip.
#[derive(Debug, Parser)]
#[command(name = "swarm")]
struct Cli {
    #[command(subcommand)]
    command: Option<Command>,
    /// The number of seeds to run.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// Runs one seed, and prints what happens.
    #[arg(long)]
    replay: Option<u64>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Measures how soon members know what, and what that costs.
    Measure(MeasureArguments),
}

#[derive(Debug, Args)]
struct MeasureArguments {
    /// The number of members.
    #[arg(long, default_value_t = 1000)]
    members: usize,
    /// How often each change is made.
    #[arg(long, default_value_t = 20)]
    trials: usize,
    /// So many datagrams of 1,000 are lost.
    #[arg(long, default_value_t = 0)]
    loss: u64,
    /// So many members of 100 stall now and then, for up to 2 s.
    #[arg(long, default_value_t = 0)]
    stalling: usize,
    /// For the random numbers.
    #[arg(long, default_value_t = 1)]
    seed: u64,
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    if let Some(Command::Measure(arguments)) = cli.command {
        let MeasureArguments { members, trials, loss, stalling, seed } = arguments;
        print!("{}", Measure { members, trials, loss, stalling, seed }.run(cpu));
        return ExitCode::SUCCESS;
    }
    let failed = match cli.replay {
        Some(seed) => {
            let report = run_seed(seed, &mut |now, line| println!("{:8} {line}", now.as_millis()));
            println!("{:?}", report.reached);
            Vec::from([report])
        }
        None => {
            let threads = std::thread::available_parallelism().map_or(1, usize::from);
            let (from, seeds) = (cli.from, cli.seeds);
            let campaign = Campaign { from, seeds, threads, twice: 50, failures_max: 10 };
            let (reached, failed) = campaign.run(|seed| run_seed(seed, &mut |_, _| {}));
            println!("{reached:?}");
            failed
        }
    };
    report(&failed)
}

fn report(failed: &[Report]) -> ExitCode {
    let breaches = failed.iter().filter_map(|report| Some((report.seed, report.breach.as_ref()?)));
    let mut code = ExitCode::SUCCESS;
    for (seed, breach) in breaches {
        println!("seed {seed}: {breach}");
        code = ExitCode::FAILURE;
    }
    code
}

/// The time that this process has used.
fn cpu() -> Duration {
    // Linux counts it in hundredths of a second, behind the name in parentheses.
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields = stat.rsplit(')').next().unwrap_or_default().split(' ');
    let ticks: u64 = fields.skip(12).take(2).filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    Duration::from_millis(ticks * 10)
}
