//! Transfers money between PostgreSQL and MariaDB while faults are injected into every component.

use anyhow::{Result, bail};
use clap::Parser;
use e2e::bank::TellerProgram;
use std::time::Duration;

/// Transfers money between two databases while tellers, databases and ensemble members are killed
/// and paused. At the end, the total must be unchanged and every reported outcome must be correct.
#[derive(Parser)]
struct Arguments {
    /// Duration of the run in seconds
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// Seed that selects the faults
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Use the Python client and two servers, with PgBouncer and failovers
    #[arg(long)]
    python: bool,
    /// Run as a teller; takes its number, the ensemble, and the parameters of both databases
    #[arg(long, num_args = 4, hide = true)]
    teller: Vec<String>,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    match &arguments.teller[..] {
        [] => {
            let program = std::env::current_exe()?;
            let time = Duration::from_secs(arguments.seconds);
            let tellers = if arguments.python {
                TellerProgram::Python
            } else {
                TellerProgram::Rust(&program)
            };
            println!("{}", e2e::bank::run(tellers, time, arguments.seed)?);
            Ok(())
        }
        [number, servers, postgres, mariadb] => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(e2e::bank::run_teller(number.parse()?, servers, postgres, mariadb))
        }
        _ => bail!("a teller has four arguments"),
    }
}
