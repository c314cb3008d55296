//! `quorate agent`: runs an agent of the service registry, or sends a command to a running agent.

mod client;
mod dev_store;
mod flags;
mod gossip_keys;
mod interfaces;
mod member;
mod migration;
mod process;
mod replica;

pub(crate) use flags::wrap_consul_flags;
pub(crate) use member::{find_member_config, server_status_ports};

use crate::serve::to_exit_code;
use agent::Keyring;
use clap::{Args, Subcommand};
use flags::AgentFlags;
use std::path::PathBuf;
use std::process::ExitCode;

/// Run an agent of the service registry, or send a command to a running agent.
///
/// Without a subcommand, runs an agent that gossips with other agents, serves Consul's HTTP API,
/// and answers DNS queries.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, after_help = AFTER_HELP)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    flags: AgentFlags,
    #[command(flatten)]
    log: process::LogFlags,
}

const AFTER_HELP: &str = "\
Use `--join HOST` to point each agent at some other agents in its datacenter; it then discovers the
rest. Agents gossip on port 8301, over UDP and TCP. Datacenters connect with `--wan-join HOST`, on
port 8302.

The agent also takes the flags, environment and files of `consul agent`, such as `-config-dir DIR`
and `-config-file FILE`. The flags above override them. SIGHUP reloads the files.

With `--embedded-ensemble`, the agents that have `-server` store keys, sessions and ACLs in a Raft
ensemble of their own, and the other agents forward to them.

`-dev` runs one agent on loopback, with a web page, and with keys and sessions that last until it
exits.

Exit codes: 0 left gracefully, 1 failure, 2 bad arguments";

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Ask(client::Command),
    /// Generate a new encryption key for the --keys file
    Keygen,
    /// Check a configuration without starting an agent; takes the flags and environment of the
    /// start
    #[command(arg_required_else_help = true)]
    Validate {
        /// JSON or HCL files, or directories with such files
        #[arg(value_name = "PATH")]
        paths: Vec<PathBuf>,
        #[command(flatten)]
        flags: Box<AgentFlags>,
        #[command(flatten)]
        log: process::LogFlags,
    },
}

/// Runs the subcommand, or else runs an agent until a signal or a client stops it.
pub(crate) fn run(arguments: Arguments) -> ExitCode {
    match arguments.command {
        None => process::serve(&arguments.flags, &arguments.log),
        Some(Command::Validate { paths, flags, .. }) => {
            to_exit_code(validate_config(paths, &flags))
        }
        Some(Command::Ask(command)) => {
            to_exit_code(client::run(&command, &mut std::io::stdout().lock()))
        }
        Some(Command::Keygen) => {
            let key =
                Keyring::generate().map_err(|error| format!("cannot get random numbers: {error}"));
            to_exit_code(key.map(|key| println!("{key}")))
        }
    }
}

fn validate_config(paths: Vec<PathBuf>, flags: &AgentFlags) -> Result<(), String> {
    let (options, warnings) = flags.load_options(&flags.consul_sources()?.with_paths(paths))?;
    warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    options.validate().map_err(|error| error.to_string())?;
    if let Some(properties) = &options.login.properties {
        properties.prepare_kerberos(); // before the check starts the first thread
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    if let Some(warning) = runtime.block_on(agent::check_ensemble_acls(&options)) {
        eprintln!("warning: {warning}");
    }
    runtime.shutdown_background();
    println!("The configuration is valid.");
    Ok(())
}
