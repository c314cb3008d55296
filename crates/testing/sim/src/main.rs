//! The simulator as a program of its own, which builds faster than `quorate`. Without an argument
//! it simulates a server alone, where `quorate sim` simulates ensembles. Otherwise both are the
//! same.

use clap::Parser;
use std::process::ExitCode;

#[derive(Debug, Parser)]
#[command(name = "sim")]
struct Cli {
    #[command(flatten)]
    arguments: sim::Arguments,
}

fn main() -> ExitCode {
    Cli::parse().arguments.run(sim::What::Standalone)
}
