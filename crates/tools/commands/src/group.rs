//! `quorate ring`: group messaging from the shell.
//!
//! `join` makes the command a group member that prints the messages it receives and sends the lines
//! of its input. `status` queries a running member through the socket in that member's directory.
//!
//! # Invariants
//! - `join` leaves the group only after the other members have received its messages, unless it is
//!   killed.

mod join;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use quorate_group::Status;
use std::path::PathBuf;
use std::process::ExitCode;

/// Exchange totally ordered messages with a group of programs, or show the status of the group.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Join(join::JoinArguments),
    Status(StatusArguments),
}

/// Show the ring of a running member: its membership, timing and message loss.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 if more than half of the members are in the ring, 2 if not, 1 if \
                  there is no response."
)]
struct StatusArguments {
    /// The member's state directory
    folder: PathBuf,
    /// Print JSON, with all durations in seconds and nanoseconds
    #[arg(long)]
    json: bool,
}

/// Runs `ring`.
pub fn run(arguments: &Arguments) -> ExitCode {
    let outcome = match &arguments.command {
        Command::Join(join) => join.run().map(|()| ExitCode::SUCCESS),
        Command::Status(ask) => ask.run(),
    };
    outcome.unwrap_or_else(crate::report_failure)
}

impl StatusArguments {
    fn run(&self) -> Result<ExitCode> {
        let address = self.folder.display().to_string();
        let status = sockets::with_wait_notice(&address, || Status::query(&self.folder))
            .with_context(|| format!("{address}: no member responds at this address"))?;
        if self.json {
            println!("{}", serde_json::to_string_pretty(&status)?);
        } else {
            print!("{status}");
        }
        Ok(if status.has_majority() { ExitCode::SUCCESS } else { ExitCode::from(NO_MAJORITY) })
    }
}

const NO_MAJORITY: u8 = 2;
