//! `quorate inspect`: prints, checks, compares and repairs transaction logs and snapshots.
//!
//! It reads files written by Quorate or by ZooKeeper, and uses the same readers as the server. So
//! if `inspect` reports files as good, a server can start from them. The output follows the format
//! of ZooKeeper's toolkits.
//!
//! # Invariants
//! - Only `repair` writes to files. It needs an explicit flag that selects the repair, and it makes
//!   a backup first.

mod backup;
mod changes;
mod checksums;
mod contents;
mod diff;
mod disk;
mod journal;
mod kind;
mod log;
mod log_diff;
mod log_summary;
mod ncdu;
mod records;
mod repair;
mod slots;
mod snapshot;
mod summary;
#[cfg(test)]
mod tests;
mod txn_json;
mod txn_text;
mod verify;
mod votes;

use changes::ChangesArguments;
use clap::{Args, Subcommand};
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::process::ExitCode;

/// Print, verify, summarize, compare and repair transaction logs and snapshots.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 no problems, 1 damage, differences or failure, 2 usage, 3 unknown"
)]
pub struct Arguments {
    #[command(subcommand)]
    command: Command,
}

impl Arguments {
    /// The data directory and the log directory, if the first may be a `zoo.cfg`. The caller must
    /// resolve that.
    pub fn data_dirs_mut(&mut self) -> Option<(&mut PathBuf, &mut Option<PathBuf>)> {
        match &mut self.command {
            Command::Changes(changes) => Some((&mut changes.data, &mut changes.log_dir)),
            Command::Verify(verify) if !kind::is_data_file(&verify.path) => {
                Some((&mut verify.path, &mut verify.log_dir))
            }
            Command::Verify(_)
            | Command::Log(_)
            | Command::Journal(_)
            | Command::Snapshot(_)
            | Command::Summary(_)
            | Command::Diff(_)
            | Command::Repair(_) => None,
        }
    }
}

#[derive(Debug, Subcommand)]
enum Command {
    Changes(ChangesArguments),
    Log(log::Arguments),
    Journal(journal::Arguments),
    Snapshot(snapshot::Arguments),
    Verify(verify::Arguments),
    Summary(summary::Arguments),
    Diff(diff::Arguments),
    Repair(repair::Arguments),
}

/// The result of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum InspectionResult {
    /// No damage and no difference.
    Good,
    /// Damage or differences were found and printed.
    Bad,
    /// No damage was found, but files that a verdict needs are not there.
    Unknown,
}

/// Runs the command; results go to stdout, errors and notices to stderr.
pub fn run(arguments: &Arguments) -> ExitCode {
    let mut out = BufWriter::new(io::stdout().lock());
    let outcome = run_with_output(arguments, &mut out);
    let outcome = match out.flush() {
        Err(error) if outcome.is_ok() => Err(error.into()),
        Ok(()) | Err(_) => outcome,
    };
    match outcome {
        Ok(InspectionResult::Good) => ExitCode::SUCCESS,
        Ok(InspectionResult::Bad) => ExitCode::FAILURE,
        Ok(InspectionResult::Unknown) => ExitCode::from(3),
        Err(error) if is_closed_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => crate::report_failure(error),
    }
}

fn run_with_output(arguments: &Arguments, out: &mut dyn Write) -> anyhow::Result<InspectionResult> {
    match &arguments.command {
        Command::Changes(arguments) => changes::run(arguments, out),
        Command::Log(arguments) => log::run(arguments, out),
        Command::Journal(arguments) => journal::run(arguments, out),
        Command::Snapshot(arguments) => snapshot::run(arguments, out),
        Command::Verify(arguments) => verify::run(arguments, out),
        Command::Summary(arguments) => summary::run(arguments, out),
        Command::Diff(arguments) => diff::run(arguments, out),
        Command::Repair(arguments) => repair::run(arguments, out),
    }
}

/// Whether the reader has closed the output pipe, as `head` does. That is not an error.
fn is_closed_pipe(error: &anyhow::Error) -> bool {
    let io = error.downcast_ref::<io::Error>();
    io.is_some_and(|error| error.kind() == io::ErrorKind::BrokenPipe)
}
