//! `quorate lock` and `quorate elect`: commands that run while this machine holds a lock, or leads.
//!
//! The command has the lock's token in its environment. Unless a client deletes the lock's node, the
//! command and all that it has started are gone before the ensemble can give the lock to the next
//! holder, also if this process is killed.

mod child;
mod held;
mod processes;
mod run;

pub use held::Held;

use crate::connect::{Access, duration};
use clap::{Args, ValueEnum};
use quorate_client::Layout;
use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

/// Run a command while a lock is held; wait for the lock if others have it.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct Lock {
    #[command(flatten)]
    line: Line,
    /// Give up if the lock is not free within this time, connecting included
    #[arg(long, value_name = "TIME", value_parser = duration)]
    wait: Option<Duration>,
    /// Give up if the lock is not free at once
    #[arg(long = "try", conflicts_with = "wait")]
    tries: bool,
    /// Share the lock with others that use this flag, and keep out those that do not
    #[arg(long)]
    shared: bool,
    #[command(flatten)]
    work: Work,
}

/// Keep a command running on one of many machines.
#[derive(Debug, Args)]
#[command(after_help = "\
Run it on each machine. One becomes the leader and runs the command; when the command exits or the
machine fails, the next one takes over. The leader's fencing token is in QUORATE_TOKEN.")]
pub struct Elect {
    #[command(flatten)]
    line: Line,
    #[command(flatten)]
    work: Work,
}

/// The line in which this one waits.
#[derive(Debug, Args)]
struct Line {
    /// The node that stands for it; created when it is missing
    #[arg(value_parser = node_path)]
    path: String,
    /// The ensemble: host:port,.../chroot
    #[arg(long, value_name = "HOSTS", default_value = "localhost:2181")]
    server: String,
    /// The library whose programs take part as well
    #[arg(long, value_enum, default_value_t)]
    layout: Names,
    /// What others see of this one [default: the host's name and the number of this process]
    #[arg(long, value_name = "TEXT")]
    owner: Option<String>,
    #[command(flatten)]
    access: Access,
}

/// What is done while it is held.
#[derive(Debug, Args)]
struct Work {
    /// The time between SIGTERM and SIGKILL; at most a third of the session timeout [default: 5s,
    /// or a sixth of the session timeout if that is less]
    #[arg(long, value_name = "TIME", value_parser = duration)]
    grace: Option<Duration>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum Names {
    /// Apache Curator, for Java
    #[default]
    Curator,
    /// kazoo, for Python
    Kazoo,
}

impl Names {
    fn layout(self) -> Layout {
        match self {
            Names::Curator => Layout::Curator,
            Names::Kazoo => Layout::Kazoo,
        }
    }
}

impl Work {
    /// The grace period has to fit into the session timeout, and leave time for a failover.
    fn grace(&self, session_timeout: Duration) -> Duration {
        let Some(wanted) = self.grace else { return GRACE_DEFAULT.min(session_timeout / 6) };
        let longest = session_timeout / 3;
        if wanted > longest {
            eprintln!(
                "quorate: warning: --grace is reduced to {longest:.1?}, a third of the session \
                 timeout: raise --timeout, or the servers' maxSessionTimeout"
            );
        }
        wanted.min(longest)
    }
}

fn node_path(text: &str) -> Result<String, &'static str> {
    let path = if text == "/" { text } else { text.strip_suffix('/').unwrap_or(text) };
    let is_valid = wire::validate_path(path).is_ok();
    is_valid.then(|| path.to_owned()).ok_or("expected the path of a node, such as /locks/report")
}

const GRACE_DEFAULT: Duration = Duration::from_secs(5);

const AFTER_HELP: &str = "\
The command gets the lock's fencing token in QUORATE_TOKEN: a number greater than that of every
previous holder.

Exit codes: that of the command, or 128 plus the number of the signal that ended it; 124 if the lock
was not free in time, 125 if it could not be acquired or was lost, 126 if the command cannot be run,
127 if the command was not found.";

/// The lock was not free in time.
const BUSY: u8 = 124;
/// The lock could not be taken, or was lost.
const FAILED: u8 = 125;

/// Runs `lock`.
#[must_use]
pub fn lock(arguments: &Lock) -> ExitCode {
    report(run::lock(arguments))
}

/// Runs `elect`, until a signal ends it.
#[must_use]
pub fn elect(arguments: &Elect) -> ExitCode {
    report(run::elect(arguments))
}

/// Becomes the command of a lock.
#[must_use]
pub fn run_held(arguments: &Held) -> ExitCode {
    report(arguments.run())
}

fn report(outcome: anyhow::Result<u8>) -> ExitCode {
    outcome.map_or_else(
        |error| {
            eprintln!("quorate: {error:#}");
            ExitCode::from(FAILED)
        },
        ExitCode::from,
    )
}
