//! `quorate init`: permits a member to found a new ensemble, once.

use crate::config_sources;
use crate::serve::{BAD_CONFIG, fail};
use clap::Args;
use config::BootstrapPolicy;
use std::path::PathBuf;
use std::process::ExitCode;

/// Found a new ensemble whose members have quorate.bootstrap=never.
///
/// Run it once, on one voter, before or after the servers start. The ensemble is founded when all
/// voters are running and none has data. The command has no effect on an existing ensemble.
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 done, 1 failure, 2 bad arguments or configuration")]
pub(crate) struct Arguments {
    /// The server's zoo.cfg
    #[arg(value_name = "ZOO_CFG")]
    file: PathBuf,
}

/// Runs the command; results go to stdout, errors to stderr.
pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    let config = match config_sources::load_config(&arguments.file) {
        Ok(config) => config,
        Err(text) => return fail(BAD_CONFIG, &text),
    };
    let is_needed =
        |ensemble: &&config::EnsembleConfig| ensemble.engine.bootstrap == BootstrapPolicy::Never;
    let Some(ensemble) = config.ensemble.as_ref().filter(is_needed) else {
        println!(
            "nothing to do: without quorate.bootstrap=never, empty servers found an ensemble \
             themselves, by default when all voters are running"
        );
        return ExitCode::SUCCESS;
    };
    if ensemble.engine.joins || !ensemble.committed.is_voter(ensemble.me.0.cast_signed()) {
        return fail(BAD_CONFIG, "this server is not an initial voter: run the command on a voter");
    }
    if let Err(error) = server::permit_bootstrap(&config.storage.data_dir) {
        return fail(1, &error.to_string());
    }
    println!("this server founds a new ensemble when all voters are running, unless one has data");
    ExitCode::SUCCESS
}
