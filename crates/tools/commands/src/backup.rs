//! `quorate backup` and `quorate restore`: save the state of an ensemble to a file, and restore it.
//!
//! A backup holds the whole tree or a subtree. It is a snapshot in ZooKeeper's format, so any
//! server can start from it. It can be taken from a running ensemble, or from a data directory at
//! any point in time that the directory's files cover. A restore either creates a new data
//! directory, or connects as a client and updates a subtree of a running ensemble.
//!
//! # Invariants
//! - A backup file gets its final name only after it has been read back, verified and made durable.
//! - A snapshot from a server is copied and verified item by item; no tree is built from it.
//! - No existing file is ever overwritten. Old backups are removed only once a new one exists.
//! - A running ensemble is modified only with `--yes`, and only where it differs from the backup.

mod admin;
mod apply;
mod copy;
pub(crate) mod counters;
mod create;
mod destination;
pub(crate) mod directory;
mod disk;
mod from_nodes;
pub(crate) mod history_point;
mod install;
mod live;
mod local;
mod lost_root;
mod new_ensemble;
mod plan;
mod pod;
mod restore;
mod retention;
pub(crate) mod snapshot;
mod stream;
pub(crate) mod subtree;
mod summary;
#[cfg(test)]
mod tests;
pub(crate) mod transactions;

pub use create::BackupArguments;
pub use destination::remove_unfinished_files;
pub use new_ensemble::{InitialState, wait_for_epoch};
pub use restore::RestoreArguments;
pub(crate) use stream::stdout_file;
pub(crate) use subtree::SERVERS_OWN;
pub use summary::read_znodes;

use crate::connect::ConnectOptions;
use quorate_client::Client;
use std::process::ExitCode;

/// Runs `backup`; results go to stdout, errors and notices to stderr.
pub fn back_up(arguments: &BackupArguments) -> ExitCode {
    create::run(arguments).map_or_else(crate::report_failure, |()| ExitCode::SUCCESS)
}

/// Runs `restore`; results go to stdout, errors and notices to stderr.
pub fn restore(arguments: &RestoreArguments) -> ExitCode {
    restore::run(arguments).map_or_else(crate::report_failure, |()| ExitCode::SUCCESS)
}

/// Runs `action` with a client session. A large tree may change a lot while it is being read, so
/// the watch buffer is large. Any znode and any list of children must be readable.
fn with_client<T>(
    options: &ConnectOptions,
    servers: &str,
    action: impl AsyncFnOnce(&Client) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let settings = |builder: quorate_client::Builder| {
        builder
            .request_timeout(4 * options.timeout())
            .watch_buffer(1 << 20)
            .response_size_max(1 << 30)
    };
    runtime.block_on(options.with_client(servers, settings, action))
}
