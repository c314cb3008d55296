//! `quorate backup` and `quorate restore`: the state of an ensemble as a file, and back.
//!
//! A backup is a snapshot as ZooKeeper's servers write them, of the whole tree or of a part, so any
//! server starts from it. It can be taken of a running ensemble, or of any moment that the files of
//! a data directory lead to. A restore makes a new data directory, or changes a subtree of a
//! running ensemble as a client.
//!
//! Guarantees: a file has its name only when it was read back and is durable; nothing is ever
//! overwritten; a running ensemble is changed only with `--yes`, and only where it differs.

mod admin;
mod apply;
mod backup;
mod built;
mod counters;
mod directory;
mod disk;
mod install;
mod live;
mod moment;
mod plan;
mod progress;
mod restore;
mod snapshot;
mod subtree;

pub use backup::Backup;
pub use restore::Restore;

use crate::connect::Access;
use quorate_client::Client;
use std::process::ExitCode;

/// Runs `backup`; results go to stdout, errors and notices to stderr.
#[must_use]
pub fn back_up(arguments: &Backup) -> ExitCode {
    report(backup::run(arguments))
}

/// Runs `restore`, in the same way.
#[must_use]
pub fn restore(arguments: &Restore) -> ExitCode {
    report(restore::run(arguments))
}

/// Does something with a session. A whole tree may change much while it is read, so watches hold
/// many events.
fn with_client<T>(
    access: &Access,
    servers: &str,
    action: impl AsyncFnOnce(&Client) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let settings = |builder: quorate_client::Builder| {
        builder.request_timeout(4 * access.timeout()).watch_buffer(1 << 20)
    };
    runtime.block_on(access.with_client(servers, settings, action))
}

/// The chroot of a connection string; empty if it has none.
fn chroot_of(servers: &str) -> &str {
    servers.find('/').map_or("", |at| servers[at..].trim_end_matches('/'))
}

fn report(outcome: anyhow::Result<()>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("quorate: {error:#}");
            ExitCode::FAILURE
        }
    }
}
