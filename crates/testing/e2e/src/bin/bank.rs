//! Moves money between PostgreSQL and MariaDB while everything around it fails.

use anyhow::{Result, bail};
use clap::Parser;
use e2e::bank::Tellers;
use std::time::Duration;

/// Tellers move money between two databases, while tellers, databases and members of the ensemble are
/// killed and stand still. In the end the sum must be the same, and every answer true.
#[derive(Parser)]
struct Arguments {
    /// How long, in seconds
    #[arg(long, default_value_t = 600)]
    seconds: u64,
    /// Which faults happen
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Use the Python client and two servers, with PgBouncer and failovers
    #[arg(long)]
    python: bool,
    /// Be a teller: a number, the ensemble, and the parameters of both databases
    #[arg(long, num_args = 4, hide = true)]
    teller: Vec<String>,
}

fn main() -> Result<()> {
    let arguments = Arguments::parse();
    match &arguments.teller[..] {
        [] => {
            let program = std::env::current_exe()?;
            let time = Duration::from_secs(arguments.seconds);
            let tellers = if arguments.python { Tellers::Python } else { Tellers::Rust(&program) };
            println!("{}", e2e::bank::run(tellers, time, arguments.seed)?);
            Ok(())
        }
        [number, servers, postgres, mariadb] => {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            runtime.block_on(e2e::bank::tell(number.parse()?, servers, postgres, mariadb))
        }
        _ => bail!("a teller has four arguments"),
    }
}
