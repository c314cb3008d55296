//! `quorate recover`: starts a new ensemble from a surviving member.

use crate::serve::{BAD_CONFIG, fail};
use crate::sources;
use clap::Args;
use config::Config;
use server::{MigrationError, Stopped, Survivor};
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

/// Start a new ensemble from a stopped server's data, after the quorum has been permanently lost.
///
/// A write is lost if it was stored only on the members that are gone. The command shows the state
/// of this server's data, and asks for confirmation before it changes anything. Afterwards this
/// server is the only voter.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Arguments {
    /// The server's zoo.cfg
    #[arg(value_name = "ZOO_CFG")]
    file: PathBuf,
    /// Do not ask for confirmation
    #[arg(long, conflicts_with = "check")]
    yes: bool,
    /// Dry run: print the state of this server's data, and change nothing
    #[arg(long)]
    check: bool,
}

const AFTER_HELP: &str = "\
Stop all members first. If several have survived, run --check on each, and recover the one with the
highest zxid. Empty the data directories of all others before they start again. The old data is
kept in version-2.moved-N. See \"Recover from a lost quorum\" in docs/operating/ensembles.md.

Exit codes: 0 done, 1 failure or no confirmation, 2 bad arguments or configuration, 3 the server
is running, or its data directory cannot be used";

/// Runs the command; results go to stdout, errors to stderr.
pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    match sources::config_of(&arguments.file).map(|config| perform(arguments, config)) {
        Ok(Ok(code)) => code,
        Ok(Err(error)) => fail(error.exit_code(), &error.to_string()),
        Err(text) => fail(BAD_CONFIG, &text),
    }
}

fn perform(arguments: &Arguments, config: Config) -> Result<ExitCode, MigrationError> {
    let stopped = Stopped::take(config)?;
    let survivor = stopped.survivor()?;
    describe(&survivor);
    if arguments.check {
        return Ok(ExitCode::SUCCESS);
    }
    stopped.check_recoverable()?;
    if !arguments.yes && !is_confirmed() {
        return Ok(fail(1, "nothing was changed; answer yes, or pass --yes, to recover"));
    }
    for place in stopped.start_anew(survivor)? {
        println!("the old data is in {}", place.display());
    }
    println!("this server is now the only voter of a new ensemble: start it, then add the others");
    Ok(ExitCode::SUCCESS)
}

fn describe(survivor: &Survivor) {
    if survivor.is_interrupted() {
        return println!(
            "an earlier recovery of this server was interrupted, and must be finished"
        );
    }
    let standing = survivor.standing();
    println!("{standing}");
    println!("Writes after zxid {} will be lost, even if they were acknowledged.", standing.zxid);
    println!("The last writes before it will be kept, even if they were never acknowledged.");
    if survivor.is_incomplete() {
        println!(
            "This server was still catching up after losing its data: it may lack many writes."
        );
    }
    println!("Other members that return with their old data are refused.");
    println!("If a quorum of them returns, it forms a second ensemble: keep them stopped.");
}

fn is_confirmed() -> bool {
    print!("Start a new ensemble from this server? Type yes: ");
    let mut answer = String::new();
    let read = std::io::stdout().flush().and_then(|()| std::io::stdin().read_line(&mut answer));
    read.is_ok() && answer.trim() == "yes"
}
