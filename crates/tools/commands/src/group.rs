//! `quorate ring`: groups of programs from the shell.
//!
//! `join` makes the command a member, which prints what comes and sends what is typed. `status` asks
//! a program that is a member, by the socket in its folder.

mod join;

use anyhow::{Context, Result};
use clap::{Args, Subcommand};
use quorate_group::Status;
use std::path::PathBuf;
use std::process::ExitCode;

/// Send messages to a group of programs, which all get them in the same order; see how it is.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Join(join::Join),
    Status(Ask),
}

/// Show the ring of a running member: who is in it, how quick it is, and what was lost.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 if more than half of the members are in the ring, 2 if not, 1 if \
                  there is no response."
)]
struct Ask {
    /// The folder that the member was given
    folder: PathBuf,
    /// Print JSON, with all times in seconds and nanoseconds
    #[arg(long)]
    json: bool,
}

/// Runs `ring`.
#[must_use]
pub fn run(arguments: &Arguments) -> ExitCode {
    let outcome = match &arguments.command {
        Command::Join(join) => join.run().map(|()| ExitCode::SUCCESS),
        Command::Status(ask) => ask.run(),
    };
    outcome.unwrap_or_else(|error| {
        eprintln!("quorate: {error:#}");
        ExitCode::FAILURE
    })
}

impl Ask {
    fn run(&self) -> Result<ExitCode> {
        let status = Status::ask(&self.folder).with_context(|| {
            format!("{}: no member responds at this address", self.folder.display())
        })?;
        if self.json {
            println!("{}", serde_json::to_string_pretty(&status)?);
        } else {
            print!("{status}");
        }
        Ok(if status.has_majority() { ExitCode::SUCCESS } else { ExitCode::from(NO_MAJORITY) })
    }
}

const NO_MAJORITY: u8 = 2;
