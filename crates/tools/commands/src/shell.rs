//! `quorate shell`: a client that runs one command or an interactive session, with the commands,
//! flags and output of zkCli.
//!
//! One table declares the commands. Their parsing, usage, help and completion are derived from it.
//! The exit code is 0 for success, 1 for a failure, 127 for an unknown command, and 2 for invalid
//! options.
//!
//! # Invariants
//! - Only results are printed to stdout. Errors and notices go to stderr.

mod command;
mod command_table;
mod commands;
mod completion;
mod failure;
mod interactive;
mod options;
mod show;
mod split;
mod state;
mod subtree;
mod watch_printer;

use crate::connect::block_on_new_runtime;
use clap::Args;
use options::Options;
use quorate_client::Properties;
use state::Shell;
use std::path::Path;
use std::process::ExitCode;

/// Read and write znodes with zkCli's commands, such as ls, get, set and create.
#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub struct Arguments {
    /// [-server host:port,.../chroot] [-timeout ms] [-r] [-linearizable] [-waitforconnection]
    /// [-client-configuration file] [command arguments...]
    #[arg(value_name = "OPTIONS AND COMMAND", trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

const AFTER_HELP: &str = "\
Options come before the command. They have one dash, as in zkCli, or two:
  -server HOSTS              host:port,.../chroot [default: localhost:2181]
  -timeout MS                session timeout, and longest wait for a response [default: 30000]
  --timeout TIME             the same in seconds, or with a unit such as 500ms
  -r                         allow read-only servers that have lost their quorum
  -linearizable              reads see all acknowledged writes; Quorate servers only
  -waitforconnection         wait for a session before the first command
  -client-configuration FILE ZooKeeper client properties, for TLS and SASL:
                             zookeeper.client.secure=true, zookeeper.ssl.trustStore.location=...,
                             java.security.auth.login.config=...

Java flags in CLIENT_JVMFLAGS also apply, as in zkCli.

`quorate shell help` lists the commands. Exit codes: 0, 1 failure, 2 bad options, 127 unknown command";

const BAD_OPTIONS: u8 = 2;

/// The environment variable that says that the shell was started as `zkCli.sh`. Unless stderr is a
/// terminal, the shell then prints only what zkCli prints.
pub const ZKCLI_VARIABLE: &str = "QUORATE_AS_ZKCLI";

/// The usage line of the shell's command with this name.
#[must_use]
pub fn usage_of(name: &str) -> Option<String> {
    Some(command_table::find_command(name)?.usage_line().trim_end().to_owned())
}

/// Runs the shell: a single command if the arguments contain one, otherwise each line of stdin.
pub fn run(arguments: &Arguments) -> ExitCode {
    let options = match Options::parse(&arguments.words) {
        Ok(options) => options,
        Err(text) => {
            eprintln!("quorate: {text}; quorate shell --help lists the options");
            return ExitCode::from(BAD_OPTIONS);
        }
    };
    let file = options.client_configuration.as_deref().map(Path::new);
    let mut properties = match Properties::of_environment(file) {
        Ok(properties) => properties,
        Err(error) => {
            eprintln!("quorate: {error}");
            return ExitCode::from(BAD_OPTIONS);
        }
    };
    properties.prepare_kerberos();
    // Sites such as Ambari's set the JAAS file for all users, also for those without a principal.
    if std::env::var_os(ZKCLI_VARIABLE).is_some()
        && let Some(why) = properties.remove_login_without_ticket()
    {
        eprintln!("quorate: continuing without authentication: {why}");
    }
    block_on_new_runtime(async { Ok(run_with(options, properties).await) })
        .map_or_else(crate::report_failure, ExitCode::from)
}

async fn run_with(options: Options, properties: Properties) -> u8 {
    let words = options.command.clone();
    let mut shell = Shell::new(options, properties, words.is_empty());
    if words.is_empty() {
        return interactive::run(&mut shell).await;
    }
    let needs_session =
        command_table::find_command(&words[0]).is_some_and(|command| command.needs_session);
    let servers = shell.servers.clone();
    if needs_session && let Err(failure) = shell.connect(&servers).await {
        shell.print_failure(&failure, None);
        return failure.exit_code();
    }
    let code = shell.run_words(&words).await;
    shell.disconnect().await;
    code
}
