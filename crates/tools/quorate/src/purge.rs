//! `quorate purge`: removes old snapshots, and the logs that no retained snapshot needs. It is
//! meant for servers that do not purge automatically (`autopurge.purgeInterval`), and can be used
//! while they are running.

use crate::config_sources;
use crate::serve::to_exit_code;
use clap::Args;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use storage::{DataDirs, RETAIN_MIN, StdDisk};

/// Remove old snapshots, and the transaction logs that the remaining snapshots do not need.
#[derive(Debug, Args)]
#[command(after_help = "Exit codes: 0 done, 1 failure, 2 usage")]
pub(crate) struct Arguments {
    /// The server's zoo.cfg
    #[arg(long, value_name = "ZOO_CFG")]
    config: Option<PathBuf>,
    /// Instead of --config: the dataLogDir, followed by the dataDir if that is a different
    /// directory
    #[arg(
        value_name = "DATA_LOG_DIR DATA_DIR",
        num_args = 1..=2,
        required_unless_present = "config",
        conflicts_with = "config"
    )]
    folders: Vec<PathBuf>,
    /// Number of most recent snapshots to keep
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(RETAIN_MIN as u64..))]
    keep: u64,
}

/// Runs the command; prints each file that it removes.
pub(crate) fn run(arguments: &Arguments) -> ExitCode {
    to_exit_code(purge_old_files(arguments))
}

fn purge_old_files(arguments: &Arguments) -> Result<(), String> {
    let dirs = match arguments.folders.as_slice() {
        [both] => DataDirs::single(both),
        [log, data, ..] => DataDirs { data: data.clone(), log: log.clone() },
        [] => configured_directories(arguments.config.as_deref().ok_or("no directory was given")?)?,
    };
    for dir in [dirs.snapshots(), dirs.logs()] {
        if !dir.is_dir() {
            return Err(format!("{}: no such directory", dir.display()));
        }
    }
    let keep = usize::try_from(arguments.keep).unwrap_or(usize::MAX);
    let removed = storage::purge(&StdDisk, &dirs, keep).map_err(|error| error.to_string())?;
    removed.iter().for_each(|path| println!("Removing file: {}", path.display()));
    Ok(())
}

/// The directories of the engine that the server is configured to run.
fn configured_directories(file: &Path) -> Result<DataDirs, String> {
    let config = config_sources::load_config(file)?;
    let engine = config.ensemble.as_ref().map(|ensemble| ensemble.engine.kind);
    let directory = engine.map_or("", |engine| engine.capabilities().directory);
    let dir = |dir: &Path| if directory.is_empty() { dir.to_owned() } else { dir.join(directory) };
    Ok(DataDirs { data: dir(&config.storage.data_dir), log: dir(&config.storage.data_log_dir) })
}
