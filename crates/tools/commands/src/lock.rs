//! `quorate lock` and `quorate elect`: run a command while this machine holds a lock or is the
//! leader.
//!
//! The command receives the lock's fencing token in its environment.
//!
//! # Invariants
//! - The lock is not released before the command has exited.
//! - The command and all its descendants are terminated before the ensemble can grant the lock to
//!   the next holder, even if this process is killed. This guarantee does not apply if a client
//!   deletes the lock's node.

mod child;
mod processes;
mod run;
mod supervisor;

pub use supervisor::SupervisorArguments;

use crate::connect::{ConnectOptions, parse_duration};
use clap::{Args, ValueEnum};
use quorate_client::NamingScheme;
use std::ffi::OsString;
use std::process::ExitCode;
use std::time::Duration;

/// Run a command while holding a lock; wait for the lock if another process holds it.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct LockArguments {
    #[command(flatten)]
    line: LockTargetArguments,
    /// Fail if the lock is not acquired within this time, including the time to connect
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    wait: Option<Duration>,
    /// Fail if the lock is not available immediately
    #[arg(long = "try", conflicts_with = "wait")]
    tries: bool,
    /// Take a shared lock, which admits other --shared holders and excludes exclusive holders
    #[arg(long)]
    shared: bool,
    #[command(flatten)]
    work: GuardedCommand,
}

/// Keep a command running on one of several machines, chosen by leader election.
#[derive(Debug, Args)]
#[command(after_help = "\
Run it on each machine. One becomes the leader and runs the command; when the command exits or the
machine fails, the next one takes over. The leader's fencing token is in QUORATE_TOKEN.")]
pub struct ElectArguments {
    #[command(flatten)]
    target: LockTargetArguments,
    #[command(flatten)]
    command: GuardedCommand,
}

/// The lock or election to contend for, and how to connect.
#[derive(Debug, Args)]
struct LockTargetArguments {
    /// The znode of the lock or election; it is created if it does not exist
    #[arg(value_parser = parse_node_path)]
    path: String,
    /// The ensemble to connect to, as host:port,.../chroot
    #[arg(long, value_name = "HOSTS", default_value = "localhost:2181")]
    server: String,
    /// Create one znode instead of three, named as this client library names it. Programs that use
    /// the other library then ignore this holder [default: both libraries wait for it]
    #[arg(long, value_enum)]
    layout: Option<NamingSchemeFlag>,
    /// The name under which other contenders see this process [default: the host name and process
    /// ID]
    #[arg(long, value_name = "TEXT")]
    owner: Option<String>,
    #[command(flatten)]
    access: ConnectOptions,
}

/// The command to run while the lock is held.
#[derive(Debug, Args)]
struct GuardedCommand {
    /// Grace period between SIGTERM and SIGKILL; at most a third of the session timeout [default:
    /// 5s, or a sixth of the session timeout if that is less]
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    grace: Option<Duration>,
    /// The command and its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<OsString>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum NamingSchemeFlag {
    /// Apache Curator, for Java
    Curator,
    /// kazoo, for Python
    Kazoo,
}

impl NamingSchemeFlag {
    fn naming_scheme(self) -> NamingScheme {
        match self {
            NamingSchemeFlag::Curator => NamingScheme::Curator,
            NamingSchemeFlag::Kazoo => NamingScheme::Kazoo,
        }
    }
}

impl GuardedCommand {
    /// The effective grace period. It must fit into the session timeout, and leave time for a
    /// failover.
    fn grace_period(&self, session_timeout: Duration) -> Duration {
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

fn parse_node_path(text: &str) -> Result<String, &'static str> {
    let path = if text == "/" { text } else { text.trim_suffix('/') };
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

/// The exit code if the lock was not available in time.
const EXIT_LOCK_BUSY: u8 = 124;
/// The exit code if the lock could not be acquired, or was lost.
const EXIT_LOCK_FAILED: u8 = 125;

/// Runs `lock`.
pub fn lock(arguments: &LockArguments) -> ExitCode {
    to_exit_code(run::lock(arguments))
}

/// Runs `elect` until a signal terminates it.
pub fn elect(arguments: &ElectArguments) -> ExitCode {
    to_exit_code(run::elect(arguments))
}

/// Runs the hidden `held` command, which supervises or executes the command of a lock.
pub fn run_supervisor(arguments: &SupervisorArguments) -> ExitCode {
    to_exit_code(arguments.run())
}

fn to_exit_code(outcome: anyhow::Result<u8>) -> ExitCode {
    outcome.map_or_else(
        |error| {
            crate::print_error(&error);
            ExitCode::from(EXIT_LOCK_FAILED)
        },
        ExitCode::from,
    )
}
