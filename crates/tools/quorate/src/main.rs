//! The `quorate` command: every tool of the project is a subcommand of this one binary.
//!
//! Errors go to stderr. They say what went wrong and what to do, and the process exits with a code
//! that scripts can use.
//!
//! # Invariants
//! - Every command that the help lists is implemented. A command whose Cargo feature is disabled is
//!   hidden, and only reports the missing feature.

mod admin;
#[cfg(feature = "registry")]
mod agent;
mod check;
mod config_sources;
mod container;
#[cfg(feature = "demo")]
mod demo_command;
mod ensemble;
mod help;
mod init;
#[cfg(feature = "simulator")]
mod laboratory;
mod logging;
mod manual;
mod memory_watchdog;
mod migrate;
mod notify;
#[cfg(not(feature = "demo"))]
mod omitted;
mod own_binary;
mod pipes;
mod purge;
mod recover;
mod restore;
#[cfg(feature = "registry")]
mod scratch;
mod scripts;
mod serve;
mod signals;
mod test_server;
mod top;
mod version;
mod web_console;

use clap::{Parser, Subcommand};
use rustix::fs::Mode;
use rustix::process::umask;
use scripts::ScriptOutcome;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Agreement between machines: locks, leader election, service discovery and transactions.
#[derive(Debug, Parser)]
#[command(name = "quorate", version = version::VERSION, propagate_version = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[cfg(feature = "demo")]
    Demo(demo_command::Arguments),
    #[cfg(not(feature = "demo"))]
    Demo(omitted::DisabledCommand),
    #[cfg(feature = "demo")]
    #[command(hide = true)]
    InDemo(demo_command::ChildArguments),
    Serve(serve::Arguments),
    Init(init::Arguments),
    Migrate(migrate::Arguments),
    Recover(recover::Arguments),
    Backup(commands::backup::BackupArguments),
    /// Connect stdin and stdout to a server's control socket, for `quorate backup --pod`.
    #[command(hide = true)]
    Relay {
        /// The server's zoo.cfg or data directory
        server: PathBuf,
    },
    Restore(restore::Arguments),
    Shell(commands::shell::Arguments),
    Lock(commands::lock::LockArguments),
    Elect(commands::lock::ElectArguments),
    #[command(hide = true)]
    Held(commands::lock::SupervisorArguments),
    #[cfg(feature = "registry")]
    Agent(Box<agent::Arguments>),
    #[cfg(not(feature = "registry"))]
    Agent(omitted::DisabledCommand),
    Ring(commands::group::Arguments),
    #[cfg(feature = "transactions")]
    Tx(commands::tx::TxArguments),
    #[cfg(not(feature = "transactions"))]
    Tx(omitted::DisabledCommand),
    Console(web_console::Arguments),
    Ensemble(ensemble::Arguments),
    Top(top::Arguments),
    Inspect(commands::inspect::Arguments),
    Bench(bench::Arguments),
    #[cfg(feature = "simulator")]
    Sim(sim::Arguments),
    #[cfg(not(feature = "simulator"))]
    Sim(omitted::DisabledCommand),
    #[cfg(feature = "simulator")]
    Lab(laboratory::Arguments),
    #[cfg(not(feature = "simulator"))]
    Lab(omitted::DisabledCommand),
    TestServer(test_server::Arguments),
    Purge(purge::Arguments),
    Container(container::Arguments),
    Completions(manual::CompletionsArguments),
    Man(manual::ManArguments),
}

fn main() -> ExitCode {
    // New files may hold data that ACLs protect, so they give other users no access. The group
    // keeps what the inherited umask allows, for backup jobs.
    let inherited = umask(Mode::RWXO);
    umask(inherited | Mode::RWXO);
    let words: Vec<OsString> = std::env::args_os().collect();
    let command = match scripts::run_if_script(&words) {
        #[cfg(feature = "registry")]
        None => help::parse(&agent::wrap_consul_flags(words)).command,
        #[cfg(not(feature = "registry"))]
        None => help::parse(&words).command,
        Some(ScriptOutcome::RunAs(words)) => help::parse(&words).command,
        Some(ScriptOutcome::Done(code)) => return ExitCode::from(code),
    };
    if keeps_umask(&command) {
        umask(inherited);
    }
    run(command)
}

/// Whether the command runs the user's programs, which would inherit a changed umask, or writes
/// files for all users. Of these, only the agent stores data, and it sets the modes itself.
fn keeps_umask(command: &Command) -> bool {
    matches!(
        command,
        Command::Lock(_)
            | Command::Elect(_)
            | Command::Held(_)
            | Command::Agent(_)
            | Command::Container(_)
            | Command::Man(_)
    )
}

fn run(command: Command) -> ExitCode {
    if !matches!(
        command,
        Command::Serve(_) | Command::Agent(_) | Command::Lab(_) | Command::Console(_)
    ) {
        pipes::exit_quietly_on_closed_pipe();
    }
    prepare_kerberos(&command);
    if let Some(advice) = memory_advice(&command) {
        memory_watchdog::start(advice);
    }
    match command {
        #[cfg(feature = "demo")]
        Command::Demo(arguments) => demo_command::run(&arguments),
        #[cfg(not(feature = "demo"))]
        Command::Demo(_) => omitted::report_disabled("demo", "demo"),
        #[cfg(feature = "demo")]
        Command::InDemo(arguments) => demo_command::run_child(arguments),
        Command::Serve(arguments) => serve::run(&arguments),
        Command::Init(arguments) => init::run(&arguments),
        Command::Migrate(arguments) => migrate::run(&arguments),
        Command::Recover(arguments) => recover::run(&arguments),
        Command::Backup(arguments) => back_up(arguments),
        Command::Relay { server } => relay(&server),
        Command::Restore(arguments) => restore::run(&arguments),
        Command::Shell(arguments) => commands::shell::run(&arguments),
        Command::Lock(arguments) => commands::lock::lock(&arguments),
        Command::Elect(arguments) => commands::lock::elect(&arguments),
        Command::Held(arguments) => commands::lock::run_supervisor(&arguments),
        #[cfg(feature = "registry")]
        Command::Agent(arguments) => agent::run(*arguments),
        #[cfg(not(feature = "registry"))]
        Command::Agent(_) => omitted::report_disabled("agent", "registry"),
        Command::Ring(arguments) => commands::group::run(&arguments),
        #[cfg(feature = "transactions")]
        Command::Tx(arguments) if arguments.is_server() => {
            serve::raise_file_limit();
            with_log("warn,web=info,tls=info,znode_acls=info", || serve_transactions(&arguments))
        }
        #[cfg(feature = "transactions")]
        Command::Tx(arguments) => commands::tx::run(&arguments),
        #[cfg(not(feature = "transactions"))]
        Command::Tx(_) => omitted::report_disabled("tx", "transactions"),
        Command::Console(arguments) => {
            with_log("warn,console=info,web=info,tls=info", || web_console::run(&arguments))
        }
        Command::Ensemble(arguments) => ensemble::run(&arguments),
        Command::Top(arguments) => top::run(&arguments),
        Command::Inspect(arguments) => inspect(arguments),
        Command::Bench(arguments) => run_benchmark(&arguments),
        #[cfg(feature = "simulator")]
        Command::Sim(arguments) => match arguments.replay_to_open(sim::SimulationKind::Members) {
            Some(replay) => laboratory::serve_seed(&replay),
            None => arguments.run(sim::SimulationKind::Members),
        },
        #[cfg(feature = "simulator")]
        Command::Lab(arguments) => laboratory::run(&arguments),
        #[cfg(not(feature = "simulator"))]
        Command::Lab(_) => omitted::report_disabled("lab", "simulator"),
        #[cfg(not(feature = "simulator"))]
        Command::Sim(_) => omitted::report_disabled("sim", "simulator"),
        Command::TestServer(arguments) => test_server::run(&arguments),
        Command::Purge(arguments) => purge::run(&arguments),
        Command::Container(arguments) => container::run(&arguments),
        Command::Completions(arguments) => manual::print_completions(&arguments),
        Command::Man(arguments) => manual::write_man_pages(&arguments),
    }
}

/// Kerberos may need an environment variable, which must be set before threads start. These
/// commands read their settings too late for that; the others set it when they read theirs.
fn prepare_kerberos(command: &Command) {
    if let Command::Console(arguments) = command {
        commands::prepare_kerberos(arguments.client_configuration.as_deref());
    }
    #[cfg(feature = "transactions")]
    if let Command::Tx(arguments) = command {
        arguments.prepare_kerberos();
    }
}

/// What to do if a command whose memory grows with the data does not fit in its container.
fn memory_advice(command: &Command) -> Option<&'static str> {
    if matches!(command, Command::Backup(_)) {
        return Some(memory_watchdog::BACKUP_ADVICE);
    }
    #[cfg(feature = "transactions")]
    if matches!(command, Command::Tx(arguments) if !arguments.is_server()) {
        return Some(memory_watchdog::GENERAL_ADVICE);
    }
    let grows = matches!(
        command,
        Command::Restore(_)
            | Command::Inspect(_)
            | Command::Migrate(_)
            | Command::Recover(_)
            | Command::Shell(_)
    );
    if grows { Some(memory_watchdog::GENERAL_ADVICE) } else { None }
}

#[cfg(feature = "transactions")]
fn serve_transactions(arguments: &commands::tx::TxArguments) -> ExitCode {
    version::log_build_warning();
    commands::tx::run(arguments)
}

fn run_benchmark(arguments: &bench::Arguments) -> ExitCode {
    if let Some(warning) = version::build_warning()
        && arguments.generates_load()
    {
        eprintln!("quorate bench: {warning}");
    }
    bench::run(arguments)
}

fn back_up(mut arguments: commands::backup::BackupArguments) -> ExitCode {
    match config_sources::resolve_backup_dirs(&mut arguments) {
        Ok(()) => commands::backup::back_up(&arguments),
        Err(text) => serve::fail(serve::BAD_CONFIG, &text),
    }
}

fn inspect(mut arguments: commands::inspect::Arguments) -> ExitCode {
    if let Some((data, log_dir)) = arguments.data_dirs_mut()
        && let Err(text) = config_sources::resolve_data_dirs(data, log_dir)
    {
        return serve::fail(serve::BAD_CONFIG, &text);
    }
    commands::inspect::run(&arguments)
}

fn relay(server: &Path) -> ExitCode {
    match config_sources::data_dir_of(server) {
        Ok(data_dir) => commands::control::relay(&data_dir),
        Err(text) => serve::to_exit_code(Err(text)),
    }
}

/// Runs a command that logs to stderr, at this level unless `QUORATE_LOG` is set.
fn with_log(default_level: &str, command: impl FnOnce() -> ExitCode) -> ExitCode {
    let level = config_sources::env_variable("QUORATE_LOG");
    logging::with_stderr_logging(Some(level.as_deref().unwrap_or(default_level)), command)
}

#[cfg(test)]
mod tests {
    use super::Cli;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[cfg(feature = "transactions")]
    #[test]
    fn the_memory_watchdog_stops_a_list_of_transactions_but_not_their_server() {
        use clap::Parser;

        let is_watched = |verb| {
            let cli = Cli::try_parse_from(["quorate", "tx", verb, "--no-databases"]).unwrap();
            super::memory_advice(&cli.command).is_some()
        };
        assert!(is_watched("list"));
        assert!(!is_watched("serve"));
    }
}
