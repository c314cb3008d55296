//! `quorate agent`: runs an agent of the service registry, or sends a command to a running agent.

mod ask;

use crate::logging::{self, Format, Logging, Rotation};
use crate::serve::raise_file_limit;
use crate::signals::Signals;
use agent::{Agent, Keyring, Options, Pool, Wide};
use clap::{Args, Subcommand};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use tokio::runtime::Builder;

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
    run: Run,
}

const AFTER_HELP: &str = "\
Agents in a datacenter discover each other once each knows some others: `--join HOST`. They gossip
on port 8301, over UDP and TCP. Datacenters connect with `--wan-join HOST`, on port 8302.

Exit codes: 0 left gracefully, 1 failure, 2 bad arguments";

#[derive(Debug, Subcommand)]
enum Command {
    #[command(flatten)]
    Ask(ask::Command),
    /// Generate a new encryption key for the --keys file
    Keygen,
}

#[derive(Debug, Args)]
struct Run {
    /// Node name of this agent, which must be unique in the datacenter [default: the host name]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Datacenter of this agent; gossip from agents of other datacenters is ignored
    #[arg(long, value_name = "NAME", default_value = "dc1")]
    datacenter: String,
    /// Address of an agent to join, through which all others are discovered; may be repeated
    #[arg(long, value_name = "HOST[:PORT]")]
    join: Vec<String>,
    /// Address to listen on for traffic from other agents
    #[arg(long, value_name = "IP", default_value_t = IpAddr::V4(Ipv4Addr::UNSPECIFIED))]
    bind: IpAddr,
    /// Gossip port, for traffic from other agents
    #[arg(long, value_name = "PORT", default_value_t = Pool::Site.port())]
    port: u16,
    /// Address at which other agents can reach this agent, if it differs from --bind
    #[arg(long, value_name = "IP")]
    advertise: Option<IpAddr>,
    /// Join the WAN pool that connects datacenters; enable this on a few agents in each datacenter
    #[arg(long)]
    wan: bool,
    /// Address of an agent with --wan in another datacenter; may be repeated, and implies --wan
    #[arg(long, value_name = "HOST[:PORT]")]
    wan_join: Vec<String>,
    /// WAN gossip port, for traffic from agents in other datacenters
    #[arg(long, value_name = "PORT", default_value_t = Pool::Wide.port())]
    wan_port: u16,
    /// File with the cluster's encryption keys, one per line; the first encrypts, and all are
    /// accepted for decryption
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
    /// Directory for persistent state, which is loaded on restart
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Metadata for this node; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = key_value)]
    meta: Vec<(String, String)>,
    /// File with service and health check definitions for this node, in Consul's format; may be
    /// repeated
    #[arg(long, value_name = "FILE")]
    service: Vec<PathBuf>,
    /// Allow the --service files to define health checks that run programs
    #[arg(long)]
    allow_programs: bool,
    /// Address on which the HTTP API listens
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8500")]
    http: SocketAddr,
    #[command(flatten)]
    protection: web::PortFlags,
    /// Address on which the DNS server listens
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8600")]
    dns: SocketAddr,
    /// DNS domain under which the agent answers queries
    #[arg(long, value_name = "DOMAIN", default_value = "consul")]
    domain: String,
    /// Ensemble to use for features that need a quorum, such as Consul's key-value store
    #[arg(long, value_name = "HOST:PORT,…[/FOLDER]")]
    ensemble: Option<String>,
    /// Synchronize services in both directions between the registry and a znode in the ensemble;
    /// the layout is curator or dubbo, as in curator:/services; may be repeated
    #[arg(long, value_name = "LAYOUT:/FOLDER", requires = "ensemble")]
    bridge: Vec<agent::Bridge>,
    /// Log level: error, warn, info, debug, trace, or tracing directives [default: info]
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<String>,
    /// Log format
    #[arg(long, value_enum, default_value_t)]
    log_format: Format,
    /// Write the log to this file instead of stderr
    #[arg(long, value_name = "PATH")]
    log_file: Option<PathBuf>,
    #[command(flatten)]
    rotation: Rotation,
}

fn key_value(text: &str) -> Result<(String, String), String> {
    let (key, value) = text.split_once('=').ok_or("expected KEY=VALUE")?;
    Ok((key.trim().to_owned(), value.trim().to_owned()))
}

/// Runs the subcommand, or else runs an agent until a signal or a client stops it.
pub(crate) fn run(arguments: Arguments) -> ExitCode {
    match arguments.command {
        None => serve(&arguments.run),
        Some(Command::Ask(command)) => ask::run(&command),
        Some(Command::Keygen) => match Keyring::generate() {
            Ok(key) => {
                println!("{key}");
                ExitCode::SUCCESS
            }
            Err(error) => fail(FAILURE, &format!("cannot get random numbers: {error}")),
        },
    }
}

fn fail(code: u8, text: &str) -> ExitCode {
    eprintln!("quorate: {text}");
    ExitCode::from(code)
}

fn serve(run: &Run) -> ExitCode {
    let options = match options(run) {
        Ok(options) => options,
        Err(text) => return fail(BAD_ARGUMENTS, &text),
    };
    let log = Logging {
        level: run.log_level.as_deref(),
        format: run.log_format,
        file: run.log_file.clone(),
        audit_file: None,
        rotation: run.rotation,
    };
    if let Err(text) = logging::start(log) {
        return fail(BAD_ARGUMENTS, &text);
    }
    let end = live(options, run.log_file.is_some()).unwrap_or_else(|text| {
        tracing::error!("{text}");
        ExitCode::from(FAILURE)
    });
    logging::flush();
    end
}

fn live(options: Options, has_log_file: bool) -> Result<ExitCode, String> {
    let signals = Signals::take(has_log_file);
    let mut signals = signals.map_err(|error| format!("cannot handle signals: {error}"))?;
    raise_file_limit();
    // Gossip gets its own worker thread, so that API requests never delay it.
    let runtime = Builder::new_multi_thread().worker_threads(WORKERS).enable_all().build();
    let runtime = runtime.map_err(|error| format!("cannot start threads: {error}"))?;
    let agent = runtime.block_on(Agent::start(options)).map_err(|error| error.to_string())?;
    tracing::info!(http = ?agent.http, dns = ?agent.dns, "ready");
    match signals.wait_beside(agent.is_dismissed()) {
        Ok(signal) => tracing::info!(signal, "leaving"),
        Err(()) => tracing::info!("leaving at a client's request"),
    }
    signals.exit_at_next();
    runtime.block_on(agent.leave());
    Ok(ExitCode::SUCCESS)
}

fn options(run: &Run) -> Result<Options, String> {
    let name = match &run.name {
        Some(name) => name.clone(),
        None => rustix::system::uname().nodename().to_string_lossy().into_owned(),
    };
    let keys = match &run.keys {
        None => Keyring::default(),
        Some(path) => {
            Keyring::read_file(path).map_err(|error| format!("{}: {error}", path.display()))?
        }
    };
    let takes_part = run.wan || !run.wan_join.is_empty();
    let wide = takes_part.then(|| Wide { port: run.wan_port, join: run.wan_join.clone() });
    Ok(Options {
        datacenter: run.datacenter.clone(),
        wide,
        advertise: run.advertise,
        join: run.join.clone(),
        meta: run.meta.iter().cloned().collect(),
        data: run.data_dir.clone(),
        keys,
        http: Some(run.http),
        protection: run.protection.clone(),
        dns: Some(run.dns),
        domain: run.domain.clone(),
        services: run.service.clone(),
        runs_programs: run.allow_programs,
        bridges: run.bridge.clone(),
        ensemble: run.ensemble.clone(),
        ..Options::new(&name, SocketAddr::new(run.bind, run.port))
    })
}

const FAILURE: u8 = 1;
const BAD_ARGUMENTS: u8 = 2;
/// One worker for gossip, and one for longer-running work.
const WORKERS: usize = 2;
